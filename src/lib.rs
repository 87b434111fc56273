//! The rejoin library. Start with [`Node`], [`Space`] and [`Table`].
//!
//! The project's README follows. Its examples run as tests, and its links lead to files of the repository.
//!
#![doc = include_str!("../README.md")]

mod announcement;
pub mod as_time;
mod batch;
mod cache;
mod causal;
mod changes;
#[cfg(not(target_family = "wasm"))]
pub mod claims;
mod commit;
#[cfg(not(target_family = "wasm"))]
mod copy;
mod error;
mod explain;
mod features;
mod feed;
mod fork_conflicts;
mod handles;
mod incident;
mod joining;
mod kinds;
mod list_ends;
mod members;
mod name;
mod node;
mod once;
mod place;
mod presence;
mod projection;
mod quorum;
mod receipts;
mod relayed;
mod single_flight;
mod snapshot;
mod space;
mod tasks;
#[cfg(all(feature = "testing", not(target_family = "wasm")))]
pub mod testing;
mod ticket;
mod undo;
mod watch;
mod workflow;

/// Runs the Rust examples of pages under docs/ as doctests.
#[cfg(doctest)]
#[doc = include_str!("../docs/agreement.md")]
#[doc = include_str!("../docs/embedding.md")]
#[doc = include_str!("../docs/reach.md")]
#[doc = include_str!("../docs/services.md")]
#[doc = include_str!("../docs/sleeping.md")]
#[doc = include_str!("../docs/testing.md")]
#[doc = include_str!("../docs/tutorial.md")]
#[doc = include_str!("../docs/types/index.md")]
#[doc = include_str!("../docs/types/table.md")]
#[doc = include_str!("../docs/types/values.md")]
#[doc = include_str!("../docs/versions.md")]
mod pages {}

pub use batch::Batch;
pub use changes::{Change, Changes};
pub use commit::Commit;
#[cfg(not(target_family = "wasm"))]
pub use copy::{Copied, Run};
pub use error::{Error, Result};
pub use explain::{Author, Ended, Explained, Why, Wrote};
pub use feed::{Anew, Changed, Feed, Page, Scope, Shown, SnapshotPages, Step};
pub use fork_conflicts::Lost;
pub use handles::{
    Adopted, BoundedCounter, Checkpoints, Counter, Duplicate, Fenced, Flag, Index, Job, Line, List, LiveMap,
    LiveQuery, Log, Map, MultiRegister, Plan, Query, Queue, RecordPage, RecordScan, Register, ResultChange,
    RowChange, RowChanges, Set, Table, TableBatch, TableQuery, Text, TextEditor, TextWriter, Trim,
    Unreadable, spans_to_html, spans_to_markdown, spans_to_plain,
};
#[cfg(feature = "document")]
pub use handles::{Document, TextEdits, TextWatch};
pub use incident::{Incident, Quarantined, What};
pub use members::Adoptable;
#[cfg(not(target_family = "wasm"))]
pub use node::{Asleep, Listed, Restore, Salvage, Salvaged, name_in, verify_backup};
pub use node::{Builder, Node};
pub use place::{Kept, Shelf};
pub use presence::{Here, Presence};
pub use projection::Projection;
pub use quorum::Quorum;
pub use rejoin_core as core;
/// A position in a text: see [`Document::cursor`].
#[cfg(feature = "document")]
pub use rejoin_core::crdt::document::automerge::Cursor as TextCursor;
#[cfg(feature = "document")]
pub use rejoin_core::crdt::document::{Edit, Splice, Version, automerge};
pub use rejoin_core::crdt::text::{Grow, TextAnchor, TextChanges, TextEdit, TextSpan, Unit};
pub use rejoin_core::crdt::{JobId, Stage, Terms};
pub use rejoin_core::engine::Undone;
/// The former name of [`FeedCursor`]. A position in a text is a `TextCursor`.
pub use rejoin_core::feed::Cursor;
pub use rejoin_core::feed::{Cursor as FeedCursor, Origin};
pub use rejoin_core::members::{Invitation, Member, Role};
pub use rejoin_core::value::Millis;
pub use rejoin_core::{Causality, DeviceKey, Token, Value, VersionVector};
pub use rejoin_net as net;
#[cfg(not(target_family = "wasm"))]
pub use rejoin_net::backup::{BackupError, Progress, Saved};
pub use rejoin_net::features::{Feature, Outdated};
pub use rejoin_net::replica::{
    Delay, DelayReason, Difference, Missing, Standing, Status, Summary, SyncReport,
};
pub use rejoin_net::{Multiaddr, PeerId};
pub use snapshot::Snapshot;
pub use space::{ObjectInfo, Peer, Space};
pub use ticket::{Grant, Ticket, TicketError};
pub use watch::Watch;
pub use workflow::{
    Call, Claimed, Registration, Runner, SagaState, Sagas, Service, Services, Trouble, Worker,
};
