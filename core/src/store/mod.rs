//! Storage: one small trait for reading, one batch type for writing.
//!
//! The engine never waits for a disk. It reads synchronously through [`Store`], and passes its changes to the host as a
//! [`Commit`]. The host makes the commit durable and visible in the store, then reports back. Two rules make that safe:
//!
//! * A commit is atomic: after a crash all of it is there, or none.
//! * **A store shows exactly the commits that were reported as persisted** (and, when opened, all that are durable). Sessions
//!   read the store, so data that could still be lost is never sent to another replica.
//!
//! Keys sort as bytes. Only the engine interprets them: see docs/format.md.

pub(crate) mod changed_keys;
mod changes;
pub(crate) mod dot_map;
mod filter;
pub(crate) mod format;
mod hash_table;
mod key_index;
pub(crate) mod layer;
pub(crate) mod log;
mod memory;
mod order;
mod row_map;

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::ControlFlow;

use thiserror::Error;

use crate::clock::VersionVector;
use crate::id::{ContentHash, Dot, ReplicaId};
use crate::row::RowKey;

pub use changes::{Change, Changes};
pub use memory::MemoryStore;
pub(crate) use row_map::RowMap;

/// The version of the storage format that this code writes. Version 1 had no tree, which is built when such a store is opened.
/// Heads of versions 1 and 2 had neither tags nor a seal, and get them when their replicas write. Version 3 had neither feed nor
/// undo, and would write rows without updating them. Version 4 had no expiry index.
pub const STORE_FORMAT: u32 = 5;

/// The tables of a space. Names and numbers are part of the storage format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Table {
    /// Fixed names -> format version, space, own state.
    Meta = 0,
    /// Replica id -> its head: last known seq, chain, key and signature.
    Replicas = 1,
    /// Row key -> its live entries.
    Rows = 2,
    /// Dot -> content hash and row key of the live entry that it wrote.
    Dots = 3,
    /// Arrival number -> a recent delta.
    Log = 4,
    /// Dot -> an entry of an unfinished bulk sync.
    Stage = 5,
    /// Dot and content hash -> the entry that lost against another one with the same dot.
    Forks = 6,
    /// Nodes of the trees over live dots, and marks of where they are out of date.
    Tree = 7,
    /// Position -> a change of a row, for readers that resume from a cursor.
    Feed = 8,
    /// Number -> the undo record of a local transaction.
    Undo = 9,
    /// Indexed value and row key: see [`crate::index`].
    Index = 10,
}

impl Table {
    /// All tables, in order of their numbers.
    pub const ALL: [Self; 11] = [
        Self::Meta,
        Self::Replicas,
        Self::Rows,
        Self::Dots,
        Self::Log,
        Self::Stage,
        Self::Forks,
        Self::Tree,
        Self::Feed,
        Self::Undo,
        Self::Index,
    ];

    /// The first storage format that has this table. A store in an older format may lack it.
    pub const fn since(self) -> u32 {
        match self {
            Self::Feed | Self::Undo | Self::Index => 4,
            Self::Tree => 2,
            _ => 1,
        }
    }
}

/// Changes that become durable together. Each key occurs once.
#[derive(Clone, Debug)]
pub struct Commit {
    /// Increases by one with each commit. The host returns it when the commit is durable.
    pub id: u64,
    /// The listed changes.
    pub changes: Changes,
    /// A change that is too large to list. It runs after `changes`, in the same transaction.
    pub merge: Option<Arc<dyn Merge>>,
}

impl Commit {
    /// A commit of listed changes.
    pub fn new(id: u64, changes: Vec<Change>) -> Self {
        Self { id, changes: changes.into_iter().collect(), merge: None }
    }

    /// Writes the commit in a transaction. After an error, no part of the transaction may become durable.
    pub fn write(&self, transaction: &mut dyn WriteStore) -> Result<Merged, StoreError> {
        self.changes.visit(&mut |table, key, value| match value {
            Some(value) => transaction.put(table, key, value),
            None => transaction.delete(table, key),
        })?;
        self.merge.as_ref().map_or_else(|| Ok(Merged::default()), |merge| merge.run(transaction))
    }
}

/// Work on the tables that needs little memory, however much it changes: the end of a bulk sync.
pub trait Merge: fmt::Debug + Send + Sync {
    /// Runs the merge. The same tables give the same result on every retry.
    fn run(&self, transaction: &mut dyn WriteStore) -> Result<Merged, StoreError>;

    /// The same work in steps, for a host that must not block. By default it is one step.
    fn steps<'a>(&'a self, transaction: &'a mut dyn WriteStore) -> Result<MergeStep<'a>, StoreError> {
        Ok(Box::new(move || self.run(transaction).map(Some)))
    }

    /// The version vector of the merged state. The store's vector covers it afterwards.
    fn vector(&self) -> VersionVector;
}

/// Does the next part of a merge. Call it until it returns the result or an error.
pub type MergeStep<'a> = Box<dyn FnMut() -> Result<Option<Merged>, StoreError> + 'a>;

/// The effects of a merge, for observers. The host passes it on to the engine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Merged {
    /// Rows that it changed, sorted, each once.
    pub rows: Vec<RowKey>,
    /// It changed more rows than are listed.
    pub more: bool,
    /// Replicas of which it found two histories.
    pub forks: Vec<ReplicaId>,
    /// Rows that it left with more than one live entry.
    pub concurrent_rows: u64,
}

/// Called for each key and value of a scan; breaking ends the scan.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Reads of a store. See the module page for what they must show.
pub trait Store {
    /// The value of a key.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError>;

    /// Visits keys from `first` on, ascending.
    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError>;

    /// Visits keys below `end`, descending.
    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError>;

    /// The seqs and content hashes of the first `most` live dots of a replica, from `first` up to seq `last`.
    ///
    /// The hash tree reads these in blocks. By default they come from a scan of [`Table::Dots`].
    fn content_hashes(
        &self,
        first: Dot,
        last: u64,
        most: usize,
    ) -> Result<Vec<(u64, ContentHash)>, StoreError> {
        scan_hashes(self, first, last, most)
    }

    /// Announces reads of these dots and of their rows, so that a store can load them together. By default it does nothing.
    fn prefetch(&self, _dots: &[Dot]) {}

    /// The number of live entries, if this store is in memory. It must not need a scan.
    fn entries_in_memory(&self) -> Option<u64> {
        None
    }
}

fn scan_hashes<S: Store + ?Sized>(
    store: &S,
    first: Dot,
    last: u64,
    most: usize,
) -> Result<Vec<(u64, ContentHash)>, StoreError> {
    let mut hashes = Vec::new();
    format::try_scan(|visit| store.scan(Table::Dots, &first.to_bytes(), visit), &mut |key, value| {
        let (dot, hash) = format::decode_dot_hash(key, value)?;
        let is_wanted = dot.replica == first.replica && dot.seq <= last && hashes.len() < most;
        hashes.extend(is_wanted.then_some((dot.seq, hash)));
        Ok(is_wanted && hashes.len() < most)
    })?;
    Ok(hashes)
}

/// A store within a transaction: reads see its writes, and all of them become durable together, or none.
pub trait WriteStore: Store {
    /// Sets a key.
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError>;

    /// Removes a key; nothing happens when it is not there.
    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError>;
}

impl<T: Store + ?Sized> Store for &mut T {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        (**self).get(table, key)
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        (**self).scan(table, first, visit)
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        (**self).scan_back(table, end, visit)
    }

    fn entries_in_memory(&self) -> Option<u64> {
        (**self).entries_in_memory()
    }
}

/// A store that cannot be read or written. What was durable stays durable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StoreError {
    /// The disk is full. Reads still work, and a later commit succeeds once there is space.
    #[error("the disk is full: free some space; everything saved so far is safe ({0})")]
    Full(String),
    /// The file or the file system is not writable.
    #[error("the store cannot be written: check its permissions ({0})")]
    ReadOnly(String),
    /// Reading or writing failed.
    #[error("the store failed: {0}")]
    Io(String),
    /// The bytes of the store are not what was written.
    #[error("the store is damaged: run verify, and restore it from a peer or a backup ({0})")]
    Damaged(String),
}
