//! Rows with a time to live: the event when they expire, and their removal. See [`crate::row::expiry()`].

use alloc::vec::Vec;

use crate::boundary::{Event, Now, Output};
use crate::derived::expiry;
use crate::engine::machine::Engine;
use crate::engine::parts::expiring::Expiring;
use crate::id::Dot;
use crate::index::IndexSpec;
use crate::replica::WriteError;
use crate::row::RowKey;
use crate::store::{Store, StoreError};

/// What one sweep has done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Swept {
    /// The rows that were removed.
    pub rows: Vec<RowKey>,
    /// The last dot of that transaction; `None` if no row was removed.
    pub dot: Option<Dot>,
    /// More rows remain to be checked: call again.
    pub more: bool,
}

impl<S: Store> Engine<S> {
    /// Removes rows that expired at least [`crate::engine::Config::sweep_after_ms`] ago: those that this device wrote, and those of
    /// others if it [is a hub](crate::engine::Config::hub). Each call is one transaction of a few hundred rows,
    /// which cannot be undone.
    ///
    /// # Errors
    /// The store cannot be read. Nothing was removed.
    pub fn sweep(&mut self, now: Now) -> Result<Swept, WriteError> {
        self.tell_time(now);
        self.health()?;
        let until = now.wall_ms.checked_sub(self.config.sweep_after_ms);
        let Some(until) = until.filter(|_| self.space.permissions.may_write()) else {
            return Ok(Swept::default());
        };
        let (rows, dot) =
            self.space.sweep(now, until, self.sweeps_others_until(now), &mut self.expiring.sweep)?;
        Ok(Swept { rows, dot, more: self.expiring.sweep.is_some() })
    }

    /// A hub does not rely on its own clock alone. If that is fast, it would remove rows that other devices still show.
    fn sweeps_others_until(&self, now: Now) -> Option<u64> {
        let confirmed = self.space.wall.of_others(now.mono_ms).map_or(now.wall_ms, |at| at.min(now.wall_ms));
        self.config.hub.then(|| confirmed.saturating_sub(self.config.sweep_after_ms))
    }

    /// When the first row expires or has expired, in milliseconds since 1970. It is 0 while their index is being built.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn first_expiry(&self) -> Result<Option<u64>, StoreError> {
        self.expiry_after(0)
    }

    /// The same among the rows that are too young for a [sweep](Self::sweep) now.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn next_to_sweep(&self, now: Now) -> Result<Option<u64>, StoreError> {
        let own = now.wall_ms.saturating_sub(self.config.sweep_after_ms);
        self.expiry_after(self.sweeps_others_until(now).unwrap_or(own))
    }

    fn expiry_after(&self, time: u64) -> Result<Option<u64>, StoreError> {
        if expiry::is_complete(&self.space.overlay) {
            expiry::next(&self.space.overlay, time)
        } else {
            Ok(Some(0))
        }
    }

    /// The host is about to close. Work that can wait for the next start is not begun.
    pub const fn wind_down(&mut self) {
        self.expiring.gave_up = true;
    }

    /// Reports each expired row once, as a change. Builds the index if the store has none.
    pub(super) fn report_expired(&mut self) -> Result<(), StoreError> {
        let Some(list) = self.list_of_expiring() else { return Ok(()) };
        let now = self.now.wall_ms;
        let Expiring { reported, next, list: known, wake, stuck, .. } = &mut self.expiring;
        // After the clock is set back, rows show again, and their expiry is reported again.
        let since = reported.filter(|reported| *reported <= now).unwrap_or(now);
        if *known != Some(list) || *reported != Some(since) {
            *next = expiry::next(&self.space.overlay, since)?;
            (*known, *reported, *wake) = (Some(list), Some(since), None);
        }
        let mono = self.now.mono_ms;
        let Some(left) = next.map(|next| next.saturating_sub(now)).filter(|left| *left > 0) else {
            *wake = None;
            return if next.is_some() { self.emit_expired(since) } else { Ok(()) };
        };
        if wake.is_none_or(|wake| wake <= mono) {
            // Back off exponentially while the wall clock stands still.
            let times = if wake.is_some() && stuck.1 == now { stuck.0 + 1 } else { 0 };
            *stuck = (times, now);
            *wake = Some(mono.saturating_add(left.saturating_mul(1 << times.min(40))));
        }
        Ok(())
    }

    fn emit_expired(&mut self, since: u64) -> Result<(), StoreError> {
        let now = self.now.wall_ms;
        let (rows, more) = expiry::between(&self.space.overlay, since, now)?;
        rows.iter().for_each(|row| self.space.overlay.recent.push(row));
        if more {
            self.space.overlay.recent.reset();
        }
        // The next round looks up the next expiry.
        (self.expiring.reported, self.expiring.list) = (Some(now), None);
        self.out.push_back(Output::Event(Event::Changed { rows, more }));
        Ok(())
    }

    /// The version of the index, once it is complete.
    fn list_of_expiring(&mut self) -> Option<u64> {
        if expiry::is_complete(&self.space.overlay) {
            return Some(self.space.overlay.indexes.expiry_version);
        }
        // Build one step for each commit. No other work waits for the index.
        if self.space.is_idle() && !self.expiring.gave_up {
            self.expiring.gave_up = self.build_index(&IndexSpec::expiry()).is_err();
        }
        None
    }

    /// When to check for expired rows, in milliseconds of the monotonic clock.
    pub(super) const fn expires_at(&self) -> Option<u64> {
        self.expiring.wake
    }
}
