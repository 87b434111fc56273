//! The heap of a node whose writes are one commit each, for "Size of the log" in docs/limits.md.

use rejoin::Node;
use rejoin_benches::measure::{Measures, heap};
use rejoin_benches::program::Task;
use rejoin_benches::rows::rows;

use crate::disk::bytes;
use crate::{begin, text};

const WORKS: &str = "the node works";

pub(crate) async fn on_disk(task: &Task) -> Measures {
    let folder = tempfile::tempdir().expect(WORKS);
    let node = Node::builder(folder.path().join("node")).offline(true).open().await.expect(WORKS);
    let measures = write(task, &node).await;
    node.close().await.expect(WORKS);
    measures.with("files MB", bytes(folder.path()) as f64 / 1e6)
}

pub(crate) async fn in_memory(task: &Task, has_full_log: bool) -> Measures {
    // Any size other than the default keeps the log from being shortened.
    let builder = Node::memory_builder().log_bytes((8 << 20) + u64::from(has_full_log));
    write(task, &builder.open().await.expect(WORKS)).await
}

/// Writes to the task's rows in turn. Without rows, it increments a counter.
async fn write(task: &Task, node: &Node) -> Measures {
    let all = rows(task.rows, task.values);
    let before = heap();
    let space = begin(node).await;
    let (map, counter) = (space.map::<String, String>("m"), space.counter("c"));
    let (mut rows, mut most) = (all.iter().cycle(), 0.0_f64);
    for number in 0..task.writes {
        match rows.next() {
            // A put of an equal value would write nothing.
            Some(row) => {
                map.put(row.key.clone(), format!("{number:08x}{}", &text(row)[8..])).await.expect(WORKS)
            }
            None => counter.add(1).await.expect(WORKS),
        };
        most = most.max(heap() - before);
    }
    assert_eq!(
        space.status().expect(WORKS).stats.deltas_written,
        task.writes as u64,
        "writes shared a commit"
    );
    Measures::default().with("most heap MB", most / 1e6)
}
