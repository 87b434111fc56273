//! Quorums: which devices must confirm a change, and the wait for their [receipts](crate::receipts).

use std::str::FromStr;
use std::time::Duration;

use rejoin_core::crdt::LwwRegisterView;
use rejoin_core::{Dot, Token};
use rejoin_net::PeerId;
use rejoin_net::host::Instant;
use rejoin_net::replica::{Replica, Wanted};

use crate::{Error, Result};

/// The path of the ordinary register that lists the voters.
pub(crate) const VOTERS: &str = "rejoin/voters";

/// The devices that must have a change on disk. Only directly connected devices count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quorum {
    /// This many other devices, whichever they are.
    Others(usize),
    /// More than half of the space's [voters](crate::Space::set_voters). This device counts if it is a voter.
    Majority,
    /// One device, by its [`Node::id`](crate::Node::id).
    Peer(PeerId),
}

impl FromStr for Quorum {
    type Err = Error;

    /// Parses a number of devices, `majority`, or a device's id.
    fn from_str(text: &str) -> Result<Self> {
        if text == "majority" {
            return Ok(Self::Majority);
        }
        let number = text.parse().map(Self::Others);
        number.or_else(|_| text.parse().map(Self::Peer)).map_err(|_| Error::NoQuorum(text.to_owned()))
    }
}

pub(crate) fn voters(replica: &Replica) -> Result<Vec<PeerId>> {
    let register = LwwRegisterView::at(VOTERS)?;
    let read = replica.read(|rows| register.get_as::<Vec<String>, _>(rows).map_err(Error::from));
    // Skip entries that are not valid peer ids.
    let names = read?.unwrap_or_default();
    Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
}

/// Waits until each change of a token is durable on a quorum, which may include this device.
pub(crate) async fn confirmed_by(
    replica: &Replica,
    token: &Token,
    quorum: Quorum,
    within: Duration,
) -> Result<()> {
    let begun = Instant::now();
    for dot in token.dots() {
        confirm(replica, dot, quorum, within, begun).await?;
    }
    Ok(())
}

/// Waits for one change, until `within` has passed since `begun`.
async fn confirm(
    replica: &Replica,
    dot: Dot,
    quorum: Quorum,
    within: Duration,
    begun: Instant,
) -> Result<()> {
    let left = || within.saturating_sub(begun.elapsed());
    // Closing ends the wait early.
    let waited = || if replica.author().is_ok() { within } else { begun.elapsed() };
    let (mut named, stores) = match quorum {
        Quorum::Others(others) => {
            let confirmed = replica.confirmed(dot, others, left()).await;
            return confirmed.map_err(|got| too_few(got, others, waited(), Vec::new()));
        }
        Quorum::Peer(peer) => (vec![peer], 1),
        Quorum::Majority => {
            let voters = voters(replica)?;
            let most = voters.len() / 2 + 1;
            (voters, most)
        }
    };
    if named.is_empty() {
        return Err(Error::NoVoters);
    }
    // A change of another device may not have arrived yet.
    let is_here = named.contains(&replica.peer()) && replica.kept(dot, left()).await?;
    named.retain(|peer| *peer != replica.peer() || !is_here);
    let own = usize::from(is_here);
    let wanted = Wanted { stores: stores.saturating_sub(own), of: Some(named.clone()) };
    let confirmed = replica.confirmed(dot, wanted, left()).await;
    confirmed.map_err(|got| {
        let holders = replica.holders(dot);
        named.retain(|peer| !holders.contains(peer));
        too_few(got + own, stores, waited(), named)
    })
}

const fn too_few(got: usize, wanted: usize, after: Duration, missing: Vec<PeerId>) -> Error {
    Error::NotConfirmed { got, wanted, after, missing }
}
