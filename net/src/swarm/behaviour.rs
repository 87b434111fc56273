//! The protocols of a node, and their limits.

#![expect(unreachable_code, reason = "the derived code passes on the events of protocols that have none")]

use std::time::Duration;

use libp2p::identity::Keypair;
#[cfg(not(target_family = "wasm"))]
use libp2p::mdns;
use libp2p::swarm::NetworkBehaviour;
#[cfg(not(target_family = "wasm"))]
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{gossipsub, identify, ping, relay};

use super::muxer::Signs;
use super::sources::Sources;
use super::streams::Streams;
use super::topics;
use crate::network::Settings;

/// After this long libp2p gives up a ping and tries another stream. `connections.rs` decides whether the peer is gone.
const PING_TIME: Duration = Duration::from_secs(60);

#[derive(NetworkBehaviour)]
pub(super) struct Behaviour {
    pub(super) sources: Sources,
    pub(super) streams: Streams,
    pub(super) gossip: gossipsub::Behaviour,
    identify: identify::Behaviour,
    ping: ping::Behaviour,
    through: relay::client::Behaviour,
    #[cfg(not(target_family = "wasm"))]
    relay: Toggle<relay::Behaviour>,
    #[cfg(not(target_family = "wasm"))]
    mdns: Toggle<mdns::tokio::Behaviour>,
    /// Last, because it keeps state for each connection that it sees, and an earlier protocol may deny one.
    #[cfg(not(target_family = "wasm"))]
    pub(super) punch: super::punch::Punch,
}

pub(super) type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(super) fn behaviour(
    keys: &Keypair,
    through: relay::client::Behaviour,
    settings: &Settings,
    signs: &Signs,
) -> Result<Behaviour, Failure> {
    let identify = identify::Config::new("/rejoin/1".into(), keys.public());
    let ping = ping::Config::new().with_interval(settings.heartbeat).with_timeout(PING_TIME);
    let faults = settings.faults();
    Ok(Behaviour {
        sources: Sources::default(),
        streams: Streams::new(if faults.is_released { 1 } else { faults.edition() }, signs.clone()),
        gossip: topics::behaviour(keys)?,
        identify: identify::Behaviour::new(identify),
        ping: ping::Behaviour::new(ping),
        through,
        #[cfg(not(target_family = "wasm"))]
        relay: settings.relay.then(|| relaying(keys, settings.inbound as usize)).into(),
        #[cfg(not(target_family = "wasm"))]
        mdns: found_near(keys, settings.mdns)?.into(),
        #[cfg(not(target_family = "wasm"))]
        punch: super::punch::Punch::new(keys.public().to_peer_id()),
    })
}

#[cfg(not(target_family = "wasm"))]
fn found_near(keys: &Keypair, mdns: bool) -> Result<Option<mdns::tokio::Behaviour>, Failure> {
    // Once a node has found a peer, it searches only this often. One search serves all nodes, because all hear the answers.
    // With libp2p's default of five minutes, one lost answer would keep two devices apart for that long.
    let config = mdns::Config { query_interval: Duration::from_secs(10), ..mdns::Config::default() };
    let behaviour = mdns.then(|| mdns::tokio::Behaviour::new(config, keys.public().to_peer_id())).transpose();
    let or_allow = if cfg!(target_os = "linux") { ", or allow AF_NETLINK in the sandbox" } else { "" };
    behaviour.map_err(|error| {
        format!("mDNS cannot list the network interfaces: {error}; turn mDNS off{or_allow}").into()
    })
}

/// Lets peers that cannot be dialled be reached through this node.
#[cfg(not(target_family = "wasm"))]
fn relaying(keys: &Keypair, devices: usize) -> relay::Behaviour {
    const HOUR: Duration = Duration::from_secs(60 * 60);
    const BURST: std::num::NonZeroU32 = std::num::NonZeroU32::new(120).expect("not zero");
    const REFILL: Duration = Duration::from_millis(100);
    let config = relay::Config {
        // Devices that were just replaced still hold theirs for a moment.
        max_reservations: devices.saturating_mul(2),
        max_reservations_per_peer: 4,
        // The client compares the expiry with its own clock, which may be hours ahead.
        reservation_duration: 24 * HOUR,
        max_circuits: devices.saturating_mul(4),
        max_circuits_per_peer: 64,
        // A spent circuit is dialled again.
        max_circuit_duration: HOUR,
        max_circuit_bytes: 1 << 30,
        // libp2p's defaults allow one circuit in two minutes after a burst, and count all pages behind a proxy as one.
        reservation_rate_limiters: Vec::new(),
        circuit_src_rate_limiters: Vec::new(),
    };
    let config = config.reservation_rate_per_peer(BURST, REFILL).circuit_src_per_peer(BURST, REFILL);
    let mut relay = relay::Behaviour::new(keys.public().to_peer_id(), config);
    // Set only once: libp2p-relay 0.22 sends a change to connections that cannot take it, and those panic.
    relay.set_status(Some(relay::Status::Enable));
    relay
}
