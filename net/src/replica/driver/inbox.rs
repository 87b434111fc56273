//! The messages that reach the loop of a replica.

use rejoin_core::engine::SessionId;
use rejoin_core::id::Root;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use crate::PeerId;
use crate::network::Stream;

pub(crate) enum Inbox {
    /// A stream that the loop asked for is open, or has failed.
    Opened { peer: PeerId, stream: Result<Stream, String>, by_hand: bool },
    /// A frame has arrived. It occupies its place until it is handled.
    Frame { session: SessionId, frame: Vec<u8>, place: OwnedSemaphorePermit },
    /// More of a slow frame has arrived.
    Reading { session: SessionId },
    /// A stream has ended, or its peer has stopped reading.
    Closed { session: SessionId },
    /// Storing the membership records has finished. `frame` welcomes the peer that they admit.
    #[cfg(not(target_family = "wasm"))]
    Kept { session: SessionId, frame: Vec<u8>, kept: bool },
    /// Syncs with a connected peer on a new stream, and reports the cost.
    Sync { peer: PeerId, report: Report },
    /// Isolation has begun or ended.
    Isolation,
    /// A connected peer may join soon.
    Expected,
    /// A fence admits other peers. The answer comes when the streams of the rest have ended.
    #[cfg(not(target_family = "wasm"))]
    Fenced(oneshot::Sender<()>),
    /// Commits what waits, and ends the loop.
    Close(oneshot::Sender<()>),
}

impl Inbox {
    /// Sends this to a loop, unless it has ended. The sender is weak, so that a stream does not keep a dropped replica alive.
    pub(super) async fn send(self, inbox: &mpsc::WeakSender<Self>) -> Option<()> {
        inbox.upgrade()?.send(self).await.ok()
    }
}

/// Receives the outcome of a sync that a caller asked for.
pub(crate) type Report = oneshot::Sender<Result<SyncReport, String>>;

/// The cost of one sync with one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncReport {
    /// Bytes read and written on the stream, with their length prefixes.
    pub bytes: u64,
    /// How often this side waited before it could send its last data.
    pub round_trips: u32,
    /// How often it waited after that, for the proof.
    pub proof_round_trips: u32,
    /// Rows put by the received changes.
    pub rows_in: u64,
    /// Rows put by the sent changes.
    pub rows_out: u64,
    /// The root that both sides have.
    pub root: Root,
}
