//! Why a claim fails.

use rejoin_net::PeerId;
use thiserror::Error;

use super::Holding;

/// A request to a group of hubs failed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClaimError {
    /// Another holder has the key.
    #[error("{key} is taken by {by}")]
    Taken {
        /// The key.
        key: String,
        /// Its holder.
        by: Box<Holding>,
    },
    /// A renewal came too late, or names the wrong holder or token.
    #[error(
        "this holder does not have {key} under that token: stop the work that it protects, and claim it again"
    )]
    Lost {
        /// The key.
        key: String,
    },
    /// The request is outside the limits, or does not fit the group. Nothing was changed.
    #[error("{0}")]
    Invalid(String),
    /// The group does not admit this device, or the request is only for its hubs.
    #[error(
        "the group does not allow this: only its hubs manage it, and this device may claim after `rejoin agree allow {0}` on a hub"
    )]
    NotAllowed(PeerId),
    /// The group has no room for a further claim.
    #[error("the group has no room for further claims: release some, or wait until leases end")]
    Full,
    /// No majority of the hubs answered in time. The request may still take effect, and is safe to repeat.
    #[error(
        "no majority of the hubs answered in time ({0}): the request may still take effect, and is safe to repeat"
    )]
    NoMajority(String),
    /// The nodes that were asked are in no group.
    #[error(
        "the node that was asked is in no group of hubs: start it with `rejoin serve --agree`, or ask a hub that is"
    )]
    NoGroup,
}
