//! Opens a device's board, and explains failures.

use std::path::PathBuf;

use rejoin::{Builder, Error, Node, Result, Space, Ticket, What};

use crate::model::Model;

/// The name of a new board.
const NAME: &str = "board";
/// The listen addresses. Pages dial the last one.
const EVERYWHERE: [&str; 3] = ["/ip4/0.0.0.0/tcp/0", "/ip4/0.0.0.0/udp/0/quic-v1", "/ip4/0.0.0.0/tcp/0/ws"];

/// The start options of a window.
#[derive(Clone, Debug)]
pub struct Start {
    /// How the node is opened.
    pub node: Builder,
    /// Its data directory, where settings are kept too.
    pub folder: Option<PathBuf>,
    /// A ticket to join with.
    pub ticket: Option<String>,
    /// The name of the space to show.
    pub space: Option<String>,
    /// The name of the local user.
    pub name: Option<String>,
}

impl Start {
    /// Options for a node that stores its data in a folder, listens, and discovers peers.
    pub fn at(folder: PathBuf) -> Self {
        let listen = EVERYWHERE.map(|address| address.parse().expect("an address"));
        let node = Node::builder(&folder).listen(listen).relay(true);
        Self { node, folder: Some(folder), ticket: None, space: None, name: None }
    }

    /// Opens the node, and the space that is to be shown. `last` is the id of the one that was shown last.
    pub(super) async fn open(self, last: Option<String>) -> Result<(Node, Space)> {
        let node = self.node.open().await?;
        match choose(&node, self.ticket.as_deref(), self.space.as_deref(), last).await {
            Ok(space) => Ok((node, space)),
            Err(error) => {
                // Otherwise a retry would find the directory locked.
                node.close().await?;
                Err(error)
            }
        }
    }
}

async fn choose(
    node: &Node,
    ticket: Option<&str>,
    name: Option<&str>,
    last: Option<String>,
) -> Result<Space> {
    if let Some(ticket) = ticket {
        return node.join(&ticket.parse::<Ticket>()?).await;
    }
    if let Some(name) = name {
        return match node.space_named(name) {
            Err(Error::NoSuchSpace(_)) => Model::create(node, name).await,
            found => found,
        };
    }
    if let Some((_, why)) = node.unusable().into_iter().next().filter(|_| node.spaces().is_empty()) {
        // A new empty board in place of a damaged one would look like data loss.
        return Err(Error::Damaged(why.to_string()));
    }
    let spaces = node.spaces();
    match spaces.iter().find(|space| Some(space.id().to_string()) == last).or(spaces.first()) {
        Some(space) => Ok(space.clone()),
        None => Model::create(node, NAME).await,
    }
}

/// Returns a notice for the user if the space's file was found damaged.
pub(super) fn news(space: &Space) -> Option<String> {
    let incidents = space.incidents().get().ok()?;
    incidents.into_iter().find_map(|incident| match incident.what {
        What::Quarantined(it) => {
            let lost = match it.unsynced {
                Some(0) => "Others had all of it.".to_owned(),
                Some(1) => "1 change was on this device only.".to_owned(),
                Some(unsynced) => format!("{unsynced} changes were on this device only."),
                None => "What was on this device only is not known.".to_owned(),
            };
            Some(format!(
                "The file of this board was damaged. The board is empty until a device that has it connects. {lost} The \
                 damaged file is kept: after a sync, `rejoin salvage` with --data restores what only it holds. It is {}",
                it.file.display(),
            ))
        }
        _ => None,
    })
}

/// Returns advice for the user about an error.
pub(super) fn advice(error: &Error) -> &'static str {
    match error {
        Error::Lock(_) => {
            "Is the board open in another window? Close that one, or choose another folder with --data."
        }
        Error::Ticket(_) => "Copy the whole ticket and start again, or start without one.",
        Error::Damaged(_) | Error::File(_) | Error::Open { .. } => {
            "Nothing was changed. Restore a backup into another folder, or start in an empty folder and join with a ticket: \
             other devices have what you shared."
        }
        _ => "Nothing was changed.",
    }
}
