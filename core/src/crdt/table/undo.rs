//! Undoes changes of records, field by field. A field that another replica has written since is left alone.

use alloc::string::String;
use alloc::vec::Vec;

use super::holds;
use super::steps::ORDERED_FIELDS;
use crate::clock::Timestamp;
use crate::row::record::{is_below, value_at};
use crate::row::{Did, FieldEdit, Fields, Stamp, StampedRecord, Undone, WriteRows};
use crate::sort;
use crate::value::Value;

/// A field that gets its old value back.
struct Restored {
    edit: FieldEdit,
    /// The stamp of that value.
    age: Option<Stamp>,
    /// The stamp of the value that it replaces.
    undone: Stamp,
}

/// Undoes the changes of records, and counts them in `undone`.
///
/// Records can hold each other in a circle. So they return together before the edits, and are removed together after them.
pub(in crate::crdt) fn take_back<W: WriteRows>(
    rows: &mut W,
    changes: Vec<&Did>,
    undone: &mut Undone,
) -> Result<(), W::Error> {
    let now = Stamp::new(rows.time(), &rows.author());
    let (mut restored, mut edited, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    for did in changes {
        let before = StampedRecord::of_payloads(did.before.iter().map(|was| &was.payload[..]));
        let after = StampedRecord::of_payloads(did.wrote.iter().filter_map(|wrote| wrote.payload.as_deref()));
        match (before, after, StampedRecord::of(&rows.entries(&did.key)?)) {
            // The transaction only wrote the record again, because another holds it.
            (Some(before), Some(after), _) if before.fields() == after.fields() => continue,
            (Some(before), Some(after), Some(live)) => {
                if let Some(record) = revert(&before, &after, live, now) {
                    edited.push((&did.key, record));
                }
            }
            (Some(before), None, None) => {
                if let Ok(payload) = before.encode() {
                    rows.put(did.key.clone(), payload)?;
                    restored.push(&did.key);
                }
            }
            (None, Some(after), Some(live)) if is_as_created(&live, &after, now) => removed.push(&did.key),
            _ => {}
        }
        undone.left += 1;
    }
    let mut done = holds::keep_complete(rows, restored)?;
    for (row, record) in edited {
        done += usize::from(holds::put(rows, row.clone(), record)?.is_ok());
    }
    done += holds::remove_together(rows, removed)?;
    undone.rows += done as u64;
    undone.left -= done as u64;
    Ok(())
}

/// Whether a record shows what it was created with, and no other replica has written it since.
///
/// The stamps alone cannot tell: an undo restores the value of another replica under its own stamp.
fn is_as_created(live: &StampedRecord, created: &StampedRecord, now: Stamp) -> bool {
    live.fields() == created.fields()
        && live
            .stamps()
            .all(|(path, stamp)| stamp.author == now.author || created.newest(path) >= Some(stamp))
}

/// Restores each field that still shows what the transaction wrote. `None` if there is no such field.
fn revert(
    before: &StampedRecord,
    after: &StampedRecord,
    mut live: StampedRecord,
    now: Stamp,
) -> Option<StampedRecord> {
    let [old, new, shown] = [before, after, &live].map(StampedRecord::fields);
    let (mut edits, mut has_changed) = (Vec::<Restored>::new(), false);
    let is_written =
        |path: &[String]| after.stamp_at(path).is_some_and(|stamp| before.stamp_at(path) != Some(stamp));
    let untouched =
        after.stamps().filter(|(path, _)| !path.is_empty() && !is_written(path)).map(|(_, stamp)| stamp);
    let untouched: Vec<Stamp> = untouched.collect();
    let mut skipped = untouched.clone();
    let mut paths = paths_below(&[], [Some(&old), Some(&new)]);
    // The removal of a field has a place in the order of the stamps too.
    let is_absent =
        |path: &&[String]| matches!(path, [name] if !old.contains_key(name) && !new.contains_key(name));
    let added = after.stamps().filter(|(path, _)| before.stamp_at(path).is_none());
    paths.extend(before.stamps().chain(added).map(|(path, _)| path).filter(is_absent).map(<[_]>::to_vec));
    let keeps_order = paths.len() <= ORDERED_FIELDS;
    while let Some(path) = paths.pop() {
        let (was, wrote) = (value_at(&old, &path), value_at(&new, &path));
        let is_patched = !is_written(&[]) && !is_written(&path);
        // An equal value whose stamp has changed needs its old place in the order of the stamps.
        let has_its_stamp = is_patched && after.newest(&path).is_some();
        if was == wrote && (has_its_stamp || !keeps_order) {
            continue;
        }
        // The undo of a later transaction may have restored the value under a stamp of its own.
        let is_own = agree_at(&shown, &new, &path)
            && live
                .newest(&path)
                .is_none_or(|last| last.author == now.author || Some(last) == after.newest(&path));
        let maps = [was, wrote].map(|value| value.and_then(Value::as_map));
        let goes_by_entry = match maps {
            [Some(_), Some(_)] => true,
            // A redo repeats the patches that the undo has retracted.
            [Some(_), None] => before.stamps().any(|(other, _)| is_below(other, &path)),
            [None, _] => !is_own,
        };
        let mut below = paths_below(&path, maps);
        if is_patched && goes_by_entry && !below.is_empty() {
            paths.append(&mut below);
        } else if is_own {
            has_changed |= was != wrote;
            // A field that a step wrote together with one that stays must not overtake the others. Steps write whole fields.
            let is_shared =
                |age: &Stamp| untouched.contains(age) && before.stamp_at(&path[..1]) == Some(*age);
            let age = before.last_change(&path[0]).filter(|age| !is_shared(age));
            let edit = FieldEdit { value: was.cloned(), path };
            // The patch has made a map of this field. A write of the old value would replace what others add to that map concurrently.
            if !is_patched || !live.retract_for(&edit, now.author) {
                let undone = live.newest(&edit.path).or_else(|| after.newest(&[])).unwrap_or(now);
                edits.insert(edits.partition_point(|other| other.age <= age), Restored { edit, age, undone });
            }
        } else if let Some(stamp) = live.newest(&path) {
            // The record was removed, and has returned with a write that the transaction had replaced. A step would hide that write.
            if is_written(&path) && Some(stamp) < after.stamp_at(&path) {
                return None;
            }
            skipped.push(stamp);
        }
    }
    if keeps_order {
        edits.extend(later_fields(after, &live, &edits, is_written, now));
    }
    has_changed.then(|| with_restored(live, edits, skipped, now))
}

/// The top-level fields that keep their values, and must stay newer than the restored ones. Oldest first.
///
/// An earlier undo has moved them to the time of a restored field, whose new rank would now put it after them.
/// Only two kinds follow it, because any other may be a stale field of a step: one that was newer than all that the transaction
/// wrote, and one that it wrote and that has the highest rank alone.
fn later_fields(
    after: &StampedRecord,
    live: &StampedRecord,
    restored: &[Restored],
    is_written: impl Fn(&[String]) -> bool,
    now: Stamp,
) -> Vec<Restored> {
    let last_written = after.stamps().filter(|(path, _)| is_written(path)).map(|(_, stamp)| stamp).max();
    let is_beside = |one: Stamp, other: Stamp| Stamp { rank: other.rank, ..one } == other;
    let must_follow = |&(path, stamp): &(&[String], Stamp)| {
        let is_overtaken = path.len() == 1
            && stamp.author == now.author
            && live.newest(path) == Some(stamp)
            && restored.iter().all(|field| !field.edit.path.starts_with(path))
            && restored.iter().any(|field| is_beside(field.undone, stamp));
        if is_overtaken && is_written(path) {
            live.stamps().all(|(at, other)| at == path || other < stamp || !is_beside(other, stamp))
        } else {
            is_overtaken && last_written.is_some() && after.newest(path) > last_written
        }
    };
    let is_restored = |path: &[String]| restored.iter().any(|field| path.starts_with(&field.edit.path));
    let (mut later, staying): (Vec<_>, Vec<_>) =
        live.stamps().filter(|(path, _)| !is_restored(path)).partition(must_follow);
    // A field that is older than a write that stays may be stale too.
    later.retain(|&(_, stamp)| staying.iter().all(|&(_, other)| other <= stamp || !is_beside(other, stamp)));
    sort::by_key(&mut later, |(_, stamp)| *stamp);
    let shown = live.fields();
    let edit = |path: &[String]| FieldEdit { path: path.to_vec(), value: value_at(&shown, path).cloned() };
    later
        .into_iter()
        .map(|(path, stamp)| Restored { edit: edit(path), age: Some(stamp), undone: stamp })
        .collect()
}

/// Adds restored fields, oldest first. Schema steps read the order of the stamps, so the fields keep theirs.
///
/// The new stamps are the undone ones with a higher rank. They stay before the later writes of other replicas. An earlier undo may
/// have restored such a write under an own stamp, so they also stay before the fields that this one has `skipped`.
fn with_restored(
    mut live: StampedRecord,
    edits: Vec<Restored>,
    mut skipped: Vec<Stamp>,
    now: Stamp,
) -> StampedRecord {
    let (mut rank, mut last) = (0, None);
    for (_, stamp) in live.stamps() {
        if stamp.author == now.author {
            rank = rank.max(stamp.rank);
        } else {
            skipped.push(stamp);
        }
    }
    let newest = Stamp { rank, ..edits.iter().map(|field| field.undone).max().unwrap_or(now) };
    for Restored { edit, age, undone } in edits {
        rank = rank.saturating_add((last.replace(age) != Some(age)).into());
        let would_overtake = skipped.iter().any(|other| (undone..=newest).contains(other));
        let Stamp { epoch, time, author, .. } = if would_overtake { undone } else { newest };
        // The replica may have a new id by now, and the author counts before the rank.
        let time = Timestamp(time.0.saturating_add((author != now.author).into()));
        live.add(Stamp { epoch, time, author: now.author, rank }, edit);
    }
    live
}

/// Whether two records have the same value at a path, or end in the same value above it.
fn agree_at(one: &Fields, other: &Fields, path: &[String]) -> bool {
    let Some((name, below)) = path.split_first() else { return one == other };
    match (one.get(name), other.get(name)) {
        (Some(Value::Map(one)), Some(Value::Map(other))) => agree_at(one, other, below),
        // Another replica has added an entry beside the path.
        (Some(Value::Map(one)), _) if !below.is_empty() => agree_at(one, &Fields::new(), below),
        (one, other) => one == other,
    }
}

/// The paths of the entries that either of two maps at `path` has.
fn paths_below(path: &[String], maps: [Option<&Fields>; 2]) -> Vec<Vec<String>> {
    let empty = Fields::new();
    let [old, new] = maps.map(|map| map.unwrap_or(&empty));
    let names = old.keys().chain(new.keys().filter(|name| !old.contains_key(*name)));
    names.map(|name| [path, core::slice::from_ref(name)].concat()).collect()
}
