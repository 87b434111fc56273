//! Commands that manage spaces and the device key.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rejoin::core::row::Kind;
use rejoin::{Listed, Multiaddr, Node, Space, Ticket};
use serde_json::json;

use super::resolve;
use crate::answer::Answer;
use crate::arguments::Command;
use crate::failure::Failure;

/// Spaces that `list` wakes because the index lacks them. Further ones are shown without figures.
const WOKEN_FOR_LIST: usize = 64;

pub(super) fn init(node: &Node, answer: &mut Answer<'_>) {
    answer.say(json!({ "id": node.id().to_string() }));
}

/// Sets or removes the passphrase of the device key.
pub(super) fn protect(node: &Node, input: Option<&str>, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let passphrase = input.map(|input| input.trim_end_matches(['\r', '\n']));
    if passphrase.is_some_and(str::is_empty) {
        return Err(Failure::usage(
            "the passphrase is empty: to remove a passphrase, run `rejoin protect --off`".into(),
        ));
    }
    node.protect(passphrase)?;
    answer.say(json!({ "protected": passphrase.is_some() }));
    Ok(())
}

pub(super) async fn new(
    node: &Node,
    name: &str,
    closed: bool,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let space = if closed { node.create_closed(name).await? } else { node.create(name).await? };
    answer.wrote();
    let ticket = rejoin_fleet::ticket(node, &space, None, None).await?.to_string();
    answer.say(json!({ "name": space.name(), "id": space.id().to_string(), "ticket": ticket }));
    Ok(())
}

pub(super) async fn join(
    node: &Node,
    ticket: &str,
    name: Option<&str>,
    (wait, within): (bool, u64),
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let ticket = ticket.parse().map_err(rejoin::Error::from)?;
    let space = match name {
        Some(name) => node.join_as(&ticket, name).await?,
        None => node.join(&ticket).await?,
    };
    let mut joined = json!({ "name": space.name(), "id": space.id().to_string() });
    if space.is_closed() {
        joined["role"] = space.let_in(Duration::from_secs(within)).await?.to_string().into();
    }
    if wait {
        super::progress::with_rows(&space, space.joined(Duration::from_secs(within)), answer).await?;
    }
    super::features::note_outdated(&space, answer);
    answer.say(joined);
    Ok(())
}

/// Warns if the ticket that a command has printed or taken names no address.
pub(super) fn note_missing_address(
    node: &Node,
    command: &Command,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let advice = match command {
        Command::New { name: space, .. } | Command::Ticket { space, .. }
            if node.addresses().is_empty() && resolve::space(node, space)?.known_peers()?.is_empty() =>
        {
            format!("start `rejoin serve`, then run `rejoin ticket {space}`")
        }
        Command::Join { ticket, wait: false, .. }
            if ticket.join(" ").parse::<Ticket>().is_ok_and(|it| it.addresses().is_empty()) =>
        {
            "ask for a ticket that was printed while `rejoin serve` ran".into()
        }
        _ => return Ok(()),
    };
    answer.note(format!("this ticket names no address, so it works only between nodes in one local network; for pages and other networks, {advice}"));
    Ok(())
}

pub(super) async fn leave(
    node: &Node,
    space: &str,
    tell: Option<&Multiaddr>,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let mut space = resolve::space(node, space)?;
    if let Some(address) = tell {
        space = node.resign(&space, address).await?;
    }
    let space = node.leave(&space).await?;
    if is_listed(node, &space)? {
        answer.note(super::revoke::still_listed(&space));
    }
    answer.say(json!({ "name": space.name(), "id": space.id().to_string() }));
    Ok(())
}

/// Whether the other members of a closed space may still list this device. They always list the owner.
fn is_listed(node: &Node, space: &Space) -> Result<bool, Failure> {
    let all = [space.members().get()?, space.former_members()].concat();
    Ok(!space.was_removed() && all.iter().any(|member| member.device == node.device() && member.by.is_some()))
}

pub(super) async fn purge(node: &Node, space: &str, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let space = node.purge(&resolve::space(node, space)?).await?;
    let name = space.name();
    if space.snapshot()?.objects()?.iter().any(|(_, kind)| *kind == Kind::DOCUMENT) {
        answer.note("documents keep their history, with deleted text");
    }
    if !space.lost()?.is_empty() {
        answer.note(format!("the writes that `rejoin lost {name}` lists are still stored"));
    }
    note_quarantined(node, &space, answer);
    answer.say(json!({ "name": name, "id": space.id().to_string() }));
    Ok(())
}

/// Warns of damaged files of a space, which are never deleted automatically.
fn note_quarantined(node: &Node, space: &Space, answer: &mut Answer<'_>) {
    for file in node.quarantined().iter().filter(|file| resolve::space_of_file(file) == Some(space.id())) {
        answer.note(format!(
            "{} still holds older data: delete it unless you need to salvage it",
            file.display()
        ));
    }
}

pub(super) async fn forget(
    node: &Node,
    name: &str,
    again: &str,
    even_so: bool,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let space = resolve::space(node, name)?;
    if name != again {
        let words =
            format!("to delete `{name}` from this device, name it twice: rejoin forget {name} {name}");
        return Err(Failure::usage(words));
    }
    let (name, id) = (space.name().to_owned(), space.id().to_string());
    let is_listed = is_listed(node, &space)?;
    node.forget(&space, even_so).await?;
    note_quarantined(node, &space, answer);
    if is_listed {
        answer.note("the other members still list this device: ask an admin to revoke it");
    }
    answer.say(json!({ "name": name, "id": id }));
    Ok(())
}

pub(super) fn list(node: &Node, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let mut may_wake = if node.sleeps() { WOKEN_FOR_LIST } else { usize::MAX };
    let describe = |Listed { id, name, mut rows, mut root, is_awake, .. }| {
        let mut error = None;
        if root.is_none() && (is_awake || may_wake > 0) {
            may_wake -= usize::from(!is_awake);
            match node.space_by_id(&id).and_then(|space| space.status()) {
                Ok(status) => (rows, root) = (status.rows, Some(status.root)),
                // Its store has failed. Still list the other spaces.
                Err(why) => error = Some(why.to_string()),
            }
        }
        let (rows, root) = root.map(|root| (rows, root.to_string())).unzip();
        let mut described = json!({ "name": name, "id": id.to_string(), "rows": rows, "root": root });
        if let Some(error) = error {
            described["error"] = error.into();
        }
        described
    };
    // As one JSON value, the list would take more memory than the sleeping spaces themselves.
    answer.rows(|rows| {
        let _ = node.list_spaces().into_iter().map(describe).try_for_each(|space| rows.push(&space));
        Ok(())
    })
}

pub(super) fn objects(node: &Node, space: &str, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let objects = resolve::space(node, space)?.objects()?;
    let describe = |object: rejoin::ObjectInfo| json!({ "path": object.path, "kind": object.kind.to_string(), "rows": object.rows });
    answer.say(objects.into_iter().map(describe).collect());
    Ok(())
}

pub(super) async fn forget_once(
    node: &Node,
    space: &str,
    days: u32,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let age = Duration::from_secs(u64::from(days) * 24 * 60 * 60);
    let before = SystemTime::now().checked_sub(age).unwrap_or(UNIX_EPOCH);
    let forgotten = resolve::space(node, space)?.forget_once(before).await?;
    answer.say(json!({ "forgotten": forgotten }));
    Ok(())
}
