//! The handle of a set.

use crate::alone;

#[tokio::test]
async fn clearing_a_set_removes_its_elements_and_no_others() -> rejoin::Result<()> {
    let (_node, board) = alone().await?;
    let (tags, others) = (board.set::<u32>("tags"), board.set::<u32>("others"));
    for (set, element) in [(&tags, 1), (&tags, 2), (&others, 1)] {
        set.insert(element).await?;
    }
    tags.clear().await?;
    assert_eq!((tags.elements()?, others.elements()?), (vec![], vec![1]));
    Ok(())
}
