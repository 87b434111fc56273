//! The messages between a client and a hub. The package `rejoin-agree` is the other end.
//!
//! Their encoding is part of the protocol, and a hub also stores requests in its log. Add variants only at the end.

use rejoin_net::network::calls::Protocol;
use rejoin_net::{Multiaddr, PeerId};
use serde::{Deserialize, Serialize};

use super::{LONGEST_LEASE, NAME_BYTES, SHORTEST_LEASE};

/// Carries a [`Request`] and its [`Reply`].
pub const PROTOCOL: Protocol = Protocol::new("/rejoin/claims/1", 8 * 1024);

/// The longest address of a hub, as text. The status of a full group must fit in one reply.
const ADDRESS_BYTES: usize = 400;
/// No token can be chosen above this. JavaScript represents far larger integers exactly.
const HIGHEST_SKIP: u64 = 1 << 52;

/// The id of a device or a hub.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "Vec<u8>", into = "Vec<u8>")]
pub struct Id(pub PeerId);

impl TryFrom<Vec<u8>> for Id {
    type Error = &'static str;

    fn try_from(bytes: Vec<u8>) -> Result<Self, Self::Error> {
        PeerId::from_bytes(&bytes).map(Self).map_err(|_| "not a peer id")
    }
}

impl From<Id> for Vec<u8> {
    fn from(id: Id) -> Self {
        id.0.to_bytes()
    }
}

/// What a client asks. Each request is safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Reads or changes the agreed state.
    Act(Act),
    /// Adds the hub at this address to the group.
    Add(String),
    /// Removes a hub from the group.
    Remove(Id),
    /// Asks how the hub sees its group.
    Status,
}

/// A request that goes through the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Act {
    /// Takes a free key, or extends the holder's claim.
    Claim {
        /// The key.
        key: String,
        /// The name of the holder.
        holder: String,
        /// The lease. `None` never expires.
        ttl_ms: Option<u64>,
        /// For a renewal: the token that the claim must still have.
        token: Option<u64>,
    },
    /// Frees a key in two steps. The first has no revision, and gets [`Reply::Confirm`].
    ///
    /// The second fails if the holder has claimed again since. Otherwise a delayed release could end a later lease.
    Release {
        /// The key.
        key: String,
        /// The name of the holder. Hubs may give `None` for any holder.
        holder: Option<String>,
        /// The revision of the claim.
        revision: Option<u64>,
    },
    /// Reads a key.
    Read(String),
    /// Sets whether a device may claim. Only for hubs.
    Allow {
        /// The device, or `None` for every device.
        device: Option<Id>,
        /// Whether it may.
        is_allowed: bool,
    },
    /// Makes all later tokens larger than this one. Only for hubs.
    Skip(u64),
}

/// A claim, as the group has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// The name of the holder.
    pub holder: String,
    /// Its device, or `None` for the hubs.
    pub device: Option<Id>,
    /// The fencing token.
    pub token: u64,
    /// The rest of the lease.
    pub remaining_ms: Option<u64>,
}

/// What a hub answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The holder has the key, with this token.
    Granted(u64),
    /// The key has this claim.
    Held(Held),
    /// The key is free. For a renewal or a release: this holder does not have it.
    NotHeld,
    /// Repeat the release with this revision.
    Confirm(u64),
    /// The request is carried out.
    Done,
    /// How the hub sees its group.
    Status(Status),
    /// The request cannot be carried out, for this reason.
    Invalid(String),
    /// The device may not do this.
    NotAllowed,
    /// The group has no room for a further claim.
    Full,
    /// The hub has no leader with a majority. The request may still take effect.
    NoMajority,
}

/// The encoded form of a [`Group`](super::Group).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The hub that answers.
    pub hub: Id,
    /// Its leader.
    pub leader: Option<Id>,
    /// Each hub: its id and address, whether it votes, and how many entries it lacks.
    pub hubs: Vec<(Id, String, bool, Option<u64>)>,
    /// The number of claims.
    pub claims: u64,
    /// The highest token.
    pub token: u64,
    /// The entries in the log.
    pub entries: u64,
    /// Whether every device may claim.
    pub is_open: bool,
    /// The number of devices that may claim by name.
    pub devices: u64,
}

/// Returns the id at the end of a hub's address, or says what is wrong with the address.
pub fn hub_at(address: &Multiaddr) -> Result<PeerId, String> {
    let text = address.to_string();
    if text.len() > ADDRESS_BYTES {
        return Err(format!("the address of a hub has at most {ADDRESS_BYTES} characters"));
    }
    let id =
        text.rsplit_once("/p2p/").filter(|(place, _)| !place.is_empty()).and_then(|(_, id)| id.parse().ok());
    id.ok_or_else(|| format!("`{text}` is not the full address of a hub: write /dns4/HOST/tcp/PORT/p2p/ID, with the id that `rejoin init` prints there"))
}

impl Act {
    /// Checks the limits. The client and the hub both do it.
    pub fn check(&self) -> Result<(), String> {
        let name = |what: &str, text: &str| match text.len() {
            1..=NAME_BYTES => Ok(()),
            bytes => Err(format!("{what} has 1 to {NAME_BYTES} bytes, and this one has {bytes}")),
        };
        match self {
            Self::Claim { key, holder, ttl_ms, .. } => {
                let leases = SHORTEST_LEASE.as_millis()..=LONGEST_LEASE.as_millis();
                if ttl_ms.is_some_and(|ttl| !leases.contains(&ttl.into())) {
                    return Err("a lease lasts from 1 second to 30 days".into());
                }
                name("a key", key).and(name("the name of a holder", holder))
            }
            Self::Release { key, holder, .. } => name("a key", key)
                .and(holder.as_ref().map_or(Ok(()), |holder| name("the name of a holder", holder))),
            Self::Read(key) => name("a key", key),
            Self::Skip(token) if *token > HIGHEST_SKIP => {
                Err(format!("tokens can skip to {HIGHEST_SKIP} at most"))
            }
            Self::Allow { .. } | Self::Skip(_) => Ok(()),
        }
    }
}
