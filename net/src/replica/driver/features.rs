//! Keeps the data of a space from devices that lack a [feature](crate::features) that it requires.
//!
//! The check comes before the engine gets a stream's first frame, and again whenever the requirements change. So only the
//! opener's hello crosses such a stream, after the membership handshake if there is one. A refusal ends it.
//!
//! A refusal starts like a hello of version 0, which release 0.1.0 reports as incompatible.

use rejoin_core::engine::{Event, Input, Output, SessionId};

use super::streams::Streams;
use crate::features::{Feature, MOST};
use crate::network::Hints;
use crate::replica::state::News;

const REFUSAL: [u8; 2] = [0, 0];

/// Follows the features of the space. Call it after polling `outputs` and before sending them, because they may depend on a
/// new requirement.
pub(super) fn follow(streams: &mut Streams, outputs: &[Output]) {
    let mut state = streams.shared.state();
    state.features.are_rows_stale |= outputs.iter().any(|output| {
        matches!(output, Output::Event(Event::Changed { rows, more })
            if *more || rows.iter().any(|row| Feature::has_kind(row.kind())))
    });
    // A page loads this code with that of sync.
    let is_alone =
        cfg!(target_family = "wasm") && state.peers.connected.is_empty() && streams.links.is_empty();
    if is_alone || !state.read_features() {
        return;
    }
    let checked = streams.links.iter().filter(|(_, link)| link.is_checked);
    checked.clone().for_each(|(session, link)| state.note_requirements_held(*session, link.peer));
    drop(state);
    for session in checked.map(|(session, _)| *session).collect::<Vec<_>>() {
        refuse_if_lacking(streams, session);
    }
    // A peer that was refused may be welcome now.
    streams.contacts.ask_again();
    streams.shared.tell(News::Peers);
}

/// Returns whether the engine may get a frame. Otherwise the stream has ended.
pub(super) fn admit(streams: &mut Streams, session: SessionId, frame: &[u8]) -> bool {
    let named = named_in(streams, frame);
    let Some(link) = streams.links.get_mut(&session) else { return false };
    // The tabs of one device must sync, because only one of them stores the data.
    if (link.is_checked && named.is_none()) || streams.shared.state().inner.contains(&session) {
        return true;
    }
    link.is_checked = true;
    note(streams, session, named.clone());
    let Some(named) = named else { return !refuse_if_lacking(streams, session) };
    end(streams, session, &named);
    false
}

/// The peer is in sync, so its earlier refusals no longer hold.
pub(super) fn on_in_sync(streams: &Streams, session: SessionId) {
    note(streams, session, Some(Vec::new()));
}

fn note(streams: &Streams, session: SessionId, required: Option<Vec<Feature>>) {
    let Some(link) = streams.links.get(&session).filter(|link| link.is_checked) else { return };
    let mut state = streams.shared.state();
    if state.features.note(link.peer, link.edition, required) {
        state.remember_outdated();
        drop(state);
        streams.shared.tell(News::Peers);
    }
}

/// Returns whether it has ended the stream.
fn refuse_if_lacking(streams: &mut Streams, session: SessionId) -> bool {
    let Some(link) = streams.links.get(&session) else { return false };
    let state = streams.shared.state();
    let held = state.engine.as_ref().and_then(|engine| engine.held_by(session));
    let lacking = state.features.lacking(link.peer, link.edition, held);
    drop(state);
    if lacking.is_empty() {
        return false;
    }
    let mut frame = [&REFUSAL[..], &Hints::at(&link.peer).of(&streams.shared.space)].concat();
    for feature in &lacking {
        frame.extend_from_slice(feature.name().as_bytes());
        frame.push(b' ');
    }
    streams.send(session, frame);
    end(streams, session, &lacking);
    true
}

/// The features that a frame names, if it is a refusal. Its hint shows that the sender knows the space.
fn named_in(streams: &Streams, frame: &[u8]) -> Option<Vec<Feature>> {
    let rest = frame.strip_prefix(&REFUSAL)?;
    let hint = Hints::at(&streams.network.as_ref()?.local()).of(&streams.shared.space);
    let names = std::str::from_utf8(rest.strip_prefix(&hint)?).ok()?;
    let named: Vec<Feature> = names.split(' ').take(MOST).filter_map(Feature::named).collect();
    (!named.is_empty()).then_some(named)
}

/// Ends a stream because one side lacks the features `required`, of which there is at least one.
fn end(streams: &mut Streams, session: SessionId, required: &[Feature]) {
    let unknown = required.iter().find(|feature| !streams.shared.state().features.knows(feature));
    let (which, feature) = unknown.map_or(("that", &required[0]), |feature| ("this", feature));
    let why = format!("the space requires the feature `{feature}`: update rejoin on {which} device");
    streams.shared.input(Input::Disconnected { session });
    streams.remove(session, &why);
}
