//! A device that runs release 0.1.0.

#[path = "backup.rs"]
mod backup;
#[path = "data.rs"]
mod data;
#[path = "host.rs"]
mod host;

pub(crate) use backup::restored_root;
pub(crate) use host::{Host, create_space};
use released_core as version;

use crate::device::Settings;

/// The release has no settings outside its `Config`.
fn configure(_: &mut host::Engine, _: &Settings) {}

/// The release shows a log entry twice if two replicas have written it at one place.
const REPEATS_LOG_ENTRIES: bool = true;
