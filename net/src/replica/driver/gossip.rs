//! Carries the engine's gossip: as [mesh](super::mesh) frames where the peer understands them, and the older ways elsewhere.
//!
//! The older ways are the network's own gossip in an open space, and frames of the membership handshake in a closed one.
//! A space that requires a feature uses neither, because the network's gossip also reaches devices that lack it.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use litemap::LiteMap;
use rejoin_core::codec::{self, BoundedBytes};
use rejoin_core::engine::{GossipId, Input, SessionId, Verdict, publishes_change};
use rejoin_core::id::Root;
use rejoin_core::members::gate;

use super::mesh::Message;
use super::streams::Streams;
use crate::PeerId;
use crate::host::Instant;
use crate::network::{Heard, MessageId, Network};
use crate::replica::costs::is_short;
use crate::replica::state::{News, State};

/// Messages that wait for the engine's verdict.
const UNJUDGED: usize = 1024;
/// For how long messages are recognised as duplicates, and how many at most.
const REMEMBERED: (Duration, usize) = (Duration::from_secs(60), 16_384);

struct Unjudged {
    from: PeerId,
    /// The message, unless it is a duplicate.
    frame: Option<Vec<u8>>,
    /// Its name, if the network's own gossip brought it.
    message: Option<MessageId>,
}

#[derive(Default)]
pub(super) struct Gossip {
    unjudged: LiteMap<GossipId, Unjudged>,
    received: u64,
    seen: Seen,
    /// How many messages this device has published on its streams.
    pub(super) sent: u64,
}

impl Gossip {
    /// Sends a message of this device's engine.
    pub(super) fn publish(&mut self, streams: &mut Streams, frame: &[u8]) {
        if streams.shared.is_isolated() && !streams.shared.space.is_closed() {
            return;
        }
        self.seen.insert(frame);
        let receivers = streams.mesh.receivers(None);
        let is_change = publishes_change(frame);
        if is_change {
            streams.mesh.on_published(Instant::now());
        }
        self.sent += u64::from(!receivers.is_empty());
        if send(streams, &receivers, frame, is_change) || receivers.is_empty() {
            publish_on_network(streams, frame);
        }
    }

    /// Takes a message from the network's own gossip.
    pub(super) fn on_network(&mut self, streams: &Streams, Heard { message, from, data }: Heard) {
        streams.shared.volume.read.fetch_add(data.len() as u64, Ordering::Relaxed);
        if self.has_room(streams) && !streams.shared.is_isolated() && !requires_feature(streams) {
            let id = self.await_verdict(streams, from, &data, Some(message));
            streams.shared.input(Input::Gossiped { id, frame: data });
        } else if let Some(network) = &streams.network {
            network.judge(message, from, Verdict::Ignore);
        }
    }

    /// Takes a message from a stream. If the peer published it, even a duplicate needs a receipt.
    pub(super) fn on_stream(
        &mut self,
        streams: &Streams,
        session: SessionId,
        frame: Vec<u8>,
        is_publisher: bool,
    ) {
        let Some(from) = streams.peer(session) else { return };
        if !self.has_room(streams) || (!is_publisher && self.seen.contains(&frame)) {
            return;
        }
        // A member's gossip can overtake its hello, at which its features are checked.
        if !streams.mesh.is_active(session) && requires_feature(streams) {
            return;
        }
        let id = self.await_verdict(streams, from, &frame, None);
        if !is_publisher {
            streams.shared.input(Input::Gossiped { id, frame });
        } else if let Some(engine) = &mut streams.shared.state().engine {
            engine.gossiped_by_peer(streams.shared.clock.now(), session, id, &frame);
        }
    }

    /// Takes a mesh frame, without its first byte.
    pub(super) fn on_mesh(&mut self, streams: &mut Streams, session: SessionId, bytes: &[u8]) {
        match codec::decode(bytes) {
            Ok(Message::Neighbours(list)) => streams.mesh.on_list(session, list.into_vec(), Instant::now()),
            _ if !streams.mesh.is_active(session) || !streams.has_passed(session) => {}
            Ok(Message::Published(frame)) => self.on_stream(streams, session, frame.into_vec(), true),
            Ok(Message::Gossip(frame)) => self.on_stream(streams, session, frame.into_vec(), false),
            Ok(Message::InSync { root, except }) => {
                on_report(streams, &Root(root), &streams.mesh.reported(session, except.as_deref()));
            }
            Err(_) => {}
        }
    }

    /// Forwards a message that the engine has found valid and new.
    pub(super) fn on_verdict(&mut self, streams: &mut Streams, id: GossipId, verdict: Verdict) {
        let Some(Unjudged { from, frame, message }) = self.unjudged.remove(&id) else { return };
        if let Some(frame) = frame.filter(|_| verdict == Verdict::Relay) {
            let receivers = streams.mesh.receivers(Some(&from));
            if send(streams, &receivers, &frame, false) && message.is_none() {
                publish_on_network(streams, &frame);
            }
        }
        if let (Some(network), Some(message)) = (&streams.network, message) {
            network.judge(message, from, verdict);
        }
    }

    /// Whether the engine has messages that it judges at the next drain.
    pub(super) fn awaits_verdicts(&self) -> bool {
        !self.unjudged.is_empty()
    }

    /// The last space on a disk is for this device's own changes. Sync brings what is dropped here.
    fn has_room(&self, streams: &Streams) -> bool {
        self.unjudged.len() < UNJUDGED
            && !is_short(streams.shared.disk.as_ref())
            && !streams.network.as_ref().is_some_and(Network::loses_gossip)
    }

    fn await_verdict(
        &mut self,
        streams: &Streams,
        from: PeerId,
        frame: &[u8],
        message: Option<MessageId>,
    ) -> GossipId {
        self.received += 1;
        streams.shared.state().gossip_in += 1;
        let frame = self.seen.insert(frame).then(|| frame.to_vec());
        self.unjudged.insert(GossipId(self.received), Unjudged { from, frame, message });
        GossipId(self.received)
    }
}

/// Sends a message on streams. Returns whether some receiver can only be reached by the network's own gossip.
fn send(streams: &mut Streams, receivers: &[(SessionId, bool)], frame: &[u8], wants_receipt: bool) -> bool {
    let Some(bytes) = BoundedBytes::new(frame.to_vec()) else { return false };
    let mesh = if wants_receipt { Message::Published(bytes) } else { Message::Gossip(bytes) }.frame();
    let older = streams.shared.space.is_closed().then(|| gate::published(frame.to_vec())).flatten();
    let (mut needs_network, all_have_mesh) = (false, requires_feature(streams));
    for (session, has_mesh) in receivers {
        let has_passed = streams.has_passed(*session);
        match (
            streams.links.get_mut(session),
            if *has_mesh || all_have_mesh { Some(&mesh) } else { older.as_ref() },
        ) {
            (Some(link), Some(frame)) if has_passed => link.send_if_room(frame),
            (_, frame) => needs_network |= frame.is_none(),
        }
    }
    needs_network
}

fn publish_on_network(streams: &Streams, frame: &[u8]) {
    if let Some(network) = streams.network.as_ref().filter(|_| !streams.shared.space.is_closed())
        && !requires_feature(streams)
    {
        streams.shared.volume.written.fetch_add(frame.len() as u64, Ordering::Relaxed);
        network.publish(streams.shared.space, frame.to_vec());
    }
}

fn requires_feature(streams: &Streams) -> bool {
    streams.shared.state().features.has_requirement()
}

/// A neighbour reports that these peers have `root`. That shows in the status, and counts for no receipt.
fn on_report(streams: &Streams, root: &Root, covered: &[(SessionId, PeerId)]) {
    let mut state = streams.shared.state();
    let State { engine: Some(engine), waiting, peers, .. } = &mut *state else { return };
    // A caller that waits for receipts needs the hellos.
    let spared = covered.iter().filter(|_| !waiting.wants_receipts());
    let spared: Vec<SessionId> = spared.map(|(session, _)| *session).collect();
    if engine.report_in_sync(streams.shared.clock.now(), root, &spared) {
        let vector = Arc::new(engine.durable_version_vector());
        for (_, peer) in covered {
            peers.on_in_sync(*peer, *root);
            waiting.on_reported(*peer, &vector);
        }
        drop(state);
        streams.shared.tell(News::Peers);
    }
}

/// Recent messages. Without this, one that the engine has forgotten could circle for ever.
#[derive(Default)]
struct Seen {
    hasher: RandomState,
    hashes: BTreeSet<u64>,
    order: VecDeque<(Instant, u64)>,
}

impl Seen {
    fn contains(&self, frame: &[u8]) -> bool {
        self.hashes.contains(&self.hasher.hash_one(frame))
    }

    /// Returns whether the message is new.
    fn insert(&mut self, frame: &[u8]) -> bool {
        let (now, (time, most)) = (Instant::now(), REMEMBERED);
        while let Some((since, oldest)) = self.order.front().copied()
            && (now - since > time || self.order.len() >= most)
        {
            self.order.pop_front();
            self.hashes.remove(&oldest);
        }
        let hash = self.hasher.hash_one(frame);
        let is_new = self.hashes.insert(hash);
        if is_new {
            self.order.push_back((now, hash));
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_message_is_a_duplicate_until_it_is_old_or_pushed_out() {
        let (mut seen, (time, most)) = (Seen::default(), REMEMBERED);
        assert_eq!([seen.insert(b"a"), seen.insert(b"a")], [true, false]);
        assert_eq!(seen.order.len(), 1);
        tokio::time::advance(2 * time).await;
        assert!(seen.insert(b"a"));
        assert!((0..most).all(|number| seen.insert(&number.to_le_bytes())));
        assert_eq!((seen.contains(b"a"), seen.hashes.len()), (false, most));
    }
}
