//! `fleet`: the hubs that share the spaces.

use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin::{Node, Ticket};
use rejoin_fleet::{Error, Fleet, Hub, HubStatus, Status};
use serde_json::{Value, json};

use super::resolve;
use crate::answer::Answer;
use crate::arguments::Fleet as Command;
use crate::failure::Failure;

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Node(error) => error.into(),
            Error::Invalid(words) => Self::usage(words),
            other => Self::other(other.to_string()),
        }
    }
}

pub(super) async fn fleet(node: &Node, command: &Command, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let fleet = || {
        let words = "this node is no hub of a fleet: run `rejoin fleet begin`, or `rejoin fleet add TICKET`";
        Fleet::of(node).ok_or_else(|| Failure::other(words.into()))
    };
    let named = |name: &String| Ok::<_, Failure>(fleet()?.hub(Some(name))?);
    let value = match command {
        Command::Begin { copies, hub } => {
            row(&Fleet::begin(node, *copies, hub.options()).await?.hub(None)?)
        }
        Command::Invite => json!({ "ticket": fleet()?.invite().await?.to_string() }),
        Command::Add { ticket, hub } => {
            let ticket: Ticket = ticket.parse().map_err(rejoin::Error::from)?;
            row(&Fleet::add(node, &ticket, hub.options()).await?.hub(None)?)
        }
        Command::Change { named, hub } => {
            row(&fleet()?.change(&fleet()?.hub(named.as_deref())?, hub.options()).await?)
        }
        Command::Drain { hub } => row(&fleet()?.drain(&named(hub)?).await?),
        Command::Resume { hub } => row(&fleet()?.resume(&named(hub)?).await?),
        Command::Remove { hub } => row(&fleet()?.remove(&named(hub)?).await?),
        Command::Copies { copies } => {
            if let Some(copies) = copies {
                fleet()?.set_copies(*copies).await?;
            }
            json!({ "copies": fleet()?.layout()?.copies() })
        }
        Command::Where { space } => fleet()?.holders(&space_id(node, space)?)?.iter().map(describe).collect(),
        Command::Status => status(&fleet()?.status().await?),
        Command::Admit { space, address, role } => {
            let space = resolve::space(node, space)?;
            rejoin_fleet::admit(node, &space, address, *role).await?.iter().map(describe).collect()
        }
    };
    if !matches!(command, Command::Where { .. } | Command::Status) {
        answer.wrote();
    }
    answer.say(value);
    Ok(())
}

fn space_id(node: &Node, word: &str) -> Result<SpaceId, Failure> {
    if word.contains(':') {
        return Ok(word.parse::<Ticket>().map_err(rejoin::Error::from)?.space());
    }
    let here = || {
        let unknown =
            format!("this hub has no space {word}, and names are local: give its full id or a ticket");
        resolve::space(node, word).map(|space| space.id()).map_err(|_| Failure::other(unknown))
    };
    parse_hex(word).map(SpaceId).map_or_else(here, Ok)
}

/// A list of one hub, so that all commands print hubs in the same form.
fn row(hub: &Hub) -> Value {
    json!([describe(hub)])
}

fn describe(hub: &Hub) -> Value {
    let addresses: Vec<String> = hub.addresses.iter().map(ToString::to_string).collect();
    json!({
        "name": hub.name, "zone": hub.zone, "weight": hub.weight, "state": hub.state.to_string(),
        "device": hub.device.to_string(), "address": addresses.first(), "addresses": addresses, "http": hub.http,
    })
}

fn status(status: &Status) -> Value {
    let hub = |HubStatus { hub, share, report, .. }: &HubStatus| {
        let (mut value, up) = (describe(hub), report.as_ref().ok());
        value["share"] = json!((share * 1000.0).round() / 1000.0);
        value["up"] = up.is_some().into();
        value["spaces"] = up.map(|it| it.spaces).into();
        value["syncing"] = up.map(|it| it.syncing).into();
        value["surplus"] = up.map(|it| it.surplus).into();
        value["trouble"] =
            report.as_ref().map_or_else(|why| Some(why.clone()), |it| it.trouble.clone()).into();
        value
    };
    let hubs: Vec<Value> = status.hubs.iter().map(hub).collect();
    json!({ "copies": status.copies, "missing": status.missing(), "balanced": status.is_balanced(), "hubs": hubs })
}
