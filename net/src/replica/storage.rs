//! The storage of a space: a file, or memory.

use std::ops::ControlFlow;
use std::sync::Arc;

use rejoin_core::engine::SideRecord;
use rejoin_core::id::{ContentHash, Dot};
use rejoin_core::store::{Changes, Commit, MemoryStore, Merged, Store, StoreError, Table, Visit};

use super::journal::{self, Journal};
use crate::host::BoxFuture;
#[cfg(not(target_family = "wasm"))]
use crate::store::{RedbStore, Writer};

/// A commit and its result.
pub(super) type Outcome = (Commit, Result<Merged, StoreError>);

/// The store of one space, as its engine reads it.
#[derive(Clone)]
pub enum Storage {
    /// In one file.
    #[cfg(not(target_family = "wasm"))]
    Disk(RedbStore),
    /// In memory. It is lost when the node closes.
    Memory(Box<MemoryStore>),
}

/// The writing half of a [`Storage`]: makes commits durable.
#[derive(Clone)]
pub enum Committer {
    /// Writes to the file.
    #[cfg(not(target_family = "wasm"))]
    Disk(Writer),
    /// Stores nothing. Commits always succeed.
    Memory,
    /// Appends records to the host's journal, for a space in memory.
    Journal(Arc<dyn Journal>),
    /// Runs a test's script, which can delay or fail a commit.
    #[cfg(all(feature = "faults", not(target_family = "wasm")))]
    Scripted(Script),
}

/// Simulates a disk's handling of a commit.
#[cfg(feature = "faults")]
pub type Script = std::sync::Arc<dyn Fn(&Commit) -> Result<(), StoreError> + Send + Sync>;

impl Storage {
    /// Makes a durable commit visible to reads, and returns the result of its merge.
    pub(super) fn show(&mut self, commit: &Commit, merged: Merged) -> Result<Merged, StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(store) => store.show().map(|()| merged),
            // A merge that already ran is part of the commit's changes.
            Self::Memory(store) => {
                store.apply(commit).map(|own| if commit.merge.is_some() { own } else { merged })
            }
        }
    }

    /// Moves to the reopened file after a failed commit, so that the failed database is closed.
    pub(super) fn recover(&mut self) {
        #[cfg(not(target_family = "wasm"))]
        if let Self::Disk(store) = self {
            // If this fails, the next commit reports the error.
            let _ = store.show();
        }
    }

    /// Returns the store of a space that is not in a file.
    pub(super) fn in_memory(&mut self) -> Result<&mut MemoryStore, StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(_) => Err(StoreError::Io("a space in a file is not kept as a journal".into())),
            Self::Memory(store) => Ok(store),
        }
    }

    /// Returns the number of durable keys in a table. It does not scan: there may be millions, and the mutex is held.
    pub(super) fn count(&self, table: Table) -> Result<u64, StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(store) => store.count(table),
            Self::Memory(store) => {
                let mut count = 0;
                store.scan(table, &[], &mut |_, _| {
                    count += 1;
                    ControlFlow::Continue(())
                })?;
                Ok(count)
            }
        }
    }

    /// Returns whether this clone has become unreadable although the file is intact.
    pub fn is_given_up(&self) -> bool {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(store) => store.is_given_up(),
            Self::Memory(_) => false,
        }
    }

    /// Releases the file without marking it as cleanly closed, so that the next opening checks it.
    pub fn leave_open(self) {
        #[cfg(not(target_family = "wasm"))]
        if let Self::Disk(store) = self {
            store.leave_open();
        }
    }

    /// Closes the file, also for its writers. That happens on another thread, because it may compact the file.
    pub(super) async fn close(self) -> Result<(), StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(store) => tokio::task::spawn_blocking(move || store.close())
                .await
                .unwrap_or_else(|error| Err(StoreError::Io(error.to_string()))),
            Self::Memory(_) => Ok(()),
        }
    }
}

impl Committer {
    /// Whether it can save writes while a merge runs.
    pub(super) fn saves_beside(&self) -> bool {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(writer) => writer.has_side_file(),
            _ => true,
        }
    }

    /// Makes a side record durable.
    pub(super) fn save_beside(&self, record: &SideRecord) -> BoxFuture<'static, Result<(), StoreError>> {
        let mut changes = Changes::default();
        changes.push(Table::Meta, &record.key, Some(&record.value));
        match self.clone() {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(writer) => {
                let SideRecord { key, value, .. } = record.clone();
                Box::pin(on_thread(move || writer.save_beside(&key, &value)))
            }
            Self::Memory => Box::pin(std::future::ready(Ok(()))),
            Self::Journal(journal) => journal.append(journal::record(&changes)),
            #[cfg(all(feature = "faults", not(target_family = "wasm")))]
            Self::Scripted(script) => {
                Box::pin(on_thread(move || script(&Commit { id: 0, changes, merge: None })))
            }
        }
    }

    /// Makes a commit durable, on a thread that may block. It starts at once, before the result is awaited.
    #[cfg(not(target_family = "wasm"))]
    pub(super) fn commit_on_thread(self, commit: Commit) -> impl Future<Output = Outcome> {
        joined(tokio::task::spawn_blocking(move || {
            let result = self.commit(&commit);
            (commit, result)
        }))
    }

    #[cfg(not(target_family = "wasm"))]
    fn commit(&self, commit: &Commit) -> Result<Merged, StoreError> {
        match self {
            Self::Disk(writer) => writer.commit(commit),
            Self::Memory | Self::Journal(_) => Ok(Merged::default()),
            #[cfg(feature = "faults")]
            Self::Scripted(script) => script(commit).map(|()| Merged::default()),
        }
    }
}

#[cfg(not(target_family = "wasm"))]
pub(super) async fn on_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    joined(tokio::task::spawn_blocking(work)).await
}

#[cfg(not(target_family = "wasm"))]
async fn joined<T>(thread: tokio::task::JoinHandle<T>) -> T {
    match thread.await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and this task with it.
        Err(_) => std::future::pending().await,
    }
}

impl Store for Storage {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(store) => store.get(table, key),
            Self::Memory(store) => store.get(table, key),
        }
    }

    fn scan(&self, table: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(store) => store.scan(table, first, visit),
            Self::Memory(store) => store.scan(table, first, visit),
        }
    }

    fn scan_back(&self, table: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(store) => store.scan_back(table, end, visit),
            Self::Memory(store) => store.scan_back(table, end, visit),
        }
    }

    fn content_hashes(
        &self,
        first: Dot,
        last: u64,
        most: usize,
    ) -> Result<Vec<(u64, ContentHash)>, StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(store) => store.content_hashes(first, last, most),
            Self::Memory(store) => store.content_hashes(first, last, most),
        }
    }

    fn prefetch(&self, dots: &[Dot]) {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(_) => {}
            Self::Memory(store) => store.prefetch(dots),
        }
    }

    fn entries_in_memory(&self) -> Option<u64> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(_) => None,
            Self::Memory(store) => store.entries_in_memory(),
        }
    }
}

#[cfg(all(test, feature = "faults", not(target_family = "wasm")))]
mod tests {
    use super::*;

    /// An import's commits waited for its next transaction, because the loop needed the lock before it awaited them.
    #[tokio::test]
    async fn a_commit_starts_before_it_is_awaited() {
        let (started, has_started) = std::sync::mpsc::sync_channel(1);
        let committer = Committer::Scripted(Arc::new(move |commit| {
            started.send(commit.id).expect("the test listens");
            Ok(())
        }));
        let outcome = committer.commit_on_thread(Commit::new(7, Vec::new()));
        assert_eq!(has_started.recv_timeout(std::time::Duration::from_secs(30)), Ok(7));
        assert!(outcome.await.1.is_ok());
    }
}
