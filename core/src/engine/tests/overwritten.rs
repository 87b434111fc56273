//! A series of received deltas has the effect of its single deltas, although entries that it overwrites are left out.

use rejoin_testkit::properties;

use super::*;

fn key(row: u8) -> crate::row::RowKey {
    Object::new(Kind(200), "t").unwrap().row(&[row]).unwrap()
}

/// Commits one transaction. Each change puts a value into a row, or removes the row.
fn commit(pair: &mut Pair, writer: usize, changes: &[(u8, Option<u8>)]) {
    let change = |tx: &mut Transaction<'_, MemoryStore>| {
        changes.iter().try_for_each(|(row, value)| match value {
            Some(value) => tx.put(key(row % 4), Payload::new([*value]).unwrap()),
            None => tx.remove(key(row % 4)),
        })
    };
    pair.engines[writer].write(NOW, change).unwrap();
    pair.save();
}

properties! {
    fn a_replay_needs_no_repair(steps: Vec<(u8, Vec<(u8, Option<u8>)>)>) -> bool {
        let mut pair = apart(1 << 20);
        for (session, (choice, changes)) in (2..).zip(steps) {
            commit(&mut pair, usize::from(choice % 4 == 0), &changes[..changes.len().min(3)]);
            if choice < 40 {
                pair.meet(session, |_, _| {});
            }
        }
        pair.meet(1, |_, _| {});
        pair.check_same();
        pair.engines.iter().all(|engine| engine.stats().bulk_committed == 0)
    }
}

#[test]
fn a_row_that_a_series_writes_and_removes_does_not_change() {
    let mut pair = Pair::new([1, 2].map(|seed| engine(seed, seed, 1 << 20, MemoryStore::new())));
    commit(&mut pair, 0, &[(0, Some(1)), (1, Some(1))]);
    commit(&mut pair, 0, &[(2, Some(2))]);
    commit(&mut pair, 0, &[(0, None), (2, Some(3))]);
    pair.meet(1, |_, _| {});
    pair.check_same();
    let changed = pair.events[1].iter().filter_map(|event| match event {
        Event::Changed { rows, .. } => Some(rows.as_slice()),
        _ => None,
    });
    assert_eq!(Vec::from_iter(changed), [[key(1), key(2)]]);
    assert_eq!(values(&pair.engines[1], 2), [[3]]);
}

#[test]
fn a_series_kills_the_entries_of_deltas_that_were_known() {
    let (frames, (mut reader, _)) =
        (gossip::chain_in_rows(1, core::iter::repeat_n(0, 12)), gossip::counting_reader());
    gossip::backlog(&mut reader, &frames[..5]);
    gossip::backlog(&mut reader, &frames);
    assert_eq!((reader.stats().deltas_from_gossip, values(&reader, 0).len()), (12, 1));
}

/// These deltas are applied again after the merge. If it brings a fork, only the first ones may fit.
#[test]
fn a_series_that_arrives_during_a_merge_keeps_every_entry() {
    let (mut pair, _) = merging::merging();
    let reader = &mut pair.engines[1];
    gossip::backlog(reader, &gossip::chain_in_rows(3, core::iter::repeat_n(7, 12)));
    let puts = reader.space.intake.concurrent.iter().map(|received| received.delta.puts.len());
    assert_eq!(Vec::from_iter(puts), [1; 12]);
}

#[test]
fn a_revocation_restores_an_entry_that_a_series_has_overwritten() {
    let mut pair = Pair::new([1, 2].map(|number| closed::member(number, 1 << 20, &[1, 2])));
    (1..=2).for_each(|value| commit(&mut pair, 0, &[(0, Some(value))]));
    pair.meet(1, |_, _| {});
    let mut writers = pair.engines[1].space.permissions.writers.clone().unwrap();
    let ends = Some([(pair.engines[0].replica().unwrap(), 1)].into());
    writers.grants.values_mut().for_each(|kept| kept.clone_from(&ends));
    pair.engines[1].admit(Writers { removals: [1; 32], ..writers });
    pair.save();
    assert_eq!(values(&pair.engines[1], 0), [[1]]);
}
