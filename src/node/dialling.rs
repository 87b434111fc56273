//! Which addresses of its spaces a native node keeps dialling.

use std::cmp::Reverse;
use std::collections::HashMap;

use super::Node;
use super::catalog::Phase;
use crate::Multiaddr;

/// Addresses of sleeping spaces that are dialled at the start. The network dials 256 at a time, so the rest is for awake spaces.
const DIALLED: usize = 128;

impl Node {
    /// Stays connected to the addresses that most sleeping spaces have from their tickets.
    pub(super) fn keep_peers_of_sleepers(&self) {
        let keeps = self.sleeps() && self.0.settings.known_peers && !self.is_dormant();
        let Some(network) = self.0.network.as_ref().filter(|_| keeps) else { return };
        let (catalog, mut counts) = (self.0.stores.catalog(), HashMap::<&str, usize>::new());
        let records = catalog.records().filter(|(_, record)| !record.is_left);
        for address in records.flat_map(|(_, record)| record.peers.split_whitespace()) {
            *counts.entry(address).or_default() += 1;
        }
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_unstable_by_key(|(address, count)| (Reverse(*count), *address));
        let addresses = counts.iter().filter_map(|(address, _)| address.parse().ok());
        addresses.take(DIALLED).for_each(|address| network.keep(address));
    }

    /// Stops dialling the former addresses of a space, except those that a setting or a space still names.
    pub(super) fn release(&self, mut addresses: Vec<Multiaddr>) {
        let keeps = self.0.settings.known_peers && !self.is_dormant();
        let Some(network) = self.0.network.as_ref().filter(|_| keeps) else { return };
        let configured = &self.0.settings.network;
        addresses
            .retain(|address| !configured.peers.contains(address) && !configured.relays.contains(address));
        for address in addresses.into_iter().filter(|address| !self.is_named(address)) {
            network.release(address.clone());
            // A concurrent `join` may have added this address after the first check.
            if self.is_named(&address) {
                network.keep(address);
            }
        }
    }

    /// Whether a space that syncs, awake or asleep, may have this address.
    fn is_named(&self, address: &Multiaddr) -> bool {
        let mut awake = self.open_spaces().into_iter().filter(|space| space.0.network.is_some());
        if awake.any(|space| space.known_peers().map_or(true, |peers| peers.contains(address))) {
            return true;
        }
        let (catalog, text) = (self.0.stores.catalog(), address.to_string());
        catalog.slots().any(|(_, slot)| match &slot.record {
            Some(record) => !record.is_left && record.peers.split_whitespace().any(|other| other == text),
            // The addresses of a space that is falling asleep are not recorded yet.
            None => slot.phase == Phase::Moving,
        })
    }
}
