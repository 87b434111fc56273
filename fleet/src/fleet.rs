//! [`Fleet`]: what an operator does to a fleet, and asks it.

use std::fmt::Write as _;
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::join_all;
use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin::net::keys::{KeyError, random};
use rejoin::net::network::address::{Transport, is_loopback, is_relayed};
use rejoin::{Multiaddr, Node, Role, Space, Ticket};

use crate::directory::{ADDRESSES, Directory, HUBS, Hub, Layout, Options, State, check_copies};
use crate::error::{Error, Result};
use crate::hub;
use crate::protocol::{Link, PATIENCE, Report};

/// The name of the directory's space, and of the file in the data directory that holds its id.
const NAME: &str = "fleet";
const INVITATION: Duration = Duration::from_secs(24 * 3600);
/// How long a status waits for each hub.
const REPORT_TIME: Duration = Duration::from_secs(5);

/// The fleet that a node is a hub of. Cheap to clone.
///
/// A change is written to this hub's directory, and reaches the other hubs as any write does. [`run`](crate::run) then moves
/// the data.
#[derive(Clone)]
pub struct Fleet {
    node: Node,
    pub(crate) directory: Directory,
}

/// The state of a fleet, as one hub sees it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Status {
    /// On how many hubs each space should be.
    pub copies: usize,
    /// The active and the draining hubs, ordered by name.
    pub hubs: Vec<HubStatus>,
}

/// One hub in a [`Status`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct HubStatus {
    /// Its entry in the directory.
    pub hub: Hub,
    /// The part of all spaces that it should hold, from 0 to 1.
    pub share: f64,
    /// Its figures, or why there are none.
    pub report: Result<Report, String>,
    /// Whether its figures are for the same directory.
    pub is_current: bool,
}

impl Status {
    /// Returns the number of copies that are not on a reachable holder. Spaces that no reachable hub has are not counted.
    pub fn missing(&self) -> u64 {
        self.hubs.iter().flat_map(|hub| &hub.report).map(|report| report.missing).sum()
    }

    /// Returns whether all hubs answer, and each space is on its holders and nowhere else.
    pub fn is_balanced(&self) -> bool {
        let is_done = |hub: &HubStatus| hub.report.as_ref().is_ok_and(|it| it.missing + it.surplus == 0);
        self.hubs.iter().all(|hub| hub.is_current && is_done(hub))
    }
}

impl Fleet {
    /// Returns the fleet of a node that has [begun](Self::begin) one or was [added](Self::add) to one.
    pub fn of(node: &Node) -> Option<Self> {
        let id = std::fs::read_to_string(mark(node).ok()?).ok()?;
        let space = node.space_by_id(&SpaceId(parse_hex(id.trim())?)).ok()?;
        Some(Self { node: node.clone(), directory: Directory(space) })
    }

    /// Begins a fleet that keeps `copies` copies of each space, with this node as its first hub.
    ///
    /// All spaces of a hub belong to its fleet, also those that it had before.
    pub async fn begin(node: &Node, copies: usize, options: Options) -> Result<Self> {
        let (copies, own) = (check_copies(copies)?, new_hub(node, options)?);
        let secret: [u8; 32] = random().map_err(|error| rejoin::Error::from(KeyError::from(error)))?;
        let directory = Directory(node.create_closed(NAME).await?);
        directory.copies().put(copies).await?;
        directory.secret().put(blake3::Hash::from(secret).to_hex().to_string()).await?;
        Self { node: node.clone(), directory }.enter(&own).await
    }

    /// Creates the ticket with which one more hub is [added](Self::add), within a day. Keep it secret: a hub gets the data.
    pub async fn invite(&self) -> Result<Ticket> {
        Ok(self.directory.0.invite(Role::Admin, INVITATION).await?)
    }

    /// Adds this node to the fleet of a ticket. The hub that made the ticket must be running.
    pub async fn add(node: &Node, ticket: &Ticket, options: Options) -> Result<Self> {
        let not_of_fleet =
            || Error::Invalid("this is no ticket of a fleet: run `rejoin fleet invite` on a hub".into());
        if ticket.role() != Some(Role::Admin) || !ticket.name().starts_with(NAME) {
            return Err(not_of_fleet());
        }
        let own = new_hub(node, options)?;
        let space = node.join(ticket).await?;
        space.let_in(PATIENCE).await?;
        space.joined(PATIENCE).await?;
        let fleet = Self { node: node.clone(), directory: Directory(space) };
        fleet.secret().map_err(|_| not_of_fleet())?;
        let layout = fleet.layout()?;
        if layout.hubs().count() >= HUBS {
            return Err(Error::Refused(format!(
                "a fleet has at most {HUBS} hubs: remove one, or begin another fleet"
            )));
        }
        check_name(&layout, &own)?;
        fleet.enter(&own).await
    }

    async fn enter(self, own: &Hub) -> Result<Self> {
        self.directory.put(own).await?;
        // Only this file makes a node a hub. Otherwise the writer of any space could claim the node's other spaces.
        let path = mark(&self.node)?;
        let written = std::fs::File::create(&path).and_then(|mut file| {
            writeln!(file, "{}", self.directory.0.id())?;
            file.sync_all()
        });
        written.map_err(|error| rejoin::Error::Io { path, error })?;
        Ok(self)
    }

    /// Returns the closed space that lists the hubs. Give no device or app access to it.
    pub const fn directory(&self) -> &Space {
        &self.directory.0
    }

    /// Reads the directory.
    pub fn layout(&self) -> Result<Layout> {
        self.directory.layout()
    }

    /// Returns random bytes that all hubs of this fleet know, and no other device.
    pub fn secret(&self) -> Result<[u8; 32]> {
        let secret = self.directory.secret().get()?.as_deref().and_then(parse_hex);
        secret.ok_or_else(|| Error::Refused("the directory of the fleet has not arrived yet".into()))
    }

    /// Returns the holders of a space, the best first. The space need not exist.
    pub fn holders(&self, space: &SpaceId) -> Result<Vec<Hub>> {
        Ok(self.layout()?.holders(space))
    }

    /// Returns whether this hub is a holder of a space.
    pub fn is_holder(&self, space: &SpaceId) -> bool {
        self.holders(space).is_ok_and(|holders| holders.iter().any(|hub| hub.peer == self.node.id()))
    }

    /// Returns whether the copy on this hub can answer for its space: its data has arrived, and it still syncs.
    pub fn has_data(&self, space: &Space) -> bool {
        // A copy that is being dropped is closed, and has no token.
        matches!((space.is_joining(), space.is_left(), space.token()), (Ok(false), Ok(false), Ok(_)))
            && !hub::is_arriving(&self.node, &space.id())
            && !self.awaits_repair(space)
    }

    /// Whether a copy is empty because its file was damaged, and another holder should have the data.
    fn awaits_repair(&self, space: &Space) -> bool {
        let is_its = |file: &PathBuf| {
            file.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&space.id().to_string()))
        };
        space.token().is_ok_and(|token| token.dots().next().is_none())
            && self.node.quarantined().iter().any(is_its)
            && self
                .holders(&space.id())
                .is_ok_and(|holders| holders.iter().any(|hub| hub.peer != self.node.id()))
    }

    /// Puts the holders first in a ticket. Pages and devices of release 0.1.0 need that, because they cannot ask for them.
    pub fn name_holders(&self, ticket: Ticket) -> Result<Ticket> {
        if ticket.space() == self.directory.0.id() {
            return Ok(ticket);
        }
        // Pages can dial only WebSocket, and all other devices can too.
        let best = |hub: Hub| hub.addresses.into_iter().min_by_key(|it| !Transport::of(it).is_websocket());
        let mut addresses: Vec<_> = self.holders(&ticket.space())?.into_iter().filter_map(best).collect();
        let others =
            ticket.addresses().iter().filter(|other| !addresses.iter().any(|it| it.starts_with(other)));
        addresses.extend(others.cloned().collect::<Vec<_>>());
        Ok(ticket.with_addresses(addresses))
    }

    /// Returns when all holders have a space of this hub. [`run`](crate::run) does the same by itself, within seconds.
    pub async fn hand_over(&self, space: &Space) -> Result<()> {
        if space.id() == self.directory.0.id() {
            return Ok(());
        }
        let layout = self.layout()?;
        let mut holders = layout.holders(&space.id());
        holders.retain(|hub| hub.device != self.node.device());
        hub::hand_over(&self.node, &layout, space, &holders).await
    }

    /// Finds a hub by its name, or by at least eight characters of its device key. `None` means this hub.
    pub fn hub(&self, named: Option<&str>) -> Result<Hub> {
        let layout = self.layout()?;
        let is_meant = |hub: &&Hub| match named {
            Some(name) => hub.name == name || (name.len() >= 8 && hub.device.to_string().starts_with(name)),
            None => hub.device == self.node.device(),
        };
        let mut found: Vec<&Hub> = layout.hubs().filter(is_meant).collect();
        if found.is_empty() {
            found.extend(layout.all().iter().filter(is_meant));
        }
        let (names, named) = (layout.hubs().map(|hub| &*hub.name), named.unwrap_or("this node"));
        match found[..] {
            [hub] => Ok(hub.clone()),
            [] => Err(Error::Invalid(format!(
                "{named} is no hub; there are: {}",
                names.collect::<Vec<_>>().join(", ")
            ))),
            _ => Err(Error::Invalid(format!(
                "several hubs are named {named}: give the start of the device key"
            ))),
        }
    }

    /// Changes the settings of a hub. A hub whose data directory was moved calls this to publish its new id.
    pub async fn change(&self, hub: &Hub, mut options: Options) -> Result<Hub> {
        let mut hub = hub.clone();
        if hub.device == self.node.device() && hub.peer != self.node.id() {
            (hub.peer, options) = (self.node.id(), with_addresses(&self.node, options)?);
        }
        let hub = hub.with(options)?;
        check_name(&self.layout()?, &hub)?;
        self.directory.put(&hub).await.map(|()| hub)
    }

    /// Moves all spaces off a hub. It goes on serving each until the new holders have it.
    pub async fn drain(&self, hub: &Hub) -> Result<Hub> {
        let layout = self.layout()?;
        let left = layout.hubs().filter(|it| it.state == State::Active && it.device != hub.device).count();
        if left < layout.copies() {
            let (name, copies) = (&hub.name, layout.copies());
            return Err(Error::Refused(format!(
                "without {name}, the active hubs ({left}) cannot hold {copies} copies: add a hub first, or lower the copies"
            )));
        }
        self.set_state(hub, State::Draining).await
    }

    /// Gives a draining or removed hub its share again.
    pub async fn resume(&self, hub: &Hub) -> Result<Hub> {
        check_name(&self.layout()?, hub)?;
        self.set_state(hub, State::Active).await
    }

    /// Removes a hub that is drained or lost. The other holders replace its copies.
    ///
    /// # Errors
    /// [`Error::Refused`] if the hub answers and still has spaces.
    pub async fn remove(&self, hub: &Hub) -> Result<Hub> {
        let name = &hub.name;
        match self.report_of(hub).await {
            Ok(Report { spaces: spaces @ 1.., .. }) => Err(Error::Refused(format!(
                "{name} is running, and still has spaces ({spaces}): run `rejoin fleet drain {name}`, and wait until it has none"
            ))),
            _ => self.set_state(hub, State::Removed).await,
        }
    }

    async fn set_state(&self, hub: &Hub, state: State) -> Result<Hub> {
        let hub = Hub { state, ..self.layout()?.hub(&hub.device).unwrap_or(hub).clone() };
        self.directory.put(&hub).await.map(|()| hub)
    }

    /// Sets on how many hubs each space should be: 1 to 7.
    pub async fn set_copies(&self, copies: usize) -> Result<()> {
        Ok(self.directory.copies().put(check_copies(copies)?).await?)
    }

    /// Asks all hubs for their figures. It waits at most five seconds.
    pub async fn status(&self) -> Result<Status> {
        let layout = self.layout()?;
        let digest = layout.digest();
        let hubs = layout.hubs().map(async |hub| {
            let report = self.report_of(hub).await;
            let is_current = report.as_ref().is_ok_and(|report| report.layout == digest);
            HubStatus { hub: hub.clone(), share: layout.placement().share(&hub.device), report, is_current }
        });
        Ok(Status { copies: layout.copies(), hubs: join_all(hubs.collect::<Vec<_>>()).await })
    }

    async fn report_of(&self, hub: &Hub) -> Result<Report, String> {
        if hub.device == self.node.device() {
            return self.report().ok_or_else(|| "it is not running: start `rejoin serve`".into());
        }
        let ask = async { Link::to(&self.node, hub).await?.report().await };
        let answer = tokio::time::timeout(REPORT_TIME, ask).await.map_err(|_| "it does not answer")?;
        answer.map_err(|error| match error {
            Error::Call { error, .. } => error.to_string(),
            other => other.to_string(),
        })
    }

    /// Returns the figures of this hub, while [`run`](crate::run) runs.
    pub fn report(&self) -> Option<Report> {
        hub::own_report(&self.node)
    }

    /// Returns the figures of this hub in the text format of Prometheus, to append to [`Node::metrics`].
    pub fn metrics(&self) -> String {
        let Some(Report { missing, syncing, surplus, dropped, .. }) = self.report() else {
            return String::new();
        };
        let mut text = String::new();
        for (name, kind, help, value) in [
            (
                "missing_copies",
                "gauge",
                "Copies that are not on a reachable holder. Sum it over all hubs.",
                missing,
            ),
            (
                "syncing_spaces",
                "gauge",
                "Spaces that this hub has not found equal on all reachable holders.",
                syncing,
            ),
            ("surplus_spaces", "gauge", "Spaces that this hub has, and of which it is no holder.", surplus),
            ("dropped_copies_total", "counter", "Copies that this hub has handed over and dropped.", dropped),
        ] {
            let name = format!("rejoin_fleet_{name}");
            // Writing to a `String` cannot fail.
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}");
        }
        text
    }
}

fn mark(node: &Node) -> Result<PathBuf> {
    Ok(node.directory().ok_or(rejoin::Error::InMemory)?.join(NAME))
}

/// The entry of a node that is about to become a hub.
fn new_hub(node: &Node, options: Options) -> Result<Hub> {
    options.check()?;
    mark(node)?;
    if Fleet::of(node).is_some() {
        return Err(Error::Refused(
            "this node is a hub of a fleet already: `rejoin fleet status` shows it".into(),
        ));
    }
    Hub::new(node.device(), node.id()).with(with_addresses(node, options)?)
}

/// Fills in the addresses that the node listens on. Loopback and relayed ones count only if there are no others.
fn with_addresses(node: &Node, mut options: Options) -> Result<Options> {
    if options.addresses.is_empty() {
        let is_near = |address: &Multiaddr| is_relayed(address) || is_loopback(address);
        let all = node.network().map(|network| network.ranked_addresses()).unwrap_or_default();
        let (near, far): (Vec<_>, Vec<_>) = all.into_iter().partition(is_near);
        options.addresses = if far.is_empty() { near } else { far };
        options.addresses.truncate(ADDRESSES);
    }
    if options.addresses.is_empty() {
        return Err(Error::Invalid(
            "this node has no address: start `rejoin serve` first, or pass --address".into(),
        ));
    }
    Ok(options)
}

fn check_name(layout: &Layout, hub: &Hub) -> Result<()> {
    match layout.hubs().any(|other| other.name == hub.name && other.device != hub.device) {
        true => Err(Error::Invalid(format!("another hub is named {}: choose another name", hub.name))),
        false => Ok(()),
    }
}
