//! Copies between a text and a document.

use rejoin::Result;
use rejoin::automerge::marks::ExpandMark;
use rejoin::automerge::transaction::Transactable;
use rejoin::core::crdt::document::find_text;
use rejoin::testing::network;
use serde_json::json;

use super::{on, sample, spans};

#[tokio::test]
async fn two_devices_that_convert_apart_get_the_text_once() -> Result<()> {
    let net = network(2).await?;
    let boards = net.create("board").await?;
    let plan = boards[0].document("plan");
    plan.seed_text("body", "👩 We ship.").await?;
    plan.mark("body", 2..9, "bold", &on(), ExpandMark::After).await?;
    plan.mark("body", 5..10, "link", &"/a".into(), ExpandMark::None).await?;
    boards[0].text("rich").set_spans(&sample()).await?;
    net.settle(&boards).await?;
    net.isolate(1);
    for board in &boards {
        board.text("note").copy_from(&board.document("plan"), "body").await?;
        board.text("rich").copy_to(&board.document("plan"), "rich").await?;
    }
    net.heal_all();
    net.settle(&boards).await?;
    let expected = json!([["👩 ", {}], ["We ", { "bold": true }], ["ship", { "bold": true, "link": "/a" }], [".", { "link": "/a" }]]);
    assert_eq!(boards[1].text("note").spans()?, spans(expected));
    boards[1].text("back").copy_from(&boards[1].document("plan"), "rich").await?;
    assert_eq!(boards[1].text("back").spans()?, sample());
    assert!(!boards[0].text("note").copy_from(&plan, "body").is_change());
    assert!(!boards[0].text("rich").copy_to(&plan, "rich").is_change());
    net.close().await
}

#[tokio::test]
async fn a_copy_replaces_old_marks_and_refuses_what_it_would_lose() -> Result<()> {
    let (node, board) = crate::alone().await?;
    let (note, plan) = (board.text("note"), board.document("plan"));
    note.set_spans(&sample()).await?;
    note.copy_to(&plan, "body").await?;
    note.set_spans(&spans(json!([["We ship", {}]]))).await?;
    note.copy_to(&plan, "body").await?;
    assert_eq!((plan.text("body")?.as_deref(), plan.marks("body")?.len()), (Some("We ship"), 0));

    let body = find_text(&*plan.load()?, "body")?.expect("a text");
    plan.edit(|tx| Ok(tx.split_block(&body, 2)?)).await?;
    for (path, words) in [("body", "block markers"), ("none", "no text at `none`")] {
        assert!(note.copy_from(&plan, path).await.is_err_and(|error| error.to_string().contains(words)));
    }
    assert_eq!(note.get()?, "We ship");
    node.close().await
}
