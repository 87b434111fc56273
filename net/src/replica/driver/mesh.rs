//! Gossip on sync streams, at a constant cost for each receiver. This file decides what to send, and does no IO.
//!
//! Each device tells its neighbours who its other neighbours are. A publisher sends a message to all of them. A receiver
//! forwards it only to devices that the sender is not connected with, so in a full mesh nothing is forwarded.
//!
//! Each receiver sends the publisher a receipt with its root. The publisher then reports who has the same root, which spares
//! all other pairs their hellos. Wrong or stale lists only cost time: anti-entropy finds what gossip misses.

use std::time::Duration;

use litemap::LiteMap;
use rejoin_core::codec::{self, BoundedBytes, BoundedVec};
use rejoin_core::engine::SessionId;
use rejoin_core::id::Root;
use rejoin_core::limits::GOSSIP_BYTES;
use serde::{Deserialize, Serialize};

use crate::PeerId;
use crate::host::Instant;
use crate::wire::MESH;

/// Neighbours that a list names. A hub with more lists those with the lowest tags.
const LISTED: usize = 256;
/// How many of the devices between a sender and a receiver forward a message.
const FORWARDERS: usize = 2;
/// With more neighbours, the engine is not told which of them are connected. It then uses gossip anyway.
const FEW: usize = 16;
/// How long changes of the list are gathered.
const LIST_DELAY: Duration = Duration::from_millis(300);
/// How long a report waits for missing receipts. It must arrive within a second, when the first routine hellos are due.
const REPORT_DELAY: Duration = Duration::from_millis(400);
/// How long after publishing a change a device reports.
const REPORTS_FOR: Duration = Duration::from_secs(5);

/// The last bytes of a peer id. Two neighbours with one tag delay a message until the next hello.
type Tag = [u8; 4];
type Tags = BoundedVec<Tag, LISTED>;

fn tag(peer: &PeerId) -> Tag {
    peer.to_bytes().last_chunk().copied().unwrap_or_default()
}

/// Follows the byte [`MESH`]. Messages of an unknown kind are ignored. `joining.rs` has the kinds 4 and 5, and `wire.rs` has 6.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Message {
    /// The peers to which the sender sends its gossip, sorted.
    Neighbours(Tags),
    /// A change that the sender holds durably. It wants a receipt.
    Published(BoundedBytes<GOSSIP_BYTES>),
    /// Any other message of the engine's gossip.
    Gossip(BoundedBytes<GOSSIP_BYTES>),
    /// The sender has this root. With `except`, so do all other neighbours in its last list.
    InSync { root: [u8; 32], except: Option<Tags> },
}

impl Message {
    pub(super) fn frame(&self) -> Vec<u8> {
        [&[MESH], &codec::encode(self)[..]].concat()
    }
}

/// Whether a frame is a [`Message::Published`] or a [`Message::Gossip`].
pub(super) const fn carries_gossip(frame: &[u8]) -> bool {
    matches!(frame, [MESH, 1 | 2, ..])
}

struct Neighbour {
    peer: PeerId,
    tag: Tag,
    /// It understands [`Message`].
    has_mesh: bool,
    /// It has shown that it holds the space. Before that it is sent nothing.
    is_active: bool,
    /// It is another tab of this device, and is not listed.
    is_inner: bool,
    list: Vec<Tag>,
    /// The version of this device's list that it has. The empty list at the start is version 0.
    sent: u64,
    /// The root at which it last proved to be in sync.
    root: Option<Root>,
}

impl Neighbour {
    fn lists(&self, tag: &Tag) -> bool {
        self.list.binary_search(tag).is_ok()
    }

    const fn takes_messages(&self) -> bool {
        self.is_active && self.has_mesh
    }
}

/// The proofs for the newest root.
struct Proofs {
    root: Root,
    /// Neighbours that have not proved it yet.
    missing: usize,
    report_at: Option<Instant>,
}

pub(super) struct Mesh {
    own: Tag,
    neighbours: LiteMap<SessionId, Neighbour>,
    list: Vec<Tag>,
    version: u64,
    list_at: Option<Instant>,
    reports_until: Option<Instant>,
    proofs: Option<Proofs>,
    /// The engine has not been told the current lists.
    has_new_links: bool,
}

impl Mesh {
    pub(super) fn new(own: &PeerId) -> Self {
        let (own, neighbours, list) = (tag(own), LiteMap::new(), Vec::new());
        Self {
            own,
            neighbours,
            list,
            version: 0,
            list_at: None,
            reports_until: None,
            proofs: None,
            has_new_links: false,
        }
    }

    pub(super) fn open(&mut self, session: SessionId, peer: PeerId, has_mesh: bool, is_inner: bool) {
        let (tag, list) = (tag(&peer), Vec::new());
        let neighbour =
            Neighbour { peer, tag, has_mesh, is_active: false, is_inner, list, sent: 0, root: None };
        self.neighbours.insert(session, neighbour);
    }

    /// The peer holds the space. The first call returns whether it understands mesh frames.
    pub(super) fn activate(&mut self, session: SessionId, now: Instant) -> Option<bool> {
        let neighbour = self.neighbours.get_mut(&session).filter(|neighbour| !neighbour.is_active)?;
        (neighbour.is_active, self.has_new_links) = (true, true);
        self.list_at.get_or_insert(now + LIST_DELAY);
        Some(neighbour.has_mesh)
    }

    pub(super) fn is_active(&self, session: SessionId) -> bool {
        self.neighbours.get(&session).is_some_and(|neighbour| neighbour.is_active)
    }

    /// Whether a stream is active, and its peer understands mesh frames.
    pub(super) fn takes_frames(&self, session: SessionId) -> bool {
        self.neighbours.get(&session).is_some_and(|neighbour| neighbour.is_active && neighbour.has_mesh)
    }

    pub(super) fn close(&mut self, session: SessionId, now: Instant) {
        if self.neighbours.remove(&session).is_some_and(|neighbour| neighbour.is_active) {
            self.list_at.get_or_insert(now + LIST_DELAY);
        }
    }

    pub(super) fn on_list(&mut self, session: SessionId, mut list: Vec<Tag>, now: Instant) {
        let Some(neighbour) = self.neighbours.get_mut(&session) else { return };
        list.sort_unstable();
        if !list.is_empty() && neighbour.sent != self.version {
            self.list_at.get_or_insert(now + LIST_DELAY);
        }
        (neighbour.list, neighbour.has_mesh, self.has_new_links) = (list, true, true);
    }

    /// After a change, passes each session to `tell`, with those whose peers are on its list.
    pub(super) fn tell_links(&mut self, mut tell: impl FnMut(SessionId, &[SessionId])) {
        if self.neighbours.len() > FEW || !std::mem::take(&mut self.has_new_links) {
            return;
        }
        for (session, neighbour) in self.neighbours.iter() {
            let listed = self.neighbours.iter().filter(|(_, it)| !it.is_inner && neighbour.lists(&it.tag));
            tell(*session, &listed.map(|(session, _)| *session).collect::<Vec<_>>());
        }
    }

    /// The sessions that get a message, each with whether it understands mesh frames. `from` sent it to this device.
    pub(super) fn receivers(&self, from: Option<&PeerId>) -> Vec<(SessionId, bool)> {
        let active = || self.neighbours.iter().filter(|(_, neighbour)| neighbour.is_active);
        let sender = active().map(|(_, neighbour)| neighbour).find(|neighbour| Some(&neighbour.peer) == from);
        let is_before =
            |other: &&Neighbour| other.tag < self.own && sender.is_some_and(|it| other.lists(&it.tag));
        let forwarders: Vec<&Neighbour> =
            active().map(|(_, neighbour)| neighbour).filter(is_before).collect();
        let is_served = |to: &Neighbour| {
            Some(&to.peer) == from
                || sender.is_some_and(|sender| sender.lists(&to.tag))
                || forwarders.iter().filter(|other| other.lists(&to.tag)).count() >= FORWARDERS
        };
        active().filter(|(_, to)| !is_served(to)).map(|(session, to)| (*session, to.has_mesh)).collect()
    }

    /// This device has published a change.
    pub(super) fn on_published(&mut self, now: Instant) {
        self.reports_until = Some(now + REPORTS_FOR);
    }

    /// The peer of a session has proved that it has `root`.
    pub(super) fn on_proof(&mut self, session: SessionId, root: Root, now: Instant) {
        if self.reports_until.is_none_or(|until| until < now) {
            return;
        }
        let mut proofs = self.proofs.take().filter(|proofs| proofs.root == root).unwrap_or_else(|| {
            let missing = self.neighbours.values().filter(|it| it.takes_messages() && it.root != Some(root));
            Proofs { root, missing: missing.count(), report_at: None }
        });
        if let Some(neighbour) = self.neighbours.get_mut(&session).filter(|it| it.takes_messages())
            && neighbour.root.replace(root) != Some(root)
        {
            proofs.missing = proofs.missing.saturating_sub(1);
            proofs.report_at =
                if proofs.missing == 0 { Some(now) } else { proofs.report_at.or(Some(now + REPORT_DELAY)) };
        }
        self.proofs = Some(proofs);
    }

    /// The sessions that a report from `session` covers, with their peers.
    pub(super) fn reported(&self, session: SessionId, except: Option<&[Tag]>) -> Vec<(SessionId, PeerId)> {
        let Some(sender) = self.neighbours.get(&session) else { return Vec::new() };
        let is_covered = |it: &Neighbour| {
            it.peer == sender.peer
                || except.is_some_and(|except| sender.lists(&it.tag) && !except.contains(&it.tag))
        };
        let covered = self.neighbours.iter().filter(|(_, it)| it.is_active && !it.is_inner && is_covered(it));
        covered.map(|(session, it)| (*session, it.peer)).collect()
    }

    /// When [`Self::take_due`] has frames.
    pub(super) fn due(&self) -> Option<Instant> {
        self.list_at.into_iter().chain(self.proofs.as_ref().and_then(|proofs| proofs.report_at)).min()
    }

    /// The lists and reports to send now.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<(SessionId, Vec<u8>)> {
        let mut frames = Vec::new();
        if self.list_at.take_if(|at| *at <= now).is_some() {
            self.send_list(&mut frames);
        }
        let Some(proofs) = &mut self.proofs else { return frames };
        if proofs.report_at.take_if(|at| *at <= now).is_some() {
            let root = proofs.root;
            let proven = || self.neighbours.iter().filter(|(_, it)| it.root == Some(root));
            let mut except = self.list.clone();
            proven().for_each(|(_, it)| except.retain(|tag| *tag != it.tag));
            for (session, to) in proven() {
                let knows_others = to.sent == self.version && !to.list.is_empty();
                let except = knows_others.then(|| Tags::new(except.clone())).flatten();
                frames.push((*session, Message::InSync { root: root.0, except }.frame()));
            }
        }
        frames
    }

    fn send_list(&mut self, frames: &mut Vec<(SessionId, Vec<u8>)>) {
        let listed = self.neighbours.values().filter(|it| it.is_active && !it.is_inner);
        let mut list: Vec<Tag> = listed.map(|it| it.tag).collect();
        list.sort_unstable();
        list.dedup();
        // The only neighbour has no use for a list.
        list.truncate(if list.len() == 1 { 0 } else { LISTED });
        if list != self.list {
            (self.list, self.version) = (list, self.version + 1);
        }
        let frame = Message::Neighbours(Tags::new(self.list.clone()).unwrap_or_default()).frame();
        for (session, to) in self.neighbours.iter_mut().filter(|(_, to)| to.takes_messages()) {
            // A device with no other neighbour forwards nothing, so it needs no update.
            if to.sent != self.version && (to.sent == 0 || !to.list.is_empty()) {
                to.sent = self.version;
                frames.push((*session, frame.clone()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Devices that exchange mesh frames at once. A session has the number of the device at its other end.
    struct World {
        peers: Vec<PeerId>,
        meshes: Vec<Mesh>,
        now: Instant,
    }

    const fn session(device: usize) -> SessionId {
        SessionId(device as u64)
    }

    fn device(session: SessionId) -> usize {
        usize::try_from(session.0).expect("small")
    }

    impl World {
        fn new(size: usize, are_linked: impl Fn(usize, usize) -> bool) -> Self {
            let peers: Vec<PeerId> = std::iter::repeat_with(PeerId::random).take(size).collect();
            let mut world =
                Self { meshes: peers.iter().map(Mesh::new).collect(), peers, now: Instant::now() };
            for (a, b) in (0..size).flat_map(|a| (0..size).map(move |b| (a, b))) {
                if a != b && are_linked(a.min(b), a.max(b)) {
                    world.meshes[a].open(session(b), world.peers[b], true, false);
                    world.meshes[a].activate(session(b), world.now);
                }
            }
            world.exchange_lists();
            world
        }

        fn exchange_lists(&mut self) {
            while self.meshes.iter().any(|mesh| mesh.due().is_some()) {
                self.now += LIST_DELAY;
                for from in 0..self.meshes.len() {
                    for (to, frame) in self.meshes[from].take_due(self.now) {
                        let Ok(Message::Neighbours(list)) = codec::decode(&frame[1..]) else {
                            panic!("no list")
                        };
                        self.meshes[device(to)].on_list(session(from), list.into_vec(), self.now);
                    }
                }
            }
        }

        /// How many copies of a message each device receives.
        fn publish(&self, author: usize) -> Vec<usize> {
            let (mut copies, mut senders) = (vec![0; self.peers.len()], vec![(author, None)]);
            while !senders.is_empty() {
                let (sender, from) = senders.remove(0);
                for (to, _) in self.meshes[sender].receivers(from) {
                    copies[device(to)] += 1;
                    if copies[device(to)] == 1 && device(to) != author {
                        senders.push((device(to), Some(&self.peers[sender])));
                    }
                }
            }
            copies.remove(author);
            copies
        }
    }

    #[test]
    fn each_device_gets_one_copy_in_a_full_mesh_a_star_and_a_line() {
        let shapes: [fn(usize, usize) -> bool; 3] = [|_, _| true, |a, _| a == 0, |a, b| a + 1 == b];
        for shape in shapes {
            let world = World::new(40, shape);
            (0..40).for_each(|author| assert_eq!(world.publish(author), [1; 39]));
        }
        assert_eq!(World::new(LISTED + 50, |a, _| a == 0).publish(7), [1; LISTED + 49]);
    }

    #[test]
    fn a_missing_link_costs_two_copies_and_not_one_of_each_neighbour() {
        let mut world = World::new(40, |_, _| true);
        world.meshes[0].close(session(1), world.now);
        world.meshes[1].close(session(0), world.now);
        world.exchange_lists();
        let copies = world.publish(0);
        assert_eq!((copies[0], &copies[1..]), (FORWARDERS, &[1; 38][..]));
    }

    /// The hub must learn that its two devices have lost their own link, although each has no list any more.
    #[test]
    fn a_hub_forwards_again_when_its_devices_lose_each_other() {
        let mut world = World::new(3, |_, _| true);
        world.meshes[1].close(session(2), world.now);
        world.meshes[2].close(session(1), world.now);
        world.exchange_lists();
        assert_eq!(world.publish(1), [1, 1]);
    }

    #[test]
    fn a_report_leaves_out_the_device_whose_receipt_is_missing() {
        let (mut world, root) = (World::new(5, |_, _| true), Root([1; 32]));
        world.meshes[0].on_published(world.now);
        (1..4).for_each(|from| world.meshes[0].on_proof(session(from), root, world.now));
        assert!(world.meshes[0].take_due(world.now).is_empty(), "it waits for the fourth");
        let reports = world.meshes[0].take_due(world.now + REPORT_DELAY);
        assert_eq!(reports.iter().map(|(to, _)| device(*to)).collect::<Vec<_>>(), [1, 2, 3]);
        let Ok(Message::InSync { except, .. }) = codec::decode(&reports[0].1[1..]) else {
            panic!("no report")
        };
        let covered = world.meshes[1].reported(session(0), except.as_deref());
        assert_eq!(covered.iter().map(|(it, _)| device(*it)).collect::<Vec<_>>(), [0, 2, 3]);
        world.meshes[0].on_proof(session(4), root, world.now);
        assert_eq!(world.meshes[0].take_due(world.now).len(), 4, "the last receipt is reported at once");
    }

    #[test]
    fn gossip_is_told_from_lists_and_reports_without_decoding() {
        let messages = [
            Message::Neighbours(Tags::default()),
            Message::Published(BoundedBytes::default()),
            Message::Gossip(BoundedBytes::default()),
            Message::InSync { root: [1; 32], except: None },
        ];
        assert_eq!(messages.map(|message| carries_gossip(&message.frame())), [false, true, true, false]);
    }

    #[test]
    fn the_frame_of_the_gateway_is_an_empty_list() {
        assert_eq!(Message::Neighbours(Tags::default()).frame(), crate::wire::FIRST_MESH_FRAME);
    }
}
