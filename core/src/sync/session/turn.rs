//! A peer's turn to send a large part of its log. Peers that have the same changes take turns, so each change arrives once.

use alloc::vec::Vec;

use crate::boundary::Now;
use crate::id::Dot;
use crate::state::Heads;

/// A turn ends after this long without data.
const IDLE_MS: u64 = 5_000;
/// The longest wait for a turn. The peer that has the turn may be far slower, or may only want to block others.
const WAIT_MS: u64 = 45_000;

#[derive(Default)]
pub(crate) struct Turn {
    /// The heads in the preview that waits for its answer, sorted.
    asked: Vec<Dot>,
    /// The data frames of that preview. Their acknowledgement starts the turn.
    withheld: u64,
    waits_until: u64,
    /// The heads of the last turn. The next preview may arrive before they are durable.
    given: Vec<Dot>,
    idle_at: u64,
}

impl Turn {
    pub(in crate::sync) fn asked(&self) -> &[Dot] {
        &self.asked
    }

    pub(crate) const fn is_waiting(&self) -> bool {
        self.withheld > 0
    }

    /// Takes a frame without deltas. Returns whether its acknowledgement must wait.
    pub(in crate::sync) fn on_preview(&mut self, now: Now, heads: Vec<Dot>) -> bool {
        if !heads.is_empty() {
            (self.asked, self.waits_until) = (heads, now.mono_ms + WAIT_MS);
        } else if !self.is_waiting() {
            return false;
        }
        self.withheld += 1;
        true
    }

    /// The peer is sending, or may do so now. Returns the number of frames that were withheld.
    pub(in crate::sync) fn run(&mut self, now: Now) -> u64 {
        if self.is_waiting() {
            self.given = core::mem::take(&mut self.asked);
        }
        self.extend(now);
        core::mem::take(&mut self.withheld)
    }

    pub(crate) const fn extend(&mut self, now: Now) {
        self.idle_at = now.mono_ms + IDLE_MS;
    }

    /// Whether `heads` lack a change of the last turn.
    pub(crate) fn is_running(&self, heads: &Heads) -> bool {
        self.given.iter().any(|dot| !heads.contains(dot))
    }

    /// Until when this peer waits for another one. It does so only if both have changes of one replica that `heads` lack.
    pub(crate) fn waits_for(&self, other: &Self, heads: &Heads) -> Option<u64> {
        let is_shared = |given: &Dot| {
            let asked = self.asked.binary_search_by_key(&given.replica, |asked| asked.replica);
            !heads.contains(given) && asked.is_ok_and(|at| !heads.contains(&self.asked[at]))
        };
        other.given.iter().any(is_shared).then_some(self.waits_until.min(other.idle_at))
    }
}
