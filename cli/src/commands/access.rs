//! Creates, lists and removes the bearer tokens of the gateway.

use std::io;

use rejoin::{Error, Node};
use serde_json::{Value, json};

use super::resolve;
use crate::access::{Grant, Grants, Right, now_millis};
use crate::answer::Answer;
use crate::arguments::{Access, NewAccess};
use crate::failure::Failure;

pub(super) fn access(node: &Node, command: &Access, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let grants = Grants::of(node.directory().ok_or(Error::InMemory)?);
    let said = match command {
        Access::Add(asked) => {
            let mut grant = grant(node, asked)?;
            let token = grant.issue().map_err(cannot)?;
            grants.add(&grant).map_err(|error| match error.kind() {
                io::ErrorKind::AlreadyExists => Failure::other(format!(
                    "there is a token `{0}` already: choose another name, or run `rejoin access rm {0}` first",
                    grant.name
                )),
                _ => cannot(error),
            })?;
            let mut said = describe(&grant);
            said["bearer"] = token.into();
            said
        }
        Access::Ls => grants.list().map_err(cannot)?.iter().map(describe).collect(),
        Access::Rm { name } if grants.remove(name).map_err(cannot)? => json!({ "name": name }),
        Access::Rm { name } => {
            return Err(Failure::other(format!("there is no token `{name}`: `rejoin access ls` lists them")));
        }
    };
    answer.say(said);
    Ok(())
}

/// A grant without a secret.
fn grant(node: &Node, asked: &NewAccess) -> Result<Grant, Failure> {
    let NewAccess { name, space, all_spaces, may, expires, rate, streams } = asked;
    if *may == Right::Admin && !all_spaces {
        return Err(Failure::usage(
            "an admin creates spaces, so it needs --all-spaces in place of --space".into(),
        ));
    }
    let named = |name: &String| resolve::space(node, name).map(|space| (space.name().to_owned(), space.id()));
    let spaces = (!all_spaces).then(|| space.iter().map(named).collect()).transpose()?;
    let expires = expires.map(|time| now_millis().saturating_add(time.as_secs().saturating_mul(1000)));
    Ok(Grant {
        name: name.clone(),
        hash: String::new(),
        may: *may,
        spaces,
        expires,
        rate: *rate,
        streams: *streams,
    })
}

fn describe(grant: &Grant) -> Value {
    let spaces =
        grant.spaces.as_ref().map_or_else(|| json!("all"), |spaces| spaces.keys().cloned().collect());
    json!({
        "name": grant.name, "may": grant.may, "spaces": spaces, "expires": grant.expires, "rate": grant.rate,
        "streams": grant.streams,
    })
}

fn cannot(error: io::Error) -> Failure {
    Failure::other(format!("cannot use the folder `access` of the data directory: {error}"))
}
