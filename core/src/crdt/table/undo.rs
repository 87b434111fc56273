//! Undoes changes of records, field by field. A field that another replica has written since is left alone.

use alloc::string::String;
use alloc::vec::Vec;

use super::holds;
use crate::clock::Timestamp;
use crate::row::record::value_at;
use crate::row::{Did, FieldEdit, Fields, Stamp, StampedRecord, Undone, WriteRows};

/// What undoes one row.
enum Reversal {
    /// The transaction only wrote the record again, because another holds it.
    Nothing,
    /// Other writes have replaced the change.
    Overtaken,
    Put(StampedRecord),
    Remove,
}

/// Undoes the changes of records, and counts them in `undone`.
pub(in crate::crdt) fn take_back<W: WriteRows>(
    rows: &mut W,
    mut waiting: Vec<&Did>,
    undone: &mut Undone,
) -> Result<(), W::Error> {
    // A hold can refuse a row until another row is undone.
    loop {
        let mut refused = Vec::new();
        for did in &waiting {
            let outcome = match reversal(rows, did)? {
                Reversal::Nothing => continue,
                Reversal::Overtaken => {
                    undone.left += 1;
                    continue;
                }
                Reversal::Put(record) => holds::put(rows, did.key.clone(), record)?,
                Reversal::Remove => holds::remove(rows, did.key.clone())?,
            };
            match outcome {
                Ok(()) => undone.rows += 1,
                Err(_) => refused.push(*did),
            }
        }
        if refused.is_empty() || refused.len() == waiting.len() {
            undone.left += refused.len() as u64;
            return Ok(());
        }
        waiting = refused;
    }
}

fn reversal<W: WriteRows>(rows: &W, did: &Did) -> Result<Reversal, W::Error> {
    let before = StampedRecord::of_payloads(did.before.iter().map(|was| &was.payload[..]));
    let after = StampedRecord::of_payloads(did.wrote.iter().filter_map(|wrote| wrote.payload.as_deref()));
    let (live, now) = (StampedRecord::of(&rows.entries(&did.key)?), Stamp::new(rows.time(), &rows.author()));
    Ok(match (before, after, live) {
        (Some(before), Some(after), _) if before.fields() == after.fields() => Reversal::Nothing,
        (Some(before), Some(after), Some(live)) => revert(&before, &after, live, now),
        (Some(before), None, None) => Reversal::Put(before),
        (None, Some(after), Some(live))
            if live
                .stamps()
                .all(|(path, stamp)| stamp.author == now.author || after.newest(path) >= Some(stamp)) =>
        {
            Reversal::Remove
        }
        _ => Reversal::Overtaken,
    })
}

/// Writes the old value of each field that still shows what the transaction wrote.
fn revert(before: &StampedRecord, after: &StampedRecord, mut live: StampedRecord, now: Stamp) -> Reversal {
    let [old, new, shown] = [before, after, &live].map(StampedRecord::fields);
    let mut edits: Vec<(Option<Stamp>, FieldEdit)> = Vec::new();
    for path in changed_paths(before, after, [&old, &new]) {
        let (was, wrote) = (value_at(&old, &path), value_at(&new, &path));
        // The undo of a later transaction may have restored the value under a stamp of its own.
        let is_own = live
            .newest(&path)
            .is_some_and(|last| last.author == now.author || Some(last) == after.newest(&path));
        if was != wrote && value_at(&shown, &path) == wrote && is_own {
            let age = before.last_change(&path[0]);
            let at = edits.partition_point(|(other, _)| *other <= age);
            edits.insert(at, (age, FieldEdit { value: was.cloned(), path }));
        }
    }
    let Some((mut last, _)) = edits.first().cloned() else { return Reversal::Overtaken };
    let mut stamp = live.stamp_for(edits.iter().map(|(_, edit)| edit), now);
    for (age, edit) in edits {
        // The fields keep the order of their old stamps, because schema steps read it.
        stamp.time = Timestamp(stamp.time.0.saturating_add(u64::from(age != last)));
        last = age;
        live.add(stamp, edit);
    }
    Reversal::Put(live)
}

/// The paths that a transaction wrote. A whole record counts as its top-level fields.
fn changed_paths(
    before: &StampedRecord,
    after: &StampedRecord,
    [old, new]: [&Fields; 2],
) -> Vec<Vec<String>> {
    let mut paths: Vec<Vec<String>> = Vec::new();
    for (path, _) in after.stamps().filter(|write| before.stamps().all(|was| was != *write)) {
        if path.is_empty() {
            let names = old.keys().chain(new.keys().filter(|name| !old.contains_key(*name)));
            return names.map(|name| alloc::vec![name.clone()]).collect();
        }
        // A write above has the old value of this path too.
        if paths.last().is_none_or(|above| !path.starts_with(above)) {
            paths.push(path.to_vec());
        }
    }
    paths
}
