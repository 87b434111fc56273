//! One dial: the port that it starts from, and what its failure means.

use std::error::Error;
use std::iter::successors;

use libp2p::core::transport::PortUse;
use libp2p::swarm::DialError;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::{Multiaddr, PeerId, noise};

use crate::network::Answer;
use crate::network::address::Transport;
use crate::network::advice::{ANOTHER_NODE, ITSELF};

/// Dials start from the listening port, so that peers see the address for hole punching. There are two exceptions.
///
/// * Windows sockets may refuse to bind that port again, as they do in Wine.
/// * WebSocket dials use a new port, so that they cannot [cross](Awaited::may_have_crossed). Their errors would not show
///   a crossing, and they need no hole punching.
pub(super) fn first_port(address: &Multiaddr) -> PortUse {
    let is_new = cfg!(windows) || (!cfg!(target_family = "wasm") && Transport::of(address).is_websocket());
    if is_new { PortUse::New } else { PortUse::Reuse }
}

/// A dial for which a caller waits. It may have stopped waiting.
pub(super) struct Awaited {
    pub(super) address: Multiaddr,
    pub(super) port: PortUse,
    pub(super) answer: Answer<PeerId>,
}

impl Awaited {
    /// Whether the peer may have dialled this node at the same moment. TCP joins two such dials between listening ports into
    /// one connection. Both ends then begin the handshake, and it fails.
    pub(super) fn may_have_crossed(&self, error: &DialError) -> bool {
        let DialError::Transport(failures) = error else { return false };
        let mut causes = failures.iter().flat_map(|(_, error)| causes(error));
        self.port == PortUse::Reuse && causes.any(<dyn Error>::is::<noise::Error>)
    }
}

pub(super) fn options(address: &Multiaddr, port: PortUse) -> DialOpts {
    let options = DialOpts::unknown_peer_id().address(address.clone());
    match port {
        PortUse::New => options.allocate_new_port().build(),
        PortUse::Reuse => options.build(),
    }
}

/// Why a dial failed, without libp2p's wrappers.
pub(super) fn in_words(error: &DialError) -> String {
    match error {
        DialError::Transport(_) if cfg!(target_family = "wasm") => {
            "no node answers there, or this page may not dial it: browsers do not say which".into()
        }
        DialError::Transport(failures) => {
            failures.first().map_or_else(|| "no address answers".into(), |(_, error)| innermost(error))
        }
        DialError::WrongPeerId { obtained, .. } => {
            format!("{ANOTHER_NODE}, with the id {obtained}")
        }
        DialError::LocalPeerId { .. } => ITSELF.into(),
        other => other.to_string(),
    }
}

/// The last source of an error. Some of libp2p's wrappers print nothing.
pub(super) fn innermost(error: &(dyn Error + 'static)) -> String {
    causes(error).last().unwrap_or(error).to_string()
}

/// An error and its sources.
pub(super) fn causes<'e>(
    error: &'e (dyn Error + 'static),
) -> impl Iterator<Item = &'e (dyn Error + 'static)> {
    successors(Some(error), |&error| error.source())
}
