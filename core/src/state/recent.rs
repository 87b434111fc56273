//! The keys of the rows that changed last, so that a reader can update its copy without a scan.

use alloc::collections::VecDeque;
use core::sync::atomic::{AtomicBool, Ordering};

use crate::row::RowKey;

/// Two full transactions. A row that a peer replaces counts twice.
const CAPACITY: usize = 4 * crate::limits::DELTA_PUTS;

/// A bounded log of changed rows. It includes changes that are not durable yet, and rows that have expired.
#[derive(Debug, Default)]
pub struct RecentRows {
    /// Each key with the position after its last change. Typing changes one row many times, which takes one item.
    keys: VecDeque<(u64, RowKey)>,
    /// The position from which on the changes are known.
    start: u64,
    end: u64,
    /// Pages always keep keys. Other programs only count changes until this is set.
    is_enabled: AtomicBool,
}

/// A snapshot never changes, so it does not pay for a copy of the keys.
impl Clone for RecentRows {
    fn clone(&self) -> Self {
        Self { start: self.end, end: self.end, ..Self::default() }
    }
}

impl RecentRows {
    /// Keeps keys from now on.
    pub fn enable(&self) {
        self.is_enabled.store(true, Ordering::Relaxed);
    }

    /// The position after the newest change.
    pub const fn end(&self) -> u64 {
        self.end
    }

    /// The rows that changed from a position on. `None` if the log does not reach back: any row may have changed.
    pub fn since(&self, position: u64) -> Option<impl Iterator<Item = &RowKey>> {
        // Readers mostly ask for the newest few.
        let count = self.keys.iter().rev().take_while(|(end, _)| *end > position).count();
        let keys = self.keys.range(self.keys.len() - count..).map(|(_, key)| key);
        (self.start..=self.end).contains(&position).then_some(keys)
    }

    /// Whether no row but `key` has changed from a position on.
    #[inline]
    pub(crate) fn has_only(&self, position: u64, key: &RowKey) -> bool {
        // Neighbours have different keys, so the last two decide.
        let mut changed = self.keys.iter().rev().take_while(|(end, _)| *end > position);
        (self.start..=self.end).contains(&position)
            && changed.next().is_none_or(|(_, last)| last == key && changed.next().is_none())
    }

    #[inline]
    pub(crate) fn push(&mut self, key: &RowKey) {
        self.end += 1;
        if !*self.is_enabled.get_mut() && !cfg!(target_family = "wasm") {
            self.start = self.end;
        } else if let Some((end, _)) = self.keys.back_mut().filter(|(_, last)| last == key) {
            *end = self.end;
        } else {
            self.push_other(key);
        }
    }

    #[inline(never)]
    fn push_other(&mut self, key: &RowKey) {
        if self.keys.len() == CAPACITY {
            self.start = self.keys.pop_front().map_or(0, |(end, _)| end);
        }
        self.keys.push_back((self.end, key.clone()));
    }

    /// Records that any row may have changed.
    pub(crate) fn reset(&mut self) {
        self.end += 1;
        self.start = self.end;
        self.keys.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::{Kind, Object};

    #[test]
    fn a_reader_gets_all_changed_rows_or_none() {
        let row = |n: usize| Object::new(Kind::LWW_MAP, "m").unwrap().row(&n.to_be_bytes()).unwrap();
        let mut recent = RecentRows::default();
        recent.enable();
        (0..=CAPACITY).for_each(|n| recent.push(&row(n)));
        assert!(recent.since(0).is_none());
        assert!(recent.since(1).unwrap().cloned().eq((1..=CAPACITY).map(row)));
        let end = recent.end();
        assert_eq!(recent.since(end).unwrap().count(), 0);
        (0..=CAPACITY).for_each(|_| recent.push(&row(0)));
        assert!([end, end + 7].iter().all(|position| recent.since(*position).unwrap().eq([&row(0)])));
        assert!(recent.has_only(end, &row(0)) && !recent.has_only(end, &row(1)));
        assert!(!recent.has_only(end - 1, &row(0)) && !recent.has_only(0, &row(0)));
        recent.reset();
        assert!(!recent.has_only(end, &row(0)));
        assert!(recent.since(end).is_none());
    }
}
