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
//! | counter | each unsynced amount is added again, because totals under an old id would be ignored |
//! | bounded counter | the same, without checking rights; unsynced transfers of rights stay with the old id |
//! | reset of a counter | its union with concurrent resets, whatever their times |
//! | any other | the payload, unless the current value is newer or equal |

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};

use rejoin_core::crdt::{BoundedCounterView, GCounterView, PnCounterView, TableView};
use rejoin_core::engine::WriteError;
use rejoin_core::identity::{Ed25519, Identity};
use rejoin_core::remains::{Authors, visit_intact};
use rejoin_core::row::{DataError, Entry, Kind, Object, ReadRows, RowKey, StampedRecord, WriteRows};
use rejoin_core::store::{Store, Table};
use rejoin_core::{DeviceKey, Dot, ReplicaId, SpaceId, codec};
use rejoin_net::store::Remains;

use super::Node;
use crate::changes::precedence;
use crate::place::fact;
use crate::tasks::blocking;
use crate::{Error, Result, Space};

/// Maximum rows per transaction.
const ROWS: usize = 1000;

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
    /// Entries that cannot be read. There may be more, if the file's own count is damaged too.
    pub unreadable: u64,
}

/// The entries of a file that the space is missing.
#[derive(Default)]
struct Found {
    rows: Vec<(RowKey, Entry)>,
    counters: Counters,
    counts: Salvaged,
}

/// (path, kind, replica id) -> the totals of that replica, and the part that resets had seen.
type Counters = BTreeMap<(String, Kind, ReplicaId), Totals>;

/// What the damaged store knew of its authors, and of the entries that are live in the space.
struct Knowledge {
    authors: Authors,
    device: DeviceKey,
    /// The entries of counters that are live in both.
    shared: BTreeSet<Dot>,
}

impl Knowledge {
    fn is_own(&self, replica: &ReplicaId) -> bool {
        self.authors.is_own(replica, &self.device)
    }

    /// Whether the store had received an entry of a counter, and no longer held it.
    fn has_replaced(&self, dot: &Dot) -> bool {
        let was_received = self.authors.known.get(&dot.replica).is_some_and(|(_, seq)| dot.seq <= *seq);
        was_received && !self.shared.contains(dot)
    }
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
        // A concurrent salvage would not see what this one has recorded.
        let _turn = space.0.single_flight.take_turn(fact::SALVAGED.into()).await;
        let mut before = Before::of(&space, &name)?;
        let done = [before.has(OTHERS), before.has(OWN)];
        let (Found { rows, counters, mut counts }, knowledge) = blocking(move || {
            let authors = Authors::of(&remains, &id, &Ed25519::from_seed([0; 32]));
            let mut knowledge = Knowledge { authors, device, shared: BTreeSet::new() };
            Ok((find(&remains, &in_space, &mut knowledge, what, done)?, knowledge))
        })
        .await?;
        write(&space, rows, &knowledge, &mut counts).await?;
        // Record this after the writes, so that an interrupted salvage is repeated. The repeat can revive rows removed in
        // between.
        before.note(OWN)?;
        let (own, others) = counters.into_iter().partition(|((.., id), _)| knowledge.is_own(id));
        count(&space, &own, (&mut before, COUNTERS), &mut counts).await?;
        if what.others {
            before.note(OTHERS)?;
            count(&space, &others, (&mut before, COUNTERS_OF_OTHERS), &mut counts).await?;
        }
        Ok(counts)
    }
}

/// The parts of a file that are salvaged separately: the counters and the other rows, of this device and of the others.
const COUNTERS: &str = "";
const OWN: &str = " own";
const COUNTERS_OF_OTHERS: &str = " counted";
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
    let mut part = vec![0; 256 * 1024];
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

/// `done` says whether the rows of other devices, and those of this one, were salvaged before.
fn find(
    remains: &Remains,
    space: &Space,
    knowledge: &mut Knowledge,
    what: Salvage,
    done: [bool; 2],
) -> Result<Found> {
    let mut found = Found::default();
    let known = space.replica().version_vector()?;
    let (mut failed, mut read) = (None, 0);
    let missing = visit_intact(remains, &mut |row, entry| {
        read += 1;
        let is_counter = matches!(row.kind(), Kind::PN_COUNTER | Kind::G_COUNTER | Kind::BOUNDED_COUNTER);
        let is_own = knowledge.is_own(&entry.dot.replica);
        if known.contains(&entry.dot) {
            match is_live(space, row, &entry.dot) {
                Ok(true) => {
                    found.counts.here += 1;
                    knowledge.shared.extend(is_counter.then_some(entry.dot));
                }
                Ok(false) => found.counts.removed += 1,
                Err(error) => failed = Some(error),
            }
        } else if !is_own && !what.others {
            found.counts.of_others += 1;
        } else if is_counter && found.count(row, entry) {
            // Totals are added later.
        } else if done[usize::from(is_own)] {
            found.counts.before += 1;
        } else {
            found.rows.push((row.clone(), entry.clone()));
        }
    });
    // The file's count includes the entries whose part of the index is lost too.
    found.counts.unreadable = remains.entries().and_then(|all| all.checked_sub(read)).unwrap_or(missing);
    // The entry that a row shows comes first, so that it overtakes the others.
    found.rows.sort_by(|(one, a), (other, b)| {
        (one, Reverse(precedence(one, a))).cmp(&(other, Reverse(precedence(other, b))))
    });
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
            kept.reset = (kept.reset.0.max(totals.0), kept.reset.1.max(totals.1));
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

async fn write(
    space: &Space,
    rows: Vec<(RowKey, Entry)>,
    knowledge: &Knowledge,
    counts: &mut Salvaged,
) -> Result<()> {
    let mut rows = rows.into_iter();
    while rows.len() > 0 {
        let mut part = rows.by_ref().take(ROWS);
        let mut done = *counts;
        let (_, written) = space.replica().write_to_keep(|tx| -> Result<(), WriteError> {
            while !tx.is_half_full()
                && let Some((row, entry)) = part.next()
            {
                let live = tx.entries(&row)?;
                let concurrent = live.iter().filter(|live| !knowledge.has_replaced(&live.dot));
                let reset = PnCounterView::united(&row, &Vec::from_iter(concurrent.cloned()), &entry.payload);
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
        *counts = done;
    }
    Ok(())
}

/// Adds the unsynced counter amounts. Runs once per file, because a repeated addition cannot be detected.
async fn count(
    space: &Space,
    counters: &Counters,
    (before, name): (&mut Before<'_>, &str),
    counts: &mut Salvaged,
) -> Result<()> {
    let amounts = Vec::from_iter(counters.iter().filter(|(_, totals)| (totals.up, totals.down) != (0, 0)));
    if amounts.is_empty() {
        return Ok(());
    }
    if before.has(name) {
        counts.before += amounts.len() as u64;
        return Ok(());
    }
    // Record this before the writes. After a crash, a missing amount can still be found, but a doubled one cannot.
    before.note(name)?;
    for part in amounts.chunks(ROWS) {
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
