//! The settings of a node, and how it is opened.

use std::collections::BTreeMap;
#[cfg(not(target_family = "wasm"))]
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rejoin_core::SpaceId;
use rejoin_core::engine::{Config, Push};
use rejoin_core::id::Nonce;
use rejoin_net::Multiaddr;
use rejoin_net::keys::Keys;
#[cfg(not(target_family = "wasm"))]
use rejoin_net::keys::Passphrase;
use rejoin_net::network::{Network, Settings};

#[cfg(feature = "libp2p")]
use super::ports;
use super::{Inner, Node};
use crate::Result;
use crate::place::{Directory, HostStorage, Kept, Shelf};

/// How soon two nodes compare roots after a change. It is short so that the status shows "in sync" quickly.
const ANTI_ENTROPY: Duration = Duration::from_secs(2);

/// The settings for opening a node. The defaults suit an app on a laptop.
#[derive(Clone, Debug)]
pub struct Builder {
    #[cfg(not(target_family = "wasm"))]
    pub(super) disk: DiskSettings,
    pub(super) keys: Option<Keys>,
    pub(super) called: String,
    pub(super) carried: Option<Network>,
    pub(super) shelf: Option<HostStorage>,
    pub(super) offline: bool,
    pub(super) known_peers: bool,
    pub(super) dormant: bool,
    pub(super) network: Settings,
    pub(super) log_bytes: u64,
    pub(super) chunk_bytes: usize,
    #[cfg(feature = "document")]
    pub(super) document_memory: usize,
    pub(super) push: Push,
    pub(super) anti_entropy: Duration,
    pub(super) sweep_after: Duration,
    pub(super) hub: bool,
    pub(super) hold_removals: Option<u64>,
    pub(super) counts: bool,
    pub(super) quarantine: Option<bool>,
}

/// The settings that need a data directory, or whose default depends on one.
#[cfg(not(target_family = "wasm"))]
#[derive(Clone, Debug, Default)]
pub(super) struct DiskSettings {
    pub(super) path: Option<PathBuf>,
    pub(super) passphrase: Option<Passphrase>,
    pub(super) accept_key: bool,
    pub(super) on_demand: bool,
    pub(super) through: Option<bool>,
    pub(super) awake: Option<usize>,
    pub(super) sleep_after: Duration,
}

impl Builder {
    /// The defaults of a node that stores nothing and does not listen.
    pub(super) fn in_memory() -> Self {
        let defaults = Config::new(SpaceId([0; 32]));
        Self {
            #[cfg(not(target_family = "wasm"))]
            disk: DiskSettings { sleep_after: Duration::from_secs(60), ..DiskSettings::default() },
            keys: None,
            called: String::new(),
            carried: None,
            shelf: None,
            offline: false,
            known_peers: true,
            dormant: false,
            network: Settings::quiet(),
            log_bytes: defaults.log_bytes,
            chunk_bytes: defaults.chunk_bytes,
            #[cfg(feature = "document")]
            document_memory: crate::cache::BYTES,
            push: defaults.push,
            anti_entropy: ANTI_ENTROPY,
            sweep_after: Duration::from_millis(defaults.sweep_after_ms),
            hub: defaults.hub,
            hold_removals: defaults.hold_removals,
            counts: false,
            quarantine: None,
        }
    }

    /// Opens a data directory whose device key is lost: takes the key file as it is, or creates one.
    /// The old key's rights in closed spaces do not carry over.
    #[cfg(not(target_family = "wasm"))]
    #[must_use]
    pub const fn accept_key(mut self, accepts: bool) -> Self {
        self.disk.accept_key = accepts;
        self
    }

    /// Opens each space only when [`Node::space_named`] or [`Node::spaces`] asks for it, which must happen within the runtime.
    /// A space does not sync before. For short-lived programs on a directory with many spaces.
    #[cfg(not(target_family = "wasm"))]
    #[must_use]
    pub const fn on_demand(mut self, on_demand: bool) -> Self {
        self.disk.on_demand = on_demand;
        self
    }

    /// Lets unused spaces sleep, and keeps at most this many of them open. For a hub with very many spaces.
    ///
    /// A sleeping space has no open file and little memory. It wakes when a device asks for it, when the app
    /// [looks it up](Node::space_named), or when its expired rows are due. Spaces that are in use do not count against the limit:
    /// those with a connected device, and those of which the app holds a handle, a watch, a feed or a snapshot.
    ///
    /// By default no space sleeps. A node without a data directory ignores this setting.
    #[cfg(not(target_family = "wasm"))]
    #[must_use]
    pub const fn awake(mut self, spaces: usize) -> Self {
        self.disk.awake = Some(spaces);
        self
    }

    /// Sets how long after its last use a space [falls asleep](Self::awake). The default is 60 seconds.
    #[cfg(not(target_family = "wasm"))]
    #[must_use]
    pub const fn sleep_after(mut self, time: Duration) -> Self {
        self.disk.sleep_after = time;
        self
    }

    /// Opens the node without a network. Writes sync the next time that it is opened online.
    #[must_use]
    pub fn offline(mut self, offline: bool) -> Self {
        self.offline = offline;
        self
    }

    /// Sets the passphrase of the device key; see [`Node::protect`]. A newly created key is encrypted with it.
    #[cfg(not(target_family = "wasm"))]
    #[must_use]
    pub fn passphrase(mut self, passphrase: impl Into<String>) -> Self {
        self.disk.passphrase = Some(Passphrase::new(passphrase));
        self
    }

    /// Sets the display name that members of closed spaces see, such as "Ada's laptop". It is recorded at admission.
    #[must_use]
    pub fn called(mut self, name: impl Into<String>) -> Self {
        self.called = name.into();
        self
    }

    /// Sets the addresses to listen on. The default is every interface.
    #[must_use]
    pub fn listen(mut self, addresses: impl IntoIterator<Item = Multiaddr>) -> Self {
        self.network.listen = addresses.into_iter().collect();
        self
    }

    /// Adds a peer to stay connected to.
    #[must_use]
    pub fn peer(mut self, address: Multiaddr) -> Self {
        self.network.peers.push(address);
        self
    }

    /// Sets whether to stay connected to the addresses from tickets. The default is `true`.
    #[must_use]
    pub fn known_peers(mut self, keep: bool) -> Self {
        self.known_peers = keep;
        self
    }

    /// Delays all timers, and dialling the addresses from tickets, until [`Node::wake`].
    ///
    /// Use it to show stored data while the host is still loading the rest of its code.
    #[must_use]
    pub fn dormant(mut self, dormant: bool) -> Self {
        self.dormant = dormant;
        self
    }

    /// Sets whether to discover peers on the local network, and to be discoverable there.
    #[must_use]
    pub fn mdns(mut self, mdns: bool) -> Self {
        self.network.mdns = mdns;
        self
    }

    /// Sets how many inbound devices may be connected at a time. Further devices get a notice and take turns.
    ///
    /// The default follows from the memory and the limit of open files: see [`rejoin_net::machine::devices`].
    #[must_use]
    pub fn connections(mut self, devices: u32) -> Self {
        self.network.inbound = devices;
        self
    }

    /// Adds a public address of this node, such as that of a proxy. Tickets include it.
    #[must_use]
    pub fn announce(mut self, address: Multiaddr) -> Self {
        self.network.announce.push(address);
        self
    }

    /// Sets whether to relay connections to peers that cannot be dialled, such as web pages and devices behind routers.
    ///
    /// The node relays for any space, including those that it does not hold. Use it on a reachable hub.
    #[must_use]
    pub fn relay(mut self, relay: bool) -> Self {
        self.network.relay = relay;
        self
    }

    /// Sets the certificate for WebSocket over TLS (`/tls/ws`). A page that was loaded by HTTPS cannot dial plain
    /// WebSocket.
    #[cfg(all(feature = "libp2p", not(target_family = "wasm")))]
    #[must_use]
    pub fn certificate(mut self, certificate: rejoin_net::swarm::Certificate) -> Self {
        self.network.certificate = Some(certificate);
        self
    }

    /// Sets the size of the log of recent changes; see [`Config::log_bytes`].
    ///
    /// With the default size, a node without storage keeps a shorter log for an open space that has few rows.
    #[must_use]
    pub fn log_bytes(mut self, bytes: u64) -> Self {
        self.log_bytes = bytes;
        self
    }

    /// Sets the approximate size of each space's document cache. The default is 64 MiB.
    ///
    /// A document that is in use stays in memory, whatever its size.
    #[cfg(feature = "document")]
    #[must_use]
    pub fn document_memory(mut self, bytes: usize) -> Self {
        self.document_memory = bytes;
        self
    }

    /// Sets the size of a sync frame; see [`Config::chunk_bytes`].
    #[must_use]
    pub fn chunk_bytes(mut self, bytes: usize) -> Self {
        self.chunk_bytes = bytes;
        self
    }

    /// Sets how new changes are pushed to connected peers; see [`Config::push`].
    #[must_use]
    pub fn push(mut self, push: Push) -> Self {
        self.push = push;
        self
    }

    /// Sets how often changing nodes compare roots; see [`Config::anti_entropy_ms`].
    #[must_use]
    pub fn anti_entropy(mut self, every: Duration) -> Self {
        self.anti_entropy = every;
        self
    }

    /// Sets how long expired rows stay hidden before they are removed. The default is one hour.
    ///
    /// A longer time tolerates devices with slower clocks.
    #[must_use]
    pub fn remove_expired_after(mut self, time: Duration) -> Self {
        self.sweep_after = time;
        self
    }

    /// Marks this node as always on. It then also removes the expired rows of other devices, which may never return.
    #[must_use]
    pub fn hub(mut self, hub: bool) -> Self {
        self.hub = hub;
        self
    }

    /// Holds back a sync that would remove more than `more_than` entries and more than a fifth of a space.
    ///
    /// [`Space::incidents`](crate::Space::incidents) then reports [`Held`](rejoin_core::engine::Event::Held). Until the
    /// app [allows](crate::Space::allow_removals) the removals, nothing is removed and nothing new arrives from that
    /// peer.
    ///
    /// This applies only to bulk syncs, which a device gets after a long absence. Removals that arrive as single
    /// changes are signed by their authors, and are always applied.
    #[must_use]
    pub fn hold_removals(mut self, more_than: u64) -> Self {
        self.hold_removals = Some(more_than);
        self
    }

    /// Lets a node in memory [confirm](crate::Commit::confirmed) changes as if it had a disk. Meant for tests.
    ///
    /// By default it does not count, because its data is lost when it closes.
    #[must_use]
    pub fn counts_as_disk(mut self, counts: bool) -> Self {
        self.counts = counts;
        self
    }

    /// Sets whether to quarantine the damaged file of a space.
    ///
    /// The file is moved aside unchanged. The space restarts empty under a new replica id, and syncs from its peers.
    /// Without quarantine, the space is unusable and its file stays in place.
    ///
    /// The default is `true`, unless the node is offline and so has no peers. A space that this device has
    /// [left](Node::leave) is never quarantined.
    #[must_use]
    pub fn quarantine(mut self, quarantine: bool) -> Self {
        self.quarantine = Some(quarantine);
        self
    }

    /// Sets the device key of a node in memory, for a host that stores the key itself. The default is a new key.
    #[must_use]
    pub fn keys(mut self, keys: Keys) -> Self {
        self.keys = Some(keys);
        self
    }

    /// Uses a network that the host provides instead of libp2p: see [`rejoin_net::network::bridge`].
    #[must_use]
    pub fn carried(mut self, network: Network) -> Self {
        self.carried = Some(network);
        self
    }

    /// Stores the spaces of a node in memory on the host's [`Shelf`]. `kept` holds the records stored so far.
    ///
    /// `lineage` identifies the storage location. A copy in another location writes under another replica id.
    #[must_use]
    pub fn shelf(mut self, shelf: Arc<dyn Shelf>, lineage: [u8; 16], kept: BTreeMap<SpaceId, Kept>) -> Self {
        self.shelf = Some(HostStorage::new(shelf, lineage, kept));
        self
    }

    /// Opens a node in memory whose data another node of this device stores, such as a second browser tab.
    ///
    /// The node starts empty; see [`Node::take_in`]. `place` identifies the storage location. Its replica ids derive
    /// from `lease`, which no other open node may use.
    ///
    /// Its writes are not gossiped. Peers relay gossip before they store it, and a write must not leave the device
    /// while the storing node could still lose it.
    #[must_use]
    pub fn beside(mut self, place: [u8; 16], lease: [u8; 16]) -> Self {
        self.push = Push::Streams;
        self.shelf = Some(HostStorage::leased(place, Nonce(lease)));
        self
    }

    /// Opens the node.
    pub async fn open(self) -> Result<Node> {
        #[cfg(not(target_family = "wasm"))]
        let directory = match &self.disk.path {
            Some(path) => Some(Directory::open(path).await?),
            None => None,
        };
        #[cfg(target_family = "wasm")]
        let directory = None;
        let keys = match (&directory, &self.keys) {
            #[cfg(not(target_family = "wasm"))]
            (Some(directory), _) => directory.keys(self.disk.passphrase.as_ref(), self.disk.accept_key)?,
            (_, Some(keys)) => keys.clone(),
            (_, None) => Keys::random()?,
        };
        #[cfg(not(target_family = "wasm"))]
        let (stores, files) = super::files::survey(&self, directory.as_ref(), &keys.peer())?;
        let network = self.network(&keys, directory.as_ref()).await?;
        #[cfg(not(target_family = "wasm"))]
        if let (Some(directory), Some(network), None) = (&directory, &network, &self.carried) {
            directory.watch_ports(network);
        }
        let kept = self.shelf.as_ref().map(HostStorage::spaces).unwrap_or_default();
        let inner = Inner {
            dormant: AtomicBool::new(self.dormant),
            settings: self,
            directory,
            keys,
            network,
            closed: AtomicBool::new(false),
            paused: AtomicBool::new(false),
            spaces: Mutex::default(),
            opening: Mutex::default(),
            #[cfg(not(target_family = "wasm"))]
            closers: Default::default(),
            #[cfg(not(target_family = "wasm"))]
            stores,
            #[cfg(not(target_family = "wasm"))]
            reach: Default::default(),
        };
        #[cfg(not(target_family = "wasm"))]
        let node = Node::owned(Arc::new(inner));
        #[cfg(target_family = "wasm")]
        let node = Node(Arc::new(inner));
        for space in kept {
            let name = node.0.settings.shelf.as_ref().and_then(|shelf| shelf.name_of(&space));
            if let Err(cause) = node.open_kept(space) {
                node.mark_unusable(space, name, cause);
            }
        }
        #[cfg(not(target_family = "wasm"))]
        {
            node.begin_sleeping();
            for id in files {
                node.add_file(id);
            }
        }
        #[cfg(not(target_family = "wasm"))]
        node.begin_reach();
        Ok(node)
    }

    async fn network(&self, keys: &Keys, directory: Option<&Directory>) -> Result<Option<Network>> {
        if self.offline || self.carried.is_some() {
            return Ok(self.carried.clone());
        }
        #[cfg(feature = "libp2p")]
        {
            self.network.listen.iter().try_for_each(ports::check)?;
            let mut settings = self.network.clone();
            if directory.is_some() {
                settings.listen = ports::usual(&settings.listen, &keys.peer());
            }
            #[cfg(not(target_family = "wasm"))]
            let settings = Settings { through_public: self.uses_public_relays(), ..settings };
            #[cfg(all(feature = "webrtc", not(target_family = "wasm")))]
            let settings = Settings { webrtc: directory.map(Directory::webrtc), ..settings };
            let _ = directory;
            Ok(Some(Network::join(keys.transport(), settings).await?))
        }
        #[cfg(not(feature = "libp2p"))]
        {
            let _ = (keys, directory);
            Ok(None)
        }
    }
}
