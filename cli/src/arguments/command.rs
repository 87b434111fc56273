//! The list of commands. The doc comments are their help texts.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use clap_complete::Shell;
use rejoin::{Multiaddr, PeerId, Role, Ticket};

use super::access::{Access, Http};
use super::agreement::{Agree, Claim, ClaimAction, Fenced};
use super::files::{Backup, Batch, Import, Merge, Restore};
use super::fleet::Fleet;
use super::history::{Adopt, Feed, Revoke};
use super::objects::{Bounded, Counter, Doc, Explain, List, Log, Map, Query, Queue, Register, Set};
use super::table::Table;
use super::text::Text;
use super::values::{bytes, peer_id, relay, time};
use crate::observe::Format;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create the data directory and the device key if they are missing.
    Init {
        /// Accept a replaced device.key, or create a missing one. The old key's rights are lost.
        #[arg(long)]
        accept_key: bool,
    },
    /// Create a space.
    New {
        /// Its name on this device.
        name: String,
        /// Allow only invited devices to read and write. An open space cannot be closed later.
        #[arg(long)]
        closed: bool,
    },
    /// Join a space with a ticket from another device.
    Join {
        /// The output of `rejoin ticket`, or a message that contains it.
        #[arg(required = true)]
        ticket: Vec<String>,
        /// The name for the space on this device.
        #[arg(long = "as", value_name = "NAME")]
        name: Option<String>,
        /// Return only when the data has arrived. Fails if nothing arrives for --within seconds.
        #[arg(long)]
        wait: bool,
    },
    /// List the spaces on this device.
    Spaces,
    /// Stop syncing a space, and keep its data. To resume, `join` it again.
    Leave {
        /// The space's name, or the start of its id.
        space: String,
        /// For a closed space: send the last changes to the member at this address, and end the membership.
        #[arg(long, value_name = "ADDRESS")]
        tell: Option<Multiaddr>,
    },
    /// Delete a space from this device. Other devices keep their copies.
    #[command(after_help = "\
You must give the name twice, to prevent accidents. If some changes are only on this device, the command fails unless you
pass --even-so.")]
    Forget {
        /// The space's name, or the start of its id.
        space: String,
        /// The same name again.
        again: String,
        /// Delete it even if some changes are only on this device.
        #[arg(long)]
        even_so: bool,
    },
    /// Print an invitation to a space. Keep it secret: it gives access to the data.
    #[command(after_help = "\
The ticket of an open space admits any number of devices, and never expires. The ticket of a closed space admits one device, with a role.
That device must reach an admin before the ticket expires, so keep `rejoin serve` running here.")]
    Ticket {
        /// The space's name, or the start of its id.
        space: String,
        /// For a closed space: the role of the invited device, `read`, `write` (default) or `admin`.
        #[arg(long)]
        role: Option<Role>,
        /// For a closed space: how long the ticket is valid, such as 30m, 12h or 7d. Default: 1d.
        #[arg(long, value_name = "TIME", value_parser = time)]
        expires: Option<Duration>,
        /// Also show the ticket as a QR code.
        #[arg(long)]
        qr: bool,
    },
    /// List the members of a closed space, with their roles.
    Members {
        /// The space's name, or the start of its id.
        space: String,
    },
    /// Set a member's storage quota.
    #[command(after_help = "\
Other devices hold back changes that would exceed it, until the member has deleted enough. The member still receives their changes.
`members` shows quotas and their use. Only an admin above the member may set it.")]
    Quota {
        /// The space's name, or the start of its id.
        space: String,
        /// The member's name, or the start of its key.
        member: String,
        /// The quota, such as 500KB, 100MB or 2GB. Default: no limit.
        #[arg(value_parser = bytes)]
        size: Option<u64>,
    },
    /// Rename a member.
    Rename {
        /// The space's name, or the start of its id.
        space: String,
        /// The member's name, or the start of its key.
        member: String,
        /// Its new name.
        name: String,
    },
    /// List the open invitations of a closed space, or cancel one.
    Invitations {
        /// The space's name, or the start of its id.
        space: String,
        /// The invitation to cancel: its ticket, or the start of its id.
        #[arg(long, value_name = "ID")]
        cancel: Option<String>,
    },
    /// Remove a member, and the members that it admitted.
    Revoke(Revoke),
    /// Take over the revoked changes of a removed member.
    Adopt(Adopt),
    /// List the objects in a space.
    Ls {
        /// The space's name, or the start of its id.
        space: String,
    },
    /// Print a token for the changes that this device has. Pass it to --after on another device.
    Token {
        /// The space's name, or the start of its id.
        space: String,
    },
    /// Delete old idempotency keys of --once. Their changes stay.
    #[command(after_help = "A later retry with a deleted key counts again.")]
    ForgetOnce {
        /// The space's name, or the start of its id.
        space: String,
        /// The minimum age in days. It must exceed the longest retry, and the longest time that a device is offline.
        #[arg(long, value_name = "DAYS")]
        days: u32,
    },
    /// Undo the last change of this device.
    #[command(after_help = "\
The undo history is off at first. `--keep 100` keeps the last hundred changes from then on, and `--keep 0` turns it off.
Rows that were overwritten since are skipped and reported. A counter is changed by the opposite amount.")]
    Undo {
        /// The space's name, or the start of its id.
        space: String,
        /// Keep this many changes from now on, and undo nothing.
        #[arg(long, value_name = "CHANGES")]
        keep: Option<u32>,
    },
    /// Redo the change that was undone last.
    Redo {
        /// The space's name, or the start of its id.
        space: String,
    },
    /// List the devices that are present, or set this one's presence.
    #[command(after_help = "\
A device is present while `serve` runs on it and other devices receive the value that it has set with --set.
Presence is not stored. It ends when `serve` stops, or with --clear.")]
    Here {
        /// The space's name, or the start of its id.
        space: String,
        /// Set the presence value of this device. JSON; a bare word is text.
        #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
        set: Option<String>,
        /// Clear the presence of this device.
        #[arg(long, conflicts_with = "set")]
        clear: bool,
    },
    /// Set or list the devices that count for `--confirm majority`.
    #[command(after_help = "\
Choose devices that are always on. Each call replaces the whole list. `rejoin init` prints the id of this device, and `rejoin peers`
the ids of others.")]
    Voters {
        /// The space's name, or the start of its id.
        space: String,
        /// The ids of the devices. Without ids, the list is printed.
        #[arg(value_parser = peer_id)]
        peers: Vec<PeerId>,
        /// Remove all voters.
        #[arg(long, conflicts_with = "peers")]
        none: bool,
    },
    /// Stop syncing a space with devices that lack a feature.
    #[command(after_help = "\
Without this, an older device stores and passes on data that it cannot show. With it, that device gets and gives nothing until it is \
updated, and no change is lost. An old hub is cut off too: `rejoin status` names the devices to update first.")]
    Require {
        /// The space's name, or the start of its id.
        space: String,
        /// The feature: table, fenced or text. Without one, the required features are printed.
        feature: Option<String>,
        /// Let devices without the feature sync again.
        #[arg(long, requires = "feature")]
        off: bool,
    },
    /// List the healthy instances of a service that apps registered.
    Services {
        /// The space's name, or the start of its id.
        space: String,
        /// The name of the service.
        name: String,
    },
    /// Keep all spaces in sync until you press Ctrl-C. It runs a node, which other commands then use.
    Serve(Serve),
    /// Manage the bearer tokens of `serve --http`.
    #[command(subcommand)]
    Access(Access),
    /// Spread spaces over several hubs, with copies, zones and weights.
    #[command(subcommand)]
    Fleet(Fleet),
    /// Read and change a counter.
    #[command(subcommand)]
    Counter(Counter),
    /// Read and change a counter that never falls below zero. Each device may take only its own share.
    #[command(subcommand)]
    Bounded(Bounded),
    /// Read and change a set.
    #[command(subcommand)]
    Set(Set),
    /// Read and write records, whose fields merge. Concurrent edits of different fields all stay.
    #[command(subcommand)]
    Table(Table),
    /// Read and write values by key. Values are JSON, and bare words are text.
    #[command(subcommand)]
    Map(Map),
    /// Read and write a single value.
    #[command(subcommand)]
    Register(Register),
    /// Read and write a value where the highest token wins. A deposed leader's late write loses.
    #[command(subcommand)]
    Fenced(Fenced),
    /// Take a unique name or a lock, or elect a leader.
    Claim(Claim),
    /// Manage the group of hubs that grants claims. Run it on one of them.
    #[command(subcommand)]
    Agree(Agree),
    /// Read and change an ordered list.
    #[command(subcommand)]
    List(List),
    /// Read and extend a log. Its entries are ordered by time and never change.
    #[command(subcommand)]
    Log(Log),
    /// Add jobs to a work queue, and process them.
    #[command(subcommand)]
    Queue(Queue),
    /// Read and edit a text. Several people can edit it at once, and it can have marks such as bold.
    #[command(subcommand)]
    Text(Text),
    /// Read and edit a document. It holds text and nested data that several people can edit at once.
    #[command(subcommand)]
    Doc(Doc),
    /// Import CSV, JSON records, or the output of `export`.
    Import(Import),
    /// Copy the data of one space into another.
    Merge(Merge),
    /// Erase deleted and overwritten values from this device.
    #[command(after_help = "\
It empties the recent history, the undo history and the change feed, then rewrites the file. Run it on every device, after a sync.
Documents keep their history, and backups keep what they hold.")]
    Purge {
        /// The space's name, or the start of its id.
        space: String,
    },
    /// Print a space or an object as JSON, or a table as CSV.
    Export {
        /// SPACE or SPACE/PATH.
        target: String,
        /// Print a table as CSV. Text that looks like a formula or a number gets an apostrophe before it.
        #[arg(long)]
        csv: bool,
    },
    /// Apply several changes as one transaction. The input is JSON lines.
    Batch(Batch),
    /// Print changes as they happen, until interrupted.
    Watch {
        /// SPACE or SPACE/PATH.
        target: String,
    },
    /// Find entries of a map by the fields of their values.
    #[command(after_help = "\
    The first query on some fields reads the whole map to build an index. This device then keeps the index up to date.")]
    Query(Query),
    /// Print the changes since a time or a cursor. It also prints the cursor for the next call.
    #[command(after_help = "\
Without --since, or with a cursor that is too old, it prints all rows. With --json, each of those lines has `\"anew\": true` \
and the same cursor. Drop your state at the first of them, and keep the cursor only after the command has succeeded.")]
    Feed(Feed),
    /// Sync a space once with another device.
    Sync {
        /// The space's name, or the start of its id.
        space: String,
        /// An address that its `serve` prints. Default: those in the ticket.
        address: Option<Multiaddr>,
    },
    /// Show what is synced, what is waiting, and what to do.
    Status,
    /// Check this device for problems, and suggest fixes.
    #[command(after_help = "\
It checks the version, data directory, disk, lock, stores, clock, addresses and peers. The output holds no keys and no full ids of spaces,
but it may name a peer address that does not answer. The exit code is 1 if a check fails.")]
    Doctor,
    /// List the peers, and how many changes each one lacks.
    Peers,
    /// Explain a value: its author, its conflicts, and who lacks it.
    #[command(after_help = "\
Overwritten and removed values are known as far back as the log of recent changes reaches, or further if `feed` is on.
The delivery status is known for peers that have connected since `serve` started.")]
    Explain(Explain),
    /// Compare the data of this device with a peer's.
    #[command(after_help = "\
It uses the peer's last report. That is current while the peer is connected, and otherwise dates from when it disconnected.")]
    Diff {
        /// The peer's id, or the short form that `status` prints.
        peer: String,
        /// List at most this many rows and objects for each space.
        #[arg(long, value_name = "N", default_value_t = 20)]
        limit: usize,
    },
    /// Print an anonymous recording of recent changes for a bug report.
    #[command(after_help = "\
Numbers replace all names, keys, values and ids. The recording still shows how many devices write, when they write, and which rows
change together. `cargo run -p rejoin-sim -- replay FILE` replays it.")]
    Record {
        /// The space's name, or the start of its id.
        space: String,
    },
    /// Check the stored data or a backup for damage.
    Verify {
        /// A backup file, or else a space of that name. Default: all spaces.
        #[arg(value_name = "SPACE|FILE")]
        what: Option<String>,
    },
    /// Save one space or all spaces to a file. A running node keeps working.
    Backup(Backup),
    /// Restore whole spaces or deleted rows from a backup.
    Restore(Restore),
    /// Recover unsynced changes from a damaged file.
    #[command(after_help = "\
`status` lists the damaged files that `serve` has set aside. Keep `serve` running, and salvage after the space has synced with another
device. Rows that other devices removed stay removed, and changes that they have are skipped. It is safe to repeat.")]
    Salvage {
        /// The file.
        file: String,
        /// Do not require a sync first, because no other device has this space.
        #[arg(long)]
        alone: bool,
        /// Also recover missing changes of other devices. Use it only if those devices are permanently gone.
        #[arg(long)]
        others: bool,
    },
    /// List writes that were lost to a cloned device or a reused key.
    #[command(after_help = "\
A cloned device can give two changes the same id, and two devices can use one --once key for different changes. All devices keep the
same change, and those that had the other one list it here. The list may include rows that were removed normally, so check before you write them again.")]
    Lost {
        /// The space's name, or the start of its id.
        space: String,
        /// Delete the listed writes permanently.
        #[arg(long)]
        forget: bool,
    },
    /// Protect the device key with a passphrase. It is read from standard input.
    #[command(after_help = "\
Afterwards every command that opens the data directory needs the passphrase. Set $REJOIN_PASSPHRASE, or set $REJOIN_PASSPHRASE_COMMAND to a
command that prints it, such as `secret-tool lookup app rejoin` or `security find-generic-password -ws rejoin`.
The passphrase protects only the key, which signs this device's changes. To protect the data, encrypt the disk.")]
    Protect {
        /// Remove the passphrase.
        #[arg(long)]
        off: bool,
    },
    /// Watch three nodes survive a partition and a crash.
    Demo(rejoin_demo::Options),
    /// List all commands, the global options and the exit codes.
    Commands,
    /// Print a completion script for a shell.
    Completions {
        /// The shell.
        shell: Shell,
    },
    /// Print the manual, or write a page for each command into a folder.
    Man {
        /// The folder, such as ~/.local/share/man/man1.
        #[arg(value_name = "DIR")]
        folder: Option<PathBuf>,
    },
}

/// The options of `serve`.
#[derive(Debug, Args)]
pub(crate) struct Serve {
    /// An address to listen on; repeatable. Default: all interfaces. Browsers need `.../ws`, and pages served over
    /// HTTPS need `.../tls/ws`.
    #[arg(long, value_name = "MULTIADDR")]
    pub(crate) listen: Vec<Multiaddr>,
    /// A public address of this node, such as that of a proxy. Tickets include it.
    #[arg(long, value_name = "MULTIADDR")]
    pub(crate) announce: Vec<Multiaddr>,
    /// The certificate chain for `/tls/ws` (PEM). A renewed file is read without a restart.
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// The private key of that certificate (PEM).
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,
    /// Do not relay connections to peers that cannot be dialled, such as browsers and devices behind routers.
    #[arg(long)]
    pub(crate) no_relay: bool,
    /// Let devices in other networks reach this one through a relay: any public `rejoin serve`. Repeatable.
    #[arg(long, value_name = "MULTIADDR", value_parser = relay)]
    pub(crate) through: Vec<Multiaddr>,
    /// Use no relays but those of --through. By default a device behind a router also uses the public nodes that it dials.
    #[arg(long)]
    pub(crate) no_through: bool,
    /// Stay connected to this peer; repeatable.
    #[arg(long, value_name = "MULTIADDR")]
    pub(crate) peer: Vec<Multiaddr>,
    /// The limit of connected devices. Further devices take turns. The default depends on memory and the limit of open files.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) connections: Option<u32>,
    /// Let unused spaces sleep, and keep at most N of them open. For a hub with very many spaces; try 500.
    #[arg(long, value_name = "N")]
    pub(crate) awake: Option<usize>,
    /// Grant claims together with these hubs, separated by commas. A list with this hub founds a group; one without waits for
    /// `rejoin agree add`.
    #[arg(long, value_name = "MULTIADDR", value_delimiter = ',')]
    pub(crate) agree: Vec<Multiaddr>,
    /// Do not look for peers on the local network.
    #[arg(long)]
    pub(crate) no_mdns: bool,
    /// Serve `/metrics`, `/healthz` and `/readyz` over HTTP. Default address: 127.0.0.1:9464.
    #[arg(long, value_name = "ADDR", num_args = 0..=1, default_missing_value = "127.0.0.1:9464")]
    pub(crate) metrics: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) http: Http,
    /// Write logs to standard error, with a correlation id for each change. $REJOIN_LOG sets the level.
    #[arg(long, value_name = "FORMAT")]
    pub(crate) log: Option<Format>,
}

impl Command {
    /// The command's `SPACE` or `SPACE/PATH`.
    pub(crate) fn target(&self) -> Option<&str> {
        match self {
            Self::Token { space } | Self::ForgetOnce { space, .. } | Self::Ls { space } => Some(space),
            Self::Batch(Batch { space, .. }) | Self::Lost { space, .. } | Self::Record { space } => {
                Some(space)
            }
            Self::Voters { space, .. } | Self::Services { space, .. } | Self::Require { space, .. } => {
                Some(space)
            }
            Self::Undo { space, .. } | Self::Redo { space } | Self::Here { space, .. } => Some(space),
            Self::Adopt(Adopt { space, .. })
            | Self::Rename { space, .. }
            | Self::Merge(Merge { into: space, .. }) => Some(space),
            Self::Import(Import { target, .. }) | Self::Export { target, .. } | Self::Watch { target } => {
                Some(target)
            }
            Self::Explain(Explain { target, .. }) => Some(target),
            Self::Feed(Feed { target, .. }) | Self::Query(Query { target, .. }) => Some(target),
            Self::Counter(Counter::Add { target, .. } | Counter::Get { target }) => Some(target),
            Self::Bounded(command) => Some(command.target()),
            Self::Set(
                Set::Add { target, .. }
                | Set::Rm { target, .. }
                | Set::Has { target, .. }
                | Set::Ls { target },
            ) => Some(target),
            Self::Table(command) => Some(command.target()),
            Self::Map(command) => Some(command.target()),
            Self::List(command) => Some(command.target()),
            Self::Log(Log::Append { target, .. } | Log::Ls { target, .. } | Log::Trim { target, .. }) => {
                Some(target)
            }
            Self::Queue(command) => Some(command.target()),
            Self::Text(command) => Some(&command.of().target),
            Self::Doc(command) => Some(command.target()),
            Self::Register(command) => Some(command.target()),
            Self::Fenced(Fenced::Put { target, .. } | Fenced::Get { target }) => Some(target),
            _ => None,
        }
    }

    /// Whether the command needs a network when it opens its own node.
    pub(crate) fn needs_network(&self) -> bool {
        // Joining a closed space needs a connection to an admin.
        let is_invited = |ticket: &str| ticket.parse::<Ticket>().is_ok_and(|ticket| ticket.role().is_some());
        matches!(
            self,
            Self::Sync { .. }
                | Self::Watch { .. }
                | Self::Claim(_)
                | Self::Doctor
                | Self::Leave { tell: Some(_), .. }
                | Self::Join { wait: true, .. }
        ) || matches!(self, Self::Join { ticket, .. } if is_invited(&ticket.join(" ")))
            || matches!(self, Self::Fleet(command) if command.needs_network())
    }

    /// Whether the command runs until it is stopped. It must then let other commands use its node.
    pub(crate) fn is_long(&self) -> bool {
        matches!(self, Self::Watch { .. } | Self::Claim(Claim { action: ClaimAction::Lead { .. }, .. }))
    }

    /// The backup file to verify, which needs no node.
    pub(crate) fn backup_to_verify(&self) -> Option<&Path> {
        match self {
            Self::Verify { what: Some(what) } => Some(Path::new(what)).filter(|file| file.is_file()),
            _ => None,
        }
    }

    /// Whether it needs only the spaces that it names, so that the others can stay closed.
    pub(crate) fn names_its_spaces(&self) -> bool {
        !self.is_long()
            && !matches!(
                self,
                Self::Spaces
                    | Self::Status
                    | Self::Doctor
                    | Self::Peers
                    | Self::Diff { .. }
                    | Self::Restore(_)
                    | Self::Verify { what: None }
                    | Self::Backup(Backup { space: None, .. })
            )
    }
}
