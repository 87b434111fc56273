//! rejoin: the real engine, with its signatures, its hashes and its bounded log, over a store in memory.
//!
//! | module | what it holds |
//! |---|---|
//! | [`replica`] | map, set and counter on an engine |
//! | [`objects`] | many maps in one space |
//! | [`documents`] | many documents in one space |
//! | [`text`] | a text |
//! | [`alone`] | the same types as standalone values, without an engine |
//! | [`signing`] | the cost of a signature and of a content hash |

mod alone;
mod documents;
mod objects;
mod replica;
mod signing;
mod text;

use std::process::ExitCode;

use rejoin_benches::measure::Measures;
use rejoin_benches::program::{self, Task};
use rejoin_benches::workload;
use rejoin_benches::{closed, host};

use crate::alone::{CounterAlone, MapAlone, SetAlone};
use crate::replica::{CounterReplica, MapReplica, SetReplica};

fn main() -> ExitCode {
    program::main(run)
}

/// The suffix of a workload selects a variant: `-alone` for standalone values, and `-closed` for a closed space.
fn run(task: &Task) -> Option<Measures> {
    host::keep_log(task.log);
    if let Some(workload) = task.workload.strip_suffix("-closed") {
        let writers = if workload == "W11" { workload::writers(task) } else { 0..0 };
        closed::close_space(writers);
        return run(&Task { workload: workload.into(), ..task.clone() });
    }
    match task.workload.as_str() {
        "objects" => Some(objects::sync(task)),
        "signing" => Some(signing::signing()),
        "W6" => Some(documents::many(task)),
        "W9" => Some(workload::text::<text::Text>(task)),
        "W9m" => Some(workload::merge_texts::<text::Text>(task)),
        "W2" => Some(workload::set::<SetReplica>(task)),
        "W3" => Some(workload::counter::<CounterReplica>(task)),
        "W2-alone" => Some(workload::set::<SetAlone>(task)),
        "W3-alone" => Some(workload::counter::<CounterAlone>(task)),
        alone if alone.ends_with("-alone") => {
            let workload = alone.trim_end_matches("-alone").to_owned();
            workload::map::<MapAlone>(&Task { workload, ..task.clone() })
        }
        _ => workload::map::<MapReplica>(task),
    }
}
