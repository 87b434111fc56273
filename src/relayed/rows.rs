//! Reads the rows of other devices, and writes that of this one.

use std::ops::ControlFlow;
use std::time::{Duration, SystemTime};

use rejoin_core::Value;
use rejoin_core::crdt::{Keys, LwwMapView};
use rejoin_core::value::from_value;
use rejoin_net::network::address::{is_public, peer_of, relay_of};
use rejoin_net::{Multiaddr, PeerId};

use super::PATH;
use crate::{Result, Space};

/// The time to live of a row. It is renewed after half of that.
const LIVES: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// Addresses in one row, and rows that are read.
const ADDRESSES: usize = 4;
const ROWS: usize = 256;

impl Space {
    /// Returns up to 256 other devices of this space that can be reached through relays, each with its addresses.
    ///
    /// Any writer can store addresses. So this leaves out those of private networks, unless this node uses that relay too.
    pub fn relayed_peers(&self) -> Result<Vec<(PeerId, Vec<Multiaddr>)>> {
        let (view, mut rows) = (LwwMapView::at(PATH)?, Vec::new());
        self.read(|reader| {
            view.visit(reader, &Keys::All, |key, value| {
                rows.push((key.as_str().and_then(|peer| peer.parse().ok()), addresses_in(value)));
                if rows.len() < ROWS { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })
        })?;
        let (own, local) = (self.own_relayed(), self.replica().peer());
        let is_usable = |relay: Multiaddr| {
            let is_own = own.iter().any(|own| relay_of(own).as_ref() == Some(&relay));
            (is_own || is_public(&relay)) && peer_of(&relay).is_some_and(|relay| relay != local)
        };
        let usable = |(peer, mut addresses): (Option<PeerId>, Vec<Multiaddr>)| {
            addresses.retain(|address| peer_of(address) == peer && relay_of(address).is_some_and(is_usable));
            Some((peer?, addresses)).filter(|(peer, addresses)| *peer != local && !addresses.is_empty())
        };
        Ok(rows.into_iter().filter_map(usable).collect())
    }

    /// This node's first address at each of its relays.
    fn own_relayed(&self) -> Vec<Multiaddr> {
        let mut all = self.0.network.as_ref().map(|it| it.listening().borrow().clone()).unwrap_or_default();
        let mut relays = std::collections::BTreeSet::new();
        all.retain(|address| relay_of(address).is_some_and(|relay| relays.insert(peer_of(&relay))));
        all
    }

    /// Stores this node's relayed addresses, if its row lacks one or is old.
    ///
    /// A device that has never written stays out, because a first write adds it to the version vector for ever. Without a
    /// peer in sync the row would reach no other device, and would count as an unsynced change.
    pub(crate) fn publish_relayed(&self) -> Result<()> {
        let mut own = self.own_relayed();
        own.truncate(ADDRESSES);
        if own.is_empty() || self.author()?.is_none() {
            return Ok(());
        }
        let (map, key) = (self.map::<String, Value>(PATH), self.replica().peer().to_string());
        let is_fresh = map.expires(&key)?.is_some_and(|at| at > SystemTime::now() + LIVES / 2);
        let stored = map.get(&key)?.filter(|_| is_fresh).map(addresses_in).unwrap_or_default();
        let is_stored = own.iter().all(|address| stored.contains(address));
        if is_stored || !self.summary()?.peers.iter().any(|peer| peer.online && peer.proven_at.is_some()) {
            return Ok(());
        }
        // Earlier addresses stay until the renewal, so a relay that comes and goes causes no writes.
        let earlier = stored.iter().filter(|address| !own.contains(address));
        let texts: Vec<String> = own.iter().chain(earlier).take(ADDRESSES).map(ToString::to_string).collect();
        let written = self.work(|batch| {
            batch.put_for(&self.map(PATH), key, texts, LIVES);
            Ok(())
        });
        written.detach()
    }
}

/// The addresses of a row. What does not parse is left out.
fn addresses_in(value: Value) -> Vec<Multiaddr> {
    let texts: Vec<String> = from_value(value).unwrap_or_default();
    texts.iter().take(ADDRESSES).filter_map(|text| text.parse().ok()).collect()
}
