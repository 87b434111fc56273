//! Fills the store of a node as `rejoin import` does, from rows that are parsed already.

use std::collections::VecDeque;
use std::time::Instant;

use rejoin::Node;
use rejoin_benches::measure::Measures;
use rejoin_benches::program::Task;
use rejoin_benches::rows::rows;

use crate::disk::{WORKS, bytes};
use crate::{begin, text};

/// Transactions that may wait for the disk, as in the command.
const UNSAVED: usize = 4;

/// Sorts the rows, and writes those that differ in transactions of `batch`.
pub(crate) async fn run(task: &Task) -> Measures {
    let (folder, mut all) = (tempfile::tempdir().expect(WORKS), rows(task.rows, task.values));
    let start = Instant::now();
    let node = Node::builder(folder.path().join("node")).offline(true).open().await.expect(WORKS);
    let space = begin(&node).await;
    let (map, mut unsaved) = (space.map::<String, String>("m"), VecDeque::new());
    all.sort_unstable_by(|one, other| one.key.cmp(&other.key));
    for part in all.chunks(task.batch) {
        // Outside of the transaction, like the command's parsing. The node can then begin to save the previous one.
        let part: Vec<_> = part.iter().map(|row| (row.key.clone(), text(row).to_owned())).collect();
        let commit = space.batch(|batch| {
            for (key, value) in part {
                if batch.get(&map, &key)?.as_ref() != Some(&value) {
                    batch.put(&map, key, value);
                }
            }
            Ok(())
        });
        unsaved.push_back(commit);
        if unsaved.len() > UNSAVED {
            unsaved.pop_front().expect("there are several").await.expect(WORKS);
        }
    }
    for commit in unsaved {
        commit.await.expect(WORKS);
    }
    assert_eq!(space.status().expect(WORKS).rows, task.rows as u64, "rows were lost");
    node.close().await.expect(WORKS);
    Measures::default().with("s", start.elapsed().as_secs_f64()).with("files", bytes(folder.path()) as f64)
}
