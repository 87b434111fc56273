//! What a hub knows of the copies of its spaces, and which spaces need work. It does no IO, and nothing of it is stored.
//!
//! A copy that was found equal is not compared again until the root changes here, or the other hub's epoch does. So a hub
//! that comes back is compared once, and a quiet fleet sends almost nothing.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use rejoin::DeviceKey;
use rejoin::core::SpaceId;
use rejoin::core::id::Root;
use rejoin::core::resilience::Backoff;

use super::Timing;
use crate::directory::Layout;
use crate::placement::Place;
use crate::protocol::{BATCH, Compared, Copy, Report};
use crate::rule::Wanted;

/// Copies that differ get this many looks to sync by themselves.
const PATIENT_LOOKS: u32 = 3;
/// Failures in a row after which a space shows in the report.
const TROUBLE_AFTER: u32 = 3;

/// The last answer of one holder about one space.
#[derive(Clone, Copy, Default)]
struct Finding {
    copy: Option<Copy>,
    is_current: bool,
}

struct Entry {
    root: Root,
    holders: Vec<DeviceKey>,
    /// One for each holder. That of this hub is not used.
    findings: Vec<Finding>,
    /// The command or app that has added the space may still be using it here.
    stays_until: Duration,
    changed: Duration,
    /// Since when a holder's copy has differed.
    differs_since: Option<Duration>,
    is_busy: bool,
    failures: u32,
    retry: Duration,
}

/// Another hub. One that was not asked yet is not listed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Other {
    Down,
    Up { epoch: u64 },
}

/// What to do about one space.
pub(super) struct Job {
    pub(super) space: SpaceId,
    /// The other holders that answer.
    pub(super) holders: Vec<DeviceKey>,
    /// The space is being written, so equal roots are rare.
    pub(super) is_changing: bool,
    /// Whether to try to drop the copy.
    pub(super) drops: bool,
}

pub(super) struct Ledger {
    own: DeviceKey,
    timing: Timing,
    layout: Arc<Layout>,
    entries: HashMap<SpaceId, Entry>,
    others: HashMap<DeviceKey, Other>,
    trouble: Option<(SpaceId, String)>,
    dropped: u64,
}

impl Ledger {
    pub(super) fn new(own: DeviceKey, timing: Timing, layout: Arc<Layout>) -> Self {
        Self {
            own,
            timing,
            layout,
            entries: HashMap::new(),
            others: HashMap::new(),
            trouble: None,
            dropped: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn on_layout(&mut self, layout: Arc<Layout>) {
        for (space, entry) in &mut self.entries {
            entry.holders = layout.placement().holders(&Place::of(space));
            entry.findings = vec![Finding::default(); entry.holders.len()];
            (entry.failures, entry.retry) = (0, Duration::ZERO);
        }
        (self.layout, self.trouble) = (layout, None);
    }

    /// Takes the roots of all spaces. Returns whether a space has gone that this hub did not drop.
    pub(super) fn on_scan(&mut self, now: Duration, roots: &HashMap<SpaceId, Root>) -> bool {
        let before = self.entries.len();
        self.entries.retain(|space, entry| entry.is_busy || roots.contains_key(space));
        let has_lost = self.entries.len() < before;
        for (space, root) in roots {
            let entry = self.entries.entry(*space).or_insert_with(|| {
                let holders = self.layout.placement().holders(&Place::of(space));
                Entry {
                    root: *root,
                    findings: vec![Finding::default(); holders.len()],
                    stays_until: if holders.contains(&self.own) { now } else { now + self.timing.linger },
                    holders,
                    changed: Duration::ZERO,
                    differs_since: None,
                    is_busy: false,
                    failures: 0,
                    retry: Duration::ZERO,
                }
            });
            if entry.root != *root {
                (entry.root, entry.changed) = (*root, now);
                entry.doubt();
            }
        }
        has_lost
    }

    /// Compares all spaces again.
    pub(super) fn doubt_all(&mut self) {
        self.entries.values_mut().for_each(Entry::doubt);
    }

    /// The next spaces to compare with a hub.
    pub(super) fn to_compare(&self, hub: &DeviceKey) -> Vec<(SpaceId, Root)> {
        if self.others.get(hub) == Some(&Other::Down) {
            return Vec::new();
        }
        let is_open = |entry: &Entry| entry.at(hub).is_some_and(|at| !entry.findings[at].is_current);
        let open = self.entries.iter().filter(|(_, entry)| is_open(entry));
        open.map(|(space, entry)| (*space, entry.root)).take(BATCH).collect()
    }

    pub(super) fn on_silence(&mut self, hub: DeviceKey) {
        self.others.insert(hub, Other::Down);
    }

    pub(super) fn on_compared(&mut self, hub: DeviceKey, asked: &[(SpaceId, Root)], answer: &Compared) {
        let now = Other::Up { epoch: answer.epoch };
        if self.others.insert(hub, now) != Some(now) {
            for entry in self.entries.values_mut() {
                if let Some(at) = entry.at(&hub) {
                    (entry.findings[at].is_current, entry.retry) = (false, Duration::ZERO);
                }
            }
        }
        for ((space, root), copy) in asked.iter().zip(answer.copies.iter()) {
            if let Some(entry) = self.entries.get_mut(space)
                && let Some(at) = entry.at(&hub)
            {
                entry.findings[at] = Finding { copy: Some(*copy), is_current: entry.root == *root };
            }
        }
    }

    /// The spaces that need work now.
    pub(super) fn due(&mut self, now: Duration) -> Vec<Job> {
        let (patience, mut jobs) = (self.timing.look * PATIENT_LOOKS, Vec::new());
        let is_up = |hub: &DeviceKey| matches!(self.others.get(hub), Some(Other::Up { .. }));
        for (space, entry) in
            self.entries.iter_mut().filter(|(_, entry)| !entry.is_busy && entry.retry <= now)
        {
            let found = |copy| entry.found().any(|(hub, finding)| is_up(hub) && finding.copy == Some(copy));
            let (is_missing, differs) = (found(Copy::Missing), found(Copy::Different));
            entry.differs_since = differs.then(|| entry.differs_since.unwrap_or(now));
            let wanted = Wanted { own: self.own, holders: &entry.holders, copies: self.layout.copies() };
            let drops =
                now >= entry.stays_until && wanted.allows_drop().is_ok() && entry.holders.iter().all(is_up);
            if drops || is_missing || entry.differs_since.is_some_and(|since| now >= since + patience) {
                let holders = entry.holders.iter().copied().filter(is_up).collect();
                jobs.push(Job { space: *space, holders, is_changing: now < entry.changed + patience, drops });
            }
        }
        jobs
    }

    /// Returns whether the job may begin.
    pub(super) fn on_begin(&mut self, space: &SpaceId) -> bool {
        self.entries.get_mut(space).is_some_and(|entry| !std::mem::replace(&mut entry.is_busy, true))
    }

    /// `outcome` says whether the copy was dropped.
    pub(super) fn on_end(&mut self, now: Duration, space: SpaceId, outcome: Result<bool, String>, draw: u64) {
        let Some(entry) = self.entries.get_mut(&space) else { return };
        (entry.is_busy, entry.differs_since) = (false, None);
        entry.doubt();
        entry.failures = if outcome.is_ok() { 0 } else { entry.failures.saturating_add(1) };
        // The next comparison comes first.
        let pauses = Backoff::new(self.timing.look, self.timing.look * 60);
        entry.retry = now + self.timing.look + pauses.pause(entry.failures, draw);
        match outcome {
            Err(why) if entry.failures >= TROUBLE_AFTER => self.trouble = Some((space, why)),
            Ok(true) => {
                self.entries.remove(&space);
                self.dropped += 1;
            }
            _ => {}
        }
    }

    pub(super) fn report(&self) -> Report {
        let (spaces, layout) = (self.entries.len() as u64, self.layout.digest());
        let mut report = Report { spaces, layout, dropped: self.dropped, ..Report::default() };
        let is_down = |hub: &DeviceKey| self.others.get(hub) == Some(&Other::Down);
        for (space, entry) in &self.entries {
            let present =
                || entry.found().filter(|(hub, it)| !is_down(hub) && it.copy != Some(Copy::Missing));
            if present().next().is_none_or(|(first, _)| *first == self.own) {
                report.missing += self.layout.copies().saturating_sub(present().count()) as u64;
            }
            let mut others = entry.found().filter(|(hub, _)| **hub != self.own && !is_down(hub));
            let is_syncing = others.any(|(_, it)| !it.is_current || it.copy != Some(Copy::Equal));
            let is_surplus = entry.at(&self.own).is_none();
            report.syncing += u64::from(is_syncing);
            report.surplus += u64::from(is_surplus);
            if let Some((_, why)) = self.trouble.as_ref().filter(|(of, _)| of == space)
                && entry.failures > 0
                && (is_syncing || is_surplus)
            {
                report.trouble = Some(format!("space {space:?}: {why}"));
            }
        }
        report
    }
}

impl Entry {
    fn at(&self, hub: &DeviceKey) -> Option<usize> {
        self.holders.iter().position(|holder| holder == hub)
    }

    fn found(&self) -> impl Iterator<Item = (&DeviceKey, &Finding)> {
        self.holders.iter().zip(&self.findings)
    }

    fn doubt(&mut self) {
        self.findings.iter_mut().for_each(|finding| finding.is_current = false);
    }
}
