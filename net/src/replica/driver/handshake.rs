//! Runs the [membership handshake](rejoin_core::members::gate) on the streams of a closed space.
//!
//! The engine gets a stream only when both ends have proved to be members. After that the handshake still carries
//! membership records, and a removed member is disconnected at once.

use std::sync::Arc;
use std::time::Duration;

use rejoin_core::DeviceKey;
use rejoin_core::engine::{Input, SessionId};
use rejoin_core::members::gate::{self, Gate, Refusal, Step};

use super::outputs::Outputs;
use super::streams::Streams;
use crate::keys::random;
use crate::replica::costs::DelayReason;
use crate::replica::state::News;

pub(super) fn begin(out: &mut Outputs, session: SessionId) {
    let streams = &mut out.streams;
    let (Some(network), Some(link)) = (&streams.network, streams.links.get(&session)) else { return };
    let (local, remote, role) = (network.local().to_bytes(), link.peer.to_bytes(), link.role);
    let known = out.shared.state().closed.as_ref().and_then(|closed| closed.known.get(&link.peer).copied());
    // A member that must wait takes the full handshake, which ends with the reason.
    let known = known.filter(|device| wait_for_ids(streams, *device).is_none());
    // Without random bytes, a proof is valid for every stream with this peer. The transport has authenticated the peer anyway.
    let mut gate = Gate::new(role, [&local, &remote], random().unwrap_or_default(), known);
    let steps = out.shared.with_here(|here| gate.begin(here)).unwrap_or_default();
    streams.gates.insert(session, gate);
    for step in steps {
        take_step(out, session, step);
    }
}

/// Takes a frame, and returns what of it is for the engine.
pub(super) fn receive(out: &mut Outputs, session: SessionId, frame: Vec<u8>) -> Option<Vec<u8>> {
    let gate = out.streams.gates.get_mut(&session);
    let Some(gate) = gate.filter(|gate| !gate.has_passed() || gate::is_of_gate(&frame)) else {
        return Some(frame);
    };
    let had_passed = gate.has_passed();
    let (now, mut state) = (out.shared.clock.now(), out.shared.state());
    let steps = state.closed.as_mut().map(|closed| gate.receive(&mut closed.here(now.wall_ms), &frame));
    let steps = steps.unwrap_or_else(|| vec![Step::Refuse(Refusal::Stranger)]);
    // Apply new records under the same lock. Otherwise the app could see its role before the engine allows it to write.
    if steps.iter().any(|step| matches!(step, Step::News(records) if !records.is_empty())) {
        state.apply_members(now);
    }
    drop(state);
    let for_engine = steps.into_iter().filter_map(|step| take_step(out, session, step)).last();
    if let Some(gate) = out.streams.gates.get(&session).filter(|gate| !had_passed && gate.has_passed()) {
        // The peer's role may have changed since the engine got the stream.
        out.streams.trust(session);
        if let (Some(peer), Some(closed)) = (out.streams.peer(session), &mut out.shared.state().closed) {
            closed.on_passed(peer, gate.device());
        }
        out.shared.tell(News::Peers);
    }
    for_engine
}

fn take_step(out: &mut Outputs, session: SessionId, step: Step) -> Option<Vec<u8>> {
    match step {
        Step::Send(frame) => drop(out.streams.send(session, frame)),
        Step::News(records) if records.is_empty() => {}
        Step::News(records) => {
            store_members(out, None);
            out.streams.send_records(records, Some(session));
        }
        Step::Welcome(frame) => store_members(out, Some((session, frame))),
        Step::Pass if refuse_if_waiting(&mut out.streams, session) => {}
        Step::Pass => {
            out.streams.join(session);
            out.streams.trust(session);
            out.drain();
        }
        Step::Hello(frame) => return Some(frame),
        Step::Anew => {
            out.shared.input(Input::Disconnected { session });
            out.drain();
        }
        Step::Published(frame) => out.gossip.on_stream(&out.streams, session, frame, false),
        Step::Refused(why) => on_refused(out, session, why),
        Step::Refuse(why) => out.streams.refuse(session, why),
    }
    None
}

/// Stores the membership records, and then welcomes the peer that they admit. A busy disk does not hold up the loop.
fn store_members(out: &mut Outputs, welcome: Option<(SessionId, Vec<u8>)>) {
    let shared = Arc::clone(&out.shared);
    #[cfg(not(target_family = "wasm"))]
    if let crate::replica::storage::Committer::Disk(_) = out.commits.committer {
        use crate::host::spawn;
        let (done, kept) = tokio::sync::oneshot::channel();
        let storing = tokio::task::spawn_blocking(move || done.send(shared.keep_members().is_ok()));
        out.streams.finish_later(spawn(async move { drop(storing.await) }));
        if let Some((session, frame)) = welcome {
            let inbox = out.streams.context.inbox.clone();
            // A separate task: a closing loop waits for the other one, and no longer reads its inbox.
            spawn(async move {
                let kept = kept.await.unwrap_or_default();
                super::inbox::Inbox::Kept { session, frame, kept }.send(&inbox).await;
            });
        }
        return;
    }
    let kept = shared.keep_members().is_ok();
    if let Some((session, frame)) = welcome {
        on_stored(&mut out.streams, session, frame, kept);
    }
}

/// Welcomes the new member, or asks it to come again if its record could not be stored.
pub(super) fn on_stored(streams: &mut Streams, session: SessionId, welcome: Vec<u8>, kept: bool) {
    if kept {
        streams.send(session, welcome);
    } else {
        streams.refuse(session, Refusal::Later);
    }
}

/// Ends streams whose handshake takes too long.
pub(super) fn refuse_silent(out: &mut Outputs) {
    let Streams { links, gates, context, .. } = &out.streams;
    let is_late = |session: &SessionId| {
        let time = context.patience.frame;
        links
            .get(session)
            .is_some_and(|link| link.since.elapsed() > time && !out.shared.slow.has_moved(&link.peer, time))
    };
    let silent = gates.iter().filter(|(session, gate)| !gate.has_passed() && is_late(session));
    for session in silent.map(|(session, _)| *session).collect::<Vec<_>>() {
        out.streams.refuse(session, Refusal::Stranger);
        out.drain();
    }
}

fn on_refused(out: &mut Outputs, session: SessionId, why: Refusal) {
    // Only a member is believed when it reports a removal.
    let is_removed = why == Refusal::Removed && out.streams.role_of(session).is_some();
    let mut has_invitation = false;
    // A peer that is no member refuses members too, so a member ignores other refusals.
    if let Some(closed) = &mut out.shared.state().closed
        && (is_removed || closed.role().is_none())
    {
        let is_new = closed.refused.replace(why) != Some(why);
        has_invitation = is_removed && is_new && closed.invitation().is_some();
    }
    if is_removed {
        store_members(out, None);
    }
    out.streams.end_handshake(session, &why.to_string());
    if has_invitation {
        out.streams.contacts.ask_again();
    }
}

/// Ends the stream of a member that has used too many new replica ids. Returns whether it did.
pub(super) fn refuse_if_waiting(streams: &mut Streams, session: SessionId) -> bool {
    let Some(device) = streams.gates.get(&session).and_then(Gate::device) else { return false };
    let Some(wait) = wait_for_ids(streams, device) else { return false };
    if let Some(peer) = streams.peer(session) {
        streams.shared.delay(peer, DelayReason::Ids, Some(wait));
    }
    streams.refuse(session, Refusal::Later);
    true
}

/// Charges a member for its new replica ids, and returns how long it must wait.
fn wait_for_ids(streams: &mut Streams, device: DeviceKey) -> Option<Duration> {
    // Strangers are not tracked: their number has no limit, and their writes do not count.
    streams.shared.with_here(|here| here.members.role(&device)).flatten()?;
    let (now, state) = (streams.shared.elapsed(), streams.shared.state());
    let engine = state.engine.as_ref()?;
    let free_at = streams.costs.charge_ids(device, now, engine.ids(), || engine.ids_of(&device));
    (free_at > now).then(|| free_at - now)
}
