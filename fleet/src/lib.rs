//! Spreads spaces over a fleet of hubs, each space on some of them.
//!
//! [`Fleet`] changes and reads the list of hubs. [`run`] does the work: on a hub it moves and compares copies, and on any
//! other device it finds the holders. The page docs/fleet.md of the repository is the manual.
//!
//! ```no_run
//! # async fn hubs(first: rejoin::Node, second: rejoin::Node) -> rejoin_fleet::Result<()> {
//! use rejoin_fleet::{Fleet, Options, Timing};
//!
//! let zone = |zone: &str| Options { zone: Some(zone.into()), ..Options::default() };
//! let fleet = Fleet::begin(&first, 3, zone("east")).await?;
//! let ticket = fleet.invite().await?;
//! tokio::spawn(rejoin_fleet::run(first, Timing::default()));
//!
//! // On another machine:
//! Fleet::add(&second, &ticket, zone("west")).await?;
//! tokio::spawn(rejoin_fleet::run(second, Timing::default()));
//! # Ok(())
//! # }
//! ```
//!
//! Each module uses only those before it: `placement`, [`rule`], `error`, `directory`, `protocol`, `hub`, `fleet`, `ticket`, `device`.

mod device;
mod directory;
mod error;
mod fleet;
mod hub;
mod placement;
mod protocol;
pub mod rule;
mod ticket;

use rejoin::Node;
use tokio::time::sleep;

pub use device::{admit, follow, locate};
pub use directory::{Hub, Layout, Options, State};
pub use error::{Error, Result};
pub use fleet::{Fleet, HubStatus, Status};
pub use hub::Timing;
pub use placement::{Place, Placement};
pub use protocol::Report;
pub use ticket::ticket;

/// Does a node's part in a fleet, until the future is dropped. Drop it before you close the node.
///
/// A hub answers other hubs and devices, hands its spaces to their holders, and drops the copies that it should not have.
/// Any other node [follows](follow) its spaces, until it becomes a hub. A second call for the same node waits for the first.
pub async fn run(node: Node, timing: Timing) {
    let becomes_hub = async || loop {
        match Fleet::of(&node) {
            Some(fleet) => break fleet,
            None => sleep(timing.look).await,
        }
    };
    loop {
        let fleet = tokio::select! {
            biased;
            fleet = becomes_hub() => fleet,
            never = follow(&node) => match never {},
        };
        hub::run(&node, fleet.directory, timing).await;
        sleep(timing.look).await;
    }
}
