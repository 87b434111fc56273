//! The index of a data directory: what was true of each space when it was last closed. docs/format.md has the layout.
//!
//! It is only a cache. A record counts while its checksum is right, no later line replaces it, and the store still has the
//! recorded length and modification time. Without a record, the node opens the store. So a failed write is only logged.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use data_encoding::HEXLOWER;
use rejoin_core::SpaceId;
use rejoin_core::id::{Root, parse_hex};
use rejoin_net::network::Digest;
use rejoin_net::store::{owners_file, sync_folder};
use tracing::warn;

/// The first word after the checksum.
const CLOSED: &str = "closed";
const OPEN: &str = "open";
/// A longer line is damage. It is read in pieces, which fail their checksums.
const LINE_BYTES: u64 = 64 * 1024;
/// Outdated lines that may remain beyond one for each space.
const SPARE_LINES: usize = 1000;

/// The length of a file, and its modification time in nanoseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp(u64, u64);

impl Stamp {
    pub(crate) fn of(path: &Path) -> Option<Self> {
        let facts = fs::metadata(path).ok()?;
        let time = facts.modified().ok()?.duration_since(UNIX_EPOCH).ok()?;
        Some(Self(facts.len(), time.as_nanos().try_into().ok()?))
    }
}

/// A closed space. Times are milliseconds since 1970.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) name: Arc<str>,
    pub(crate) stamp: Stamp,
    pub(crate) root: Root,
    pub(crate) digest: Digest,
    pub(crate) rows: u64,
    pub(crate) unsynced: u64,
    pub(crate) unsynced_since: Option<u64>,
    pub(crate) first_expiry: Option<u64>,
    pub(crate) is_left: bool,
    /// The addresses from tickets, with spaces between them.
    pub(crate) peers: Box<str>,
}

impl Record {
    fn line(&self, id: &SpaceId) -> String {
        let Self { name, stamp: Stamp(length, time), root, rows, unsynced, peers, .. } = self;
        let [since, expiry] =
            [self.unsynced_since, self.first_expiry].map(|at| at.map_or("-".into(), |at| at.to_string()));
        let (digest, left) = (HEXLOWER.encode(&self.digest), u8::from(self.is_left));
        sealed(&format!(
            "{CLOSED} {id} {name} {length} {time} {root} {digest} {rows} {unsynced} {since} {expiry} {left} {peers}"
        ))
    }

    fn parse(text: &str) -> Option<Self> {
        let fields: [&str; 11] = text.splitn(11, ' ').collect::<Vec<_>>().try_into().ok()?;
        let [name, length, time, root, digest, rows, unsynced, since, expiry, left, peers] = fields;
        let optional = |time: &str| if time == "-" { Some(None) } else { time.parse().ok().map(Some) };
        Some(Self {
            name: name.into(),
            stamp: Stamp(length.parse().ok()?, time.parse().ok()?),
            root: Root(parse_hex(root)?),
            digest: parse_hex(digest)?,
            rows: rows.parse().ok()?,
            unsynced: unsynced.parse().ok()?,
            unsynced_since: optional(since)?,
            first_expiry: optional(expiry)?,
            is_left: left == "1",
            peers: peers.into(),
        })
    }
}

fn checksum(text: &str) -> String {
    HEXLOWER.encode(&blake3::hash(text.as_bytes()).as_bytes()[..8])
}

fn sealed(text: &str) -> String {
    format!("{} {text}\n", checksum(text))
}

/// Returns the space of a sound line, and its record unless it was opened.
fn parse_line(line: &[u8]) -> Option<(SpaceId, Option<Record>)> {
    let (check, text) = str::from_utf8(line).ok()?.strip_suffix('\n')?.split_once(' ')?;
    let mut words = (check == checksum(text)).then(|| text.splitn(3, ' '))?;
    let (kind, id) = (words.next()?, SpaceId(parse_hex(words.next()?)?));
    Some((id, words.next().filter(|_| kind == CLOSED).and_then(Record::parse)))
}

/// The file, to which lines are appended.
pub(crate) struct Index {
    path: PathBuf,
    /// The number of its lines. Locked during a write.
    lines: Mutex<usize>,
}

impl Index {
    /// Reads the last record of each space. The caller compares the stamps.
    pub(crate) fn read(path: PathBuf) -> (Self, HashMap<SpaceId, Record>) {
        let (mut records, mut lines, mut line) = (HashMap::new(), 0_usize, Vec::new());
        let mut is_sound = false;
        if let Ok(mut file) = File::open(&path).map(BufReader::new) {
            is_sound = true;
            while file.by_ref().take(LINE_BYTES).read_until(b'\n', &mut line).is_ok_and(|bytes| bytes > 0) {
                match parse_line(&line) {
                    Some((id, Some(record))) => drop(records.insert(id, record)),
                    Some((id, None)) => drop(records.remove(&id)),
                    None => is_sound = false,
                }
                lines += 1;
                line.clear();
            }
        }
        // A missing or damaged file counts as too long, so that it is written again.
        (Self { path, lines: Mutex::new(if is_sound { lines } else { usize::MAX }) }, records)
    }

    /// Withdraws the record of a space, durably. After a power cut, a store that has changed may still show its old time.
    pub(crate) fn note_open(&self, id: &SpaceId) {
        self.report(self.append(&sealed(&format!("{OPEN} {id}"))).and_then(|file| file.sync_data()));
    }

    pub(crate) fn note_closed(&self, id: &SpaceId, record: &Record) {
        self.report(self.append(&record.line(id)).map(drop));
    }

    /// Writes the file again from `records` if most of its lines are outdated.
    pub(crate) fn compact(&self, spaces: usize, records: impl FnOnce() -> Vec<(SpaceId, Arc<Record>)>) {
        let mut lines = self.lines();
        if *lines > 2 * spaces + SPARE_LINES {
            let records = records();
            // After a failure too: the next attempt waits for as many new lines.
            *lines = records.len();
            self.report(self.replace(&records));
        }
    }

    fn replace(&self, records: &[(SpaceId, Arc<Record>)]) -> io::Result<()> {
        let fresh = self.path.with_extension("new");
        let mut file =
            BufWriter::new(owners_file(&fresh, File::options().write(true).create(true).truncate(true))?);
        let written = records.iter().try_for_each(|(id, record)| file.write_all(record.line(id).as_bytes()));
        let placed = written
            .and_then(|()| file.into_inner()?.sync_data())
            .and_then(|()| fs::rename(&fresh, &self.path));
        placed.inspect_err(|_| drop(fs::remove_file(&fresh)))?;
        self.path.parent().map_or(Ok(()), sync_folder)
    }

    fn append(&self, line: &str) -> io::Result<File> {
        let mut lines = self.lines();
        let mut file = owners_file(&self.path, File::options().append(true).create(true))?;
        *lines = lines.saturating_add(1);
        file.write_all(line.as_bytes())?;
        Ok(file)
    }

    fn report(&self, written: io::Result<()>) {
        if let Err(error) = written {
            warn!(%error, path = %self.path.display(), "the index was not written; no data is lost, and the next start repairs it");
        }
    }

    fn lines(&self) -> MutexGuard<'_, usize> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outdated_lines_are_dropped_once_they_are_many() {
        let folder = tempfile::tempdir().unwrap();
        let (path, id) = (folder.path().join("index"), SpaceId([1; 32]));
        fs::write(&path, "").unwrap();
        let (index, zeros) = (Index::read(path.clone()).0, "00".repeat(32));
        let digest = HEXLOWER.encode(&Digest::default());
        let record = Arc::new(Record::parse(&format!("board 1 1 {zeros} {digest} 5 0 - - 0 ")).unwrap());
        let lines_after = |closings| {
            (0..closings).for_each(|_| index.note_closed(&id, &record));
            index.compact(1, || vec![(id, Arc::clone(&record))]);
            fs::read_to_string(&path).unwrap().lines().count()
        };
        assert_eq!([SPARE_LINES, 3].map(lines_after), [SPARE_LINES, 1]);
        assert_eq!(Index::read(path).1[&id].rows, 5);
    }
}
