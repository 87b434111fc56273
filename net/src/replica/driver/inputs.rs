//! What the loop does when a stream opens, a frame arrives, or peers come and go.

use rejoin_core::engine::{Input, Role, SessionId, Stats};
use tracing::debug;

use super::link::{Link, Pause};
use super::mesh::carries_gossip;
use super::outputs::Outputs;
use super::streams::Streams;
use super::syncs::Callers;
use super::{features, handshake};
use crate::PeerId;
use crate::host::Instant;
use crate::network::{Hosted, Stream};
use crate::replica::costs::{Bill, DelayReason, Meter, is_short};
use crate::replica::state::News;
use crate::wire::{MESH, READING, take_edition};

/// Streams that one peer may have open to one space. Both sides may open one at once, and a requested sync takes another.
const STREAMS_PER_PEER: usize = 4;

/// A peer has opened a stream. Its first frame is to be handled next.
pub(super) fn on_inbound(out: &mut Outputs, peer: PeerId, stream: Stream) -> Option<SessionId> {
    let streams = &out.streams;
    let is_in_debt = streams.costs.is_in_debt(&peer, out.shared.elapsed());
    if streams.with(peer).count() >= STREAMS_PER_PEER || is_in_debt || streams.excludes(&peer) {
        debug!(%peer, is_in_debt, "a stream is refused");
        return None;
    }
    let session = begin(out, peer, Role::Responder, stream, Callers::default());
    out.shared.state().users.insert(session, peer);
    out.drain();
    Some(session)
}

/// A stream that this side asked for is open, or has failed.
pub(super) fn on_opened(out: &mut Outputs, peer: PeerId, stream: Result<Stream, String>, by_hand: bool) {
    let streams = &mut out.streams;
    let callers = if by_hand { streams.syncs.take_asked(&peer) } else { Callers::default() };
    match stream {
        Ok(_) if streams.excludes(&peer) => callers.answer(&Err("this device has left the space".into())),
        // Keep the peer's stream. `close_spare` runs only when a frame arrives, and that stream may be idle.
        Ok(_) if !by_hand && streams.with(peer).any(|(session, _)| streams.mesh.is_active(*session)) => {}
        Ok(_) if !by_hand && streams.leaves_opening_to(&peer) => streams.contacts.on_end(&peer),
        Ok(stream) => drop(begin(out, peer, Role::Initiator, stream, callers)),
        Err(error) => {
            debug!(%peer, error, "no stream");
            if streams.with(peer).next().is_none() {
                out.shared.state().peers.on_parted(peer, &error);
                streams.contacts.on_end(&peer);
            }
            callers.answer(&Err(error));
        }
    }
}

fn begin(out: &mut Outputs, peer: PeerId, role: Role, stream: Stream, callers: Callers) -> SessionId {
    #[cfg(not(target_family = "wasm"))]
    let (has_mesh, is_peer_waiting) = (stream.has_mesh, stream.is_opener_joining);
    let session = out.streams.add(peer, role, stream, callers);
    #[cfg(not(target_family = "wasm"))]
    super::joining::on_open(&mut out.streams, session, has_mesh, is_peer_waiting);
    if out.shared.space.is_closed() {
        handshake::begin(out, session);
    } else {
        out.streams.join(session);
    }
    session
}

/// Gossip waits for the next drain, so that the engine verifies adjacent messages in one batch.
pub(super) fn on_frame(out: &mut Outputs, hosted: Option<&Hosted>, session: SessionId, frame: Vec<u8>) {
    let is_gossip = carries_gossip(&frame);
    if !is_gossip && out.gossip.awaits_verdicts() {
        // Otherwise this frame's sender would pay for the gossip of others.
        out.drain();
    }
    let Some(link) = out.streams.links.get_mut(&session) else { return };
    if take_edition(&frame, &mut link.edition) {
        return;
    }
    link.count_read(&frame);
    let peer = link.peer;
    if handshake::refuse_if_waiting(&mut out.streams, session) {
        return out.drain();
    }
    let Some(meter) = stats(out).map(|stats| Meter::begin(&frame, &stats)) else { return };
    let mut is_for_engine = false;
    if frame == READING {
        out.streams.on_progress(session);
    } else if let [MESH, message @ ..] = &frame[..] {
        #[cfg(not(target_family = "wasm"))]
        super::joining::take(&out.streams, session, &frame);
        out.gossip.on_mesh(&mut out.streams, session, message);
    } else if let Some(frame) = handshake::receive(out, session, frame)
        && features::admit(&mut out.streams, session, &frame)
    {
        is_for_engine = true;
        out.shared.input(Input::Received { session, frame });
        let mut state = out.shared.state();
        if state.waiting.wants_receipts() {
            state.read_receipts(session, peer);
            state.settle_receipts();
        }
    }
    if let Some(stats) = stats(out) {
        charge(&mut out.streams, session, meter.end(&stats));
    }
    if is_gossip {
        return;
    }
    if !is_for_engine {
        return out.drain();
    }
    if !out.streams.mesh.is_active(session) {
        // The engine ends the stream now if its first frame was wrong.
        out.drain();
        activate(&mut out.streams, hosted, session, peer);
    }
    close_spare(out, session);
}

/// Does one step with the deltas that a frame has only decoded, and charges its sender. Returns whether that was the last.
pub(super) fn apply_deferred(out: &mut Outputs, session: SessionId) -> bool {
    let step = out.shared.state().engine.as_mut().map(|engine| {
        let meter = Meter::begin(&[], engine.stats());
        (engine.apply_deferred(session), meter.end(engine.stats()))
    });
    let Some((is_done, bill)) = step else { return true };
    charge(&mut out.streams, session, bill);
    is_done
}

/// The peer has shown that it holds the space.
fn activate(streams: &mut Streams, hosted: Option<&Hosted>, session: SessionId, peer: PeerId) {
    let (Some(network), Some(hosted)) = (&streams.network, hosted) else { return };
    if streams.has_passed(session)
        && let Some(has_mesh) = streams.mesh.activate(session, Instant::now())
    {
        network.know(peer);
        streams.shared.state().users.insert(session, peer);
        if !has_mesh {
            hosted.subscribe();
        }
    }
}

fn stats(out: &Outputs) -> Option<Stats> {
    out.shared.state().engine.as_ref().map(|engine| *engine.stats())
}

/// Charges the sender of a frame. Its stream is not read while it is in debt.
fn charge(streams: &mut Streams, session: SessionId, bill: Bill) {
    let Some(link) = streams.links.get(&session) else { return };
    let (shared, now) = (&streams.shared, streams.shared.elapsed());
    let free_at = streams.costs.charge(link.peer, now, bill);
    if bill.brought_data() && is_short(shared.disk.as_ref()) {
        shared.delay(link.peer, DelayReason::Disk, None);
        link.pause(Pause::Disk);
    } else if free_at > now {
        shared.delay(link.peer, DelayReason::Work, Some(free_at - now));
        link.pause(Pause::Until(Instant::now() + (free_at - now)));
    }
}

/// Closes other streams with the peer of a working one, because each would repeat all data.
///
/// A side closes only streams that it opened: only it knows whether a caller waits on one. If each side has opened one, that of
/// the smaller peer id stays.
fn close_spare(out: &mut Outputs, working: SessionId) {
    let streams = &out.streams;
    let (Some(link), Some(network)) = (streams.links.get(&working), &streams.network) else { return };
    let (peer, is_ours) = (link.peer, link.role == Role::Initiator);
    if !is_ours && network.local() < peer {
        return;
    }
    let is_spare = |(session, other): &(&SessionId, &Link)| {
        let is_older = !is_ours || **session < working;
        other.role == Role::Initiator && is_older && !streams.syncs.runs_on(**session)
    };
    for session in streams.with(peer).filter(is_spare).map(|(session, _)| *session).collect::<Vec<_>>() {
        debug!(%peer, ?session, "closing a spare stream");
        out.drain();
        out.streams.end(session);
    }
}

pub(super) fn on_peers(out: &mut Outputs, hosted: &mut Hosted) {
    let mut connected = hosted.peers.borrow_and_update().clone();
    if out.shared.is_isolated() {
        connected.retain(|id, peer| peer.inner || out.shared.state().admitted.contains(id));
    }
    let Streams { links, contacts, .. } = &mut out.streams;
    contacts.update(&connected, |peer| links.values().any(|link| link.peer == *peer));
    let mut state = out.shared.state();
    // A stream can arrive before the news of its connection, so only peers that were connected count as gone.
    let before = &state.peers.connected;
    let gone = links
        .iter()
        .filter(|(_, link)| before.contains_key(&link.peer) && !connected.contains_key(&link.peer));
    let gone: Vec<SessionId> = gone.map(|(session, _)| *session).collect();
    let forgotten = state.peers.update(connected);
    drop(state);
    for session in gone {
        out.streams.end(session);
        out.drain();
    }
    // Last, because ending a stream records the peer's receipts once more.
    forgotten.iter().for_each(|peer| out.shared.state().waiting.forget(peer));
    out.shared.publish_sightings();
    out.shared.tell(News::Peers);
}

/// Opens streams for requested syncs. This side's older streams with the peer end, so that the report counts all data.
pub(super) fn begin_syncs(out: &mut Outputs) {
    while let Some(peer) = out.streams.syncs.next_to_open() {
        let ours = out.streams.with(peer).filter(|(_, link)| link.role == Role::Initiator);
        for session in ours.map(|(session, _)| *session).collect::<Vec<_>>() {
            out.streams.end(session);
            out.drain();
        }
        out.streams.contacts.on_open(&peer);
        out.streams.request(peer, true);
    }
}
