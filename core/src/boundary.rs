//! The inputs, outputs and settings of an engine.
//!
//! The contract:
//!
//! * After each mutation ([`crate::engine::Engine::handle`] or [`crate::engine::Engine::write`]), drain
//!   [`crate::engine::Engine::poll_output`] and perform the outputs in order. Then [`crate::engine::Engine::poll_timeout`] gives the time
//!   of the next `Tick`.
//! * Remote input never causes an error. A peer that misbehaves is disconnected with a [`Reason`].
//! * **Durable before visible.** No [`Output::Send`] or [`Output::Publish`] reveals a mutation that this replica could still lose. Such
//!   output waits for [`Input::Persisted`].
//! * At most one commit is in flight. The next [`Output::Persist`] comes after the host has reported the previous one.

use alloc::vec::Vec;

use crate::id::{Dot, Nonce, ReplicaId, Root, SpaceId};
use crate::planted::Planted;
use crate::row::RowKey;
use crate::store::{Commit, Merged, StoreError};

/// The two clocks, read by the host just before a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time in milliseconds, from any origin.
    pub mono_ms: u64,
    /// Wall-clock time in milliseconds since 1970. It may be wrong.
    pub wall_ms: u64,
}

/// The id of one sync stream with one peer. The host assigns it, and never reuses it for the same engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// The id of one gossip message, assigned by the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GossipId(pub u64);

/// Which side opened a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// This side opened the stream and sends the first hello.
    Initiator,
    /// The peer opened the stream.
    Responder,
}

/// An input from the host to the engine.
#[derive(Clone, Debug)]
pub enum Input {
    /// A stream was opened. Its frames arrive whole, in order and exactly once, until it is disconnected.
    Connected {
        /// The id of the stream.
        session: SessionId,
        /// Which side opened the stream.
        role: Role,
    },
    /// A frame arrived.
    Received {
        /// The stream that carried the frame.
        session: SessionId,
        /// The frame, at most [`crate::limits::FRAME_BYTES`] long.
        frame: Vec<u8>,
    },
    /// A stream was closed, for any reason.
    Disconnected {
        /// The id of the stream.
        session: SessionId,
    },
    /// A gossip message arrived. Gossip may delay, duplicate, reorder or lose messages. The engine answers with [`Output::Judged`].
    ///
    /// A host may pass several messages before it polls. The engine then verifies their signatures together, which is faster.
    Gossiped {
        /// The id of the message.
        id: GossipId,
        /// The message.
        frame: Vec<u8>,
    },
    /// The commit in flight has finished. Either it is durable **and visible in the store**, or it failed and left no trace.
    Persisted {
        /// The number of the commit.
        commit: u64,
        /// The outcome of the write.
        result: Result<Merged, StoreError>,
    },
    /// The deadline from [`crate::engine::Engine::poll_timeout`] was reached.
    Tick,
}

/// An action for the host. The host performs outputs in order.
#[derive(Clone, Debug)]
pub enum Output {
    /// Write this commit durably in one transaction, then report [`Input::Persisted`].
    ///
    /// If a commit with a [`Commit::merge`] fails, it is emitted again with the same number, without the merge. Nothing is lost by then.
    Persist(Commit),
    /// Send a frame on a stream.
    Send {
        /// The stream to send on.
        session: SessionId,
        /// The frame, without a length prefix.
        frame: Vec<u8>,
    },
    /// Publish a gossip message on the topic of the space.
    Publish {
        /// The message, at most [`crate::limits::GOSSIP_BYTES`].
        frame: Vec<u8>,
    },
    /// The result of validating a gossip message.
    Judged {
        /// The id of the message.
        id: GossipId,
        /// The verdict.
        verdict: Verdict,
    },
    /// Close a stream. The host need not report `Disconnected` for it.
    Disconnect {
        /// The stream to close.
        session: SessionId,
        /// Why the stream is closed.
        reason: Reason,
    },
    /// A notification for the app or the operator.
    Event(Event),
}

/// What to do with a gossiped message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The message is valid and new. Forward it.
    Relay,
    /// The message is known or cannot be validated. Do not forward it, and do not penalise the sender.
    Ignore,
    /// No honest replica creates this message. Do not forward it, and penalise the sender.
    Reject,
}

/// Why a stream is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reason {
    /// A frame did not decode.
    Malformed,
    /// The peer sent a message that violates the protocol.
    Misbehaved,
    /// The peer uses another protocol version or another space.
    Incompatible,
    /// The local store failed. The peer is not at fault.
    StoreFailed,
    /// A member was removed from a closed space. The stream must restart once both ends know of the removal.
    Removal,
}

/// A notification from the engine.
#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// Local transactions up to this dot are durable.
    Saved {
        /// The last dot.
        dot: Dot,
    },
    /// A commit failed, so the local transactions after `after` are lost (all of them, for `None`). No peer received them.
    Lost {
        /// The last local dot that is durable.
        after: Option<Dot>,
        /// Why the commit failed.
        error: StoreError,
    },
    /// Committed transactions, local or remote, changed these rows.
    Changed {
        /// The keys of the rows, sorted and without duplicates.
        rows: Vec<RowKey>,
        /// The list is incomplete, because a large bulk sync ended. The app must read its data again.
        more: bool,
    },
    /// This replica and the peer of a session hold the same data: their roots are equal.
    InSync {
        /// The session.
        session: SessionId,
        /// The root.
        root: Root,
    },
    /// The version vectors are equal but the roots differ, and a full comparison did not repair the difference.
    Diverged {
        /// The session.
        session: SessionId,
    },
    /// One replica id has two histories. A cloned or rolled-back store wrote under it, or a peer is malicious.
    Fork {
        /// The forked id. It is retired if its own signatures prove the fork. Two contents of one dot are resolved without that.
        replica: ReplicaId,
    },
    /// This replica now writes under a new id, because another copy of the store may have used the old one.
    NewIncarnation {
        /// The retired id.
        old: ReplicaId,
    },
    /// Unpublished local transactions moved to a new id, because another store wrote under the old id. [`crate::engine::Engine::current`]
    /// maps dots after `old` to their new dots.
    Renamed {
        /// The last local dot that is unchanged. Its seq is 0 if all dots were renamed.
        old: Dot,
        /// The new id of all later dots.
        new: ReplicaId,
    },
    /// A timestamp was too far ahead of the local clock to be trusted. Its data was still applied.
    ClockSuspect {
        /// The author of the timestamp.
        replica: ReplicaId,
    },
    /// A bulk sync would remove a large part of the data, and waits until the app [allows](crate::engine::Engine::allow_removals) it. Until
    /// then, no bulk data from that peer is applied. See [`Config::hold_removals`].
    Held {
        /// The session of the bulk sync.
        session: SessionId,
        /// The number of entries that the bulk sync would remove.
        removed: u64,
    },
    /// The set of [present](crate::engine::Engine::present) devices, or the value of one of them, changed.
    Presence,
    /// The [devices that peers report seeing](crate::engine::Engine::sightings) changed.
    Sightings,
    /// The store cannot be read. The engine writes and sends nothing until it is opened again.
    StoreFailed {
        /// The read error.
        error: StoreError,
    },
}

/// The traffic of one session so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Rows put by received data. Removals are not counted.
    pub rows_in: u64,
    /// Rows put by sent data.
    pub rows_out: u64,
    /// Round trips before this side sent its last data. If it had none to send: before the last data arrived.
    pub round_trips: u32,
    /// Later round trips, spent on proving that both sides hold the same data.
    pub proof_round_trips: u32,
}

/// How committed deltas are pushed to connected peers. Correctness never depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Push {
    /// On each live stream.
    Streams,
    /// By gossip.
    Gossip,
    /// On streams while at most this many are open, and by gossip otherwise.
    Auto(usize),
    /// No push. Only anti-entropy spreads deltas.
    Off,
}

/// The settings of an engine. [`Config::new`] has the defaults.
#[derive(Clone, Copy, Debug)]
pub struct Config {
    /// The space that this store holds.
    pub space: SpaceId,
    /// The identity of the store's file: its device, inode and creation time. A store that opens with a different lineage was copied or
    /// restored, and writes under a new id.
    pub lineage: [u8; 16],
    /// The nonce of a replica id that is leased to this store. If the store finds that id, it continues under it instead of taking a new
    /// one. After it gives the id up, it takes new ids as usual.
    ///
    /// The lessor must ensure that no other store writes under the id during the lease, and that this store has all earlier writes of the
    /// id.
    pub lease: Option<Nonce>,
    /// Whether the data outlives the process. Peers receive this flag, and do not rely on a replica that is not persistent.
    pub keeps: bool,
    /// Bytes of recent deltas to keep for exact, cheap replay; 0 keeps none. A peer that is further behind needs a bulk sync. A larger log
    /// uses more disk.
    pub log_bytes: u64,
    /// Payload bytes in one frame of a replay or a bulk sync. Larger chunks need fewer frames. Smaller ones lose less on a disconnect.
    /// A frame holds at least one row or delta.
    pub chunk_bytes: usize,
    /// Limit on the unacknowledged, decompressed bytes of one stream. The receiver also stops accepting more while this many bytes wait for
    /// a commit. A larger window hides longer round trips.
    pub window_bytes: usize,
    /// Bytes of gossiped deltas to keep while their dependencies are missing. Further deltas are dropped, and sync fetches them later.
    pub early_bytes: usize,
    /// How committed deltas are pushed to connected peers.
    pub push: Push,
    /// Milliseconds between hellos on a live stream whose two ends have changed since they last agreed. Less than 10 counts as 10.
    pub anti_entropy_ms: u64,
    /// Milliseconds between the expiry of a row and its removal. A longer delay tolerates slower clocks.
    pub sweep_after_ms: u64,
    /// A bulk sync waits for the app if it removes more entries than this, and more than a fifth of all entries. `None` never waits.
    ///
    /// A device that was offline for long learns of removals only by bulk sync, where they are not signed. Removals that arrive as deltas
    /// are signed by their author, and never wait.
    pub hold_removals: Option<u64>,
    /// Whether this replica also removes expired rows of other authors, which may never return. Set it for always-on nodes.
    pub hub: bool,
    /// Maximum number of live dots in a leaf of the tree. Roots depend on it, so it is part of the format. Only tests change it.
    pub leaf_dots: usize,
    /// The rule that is disabled, if any. Only tests can set one.
    pub planted: Planted,
}

impl Config {
    /// The defaults, for a laptop or a phone.
    pub fn new(space: SpaceId) -> Self {
        Self {
            space,
            lineage: [0; 16],
            lease: None,
            keeps: true,
            log_bytes: 8 * 1024 * 1024,
            chunk_bytes: 64 * 1024,
            window_bytes: 4 * 1024 * 1024,
            early_bytes: 256 * 1024,
            push: Push::Auto(8),
            anti_entropy_ms: 30_000,
            sweep_after_ms: 60 * 60 * 1000,
            hold_removals: None,
            hub: false,
            leaf_dots: crate::tree::LEAF_DOTS,
            planted: Planted::default(),
        }
    }
}

/// Counters of an engine since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Local transactions.
    pub writes: u64,
    /// Local deltas. Transactions that wait for the same commit form one delta.
    pub deltas_written: u64,
    /// Deltas applied from streams.
    pub deltas_from_sync: u64,
    /// Deltas applied from gossip.
    pub deltas_from_gossip: u64,
    /// Messages published by gossip.
    pub gossip_out: u64,
    /// Gossiped messages that contained nothing new.
    pub gossip_duplicates: u64,
    /// Gossiped runs that were kept because their dependencies were missing.
    pub early_kept: u64,
    /// Gossiped runs that were dropped because the buffer was full.
    pub early_dropped: u64,
    /// Bulk syncs begun as the receiving side.
    pub bulk_started: u64,
    /// Bulk syncs committed.
    pub bulk_committed: u64,
    /// Bulk syncs aborted. Their stage is kept.
    pub bulk_aborted: u64,
    /// New entries received by bulk syncs.
    pub staged: u64,
    /// Bytes of new data from peers, measured as deltas and staged entries, not as compressed frames.
    pub bytes_taken: u64,
    /// Staged entries of an earlier bulk sync that did not have to be sent again.
    pub stage_reused: u64,
    /// Wide version vectors of peers that a hello conveyed as a few entries and a sum.
    pub vectors_summed: u64,
    /// Wide vectors that had to be sent whole.
    pub vectors_whole: u64,
    /// Rows in received deltas that were identified by the dot they replace, and were found locally.
    pub rows_named: u64,
    /// Streams on which such a row was not found, so that full keys were requested.
    pub keys_asked: u64,
    /// Live dots that turned out to be dead when trees were compared.
    pub compared_dead: u64,
    /// Parts of trees that were requested in comparisons.
    pub compared_parts: u64,
    /// Deltas from a log tail that a bulk commit applied.
    pub tail_deltas: u64,
    /// Rows that held more than one live entry after a merge.
    pub concurrent_rows: u64,
    /// Timestamps that were too far ahead of the local clock.
    pub clock_suspects: u64,
    /// Forks seen.
    pub forks: u64,
    /// Times that unpublished local deltas moved to a new id.
    pub renames: u64,
    /// New incarnations taken.
    pub incarnations: u64,
    /// Commits that failed.
    pub commits_failed: u64,
}
