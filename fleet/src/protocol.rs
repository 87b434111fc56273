//! The protocol `/rejoin/fleet/1`: its messages, and the side that asks. docs/format.md has the bytes.

use std::time::Duration;

use futures::future::select_ok;
use rejoin::core::SpaceId;
use rejoin::core::codec::{self, BoundedVec};
use rejoin::core::id::Root;
use rejoin::net::network::Network;
use rejoin::net::network::calls::{CallError, Protocol};
use rejoin::{Multiaddr, Node, PeerId, VersionVector};
use serde::{Deserialize, Serialize};

use crate::directory::{HUBS, Hub, Record};
use crate::error::{Error, Result};
use crate::placement::Place;

/// The largest message is the version of a space: some 20 bytes for each replica that ever wrote.
pub(crate) const FLEET: Protocol = Protocol::new("/rejoin/fleet/1", 1 << 20);
/// Spaces in one [`Request::Compare`].
pub(crate) const BATCH: usize = 512;
/// How long a caller waits for a connection, and then for an answer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);

/// Any peer may send the first two. The others are for hubs.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Which hubs hold this space?
    Where(Place),
    /// Which hubs are there?
    Hubs,
    Report,
    /// Does the hub have these spaces, with these roots?
    Compare(BoundedVec<(SpaceId, Root), BATCH>),
    /// Join the space of this ticket.
    Hold(String),
    /// Give a [promise](crate::rule) for this version of this space.
    Keep(SpaceId, VersionVector),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Refused(String),
    Done,
    Hubs(BoundedVec<Record, HUBS>),
    Report(Report),
    Compared(Compared),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Compared {
    /// Changes whenever earlier answers of this hub may have become wrong without a write.
    pub(crate) epoch: u64,
    pub(crate) layout: [u8; 32],
    pub(crate) copies: BoundedVec<Copy, BATCH>,
}

/// What another hub has of a space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Copy {
    Missing,
    Different,
    Equal,
}

/// What one running hub knows of its spaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// The spaces that it has.
    pub spaces: u64,
    /// Copies that are not on a reachable holder. One hub counts each space, so the reports add up.
    pub missing: u64,
    /// Its spaces that it has not found equal on all reachable holders. Spaces that are being written count too.
    pub syncing: u64,
    /// Its spaces of which it is no holder. It drops them as soon as the rule allows.
    pub surplus: u64,
    /// The copies that it has dropped since it started.
    pub dropped: u64,
    /// Why its work on a space is stuck, if it is.
    pub trouble: Option<String>,
    /// The digest of the directory that these figures are for.
    pub(crate) layout: [u8; 32],
}

pub(crate) fn network(node: &Node) -> Result<&Network> {
    Ok(node.network().ok_or(rejoin::Error::Offline)?)
}

/// A connected hub.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    network: Network,
    peer: PeerId,
    name: String,
    pub(crate) address: Multiaddr,
}

impl Link {
    pub(crate) async fn to(node: &Node, hub: &Hub) -> Result<Self> {
        Self::dial(node, hub.name.clone(), &hub.addresses).await
    }

    pub(crate) async fn at(node: &Node, address: &Multiaddr) -> Result<Self> {
        Self::dial(node, format!("at {address}"), std::slice::from_ref(address)).await
    }

    async fn dial(node: &Node, name: String, addresses: &[Multiaddr]) -> Result<Self> {
        let network = network(node)?;
        let dial = |address: &Multiaddr| {
            let address = address.clone();
            Box::pin(async move { network.dial(address.clone()).await.map(|peer| (peer, address)) })
        };
        let why = match addresses {
            [] => "it has no address".to_owned(),
            _ => match tokio::time::timeout(PATIENCE, select_ok(addresses.iter().map(dial))).await {
                Ok(Ok(((peer, address), _))) => {
                    return Ok(Self { network: network.clone(), peer, name, address });
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no address has answered".to_owned(),
            },
        };
        Err(Error::Call { hub: name, error: CallError::Unreachable(why) })
    }

    async fn ask<T>(&self, request: &Request, expected: impl FnOnce(Answer) -> Option<T>) -> Result<T> {
        let answer = self.network.call(self.peer, FLEET, &codec::encode(request), PATIENCE).await;
        let why = match codec::decode(&answer.map_err(|error| Error::Call { hub: self.name.clone(), error })?)
        {
            Ok(Answer::Refused(why)) => why,
            answer => match answer.ok().and_then(expected) {
                Some(answer) => return Ok(answer),
                None => "a message that this release does not know".to_owned(),
            },
        };
        Err(Error::Answer { hub: self.name.clone(), why })
    }

    /// Sends a request whose answer says only that it was done.
    pub(crate) async fn tell(&self, request: &Request) -> Result<()> {
        self.ask(request, |answer| matches!(answer, Answer::Done).then_some(())).await
    }

    pub(crate) async fn hubs(&self, request: &Request) -> Result<Vec<Hub>> {
        let read = |answer| match answer {
            Answer::Hubs(records) => records.into_vec().into_iter().map(Record::read).collect(),
            _ => None,
        };
        self.ask(request, read).await
    }

    pub(crate) async fn report(&self) -> Result<Report> {
        self.ask(
            &Request::Report,
            |answer| if let Answer::Report(report) = answer { Some(report) } else { None },
        )
        .await
    }

    pub(crate) async fn compare(&self, roots: &[(SpaceId, Root)]) -> Result<Compared> {
        let request = Request::Compare(BoundedVec::new(roots.to_vec()).expect("callers ask for one batch"));
        let read = |answer| match answer {
            Answer::Compared(compared) if compared.copies.len() == roots.len() => Some(compared),
            _ => None,
        };
        self.ask(&request, read).await
    }
}
