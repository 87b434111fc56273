//! What this node speaks, and within which bounds.

use std::time::Duration;

use libp2p::gossipsub::{self, IdentTopic, MessageAuthenticity, MessageId, ValidationMode};
use libp2p::identity::Keypair;
#[cfg(not(target_family = "wasm"))]
use libp2p::mdns;
use libp2p::swarm::NetworkBehaviour;
#[cfg(not(target_family = "wasm"))]
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{connection_limits, identify, ping, relay};
use rejoin_core::SpaceId;
use rejoin_core::limits::GOSSIP_BYTES;

use super::sources::Sources;
use crate::network::{self, Settings, message_id};

/// After this long libp2p gives up a ping, and tries another stream. Whether the peer is gone is not for it to say.
const PING_TIME: Duration = Duration::from_secs(60);
/// Connections: being set up from outside; with one peer; and how many more than those from outside there may be: whoever fills
/// all of these leaves room for those that this node dials.
const PENDING_INBOUND: u32 = 512;
pub(super) const PER_PEER: u32 = 4;
const OUTBOUND: u32 = 32;
/// Peers that are reached through this node, pairs of them that are connected so, and what one such pair may cost: a circuit
/// that is spent is made anew.
#[cfg(not(target_family = "wasm"))]
const RESERVATIONS: usize = 128;
#[cfg(not(target_family = "wasm"))]
const CIRCUITS: usize = 64;
#[cfg(not(target_family = "wasm"))]
const CIRCUIT_TIME: Duration = Duration::from_secs(60 * 60);
#[cfg(not(target_family = "wasm"))]
const CIRCUIT_BYTES: u64 = 1 << 30;
/// More than a message of ours (16 KiB) with its envelope; the bound of one RPC, which may carry several.
const TRANSMIT_BYTES: usize = 64 * 1024;

#[derive(NetworkBehaviour)]
pub(super) struct Behaviour {
    pub(super) limits: connection_limits::Behaviour,
    sources: Sources,
    pub(super) streams: libp2p_stream::Behaviour,
    pub(super) gossip: gossipsub::Behaviour,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
    through: relay::client::Behaviour,
    #[cfg(not(target_family = "wasm"))]
    relay: Toggle<relay::Behaviour>,
    #[cfg(not(target_family = "wasm"))]
    mdns: Toggle<mdns::tokio::Behaviour>,
}

/// The topic of a space, as gossipsub has it.
pub(super) fn topic(space: &SpaceId) -> IdentTopic {
    IdentTopic::new(format!("rejoin/1/{}", data_encoding::HEXLOWER.encode(&network::topic(space))))
}

pub(super) type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) fn behaviour(
    keys: &Keypair,
    through: relay::client::Behaviour,
    settings: &Settings,
) -> Result<Behaviour, Failure> {
    let identify = identify::Config::new("/rejoin/1".into(), keys.public());
    let ping = ping::Config::new().with_interval(settings.heartbeat).with_timeout(PING_TIME);
    Ok(Behaviour {
        limits: connection_limits::Behaviour::new(limits(false, settings.inbound)),
        sources: Sources::default(),
        streams: libp2p_stream::Behaviour::new(),
        gossip: gossip(keys)?,
        identify: identify::Behaviour::new(identify),
        ping: ping::Behaviour::new(ping),
        through,
        #[cfg(not(target_family = "wasm"))]
        relay: settings.relay.then(|| relaying(keys)).into(),
        #[cfg(not(target_family = "wasm"))]
        mdns: found_near(keys, settings.mdns)?.into(),
    })
}

/// How many connections there may be: none while the node is paused.
pub(super) fn limits(paused: bool, inbound: u32) -> connection_limits::ConnectionLimits {
    let most = |usual| Some(if paused { 0 } else { usual });
    connection_limits::ConnectionLimits::default()
        .with_max_pending_incoming(most(PENDING_INBOUND))
        .with_max_established_per_peer(most(PER_PEER))
        .with_max_established_incoming(most(inbound))
        .with_max_established(most(inbound.saturating_add(OUTBOUND)))
}

#[cfg(not(target_family = "wasm"))]
fn found_near(keys: &Keypair, mdns: bool) -> Result<Option<mdns::tokio::Behaviour>, Failure> {
    let local = keys.public().to_peer_id();
    Ok(mdns.then(|| mdns::tokio::Behaviour::new(mdns::Config::default(), local)).transpose()?)
}

/// What lets peers that nobody can dial, pages above all, be reached through this node.
#[cfg(not(target_family = "wasm"))]
fn relaying(keys: &Keypair) -> relay::Behaviour {
    let config = relay::Config {
        max_reservations: RESERVATIONS,
        max_circuits: CIRCUITS,
        max_circuit_duration: CIRCUIT_TIME,
        max_circuit_bytes: CIRCUIT_BYTES,
        ..relay::Config::default()
    };
    let mut relay = relay::Behaviour::new(keys.public().to_peer_id(), config);
    // Said once: libp2p-relay 0.22 tells a change of it to connections that cannot take it, and those panic.
    relay.set_status(Some(relay::Status::Enable));
    relay
}

/// Small meshes and a first heartbeat at once: a space is a handful of devices, and they have just met.
fn gossip(keys: &Keypair) -> Result<gossipsub::Behaviour, Failure> {
    let config = gossipsub::ConfigBuilder::default()
        .mesh_n_low(3)
        .mesh_n(4)
        .mesh_n_high(8)
        .mesh_outbound_min(1)
        .heartbeat_initial_delay(Duration::from_millis(100))
        .validation_mode(ValidationMode::Strict)
        .validate_messages()
        .max_transmit_size(TRANSMIT_BYTES)
        .message_id_fn(|message| {
            MessageId::new(&message_id(message.topic.as_str().as_bytes(), &message.data))
        })
        .build()?;
    const { assert!(GOSSIP_BYTES * 2 < TRANSMIT_BYTES) };
    Ok(gossipsub::Behaviour::new(MessageAuthenticity::Signed(keys.clone()), config)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Under another topic, gossip would silently miss released devices.
    #[test]
    fn the_topic_is_that_of_released_devices() {
        assert_eq!(topic(&SpaceId([7; 32])).to_string(), "rejoin/1/e2bfe79d7234030fdcfbb0e3048013c3");
    }
}
