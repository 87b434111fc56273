//! The settings and the task with which devices behind routers find each other.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rejoin_net::Multiaddr;
use rejoin_net::host::Task;

use super::{Builder, Inner, Node};
use crate::relayed::Finder;

/// The time between two rounds, and the spaces of one round.
const ROUND: Duration = Duration::from_secs(2);
const SPACES: usize = 64;

impl Builder {
    /// Sets whether this node uses the public relays that it has dialled, if it is behind a router. Devices in other networks
    /// can then reach it, and it dials the [relayed addresses](crate::Space::relayed_peers) of other devices.
    ///
    /// The default is `true` for a node with a data directory, unless it [announces](Self::announce) an address.
    #[must_use]
    pub fn through(mut self, through: bool) -> Self {
        self.disk.through = Some(through);
        self
    }

    /// Adds a relay to stay connected to, and to be reached through. It need not hold any space of this node.
    ///
    /// A named relay is used even if its address is private, and even if [`Self::through`] is off.
    #[must_use]
    pub fn through_relay(mut self, relay: Multiaddr) -> Self {
        self.network.relays.push(relay);
        self
    }

    pub(super) fn uses_public_relays(&self) -> bool {
        self.disk.through.unwrap_or(self.disk.path.is_some() && self.network.announce.is_empty())
    }
}

impl Node {
    /// Starts to publish this node's relayed addresses and to dial those of others, if it uses relays.
    pub(super) fn begin_reach(&self) {
        let settings = &self.0.settings;
        let uses_relays = settings.uses_public_relays() || !settings.network.relays.is_empty();
        if uses_relays && self.0.network.is_some() && settings.carried.is_none() {
            self.0.reach.get_or_init(|| Task::begin(rounds(Arc::downgrade(&self.0))));
        }
    }
}

async fn rounds(node: Weak<Inner>) {
    let (mut finder, mut next) = (Finder::default(), 0);
    loop {
        finder.run_for(ROUND).await;
        let Some(node) = Node::borrowed(&node) else { return };
        if node.is_dormant() {
            continue;
        }
        let ids: Vec<_> = node.spaces_lock().keys().skip(next).take(SPACES + 1).copied().collect();
        next = if ids.len() > SPACES { next + SPACES } else { 0 };
        // One at a time, because a space cannot fall asleep while it is held.
        for space in
            ids.iter().take(SPACES).filter_map(|id| node.spaces_lock().get(id)?.as_ref().ok().cloned())
        {
            // The status reports a failed store. A device that may not write has no row.
            let _ = space.publish_relayed();
            if node.0.settings.known_peers {
                let _ = finder.look(&space);
            }
        }
    }
}
