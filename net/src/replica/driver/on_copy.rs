//! Merges a snapshot into a store in memory without blocking it: in a page in slices, and elsewhere on a thread.
//!
//! The merge runs on a copy of the store. Reads and writes use the original until the journal has the whole merge as one
//! record. Then the copy replaces the original.

use std::collections::BTreeMap;
use std::sync::Arc;

use rejoin_core::store::{Changes, Commit, MemoryStore, Merged, Store, StoreError, Table, Visit, WriteStore};

use super::merging::Finished;
use crate::host::yield_now;
use crate::replica::journal::Record;
use crate::replica::state::Shared;
use crate::replica::state::waiting::closed;
use crate::replica::storage::{Committer, Storage};

/// Bytes of the journal record that one slice encodes.
const SLICE_BYTES: usize = 256 * 1024;
/// What a record adds to the key and value of a change.
const FRAMING_BYTES: usize = 8;

/// Makes a commit with a merge durable. Returns a commit with nothing left to apply, and the merged copy.
pub(super) async fn commit(shared: Arc<Shared>, committer: Committer, commit: Commit) -> Finished {
    let applied = Commit::new(commit.id, Vec::new());
    match merge(&shared, committer, commit).await {
        Ok((merged, copy)) => ((applied, Ok(merged)), Some(Storage::Memory(copy))),
        Err(error) => ((applied, Err(error)), None),
    }
}

async fn merge(
    shared: &Shared,
    committer: Committer,
    commit: Commit,
) -> Result<(Merged, Box<MemoryStore>), StoreError> {
    yield_now().await;
    let store = shared.state().engine.as_mut().ok_or_else(closed)?.store_mut().in_memory()?.clone();
    let journal = if let Committer::Journal(journal) = committer { Some(journal) } else { None };
    let draft = Draft { store: Box::new(store), changes: journal.is_some().then(BTreeMap::new) };
    let (merged, draft) = write(draft, commit).await?;
    if let Some((journal, changes)) = journal.zip(draft.changes) {
        journal.append(encode(changes).await).await?;
    }
    Ok((merged, draft.store))
}

#[cfg(not(target_family = "wasm"))]
async fn write(mut draft: Draft, commit: Commit) -> Result<(Merged, Draft), StoreError> {
    crate::replica::storage::on_thread(move || Ok((commit.write(&mut draft)?, draft))).await
}

#[cfg(target_family = "wasm")]
async fn write(mut draft: Draft, mut commit: Commit) -> Result<(Merged, Draft), StoreError> {
    yield_now().await;
    let merge = commit.merge.take();
    let mut merged = commit.write(&mut draft)?;
    if let Some(merge) = merge {
        let mut step = merge.steps(&mut draft)?;
        merged = loop {
            yield_now().await;
            if let Some(merged) = step()? {
                break merged;
            }
        };
    }
    Ok((merged, draft))
}

async fn encode(changes: Latest) -> Vec<u8> {
    let (mut record, mut bytes) = (Record::new(changes.len()), 0);
    record.reserve(
        changes
            .iter()
            .map(|((_, key), value)| key.len() + value.as_ref().map_or(0, Vec::len) + FRAMING_BYTES)
            .sum(),
    );
    for ((table, key), value) in changes {
        record.push(table, &key, value.as_deref());
        bytes += key.len() + value.map_or(0, |value| value.len());
        if bytes > SLICE_BYTES {
            bytes = 0;
            yield_now().await;
        }
    }
    yield_now().await;
    record.finish()
}

/// The last change of each key.
type Latest = BTreeMap<(Table, Vec<u8>), Option<Vec<u8>>>;

/// A copy of a store, and the changes made to it if a journal needs them.
struct Draft {
    store: Box<MemoryStore>,
    changes: Option<Latest>,
}

impl Draft {
    fn change(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) -> Result<(), StoreError> {
        if let Some(changes) = &mut self.changes {
            changes.insert((table, key.to_vec()), value.map(<[u8]>::to_vec));
        }
        let mut changes = Changes::with_capacity(1, key.len() + value.map_or(0, <[u8]>::len));
        changes.push(table, key, value);
        self.store.apply(&Commit { id: 0, changes, merge: None }).map(drop)
    }
}

impl Store for Draft {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.store.get(table, key)
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.store.scan(table, first, visit)
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        self.store.scan_back(table, end, visit)
    }
}

impl WriteStore for Draft {
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        self.change(table, key, Some(value))
    }

    fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreError> {
        self.change(table, key, None)
    }
}
