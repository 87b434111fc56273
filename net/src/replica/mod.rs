//! One space on this device: an engine over its store, and the loop that carries out the engine's outputs.
//!
//! The engine is behind a mutex, so reads and writes are plain calls that never wait for a disk or a peer. All waiting
//! happens in one task for each replica. Every write wakes that task.
//!
//! | folder | job | uses |
//! |---|---|---|
//! | `handle` | [`Replica`], the calls of an app | `driver`, `state` |
//! | `driver` | the loop: commits, streams, gossip, timers | `state` |
//! | `state` | what both share behind the mutex | the files beside this one |
//!
//! A replica broadcasts [`News`]. A slow listener misses some and gets a `Lagged` error. It delays no other listener.

mod costs;
mod driver;
mod handle;
pub mod journal;
mod state;
mod storage;
pub mod traces;

pub use costs::{Allowance, AskDisk, Delay, DelayReason, Disk, disk_of};
pub use driver::SyncReport;
pub use handle::causal::Missing;
#[cfg(not(target_family = "wasm"))]
pub use handle::fence::Fence;
pub use handle::members::NotChanged;
#[cfg(not(target_family = "wasm"))]
pub use handle::sleep::{Resting, Usage};
pub use handle::standing::{Difference, Standing};
pub use handle::status::{PeerStatus, Status, Summary};
pub use handle::{Options, Replica};
pub use state::News;
pub use state::membership::{Keep, KeepRemoval, Membership};
pub use state::peers::LACKS_SPACE;
pub use state::waiting::{CLOSED, Lost, Wanted};
pub use state::written::Written;
#[cfg(feature = "faults")]
pub use storage::Script;
pub use storage::{Committer, Storage};
pub use tokio::sync::broadcast::error::RecvError;
