//! A device that runs today's engine.

#![allow(clippy::duplicate_mod, deprecated, reason = "the same code is compiled for both versions")]

#[path = "backup.rs"]
mod backup;
#[path = "data.rs"]
mod data;
#[path = "host.rs"]
mod host;

pub(crate) use backup::restored_root;
pub(crate) use host::{Host, create_space};
use rejoin_core as version;

use crate::device::Settings;

fn configure(engine: &mut host::Engine, settings: &Settings) {
    engine.preview_above(settings.preview_above);
}

/// Today's engine shows a log entry once, even if two replicas have written it at one place.
const REPEATS_LOG_ENTRIES: bool = false;
