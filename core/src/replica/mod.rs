//! One replica of a space: local reads and writes, remote deltas, and commits.
//!
//! [`Space`] holds the [parts](crate::state) of the state. Its methods are the operations that involve several parts. This
//! folder has the basic ones. The modules `fork`, `membership`, `snapshot` and `inspect` add the others on top.

mod commit;
mod errors;
mod local;
mod log;
mod overwritten;
mod own_id;
mod pending;
mod quota;
mod reader;
mod remote;
mod space;
mod sweep;
mod transaction;

pub use errors::{OpenError, ReadError, WriteError};
pub use quota::quota_bytes;
pub use reader::{Reader, Snapshot};
pub(crate) use remote::{Ahead, Fit, Step};
pub(crate) use space::{MergeCommit, PlannedMerge, RemovalPermit, Space};
pub use transaction::Transaction;
