//! The workloads, generic over the engine. Their numbers match the report.
//!
//! Each function checks its result after measuring, and panics if a replica holds the wrong data.

mod counter;
mod map;
mod set;
mod sync;
#[cfg(test)]
mod tests;
mod text;

pub use counter::counter;
pub use set::set;
pub use sync::writers;
pub use text::{merge as merge_texts, write as text};

use crate::measure::Measures;
use crate::peer::MapReplica;
use crate::program::Task;

/// The workloads on maps; `None` for any other.
pub fn map<M: MapReplica>(task: &Task) -> Option<Measures> {
    Some(match task.workload.as_str() {
        "W1" => map::write::<M>(task),
        "W4" => sync::merge::<M>(task),
        "W5" => sync::few_writers::<M>(task),
        "W6" => text::documents::<M>(task),
        "W7" => map::keep::<M>(task),
        "W8" => map::overwrite::<M>(task),
        "W11" => sync::many_writers::<M>(task),
        "old-puts" => sync::old_puts::<M>(task),
        "old-removals" => return sync::old_removals::<M>(task),
        _ => return None,
    })
}
