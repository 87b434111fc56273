//! A space: the unit of data that devices share and sync.

use std::any::Any;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use rejoin_core::engine::{ReadError, Reader};
use rejoin_core::id::Root;
use rejoin_core::identity::{Ed25519, Genesis};
use rejoin_core::row::Kind;
use rejoin_core::store::StoreError;
use rejoin_core::{Dot, ReplicaId, SpaceId, VersionVector, codec};
use rejoin_net::Multiaddr;
use rejoin_net::network::Network;
use rejoin_net::replica::{News, Replica, Storage};

use crate::announcement::Announcement;
use crate::list_ends::ListEnds;
use crate::place::{Facts, fact};
use crate::single_flight::SingleFlight;
use crate::tasks::blocking;
use crate::ticket::best_first;
use crate::{
    Changes, Error, Grant, Incident, Quarantined, Result, Status, Summary, Ticket, Watch, What, relayed,
};

pub use rejoin_net::replica::PeerStatus as Peer;

/// An object that has rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectInfo {
    /// The data type of the object.
    pub kind: Kind,
    /// The path of the object.
    pub path: String,
    /// The number of live rows.
    pub rows: u64,
}

pub(crate) struct Inner {
    pub(crate) name: crate::name::Name,
    pub(crate) replica: Replica,
    pub(crate) network: Option<Network>,
    pub(crate) facts: Arc<Facts>,
    /// The absolute path of the store, and its lineage at the opening.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) file: Option<(std::path::PathBuf, [u8; 16])>,
    pub(crate) single_flight: SingleFlight,
    /// Set if the space's damaged file was quarantined during opening.
    pub(crate) quarantined: Option<Quarantined>,
    #[cfg(not(target_family = "wasm"))]
    pub(crate) lacks_wal: bool,
    #[cfg(feature = "document")]
    pub(crate) documents: crate::cache::Cache<rejoin_core::crdt::DocumentView>,
    pub(crate) texts: crate::cache::Cache<rejoin_core::crdt::TextView>,
    pub(crate) list_ends: ListEnds,
    pub(crate) announcement: Announcement,
    /// The state of the module `workflow`. Its type is erased, so that a space does not depend on that module.
    pub(crate) workflow: OnceLock<Box<dyn Any + Send + Sync>>,
}

/// A set of objects that devices share and sync. Cheap to clone; all clones are the same space.
///
/// Each object has a path and a data type, and is created by its first write.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
/// # let node = rejoin::Node::memory().await?;
/// let shop = node.create("shop").await?;
/// let (stock, sales) = (shop.map::<String, u32>("stock"), shop.counter("sales"));
///
/// // One transaction: every device sees both writes or neither.
/// shop.batch(|batch| {
///     batch.put(&stock, "tea".into(), 9);
///     batch.add(&sales, 1);
///     Ok(())
/// }).await?;
/// assert_eq!(sales.get()?, 1);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Space(pub(crate) Arc<Inner>);

impl std::fmt::Debug for Space {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Space({}, {:?})", self.name(), self.id())
    }
}

impl Space {
    /// Returns the name of the space on this device.
    pub fn name(&self) -> &str {
        self.0.name.get()
    }

    /// Returns the id of the space, which is the same on all devices.
    pub fn id(&self) -> SpaceId {
        self.0.replica.space()
    }

    /// Returns the replica id that this device writes under, or `None` before the first write.
    ///
    /// Other devices need it to transfer rights of a bounded counter. The id changes after a restore, a copy or a fork.
    pub fn author(&self) -> Result<Option<ReplicaId>> {
        Ok(self.0.replica.author()?)
    }

    /// Returns whether this device has [left](crate::Node::leave) the space.
    pub fn is_left(&self) -> Result<bool> {
        Ok(self.0.facts.get(fact::LEFT)?.is_some())
    }

    /// Fails once the node is closed. For calls that do not read the store first.
    pub(crate) fn check_open(&self) -> Result<()> {
        self.author().map(drop)
    }

    /// Returns why the space is closed or unusable, and otherwise `error`.
    pub(crate) fn closed_or(&self, error: Error) -> Error {
        self.check_open().err().unwrap_or(error)
    }

    pub(crate) fn replica(&self) -> &Replica {
        &self.0.replica
    }

    /// Reads the space through your own views, or those of [`crate::core::crdt`]. `read` must not call the space again.
    pub fn read<T>(&self, read: impl FnOnce(&Reader<'_, Storage>) -> Result<T, ReadError>) -> Result<T> {
        self.0.replica.read(|reader| read(reader).map_err(Error::from))
    }

    /// Returns records that hold the whole space, so that a [host that stores it](crate::Shelf) can compact its
    /// journal.
    ///
    /// They lack any commit that is still being stored. So while the space is written or synced, take the image that
    /// [`Journal::compact`](rejoin_net::replica::journal::Journal::compact) offers.
    pub fn image(&self) -> Result<Vec<Vec<u8>>> {
        Ok(self.0.replica.image()?)
    }

    /// Waits until all earlier writes of this device are on its disk.
    ///
    /// If a [detached](crate::Commit::detach) change could not be saved, this reports the error once.
    pub async fn saved(&self) -> Result<()> {
        let last = self.last()?;
        self.0.replica.all_saved(last).await.map_err(|lost| Error::of_wait(lost, self.replica()))
    }

    /// Returns the newest change of this device, if any.
    fn last(&self) -> Result<Option<Dot>> {
        let Some(author) = self.author()? else { return Ok(None) };
        let seq = self.0.replica.version_vector()?.seq(&author);
        Ok((seq > 0).then(|| Dot::new(author, seq)))
    }

    /// Waits until all earlier writes of this device are on its disk and on the disks of `others` more devices.
    ///
    /// Only directly connected devices count. There is no timeout. Fails as [`Self::saved`] does.
    pub async fn held(&self, others: usize) -> Result<()> {
        let last = self.last()?;
        // The next change reuses the dot of a lost one, and peers would then confirm the wrong change.
        self.0.replica.all_saved(last).await.map_err(|lost| Error::of_wait(lost, self.replica()))?;
        if let Some(last) = last {
            self.0.replica.held(last, others).await.map_err(|lost| Error::of_wait(lost, self.replica()))?;
        }
        Ok(())
    }

    /// Waits until all visible changes, local or remote, are on this device's disk.
    pub async fn settled(&self) -> Result<()> {
        self.0.replica.settled().await.map_err(|lost| Error::of_wait(lost, self.replica()))
    }

    /// Lists the objects that have a live row, ordered by path. Reads all rows.
    pub fn objects(&self) -> Result<Vec<ObjectInfo>> {
        let mut found: Vec<ObjectInfo> = Vec::new();
        self.0.replica.visit_rows(&mut |key, _| match found.last_mut() {
            _ if relayed::is_hidden(key) => {}
            // Rows come in key order, so those of one object follow each other.
            Some(last) if last.kind == key.kind() && last.path == key.path() => last.rows += 1,
            _ => found.push(ObjectInfo { kind: key.kind(), path: key.path().to_owned(), rows: 1 }),
        })?;
        found.sort_by(|a, b| (&a.path, a.kind).cmp(&(&b.path, b.kind)));
        Ok(found)
    }

    /// Subscribes to all later changes, local or remote.
    pub fn changes(&self) -> Changes {
        Changes::new(&self.0.replica)
    }

    /// Subscribes to the replica's raw notifications, for building your own handles.
    ///
    /// A slow receiver misses the oldest notifications and gets a `Lagged` error.
    pub fn news(&self) -> tokio::sync::broadcast::Receiver<News> {
        self.0.replica.news()
    }

    /// Watches the peers of this space that have connected since it was opened.
    pub fn peers(&self) -> Watch<Vec<Peer>> {
        let replica = self.0.replica.clone();
        Watch::new(&self.0.replica, |news| matches!(news, News::Peers), move || Ok(replica.summary()?.peers))
    }

    /// Allows the next sync to remove any number of rows, after a sync was [held back](crate::Builder::hold_removals).
    pub fn allow_removals(&self) -> Result<()> {
        self.0.replica.allow_removals().map_err(Error::Store)
    }

    /// Watches the incidents since the space was opened: events that an operator may want to know about.
    pub fn incidents(&self) -> Watch<Vec<Incident>> {
        let (space, replica) = (self.clone(), self.0.replica.clone());
        let notices = AtomicUsize::new(replica.notices().len());
        let wants = move |news: &News| match news {
            News::Peers => {
                let now = replica.notices().len();
                notices.swap(now, Ordering::Relaxed) != now
            }
            news => matches!(news, News::Event(_)),
        };
        Watch::new(&self.0.replica, wants, move || Ok(space.past_incidents()))
    }

    /// Returns what [`Space::incidents`] shows now. The first watch of a space takes about 100 kB, and this call takes none.
    pub fn past_incidents(&self) -> Vec<Incident> {
        let first = self.0.quarantined.iter().map(|it| What::Quarantined(it.clone()));
        #[cfg(not(target_family = "wasm"))]
        let first = first.chain(self.0.lacks_wal.then_some(What::MissingWal));
        let mut incidents: Vec<Incident> = first.map(|what| Incident { number: 0, what }).collect();
        let before = incidents.len() as u64;
        for (number, event) in self.0.replica.events() {
            incidents.push(Incident { number: before + number, what: What::Engine(event) });
        }
        for (number, mut outdated) in self.0.replica.notices() {
            self.name_outdated(std::slice::from_mut(&mut outdated));
            let at = incidents.partition_point(|incident| incident.number < before + number);
            incidents.insert(at, Incident { number: before + number, what: What::Outdated(outdated) });
        }
        incidents
    }

    /// Returns the part of the [`Status`] that is cheap enough to show all the time.
    pub fn summary(&self) -> Result<Summary> {
        Ok(self.0.replica.summary()?)
    }

    /// Returns the root, the counters and the peers of the space.
    pub fn status(&self) -> Result<Status> {
        Ok(self.0.replica.status()?)
    }

    /// Returns how many rows the open streams have sent and received. Use it to show the progress of a sync.
    pub fn carried(&self) -> u64 {
        self.0.replica.carried()
    }

    /// Returns how many rows have arrived from peers that have not been in sync since they connected.
    pub fn received(&self) -> u64 {
        self.0.replica.received()
    }

    /// Whether the space was [isolated](Space::set_isolated).
    #[doc(hidden)]
    pub fn is_isolated(&self) -> Result<bool> {
        Ok(self.0.facts.get(fact::ISOLATED)?.is_some())
    }

    /// Limits syncing to the tabs of this device. The npm package leaves a space this way. Call it after each opening.
    #[doc(hidden)]
    pub async fn set_isolated(&self, is_isolated: bool) -> Result<()> {
        self.0.replica.set_isolated(is_isolated).await;
        match (self.is_isolated()?, is_isolated) {
            (false, true) => {
                self.write_facts(|facts| facts.set(fact::ISOLATED, b"1").and(facts.remove(fact::PEERS))).await
            }
            (true, false) => self.write_facts(|facts| facts.remove(fact::ISOLATED)).await,
            _ => Ok(()),
        }
    }

    /// Returns the root hash. Equal roots mean equal data.
    pub fn root(&self) -> Result<Root> {
        Ok(self.0.replica.root()?)
    }

    /// Checks the stored data against its hashes and signatures. Reads the whole store; reads, writes and sync
    /// continue.
    ///
    /// # Errors
    /// [`Error::Damaged`] names the first inconsistency.
    pub async fn verify(&self) -> Result<()> {
        self.verify_telling(|_, _| {}).await
    }

    /// Like [`Space::verify`], and calls `progress` with the number of checked rows and the approximate total.
    ///
    /// # Errors
    /// [`Error::Damaged`] names the first inconsistency.
    pub async fn verify_telling(&self, mut progress: impl FnMut(u64, u64) + Send + 'static) -> Result<()> {
        let space = self.clone();
        let check = move || {
            let replica = space.replica();
            let (moment, rows) = replica.moment()?;
            // Any key will do: it only verifies signatures.
            let verifier = Ed25519::from_seed([0; 32]);
            let found = |damage: fn(String) -> Error, wrong| {
                // A close or a failed commit during the check does not mean that the file is damaged.
                if let Some(closed) = space.check_open().err().filter(Error::is_node_closed) {
                    return closed;
                }
                if moment.store().is_given_up() {
                    return Error::Store(StoreError::Io(wrong));
                }
                replica.suspect();
                damage(wrong)
            };
            let checked = moment.check_telling(&verifier, &mut |done| progress(done, rows));
            checked.map_err(|wrong| found(Error::Damaged, wrong))?;
            moment.check_derived().map_err(|wrong| found(Error::Derived, wrong))
        };
        blocking(check).await
    }

    /// Creates a ticket for this open space, with this node's addresses. Keep it secret: any device that has it can
    /// join.
    ///
    /// # Errors
    /// [`Error::Closed`] for a closed space: see [`Space::invite`].
    pub async fn ticket(&self, grant: Grant) -> Result<Ticket> {
        // The one grant of an open space.
        let Grant::Write = grant;
        self.check_open()?;
        if self.is_closed() {
            return Err(Error::Closed(self.name().to_owned()));
        }
        self.plain_ticket()
    }

    /// Creates a ticket with addresses and no invitation. It admits no device to a closed space.
    pub(crate) fn plain_ticket(&self) -> Result<Ticket> {
        #[cfg(not(target_family = "wasm"))]
        let own = self.0.network.as_ref().map(|it| best_first(&it.ranked_addresses()));
        #[cfg(target_family = "wasm")]
        let own = self.0.network.as_ref().map(|it| best_first(&it.listening().borrow()));
        let mut addresses = own.unwrap_or_default();
        addresses.extend(self.known_peers()?);
        self.replica().expect_peer();
        Ok(Ticket::new(self.id(), self.name(), addresses))
    }

    /// Returns the record that created the space, if it was created on this device.
    pub fn genesis(&self) -> Result<Option<Genesis>> {
        let bytes = self.0.facts.get(fact::GENESIS)?;
        Ok(bytes.and_then(|bytes| Genesis::decode(&bytes).ok()))
    }

    /// Returns the addresses from tickets, newest first. The node dials them until it leaves or forgets this space.
    pub fn known_peers(&self) -> Result<Vec<Multiaddr>> {
        let text = self.0.facts.get(fact::PEERS)?.unwrap_or_default();
        let text = String::from_utf8_lossy(&text).into_owned();
        Ok(text.lines().filter_map(|line| line.parse().ok()).collect())
    }

    /// Saves pending changes and closes the file. The error may be that of a lost, detached change.
    pub(crate) async fn close(&self) -> Result<()> {
        let (space, elsewhere) = (self.clone(), self.0.replica.elsewhere());
        let kept = blocking(move || Ok(space.keep(&elsewhere)?)).await;
        self.0.replica.close().await;
        self.0.replica.all_saved(None).await?;
        match kept {
            // The vector is only a hint for the status. A full or read-only disk must not fail an otherwise clean
            // close.
            Err(Error::Store(StoreError::Full(_) | StoreError::ReadOnly(_))) => Ok(()),
            kept => kept,
        }
    }

    /// Writes facts on a blocking thread, because a large sync can occupy the disk for minutes.
    pub(crate) async fn write_facts(
        &self,
        write: impl FnOnce(&Facts) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<()> {
        let facts = Arc::clone(&self.0.facts);
        blocking(move || Ok(write(&facts)?)).await
    }

    /// Saves which changes other devices are known to hold, as closing does.
    ///
    /// Call it in a program that may end without closing, such as a web page. Otherwise all changes count as unsynced
    /// after the next start, until a peer connects.
    pub fn remember_others(&self) -> Result<()> {
        Ok(self.keep(&self.0.replica.elsewhere())?)
    }

    fn keep(&self, elsewhere: &VersionVector) -> Result<(), StoreError> {
        self.keep_joined()?;
        let before = self.0.facts.get(fact::ELSEWHERE)?;
        let now = codec::encode(elsewhere);
        let is_changed = before.map_or(*elsewhere != VersionVector::default(), |before| before != now);
        if is_changed { self.0.facts.set(fact::ELSEWHERE, &now) } else { Ok(()) }
    }
}

/// Loads the vector of changes that other devices are known to hold.
pub(crate) fn elsewhere(facts: &Facts) -> Result<VersionVector> {
    let bytes = facts.get(fact::ELSEWHERE)?;
    // It is only a hint for the status. Without it, all changes count as unsynced until the next hello.
    Ok(bytes.and_then(|bytes| codec::decode(&bytes).ok()).unwrap_or_default())
}
