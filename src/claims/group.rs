//! Manages the group: its hubs, and the devices that may claim. Only a hub may change these.

use rejoin_net::{Multiaddr, PeerId};

use super::wire::{Act, Id, Reply, Request, Status, hub_at};
use super::{ClaimError, Claims, unexpected};

/// The group, as one hub sees it. A hub without a leader may be out of date.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Group {
    /// The hub that answered.
    pub hub: PeerId,
    /// The leader, if that hub is in contact with one that has a majority.
    pub leader: Option<PeerId>,
    /// The hubs. Empty until the group is founded, or has added the hub that answered.
    pub hubs: Vec<Hub>,
    /// The number of claims.
    pub claims: u64,
    /// The highest token so far.
    pub token: u64,
    /// The entries in the log of the hub that answered.
    pub entries: u64,
    /// Whether every device may claim.
    pub is_open: bool,
    /// The number of devices that were allowed by their ids.
    pub devices: u64,
}

/// A hub of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Hub {
    /// Its id.
    pub id: PeerId,
    /// Where the other hubs dial it.
    pub address: Multiaddr,
    /// Whether it counts for the majority. A hub that is being added does not.
    pub votes: bool,
    /// How many entries of the log it lacks, if the leader knows that.
    pub behind: Option<u64>,
}

impl Claims {
    /// Returns the state of the group. A hub also answers without a majority.
    pub async fn group(&self) -> Result<Group, ClaimError> {
        let Status { hub, leader, hubs, claims, token, entries, is_open, devices } =
            match self.client.ask(&Request::Status, self.within).await?.0 {
                Reply::Status(status) => status,
                other => return Err(unexpected(&other)),
            };
        let hubs = hubs.into_iter().filter_map(|(id, address, votes, behind)| {
            Some(Hub { id: id.0, address: address.parse().ok()?, votes, behind })
        });
        let (hub, leader, hubs) = (hub.0, leader.map(|id| id.0), hubs.collect());
        Ok(Group { hub, leader, hubs, claims, token, entries, is_open, devices })
    }

    /// Adds a hub that waits to be added, or changes the address of a hub. A hub that lost its file replaces its former self.
    pub async fn add_hub(&self, address: &Multiaddr) -> Result<(), ClaimError> {
        hub_at(address).map_err(ClaimError::Invalid)?;
        self.manage(Request::Add(address.to_string())).await
    }

    /// Removes a hub, if it is in the group. The last hub cannot be removed.
    pub async fn remove_hub(&self, hub: PeerId) -> Result<(), ClaimError> {
        self.manage(Request::Remove(Id(hub))).await
    }

    /// Lets a device claim and read keys. `None` admits every device that reaches a hub.
    pub async fn allow(&self, device: Option<PeerId>) -> Result<(), ClaimError> {
        self.manage(Request::Act(Act::Allow { device: device.map(Id), is_allowed: true })).await
    }

    /// Takes back an [`allow`](Self::allow) with the same argument. Claims that were granted stay.
    pub async fn deny(&self, device: Option<PeerId>) -> Result<(), ClaimError> {
        self.manage(Request::Act(Act::Allow { device: device.map(Id), is_allowed: false })).await
    }

    /// Makes all later tokens larger than `token`. A group that replaces a lost one must skip the old tokens.
    pub async fn skip_tokens(&self, token: u64) -> Result<(), ClaimError> {
        self.manage(Request::Act(Act::Skip(token))).await
    }

    async fn manage(&self, request: Request) -> Result<(), ClaimError> {
        match self.client.ask(&request, self.within).await?.0 {
            Reply::Done => Ok(()),
            other => Err(unexpected(&other)),
        }
    }
}
