//! The error that ends a session.

use crate::boundary::Reason;
use crate::store::StoreError;

/// Why this side ends a session.
pub(crate) enum End {
    Peer(Reason),
    Store(StoreError),
}

impl From<StoreError> for End {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// The peer violated the protocol.
pub(super) const MISBEHAVED: End = End::Peer(Reason::Misbehaved);
