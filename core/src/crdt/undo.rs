//! How a transaction is undone, for each data type.
//!
//! Problem: an undo must not remove the later changes of other replicas, and what that means depends on the type.
//!
//! Idea: most types store rows that are replaced whole, and share one rule: **a row that is exactly as the transaction left it is restored,
//! and any other row is left alone.** Totals are the exception. A counter is changed by the opposite amount, regardless of other writers.
//!
//! | rows | undo |
//! |---|---|
//! | map, register, flag, set, list, unknown kinds | writes the previously visible value again, or removes the row if there was none |
//! | list: insert, move, edit, removal | removes the item, moves it back, restores its value, restores the item |
//! | table | `table/undo.rs` restores each field that no other replica has written since |
//! | log: append | removes the entry, like a trim; a restored entry has its old place, and the restoring replica as its author |
//! | counter: add | adds the opposite to the writer's totals, minus what a reset has subtracted since |
//! | counter: reset | removes its notes, so the amounts count again unless another reset has seen them |
//! | counter: clear | adds the cleared amounts to the writer's total, including those of other replicas that were not reset |
//! | counter: add under a key | writes 0 under that key, like a reset, so another attempt does not count either |
//! | grow-only counter: add | not possible, as it cannot decrease. A clear can be undone, but not redone |
//! | bounded counter: add, take | an add only if the writer has enough rights; a take always |
//! | bounded counter: transfer | not possible: the rights belong to the receiver |
//! | idempotency keys | a key stays, because the action happened. A forgotten key is restored |
//! | fenced value | restores the earlier value of the same token. The first write of a token stays, because a lower token could win again |
//! | text | `text/undo.rs` deletes inserted letters and restores deleted ones; a mark is a row like any other |
//! | document | the host undoes text edits with `document/revert.rs`; other changes are not undone |
//! | queue | not possible, as a worker may have done the job. A transaction with only queue rows is not recorded |
//!
//! If several values were live at once (a multi-value register, a conflict in a map), the newest is restored.
//!
//! Concurrent cases:
//! * *Undo and edit of the same row*: they are ordinary concurrent writes. In a map the newest wins, and an edit beats the undo of an
//!   insertion.
//! * *Undos on two replicas*: each undoes its own transaction.
//! * *Undo of a counter's clear, and a change that had not seen the clear*: the change restores its writer's whole total, and the undo adds
//!   it too. So use `clear` only to delete a counter.

use alloc::vec::Vec;

use super::Counters;
use super::counter::{Totals, noted, own_total, payload, reset_row, total_row};
use super::{BoundedCounterView, OnceKey, once};
use crate::codec;
use crate::id::ReplicaId;
use crate::row::{Act, Carry, Did, Entry, Kind, Named, Payload, RowKey, Undone, WriteRows, expiry};
use crate::sort;
use crate::value::Value;

/// The outcome of undoing one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Back,
    Left,
    Fixed,
}

/// Undoes a transaction as far as possible.
pub(crate) fn take_back<W: WriteRows>(rows: &mut W, act: &Act) -> Result<Undone, W::Error> {
    let mut undone = Undone { fixed: act.kept, ..Undone::default() };
    let total_of = |did: &Did| Counters.named(&did.key).filter(|(_, named)| *named == Named::Total);
    // Totals depend on the notes of resets, so restore the notes first. Then the writer's own total, to which the others are added.
    let author = rows.author();
    let (records, mut sorted): (Vec<&Did>, Vec<&Did>) =
        act.rows.iter().filter(|did| !did.is_typing()).partition(|did| did.key.kind() == Kind::TABLE);
    if !records.is_empty() {
        super::table::take_back(rows, records, &mut undone)?;
    }
    super::text::take_back(rows, act.rows.iter().filter(|did| did.is_letters()).collect(), &mut undone)?;
    sort::by_key(&mut sorted, |did| total_of(did).map(|(replica, _)| replica != author));
    for did in sorted {
        let fate = match total_of(did) {
            Some((replica, _)) => turn_total(rows, did, replica)?,
            None => write_back(rows, did)?,
        };
        match fate {
            Fate::Back => undone.rows += 1,
            Fate::Left => undone.left += 1,
            Fate::Fixed => undone.fixed += 1,
        }
    }
    Ok(undone)
}

/// The rule for rows that are replaced whole.
fn write_back<W: WriteRows>(rows: &mut W, did: &Did) -> Result<Fate, W::Error> {
    let key = did.key.clone();
    if key.kind() == Kind::ONCE && did.wrote.is_some() {
        return Ok(Fate::Fixed);
    }
    if key.kind() == Kind::FENCED && (did.before.is_empty() || did.wrote.is_none()) {
        return Ok(Fate::Fixed);
    }
    let live = rows.entries(&key)?;
    // The key was cleared and used again. The 0 that the undo of that use left behind counts as an empty row.
    let is_nothing = |entry: &Entry| entry.dot.replica == rows.author() && entry.payload == once::payload(0);
    let is_empty = did.wrote.is_none() && is_keyed(&key) && live.len() == 1 && is_nothing(&live[0]);
    if !is_empty && !did.is_untouched(&live) {
        return Ok(Fate::Left);
    }
    match shown(did, rows.wall_ms()) {
        Some(payload) => rows.put(key, payload)?,
        None if is_keyed(&key) => rows.put(key, once::payload(0))?,
        None => rows.remove(key)?,
    }
    Ok(Fate::Back)
}

fn is_keyed(key: &RowKey) -> bool {
    key.kind() == Kind::PN_COUNTER && OnceKey::names(key)
}

/// The payload that the row showed before the transaction, unless it has expired since.
fn shown(did: &Did, now: u64) -> Option<Payload> {
    let payloads = || did.before.iter().map(|was| &was.payload);
    let is_on = |payload: &&Payload| Value::decode(payload) == Ok(Value::Bool(true));
    let kind = did.key.kind();
    let is_note = Counters.named(&did.key).is_some_and(|(_, named)| named == Named::Note);
    let found = match kind {
        Kind::FLAG => payloads().find(is_on),
        Kind::PN_COUNTER if is_keyed(&did.key) => payloads().find(|payload| **payload == once::payload(0)),
        Kind::PN_COUNTER if is_note && did.before.len() > 1 => {
            let notes = payloads().filter_map(|payload| codec::decode::<Totals>(payload).ok());
            return Some(payload(&notes.fold(Totals::default(), Totals::max)));
        }
        kind if kind.may_expire() => {
            let lasts = |payload: &&Payload| expiry(kind, payload).is_none_or(|millis| millis > now);
            return payloads().find(lasts).cloned();
        }
        _ => None,
    };
    found.or_else(|| payloads().next()).cloned()
}

/// The rule for totals.
fn turn_total<W: WriteRows>(rows: &mut W, did: &Did, replica: ReplicaId) -> Result<Fate, W::Error> {
    let is_own = rows.author() == replica;
    if !is_own && (did.wrote.is_some() || !rows.entries(&did.key)?.is_empty()) {
        // That replica has counted again. It either continued from the cleared total, or saw the clear and does not want the total back.
        return Ok(Fate::Left);
    }
    match did.key.kind() {
        Kind::PN_COUNTER => turn_counter(rows, did, replica),
        Kind::G_COUNTER => turn_grow_only(rows, did, replica),
        _ => turn_bounded(rows, did),
    }
}

/// The totals of a replica before and after the transaction.
fn totals_of(did: &Did, replica: &ReplicaId) -> [Totals; 2] {
    let before = did.before.iter().find(|was| was.name.dot.replica == *replica).map(|was| &was.payload);
    let after = did.wrote.as_ref().and_then(|wrote| wrote.payload.as_ref());
    [before, after].map(|total| total.and_then(|total| codec::decode(total).ok()).unwrap_or_default())
}

impl Totals {
    fn plus(self, up: u64, down: u64) -> Option<Self> {
        Some(Self { up: self.up.checked_add(up)?, down: self.down.checked_add(down)? })
    }
}

/// The amount by which `to` exceeds `from`, or 0.
const fn rise(from: u64, to: u64) -> u64 {
    to.saturating_sub(from)
}

fn turn_counter<W: WriteRows>(rows: &mut W, did: &Did, replica: ReplicaId) -> Result<Fate, W::Error> {
    let (object, author) = (did.key.object(), rows.author());
    let [before, after] = totals_of(did, &replica);
    if before == after {
        return Ok(Fate::Back);
    }
    let key = total_row(&object, &author)?;
    let own = own_total::<Totals>(&rows.entries(&key)?, &author).unwrap_or_default();
    let restarts = did.wrote.is_none() || rise(after.up, before.up) > 0 || rise(after.down, before.down) > 0;
    let total = if author == replica && restarts {
        // The total was cleared and restarted from zero. Restored notes refer to the earlier amounts, so add those first.
        own.plus(before.up, before.down).and_then(|total| total.plus(after.down, after.up))
    } else if author == replica && (own.up < after.up || own.down < after.down) {
        // Another replica has cleared the total since, so the amount is already gone.
        return Ok(Fate::Left);
    } else {
        let note = noted(&rows.entries(&reset_row(&object, &replica)?)?);
        let seen = |total: Totals| (rise(note.up, total.up), rise(note.down, total.down));
        let (before, after) = (seen(before), seen(after));
        if before == after {
            return Ok(Fate::Left);
        }
        let own = noted(&rows.entries(&reset_row(&object, &author)?)?).max(own);
        let added = own.plus(rise(before.1, after.1), rise(before.0, after.0));
        added.and_then(|total| total.plus(rise(after.0, before.0), rise(after.1, before.1)))
    };
    let Some(total) = total else { return Ok(Fate::Fixed) };
    rows.put(key, payload(&total))?;
    Ok(Fate::Back)
}

fn turn_grow_only<W: WriteRows>(rows: &mut W, did: &Did, replica: ReplicaId) -> Result<Fate, W::Error> {
    let (object, author) = (did.key.object(), rows.author());
    let cleared = did.before.iter().find(|was| was.name.dot.replica == replica);
    let cleared = cleared.and_then(|was| codec::decode::<u64>(&was.payload).ok());
    let Some(cleared) = cleared.filter(|_| did.wrote.is_none()) else { return Ok(Fate::Fixed) };
    let key = total_row(&object, &author)?;
    let own = own_total::<u64>(&rows.entries(&key)?, &author).unwrap_or(0);
    let Some(total) = own.checked_add(cleared) else { return Ok(Fate::Fixed) };
    rows.put(key, payload(&total))?;
    Ok(Fate::Back)
}

fn turn_bounded<W: WriteRows>(rows: &mut W, did: &Did) -> Result<Fate, W::Error> {
    let author = rows.author();
    let is_total = did.key == total_row(&did.key.object(), &author)?;
    if !is_total || did.wrote.is_none() {
        return Ok(Fate::Fixed);
    }
    let [before, after] = totals_of(did, &author);
    let (added, taken) = (rise(before.up, after.up), rise(before.down, after.down));
    let counter = BoundedCounterView::of(&did.key);
    if !counter.has_rights(rows, rise(taken, added))? || !has_room(&rows.entries(&did.key)?, added, taken) {
        return Ok(Fate::Fixed);
    }
    counter.recount(rows, taken, added)?;
    Ok(Fate::Back)
}

/// Whether both totals of a row can grow by the opposite amounts without overflow.
fn has_room(entries: &[Entry], added: u64, taken: u64) -> bool {
    let totals = entries.iter().filter_map(|entry| codec::decode::<Totals>(&entry.payload).ok());
    let most = totals.fold(Totals::default(), Totals::max);
    most.up.checked_add(taken).is_some() && most.down.checked_add(added).is_some()
}
