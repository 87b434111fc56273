//! Fills collections at less cost than `collect` and `push`.
//!
//! `collect` into a `BTreeMap` or a `BTreeSet` sorts first, and each entry type instantiates its own sort. Each costs 3 kB of code, and a
//! browser page would load twenty of them.

use alloc::vec::Vec;

/// A list that usually has at most one item, and then needs no allocation. A page saves the code instead.
#[cfg(not(target_family = "wasm"))]
pub(crate) type Few<T> = smallvec::SmallVec<T, 1>;
#[cfg(target_family = "wasm")]
pub(crate) type Few<T> = Vec<T>;

/// Like `collect`, but inserts the items one by one.
pub(crate) fn gather<C: Default + Extend<T>, T>(items: impl IntoIterator<Item = T>) -> C {
    let mut all = C::default();
    all.extend(items);
    all
}

/// For items in order. Outside a page it uses `collect`, which then needs no search for each item.
pub(crate) fn gather_sorted<C: Default + Extend<T> + FromIterator<T>, T>(
    items: impl Iterator<Item = T>,
) -> C {
    // All iterators become a vector first, so that they share one copy of the sort.
    if cfg!(target_family = "wasm") { gather(items) } else { C::from_iter(items.collect::<Vec<T>>()) }
}

/// Loads what `read` reads into the processor's cache. The loop is short, so the loads of many items overlap.
#[inline]
pub(crate) fn prefetch<T>(items: &[T], read: impl Fn(&T) -> u32) {
    core::hint::black_box(items.iter().fold(0, |all, item| all ^ read(item)));
}

/// Adds an item that is built in its place. `Vec::push` builds a large item on the stack, and then calls `memcpy`.
#[inline]
pub(crate) fn push_with<T>(items: &mut Vec<T>, build: impl FnOnce() -> T) -> &mut T {
    items.extend(core::iter::once_with(build));
    items.last_mut().expect("it was just added")
}
