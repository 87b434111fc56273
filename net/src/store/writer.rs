//! Writes one transaction at a time, and recovers when one fails.
//!
//! After a failed write, redb must be reopened, and the writer does that at once. Every transaction increments
//! [`COUNT`](super::layout::COUNT), so the reopened file shows whether the failed one was stored. That can happen if only its
//! last write failed, and the commit then counts as successful. If reopening fails too, the next commit retries. A
//! store therefore recovers automatically when its disk has room again.
//!
//! A small commit of a busy store goes to the [write-ahead log](super::wal) instead. Any other commit is a checkpoint.
//!
//! A growing file is also reopened, to [round up its length](length). That is no failure, so clones stay readable.
//! [`Readers`] says which snapshots stay readable after a failure.

use std::sync::{Arc, Mutex, Weak};

use redb::{ReadableDatabase, ReadableTable as _};
use rejoin_core::engine::SideRecord;
use rejoin_core::store::{Commit, Merged, StoreError};

use super::disk::Disk;
use super::error::{OpenError, closed, io_error};
use super::handle::{Checkpoint, Handle, HostChange, Tables};
use super::layout::{HOST, Layout};
use super::length::{self, Growth};
use super::readers::Readers;
use super::recent::Recent;
use super::side::SideFile;
use super::upgrade::upgrade;
use super::wal::Wal;
use super::{OpenOptions, lock, open};

/// Makes commits durable.
///
/// Clones write to the same store, one at a time. Every call waits for the disk, so use a thread that may block.
#[derive(Clone)]
pub struct Writer {
    pub(super) shared: Arc<Shared>,
}

impl Writer {
    /// Stores a commit atomically and durably. It becomes visible with [`super::RedbStore::show`].
    ///
    /// After an error, nothing is stored and reads continue. The next commit tries to recover automatically.
    pub fn commit(&self, commit: &Commit) -> Result<Merged, StoreError> {
        self.commit_with(commit, &[])
    }

    /// Stores a commit and changes of the host table in one transaction.
    pub fn commit_with(&self, commit: &Commit, host: &[HostChange]) -> Result<Merged, StoreError> {
        let merged = self.shared.transact(commit, host)?;
        if let Some(side) = &mut *lock(&self.shared.side)
            && side.is_in_use()
            && SideRecord::are_ended_by(commit)
        {
            side.remove();
        }
        Ok(merged)
    }

    /// Whether [`Self::save_beside`] works. It needs a store that was opened by its path.
    pub fn has_side_file(&self) -> bool {
        lock(&self.shared.side).is_some()
    }

    /// Makes the key and value of a [side record](SideRecord) durable, without waiting for a running commit.
    pub fn save_beside(&self, key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        lock(&self.shared.side)
            .as_mut()
            .ok_or_else(closed)?
            .append(key, value)
            .map_err(|error| io_error(&error))
    }

    /// Sets or removes a value of the host table, in its own transaction.
    pub fn set_host(&self, key: &[u8], value: Option<&[u8]>) -> Result<(), StoreError> {
        let nothing = Commit::new(0, Vec::new());
        self.shared.transact(&nothing, &[(key.to_vec(), value.map(<[u8]>::to_vec))]).map(drop)
    }

    /// Reads a value of the host table, as of the newest durable transaction.
    pub fn host(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.shared.ready()?.read(|database| {
            let table = database.begin_read()?.open_table(HOST)?;
            let value = table.get(key)?;
            Ok(value.map(|value| value.value().to_vec()))
        })
    }
}

/// What a store and its writers share.
pub(super) struct Shared {
    pub(super) disk: Arc<Disk>,
    options: OpenOptions,
    place: String,
    /// Whether the file had been closed cleanly before the first opening.
    pub(super) was_closed: bool,
    pub(super) lacks_wal: bool,
    growth: Growth,
    /// Locked only briefly.
    current: Mutex<Current>,
    /// Locked for the duration of a transaction.
    turn: Mutex<Turn>,
    side: Mutex<Option<SideFile>>,
}

struct Current {
    state: State,
    readers: Readers,
    recent: Arc<Recent>,
}

struct Turn {
    count: Count,
    wal: Wal,
}

/// What a store reads. Fields are dropped in order, and the tables must be dropped before their handle.
#[derive(Clone)]
pub(super) struct Snapshot {
    pub(super) recent: Arc<Recent>,
    pub(super) tables: Arc<Tables>,
    pub(super) handle: Arc<Handle>,
}

/// Counts the durable transactions.
struct Count {
    /// It wraps, because a damaged file may hold any number.
    all: u64,
    /// The transactions since the last commit. They changed only the host table.
    since_commit: u64,
}

impl Count {
    fn add(&mut self, is_commit: bool) {
        self.all = self.all.wrapping_add(1);
        self.since_commit = if is_commit { 0 } else { self.since_commit + 1 };
    }

    /// Returns whether a snapshot lacks a commit. Otherwise its tables have the same pages as the newest ones.
    fn is_stale(&self, tables: &Tables) -> bool {
        tables.transactions().is_none_or(|count| self.all.wrapping_sub(count) > self.since_commit)
    }
}

enum State {
    Ready(Arc<Handle>),
    /// A transaction failed, and so did reopening.
    Broken(StoreError),
    /// The store is closed or inconsistent, and accepts no more transactions.
    Dead(StoreError),
}

impl Shared {
    /// Opens a file. With `may_upgrade`, a file in the plain layout is converted first.
    pub(super) fn open(
        disk: Arc<Disk>,
        wal: Wal,
        options: &OpenOptions,
        place: &str,
        may_upgrade: bool,
    ) -> Result<Arc<Self>, OpenError> {
        let mut opening = open::look(&disk, options, place)?;
        let (count, was_closed) = (opening.count(), opening.was_closed());
        let recent = opening.recent(&wal, place)?;
        let (lacks_wal, recent) = (recent.is_none(), Arc::new(recent.unwrap_or_default()));
        // A file that was not closed may be damaged. It keeps its layout until the engine has checked it.
        if may_upgrade && was_closed && opening.layout() == Layout::Plain {
            drop(opening);
            upgrade(&disk, options, place)?;
            opening = open::look(&disk, options, place)?;
        }
        let opened_bytes = disk.len().unwrap_or(u64::MAX);
        if let Some(bytes) = length::rounded_up(opened_bytes).filter(|_| was_closed) {
            drop(opening);
            // redb takes the length as it finds it. Without the room, the store works as well.
            let _ = disk.extend_to(bytes);
            opening = open::look_again(&disk, options, place)?;
        } else if opened_bytes <= options.verify_bytes {
            // Damage in a larger file might crash its reader. Its mark then makes the next opening verify it.
            opening = opening.lazily();
        }
        let handle = Arc::new(opening.finish(place)?);
        let current =
            Mutex::new(Current { state: State::Ready(handle), readers: Readers::default(), recent });
        let turn = Mutex::new(Turn { count: Count { all: count, since_commit: 0 }, wal });
        let (options, place, growth) = (options.clone(), place.to_owned(), Growth::since(opened_bytes));
        let shared = Self {
            disk,
            options,
            place,
            was_closed,
            lacks_wal,
            growth,
            current,
            turn,
            side: Mutex::default(),
        };
        // On a full disk the changes stay in the log, and can still be read.
        let _ = shared.empty_wal(&mut lock(&shared.turn));
        Ok(Arc::new(shared))
    }

    /// Gives a new store its log.
    pub(super) fn set_wal(&self, wal: Wal) {
        wal.remove();
        lock(&self.turn).wal = wal;
    }

    /// Moves the changes of the log into the tables, and deletes its file.
    fn empty_wal(&self, turn: &mut Turn) -> Result<(), StoreError> {
        let recent = self.recent();
        if recent.salt.is_some() {
            self.write(turn, Some(Checkpoint { recent, salt: None }), &Commit::new(0, Vec::new()), &[])?;
        }
        turn.wal.remove();
        Ok(())
    }

    /// Empties the log for the last time. If that fails, the file is not marked as closed.
    pub(super) fn close_wal(&self) -> Result<(), StoreError> {
        let mut turn = lock(&self.turn);
        let emptied = self.empty_wal(&mut turn);
        turn.wal = Wal::default();
        emptied.inspect_err(|error| self.ready().iter().for_each(|handle| handle.retire(error.clone())))
    }

    fn recent(&self) -> Arc<Recent> {
        Arc::clone(&lock(&self.current).recent)
    }

    pub(super) fn set_side_file(&self, side: SideFile) {
        *lock(&self.side) = Some(side);
    }

    pub(super) fn needs_compaction(&self, handle: &Handle) -> bool {
        self.growth.needs_compaction(&self.disk, &self.options, || handle.tables().ok()?.used_bytes().ok())
    }

    /// The database that new reads and transactions go to.
    pub(super) fn ready(&self) -> Result<Arc<Handle>, StoreError> {
        match &lock(&self.current).state {
            State::Ready(handle) => Ok(Arc::clone(handle)),
            State::Broken(error) | State::Dead(error) => Err(error.clone()),
        }
    }

    /// Returns the newest snapshot, which the host reads from now on.
    pub(super) fn show(&self) -> Result<Snapshot, StoreError> {
        let look = || {
            let (mut recent, handle) = (self.recent(), self.ready()?);
            let tables = handle.tables()?;
            // A checkpoint on another thread may just have moved the changes into the tables.
            if !recent.is_empty() && recent.salt != tables.salt()? {
                recent = Arc::default();
            }
            self.mark_shown(&handle, &tables).map(|()| Snapshot { recent, tables, handle })
        };
        look().or_else(|_: StoreError| {
            // A transaction may just have failed. Wait for its turn, which includes reopening the file.
            let _turn = lock(&self.turn);
            look()
        })
    }

    /// Records that the host reads this snapshot. Returns an error if its handle has failed since it was taken.
    fn mark_shown(&self, handle: &Handle, tables: &Arc<Tables>) -> Result<(), StoreError> {
        let mut current = lock(&self.current);
        // `Readers::show` gives up all retired handles, so this one must not be among them.
        // If it fails after this check, the lock delays its entry in that list.
        handle.check()?;
        let retired = current.readers.show(Arc::downgrade(tables));
        drop(current);
        drop(retired);
        Ok(())
    }

    /// Waits for a running transaction, then marks the store as closed.
    pub(super) fn close(&self) -> Option<Arc<Handle>> {
        let mut turn = lock(&self.turn);
        // The next user of the file owns the log.
        turn.wal = Wal::default();
        let retired = lock(&self.current).readers.show(Weak::new());
        drop(retired);
        match self.set(State::Dead(closed())) {
            State::Ready(handle) => Some(handle),
            State::Broken(_) | State::Dead(_) => None,
        }
    }

    fn set(&self, state: State) -> State {
        std::mem::replace(&mut lock(&self.current).state, state)
    }

    fn transact(&self, commit: &Commit, host: &[HostChange]) -> Result<Merged, StoreError> {
        let mut turn = lock(&self.turn);
        // A database that has failed must be reopened first. Only then is its salt certain.
        let may_log =
            self.ready().is_ok_and(|handle| handle.layout == Layout::Packed && handle.check().is_ok());
        if may_log && host.is_empty() && turn.wal.append(commit) {
            let recent = Arc::new(self.recent().with(&commit.changes));
            lock(&self.current).recent = recent;
            return Ok(Merged::default());
        }
        let is_commit = !commit.changes.is_empty() || commit.merge.is_some();
        let checkpoint = is_commit.then(|| Checkpoint { recent: self.recent(), salt: turn.wal.next_salt() });
        self.write(&mut turn, checkpoint, commit, host)
    }

    /// Writes a transaction of redb. Without a checkpoint, it changes only the host table.
    fn write(
        &self,
        Turn { count, wal }: &mut Turn,
        checkpoint: Option<Checkpoint>,
        commit: &Commit,
        host: &[HostChange],
    ) -> Result<Merged, StoreError> {
        let is_commit = checkpoint.is_some();
        self.round_up(count);
        let handle = self.recovered(count)?;
        lock(&self.current).readers.before_write(is_commit)?;
        let mut merged = Merged::default();
        match handle.write(count.all.wrapping_add(1), checkpoint.as_ref(), commit, host, &mut merged) {
            Ok(()) => count.add(is_commit),
            Err(error) => {
                self.retire(handle, &error);
                // If reopening fails too, report the original error.
                if self.reopen(count, Some(is_commit)) != Ok(true) {
                    return Err(error);
                }
            }
        }
        if let Some(Checkpoint { salt, .. }) = checkpoint {
            wal.restart(salt);
            lock(&self.current).recent = Arc::new(Recent::since(salt));
        }
        Ok(merged)
    }

    /// Extends a growing file, and opens it again, because redb reads the length only at an opening. If that fails, the
    /// store goes on with the old database, or recovers as after a failed transaction.
    fn round_up(&self, count: &Count) -> Option<()> {
        let old = self.ready().ok()?;
        // The new database could not pin a stale snapshot.
        let can_reopen = || old.check().is_ok() && old.snapshots(|tables| count.is_stale(tables)).is_empty();
        self.disk.extend_to(self.growth.next_length(&self.disk, can_reopen)?).ok()?;
        let opening = open::look_again(&self.disk, &self.options, &self.place).ok()?;
        old.hand_over(&opening.tables().ok()?);
        match opening.finish(&self.place) {
            Ok(new) => {
                lock(&self.current).readers.add_replaced(&old);
                drop(self.set(State::Ready(Arc::new(new))));
            }
            Err(error) => self.retire(old, &error.into()),
        }
        Some(())
    }

    /// Makes the current handle read-only after a failure. It stays readable until the snapshot advances.
    fn retire(&self, handle: Arc<Handle>, error: &StoreError) {
        handle.retire(error.clone());
        lock(&self.current).readers.add_retired(&handle);
        // Dropping a database closes it, which is slow. Do it outside the lock.
        drop((handle, self.set(State::Broken(error.clone()))));
    }

    /// Returns the database, and reopens it first if needed.
    fn recovered(&self, count: &mut Count) -> Result<Arc<Handle>, StoreError> {
        let is_broken = matches!(lock(&self.current).state, State::Broken(_));
        if is_broken {
            self.reopen(count, None)?;
        }
        self.ready()
    }

    /// Reopens the file, and returns whether it holds the transaction that has just failed. `failed` says whether that
    /// was a commit. Without it, finding one more transaction is an error, because it was already reported as failed.
    fn reopen(&self, count: &mut Count, failed: Option<bool>) -> Result<bool, StoreError> {
        let opening = open::look(&self.disk, &self.options, &self.place)?;
        let (found, reported) = (opening.count(), count.all);
        let stored = failed.filter(|_| found == reported.wrapping_add(1));
        if found != reported && stored.is_none() {
            // Nothing was written to the file, so the snapshot stays readable.
            let words = format!("it holds {found} transactions and {reported} were reported: open it again");
            let error = StoreError::Io(words);
            drop(self.set(State::Dead(error.clone())));
            return Err(error);
        }
        // Pin before any write: if this handle fails now, closing it must not overwrite pages that are being read.
        let pin = opening.tables()?;
        let handle = Arc::new(opening.finish(&self.place)?);
        if let Some(is_commit) = stored {
            count.add(is_commit);
        }
        let retired = lock(&self.current).readers.retired();
        let stale = retired.iter().flat_map(|old| old.snapshots(|tables| count.is_stale(tables))).collect();
        let mut current = lock(&self.current);
        current.readers.set_pin(pin, stale);
        current.state = State::Ready(handle);
        Ok(stored.is_some())
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // After an error, the next opening reads the log.
        let _ = self.close_wal();
    }
}

impl From<OpenError> for StoreError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Unready { error, .. } => error,
            OpenError::Damaged { why, .. } => Self::Damaged(why),
            error => Self::Io(error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;

    use super::super::RedbStore;
    use super::*;

    /// Regression: a write failed just after `show` had taken its snapshot. `show` then gave up that snapshot's handle.
    #[test]
    fn a_snapshot_is_not_shown_after_its_handle_has_failed() {
        let opened = RedbStore::open_on(InMemoryBackend::new(), &OpenOptions::default());
        let (_store, Writer { shared }) = opened.expect("it is new");
        let handle = shared.ready().expect("it is open");
        let tables = handle.tables().expect("it has not failed");
        let error = StoreError::Io("planted".into());
        shared.retire(Arc::clone(&handle), &error);
        assert_eq!(shared.mark_shown(&handle, &tables), Err(error));
        assert!(!handle.is_given_up());
    }
}
