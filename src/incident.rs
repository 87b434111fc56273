//! Events for operators: retired replica ids, forks, stores that failed or were quarantined, and devices that need an update.

use std::path::PathBuf;

use rejoin_core::engine::Event;

use crate::Outdated;

/// Something that happened to a space since it was opened.
#[derive(Clone, Debug, PartialEq)]
pub struct Incident {
    /// The sequence number, from 0. Only the newest incidents are kept.
    pub number: u64,
    /// What happened.
    pub what: What,
}

/// What happened.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum What {
    /// The space's file was damaged when it was opened, and was moved aside unchanged. The space restarted empty, under
    /// a new replica id, and gets its data from peers.
    Quarantined(Quarantined),
    /// An event of the sync engine.
    Engine(Event),
    /// This device or a peer lacks a feature of the space, and needs an update. Each such notice comes once.
    Outdated(Outdated),
    /// The space's file was copied or moved without its write-ahead log, `ID.redb.wal`, so it may lack its newest writes.
    /// Copy both files again, or sync with another device.
    MissingWal,
}

/// A damaged file that was moved aside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quarantined {
    /// The new path of the file. It is never deleted automatically. [`crate::Node::salvage`] recovers its readable
    /// data.
    pub file: PathBuf,
    /// A description of the damage.
    pub why: String,
    /// The number of local changes that no other device was known to have. They may be lost unless the file is
    /// salvaged. `None` if the number cannot be read from the file.
    pub unsynced: Option<u64>,
}
