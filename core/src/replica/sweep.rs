//! Removes rows that have [expired](crate::row::expiry()).

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::boundary::Now;
use crate::derived::expiry::{self, Due};
use crate::id::Dot;
use crate::replica::errors::WriteError;
use crate::replica::space::Space;
use crate::row::expiry::is_expired;
use crate::row::{RowKey, WriteRows};
use crate::store::Store;

/// Most entries that one transaction removes, unless one row has more.
const ENTRIES: usize = 256;

impl<S: Store> Space<S> {
    /// Removes rows whose entries have all expired: by `until` if this device wrote them last, and otherwise by `for_others`, if given.
    ///
    /// It starts at `from`, or at the oldest row, and sets `from` to where the next call goes on.
    pub(crate) fn sweep(
        &mut self,
        now: Now,
        until: u64,
        for_others: Option<u64>,
        from: &mut Option<Due>,
    ) -> Result<(Vec<RowKey>, Option<Dot>), WriteError> {
        let (first, due) = (from.take(), &mut Vec::new());
        (*due, *from) = expiry::page(
            &self.overlay,
            first.as_ref().map_or((0, &[]), |(at, key)| (*at, key.as_bytes())),
            until,
        )?;
        let (mut rows, mut entries, device) = (BTreeSet::new(), 0, self.identity.device());
        for (at, key) in due.drain(..) {
            // The index lists a row once for each of its expiry times.
            if rows.contains(&key) {
                continue;
            }
            let row = self.overlay.row(&key)?;
            if entries + row.len() > ENTRIES && !rows.is_empty() {
                *from = Some((at, key));
                break;
            }
            let newest = row.iter().max_by_key(|entry| entry.rank());
            let until = newest.and_then(|newest| {
                if self.heads.is_of(&device, &newest.dot.replica) { Some(until) } else { for_others }
            });
            if until.is_some_and(|until| row.iter().all(|entry| is_expired(&key, entry, until))) {
                entries += row.len();
                rows.insert(key);
            }
        }
        let ((), dot) = self.without_undo(|space| {
            space.transact(now, |tx| rows.iter().try_for_each(|key| tx.remove(key.clone())))
        })?;
        Ok((rows.into_iter().collect(), dot))
    }
}
