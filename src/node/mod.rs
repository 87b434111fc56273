//! A node: this device, its spaces, and its part in the network.

#[cfg(not(target_family = "wasm"))]
mod backup;
mod beside;
mod builder;
#[cfg(not(target_family = "wasm"))]
mod catalog;
mod closed;
#[cfg(not(target_family = "wasm"))]
mod dialling;
#[cfg(not(target_family = "wasm"))]
mod files;
#[cfg(not(target_family = "wasm"))]
mod health;
mod join;
mod leave;
#[cfg(not(target_family = "wasm"))]
mod listing;
mod lookup;
#[cfg(not(target_family = "wasm"))]
mod metrics;
#[cfg(not(target_family = "wasm"))]
mod owner;
mod pause;
#[cfg(not(target_family = "wasm"))]
mod placed;
#[cfg(feature = "libp2p")]
mod ports;
#[cfg(not(target_family = "wasm"))]
mod purge;
#[cfg(not(target_family = "wasm"))]
mod quarantine;
#[cfg(not(target_family = "wasm"))]
mod reach;
mod reopen;
#[cfg(not(target_family = "wasm"))]
mod salvage;
#[cfg(not(target_family = "wasm"))]
mod sleep;
mod sync;
#[cfg(not(target_family = "wasm"))]
mod waking;

#[cfg(not(target_family = "wasm"))]
use std::path::Path;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use litemap::LiteMap;
use rejoin_core::engine::Config;
use rejoin_core::identity::{Genesis, Identity};
use rejoin_core::{DeviceKey, SpaceId};
#[cfg(not(target_family = "wasm"))]
use rejoin_net::keys::Passphrase;
use rejoin_net::keys::{Keys, random};
use rejoin_net::network::Network;
use rejoin_net::replica::{Allowance, Options, Replica, disk_of};
use rejoin_net::{Multiaddr, PeerId};

use crate::members::{keep_removal, membership};
use crate::name::Name;
use crate::place::{Directory, HostStorage, Opened, fact};
use crate::space::{Inner as SpaceInner, elsewhere};
use crate::{Error, Quarantined, Result, Space};

#[cfg(not(target_family = "wasm"))]
pub use backup::{Restore, name_in, verify_backup};
pub use builder::Builder;
#[cfg(not(target_family = "wasm"))]
pub use listing::{Asleep, Listed};
use lookup::Unusable;
#[cfg(not(target_family = "wasm"))]
pub use salvage::{Salvage, Salvaged};

struct Inner {
    settings: Builder,
    directory: Option<Directory>,
    keys: Keys,
    network: Option<Network>,
    /// See [`Node::pause`].
    paused: AtomicBool,
    /// See [`Builder::dormant`].
    dormant: AtomicBool,
    /// Set when [`Node::close`] begins, or when the app drops its last handle.
    closed: AtomicBool,
    /// The open spaces. An unusable file affects only its own space.
    spaces: Mutex<LiteMap<SpaceId, Result<Space, Unusable>>>,
    /// Held while a caller checks for a space and opens it.
    opening: Mutex<()>,
    /// The calls that close a space, by its id.
    #[cfg(not(target_family = "wasm"))]
    closers: crate::single_flight::SingleFlight,
    /// All spaces, including those that sleep or are opened [on demand](Builder::on_demand).
    #[cfg(not(target_family = "wasm"))]
    stores: waking::Stores,
    /// Publishes and dials relayed addresses.
    #[cfg(not(target_family = "wasm"))]
    reach: std::sync::OnceLock<rejoin_net::host::Task>,
}

/// This device: its key, its spaces and its connections. Cheap to clone; all clones are the same node.
///
/// [Close](Node::close) it when you are done, so that pending changes are saved.
///
/// ```no_run
/// # async fn run() -> rejoin::Result<()> {
/// let node = rejoin::Node::open("data").await?;
/// let notes = node.create("notes").await?;
/// let ticket = notes.ticket(rejoin::Grant::Write).await?;
/// println!("{ticket}");                   // another device passes this to `Node::join`
/// node.close().await
/// # }
/// ```
#[derive(Clone)]
pub struct Node(Arc<Inner>, #[cfg(not(target_family = "wasm"))] Option<Arc<owner::Owner>>);

impl Node {
    /// Opens or creates the data directory at a path, and joins the network.
    ///
    /// If this process has dropped a node there without closing it, this waits up to ten seconds for its files to
    /// close.
    #[cfg(not(target_family = "wasm"))]
    pub async fn open(path: impl AsRef<Path>) -> Result<Self> {
        Self::builder(path).open().await
    }

    /// Opens a node in memory, for tests. It stores nothing and does not listen, but it can dial.
    pub async fn memory() -> Result<Self> {
        Self::memory_builder().open().await
    }

    /// Returns a builder for a node with a data directory at a path.
    #[cfg(not(target_family = "wasm"))]
    pub fn builder(path: impl AsRef<Path>) -> Builder {
        let every = ["/ip4/0.0.0.0/tcp/0", "/ip4/0.0.0.0/udp/0/quic-v1"];
        let listen = every.iter().map(|address| address.parse().expect("an address"));
        let mut builder = Builder::in_memory().listen(listen).mdns(true);
        builder.disk.path = Some(path.as_ref().to_owned());
        builder
    }

    /// Returns a builder for a node in memory.
    pub fn memory_builder() -> Builder {
        Builder::in_memory()
    }

    /// Returns this node's id on the network.
    pub fn id(&self) -> PeerId {
        self.0.keys.peer()
    }

    /// Returns the data directory, or `None` for a node in memory.
    #[cfg(not(target_family = "wasm"))]
    pub fn directory(&self) -> Option<&Path> {
        self.0.settings.disk.path.as_deref()
    }

    /// Returns the addresses that this node listens on.
    pub fn addresses(&self) -> Vec<Multiaddr> {
        self.0.network.as_ref().map(|network| network.listening().borrow().clone()).unwrap_or_default()
    }

    /// Encrypts the device key with a passphrase, or removes the passphrase with `None`.
    ///
    /// Opening the data directory then needs [`Builder::passphrase`]. This protects only the key, which allows writing
    /// as this device. To protect the data, encrypt the disk.
    #[cfg(not(target_family = "wasm"))]
    pub fn protect(&self, passphrase: Option<&str>) -> Result<()> {
        self.check_open()?;
        let directory = self.0.directory.as_ref().ok_or(Error::InMemory)?;
        directory.protect(&self.0.keys, passphrase.map(Passphrase::new).as_ref())
    }

    /// Returns whether the key file is as this node last read or wrote it. If not, [`Node::protect`] writes it again.
    #[cfg(not(target_family = "wasm"))]
    pub fn is_key_intact(&self) -> bool {
        self.0.directory.as_ref().is_none_or(Directory::is_key_intact)
    }

    /// Returns the public key that identifies this device as an author and as a member.
    pub fn device(&self) -> DeviceKey {
        self.0.keys.device().device()
    }

    /// Returns the node's network, or `None` if it was opened offline.
    pub fn network(&self) -> Option<&Network> {
        self.0.network.as_ref()
    }

    /// Creates an open space. Any device with its [ticket](Space::ticket) can join and write.
    pub async fn create(&self, name: &str) -> Result<Space> {
        let nonce = random().map_err(rejoin_net::keys::KeyError::from)?;
        let genesis = Genesis::open(self.0.keys.device().device(), nonce);
        self.begin_space(genesis.space(), name, &[(fact::GENESIS, &genesis.encode())])
    }

    /// Starts the timers of a [dormant](Builder::dormant) node, and dials the addresses from tickets.
    pub fn wake(&self) -> Result<()> {
        self.check_open()?;
        self.0.dormant.store(false, Ordering::SeqCst);
        let mut outcome = Ok(());
        #[cfg(not(target_family = "wasm"))]
        self.keep_peers_of_sleepers();
        for space in self.open_spaces() {
            space.replica().wake();
            // Report the first failure, and still wake the other spaces.
            outcome = outcome.and(self.keep(&space));
        }
        outcome
    }

    fn is_dormant(&self) -> bool {
        self.0.dormant.load(Ordering::SeqCst)
    }

    /// Returns the usable spaces of this device, ordered by name.
    ///
    /// It wakes all that [sleep](Builder::awake). [`Node::list_spaces`] and [`Node::each_space`] do not.
    pub fn spaces(&self) -> Vec<Space> {
        #[cfg(not(target_family = "wasm"))]
        let _awake: Vec<_> = self.each_space().collect();
        self.open_spaces()
    }

    /// Returns the spaces that are already open. That is all of them, unless spaces sleep or are opened on demand.
    pub fn open_spaces(&self) -> Vec<Space> {
        let mut spaces: Vec<Space> =
            self.spaces_lock().values().filter_map(|space| space.as_ref().ok().cloned()).collect();
        spaces.sort_by(|a, b| a.name().cmp(b.name()));
        spaces
    }

    /// Returns the spaces whose files cannot be used, each with its error.
    pub fn unusable(&self) -> Vec<(SpaceId, Arc<Error>)> {
        let spaces = self.spaces_lock();
        spaces.iter().filter_map(|(id, space)| Some((*id, space.as_ref().err()?.cause.clone()))).collect()
    }

    /// Saves pending changes, disconnects from peers, and unlocks the data directory.
    ///
    /// Later calls on the node and its handles fail with an error for which [`Error::is_node_closed`] is true. Closing
    /// again does nothing.
    ///
    /// # Errors
    /// Among others, [`Error::Lost`] if a [detached](crate::Commit::detach) change could not be saved.
    pub async fn close(&self) -> Result<()> {
        self.0.closed.store(true, Ordering::SeqCst);
        // Waits for a space that is being created, so that it is closed below.
        drop(self.opening());
        #[cfg(not(target_family = "wasm"))]
        self.0.stores.settle();
        let mut outcome = Ok(());
        // Report the first failure, and still close the other spaces.
        let mut note = |closed: Result<()>| match closed {
            // A concurrent or cancelled call has closed it.
            Err(error @ Error::Store(_)) if error.is_node_closed() => {}
            closed if outcome.is_ok() => outcome = closed,
            _ => {}
        };
        #[cfg(not(target_family = "wasm"))]
        self.close_spaces(&mut note).await;
        #[cfg(target_family = "wasm")]
        for space in self.open_spaces() {
            note(space.close().await);
        }
        if let Some(network) = &self.0.network {
            network.leave_all().await;
        }
        #[cfg(not(target_family = "wasm"))]
        self.0.stores.catalog().clear();
        self.spaces_lock().clear();
        #[cfg(not(target_family = "wasm"))]
        if let Some(directory) = &self.0.directory {
            // A space that is being forgotten is no longer listed, and its file is deleted under this lock.
            let _opening = self.opening();
            directory.release();
        }
        outcome
    }

    /// In a page, no other node waits for this one.
    #[cfg(target_family = "wasm")]
    fn for_task(&self) -> Self {
        self.clone()
    }

    fn check_open(&self) -> Result<()> {
        if self.0.closed.load(Ordering::SeqCst) { Err(Error::node_closed()) } else { Ok(()) }
    }

    fn spaces_lock(&self) -> MutexGuard<'_, LiteMap<SpaceId, Result<Space, Unusable>>> {
        self.0.spaces.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn opening(&self) -> MutexGuard<'_, ()> {
        self.0.opening.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn here(&self, space: &SpaceId) -> Option<Space> {
        self.find(space).filter(|_| self.check_open().is_ok())?.ok()
    }

    /// Opens a space that is new here, unless a concurrent call has done so. A failure leaves no file behind.
    fn begin_space(&self, id: SpaceId, name: &str, known: &[(&'static str, &[u8])]) -> Result<Space> {
        let _turn = self.opening();
        if let Some(space) = self.here(&id) {
            return Ok(space);
        }
        self.check_open()?;
        // The space is unusable. New records would follow the unreadable ones, and be lost with them.
        if self.0.settings.shelf.is_some() && self.find(&id).is_some() {
            return self.space_by_id(&id);
        }
        self.check_name(&id, name)?;
        #[cfg(not(target_family = "wasm"))]
        self.make_room();
        let known = [&[(fact::NAME, name.as_bytes())], known].concat();
        #[cfg(not(target_family = "wasm"))]
        if let Some(directory) = self.0.directory.as_ref().filter(|directory| !directory.file(&id).exists()) {
            directory
                .prepare(&id, known.iter().map(|(name, value)| (*name, value.to_vec())))?
                .put_in_place()?;
            return self.open_space(id, &[], None).inspect_err(|_| drop(directory.remove(&id)));
        }
        self.open_space(id, &known, None)
    }

    /// Returns the file of a space, if the node has a data directory.
    fn file(&self, id: &SpaceId) -> Option<PathBuf> {
        self.0.directory.as_ref().map(|directory| directory.file(id))
    }

    /// Builds the engine's settings. `beside` means that another node of this device stores the data.
    fn config(&self, id: SpaceId, beside: bool) -> Config {
        let settings = &self.0.settings;
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let is_shelved = settings.shelf.is_some() && !beside;
        Config {
            keeps: self.0.directory.is_some() || is_shelved || settings.counts,
            log_bytes: settings.log_bytes,
            chunk_bytes: settings.chunk_bytes,
            push: settings.push,
            anti_entropy_ms: millis(settings.anti_entropy),
            sweep_after_ms: millis(settings.sweep_after),
            hub: settings.hub,
            hold_removals: settings.hold_removals,
            ..Config::new(id)
        }
    }

    /// Opens a space, and stores the facts in `known`.
    fn open_space(
        &self,
        id: SpaceId,
        known: &[(&'static str, &[u8])],
        quarantined: Option<Quarantined>,
    ) -> Result<Space> {
        let beside = self.0.settings.shelf.as_ref().is_some_and(HostStorage::is_kept_elsewhere);
        let Opened { storage, committer, facts, lineage, lease, derived_is_sound, .. } =
            self.open_store(id)?;
        #[cfg(not(target_family = "wasm"))]
        let lacks_wal = matches!(&storage, rejoin_net::replica::Storage::Disk(store) if store.lacks_wal());
        let facts = Arc::new(facts);
        known.iter().try_for_each(|(name, value)| facts.set(name, value))?;
        let name = facts.get(fact::NAME)?.and_then(|name| String::from_utf8(name).ok());
        let config = Config { lineage, lease, ..self.config(id, beside) };
        let network = match facts.get(fact::LEFT)? {
            Some(_) => None,
            None => self.0.network.clone(),
        };
        let options = Options {
            config,
            peer: self.0.keys.peer(),
            identity: Box::new(self.0.keys.device()),
            storage,
            committer,
            network: network.clone(),
            elsewhere: (!beside).then(|| elsewhere(&facts)).transpose()?,
            membership: membership(id, &facts, self.0.keys.device(), &self.0.settings.called)?,
            disk: self.file(&id).map(disk_of),
            allowance: Allowance::default(),
            dormant: self.is_dormant(),
            seed: random().map_err(rejoin_net::keys::KeyError::from)?,
        };
        let open = if facts.get(fact::JOINING)?.is_some() { Replica::join } else { Replica::open };
        let replica =
            open(options).map_err(|error| Error::Open { path: self.file(&id).unwrap_or_default(), error })?;
        keep_removal(&replica, &facts)?;
        if !derived_is_sound {
            replica.give_up_derived()?;
        }
        #[cfg(not(target_family = "wasm"))]
        facts.update_label();
        let name = Name::new(name.unwrap_or_else(|| format!("{id:?}")));
        let space = Space(Arc::new(SpaceInner {
            name,
            replica,
            network,
            facts,
            #[cfg(not(target_family = "wasm"))]
            file: self.file(&id).and_then(|path| Some((std::path::absolute(path).ok()?, lineage))),
            single_flight: Default::default(),
            quarantined,
            #[cfg(not(target_family = "wasm"))]
            lacks_wal,
            #[cfg(feature = "document")]
            documents: crate::cache::Cache::new(self.0.settings.document_memory),
            texts: crate::cache::Cache::new(crate::cache::BYTES),
            list_ends: Default::default(),
            announcement: Default::default(),
            workflow: Default::default(),
        }));
        self.spaces_lock().insert(id, Ok(space.clone()));
        #[cfg(not(target_family = "wasm"))]
        self.0.stores.catalog().on_open(id, space.name());
        // The node may have been woken while the space was opening.
        if !self.is_dormant() {
            space.replica().wake();
        }
        Ok(space)
    }

    fn open_store(&self, id: SpaceId) -> Result<Opened> {
        Ok(match &self.0.directory {
            #[cfg(not(target_family = "wasm"))]
            Some(directory) => {
                self.check_open_files()?;
                quarantine::checked(directory.open_space(&id)?, id)?
            }
            #[cfg(target_family = "wasm")]
            Some(none) => match *none {},
            None => match &self.0.settings.shelf {
                Some(shelf) => shelf.open_space(id)?,
                None => Opened::in_memory(),
            },
        })
    }

    /// Each space has a file open. Without the spare files, a full node could accept neither devices nor commands.
    #[cfg(not(target_family = "wasm"))]
    fn check_open_files(&self) -> Result<()> {
        use rejoin_net::machine::{SPARE_FILES, open_files};
        let spaces = self.spaces_lock().values().filter(|space| space.is_ok()).count() as u64;
        let spare = if self.0.network.is_some() { SPARE_FILES } else { SPARE_FILES / 3 };
        open_files()
            .filter(|limit| spaces + spare >= *limit)
            .map_or(Ok(()), |limit| Err(Error::OpenFiles { limit }))
    }

    #[cfg(not(target_family = "wasm"))]
    fn open_file(&self, id: SpaceId) -> Result<Space> {
        let space = match self.open_space(id, &[], None) {
            Err(error) if self.quarantines(id, &error) => self.restart_empty(id, &error)?,
            opened => opened?,
        };
        self.keep(&space)?;
        Ok(space)
    }

    /// Stays connected to the known peers of a space, unless that is [turned off](Builder::known_peers).
    fn keep(&self, space: &Space) -> Result<()> {
        let keeps = self.0.settings.known_peers && !self.is_dormant();
        if let Some(network) = space.0.network.as_ref().filter(|_| keeps) {
            space.known_peers()?.into_iter().for_each(|address| network.keep(address));
        }
        Ok(())
    }
}
