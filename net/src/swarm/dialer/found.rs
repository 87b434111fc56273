//! The addresses that were found on the local network.
//!
//! Discovery is unauthenticated, so only a few of them are dialled at a time. libp2p reports each address only once, however
//! long it is announced. So the others are kept as *spare* targets, and take turns with those that fail.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::{Multiaddr, PeerId};

use super::{Dialer, Target};
use crate::host::Instant;

/// The limits of what is dialled: peers, and addresses of each. A node has one address per transport and interface.
pub(super) const FOUND: usize = 64;
pub(super) const EACH: usize = 3;
const SPARE: usize = 1024;
/// The pause between two rounds of turns. It limits the rate of dials.
const ROUND: Duration = Duration::from_secs(2);

/// The positions of the found targets that are dialled, by peer.
type Dialled = BTreeMap<Option<PeerId>, Vec<usize>>;

impl Dialer {
    /// Adds an address, to be dialled after `wait`.
    pub(in crate::swarm) fn find(
        &mut self,
        address: Multiaddr,
        wait: Duration,
        is_connected: impl Fn(&PeerId) -> bool,
    ) {
        if let Some(known) = self.targets.iter_mut().find(|target| target.address == address) {
            known.is_announced = true;
            return;
        }
        self.targets.push(Target { spare_since: Some(Instant::now()), ..Target::new(address, wait, true) });
        self.give_turn(self.targets.len() - 1, &mut self.dialled(), is_connected);
        let mut excess = self.spare().count().saturating_sub(SPARE);
        self.targets.retain(|target| {
            let is_dropped = excess > 0 && target.is_spare();
            excess -= usize::from(is_dropped);
            !is_dropped
        });
        self.next_round.get_or_insert(Instant::now() + ROUND);
    }

    /// Removes an address that is no longer announced.
    pub(in crate::swarm) fn lose(&mut self, address: &Multiaddr) {
        self.targets.retain_mut(|target| {
            target.is_announced &= target.address != *address;
            !target.found || target.is_announced
        });
    }

    /// Gives turns to spare targets, if a round is due. The newest untried ones come first, then those that have waited longest.
    pub(in crate::swarm) fn rotate(&mut self, is_connected: impl Fn(&PeerId) -> bool) {
        if self.next_round.take_if(|due| *due <= Instant::now()).is_none() {
            return;
        }
        let mut spare: Vec<usize> = self.spare().rev().collect();
        self.next_round = (!spare.is_empty()).then(|| Instant::now() + ROUND);
        spare
            .retain(|at| !self.targets[*at].is_up(&is_connected) && self.targets[*at].next <= Instant::now());
        spare.sort_by_key(|at| self.targets[*at].spare_since.filter(|_| self.targets[*at].failures > 0));
        let mut dialled = self.dialled();
        spare.into_iter().for_each(|at| self.give_turn(at, &mut dialled, &is_connected));
    }

    fn spare(&self) -> impl DoubleEndedIterator<Item = usize> {
        (0..self.targets.len()).filter(|at| self.targets[*at].is_spare())
    }

    fn dialled(&self) -> Dialled {
        let mut dialled = Dialled::new();
        for (at, target) in self.targets.iter().enumerate().filter(|(_, it)| it.found && !it.is_spare()) {
            dialled.entry(target.peer).or_default().push(at);
        }
        dialled
    }

    /// Gives a spare target a free place, or that of the target with the most failures. A new peer replaces a whole peer.
    fn give_turn(&mut self, at: usize, dialled: &mut Dialled, is_connected: impl Fn(&PeerId) -> bool) {
        let peer = self.targets[at].peer;
        let own = dialled.get(&peer).map(Vec::len);
        if own.map_or(dialled.len() >= FOUND, |own| own >= EACH) {
            let rivals =
                dialled.iter().filter(|(of, _)| own.is_none() || **of == peer).flat_map(|(_, all)| all);
            let rivals = rivals.map(|at| (*at, &self.targets[*at]));
            let failing = rivals.filter(|(_, it)| it.failures > 0 && !it.is_up(&is_connected));
            let Some((worst, target)) = failing.max_by_key(|(_, it)| it.failures) else { return };
            for at in
                dialled.entry(target.peer).or_default().extract_if(.., |at| own.is_none() || *at == worst)
            {
                let replaced = &mut self.targets[at];
                (replaced.spare_since, replaced.failures) = (Some(Instant::now()), replaced.failures.max(1));
            }
            dialled.retain(|_, all| !all.is_empty());
        }
        dialled.entry(peer).or_default().push(at);
        (self.targets[at].spare_since, self.targets[at].failures) = (None, 0);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use libp2p::swarm::DialError;
    use tokio::time::advance;

    use super::super::tests::announced;
    use super::*;

    fn dialer_of(all: &[Multiaddr]) -> Dialer {
        let mut dialer = Dialer::default();
        all.iter().for_each(|address| dialer.find(address.clone(), Duration::ZERO, |_| true));
        dialer
    }

    /// Waits for a round, and returns its dials. They all fail.
    async fn round(dialer: &mut Dialer) -> Vec<Multiaddr> {
        advance(ROUND).await;
        dialer.rotate(|_| false);
        let due = dialer.take_due(|_| false);
        due.iter().for_each(|address| dialer.on_refused(address, &DialError::Aborted, "refused"));
        due
    }

    /// Regression: the addresses that a connected peer got in a second network were never dialled.
    #[tokio::test(start_paused = true)]
    async fn the_addresses_of_a_peer_take_turns_and_the_newest_spare_ones_are_first() {
        let all = announced(1, 3 * EACH);
        let mut dialer = dialer_of(&all);
        for network in [0, 2, 1, 0, 2, 1] {
            assert_eq!(round(&mut dialer).await, all[network * EACH..][..EACH]);
        }
        dialer.on_full(&dialer.targets[0].peer.expect("it is named"), "full", 10 * ROUND);
        assert_eq!(round(&mut dialer).await, [], "a turn does not end the pause");
        all[..2 * EACH].iter().for_each(|address| dialer.lose(address));
        advance(15 * ROUND).await;
        assert_eq!(round(&mut dialer).await, all[2 * EACH..]);
        round(&mut dialer).await;
        assert_eq!(dialer.due(|_| true), None, "the rounds end with the last spare target");
    }

    #[tokio::test(start_paused = true)]
    async fn a_crowd_is_dialled_in_turns_within_the_limits() {
        let mut dialer = dialer_of(&announced(500, EACH));
        let mut left: BTreeSet<_> = dialer.targets.iter().map(|target| target.address.clone()).collect();
        assert_eq!(left.len(), FOUND * EACH + SPARE);
        for _ in 0..left.len().div_ceil(FOUND * EACH) {
            let due = round(&mut dialer).await;
            assert!(due.len() <= FOUND * EACH && dialer.dialled().len() <= FOUND);
            left.retain(|address| !due.contains(address));
        }
        assert_eq!(left, BTreeSet::new());
    }
}
