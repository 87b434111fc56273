//! Copies rows into a space as new changes: from another space, or from a backup.

mod merge;
mod restore;

use std::collections::BTreeMap;

use rejoin_core::crdt::TableView;
use rejoin_core::engine::WriteError;
use rejoin_core::row::{Entry, Kind, ReadRows, RowKey, StampedRecord, WriteRows, expiry};
use tokio::runtime::Handle;

use crate::changes::winner;
use crate::{Result, Space};

/// Maximum rows and bytes that wait to be written.
const ROWS: usize = 2000;
const BYTES: usize = 512 * 1024;

/// Whether a call writes, or only reports what it would write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Run {
    /// Write nothing.
    Preview,
    /// Write.
    Write,
}

/// The result of copying the rows of one object.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Copied {
    /// The path of the object.
    pub path: String,
    /// Its kind.
    pub kind: Kind,
    /// Rows that were missing.
    pub added: u64,
    /// Rows that got another value.
    pub changed: u64,
    /// Rows that already had the value.
    pub equal: u64,
    /// Rows that differ and were left as they are.
    pub kept: u64,
}

/// Gathers rows into transactions. It blocks while the disk works.
struct Copier {
    target: Space,
    run: Run,
    /// Whether a newer value replaces an older one.
    replaces: bool,
    page: Vec<(RowKey, Entry)>,
    bytes: usize,
    report: BTreeMap<(String, Kind), Copied>,
}

impl Copier {
    fn new(target: &Space, run: Run, replaces: bool) -> Self {
        Self { target: target.clone(), run, replaces, page: Vec::new(), bytes: 0, report: BTreeMap::new() }
    }

    fn counts(&mut self, path: &str, kind: Kind) -> &mut Copied {
        let empty = || Copied { path: path.to_owned(), kind, added: 0, changed: 0, equal: 0, kept: 0 };
        self.report.entry((path.to_owned(), kind)).or_insert_with(empty)
    }

    fn push(&mut self, key: RowKey, entries: &[Entry]) -> Result<()> {
        let Some(mut entry) = winner(&key, entries).cloned() else { return Ok(()) };
        if let Some(record) =
            StampedRecord::of(entries).filter(|_| key.kind() == Kind::TABLE && entries.len() > 1)
        {
            entry.payload = record.encode()?;
        }
        self.bytes += key.as_bytes().len() + entry.payload.len();
        self.page.push((key, entry));
        if self.page.len() >= ROWS || self.bytes >= BYTES { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        self.bytes = 0;
        let (target, mut page) = (self.target.clone(), std::mem::take(&mut self.page).into_iter());
        while page.len() > 0 {
            let commit = target.batch(|batch| {
                while !batch.rows().is_half_full()
                    && let Some((key, entry)) = page.next()
                {
                    self.copy(batch.rows(), key, entry)?;
                }
                Ok(())
            });
            Handle::current().block_on(commit.into_future())?;
        }
        Ok(())
    }

    fn copy(
        &mut self,
        rows: &mut impl WriteRows<Error = WriteError>,
        key: RowKey,
        entry: Entry,
    ) -> Result<(), WriteError> {
        if expiry(key.kind(), &entry.payload).is_some_and(|end| end <= rows.wall_ms()) {
            return Ok(());
        }
        let (live, replaces) = (ReadRows::entries(rows, &key)?, self.replaces);
        let counts = self.counts(key.path(), key.kind());
        let records = (key.kind() == Kind::TABLE)
            .then(|| StampedRecord::of(&live).zip(StampedRecord::decode(&entry.payload).ok()));
        if let Some((here, there)) = records.flatten() {
            let (shown, united) = (here.fields(), here.unite(there.clone()));
            if shown == there.into_fields() {
                counts.equal += 1;
            } else if !replaces || shown == united.fields() {
                counts.kept += 1;
            } else {
                counts.changed += 1;
                if self.run == Run::Write {
                    TableView::absorb(rows, key, united)?;
                }
            }
            return Ok(());
        }
        let (count, writes) = match winner(&key, &live) {
            None => (&mut counts.added, true),
            Some(here) if here.payload == entry.payload => (&mut counts.equal, false),
            Some(here) if replaces && here.timestamp() < entry.timestamp() => (&mut counts.changed, true),
            Some(_) => (&mut counts.kept, false),
        };
        *count += 1;
        if writes && self.run == Run::Write { rows.put(key, entry.payload) } else { Ok(()) }
    }

    fn finish(mut self) -> Result<Vec<Copied>> {
        self.flush()?;
        Ok(self.report.into_values().collect())
    }
}

/// Whether a path holds settings of the space itself, such as its voters.
fn is_setting(path: &str) -> bool {
    path.starts_with("rejoin/")
}
