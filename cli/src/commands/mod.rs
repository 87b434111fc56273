//! Runs commands on a node. Each command answers with JSON values, which [`crate::render`] turns into text.

mod access;
mod authors;
pub(crate) mod backup;
mod batch;
mod bounded;
mod check;
mod claims;
mod confirm;
mod copy;
mod data;
mod doctor;
mod documents;
mod explain;
mod export;
mod features;
mod feed;
mod fenced;
mod fleet;
mod import;
mod members;
mod progress;
mod query;
mod queue;
mod resolve;
mod revoke;
mod sequences;
mod spaces;
mod spool;
mod status;
mod sync;
mod table;
#[cfg(test)]
mod tests;
mod text;
mod undo;

use std::time::Duration;

use rejoin::{Error, Node, Quorum};
use serde_json::json;
use tokio::task::block_in_place;

use crate::answer::Answer;
use crate::arguments::{Command, Queue, Receipt};
use crate::failure::Failure;
use crate::input;
use crate::request::Request;
pub(crate) use check::Check;
pub(crate) use features::describe_outdated;

/// Runs a command.
pub(crate) async fn run(node: &Node, request: &Request, answer: &mut Answer<'_>) -> Result<(), Failure> {
    match run_once(node, request, answer).await {
        // A client retries when the directory is locked. After a write, that would apply the change twice.
        Err(failure) if failure.is_locked() && answer.has_written => {
            let words = format!(
                "the change is saved, but the rest of the command failed, so do not repeat it: {}",
                failure.words
            );
            Err(Failure::other(words))
        }
        outcome => outcome,
    }
}

async fn run_once(node: &Node, request: &Request, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let arguments = &request.arguments;
    let receipt = arguments.receipt();
    // These commands have no commit that could wait for receipts.
    if let Command::ForgetOnce { .. } | Command::Queue(Queue::Take { .. }) = arguments.command
        && receipt.is_some()
    {
        let words = "this command does not wait for other devices: leave out --confirm";
        return Err(Failure::usage(words.into()));
    }
    let about = match arguments.command.target() {
        Some(target) => Some(resolve::space(node, target.split('/').next().unwrap_or(target))?),
        None if arguments.after.is_some() || arguments.token => {
            return Err(Failure::usage(
                "this command does not name one space: leave out --token and --after".into(),
            ));
        }
        None if arguments.read_from.is_some() => {
            return Err(Failure::usage("this command reads no space: leave out --read-from".into()));
        }
        None => None,
    };
    if let (Some(space), Some(token)) = (&about, &arguments.after) {
        space.read_after(token, Duration::from_secs(arguments.within)).await?;
    }
    if let (Some(space), Some(devices)) = (&about, arguments.read_from) {
        space.read_from(devices, Duration::from_secs(arguments.within)).await?;
    }
    // Check before the write. After a later error, a retry would write twice.
    if let (Some(space), Some((Quorum::Majority, _))) = (&about, receipt)
        && !matches!(arguments.command, Command::Voters { .. })
        && space.voters()?.is_empty()
    {
        return Err(Error::NoVoters.into());
    }
    perform(node, request, receipt, answer).await?;
    if !request.json {
        spaces::note_missing_address(node, &arguments.command, answer)?;
    }
    if let Some(space) =
        about.as_ref().filter(|space| !answer.has_written && space.is_joining().unwrap_or(false))
    {
        let name = space.name();
        answer.note(format!(
            "the data of {name} has not arrived yet, so this answer may be incomplete: run `rejoin sync {name}` or `rejoin serve`"
        ));
    }
    let is_asked = arguments.token || matches!(arguments.command, Command::Token { .. });
    if let Some(space) = about.filter(|_| is_asked) {
        answer.say(json!({ "token": space.token()?.to_string() }));
    }
    Ok(())
}

async fn perform(
    node: &Node,
    request: &Request,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    match &request.arguments.command {
        Command::Init { .. } => spaces::init(node, answer),
        Command::New { name, closed } => spaces::new(node, name, *closed, answer).await?,
        Command::Join { ticket, name, wait } => {
            spaces::join(node, &ticket.join(" "), name.as_deref(), (*wait, request.arguments.within), answer)
                .await?;
        }
        Command::Spaces => spaces::list(node, answer)?,
        Command::Leave { space, tell } => spaces::leave(node, space, tell.as_ref(), answer).await?,
        Command::Forget { space, again, even_so } => {
            spaces::forget(node, space, again, *even_so, answer).await?;
        }
        Command::Ticket { space, role, expires, .. } => {
            members::ticket(node, space, (*role, *expires), answer).await?
        }
        Command::Members { space } => members::list(node, space, answer)?,
        Command::Quota { space, member, size } => members::quota(node, space, member, *size, answer).await?,
        Command::Rename { space, member, name } => {
            members::rename(node, space, (member, name), receipt, answer).await?
        }
        Command::Invitations { space, cancel } => {
            members::invitations(node, space, cancel.as_deref(), answer).await?
        }
        Command::Revoke(asked) => revoke::revoke(node, asked, answer).await?,
        Command::Adopt(asked) => revoke::adopt(node, asked, receipt, answer).await?,
        Command::Access(command) => access::access(node, command, answer).await?,
        Command::Ls { space } => spaces::objects(node, space, answer)?,
        // `run_once` prints the token.
        Command::Token { .. } => {}
        Command::ForgetOnce { space, days } => spaces::forget_once(node, space, *days, answer).await?,
        Command::Here { space, set, clear } => status::here(node, space, set.as_deref(), *clear, answer)?,
        Command::Undo { space, keep } => undo::undo(node, space, *keep, receipt, answer).await?,
        Command::Redo { space } => undo::redo(node, space, receipt, answer).await?,
        Command::Lost { space, forget } => data::lost(node, space, *forget, answer)?,
        Command::Watch { target } => data::watch(node, target, answer).await?,
        Command::Query(asked) => query::query(node, asked, answer).await?,
        Command::Feed(asked) => feed::feed(node, asked, answer).await?,
        Command::Sync { space, address } => sync::sync(node, space, address.as_ref(), answer).await?,
        Command::Status => status::status(node, answer),
        Command::Fleet(command) => fleet::fleet(node, command, answer).await?,
        Command::Doctor => doctor::doctor(node, answer).await,
        Command::Peers => status::peers(node, answer),
        Command::Explain(asked) => explain::explain(node, asked, answer)?,
        Command::Record { space } => explain::record(node, space, answer)?,
        Command::Diff { peer, limit } => explain::diff(node, peer, *limit, answer)?,
        Command::Voters { space, peers, none } => {
            status::voters(node, space, (peers, *none), receipt, answer).await?;
        }
        Command::Require { space, feature, off } => {
            features::require(node, space, (feature.as_deref(), *off), (receipt, request.json), answer)
                .await?;
        }
        Command::Services { space, name } => status::services(node, space, name, answer)?,
        Command::Verify { what } => status::verify(node, what.as_deref(), answer).await?,
        Command::Protect { .. } => spaces::protect(node, request.input.as_deref(), answer)?,
        Command::Serve(_) => return Err(Failure::other("a node already runs on this data directory".into())),
        _ => with_data(node, request, receipt, answer).await?,
    }
    Ok(())
}

/// The commands for files and claims, and those of each data type.
async fn with_data(
    node: &Node,
    request: &Request,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let text = request.input.as_deref().unwrap_or_default();
    match &request.arguments.command {
        Command::Import(asked) => {
            let file = match &request.file {
                Some(file) => file,
                None => &input::copied(text.as_bytes())?,
            };
            import::import(node, (asked, request.arguments.as_text), file, receipt, answer).await
        }
        Command::Export { csv: true, .. } if request.json => {
            Err(Failure::usage("--csv and --json are two formats: leave one out".into()))
        }
        Command::Export { target, csv: true } => block_in_place(|| table::export_csv(node, target, answer)),
        Command::Export { target, .. } => {
            block_in_place(|| export::export(node, target, !request.json, answer))
        }
        Command::Batch(asked) => batch::batch(node, asked, text, receipt, answer).await,
        Command::Merge(asked) => copy::merge(node, asked, receipt, answer).await,
        Command::Purge { space } => spaces::purge(node, space, answer).await,
        Command::Backup(asked) => backup::backup(node, asked, !request.json, answer).await,
        Command::Restore(asked) if asked.into_space => copy::restore(node, asked, answer).await,
        Command::Restore(asked) => backup::restore(node, asked, !request.json, answer).await,
        Command::Salvage { file, alone, others } => {
            backup::salvage(
                node,
                file,
                rejoin::Salvage { alone: *alone, others: *others },
                !request.json,
                answer,
            )
            .await
        }
        Command::Counter(command) => data::counter(node, command, receipt, answer).await,
        Command::Bounded(command) => bounded::bounded(node, command, receipt, answer).await,
        Command::Set(command) => data::set(node, command, receipt, answer).await,
        Command::Table(command) => table::table(node, (command, request), receipt, answer).await,
        Command::Map(command) => data::map(node, command, receipt, answer).await,
        Command::List(command) => sequences::list(node, command, receipt, answer).await,
        Command::Log(command) => sequences::log(node, command, receipt, answer).await,
        Command::Queue(command) => queue::queue(node, command, receipt, answer).await,
        Command::Text(command) => text::text(node, (command, request), receipt, answer).await,
        Command::Doc(command) => {
            documents::doc(node, command, request.input.as_deref(), receipt, answer).await
        }
        Command::Fenced(command) => fenced::fenced(node, command, receipt, answer).await,
        Command::Claim(asked) => claims::claim(node, asked, request.arguments.within, answer).await,
        Command::Agree(command) => claims::agree(node, command, request.arguments.within, answer).await,
        Command::Register(command) => data::register(node, command, receipt, answer).await,
        _ => Err(Failure::usage("this command cannot run through a node's socket: run it directly".into())),
    }
}
