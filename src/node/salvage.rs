//! Salvage: rewrites the changes that exist only in a quarantined file.
//!
//! After the new store has synced, its version vector classifies each entry of the damaged file. If the vector covers
//! the entry's dot and the entry is not live, it was removed, and stays removed. If the vector does not cover the dot,
//! the entry never reached a peer. It is written again as a normal change under the new replica id.
//!
//! Entries of other devices are skipped by default, because those devices will send them again. Unsynced removals are
//! not repeated: in a damaged file, a removed row and an unreadable row look the same.
//!
//! | row | what is written |
//! |---|---|
//! | counter | this device's unsynced amount is added again, because totals under an old id would be ignored |
//! | reset of a counter | its union with the resets of other devices, whatever their times |
//! | bounded counter | the same, without checking rights; unsynced transfers of rights stay with the old id |
//! | any other | the payload, unless the current value is newer or equal |

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use rejoin_core::crdt::{BoundedCounterView, GCounterView, PnCounterView, TableView};
use rejoin_core::engine::WriteError;
use rejoin_core::identity::{Ed25519, Identity};
use rejoin_core::remains::{Authors, visit_intact};
use rejoin_core::row::{DataError, Entry, Kind, Object, ReadRows, RowKey, StampedRecord, WriteRows};
use rejoin_core::store::{Store, Table};
use rejoin_core::{Dot, ReplicaId, SpaceId, codec};
use rejoin_net::store::Remains;

use super::Node;
use crate::place::fact;
use crate::tasks::blocking;
use crate::{Error, Result, Space};

/// Maximum rows and bytes per transaction, well below the limits of a transaction.
const ROWS: usize = 1000;
const BYTES: usize = 256 * 1024;

/// Options for salvaging a quarantined file.
#[derive(Clone, Copy, Debug, Default)]
pub struct Salvage {
    /// Do not require a sync first, because no other device has this space.
    pub alone: bool,
    /// Also rewrite missing changes of other devices. Use it only if those devices are gone, or their changes can
    /// appear twice.
    pub others: bool,
}

/// The result of a salvage, as counts of the file's entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Salvaged {
    /// Entries that were written again.
    pub written: u64,
    /// Entries that the space already has, or has with the same content.
    pub here: u64,
    /// Entries that were skipped because they have since been removed or replaced.
    pub removed: u64,
    /// Entries that were skipped because their row has a newer value.
    pub overtaken: u64,
    /// Entries that were skipped because another device wrote them.
    pub of_others: u64,
    /// Entries that were skipped because the file was salvaged before. Writing them again would revive removed rows and
    /// count additions twice.
    pub before: u64,
    /// Rows that cannot be read.
    pub unreadable: u64,
}

/// The entries of a file that the space is missing.
#[derive(Default)]
struct Found {
    rows: BTreeMap<RowKey, Entry>,
    /// (path, kind, replica id) -> the totals of that replica, and the part that resets had seen.
    counters: BTreeMap<(String, Kind, ReplicaId), Totals>,
    counts: Salvaged,
}

#[derive(Clone, Copy, Default)]
struct Totals {
    up: u64,
    down: u64,
    reset: (u64, u64),
}

impl Node {
    /// Rewrites this device's changes that exist only in a quarantined file.
    ///
    /// The file's space must exist on this node. It is safe to salvage the same file again.
    ///
    /// # Errors
    /// [`Error::NotYetInSync`] if the space has not synced with a peer yet, unless `what.alone` is set.
    pub async fn salvage(&self, file: impl AsRef<Path>, what: Salvage) -> Result<Salvaged> {
        self.check_open()?;
        let file: PathBuf = file.as_ref().to_owned();
        let (remains, id, name) = blocking(move || {
            let name = contents(&file).map_err(|error| Error::Io { path: file.clone(), error })?;
            let remains = Remains::open(&file)?;
            let id = remains.get(Table::Meta, b"space").ok().flatten();
            let id = id.and_then(|id| Some(SpaceId(id.try_into().ok()?)));
            // Fall back to the id in the file name, which works unless the file was renamed.
            let id = id
                .or_else(|| named(&file))
                .ok_or_else(|| Error::Damaged("it does not name its space".into()))?;
            Ok((remains, id, name))
        })
        .await?;
        let unknown = || Error::UnknownSpace { asked: id.to_string(), here: self.names() };
        let space = self.here(&id).ok_or_else(unknown)?;
        let heard = space.status()?.peers.iter().any(|peer| peer.proven_at.is_some());
        if !heard && !what.alone {
            return Err(Error::NotYetInSync);
        }
        let (device, in_space) = (self.0.keys.device().device(), space.clone());
        let before = Before::of(&space, &name)?;
        let (own_before, others_before) = (before.has(OWN), before.has(OTHERS));
        let found = blocking(move || {
            let authors = Authors::of(&remains, &id, &Ed25519::from_seed([0; 32]));
            let is_own = |replica: &ReplicaId| authors.is_own(replica, &device);
            let is_done = |replica: &ReplicaId| if is_own(replica) { own_before } else { others_before };
            find(&remains, &in_space, &|replica| what.others || is_own(replica), &is_own, &is_done)
        })
        .await?;
        write(&space, found, before, what).await
    }
}

/// The parts of a file that are salvaged separately: counters, this device's other rows, and the rows of other devices.
const COUNTERS: &str = "";
const OWN: &str = " own";
const OTHERS: &str = " others";

/// The record of earlier salvages, with one line per file and part.
struct Before<'a> {
    space: &'a Space,
    name: &'a str,
    notes: String,
}

impl<'a> Before<'a> {
    fn of(space: &'a Space, name: &'a str) -> Result<Self> {
        let notes = space.0.facts.get(fact::SALVAGED)?.unwrap_or_default();
        Ok(Self { space, name, notes: String::from_utf8_lossy(&notes).into_owned() })
    }

    fn has(&self, part: &str) -> bool {
        self.notes.lines().any(|line| line.strip_prefix(self.name) == Some(part))
    }

    fn note(&mut self, part: &str) -> Result<()> {
        if !self.has(part) {
            self.notes.push_str(&format!("{}{part}\n", self.name));
            self.space.0.facts.set(fact::SALVAGED, self.notes.as_bytes())?;
        }
        Ok(())
    }
}

/// Identifies a file by the hash of its content.
fn contents(file: &Path) -> std::io::Result<String> {
    let (mut file, mut hasher) = (std::fs::File::open(file)?, blake3::Hasher::new());
    let mut part = vec![0; BYTES];
    loop {
        match file.read(&mut part)? {
            0 => return Ok(hasher.finalize().to_hex().to_string()),
            length => hasher.update(&part[..length]),
        };
    }
}

fn named(file: &Path) -> Option<SpaceId> {
    let id = file.file_stem()?.to_str()?.split('-').next()?;
    rejoin_core::id::parse_hex(id).map(SpaceId)
}

fn find(
    remains: &Remains,
    space: &Space,
    is_wanted: &dyn Fn(&ReplicaId) -> bool,
    is_own: &dyn Fn(&ReplicaId) -> bool,
    is_done: &dyn Fn(&ReplicaId) -> bool,
) -> Result<Found> {
    let mut found = Found::default();
    let known = space.replica().version_vector()?;
    let mut failed = None;
    let unreadable = visit_intact(remains, &mut |row, entry| {
        let is_counter = matches!(row.kind(), Kind::PN_COUNTER | Kind::G_COUNTER | Kind::BOUNDED_COUNTER);
        if known.contains(&entry.dot) {
            match is_live(space, row, &entry.dot) {
                Ok(true) => found.counts.here += 1,
                Ok(false) => found.counts.removed += 1,
                Err(error) => failed = Some(error),
            }
        } else if !is_wanted(&entry.dot.replica) || is_counter && !is_own(&entry.dot.replica) {
            found.counts.of_others += 1;
        } else if is_counter && found.count(row, entry) {
            // Totals are added later.
        } else if is_done(&entry.dot.replica) {
            found.counts.before += 1;
        } else {
            let kept = found.rows.get(row).is_none_or(|kept| kept.rank() < entry.rank());
            if kept && let Some(before) = found.rows.insert(row.clone(), entry.clone()) {
                // The row has several entries. Only the winner is written again.
                found.counts.overtaken += u64::from(before.dot != entry.dot);
            }
        }
    });
    found.counts.unreadable = unreadable;
    failed.map_or(Ok(found), Err)
}

fn is_live(space: &Space, row: &RowKey, dot: &Dot) -> Result<bool> {
    let entries = space.replica().read(|rows| rows.entries(row).map_err(Error::from))?;
    Ok(entries.iter().any(|entry| entry.dot == *dot))
}

impl Found {
    /// Records a counter's totals or reset. Returns `true` if the entry must not be copied as a normal row.
    fn count(&mut self, row: &RowKey, entry: &Entry) -> bool {
        if row.kind() == Kind::BOUNDED_COUNTER && row.element().len() != 16 {
            // An unsynced transfer. Under another id, its row would have no effect and would overwrite a valid entry.
            self.counts.here += 1;
            return true;
        }
        let (element, is_reset) = match row.element() {
            element if element.len() == 16 => (element, false),
            [element @ .., 0] if element.len() == 16 => (element, true),
            _ => return false,
        };
        let Ok(id) = <[u8; 16]>::try_from(element) else { return false };
        let id = ReplicaId::from_bytes(id);
        let Some(totals) = totals(row.kind(), entry) else { return false };
        let kept = self.counters.entry((row.path().to_owned(), row.kind(), id)).or_default();
        if is_reset {
            kept.reset = totals;
            // The reset is written with the other rows: its author does not matter.
            return false;
        }
        // Totals count only in the row of their own author.
        if entry.dot.replica == id {
            (kept.up, kept.down) = totals;
        }
        true
    }
}

fn totals(kind: Kind, entry: &Entry) -> Option<(u64, u64)> {
    match kind {
        Kind::G_COUNTER => Some((codec::decode(&entry.payload).ok()?, 0)),
        _ => codec::decode(&entry.payload).ok(),
    }
}

async fn write(space: &Space, found: Found, mut before: Before<'_>, what: Salvage) -> Result<Salvaged> {
    let Found { rows, counters, mut counts } = found;
    let mut rows = rows.into_iter().peekable();
    while rows.peek().is_some() {
        let (mut part, mut bytes) = (Vec::new(), 0);
        while part.len() < ROWS
            && bytes < BYTES
            && let Some((row, entry)) = rows.next()
        {
            bytes += row.as_bytes().len() + entry.payload.len();
            part.push((row, entry));
        }
        let mut done = counts;
        let (_, written) = space.replica().write_to_keep(|tx| -> Result<(), WriteError> {
            for (row, entry) in part {
                let live = tx.entries(&row)?;
                let reset = PnCounterView::united(&row, &live, &entry.payload);
                if live.iter().any(|live| live.payload == *reset.as_ref().unwrap_or(&entry.payload)) {
                    done.here += 1;
                } else if let (Kind::TABLE, Ok(record)) = (row.kind(), StampedRecord::decode(&entry.payload))
                {
                    *(if TableView::absorb(tx, row, record)? {
                        &mut done.written
                    } else {
                        &mut done.overtaken
                    }) += 1;
                } else if reset.is_none() && live.iter().any(|live| live.timestamp() > entry.timestamp()) {
                    done.overtaken += 1;
                } else {
                    tx.put(row, reset.unwrap_or(entry.payload))?;
                    done.written += 1;
                }
            }
            Ok(())
        })?;
        if let Some(written) = written {
            written.saved().await?;
        }
        counts = done;
    }
    // Record this after the writes, so that an interrupted salvage is repeated. The repeat can revive rows removed in
    // between.
    before.note(OWN)?;
    if what.others {
        before.note(OTHERS)?;
    }
    count(space, &counters, before, &mut counts).await?;
    Ok(counts)
}

/// Adds the unsynced counter amounts. Runs once per file, because a repeated addition cannot be detected.
async fn count(
    space: &Space,
    counters: &BTreeMap<(String, Kind, ReplicaId), Totals>,
    mut before: Before<'_>,
    counts: &mut Salvaged,
) -> Result<()> {
    let own = counters.iter().filter(|(_, totals)| (totals.up, totals.down) != (0, 0));
    let own: Vec<_> = own.collect();
    if own.is_empty() {
        return Ok(());
    }
    if before.has(COUNTERS) {
        counts.before += own.len() as u64;
        return Ok(());
    }
    // Record this before the writes. After a crash, a missing amount can still be found, but a doubled one cannot.
    before.note(COUNTERS)?;
    for part in own.chunks(ROWS) {
        let mut done = *counts;
        let (_, written) = space.replica().write_to_keep(|tx| -> Result<(), WriteError> {
            for ((path, kind, id), found) in part {
                done.written += u64::from(add(tx, path, *kind, id, found)?);
            }
            Ok(())
        })?;
        if let Some(written) = written {
            written.saved().await?;
        }
        *counts = done;
    }
    Ok(())
}

/// Adds the part of an old id's totals that is neither known here nor reset. Returns whether it added anything.
fn add<W: WriteRows<Error = WriteError>>(
    rows: &mut W,
    path: &str,
    kind: Kind,
    id: &ReplicaId,
    found: &Totals,
) -> Result<bool, WriteError> {
    let object = Object::new(kind, path).map_err(DataError::from)?;
    let row = object.row(id.as_bytes()).map_err(DataError::from)?;
    let here = rows.entries(&row)?.into_iter().filter(|entry| entry.dot.replica == *id);
    let here =
        here.filter_map(|entry| totals(kind, &entry)).fold((0, 0), |a, b| (a.0.max(b.0), a.1.max(b.1)));
    let up = found.up.saturating_sub(here.0.max(found.reset.0));
    let down = found.down.saturating_sub(here.1.max(found.reset.1));
    if kind == Kind::G_COUNTER {
        GCounterView::at(path).map_err(DataError::from)?.add(rows, up)?;
        return Ok(up > 0);
    }
    if kind == Kind::BOUNDED_COUNTER {
        BoundedCounterView::at(path).map_err(DataError::from)?.recount(rows, up, down)?;
        return Ok((up, down) != (0, 0));
    }
    let counter = PnCounterView::at(path).map_err(DataError::from)?;
    // Add in steps that fit an i64.
    for (mut rest, sign) in [(up, 1), (down, -1)] {
        while rest > 0 {
            let step = i64::try_from(rest).unwrap_or(i64::MAX);
            counter.add(rows, sign * step)?;
            rest -= step.unsigned_abs();
        }
    }
    Ok((up, down) != (0, 0))
}
