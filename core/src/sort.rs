//! A stable sort that is compiled once, for code in which sorting takes little of the time.
//!
//! Each use of the standard sorts compiles another copy, which slows the build and enlarges the download of a page.
//! This one sorts positions through a `dyn` comparison, and then moves the items. Frequent paths keep the standard sorts.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::mem::replace;

pub(crate) fn ascending<T: Ord>(items: &mut [T]) {
    by(items, T::cmp);
}

pub(crate) fn by_key<T, K: Ord>(items: &mut [T], key: impl Fn(&T) -> K) {
    by(items, |one, other| key(one).cmp(&key(other)));
}

pub(crate) fn by<T>(items: &mut [T], compare: impl Fn(&T, &T) -> Ordering) {
    if items.len() > 1 {
        let sources = sources(items.len(), &|one, other| compare(&items[one], &items[other]));
        arrange(sources, &mut |one, other| items.swap(one, other));
    }
}

/// Adds items to a sorted list, after the equal ones. A few items need only a binary search each.
pub(crate) fn insert<T>(sorted: &mut Vec<T>, mut items: Vec<T>, compare: impl Fn(&T, &T) -> Ordering) {
    const FEW: usize = 16;
    if items.len() > FEW {
        sorted.append(&mut items);
        return by(sorted, compare);
    }
    for item in items {
        sorted.insert(sorted.partition_point(|other| compare(other, &item).is_le()), item);
    }
}

/// For each position in the result, the position that its item has now.
fn sources(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut sources: Vec<usize> = (0..len).collect();
    sources.sort_by(|one, other| compare(*one, *other));
    sources
}

/// Follows each cycle of the permutation once. A position that is done becomes its own source.
fn arrange(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let (mut at, mut source) = (start, replace(&mut sources[start], start));
        while source != start {
            swap(at, source);
            (at, source) = (source, replace(&mut sources[source], source));
        }
    }
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    properties! {
        fn it_agrees_with_the_standard_stable_sort(items: Vec<u8>) -> bool {
            let (mut own, mut standard) = (items.clone(), items);
            by_key(&mut own, |item| item % 8);
            standard.sort_by_key(|item| item % 8);
            own == standard
        }

        fn insertion_agrees_with_the_standard_stable_sort(sorted: Vec<u8>, items: Vec<u8>) -> bool {
            [&items[..items.len().min(3)], &items].into_iter().all(|items| {
                let (mut own, mut standard) = (sorted.clone(), [&sorted, items].concat());
                own.sort_by_key(|item| item % 8);
                insert(&mut own, items.to_vec(), |one, other| (one % 8).cmp(&(other % 8)));
                standard.sort_by_key(|item| item % 8);
                own == standard
            })
        }
    }
}
