//! Benchmarks of complete nodes: the store on disk, durable writes compared with plain redb, and live updates compared
//! with a raw libp2p stream.
//!
//! Workloads that wait for a disk or another thread use wall-clock time.

mod disk;
mod durable;
mod file;
mod import;
mod live;
mod small_commits;
mod stream;

use std::process::ExitCode;

use rejoin::{Node, Space};
use rejoin_benches::closed;
use rejoin_benches::measure::Measures;
use rejoin_benches::program::{self, Task};
use rejoin_benches::rows::{Content, Row};

fn main() -> ExitCode {
    program::main(run)
}

/// Workloads that end in `-closed` use a closed space.
fn run(task: &Task) -> Option<Measures> {
    if let Some(workload) = task.workload.strip_suffix("-closed") {
        closed::close_space(0..0);
        return run(&Task { workload: workload.into(), ..task.clone() });
    }
    let runtime = tokio::runtime::Runtime::new().expect("threads can be started");
    runtime.block_on(async {
        match task.workload.as_str() {
            "W7-file" => Some(file::keep(task)),
            "bulk" => Some(file::bulk(task)),
            "import" => Some(import::run(task).await),
            "disk-log" => Some(small_commits::on_disk(task).await),
            "full-log" => Some(small_commits::in_memory(task, true).await),
            "short-log" => Some(small_commits::in_memory(task, false).await),
            "W12" => Some(durable::rejoin(task).await),
            "W12-redb" => Some(durable::redb(task)),
            "W12-layout" => Some(durable::redb_in_layout(task)),
            "W13" => Some(live::on_disk(task).await),
            "W13-memory" => Some(live::in_memory(task).await),
            "W13-libp2p" => Some(stream::ping_pong(task).await),
            _ => None,
        }
    })
}

/// The space that is measured.
async fn begin(node: &Node) -> Space {
    let begun =
        if closed::is_closed() { node.create_closed("bench").await } else { node.create("bench").await };
    begun.expect("a space can be begun")
}

/// Returns the text of a row. These workloads use no random bytes.
fn text(row: &Row) -> &str {
    match &row.value {
        Content::Text(text) => text,
        Content::Bytes(_) => unreachable!("asked for hexadecimal values"),
    }
}

/// Returns the median and the 99th percentile, in milliseconds.
fn percentiles(mut times: Vec<f64>) -> Measures {
    times.sort_by(f64::total_cmp);
    let at = |share: f64| times[((times.len() - 1) as f64 * share) as usize] * 1e3;
    Measures::default().with("p50 ms", at(0.5)).with("p99 ms", at(0.99))
}
