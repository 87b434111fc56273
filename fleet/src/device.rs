//! What a device does about a fleet: it finds the holders of its spaces, and admits the hubs to a closed space.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use futures::{StreamExt as _, stream};
use rejoin::core::SpaceId;
use rejoin::net::network::address::peer_of;
use rejoin::net::network::calls::CallError;
use rejoin::{Multiaddr, Node, Peer, PeerId, Role, Space};
use tokio::time::timeout;
use tracing::debug;

use crate::directory::Hub;
use crate::error::{Error, Result};
use crate::hub::admit_hubs;
use crate::placement::Place;
use crate::protocol::{Link, PATIENCE, Request};

const LOOK: Duration = Duration::from_millis(500);
/// A look visits every peer of every open space. The pause after it is this many times as long, from [`LOOK`] up to [`RETRY`].
const PAUSE_PER_LOOK: u32 = 100;
/// The longest pause while a holder does not serve a space.
const RETRY: Duration = Duration::from_secs(60);
/// The pause while all holders serve a space, and after a peer has answered that it is no hub.
const REST: Duration = Duration::from_secs(600);
/// The addresses that a space keeps: those of its holders, and then earlier ones.
const KNOWN: usize = 32;
/// Spaces that a device asks about at a time.
const AT_ONCE: usize = 16;
/// How long a device waits for a new holder. The sync goes on after that.
const GREETING: Duration = Duration::from_secs(1);

/// Asks the hub at an address for the holders of a space, and stores their addresses with the space.
///
/// The node stays connected to them from then on, and its tickets name them.
pub async fn locate(node: &Node, space: &Space, hub: &Multiaddr) -> Result<Vec<Hub>> {
    let holders = Link::at(node, hub).await?.hubs(&Request::Where(Place::of(&space.id()))).await?;
    // A ticket has room for four addresses, so one of each holder comes first.
    let nth = |number| holders.iter().filter_map(move |hub| hub.addresses.get(number).cloned());
    let mut addresses: Vec<Multiaddr> = (0..crate::directory::ADDRESSES).flat_map(nth).collect();
    let before = space.known_peers()?;
    for address in &before {
        let is_same = |known: &Multiaddr| known.starts_with(address);
        if !addresses.iter().any(is_same) {
            addresses.push(address.clone());
        }
    }
    addresses.truncate(KNOWN);
    if addresses != before {
        node.set_known_peers(space, addresses).await?;
    }
    Ok(holders)
}

/// Makes all hubs of a fleet members of a closed space, and returns those that are new. This device must be an admin.
///
/// Hubs that are admins admit later hubs themselves. With [`Role::Write`], call this again after a hub was added.
pub async fn admit(node: &Node, space: &Space, hub: &Multiaddr, role: Role) -> Result<Vec<Hub>> {
    if role == Role::Read {
        let why = "a reader cannot hand a large space to another hub: choose the role `write` or `admin`";
        return Err(Error::Invalid(why.into()));
    }
    if !space.is_closed() {
        return Err(rejoin::Error::NotClosed(space.name().into()).into());
    }
    let hubs = Link::at(node, hub).await?.hubs(&Request::Hubs).await?;
    let new = admit_hubs(space, hubs.iter(), role).await?;
    locate(node, space, hub).await?;
    // Any hub may have the space, and needs the new records.
    let tell = async |hub: &Hub| Ok::<_, Error>(node.sync(space, &Link::to(node, hub).await?.address).await?);
    let told = join_all(hubs.iter().map(|hub| timeout(PATIENCE, tell(hub)))).await;
    debug!(?told, "the hubs were admitted");
    Ok(new)
}

/// When to ask about one space.
struct Trail {
    holders: Vec<PeerId>,
    asked: Instant,
    pause: Duration,
    turns: usize,
    /// The connected peers at that time, each with whether it served the space.
    peers: Vec<(PeerId, bool)>,
}

/// Keeps the open spaces of a device connected to their holders, until the future is dropped.
///
/// It asks a peer of a ticket once it is connected, and any peer that has stopped serving a space. A node that is no hub
/// is asked once in ten minutes.
pub async fn follow(node: &Node) -> ! {
    let (mut trails, mut no_hubs) = (HashMap::<SpaceId, Trail>::new(), HashMap::<PeerId, Instant>::new());
    let mut previous_look = Duration::ZERO;
    loop {
        no_hubs.retain(|_, at| at.elapsed() < REST);
        let (mut before, mut due, begun) = (std::mem::take(&mut trails), Vec::new(), Instant::now());
        for space in node.open_spaces() {
            let Ok(mut peers) = space.summary().map(|summary| summary.peers) else { continue };
            peers.retain(|peer| peer.online && !no_hubs.contains_key(&peer.peer));
            let mut trail = before.remove(&space.id()).unwrap_or_else(Trail::new);
            if trail.is_due(&peers) {
                due.extend(
                    guide(&space, &peers, &trail).map(|(peer, address)| (space.clone(), peer, address)),
                );
            }
            trails.insert(space.id(), trail);
        }
        // The shorter of two looks counts, so that one stall of the process does not cause a long pause.
        let look = begun.elapsed();
        let pause = (look.min(previous_look) * PAUSE_PER_LOOK).clamp(LOOK, RETRY);
        previous_look = look;
        let asked = due.into_iter().map(|(space, peer, address)| ask(node, space, peer, address));
        let mut answers = stream::iter(asked.collect::<Vec<_>>()).buffer_unordered(AT_ONCE);
        while let Some((space, peer, outcome)) = answers.next().await {
            match (outcome, trails.get_mut(&space)) {
                (Ok(holders), Some(trail)) => trail.holders = holders,
                (Err(Error::Call { error: CallError::NotServed, .. }), _) => {
                    no_hubs.insert(peer, Instant::now());
                }
                (outcome, _) => debug!(?space, ?outcome, "the holders are not known"),
            }
        }
        tokio::time::sleep(pause).await;
    }
}

fn serves(peer: &Peer) -> bool {
    peer.online && peer.parted.is_none() && peer.proven_at.is_some()
}

impl Trail {
    fn new() -> Self {
        Self { holders: Vec::new(), asked: Instant::now(), pause: LOOK, turns: 0, peers: Vec::new() }
    }

    /// Whether to ask now. If so, the next pause begins.
    fn is_due(&mut self, peers: &[Peer]) -> bool {
        let now: Vec<_> = peers.iter().map(|peer| (peer.peer, serves(peer))).collect();
        let is_served =
            !self.holders.is_empty() && self.holders.iter().all(|holder| now.contains(&(*holder, true)));
        if std::mem::replace(&mut self.peers, now) != self.peers {
            self.pause = Duration::ZERO;
        }
        let is_due = !peers.is_empty() && self.asked.elapsed() >= if is_served { REST } else { self.pause };
        if is_due {
            (self.asked, self.pause) = (Instant::now(), (self.pause * 2).clamp(LOOK, RETRY));
            self.turns += 1;
        }
        is_due
    }
}

/// Chooses the peer to ask. A stranger is never asked, because the device dials what the answer names.
fn guide(space: &Space, peers: &[Peer], trail: &Trail) -> Option<(PeerId, Multiaddr)> {
    let known = space.known_peers().ok()?;
    let with_id = |peer: &Peer| {
        let address = peer.address.clone()?.with_p2p(peer.peer).ok()?;
        let is_known = known.iter().any(|it| address.starts_with(it) || peer_of(it) == Some(peer.peer));
        (is_known || (peer.proven_at.is_some() && peer.parted.is_some())).then_some((peer.peer, address))
    };
    let mut guides: Vec<_> = peers.iter().filter_map(with_id).collect();
    // They take turns, so that one with an old directory does not mislead the device for long.
    trail.turns.checked_rem(guides.len()).map(|at| guides.swap_remove(at))
}

async fn ask(
    node: &Node,
    space: Space,
    peer: PeerId,
    address: Multiaddr,
) -> (SpaceId, PeerId, Result<Vec<PeerId>>) {
    let find = async {
        let (holders, peers) = (locate(node, &space, &address).await?, space.summary()?.peers);
        // The next stream to a hub that once turned this device away may be half a minute off.
        let has_refused =
            |hub: &&Hub| peers.iter().any(|it| it.peer == hub.peer && it.online && it.parted.is_some());
        let greet = holders.iter().filter(has_refused).filter_map(|hub| hub.addresses.first());
        join_all(greet.map(|address| timeout(GREETING, node.sync(&space, address))).collect::<Vec<_>>())
            .await;
        Ok(holders.iter().map(|hub| hub.peer).collect())
    };
    (space.id(), peer, find.await)
}
