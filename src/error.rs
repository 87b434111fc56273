//! The errors of this library.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rejoin_core::SpaceId;
use rejoin_core::engine::{OpenError, ReadError, WriteError};
use rejoin_core::error::KeyError as PathError;
use rejoin_core::members::Refused;
use rejoin_core::members::gate::Refusal;
use rejoin_core::row::{DataError, Kind};
use rejoin_core::store::StoreError;
use rejoin_core::value::ValueError;
use rejoin_net::PeerId;
#[cfg(not(target_family = "wasm"))]
use rejoin_net::backup::BackupError;
use rejoin_net::keys::KeyError;
use rejoin_net::network::NetworkError;
use rejoin_net::replica::{CLOSED, Lost, Missing, Replica};
#[cfg(not(target_family = "wasm"))]
use rejoin_net::store::{LockError, OpenError as FileError};
use thiserror::Error;

use crate::TicketError;

/// The result of this library's calls.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why a call failed. Unless a variant says otherwise, nothing was changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// Another process has the data directory open, or it cannot be locked.
    #[cfg(not(target_family = "wasm"))]
    #[error(transparent)]
    Lock(#[from] LockError),
    /// This process has dropped a node without closing it, and handles of its spaces keep the data directory open.
    #[cfg(not(target_family = "wasm"))]
    #[error(
        "{path} is still in use by a node that this process dropped: call `Node::close` first, or drop all its spaces and \
         handles; nothing was changed", path = path.display()
    )]
    InUse {
        /// The data directory.
        path: PathBuf,
    },
    /// A space is on this device and cannot be opened. The message leaves out its full id, which is enough to join it.
    #[error("{}", unusable(space, name.as_deref(), cause))]
    Unusable {
        /// The id of the space.
        space: SpaceId,
        /// The name of the space, if it is readable.
        name: Option<String>,
        /// Why it cannot be opened.
        cause: Arc<Error>,
    },
    /// This device has no space of this name or id.
    #[error("there is no space `{0}` here: create it, or join it with a ticket")]
    NoSuchSpace(String),
    /// A file or folder cannot be read or created.
    #[error("cannot use {path}: {error}", path = path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// The device key cannot be read or created.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The data directory has spaces, and its device key is missing, damaged or replaced.
    #[cfg(not(target_family = "wasm"))]
    #[error(
        "the device key {path} is {state}: put your copy of this file back. To go on without it, run `rejoin init --accept-key` \
         (`Builder::accept_key`); the old key's rights in closed spaces are then lost", path = path.display(),
        state = if *is_missing { "missing" } else { "damaged or replaced" }
    )]
    KeyLost {
        /// The file.
        path: PathBuf,
        /// Whether there is no such file.
        is_missing: bool,
    },
    /// A backup would replace one that holds much more.
    #[cfg(not(target_family = "wasm"))]
    #[error(
        "{path} holds {before} rows of `{name}`, and the new backup would hold {now}: choose another file, or replace it \
         with --force (`Node::backup_replacing`); nothing was changed", path = path.display()
    )]
    BackupShrinks {
        /// The file.
        path: PathBuf,
        /// The space.
        name: String,
        /// Its rows in the file.
        before: u64,
        /// Its rows now; 0 if it is left out.
        now: u64,
    },
    /// A key of [`Batch::once_with`](crate::Batch::once_with) was already used with different writes.
    #[error(
        "the key `{0}` was used for different writes, and each try must do the same: use a new key; nothing was written"
    )]
    OnceDiffers(String),
    /// Two steps of a saga have this name.
    #[error("the saga has two steps named `{0}`: give each step its own name")]
    StepTwice(String),
    /// The file of a space cannot be opened.
    #[cfg(not(target_family = "wasm"))]
    #[error(transparent)]
    File(#[from] FileError),
    /// The contents of a space cannot be used.
    #[error("cannot open {path}: {error}", path = path.display())]
    Open {
        /// The file of the space.
        path: PathBuf,
        /// The cause.
        error: OpenError,
    },
    /// The store failed while it was open.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The data to write or read is invalid.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The transaction exceeds a size limit.
    #[error(
        "the transaction is too large: split it; one writes at most 4,096 rows and 1 MiB, and removes at most 262,144 rows"
    )]
    TooLarge,
    /// The change was visible locally, and was then lost because the disk failed. No other device has seen it.
    #[error(transparent)]
    Lost(#[from] Lost),
    /// Too few devices confirmed the change in time. It is kept and continues to sync. Only directly connected devices
    /// count.
    #[error(
        "only connected devices count: {got} of {wanted} devices have it after {} s{}; the change is kept and goes on syncing", after.as_secs(), not_yet(missing)
    )]
    NotConfirmed {
        /// The number of devices that confirmed.
        got: usize,
        /// The number of devices required.
        wanted: usize,
        /// The time waited.
        after: Duration,
        /// The devices that have not confirmed, if the quorum names devices.
        missing: Vec<PeerId>,
    },
    /// A majority was requested in a space without voters. The change is kept and continues to sync.
    #[error(
        "this space has no voters, so it has no majority; the change is kept: declare voters with `set_voters` (`rejoin voters \
         SPACE PEER...`), or ask for a number of devices"
    )]
    NoVoters,
    /// The text is not a valid [`Quorum`](crate::Quorum).
    #[error(
        "`{0}` is not a quorum: give a number of devices, `majority`, or a device's id from `rejoin peers`"
    )]
    NoQuorum(String),
    /// The data of a joined space has not arrived yet.
    #[error("no data after {} s: {why}; the space is joined, and syncs when a device that has it is reached", after.as_secs())]
    NotJoined {
        /// How long nothing arrived.
        after: Duration,
        /// The likely cause.
        why: String,
    },
    /// Another space would use up the open files of this process.
    #[error(
        "this process may have only {limit} files open, and each space needs one; no data is lost: raise the limit \
         (`ulimit -n`, or LimitNOFILE in a systemd unit) and start again"
    )]
    OpenFiles {
        /// The limit of open files.
        limit: u64,
    },
    /// Too few directly connected devices were synced with in time. The data that did arrive is visible.
    #[error("only connected devices count: synced with {got} of {wanted} devices after {} s; local data may be stale: connect more devices, or wait longer", after.as_secs())]
    NotRead {
        /// The number of devices synced with.
        got: usize,
        /// The number of devices required.
        wanted: usize,
        /// The time waited.
        after: Duration,
    },
    /// This device may not write in a closed space.
    #[error("this device may not write in this space: ask an admin for an invitation with the role `write`")]
    NotAllowed,
    /// The space is for members only: see [`Error::needs_invitation`]. For a closed *node*, see [`Error::is_node_closed`].
    #[error(
        "`{0}` is closed, so a ticket needs an invitation: use `Space::invite`, or `rejoin ticket SPACE --role write`"
    )]
    Closed(String),
    /// An open space has no members.
    #[error(
        "`{0}` is open: any device with its ticket may write, and it has no members to invite or remove; only a new space can be closed"
    )]
    NotClosed(String),
    /// A change of members or roles was rejected.
    #[error(transparent)]
    Members(Refused),
    /// A closed space has not admitted this device yet. The device keeps trying.
    #[error("not let in after {} s: {}; this device keeps trying", after.as_secs(), said(*why))]
    NotLetIn {
        /// The last refusal, or `None` if no member was reached.
        why: Option<Refusal>,
        /// The time waited.
        after: Duration,
    },
    /// Changes that a token covers have not arrived. They arrive when a device that has them connects.
    #[error("not seen here after {} s: {}", after.as_secs(), all(missing))]
    NotSeen {
        /// The missing changes.
        missing: Vec<Missing>,
        /// The time waited.
        after: Duration,
    },
    /// The text is not a valid ticket.
    #[error(transparent)]
    Ticket(#[from] TicketError),
    /// Like [`Error::NoSuchSpace`], with a list of all spaces. Show it only to the owner of this device.
    #[error("there is no space `{asked}` here; there is {}", listed(here))]
    UnknownSpace {
        /// The requested name.
        asked: String,
        /// The names of the spaces on this device.
        here: Vec<String>,
    },
    /// Another space on this device has this name.
    #[error("there is a space `{0}` here already; choose another name")]
    NameTaken(String),
    /// The name is not valid for a space.
    #[error("`{0}` cannot name a space: use 1 to 64 letters, digits, dots, dashes and underscores")]
    Name(String),
    /// The network failed.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// The node was opened offline.
    #[error("this node was opened offline; open it without `offline` to reach others")]
    Offline,
    /// This device has left the space.
    #[error("this device has left `{0}`: join it again with a ticket to sync it")]
    Left(String),
    /// The space was not deleted, because no other device is known to have some of this device's changes.
    #[error(
        "{changes} changes of this device in `{name}` are on no other device as far as is known: sync first, or confirm that \
         they may be lost; nothing was changed"
    )]
    OnlyHere {
        /// The space.
        name: String,
        /// The number of unsynced changes.
        changes: u64,
    },
    /// A sync did not end with equal roots.
    #[error("not in sync with {with}: {why}")]
    NotInSync {
        /// The peer and its address.
        with: String,
        /// The cause.
        why: String,
    },
    /// A handle was used with a batch or a table of another space.
    #[error("this handle belongs to another space: a batch, or a reference between tables, covers one space")]
    OtherSpace,
    /// Undo is turned off for this space.
    #[error(
        "undo is off for this space: turn it on with `Space::keep_undo` or \
         `rejoin undo SPACE --keep 100`; later changes can then be undone"
    )]
    UndoOff,
    /// A backup could not be written or read.
    #[cfg(not(target_family = "wasm"))]
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// A restore would overwrite an existing space.
    #[error(
        "the space {space} is here already ({path}): restore into another data directory, or bring its deleted rows back \
         with --into-space (`Space::restore_rows`); nothing was changed", path = path.display()
    )]
    SpaceHere {
        /// The space.
        space: SpaceId,
        /// Its file.
        path: PathBuf,
    },
    /// The backup does not contain the requested space.
    #[error("there is no space `{asked}` in the backup; there is {}", listed(there))]
    NotInBackup {
        /// The requested name.
        asked: String,
        /// The names of the spaces in the backup.
        there: Vec<String>,
    },
    /// The call needs a data directory, and this node is in memory.
    #[error("a node in memory keeps nothing: open a node with a data directory for this call")]
    InMemory,
    /// Salvage needs an earlier sync, which shows what the other devices lack.
    #[error(
        "this space was not in sync with any other device since the node was opened: let it sync first, or confirm that no \
         other device has it; nothing was changed"
    )]
    NotYetInSync,
    /// The change feed was dropped while it was being read.
    #[error("the change feed of this space is not kept any more: call `feed` again to start a new one")]
    NoFeed,
    /// The path already holds an object of another kind. Concurrent first writes on different devices are not rejected:
    /// both objects then exist.
    #[error(
        "`{path}` is a {is} on this device, and you asked for a {asked}: use it as a {is}, or choose another path{}",
        if (*is, *asked) == (Kind::LWW_MAP, Kind::TABLE) { "; `adopt` copies a map into a table at the same path" } else { "" }
    )]
    WrongKind {
        /// The path.
        path: String,
        /// The kind of the existing object.
        is: Kind,
        /// The requested kind.
        asked: Kind,
    },
    /// The presence value is too long. It is sent often, so it must be short.
    #[error(
        "presence has at most {most} bytes, and this has {bytes}: store long values in the space, and refer to them here"
    )]
    PresenceTooLong {
        /// Its length in bytes.
        bytes: usize,
        /// The maximum length in bytes.
        most: usize,
    },
    /// The index was dropped while it was in use.
    #[error("this index is not there any more: call `index` on the map to build it again")]
    NoIndex,
    /// A query has an invalid operand.
    #[error("invalid query: {0}")]
    Query(String),
    /// The data is intact, but this device's change feed or one of its indexes is damaged.
    #[error(
        "the data is sound, but the change feed or an index of this device is damaged: {0}; open the space again to \
         rebuild it"
    )]
    Derived(String),
    /// The store of a space is inconsistent.
    #[error(
        "the store is damaged: {0}; open its node with the network (`rejoin serve`): it sets the file aside and syncs from \
         other devices; or restore a backup into another directory"
    )]
    Damaged(String),
}

impl Error {
    pub(crate) fn node_closed() -> Self {
        Self::Store(StoreError::Io(CLOSED.into()))
    }

    /// Converts the failure of a wait. Closing saves all changes first, so it loses none if the replica has storage.
    pub(crate) fn of_wait(lost: Lost, replica: &Replica) -> Self {
        let error = Self::Lost(lost);
        if error.is_node_closed() && replica.keeps() { Self::node_closed() } else { error }
    }

    /// Returns whether the call came after [`Node::close`](crate::Node::close), or was ended by it.
    ///
    /// Also true for old handles of a space that was left, purged or forgotten.
    pub fn is_node_closed(&self) -> bool {
        let store = match self {
            Self::Store(error) | Self::Lost(Lost(error)) => error,
            #[cfg(not(target_family = "wasm"))]
            Self::Backup(BackupError::Space { error, .. }) => error,
            other => return matches!(other, Self::Network(NetworkError::Closed)),
        };
        matches!(store, StoreError::Io(words) if words == CLOSED)
    }

    /// Whether a plain ticket was requested for a space that is for members only. This is what [`Error::Closed`] means.
    pub const fn needs_invitation(&self) -> bool {
        matches!(self, Self::Closed(_))
    }

    /// Whether another node or program holds the data directory or the file of a space.
    #[cfg(not(target_family = "wasm"))]
    pub fn is_in_use(&self) -> bool {
        match self {
            Self::InUse { .. }
            | Self::Lock(LockError::Locked { .. })
            | Self::File(FileError::InUse { .. }) => true,
            Self::Unusable { cause, .. } => cause.is_in_use(),
            _ => false,
        }
    }

    /// Returns whether the same call may succeed later without any action by the user.
    pub fn is_retryable(&self) -> bool {
        #[cfg(not(target_family = "wasm"))]
        if matches!(self, Self::Lock(_) | Self::InUse { .. }) {
            return true;
        }
        matches!(
            self,
            Self::NotConfirmed { .. }
                | Self::NotRead { .. }
                | Self::NotSeen { .. }
                | Self::Network(NetworkError::Dial { .. })
                | Self::NotInSync { .. }
                | Self::Lost(_)
                | Self::NotLetIn { .. }
                | Self::NotJoined { .. }
        )
    }
}

fn unusable(space: &SpaceId, name: Option<&str>, cause: &Error) -> String {
    let cause = cause.to_string().replace(&space.to_string(), &format!("{space:?}*"));
    match name {
        Some(name) => format!("the space `{name}` cannot be used: {cause}"),
        None => format!("a space with an unreadable name cannot be used, and may be this one: {cause}"),
    }
}

fn said(why: Option<Refusal>) -> String {
    why.map_or_else(|| "no member of the space was met".into(), |why| why.to_string())
}

fn all(missing: &[Missing]) -> String {
    let words: Vec<String> = missing.iter().map(Missing::to_string).collect();
    words.join("; ")
}

fn not_yet(missing: &[PeerId]) -> String {
    let names: Vec<String> = missing.iter().map(ToString::to_string).collect();
    if names.is_empty() { String::new() } else { format!(", not yet {}", names.join(", ")) }
}

fn listed(names: &[String]) -> String {
    if names.is_empty() { "none yet".into() } else { names.join(", ") }
}

impl From<WriteError> for Error {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Data(error) => Self::Data(error),
            WriteError::NotAllowed => Self::NotAllowed,
            WriteError::TooLarge => Self::TooLarge,
            WriteError::Store(error) => Self::Store(error),
        }
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Data(error) => Self::Data(error),
            ReadError::Store(error) => Self::Store(error),
        }
    }
}

impl From<ValueError> for Error {
    fn from(error: ValueError) -> Self {
        Self::Data(error.into())
    }
}

impl From<PathError> for Error {
    fn from(error: PathError) -> Self {
        Self::Data(error.into())
    }
}
