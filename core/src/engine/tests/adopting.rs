//! Tests of revoked changes that are written again.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::ToString;

use super::closed::member;
use super::*;
use crate::crdt::text::{LoadedText, Unit};
use crate::crdt::{OnceKey, PnCounterView, TableView, TextView};
use crate::id::RecordId;
use crate::row::FieldEdit;

const ADMIN: usize = 0;
const REMOVED: usize = 1;

#[derive(Clone, Copy, Debug)]
enum Change {
    Add(i64),
    /// Adds under a key that both devices use.
    Once(i64),
    Reset,
}

/// The changes of one counter in the order of their times, each with its device.
type History = [(usize, Change); 3];

fn histories() -> Vec<History> {
    let changes = |device, n| {
        [Change::Add(n), Change::Add(-2 * n), Change::Once(4 * n), Change::Reset]
            .map(|change| (device, change))
    };
    let steps = [changes(ADMIN, 1), changes(REMOVED, 100)].concat();
    (0..512).map(|n| [n / 64, n / 8 % 8, n % 8].map(|step| steps[step])).collect()
}

fn counter(number: usize) -> PnCounterView {
    PnCounterView::at(&format!("{number}")).unwrap()
}

/// Applies one change to each counter, at a time.
fn apply(pair: &mut Pair, millis: u64, changes: impl Iterator<Item = (usize, Change)> + Clone) {
    for (device, engine) in pair.engines.iter_mut().enumerate() {
        let mut own = changes.clone().enumerate().filter(|(_, (by, _))| *by == device);
        let written = engine.write(Now { wall_ms: NOW.wall_ms + millis, ..NOW }, |tx| {
            own.try_for_each(|(number, (_, change))| match change {
                Change::Add(n) => counter(number).add(tx, n),
                Change::Once(n) => counter(number).add_once(tx, &OnceKey::new("key"), n).map(drop),
                Change::Reset => counter(number).reset(tx),
            })
        });
        written.unwrap();
    }
    pair.save();
}

fn members() -> Pair {
    Pair::new([1, 2].map(|number| member(number, 1 << 24, &[1, 2])))
}

/// Two devices that have both counted.
fn begun() -> Pair {
    let mut pair = members();
    for device in [ADMIN, REMOVED] {
        apply(&mut pair, 0, core::iter::repeat_n((device, Change::Add(10_000)), 512));
    }
    pair.meet(1, |_, _| {});
    pair
}

/// A function that revokes all later changes of the removed device.
///
/// It takes the grant of the engine's device: 1 is the admin's, and 3 admits the removed device again.
fn revoker(pair: &Pair) -> impl Fn(&mut Engine<MemoryStore>, Option<u8>) + use<> {
    let ends = BTreeMap::from_iter(pair.engines[REMOVED].version_vector().iter());
    move |engine: &mut Engine<MemoryStore>, own: Option<u8>| {
        let [admin, removed] = [1, 2].map(|number| Ed25519::from_seed([number; 32]).device());
        let grant = |number| RecordId([number; 32]);
        let grants = [(1, admin, None), (2, removed, Some(ends.clone())), (3, removed, None)];
        let grants = grants.map(|(number, device, ends)| ((grant(number).tag(), device), ends)).into();
        engine.admit(Writers { own: own.map(grant), grants, removals: [1; 32], quotas: Vec::new() });
    }
}

fn adopt(pair: &mut Pair) {
    pair.engines[ADMIN].adopt(NOW, &Ed25519::from_seed([2; 32]).device()).unwrap();
    pair.save();
}

fn counted(engine: &Engine<MemoryStore>) -> Vec<i64> {
    (0..512).map(|number| counter(number).value(&engine.reader()).unwrap()).collect()
}

/// Regression: a revoked reset did not cover the revoked additions before it. It also replaced a reset that had seen more, or was
/// dropped if that one was newer. Amounts that were reset then counted again.
#[test]
fn counters_keep_their_values_after_all_short_histories() {
    // Bit n says whether the devices sync after step n.
    for (syncs, writer) in (4..8).flat_map(|syncs| [(syncs, ADMIN), (syncs, REMOVED)]) {
        let (mut pair, histories) = (begun(), histories());
        let revoke = revoker(&pair);
        for (step, number) in (0..3).zip(1..) {
            apply(&mut pair, number, histories.iter().map(|history| history[step]));
            if syncs & 1 << step != 0 {
                pair.meet(1 + number, |_, _| {});
            }
        }
        let before = counted(&pair.engines[writer]);
        revoke(&mut pair.engines[writer], Some([1, 3][writer]));
        pair.save();
        if writer == ADMIN {
            adopt(&mut pair);
        }
        let compared = histories.iter().zip(before.into_iter().zip(counted(&pair.engines[writer])));
        let wrong = Vec::from_iter(compared.filter(|(_, (before, after))| before != after));
        assert!(wrong.is_empty(), "{syncs:b}, {writer}: {} differ, such as {:?}", wrong.len(), wrong[0]);
    }
}

#[test]
fn an_adopted_undo_replaces_the_reset_that_it_had_seen() {
    let mut pair = begun();
    pair.engines[REMOVED].keep_undo(9).unwrap();
    for change in [Change::Reset, Change::Add(7), Change::Once(30), Change::Reset] {
        apply(&mut pair, 0, [(REMOVED, change)].into_iter());
    }
    let revoke = revoker(&pair);
    pair.engines[REMOVED].undo(NOW).unwrap();
    pair.meet(2, |_, _| {});
    revoke(&mut pair.engines[ADMIN], Some(1));
    assert_eq!(counted(&pair.engines[ADMIN])[0], 0);
    adopt(&mut pair);
    assert_eq!(counted(&pair.engines[ADMIN])[0], 37);
}

/// Regression: an adopted removal also deleted an older write that its author had never seen.
#[test]
fn an_adopted_removal_leaves_a_concurrent_write() {
    let mut pair = members();
    [1, 2].into_iter().for_each(|row| write(&mut pair.engines[ADMIN], row, "seen"));
    pair.meet(1, |_, _| {});
    let revoke = revoker(&pair);
    write(&mut pair.engines[ADMIN], 1, "concurrent");
    write(&mut pair.engines[REMOVED], 1, "draft");
    pair.save();
    let rows = [1, 2].map(|row| Object::new(Kind(200), "t").unwrap().row(&[row]).unwrap());
    let later = Now { wall_ms: NOW.wall_ms + 1, ..NOW };
    pair.engines[REMOVED].write(later, |tx| rows.into_iter().try_for_each(|row| tx.remove(row))).unwrap();
    pair.meet(2, |_, _| {});
    revoke(&mut pair.engines[ADMIN], Some(1));
    adopt(&mut pair);
    assert_eq!([1, 2].map(|row| values(&pair.engines[ADMIN], row).concat()), [&b"concurrent"[..], b""]);
}

/// Regression: the revocation restored the deleted record, and adopting left its fields in the one that was created later.
#[test]
fn an_adopted_removal_drops_the_old_fields_of_a_record_that_was_created_again() {
    for creator in [ADMIN, REMOVED] {
        let (mut pair, table) = (members(), TableView::at("tasks").unwrap());
        let set = |pair: &mut Pair, device: usize, field| {
            let edits = alloc::vec![FieldEdit::of(field, Some(true.into()))];
            pair.engines[device].write(NOW, |tx| table.upsert(tx, &"t1".into(), edits)).unwrap();
        };
        set(&mut pair, ADMIN, "old");
        pair.meet(1, |_, _| {});
        let revoke = revoker(&pair);
        pair.engines[REMOVED].write(NOW, |tx| table.remove(tx, &"t1".into())).unwrap();
        pair.meet(2, |_, _| {});
        set(&mut pair, creator, "new");
        pair.meet(3, |_, _| {});
        revoke(&mut pair.engines[ADMIN], Some(1));
        adopt(&mut pair);
        let record = table.get(&pair.engines[ADMIN].reader(), &"t1".into()).unwrap().unwrap();
        assert_eq!(Vec::from_iter(record.keys()), ["new"]);
    }
}

/// Regression: an uninformed member can forward more revoked changes later. Adopting those added the first amount again.
#[test]
fn a_second_adoption_adds_only_what_has_arrived_since() {
    let mut pair = begun();
    let revoke = revoker(&pair);
    apply(&mut pair, 1, [(REMOVED, Change::Add(5))].into_iter());
    pair.meet(2, |_, _| {});
    apply(&mut pair, 2, [(REMOVED, Change::Add(2))].into_iter());
    revoke(&mut pair.engines[ADMIN], Some(1));
    revoke(&mut pair.engines[REMOVED], None);
    pair.save();
    adopt(&mut pair);
    assert_eq!(counted(&pair.engines[ADMIN])[0], 20_005);
    pair.meet(3, |_, _| {});
    assert_eq!(counted(&pair.engines[ADMIN])[0], 20_005, "the new change is revoked too");
    adopt(&mut pair);
    assert_eq!(counted(&pair.engines[ADMIN])[0], 20_007);
}

/// Regression: the rows of a text state deletions too, so adopting them deleted letters that the user wanted to keep.
#[test]
fn adopting_without_deletions_keeps_the_letters_of_a_text() {
    let view = TextView::at("note").unwrap();
    let edit = |pair: &mut Pair, device: usize, loaded: &mut LoadedText, range, text| {
        pair.engines[device].write(NOW, |tx| loaded.replace(tx, Unit::Bytes, range, text)).unwrap();
        pair.save();
    };
    let load = |pair: &Pair, device: usize| view.load(&pair.engines[device].reader()).unwrap();
    for compacts in [false, true] {
        let mut pair = members();
        let mut ours = load(&pair, ADMIN);
        edit(&mut pair, ADMIN, &mut ours, 0..0, "one two three");
        pair.meet(1, |_, _| {});
        let mut theirs = load(&pair, REMOVED);
        // These edits stay valid. The later ones rewrite the same note.
        edit(&mut pair, REMOVED, &mut theirs, 0..3, "ONE");
        let revoke = revoker(&pair);
        for (range, text) in [(0..8, ""), (5..5, " four fivr"), (14..15, "e")] {
            edit(&mut pair, REMOVED, &mut theirs, range, text);
        }
        if compacts {
            pair.engines[REMOVED].write(NOW, |tx| theirs.compact(tx)).unwrap();
        }
        pair.meet(2, |_, _| {});
        assert_eq!(load(&pair, ADMIN).to_string(), "three four five");

        revoke(&mut pair.engines[ADMIN], Some(1));
        pair.engines[ADMIN].adopt_with(NOW, &Ed25519::from_seed([2; 32]).device(), false).unwrap();
        let mut adopted = load(&pair, ADMIN);
        pair.engines[ADMIN].write(NOW, |tx| adopted.compact(tx)).unwrap();
        assert_eq!(
            [adopted, load(&pair, ADMIN)].map(|text| text.to_string()),
            ["ONE two three four five"; 2]
        );
    }
}

fn remove(engine: &mut Engine<MemoryStore>, row: u8) {
    engine.write(NOW, |tx| tx.remove(Object::new(Kind(200), "t").unwrap().row(&[row]).unwrap())).unwrap();
}

#[test]
fn adopting_leaves_out_revoked_writes_that_either_device_has_deleted() {
    for deleter in [ADMIN, REMOVED] {
        let mut pair = members();
        let revoke = revoker(&pair);
        [1, 2].into_iter().for_each(|row| write(&mut pair.engines[REMOVED], row, "revoked"));
        pair.meet(1, |_, _| {});
        remove(&mut pair.engines[deleter], 1);
        pair.meet(2, |_, _| {});
        revoke(&mut pair.engines[ADMIN], Some(1));
        adopt(&mut pair);
        assert_eq!([1, 2].map(|row| values(&pair.engines[ADMIN], row).len()), [0, 1], "{deleter}");
    }
}

#[test]
fn only_a_writer_adopts_and_only_from_the_named_device() {
    let mut pair = members();
    let revoke = revoker(&pair);
    write(&mut pair.engines[REMOVED], 1, "revoked");
    pair.meet(1, |_, _| {});
    let ([mut admin, _], [removed, other]) =
        (pair.engines, [2, 3].map(|number| Ed25519::from_seed([number; 32]).device()));
    revoke(&mut admin, None);
    assert_eq!(admin.adopt(NOW, &removed), Err(WriteError::NotAllowed));
    revoke(&mut admin, Some(1));
    assert_eq!(admin.adopt(NOW, &other), Ok((0, None)));
    assert_eq!(admin.adopt(NOW, &removed).unwrap().0, 1);
}

/// Each device applies its own deletion first, so the test covers both orders.
#[test]
fn a_revoked_deletion_restores_nothing_that_a_member_has_deleted_too() {
    let mut pair = members();
    [1, 2].into_iter().for_each(|row| write(&mut pair.engines[ADMIN], row, "valid"));
    pair.meet(1, |_, _| {});
    let revoke = revoker(&pair);
    for (device, row) in [(REMOVED, 1), (REMOVED, 2), (ADMIN, 1)] {
        remove(&mut pair.engines[device], row);
    }
    pair.meet(2, |_, _| {});
    for (engine, own) in pair.engines.iter_mut().zip([Some(1), None]) {
        revoke(engine, own);
        assert_eq!([1, 2].map(|row| values(engine, row).len()), [0, 1], "{own:?}");
    }
}

/// A removal is void if its author was removed first.
#[test]
fn changes_follow_a_removal_that_is_withdrawn_and_made_again() {
    let mut pair = members();
    write(&mut pair.engines[ADMIN], 1, "old");
    pair.meet(1, |_, _| {});
    let revoke = revoker(&pair);
    write(&mut pair.engines[REMOVED], 1, "new");
    pair.meet(2, |_, _| {});
    let [mut admin, _] = pair.engines;
    let both = Writers { removals: [2; 32], ..admin.space.permissions.writers.clone().unwrap() };
    for _ in 0..2 {
        revoke(&mut admin, Some(1));
        assert_eq!(values(&admin, 1), [b"old"]);
        admin.admit(both.clone());
        assert_eq!(values(&admin, 1), [b"new"]);
    }
}

#[test]
fn a_removal_covers_unsaved_writes_and_ends_the_sessions() {
    let mut pair = members();
    write(&mut pair.engines[ADMIN], 1, "valid");
    pair.connect(1);
    pair.carry(1, |_, _| {});
    let revoke = revoker(&pair);
    remove(&mut pair.engines[REMOVED], 1);
    revoke(&mut pair.engines[REMOVED], None);
    pair.save();
    assert_eq!(pair.closed, [(REMOVED, Reason::Removal)]);
    assert_eq!(values(&pair.engines[REMOVED], 1), [b"valid"]);
    revoke(&mut pair.engines[REMOVED], Some(3));
    assert!(values(&pair.engines[REMOVED], 1).is_empty(), "back as a member, it repeats its deletion");
}
