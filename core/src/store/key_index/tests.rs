//! Tests of the index in both of its forms, and of the changes between them.

use alloc::collections::BTreeMap;

use rejoin_testkit::properties;

use super::*;
use crate::codec::fingerprint;
use crate::store::order::tests::Key;

fn add(index: &mut KeyIndex, number: u32, key_of: KeyOf<'_, '_>) {
    index.insert(index.find(key_of(number), key_of).unwrap_err(), number, key_of);
}

/// Distinct keys in no order.
pub(in crate::store) fn scattered(count: u64) -> Vec<[u8; 8]> {
    (1..=count).map(|number| number.wrapping_mul(0x2545_f491_4f6c_dd1d).to_be_bytes()).collect()
}

properties! {
    fn it_agrees_with_a_sorted_map_in_both_forms(keys: Vec<Key>, steps: Vec<u32>, scan_every: u8) -> bool {
        let key_of: KeyOf<'_, '_> = &|number| &keys[number as usize].0;
        let (mut index, mut model) = (KeyIndex::default(), BTreeMap::new());
        // Adds all keys, toggles some, and removes the rest.
        let count = u32::try_from(keys.len()).unwrap();
        let toggled = steps.iter().filter_map(|step| step.checked_rem(count));
        (0..count).chain(toggled).chain(0..count).zip(1..).all(|(number, step)| {
            let key = key_of(number);
            match index.find(key, key_of) {
                Err(vacancy) => {
                    index.insert(vacancy, number, key_of);
                    assert_eq!(model.insert(key, number), None);
                }
                Ok(_) => assert_eq!(index.remove(key, key_of), model.remove(key)),
            }
            // A scan of the copy does not change the form of the index.
            let mut copy = index.clone();
            copy.hashed.iter_mut().for_each(|hashed| hashed.sorted = Arc::default());
            let scanned = if step % (u32::from(scan_every) + 1) == 0 { &index } else { &copy };
            index.len == model.len()
                && (0..count).map(key_of).all(|key| index.get(key, key_of) == model.get(key).copied())
                && scanned.scan(&[], false, key_of).eq(model.values().copied())
                && scanned.scan(key, false, key_of).eq(model.range(key..).map(|(_, number)| *number))
                && scanned.scan(key, true, key_of).eq(model.range(..key).rev().map(|(_, number)| *number))
        })
    }

    fn the_sort_agrees_with_the_standard_one(keys: Vec<Key>) -> bool {
        let mut ours: Vec<_> = keys.iter().map(|key| (&key.0[..], 0)).collect();
        let mut standard = ours.clone();
        sort(&mut ours, ROUNDS);
        standard.sort_unstable();
        ours == standard
    }
}

#[test]
fn only_scattered_keys_without_scans_make_a_hash_table() {
    let was_ever_hashed = |keys: &[[u8; 8]], is_scanned: bool| {
        let (mut index, key_of): (_, KeyOf<'_, '_>) = (KeyIndex::default(), &|number| &keys[number as usize]);
        (0..200).any(|number| {
            add(&mut index, number, key_of);
            if is_scanned {
                assert!(index.scan(&[], false, key_of).next().is_some());
            }
            index.hashed.is_some()
        })
    };
    let mut keys = scattered(200);
    assert!(was_ever_hashed(&keys, false));
    assert!(!was_ever_hashed(&keys, true));
    keys.sort_unstable();
    assert!(!was_ever_hashed(&keys, false));
}

#[test]
fn a_clone_shares_one_sort_and_sees_no_later_change() {
    let keys = scattered(200);
    let (mut index, key_of): (_, KeyOf<'_, '_>) = (KeyIndex::default(), &|number| &keys[number as usize]);
    let last = (0..200).find(|number| {
        add(&mut index, *number, key_of);
        index.hashed.is_some()
    });
    let (len, copy) = (last.unwrap() + 1, index.clone());
    let mut sorted: Vec<u32> = (0..len).collect();
    sorted.sort_by_key(|number| key_of(*number));

    add(&mut index, len, key_of);
    let without_keys: KeyOf<'_, '_> = &|_| unreachable!("the original has sorted the keys");
    assert!(copy.hashed.as_ref().unwrap().sorted(without_keys).iter().eq(sorted.iter().copied()));
    assert_eq!(index.scan(&[], false, key_of).count(), sorted.len() + 1);
}

/// A writer can choose keys with one home, because the hash has no secret. A plain hash table would then compare each with all.
#[test]
fn colliding_keys_stay_in_the_tree() {
    let mut keys = scattered(100_000);
    keys.retain(|key| fingerprint(key) >> 56 == 0);
    let fetches = core::cell::Cell::new(0);
    let key_of: KeyOf<'_, '_> = &|number| {
        fetches.set(fetches.get() + 1);
        &keys[number as usize]
    };
    let (mut index, count) = (KeyIndex::default(), u32::try_from(keys.len()).unwrap());
    (0..count).for_each(|number| add(&mut index, number, key_of));
    assert!(count > 300 && index.hashed.is_none());
    assert!(fetches.get() < 20 * count, "{} fetches for {count} keys", fetches.get());
    assert!((0..count).all(|number| index.get(key_of(number), key_of) == Some(number)));
}
