//! The commands of `rejoin fleet`.

use clap::{Args, Subcommand};
use rejoin::{Multiaddr, Role};

#[derive(Debug, Subcommand)]
pub(crate) enum Fleet {
    /// Begin a fleet, with this node as its first hub.
    #[command(after_help = "\
Start `rejoin serve` first. All spaces of a hub belong to its fleet: it hands them to their holders, and drops those that it does not hold.")]
    Begin {
        /// On how many hubs each space should be: 1 to 7.
        #[arg(long, value_name = "N", default_value_t = 3)]
        copies: usize,
        #[command(flatten)]
        hub: HubOptions,
    },
    /// Print the ticket that adds one hub, within a day. Keep it secret: a hub gets the data.
    Invite,
    /// Add this node to a fleet.
    #[command(after_help = "Start `rejoin serve` first. The hub that printed the ticket must be running.")]
    Add {
        /// The output of `rejoin fleet invite`.
        ticket: String,
        #[command(flatten)]
        hub: HubOptions,
    },
    /// Change the name, zone, weight or addresses of a hub.
    Change {
        /// The hub's name, or the start of its device key. Default: this hub.
        #[arg(value_name = "HUB")]
        named: Option<String>,
        #[command(flatten)]
        hub: HubOptions,
    },
    /// Move all spaces off a hub. Keep it running until `fleet status` shows that it has none.
    Drain {
        /// The hub's name, or the start of its device key.
        hub: String,
    },
    /// Give a draining or removed hub its share again.
    Resume {
        /// The hub's name, or the start of its device key.
        hub: String,
    },
    /// Remove a hub that is drained or lost. The other hubs replace its copies.
    Remove {
        /// The hub's name, or the start of its device key.
        hub: String,
    },
    /// Print or set on how many hubs each space should be.
    Copies {
        /// 1 to 7.
        #[arg(value_name = "N")]
        copies: Option<usize>,
    },
    /// List the holders of a space.
    Where {
        /// The space's full id, a ticket of it, or its name on this hub.
        space: String,
    },
    /// Show the hubs, their loads, and the missing copies.
    Status,
    /// Make all hubs of a fleet members of a closed space. Run it on a device of an admin.
    Admit {
        /// The space's name, or the start of its id.
        space: String,
        /// The address of any hub.
        address: Multiaddr,
        /// `write`, or `admin` to let the hubs admit later hubs themselves.
        #[arg(long, default_value = "write")]
        role: Role,
    },
}

#[derive(Debug, Args)]
pub(crate) struct HubOptions {
    /// The hub's name. A new hub gets the start of its device key.
    #[arg(long)]
    name: Option<String>,
    /// Hubs that may fail together get the same zone. Copies go to different zones first.
    #[arg(long)]
    zone: Option<String>,
    /// The hub's share of the copies, 1 to 16. A new hub gets 4.
    #[arg(long, value_name = "N")]
    weight: Option<u8>,
    /// Where hubs and devices reach it; up to four times. A new hub gets those that it listens on.
    #[arg(long, value_name = "MULTIADDR")]
    address: Vec<Multiaddr>,
    /// Where other hubs reach its HTTP gateway.
    #[arg(long, value_name = "HOST:PORT")]
    http: Option<String>,
}

impl HubOptions {
    pub(crate) fn options(&self) -> rejoin_fleet::Options {
        let (name, zone, http) = (self.name.clone(), self.zone.clone(), self.http.clone());
        rejoin_fleet::Options { name, zone, weight: self.weight, addresses: self.address.clone(), http }
    }
}

impl Fleet {
    pub(super) const fn needs_network(&self) -> bool {
        matches!(self, Self::Add { .. } | Self::Remove { .. } | Self::Status | Self::Admit { .. })
    }
}
