//! Tells peers that this device waits for its first data, and later that the data has arrived.
//!
//! Without that, two devices that join at once would take each other's empty state for the data.
//! A page neither sends nor reads these frames: it learns too late whether its peer understands them.

use rejoin_core::clock::Token;
use rejoin_core::engine::SessionId;

use super::streams::Streams;
use crate::replica::state::joining::Report;
use crate::wire::{JOINING, MESH};

/// Followed by the token of the sender's state, or by nothing.
const JOINED: [u8; 2] = [MESH, 5];
/// The longest token that is sent or kept. It names about 400 concurrent writers.
const TOKEN_BYTES: usize = 16 * 1024;

/// A stream has begun. The report goes first, because a hello may prove equal roots at once.
pub(super) fn on_open(streams: &mut Streams, session: SessionId, has_mesh: bool, is_peer_waiting: bool) {
    if is_peer_waiting {
        take(streams, session, &JOINING);
    }
    if has_mesh && streams.shared.state().is_joining() {
        streams.send(session, JOINING.to_vec());
        streams.owed_joined.push(session);
    }
}

/// Takes a mesh frame if it is a report.
pub(super) fn take(streams: &Streams, session: SessionId, frame: &[u8]) {
    let report = match frame.strip_prefix(&JOINED) {
        // A stranger could end the wait with an empty token.
        Some(token) => Report::Arrived(decode(token).filter(|_| is_admitted(streams, session))),
        None if frame == JOINING => Report::Waiting,
        None => return,
    };
    let mut state = streams.shared.state();
    if state.is_joining() {
        state.joining.reports.insert(session, report);
    }
}

/// Reports the end of the wait to the peers that were told of it.
pub(super) fn follow(streams: &mut Streams) {
    let mut state = streams.shared.state();
    let is_joining = state.is_joining();
    state.joining.reports.retain(|session, _| is_joining && streams.links.contains_key(session));
    streams.owed_joined.retain(|session| streams.links.contains_key(session));
    let owed = streams.owed_joined.iter().copied().filter(|it| !is_joining && is_admitted(streams, *it));
    let owed: Vec<SessionId> = owed.collect();
    let Some(engine) = state.engine.as_ref().filter(|_| !owed.is_empty()) else { return };
    let frame = [&JOINED, encode(&engine.token()).as_bytes()].concat();
    drop(state);
    streams.owed_joined.retain(|session| !owed.contains(session));
    for session in owed {
        streams.send(session, frame.clone());
    }
}

/// A token that is too long becomes the empty text.
fn encode(token: &Token) -> String {
    Some(token.to_string()).filter(|text| text.len() <= TOKEN_BYTES).unwrap_or_default()
}

fn decode(text: &[u8]) -> Option<Token> {
    str::from_utf8(text).ok().filter(|text| text.len() <= TOKEN_BYTES)?.parse().ok()
}

/// Whether the peer has shown that it holds the space, or is a member of it.
fn is_admitted(streams: &Streams, session: SessionId) -> bool {
    match streams.shared.space.is_closed() {
        true => streams.has_passed(session),
        false => streams.mesh.is_active(session),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It must not arrive as the empty token, which every device has seen.
    #[test]
    fn a_token_that_is_too_long_arrives_as_none() {
        for (writers, fits) in [(1, true), (400, true), (500, false)] {
            let text = (1..=writers).map(|id| format!("{id:032x}:1000")).collect::<Vec<_>>().join(",");
            let token: Token = text.parse().expect("a token");
            assert!(encode(&token).len() <= TOKEN_BYTES);
            assert_eq!(decode(encode(&token).as_bytes()), fits.then(|| token.clone()));
            assert_eq!(decode(text.as_bytes()), fits.then_some(token));
        }
    }
}
