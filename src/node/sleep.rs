//! Decides when the spaces of a node [sleep](crate::Builder::awake), and wakes them for peers and for due work.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rejoin_core::SpaceId;
use rejoin_net::host::{Instant, sleep, wall_ms};
use rejoin_net::machine::{SPARE_FILES, open_files};
use rejoin_net::network::{Digest, Hint, Sleepers};

use super::catalog::Phase;
use super::{Inner, Node};

/// The shortest and the longest time between two checks of the awake spaces.
const CHECK_EVERY: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(1)];
/// Spaces that are awake for due work at a time.
const WORKING: usize = 64;
/// A space that works for longer no longer counts, so that it cannot hold up the others.
const WORK_TIME: Duration = Duration::from_secs(60);
/// Unused spaces beyond the limit. With more, a caller closes one before it wakes another.
const BURST: usize = 128;
/// How long a caller without a free file waits for an unused space to finish its work, and how often it looks.
const FINISH_TIME: Duration = Duration::from_secs(5);
const FINISH_CHECK: Duration = Duration::from_millis(2);

impl Node {
    /// Returns whether this node closes unused spaces: see [`Builder::awake`](crate::Builder::awake).
    pub fn sleeps(&self) -> bool {
        self.0.settings.disk.awake.is_some() && self.0.directory.is_some()
    }

    /// Returns whether spaces slept when this data directory was last served. It may then have too many to open them all.
    pub fn has_index(path: impl AsRef<std::path::Path>) -> bool {
        crate::place::Directory::index_in(path.as_ref()).exists()
    }

    pub(super) fn begin_sleeping(&self) {
        if !self.sleeps() {
            return;
        }
        if let Some(network) = &self.0.network {
            network.wake_on_demand(Arc::new(ForPeers(Arc::downgrade(&self.0))));
        }
        self.keep_peers_of_sleepers();
        let (node, pause) = (Arc::downgrade(&self.0), self.check_every());
        tokio::spawn(async move {
            loop {
                sleep(pause).await;
                let Some(node) = Node::borrowed(&node) else { return };
                // A panic was already reported, and the next round starts afresh.
                let _ = tokio::task::spawn_blocking(move || node.tend()).await;
            }
        });
    }

    fn check_every(&self) -> Duration {
        (self.0.settings.disk.sleep_after / 4).clamp(CHECK_EVERY[0], CHECK_EVERY[1])
    }

    /// The limit of unused spaces, and the burst beyond it. Together they take at most half of the open files.
    fn limits(&self) -> (usize, usize) {
        let files = open_files().map_or(u64::MAX, |files| files.saturating_sub(SPARE_FILES) / 4);
        let most = usize::try_from(files).unwrap_or(usize::MAX);
        (self.0.settings.disk.awake.unwrap_or(0).min(most), BURST.min(most))
    }

    fn tend(&self) {
        if self.is_dormant() {
            return;
        }
        let (mut unused, working) = self.check_uses();
        unused.sort_unstable();
        let excess = unused.len().saturating_sub(self.limits().0);
        for (rank, (last, id)) in unused.into_iter().enumerate() {
            let patience = if rank < excess { self.check_every() } else { self.0.settings.disk.sleep_after };
            if last.elapsed() >= patience {
                self.put_to_sleep(&id, last);
            }
        }
        for _ in working..WORKING.min(self.limits().1.max(1)) {
            let Some(id) = self.0.stores.catalog().take_work(wall_ms()) else { break };
            let _awake = self.wake_space(&id);
            if let Some(used) = self.0.stores.catalog().uses.get_mut(&id) {
                used.for_work = Some(Instant::now());
            }
        }
        // With this lock, `close` does not unlock the directory during the write.
        if let Ok(_turn) = self.0.opening.try_lock()
            && self.check_open().is_ok()
        {
            self.0.stores.compact_index();
        }
    }

    /// Returns the awake spaces that are not needed with their last use, and how many others are at due work.
    fn check_uses(&self) -> (Vec<(Instant, SpaceId)>, usize) {
        let awake: Vec<SpaceId> = self.0.stores.catalog().uses.keys().copied().collect();
        let (mut unused, mut working) = (Vec::new(), 0);
        for id in awake {
            let usage = self.unheld(&id).map(|space| (space.is_needed(), space.replica().usage().activity));
            let mut catalog = self.0.stores.catalog();
            let Some(used) = catalog.uses.get_mut(&id) else { continue };
            let (is_needed, activity) = usage.unwrap_or((true, used.activity));
            // A handle that only one check sees may be that of a status report, which is no use.
            if is_needed && used.was_needed || activity != used.activity {
                used.last = Instant::now();
            }
            (used.was_needed, used.activity) = (is_needed, activity);
            if is_needed {
                working += usize::from(used.for_work.is_some_and(|since| since.elapsed() < WORK_TIME));
            } else {
                unused.push((used.last, id));
            }
        }
        (unused, working)
    }

    /// Closes a space if callers wake spaces faster than the regular check closes them.
    pub(super) fn make_room(&self) {
        if self.sleeps() {
            self.limit_burst();
            self.free_a_file();
        }
    }

    /// If no file is free, closes an unused space. If all of them are still starting or saving, it waits for one.
    ///
    /// The wait has a limit, because the caller may block the only thread that could do that work.
    /// The limit counts from the last use of a space, so the next call does not wait again.
    fn free_a_file(&self) {
        let begin = Instant::now();
        while self.check_open_files().is_err() {
            let mut oldest: Vec<_> =
                self.0.stores.catalog().uses.iter().map(|(id, used)| (used.last, *id)).collect();
            oldest.retain(|(_, id)| self.unheld(id).is_some_and(|space| !space.stays_needed()));
            oldest.sort_unstable();
            if oldest.iter().any(|(last, id)| self.put_to_sleep(id, *last)) {
                continue;
            }
            if oldest.last().is_none_or(|(last, _)| begin.min(*last).elapsed() >= FINISH_TIME) {
                return;
            }
            #[expect(
                clippy::disallowed_methods,
                reason = "waking is a blocking call, and would fail otherwise"
            )]
            std::thread::sleep(FINISH_CHECK);
        }
    }

    fn limit_burst(&self) {
        let (limit, burst) = self.limits();
        let catalog = self.0.stores.catalog();
        if catalog.uses.len() <= limit + burst {
            return;
        }
        let unneeded = catalog.uses.iter().filter(|(_, used)| !used.was_needed);
        let mut oldest: Vec<_> = unneeded.map(|(id, used)| (used.last, *id)).collect();
        drop(catalog);
        let excess = oldest.len().saturating_sub(limit + burst);
        oldest.sort_unstable();
        for (last, id) in oldest.into_iter().take(excess) {
            if self.put_to_sleep(&id, last) {
                return;
            }
            if let Some(used) = self.0.stores.catalog().uses.get_mut(&id) {
                used.was_needed = true;
            }
        }
    }
}

/// What the network asks of the node. It is weak, because the node owns the network.
struct ForPeers(Weak<Inner>);

impl Sleepers for ForPeers {
    fn find(&self, hint: &Hint) -> Option<SpaceId> {
        self.0.upgrade()?.stores.catalog().hinted(hint)
    }

    fn ids(&self) -> Arc<[SpaceId]> {
        self.0.upgrade().map(|node| node.stores.catalog().ids()).unwrap_or_default()
    }

    fn wake(&self, space: &SpaceId) {
        let Some(node) = Node::borrowed(&self.0) else { return };
        let is_left =
            node.0.stores.catalog().slot(space).and_then(|slot| Some(slot.record.as_ref()?.is_left));
        if is_left != Some(true) {
            node.wake_space(space);
        }
    }

    fn digests(&self) -> Vec<(SpaceId, Digest)> {
        let Some(node) = self.0.upgrade() else { return Vec::new() };
        let catalog = node.stores.catalog();
        let digests = catalog.slots().filter_map(|(id, slot)| match &slot.record {
            Some(record) => (!record.is_left).then_some((*id, record.digest)),
            // It may fall asleep before its replica sees the peer. No space has this digest, so the peer asks.
            None => matches!(slot.phase, Phase::Awake | Phase::Moving).then_some((*id, Digest::default())),
        });
        digests.collect()
    }

    fn compare(&self, theirs: &[(Hint, Digest)]) -> bool {
        let Some(node) = self.0.upgrade() else { return false };
        let (mut catalog, mut shares) = (node.stores.catalog(), false);
        for (hint, digest) in theirs {
            let Some((id, slot)) = catalog.hinted(hint).and_then(|id| Some((id, catalog.slot(&id)?))) else {
                continue;
            };
            shares = true;
            let differs =
                slot.record.as_ref().is_none_or(|record| !record.is_left && record.digest != *digest);
            if differs {
                catalog.schedule(id, 0);
            }
        }
        shares
    }
}
