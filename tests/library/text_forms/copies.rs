//! A text in snapshots, changes and other spaces.

use rejoin::{Change, Result, Run, TextSpan};

use super::{on, sample};

#[tokio::test]
async fn more_marks_than_a_transaction_holds_are_set_once() -> Result<()> {
    let (node, board) = crate::alone().await?;
    let marks = |n: usize| (n.is_multiple_of(2)).then(|| ("bold".to_owned(), on())).into_iter().collect();
    let many: Vec<_> = (0..700).map(|n| TextSpan { text: format!("{n} "), marks: marks(n) }).collect();
    let note = board.text("note");
    note.set_spans(&many).await?;
    let snapshot = board.snapshot()?;
    assert!(!note.set_spans(&many).is_change());
    note.clear().await?;
    assert_eq!(snapshot.spans(&note)?, many);
    drop(snapshot);
    node.close().await
}

#[tokio::test]
async fn a_merge_keeps_both_texts_and_adds_later_edits_once() -> Result<()> {
    let (node, board) = crate::alone().await?;
    let other = node.create("other").await?;
    other.text("new").set_spans(&sample()).await?;
    for (space, own) in [(&board, "ours;"), (&other, "theirs;")] {
        space.text("differs").push(own).await?;
        space.text("equal").push("same").await?;
    }
    board.merge_from(&other, Run::Write).await?;
    assert_eq!((board.text("new").spans()?, board.text("equal").get()?), (sample(), "same".into()));
    board.text("differs").compact().await?;
    other.text("differs").replace(0..6, "later").await?;
    board.merge_from(&other, Run::Write).await?;
    assert!(["ours;later;", "later;ours;"].contains(&&*board.text("differs").get()?));
    node.close().await
}

#[tokio::test]
async fn one_edit_of_many_rows_is_one_change() -> Result<()> {
    let (node, board) = crate::alone().await?;
    let mut changes = board.changes();
    board.text("note").edit(|text| text.set("Hello").and_then(|()| text.mark(0..2, "bold", &on()))).await?;
    board.counter("likes").add(1).await?;
    for path in ["note", "likes"] {
        let Some(Change::Row { path: changed, value, .. }) = changes.next().await else { panic!("a row") };
        assert_eq!((&*changed, value), (path, Some(on())));
    }
    node.close().await
}
