//! Copies a store into a new file. Free pages of the old file still hold deleted data; the copy has none.

use std::ops::ControlFlow;
use std::path::Path;

use redb::{ReadableDatabase, ReadableTable};
use rejoin_core::history::moved_to;
use rejoin_core::store::{Commit, Store, StoreError, Table};

use super::layout::HOST;
use super::{FreshStore, HostChange, OpenError, OpenOptions, RedbStore, io_error, lineage};

/// Bytes that one transaction copies.
const BYTES: usize = 4 * 1024 * 1024;

/// Replaces the closed store at a path by a copy with the same replica id and an empty feed. Blocks while the disk works.
///
/// # Errors
/// The old file is still in its place.
pub fn rewrite(path: &Path) -> Result<(), OpenError> {
    let options = OpenOptions { cache_bytes: 4 * BYTES, ..OpenOptions::default() };
    let (old, _) = RedbStore::open(path, &options)?;
    let mut fresh = FreshStore::begin(path, &options)?;
    let done = copy(&old, &mut fresh).and(old.close()).and_then(|()| fresh.put_in_place());
    done.map_err(|error| OpenError::Unready { place: path.display().to_string(), error })
}

fn copy(old: &RedbStore, fresh: &mut FreshStore) -> Result<(), StoreError> {
    let moved = moved_to(old, lineage(&fresh.fresh).map_err(|error| io_error(&error))?)?;
    let (store, writer) = fresh.store();
    // The stage holds only rows that a peer can send again, and those may be deleted by now.
    for table in Table::ALL.into_iter().filter(|table| ![Table::Stage, Table::Feed].contains(table)) {
        let mut from = Some(Vec::new());
        while let Some(first) = from.take() {
            let (mut changes, mut bytes) = (Vec::new(), 0);
            old.scan(table, &first, &mut |key, value| {
                if bytes > BYTES {
                    from = Some(key.to_vec());
                    return ControlFlow::Break(());
                }
                bytes += key.len() + value.len();
                changes.push((table, key.to_vec(), Some(value.to_vec())));
                ControlFlow::Continue(())
            })?;
            writer.commit(&Commit::new(0, changes))?;
            store.show()?;
        }
    }
    let facts: Vec<HostChange> = old.snapshot.handle.read(|database| {
        let table = database.begin_read()?.open_table(HOST)?;
        let facts = table
            .iter()?
            .map(|fact| fact.map(|(name, value)| (name.value().to_vec(), Some(value.value().to_vec()))));
        Ok(facts.collect::<Result<_, _>>()?)
    })?;
    writer.commit_with(&Commit::new(0, moved), &facts).map(drop)
}
