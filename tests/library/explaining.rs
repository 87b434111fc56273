//! Explanations of a value, and of what a peer lacks.

use rejoin::core::row::Kind;
use rejoin::testing::network;
use rejoin::{PeerId, Result, Standing, Value};

use crate::{alone, until};

#[tokio::test(flavor = "multi_thread")]
async fn a_difference_lists_the_newest_rows_of_all_authors() -> Result<()> {
    let net = network(3).await?;
    let (boards, away) = (net.create("board").await?, net.nodes()[2].id());
    net.settle(&boards).await?;
    net.isolate(2);
    for (key, author) in [1, 0, 0, 1, 1, 0, 1, 0].into_iter().enumerate() {
        boards[author].map("tasks").put(key, key).await?;
        net.settle(&boards[..2]).await?;
    }
    let difference = || boards[0].difference(&away, 3).expect("read").expect("they have met");
    until("it is away", || matches!(difference().standing, Standing::Away { since: Some(_) })).await;
    let difference = difference();
    assert_eq!((difference.lacks, difference.objects), (8, vec![(Kind::LWW_MAP, "tasks".into(), 8)]));
    let keys = difference.newest.iter().map(|(row, entry)| Ok(boards[0].written(row, entry)?.0));
    assert_eq!(keys.collect::<Result<Vec<_>>>()?, [7, 6, 5].map(|key| Some(Value::Int(key))));
    assert!(boards[0].difference(&PeerId::random(), 3)?.is_none());
    net.close().await
}

/// `get` found the key, and `explain` knew nothing of it.
#[tokio::test]
async fn an_explanation_finds_a_key_in_another_spelling() -> Result<()> {
    let (_node, board) = alone().await?;
    board.map("seats").put(17, true).await?;
    let found = board.explain("seats", Some(&"17".into()), 9)?;
    assert_eq!(found.first().map(|map| &map.rows[0].key), Some(&Some(Value::Int(17))));
    Ok(())
}

#[tokio::test]
async fn the_explanation_of_an_item_or_a_job_has_all_its_rows() -> Result<()> {
    let (_node, board) = alone().await?;
    let (list, queue) = (board.list::<u8>("list"), board.queue::<u8>("queue"));
    list.push(1).await?;
    list.move_to(list.push(2).await?, 0).await?;
    let job = queue.push(3).await?;
    queue.push(4).await?;
    let rows = |path, key: Value| -> Result<Vec<_>> {
        let rows = board.explain(path, Some(&key), 9)?.remove(0).rows;
        Ok(rows.into_iter().map(|why| (why.part, why.live[0].value.clone())).collect())
    };
    assert_eq!(rows("list", Value::Int(0))?, [(Some("place"), Value::Bool(true)), (None, Value::Int(2))]);
    assert_eq!(rows("queue", job.to_string().into())?, [(None, Value::Int(3))]);
    Ok(())
}
