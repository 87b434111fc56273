//! Finds numbers by keys that the caller stores, and lists them in key order.
//!
//! The index is a [B-tree](Order) while it is scanned, or while its keys ascend. Otherwise keeping the order would be wasted
//! work, so it becomes a [hash table](HashTable). The next scan sorts the keys into a new B-tree, and the change after that
//! drops the table. The index becomes a hash table only if half of its keys were added since the last scan, so it rarely converts.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::Ordering::{Acquire, Relaxed};
use core::sync::atomic::{AtomicUsize, fence};

use once_cell::race::OnceBox;

use crate::codec::common_prefix;
use crate::store::hash_table::{HashTable, Probe};
use crate::store::order::{Cursor, KeyOf, Order, Position, head};

/// A page keeps its keys sorted, because one long sort would block it.
const MAY_HASH: bool = !cfg!(target_family = "wasm");
/// A smaller tree lies in the processor's cache, and is as fast as a hash table.
const LEAST_SCATTERED: usize = if cfg!(test) { 2 } else { 2048 };
/// Enough to [sort] by object, by element, and once more.
const ROUNDS: u8 = 3;

/// See the module page.
#[derive(Default)]
pub(super) struct KeyIndex {
    /// It is empty while the index is a hash table.
    tree: Order,
    hashed: Option<Hashed>,
    len: usize,
    /// How many keys were inserted into the tree since its last scan, other than at its end.
    scattered: AtomicUsize,
}

#[derive(Clone)]
struct Hashed {
    table: HashTable,
    /// The tree, once a scan has needed it. Clones share it, so that each snapshot does not sort again.
    sorted: Arc<OnceBox<Order>>,
}

/// The place for a missing key. It is valid until the index changes.
#[derive(Clone, Copy)]
pub(super) enum Vacancy {
    Tree(Position),
    Table(Probe),
}

impl Clone for KeyIndex {
    fn clone(&self) -> Self {
        let scattered = self.scattered.load(Relaxed).into();
        Self { tree: self.tree.clone(), hashed: self.hashed().cloned(), len: self.len, scattered }
    }
}

impl KeyIndex {
    #[inline]
    fn hashed(&self) -> Option<&Hashed> {
        self.hashed.as_ref().filter(|_| MAY_HASH)
    }

    /// Whether keys are inserted faster in their order.
    pub(super) fn is_sorted(&self) -> bool {
        self.hashed().is_none()
    }

    /// Prepares the insertion of these keys.
    pub(super) fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        if let Some(hashed) = self.hashed() {
            hashed.table.prefetch(keys);
        }
    }

    /// The number of a key, or the place at which to insert it.
    #[inline]
    pub(super) fn find(&self, key: &[u8], key_of: KeyOf<'_, '_>) -> Result<u32, Vacancy> {
        match self.hashed() {
            Some(hashed) => hashed.table.find(key, key_of).map_err(Vacancy::Table),
            None => self.tree.find(key, key_of).map(|found| self.tree.number(found)).map_err(Vacancy::Tree),
        }
    }

    /// The number of a key. For a missing key, this is faster than [`KeyIndex::find`].
    #[inline]
    pub(super) fn get(&self, key: &[u8], key_of: KeyOf<'_, '_>) -> Option<u32> {
        match self.hashed() {
            Some(hashed) => hashed.table.find(key, key_of).ok(),
            None => self.tree.get(key, key_of),
        }
    }

    /// Adds a number where [`KeyIndex::find`] reported its key as missing.
    #[inline]
    pub(super) fn insert(&mut self, vacancy: Vacancy, number: u32, key_of: KeyOf<'_, '_>) {
        self.len += 1;
        match (vacancy, self.hashed.as_mut().filter(|_| MAY_HASH)) {
            (Vacancy::Tree(position), _) => self.insert_sorted(position, number, key_of),
            (Vacancy::Table(probe), Some(hashed)) => {
                if !(hashed.may_change() && hashed.table.insert(probe, number)) {
                    self.become_tree(Some(number), key_of);
                }
            }
            (Vacancy::Table(_), None) => unreachable!("the index has not changed since the search"),
        }
    }

    fn insert_sorted(&mut self, position: Position, number: u32, key_of: KeyOf<'_, '_>) {
        let is_scattered = MAY_HASH && !self.tree.is_end(position);
        self.tree.insert(position, number, key_of);
        if is_scattered {
            *self.scattered.get_mut() += 1;
            if *self.scattered.get_mut() >= LEAST_SCATTERED.max(self.len / 2) {
                self.become_table(key_of);
            }
        }
    }

    /// Removes a key, and returns its number.
    pub(super) fn remove(&mut self, key: &[u8], key_of: KeyOf<'_, '_>) -> Option<u32> {
        if self.hashed().is_some_and(|hashed| !hashed.may_change()) {
            self.become_tree(None, key_of);
        }
        let number = match self.hashed.as_mut().filter(|_| MAY_HASH) {
            Some(Hashed { table, .. }) => table.remove(key, key_of)?,
            None => self.tree.remove(self.tree.find(key, key_of).ok()?),
        };
        self.len -= 1;
        if MAY_HASH && self.len == 0 {
            *self = Self::default();
        }
        Some(number)
    }

    /// The numbers from `key` on, ascending; or those below it, descending.
    pub(super) fn scan(&self, key: &[u8], is_descending: bool, key_of: KeyOf<'_, '_>) -> Cursor<'_> {
        self.scattered.store(0, Relaxed);
        self.hashed().map_or(&self.tree, |hashed| hashed.sorted(key_of)).scan(key, is_descending, key_of)
    }

    /// The index stays a tree if its keys collide.
    #[inline(never)]
    fn become_table(&mut self, key_of: KeyOf<'_, '_>) {
        *self.scattered.get_mut() = 0;
        let mut table = HashTable::with_room(self.len);
        let mut add =
            |number| table.find(key_of(number), key_of).is_err_and(|free| table.insert(free, number));
        if self.tree.iter().all(&mut add) {
            (self.tree, self.hashed) = (Order::default(), Some(Hashed { table, sorted: Arc::default() }));
        }
    }

    #[inline(never)]
    fn become_tree(&mut self, added: Option<u32>, key_of: KeyOf<'_, '_>) {
        let Some(hashed) = self.hashed.take() else { return };
        self.tree = hashed.sorted(key_of).clone();
        if let Some(number) = added {
            let position = self.tree.find(key_of(number), key_of).err().expect("each key is listed once");
            self.tree.insert(position, number, key_of);
        }
    }
}

impl Hashed {
    /// Whether the order is neither known, nor shared with a clone that may compute it.
    #[inline]
    fn may_change(&self) -> bool {
        // The count is read first: a clone on another thread sorts before it is dropped.
        let is_unique = Arc::strong_count(&self.sorted) == 1;
        fence(Acquire);
        is_unique && self.sorted.get().is_none()
    }

    #[inline(never)]
    fn sorted(&self, key_of: KeyOf<'_, '_>) -> &Order {
        self.sorted.get_or_init(|| {
            let mut keys: Vec<_> = self.table.numbers().map(|number| (key_of(number), number)).collect();
            sort(&mut keys, ROUNDS);
            Box::new(Order::of_sorted(&keys))
        })
    }
}

/// Sorts by the bytes after the common prefix, as integers, and then sorts each group of ties in the same way.
///
/// After `rounds` it compares whole keys, because a head does not show zeros at the end of a key.
fn sort(keys: &mut [(&[u8], u32)], rounds: u8) {
    const FEW: usize = if cfg!(test) { 2 } else { 8 };
    if keys.len() <= FEW || rounds == 0 {
        return keys.sort_unstable();
    }
    let skipped = keys.iter().fold(keys[0].0, |common, (key, _)| &common[..common_prefix(common, key)]).len();
    // The low bits of each integer hold the position of its key.
    let positions = keys.len().next_power_of_two() as u64 - 1;
    let mut heads: Vec<u64> =
        keys.iter().zip(0..).map(|((key, _), at)| head(&key[skipped..]) & !positions | at).collect();
    heads.sort_unstable();
    let (before, mut rest) = (keys.to_vec(), keys);
    for ties in heads.chunk_by(|one, other| one ^ other <= positions) {
        let group = rest.split_off_mut(..ties.len()).expect("each key has one head");
        #[allow(clippy::cast_possible_truncation, reason = "it is a position in a slice")]
        group.iter_mut().zip(ties).for_each(|(key, head)| *key = before[(head & positions) as usize]);
        if group.len() > 1 {
            sort(group, rounds - 1);
        }
    }
}

#[cfg(test)]
pub(super) mod tests;
