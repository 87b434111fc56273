//! The write-ahead log of a busy store. It makes a small commit durable with one write and one fsync.
//!
//! A *checkpoint* is a redb transaction that stores the changes of all records, and a new random [`Salt`]. Only the records
//! with the salt of the store count. So a checkpoint empties the log atomically, and the log of another store has no effect.
//!
//! An empty record follows each durable one. A record that is not sound was therefore cut off by a crash if it is the last,
//! and is damaged otherwise. docs/format.md describes the bytes.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use redb::StorageBackend;
use redb::backends::FileBackend;
use rejoin_core::store::{Changes, Commit, Table};

use super::lineage::lineage;
use super::place::{owners_file, sync_folder};

/// Ties the records of a log to one state of its store.
pub(super) type Salt = [u8; 16];

/// Each record starts a block, so that writing it cannot tear an earlier one.
const BLOCK: usize = 4096;
/// The log holds at most so many bytes and changes. That bounds its memory, and the time of a checkpoint.
const BYTES: usize = 1 << 20;
const CHANGES: usize = 4096;
/// A commit above this part of either limit gains too little from the log.
const PART: usize = 4;
/// The log begins after so many small commits since the opening, because its file costs an fsync too.
const BUSY_COMMITS: usize = 8;
/// The checksum, the length and the salt.
const HEAD: usize = 24;
/// In place of a value's length.
const REMOVED: u32 = u32::MAX;

/// Returns the path of the write-ahead log of the store at `path`. The log lies next to the target of a symbolic link.
pub fn wal_file(path: &Path) -> PathBuf {
    let mut name = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned()).into_os_string();
    name.push(".wal");
    name.into()
}

#[derive(Default)]
enum Place {
    /// The store has no log.
    #[default]
    Nowhere,
    /// The file is open only during a call, because a hub has just one descriptor for each space.
    File {
        path: PathBuf,
        store: PathBuf,
        lineage: [u8; 16],
    },
    Backend(Arc<dyn StorageBackend>),
}

/// See the module page.
#[derive(Default)]
pub(super) struct Wal {
    place: Place,
    small_commits: usize,
    /// Whether the name of the file is durable.
    exists: bool,
    /// `None` if the log takes no record before the next checkpoint.
    tail: Option<Tail>,
}

struct Tail {
    salt: Salt,
    /// The totals since the checkpoint.
    bytes: usize,
    changes: usize,
}

/// The contents of a log.
pub(super) struct Records {
    /// The changes of all sound records, in order.
    pub(super) changes: Changes,
    /// The offset of the first record that was durable, and is no longer sound.
    pub(super) damaged_at: Option<usize>,
}

impl Wal {
    /// The log of the store at a path, which must exist.
    pub(super) fn beside(store: &Path) -> io::Result<Self> {
        let store = fs::canonicalize(store)?;
        let place = Place::File { path: wal_file(&store), lineage: lineage(&store)?, store };
        Ok(Self { place, ..Self::default() })
    }

    pub(super) fn on(backend: impl StorageBackend) -> Self {
        Self { place: Place::Backend(Arc::new(backend)), ..Self::default() }
    }

    /// Returns the path of the file, unless the store was moved or replaced. The path may belong to another store then.
    fn path(&self) -> io::Result<&Path> {
        match &self.place {
            Place::File { path, store, lineage: opened } if lineage(store)? == *opened => Ok(path),
            _ => Err(ErrorKind::NotFound.into()),
        }
    }

    fn open(&self) -> io::Result<Arc<dyn StorageBackend>> {
        match &self.place {
            Place::Backend(backend) => Ok(Arc::clone(backend)),
            _ => Ok(Arc::new(FileBackend::new(File::options().read(true).write(true).open(self.path()?)?))),
        }
    }

    fn create(&self) -> io::Result<()> {
        if let Place::Backend(_) = self.place {
            return Ok(());
        }
        let path = self.path()?;
        owners_file(path, File::options().write(true).create(true).truncate(false))?;
        path.parent().map_or(Ok(()), sync_folder)
    }

    /// Deletes the file. Call it only while the store has no salt, so a file that stays does no harm.
    pub(super) fn remove(&self) {
        let _ = self.path().and_then(fs::remove_file);
    }

    /// Reads what a crash has left. Returns `None` if there is no file.
    pub(super) fn read(&self, salt: &Salt) -> io::Result<Option<Records>> {
        let file = match self.open() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        // The process may have ended before its fsync. Peers must not see a change that a power cut can still take back.
        file.sync_data()?;
        let mut bytes = vec![0; length(&*file)?];
        file.read(0, &mut bytes)?;
        Ok(Some(Records::of(&bytes, salt)))
    }

    /// Makes a commit durable. Returns `false` if a checkpoint must store it instead.
    pub(super) fn append(&mut self, commit: &Commit) -> bool {
        let Some(bytes) = record_bytes(commit) else { return false };
        self.small_commits = self.small_commits.saturating_add(1);
        let (changes, blocks) = (commit.changes.len(), bytes.next_multiple_of(BLOCK));
        let fits = |tail: &mut Tail| tail.bytes + blocks < BYTES && tail.changes + changes <= CHANGES;
        // After an error, no record may follow the one in doubt.
        let Some(tail) = self.tail.take_if(fits) else { return false };
        if self.open().and_then(|file| tail.write(&*file, &commit.changes)).is_err() {
            self.exists = false;
            return false;
        }
        self.tail = Some(Tail { bytes: tail.bytes + blocks, changes: tail.changes + changes, ..tail });
        true
    }

    /// Returns the salt for a checkpoint, or `None` if no records will follow it.
    pub(super) fn next_salt(&mut self) -> Option<Salt> {
        self.exists = self.exists || (self.small_commits >= BUSY_COMMITS && self.create().is_ok());
        let mut salt = Salt::default();
        (self.exists && getrandom::fill(&mut salt).is_ok()).then_some(salt)
    }

    /// Starts again at the beginning. Call it when a checkpoint is durable.
    pub(super) fn restart(&mut self, salt: Option<Salt>) {
        self.tail = salt.map(|salt| Tail { salt, bytes: 0, changes: 0 });
    }
}

impl Tail {
    fn write(&self, file: &dyn StorageBackend, changes: &Changes) -> io::Result<()> {
        let record = record(&self.salt, changes);
        let (end, before) = (self.bytes + record.len(), length(file)?);
        if before <= end {
            // An fsync is slower after a write to unallocated space, so the file grows in few steps.
            let after = (end + BLOCK).next_power_of_two();
            file.set_len(after as u64)?;
            // Linux caches a large write in large pages, and would count a whole one as written for each record.
            for block in (before..after).step_by(BLOCK) {
                file.write(block as u64, &[0; BLOCK][..BLOCK.min(after - block)])?;
            }
        }
        let close_at =
            |offset: usize| file.write(offset as u64, &self::record(&self.salt, &Changes::default()));
        if let Err(error) = file.write(self.bytes as u64, &record).and_then(|()| file.sync_data()) {
            // The commit may be reported as failed, so it should not return after a crash.
            let _ = close_at(self.bytes).and_then(|()| file.sync_data());
            return Err(error.into());
        }
        // This needs no fsync. It only tells damage from a crash.
        let _ = close_at(end);
        Ok(())
    }
}

/// The length of the part of a file that can hold records.
fn length(file: &dyn StorageBackend) -> io::Result<usize> {
    Ok(usize::try_from(file.len()?).map_or(BYTES, |length| length.min(BYTES)))
}

/// Returns the length of a commit's record, if the log is meant for that commit.
fn record_bytes(commit: &Commit) -> Option<usize> {
    if commit.merge.is_some() || !(1..=CHANGES / PART).contains(&commit.changes.len()) {
        return None;
    }
    let bytes = commit.changes.iter().map(|(_, key, value)| 9 + key.len() + value.map_or(0, <[u8]>::len));
    Some(HEAD + bytes.sum::<usize>()).filter(|bytes| *bytes <= BYTES / PART)
}

/// Encodes a record, in whole blocks.
fn record(salt: &Salt, changes: &Changes) -> Vec<u8> {
    let number = |length: usize| u32::try_from(length).expect("only small commits have records");
    let mut record = Vec::with_capacity(BLOCK);
    record.resize(HEAD - salt.len(), 0);
    record.extend_from_slice(salt);
    for (table, key, value) in changes.iter() {
        record.push(table as u8);
        record.extend(number(key.len()).to_le_bytes());
        record.extend(value.map_or(REMOVED, |value| number(value.len())).to_le_bytes());
        record.extend_from_slice(key);
        record.extend_from_slice(value.unwrap_or_default());
    }
    let length = number(record.len());
    record[4..8].copy_from_slice(&length.to_le_bytes());
    let checksum = crc32fast::hash(&record[4..]);
    record[..4].copy_from_slice(&checksum.to_le_bytes());
    record.resize(record.len().next_multiple_of(BLOCK), 0);
    record
}

impl Records {
    /// Finds the records with a salt. It goes on after a damaged one, so that a salvage gets the others.
    pub(super) fn of(bytes: &[u8], salt: &Salt) -> Self {
        let mut records = Self { changes: Changes::default(), damaged_at: None };
        // The log belongs to an earlier state of the store, or in a copy to a later one.
        if parse(bytes).is_some() && !has_salt(bytes, salt) {
            return records;
        }
        let (mut at, mut first_unsound) = (0, None);
        while let Some(rest) = bytes.get(at..) {
            let salted = has_salt(rest, salt).then_some(rest).inspect(|_| records.damaged_at = first_unsound);
            match salted.and_then(parse) {
                Some((changes, _)) if changes.is_empty() => break,
                Some((changes, length)) => {
                    changes.iter().for_each(|(table, key, value)| records.changes.push(table, key, value));
                    at += length.next_multiple_of(BLOCK);
                }
                None => (first_unsound, at) = (first_unsound.or(Some(at)), at + BLOCK),
            }
        }
        records
    }
}

fn has_salt(record: &[u8], salt: &Salt) -> bool {
    record.get(HEAD - salt.len()..HEAD) == Some(salt)
}

/// Returns the changes and the length of the record at the start of `bytes`, if it is sound.
fn parse(bytes: &[u8]) -> Option<(Changes, usize)> {
    let mut head = bytes;
    let (checksum, length) = (take_number(&mut head)?, usize::try_from(take_number(&mut head)?).ok()?);
    let mut body = bytes.get(HEAD..length).filter(|_| crc32fast::hash(&bytes[4..length]) == checksum)?;
    let mut changes = Changes::default();
    while let Some(table) = body.split_off_first() {
        let (key_bytes, value_bytes) = (take_number(&mut body)?, take_number(&mut body)?);
        let mut take = |bytes: u32| body.split_off(..usize::try_from(bytes).ok()?);
        let key = take(key_bytes)?;
        let value = if value_bytes == REMOVED { None } else { Some(take(value_bytes)?) };
        changes.push(*Table::ALL.get(usize::from(*table))?, key, value);
    }
    Some((changes, length))
}

fn take_number(bytes: &mut &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_as_documented() {
        let changes = [(Table::Rows, b"ab".to_vec(), Some(b"c".to_vec())), (Table::Log, b"d".to_vec(), None)];
        let changes: Changes = changes.into_iter().collect();
        let body = b"\x02\x02\0\0\0\x01\0\0\0abc\x04\x01\0\0\0\xff\xff\xff\xffd";
        let checked = [&[46, 0, 0, 0][..], &[7; 16], body].concat();
        let mut bytes = [&crc32fast::hash(&checked).to_le_bytes()[..], &checked].concat();
        bytes.resize(4096, 0);
        assert_eq!(record(&[7; 16], &changes), bytes);
        assert_eq!(Records::of(&bytes, &[7; 16]).changes, changes);
        assert!(Records::of(&bytes, &[8; 16]).changes.is_empty());
    }
}
