//! Makes a node one hub of a group that agrees on claims: unique names, locks and leaders.
//!
//! The hubs keep one log with Raft (`openraft`), and apply it to the same table of claims. Apps use the client in
//! [`rejoin::claims`], which does not need this package. `docs/agreement.md` is the manual.
//!
//! ```no_run
//! # async fn run(hubs: Vec<rejoin::Multiaddr>) -> Result<(), Box<dyn std::error::Error>> {
//! use rejoin_agree::{Agreement, Settings};
//!
//! let node = rejoin::Node::builder("data").listen(["/ip4/0.0.0.0/tcp/7000".parse()?]).open().await?;
//! let agreement = Agreement::start(&node, "data/agree.redb", Settings::new(hubs)).await?;
//! let token = node.claims([]).claim("names/ada", "user-17", None).await?.token();
//! agreement.stop().await;
//! # Ok(()) }
//! ```
//!
//! Each module uses only those below it in this table.
//!
//! | module | what it holds |
//! |---|---|
//! | `agreement` | starting and stopping |
//! | `requests` | the answers to clients and to other hubs |
//! | `members` | adding and removing hubs |
//! | `election` | founding the group, and deciding when an election may begin |
//! | `proposer` | the leader's task that writes requests and time to the log |
//! | `member` | this hub's view of the group |
//! | `links` | calls to other hubs |
//! | `messages` | what hubs send each other |
//! | `store` | log, vote and snapshot in one file |
//! | `types` | the types that Raft carries |
//! | `claims` | the state machine, without IO |

mod agreement;
#[doc(hidden)]
pub mod claims;
mod election;
mod links;
mod member;
mod members;
#[doc(hidden)]
pub mod messages;
mod proposer;
mod requests;
#[doc(hidden)]
pub mod store;
#[doc(hidden)]
pub mod types;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use agreement::{AgreeError, Agreement, Settings};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
