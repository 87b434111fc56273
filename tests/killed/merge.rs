//! A device that writes while it merges a bulk sync into its file. Those writes are saved beside the file, so a kill or a backup
//! in that time must find them there.

use std::fs;
use std::path::Path;

use rejoin::{Grant, Node, Restore, Space, Ticket};
use rejoin_testkit::setting;

use crate::{Copy, node, until};

/// A merge may end before the kill arrives.
const TRIES: usize = 10;

/// Whether a merge is running that has writes beside it.
fn has_side_file(folder: &Path) -> bool {
    let mut entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    entries.any(|path| path.extension().is_some_and(|end| end == "side") || has_side_file(&path))
}

/// Joins the space, and counts up until the process is killed. The size of the file `saved` is the number of saved writes.
pub(crate) async fn work(folder: &Path) {
    let ticket: Ticket = std::env::var("TICKET").expect("a ticket").parse().expect("a ticket");
    let node = node(folder).await;
    let likes = node.join(&ticket).await.expect("it joins").counter("likes");
    let saved = fs::File::create(folder.join("saved")).expect("a file");
    for count in 1..u64::MAX {
        likes.add(1).await.expect("saved");
        saved.set_len(count).expect("it grows");
    }
}

/// A node without a log, so that each new device gets a bulk sync.
async fn sender(rows: usize) -> (Node, Space) {
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    let node =
        Node::memory_builder().log_bytes(0).mdns(false).listen([listen]).open().await.expect("it opens");
    let board = node.create("board").await.expect("created");
    let map = board.map::<String, String>("rows");
    for row in 0..rows {
        map.put(row.to_string(), "a value".into()).detach().expect("written");
    }
    board.saved().await.expect("in memory");
    (node, board)
}

fn likes(space: &Space) -> i64 {
    space.counter("likes").get().expect("read")
}

/// Returns whether the kill hit a merge.
async fn kill_loses_no_saved_write(rows: usize) -> bool {
    let ((_sender, board), folder) = (sender(rows).await, tempfile::tempdir().expect("a folder"));
    let ticket = board.ticket(Grant::Write).await.expect("a ticket");
    let copy = Copy::with("merger", folder.path(), &[("TICKET", &ticket.to_string())]);
    until("a write beside the merge", || has_side_file(folder.path())).await;
    drop(copy);
    let was_merging = has_side_file(folder.path());
    let saved =
        i64::try_from(fs::metadata(folder.path().join("saved")).expect("it exists").len()).expect("few");
    let node = node(folder.path()).await;
    let again = node.join(&ticket).await.expect("it is there");
    assert!((saved..=saved + 1).contains(&likes(&again)), "{} of {saved} saved writes", likes(&again));
    until("both have the same root", || again.root().expect("read") == board.root().expect("read")).await;
    assert_eq!(again.map::<String, String>("rows").len().expect("read"), rows);
    assert!(likes(&board) >= saved);
    again.verify().await.expect("the store is sound");
    node.close().await.expect("closed");
    was_merging
}

async fn backup_has_each_saved_write(rows: usize) {
    let ((_sender, board), folder) = (sender(rows).await, tempfile::tempdir().expect("a folder"));
    let node = node(folder.path()).await;
    let space = node.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("it joins");
    while !has_side_file(folder.path()) {
        assert!(space.status().expect("read").stats.bulk_committed == 0, "no write met the merge");
        space.counter("likes").add(1).await.expect("saved");
    }
    let file = folder.path().join("backup");
    space.backup(&file).await.expect("it is written");
    let other = Node::builder(folder.path().join("other")).offline(true).open().await.expect("it opens");
    let restored = other.restore(&file, Restore::default(), |_| {}).await.expect("it is sound");
    assert_eq!(likes(&restored[0].0), likes(&space));
}

pub(crate) async fn run() {
    let rows = setting("REJOIN_MERGE_ROWS", 10_000);
    backup_has_each_saved_write(rows).await;
    for tries in 1..=TRIES {
        if kill_loses_no_saved_write(rows).await {
            return println!("kill {tries} hit a merge of {rows} rows, and no saved write was lost");
        }
    }
    panic!("no kill hit a merge");
}
