//! A device as the network sees it, in types that belong to neither version.

use fastrand::Rng;

/// What survives a restart.
#[derive(Clone, Default)]
pub(crate) struct Disk {
    /// The id of the space.
    pub(crate) space: [u8; 32],
    /// The membership records of a closed space.
    pub(crate) members: Option<Vec<u8>>,
    /// Each stored entry: the number of its table, its key and its value.
    pub(crate) tables: Vec<(usize, Vec<u8>, Vec<u8>)>,
    /// The cursor at which the device began to keep a feed.
    pub(crate) feed: Option<String>,
}

/// The configuration of one engine. With small limits, a few rows run the same code as a large space.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    /// The seed of the device key, and the id of the stream to this device.
    pub(crate) number: u8,
    pub(crate) log_bytes: u64,
    pub(crate) chunk_bytes: usize,
    pub(crate) window_bytes: usize,
    pub(crate) leaf_dots: usize,
    pub(crate) preview_above: usize,
    pub(crate) undo_steps: u32,
    pub(crate) gossips: bool,
    pub(crate) is_hub: bool,
}

/// A stream is named by the number of the device at its other end.
pub(crate) enum Stimulus {
    Connected {
        peer: u8,
        initiates: bool,
    },
    Received(u8, Vec<u8>),
    Disconnected(u8),
    Gossiped(Vec<u8>),
    /// The commit in flight reaches the disk.
    Save,
    /// The commit in flight fails.
    DiskFull,
    Tick,
    /// A write that is drawn from this seed.
    Write(u64),
    Undo,
    /// The owner of a closed space removes this member.
    Remove(u8),
}

pub(crate) enum Effect {
    Send(u8, Vec<u8>),
    Publish(Vec<u8>),
    Close(u8),
    /// The write with this seed is durable.
    Saved(u64),
    /// It has found two histories under one replica id, or different roots for one version.
    Fork,
}

/// The state that equal replicas share.
#[derive(Debug, PartialEq)]
pub(crate) struct Shared {
    pub(crate) root: [u8; 32],
    /// The content of each object, as its view reads it.
    pub(crate) objects: Vec<String>,
    /// The seeds of the writes that it holds.
    pub(crate) writes: Vec<u64>,
}

pub(crate) trait Device {
    /// Panics if the engine rejects a frame or reports a fault.
    fn handle(&mut self, now: u64, stimulus: Stimulus, rng: &mut Rng) -> Vec<Effect>;
    fn is_saving(&self) -> bool;
    fn due(&self) -> Option<u64>;
    fn disk(&mut self) -> Disk;
    fn backup(&mut self) -> Vec<u8>;
    fn root(&mut self) -> [u8; 32];
    /// Also audits the store.
    fn shared(&mut self, now: u64) -> Shared;
    /// Describes what only this device has: its replica id, undo history, indexes and feed.
    fn local(&self) -> String;
    /// Whether its disk holds a part of a snapshot.
    fn has_staged(&self) -> bool;
    /// The number of snapshots that it has merged.
    fn snapshots(&self) -> u64;
}
