//! How a node takes part in the network.

use std::time::Duration;

use crate::Multiaddr;
use crate::features::EDITION;
use crate::wire::Patience;

const HEARTBEAT: Duration = Duration::from_secs(3);

/// How a node takes part in the network. Start from [`Settings::quiet`].
#[derive(Clone, Debug)]
pub struct Settings {
    /// Where to listen. With no address, the node can only dial.
    pub listen: Vec<Multiaddr>,
    /// Peers to stay connected to.
    pub peers: Vec<Multiaddr>,
    /// Further addresses that lead to this node, such as that of a proxy. Tickets and relay reservations name them.
    pub announce: Vec<Multiaddr>,
    /// Whether to find peers on the local network.
    pub mdns: bool,
    /// Whether peers that cannot listen, such as pages, may be reached through this node.
    pub relay: bool,
    /// Whether to be reached through any peer that relays. For a node that cannot listen.
    pub through: bool,
    /// Whether to be reached through dialled relays with a public address, if they see this node behind a router.
    #[cfg(not(target_family = "wasm"))]
    pub through_public: bool,
    /// Relays to stay connected to, and to be reached through.
    #[cfg(not(target_family = "wasm"))]
    pub relays: Vec<Multiaddr>,
    /// The time between two pings. A silent connection is closed after four to six heartbeats, or after nine seconds if that is
    /// sooner, but never before three heartbeats.
    pub heartbeat: Duration,
    /// How many devices that dial in may be connected at a time. Further ones take turns. The default is
    /// [`machine::devices`](crate::machine::devices).
    pub inbound: u32,
    /// The certificate for WebSocket over TLS.
    #[cfg(all(feature = "libp2p", not(target_family = "wasm")))]
    pub certificate: Option<crate::swarm::Certificate>,
    /// The file of the WebRTC certificate, which is created if missing. `None` makes a new certificate at each start.
    /// Addresses contain its hash, so the earlier ones then stop working.
    #[cfg(all(feature = "webrtc", not(target_family = "wasm")))]
    pub webrtc: Option<std::path::PathBuf>,
    /// How many of a thousand gossiped messages are dropped, for tests.
    #[cfg(feature = "faults")]
    pub gossip_loss: u32,
    /// Replaces the time that a peer may take for a greeting or a frame.
    #[cfg(feature = "faults")]
    pub patience: Option<Duration>,
    /// Replaces the time for which a device keeps its place while others wait.
    #[cfg(feature = "faults")]
    pub turn: Option<Duration>,
    /// Speaks only the protocols of release 0.1.0.
    #[cfg(feature = "faults")]
    pub is_released: bool,
    /// Acts like the next release, which knows every feature.
    #[cfg(feature = "faults")]
    pub is_later: bool,
}

/// What only tests change.
#[derive(Clone, Copy, Default)]
pub(crate) struct Faults {
    pub(crate) gossip_loss: u32,
    pub(crate) patience: Patience,
    #[cfg(feature = "libp2p")]
    pub(crate) turn: Option<Duration>,
    #[cfg(feature = "libp2p")]
    pub(crate) is_released: bool,
    pub(crate) is_later: bool,
}

impl Faults {
    /// The [edition](crate::features) whose features the node knows.
    pub(crate) const fn edition(&self) -> u8 {
        EDITION + self.is_later as u8
    }
}

impl Settings {
    /// A node that neither listens nor dials by itself.
    pub fn quiet() -> Self {
        Self {
            listen: Vec::new(),
            peers: Vec::new(),
            announce: Vec::new(),
            mdns: false,
            relay: false,
            through: false,
            #[cfg(not(target_family = "wasm"))]
            through_public: false,
            #[cfg(not(target_family = "wasm"))]
            relays: Vec::new(),
            heartbeat: HEARTBEAT,
            inbound: crate::machine::devices(),
            #[cfg(all(feature = "libp2p", not(target_family = "wasm")))]
            certificate: None,
            #[cfg(all(feature = "webrtc", not(target_family = "wasm")))]
            webrtc: None,
            #[cfg(feature = "faults")]
            gossip_loss: 0,
            #[cfg(feature = "faults")]
            patience: None,
            #[cfg(feature = "faults")]
            turn: None,
            #[cfg(feature = "faults")]
            is_released: false,
            #[cfg(feature = "faults")]
            is_later: false,
        }
    }

    #[cfg(feature = "libp2p")]
    pub(crate) fn faults(&self) -> Faults {
        #[cfg(feature = "faults")]
        {
            let all = |time| Patience { greeting: time, frame: time, goodbye: time };
            let Self { gossip_loss, turn, is_released, is_later, .. } = *self;
            Faults {
                gossip_loss,
                patience: self.patience.map_or_else(Patience::default, all),
                turn,
                is_released,
                is_later,
            }
        }
        #[cfg(not(feature = "faults"))]
        Faults::default()
    }
}
