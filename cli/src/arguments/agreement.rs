//! The commands of agreement: claims, the group of hubs that grants them, and fenced values.

use std::time::Duration;

use clap::{Args, Subcommand};
use rejoin::{Multiaddr, PeerId};

use super::values::{peer_id, time};

/// The arguments of `claim`.
#[derive(Debug, Args)]
#[command(after_help = "\
A claim needs a majority of the hubs that run `rejoin serve --agree`. On such a hub, leave out --at. Other devices need \
`rejoin agree allow` on a hub first.
The exit code is 1 if the key is taken, and 3 if no majority answered in --within seconds.")]
pub(crate) struct Claim {
    /// The addresses of the hubs, separated by commas. Default: the hub that runs on this data directory.
    #[arg(long, global = true, value_name = "MULTIADDR", value_delimiter = ',')]
    pub(crate) at: Vec<Multiaddr>,
    #[command(subcommand)]
    pub(crate) action: ClaimAction,
}

/// A key and its holder.
#[derive(Debug, Args)]
pub(crate) struct Holder {
    /// The key, such as names/ada.
    pub(crate) key: String,
    /// The name of the holder. Programs that use the same name do not exclude each other. Default: this device's id.
    #[arg(long, value_name = "NAME")]
    pub(crate) holder: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ClaimAction {
    /// Take a key, and print its fencing token. The same holder gets the same token again.
    Take {
        #[command(flatten)]
        of: Holder,
        /// The lease, such as 30s or 12h. Default: until it is released.
        #[arg(long, value_name = "TIME", value_parser = time)]
        ttl: Option<Duration>,
    },
    /// Extend a lease. It fails if the lease has ended.
    Renew {
        #[command(flatten)]
        of: Holder,
        /// The token that `take` printed.
        #[arg(value_name = "TOKEN")]
        fence: u64,
        /// The lease from now on.
        #[arg(long, value_name = "TIME", value_parser = time)]
        ttl: Duration,
    },
    /// Free a key.
    Release {
        #[command(flatten)]
        of: Holder,
        /// Free it for any holder. Only on a hub.
        #[arg(long, conflicts_with = "holder")]
        force: bool,
    },
    /// Print the holder of a key, its token, and the milliseconds that its lease has left.
    Get {
        /// The key.
        key: String,
    },
    /// Be a candidate for a key until interrupted. Prints a line each time it begins or ceases to lead.
    Lead {
        /// The key.
        key: String,
        /// The lease, which is renewed. Another candidate leads this long after this one has died.
        #[arg(long, value_name = "TIME", value_parser = time, default_value = "10s")]
        ttl: Duration,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum Agree {
    /// Show the hubs and their leader. The exit code is 3 if this hub has no leader.
    Status,
    /// Add a hub, change its address, or replace a hub that lost its file.
    #[command(
        after_help = "First start the new hub with `rejoin serve --agree` and the addresses of the present hubs, without its own."
    )]
    Add {
        /// Its address, which ends in /p2p/ and its id.
        address: Multiaddr,
    },
    /// Remove a hub from the group.
    Remove {
        /// Its id.
        #[arg(value_parser = peer_id)]
        hub: PeerId,
    },
    /// Let a device make claims.
    Allow(Who),
    /// Take back an `allow`. Claims that were granted stay.
    Deny(Who),
    /// Make all later tokens larger than a number. Use it in a group that replaces a lost one.
    Skip {
        /// A number above all tokens of the lost group.
        #[arg(value_name = "TOKEN")]
        fence: u64,
    },
}

/// One device, or all.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Who {
    /// The device's id, which `rejoin init` prints there.
    #[arg(value_parser = peer_id)]
    pub(crate) device: Option<PeerId>,
    /// Every device that can reach a hub.
    #[arg(long)]
    anyone: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Fenced {
    /// Set the value. It fails if this device has seen a higher token.
    Put {
        /// SPACE/PATH of the object.
        target: String,
        /// The fencing token, such as the one that `rejoin claim take` printed.
        #[arg(value_name = "TOKEN", value_parser = clap::value_parser!(u64).range(..=i64::MAX.unsigned_abs()))]
        fence: u64,
        /// JSON; a bare word is text.
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Print the value. With --json, also its token.
    Get {
        /// SPACE/PATH of the object.
        target: String,
    },
}
