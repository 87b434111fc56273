//! Recovery from a damaged store: the entries that still match their hashes, and their authors.
//!
//! A scan ends at a damaged page, so the reader searches for the keys behind it. The index of dots then names the entries
//! that are still missing, and the log has a second copy of the recent ones.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::codec;
use crate::id::{DeviceKey, ReplicaId, SpaceId};
use crate::identity::Identity;
use crate::row::{DotSet, Entry, RowKey};
use crate::state::Head;
use crate::state::meta::read_own;
use crate::store::format::decode_dot;
use crate::store::log::Logged;
use crate::store::{Store, Table};

/// Above each key of the tables that are read here.
const END: [u8; 25] = [0xff; 25];

/// The replicas of a store whose heads are intact and signed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authors {
    /// Each replica's device, and the number of its known dots.
    pub known: BTreeMap<ReplicaId, (DeviceKey, u64)>,
    /// The id that the store wrote under.
    pub own: Option<ReplicaId>,
}

impl Authors {
    /// Whether a replica is this device's, or was that of the store.
    pub fn is_own(&self, replica: &ReplicaId, device: &DeviceKey) -> bool {
        self.own == Some(*replica) || self.known.get(replica).is_some_and(|(author, _)| author == device)
    }

    /// Reads what can be read. Any `identity` will do: it only verifies signatures.
    pub fn of<S: Store>(store: &S, space: &SpaceId, identity: &dyn Identity) -> Self {
        let mut known = BTreeMap::new();
        around_damage(store, Table::Replicas, &mut |key, value| {
            let id = <[u8; 16]>::try_from(key).ok().map(ReplicaId::from_bytes);
            let head = id.and_then(|id| Some((id, Head::decode(&id, value).ok()?)));
            if let Some((id, head)) = head.filter(|(id, head)| head.is_vouched_for(space, id, identity)) {
                known.insert(id, (head.device, head.seq));
            }
        });
        let own = read_own(store).ok().flatten().and_then(|own| own.incarnation);
        Self { known, own: own.map(|own| own.replica) }
    }
}

/// Visits each intact live entry once. Returns the number of lost entries that the index of dots names.
/// If parts of both the rows and the index are unreadable, more may be lost, and the number is at least 1.
pub fn visit_intact<S: Store>(store: &S, visit: &mut dyn FnMut(&RowKey, &Entry)) -> u64 {
    let mut seen = DotSet::default();
    let has_all_rows =
        around_damage(store, Table::Rows, &mut |key, value| _ = visit_row(key, value, &mut seen, visit));
    let mut missing = BTreeMap::new();
    let has_all_dots = around_damage(store, Table::Dots, &mut |key, value| {
        let Ok((dot, hash, row)) = decode_dot(key, value) else { return };
        // The search may have missed the page of this row. The rows before it may be out of reach for a lookup.
        if !seen.contains(&dot)
            && let Ok(Some(value)) = store.get(Table::Rows, row.as_bytes())
            && visit_row(row.as_bytes(), &value, &mut seen, visit).is_continue()
        {
            let _ = store.scan_back(Table::Rows, row.as_bytes(), &mut |key, value| {
                visit_row(key, value, &mut seen, visit)
            });
        }
        if !seen.contains(&dot) {
            missing.insert(dot, hash);
        }
    });
    missing.retain(|dot, _| !seen.contains(dot));
    around_damage(store, Table::Log, &mut |key, value| {
        let Ok(record) = Logged::parse(key, value).and_then(|logged| logged.read()) else { return };
        // The hash in the index proves that a put is unchanged, and that it is still live.
        for (row, entry) in record.delta.entries() {
            if missing.get(&entry.dot) == Some(&entry.hash) {
                missing.remove(&entry.dot);
                visit(row, &entry);
            }
        }
    });
    (missing.len() as u64).max((!has_all_rows && !has_all_dots).into())
}

/// Visits the intact entries of a row that were not seen before. Breaks if there are none.
fn visit_row(
    key: &[u8],
    value: &[u8],
    seen: &mut DotSet,
    visit: &mut dyn FnMut(&RowKey, &Entry),
) -> ControlFlow<()> {
    let mut flow = ControlFlow::Break(());
    let (Ok(row), Ok(entries)) = (RowKey::from_bytes(key), codec::decode::<Vec<Entry>>(value)) else {
        return flow;
    };
    for entry in entries {
        if !seen.contains(&entry.dot) && entry.is_intact(&row) {
            seen.insert(entry.dot);
            visit(&row, &entry);
            flow = ControlFlow::Continue(());
        }
    }
    flow
}

/// Reads the parts of a table that can be reached, in any order. `take` may get an entry twice, or a damaged one.
/// Returns whether no scan failed.
fn around_damage<S: Store>(store: &S, table: Table, take: &mut dyn FnMut(&[u8], &[u8])) -> bool {
    let mut is_whole = true;
    // The keys between each of these pairs are unread.
    let mut gaps = vec![(Vec::new(), END.to_vec())];
    while let Some((low, high)) = gaps.pop() {
        let starts = [low.clone(), high.clone()].into_iter().chain(near(&low)).chain(near(&high));
        for start in starts.filter(|start| (&low..=&high).contains(&start)) {
            let (mut first, mut last) = (high.clone(), low.clone());
            let mut read = |key: &[u8], value: &[u8], is_past: bool| {
                // A damaged key or pointer may lead anywhere, also to a page that is no longer used.
                match store.get(table, key).map(|found| found.as_deref() == Some(value)) {
                    Ok(true) if is_past => return ControlFlow::Break(()),
                    Ok(true) if low.as_slice() < key && key < high.as_slice() => {
                        take(key, value);
                        if key < first.as_slice() {
                            key.clone_into(&mut first);
                        }
                        if key > last.as_slice() {
                            key.clone_into(&mut last);
                        }
                    }
                    Ok(_) => {}
                    // The lookup of a sound key may pass the damaged page before it.
                    Err(_) => take(key, value),
                }
                ControlFlow::Continue(())
            };
            let up = store.scan(table, &start, &mut |key, value| read(key, value, key >= high.as_slice()));
            let down =
                store.scan_back(table, &start, &mut |key, value| read(key, value, key <= low.as_slice()));
            is_whole &= up.is_ok() && down.is_ok();
            if first <= last {
                gaps.extend(up.is_err().then(|| (last, high.clone())));
                gaps.extend(down.is_err().then(|| (low.clone(), first)));
                break;
            }
        }
    }
    is_whole
}

/// Keys above and below a key, at distances that double.
fn near(key: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let bits = (0..key.len()).rev().flat_map(|at| (0..8).map(move |bit| (at, 1_i16 << bit)));
    bits.flat_map(|(at, step)| [(at, step), (at, -step)]).filter_map(|(at, mut carry)| {
        let mut key = key.to_vec();
        for byte in key[..=at].iter_mut().rev() {
            let sum = i16::from(*byte) + carry;
            (*byte, carry) = (sum.to_le_bytes()[0], sum >> 8);
        }
        (carry == 0).then_some(key)
    })
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use super::*;
    use crate::clock::Timestamp;
    use crate::id::Dot;
    use crate::row::{Kind, Object, Payload};
    use crate::store::format::dot_value;
    use crate::store::{Commit, MemoryStore, StoreError, Visit};

    const KEYS: u64 = 2000;

    /// A table of consecutive numbers in pages of `size`, of which every `nth` is damaged. Each value equals its key.
    struct Pages {
        size: u64,
        nth: u64,
    }

    impl Pages {
        fn is_sound(&self, number: u64) -> bool {
            number / self.size % self.nth != 1
        }

        fn walk(&self, numbers: impl Iterator<Item = u64>, visit: Visit<'_>) -> Result<(), StoreError> {
            for number in numbers {
                if !self.is_sound(number) {
                    // The damage shows only after a key of another page.
                    let flow = visit(&(number ^ 1024).to_be_bytes(), b"noise");
                    return if flow.is_break() { Ok(()) } else { Err(StoreError::Damaged(String::new())) };
                }
                if visit(&number.to_be_bytes(), &number.to_be_bytes()).is_break() {
                    break;
                }
            }
            Ok(())
        }
    }

    /// The first number that is not below a key.
    fn from(key: &[u8]) -> u64 {
        let mut bytes = [0; 8];
        bytes.iter_mut().zip(key).for_each(|(to, byte)| *to = *byte);
        u64::from_be_bytes(bytes).min(KEYS)
    }

    impl Store for Pages {
        fn get(&self, _: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
            Ok((from(key) < KEYS && self.is_sound(from(key))).then(|| key.to_vec()))
        }

        fn scan(&self, _: Table, first: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
            self.walk(from(first)..KEYS, visit)
        }

        fn scan_back(&self, _: Table, end: &[u8], visit: Visit<'_>) -> Result<(), StoreError> {
            self.walk((0..from(end)).rev(), visit)
        }
    }

    #[test]
    fn the_intact_entry_of_a_damaged_row_is_visited_once() {
        let row = Object::new(Kind::LWW_MAP, "m").unwrap().row(b"key").unwrap();
        let dots = [1, 2].map(|id| Dot::new(ReplicaId::from_bytes([id; 16]), 1));
        let entries = dots.map(|dot| Entry::new(&row, dot, Timestamp(1), Payload::default()));
        let mut value = Entry::encode_row(&entries);
        *value.last_mut().unwrap() ^= 1;
        let mut changes = vec![(Table::Rows, row.as_bytes().to_vec(), Some(value))];
        for Entry { dot, hash, .. } in &entries {
            changes.push((Table::Dots, dot.to_bytes().to_vec(), Some(dot_value(hash, row.as_bytes()))));
        }
        let (mut store, mut visited) = (MemoryStore::new(), Vec::new());
        store.apply(&Commit::new(0, changes)).unwrap();
        let lost = visit_intact(&store, &mut |_, entry| visited.push(entry.dot));
        assert_eq!((visited, lost), (vec![dots[0]], 1));
    }

    #[test]
    fn each_key_between_damaged_pages_is_read_once() {
        for (size, nth) in (1..100).step_by(7).flat_map(|size| [2, 3, 10].map(|nth| (size, nth))) {
            let (pages, mut read) = (Pages { size, nth }, Vec::new());
            assert!(!around_damage(&pages, Table::Log, &mut |_, value| read.push(from(value))));
            read.sort_unstable();
            let sound = Vec::from_iter((0..KEYS).filter(|number| pages.is_sound(*number)));
            assert!(read == sound, "size {size}, nth {nth}: {} of {}", read.len(), sound.len());
        }
    }
}
