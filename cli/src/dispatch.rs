//! Runs a request on the running node, or on a node that this process opens for it.

use std::path::Path;
use std::process::ExitCode;

use rejoin::Node;

use crate::answer::{Answer, Show};
use crate::arguments::{self, Command};
use crate::failure::{self, Failure, LOCK_PAUSE, LOCK_RETRIES};
use crate::request::Request;
use crate::{commands, observe, serve, socket};

/// Unused spaces that a command keeps open in the directory of a hub whose spaces sleep.
const AWAKE: usize = 64;

/// Runs a request, and retries while another command holds the data directory.
pub(crate) async fn run(data: &Path, request: &Request, show: &mut Show<'_>) -> Result<ExitCode, Failure> {
    for _ in 0..LOCK_RETRIES {
        match ask(data, request, show).await {
            Err(failure) if failure.is_locked() => tokio::time::sleep(LOCK_PAUSE).await,
            outcome => return outcome,
        }
    }
    ask(data, request, show).await
}

/// Sends a request to the running node, or opens a node if none runs.
async fn ask(data: &Path, request: &Request, show: &mut Show<'_>) -> Result<ExitCode, Failure> {
    match socket::ask(data, request, show).await? {
        Some(answered) => Ok(answered),
        None => on_own_node(data, request, show).await,
    }
}

/// Opens the data directory, runs a request, and closes the directory.
async fn on_own_node(data: &Path, request: &Request, show: &mut Show<'_>) -> Result<ExitCode, Failure> {
    // These commands report their own traffic, so no other sync may run beside them.
    let alone = matches!(request.arguments.command, Command::Sync { .. } | Command::Leave { .. });
    // No quarantine: only a running node can fetch the data again.
    let mut builder =
        Node::builder(data).mdns(false).listen([]).through(false).known_peers(!alone).quarantine(false);
    if !request.arguments.command.needs_network() {
        builder = builder.offline(true);
    }
    let accepts = matches!(request.arguments.command, Command::Init { accept_key: true });
    builder = builder.accept_key(accepts).on_demand(request.arguments.command.names_its_spaces());
    if !request.arguments.command.names_its_spaces() && Node::has_index(data) {
        builder = builder.awake(AWAKE);
    }
    let node = arguments::tuned(builder)?.open().await?;
    observe::name(&node);
    let mut unusable = failure::unusable(&node);
    let mut answer = Answer::new(show);
    let command = async {
        // The hub of a ticket may name other hubs as the holders.
        let follows = matches!(request.arguments.command, Command::Join { .. } | Command::Watch { .. });
        tokio::select! {
            outcome = commands::run(&node, request, &mut answer) => outcome,
            never = rejoin_fleet::follow(&node), if follows && node.network().is_some() => match never {},
        }
    };
    let outcome = match request.arguments.command.is_long() {
        true => serve::beside(data, &node, command).await,
        false => command.await,
    };
    // A restore may have replaced a damaged space.
    let still = failure::unusable(&node);
    unusable.retain(|space| still.iter().any(|other| other.words == space.words));
    let spaces = node.open_spaces();
    let closed = node.close().await;
    outcome?;
    // These commands report a new id themselves.
    if !matches!(request.arguments.command, Command::Restore(_) | Command::Doctor | Command::Adopt(_)) {
        serve::incidents(&spaces).iter().for_each(|words| failure::talk(words));
    }
    if !matches!(request.arguments.command, Command::Doctor) {
        unusable.iter().for_each(|space| failure::talk(&space.words));
    }
    closed?;
    Ok(answer.code())
}
