//! Creates, lists and removes the bearer tokens of the gateway.

use std::io;

use rejoin::Node;
use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use serde_json::{Value, json};

use super::resolve;
use crate::access::{Grant, Grants, Right, now_millis};
use crate::answer::Answer;
use crate::arguments::{Access, NewAccess};
use crate::failure::Failure;

pub(super) async fn access(node: &Node, command: &Access, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let grants = Grants::of(node);
    let said = match command {
        Access::Add(asked) => {
            let mut grant = grant(node, asked)?;
            let token = grant.issue().map_err(cannot)?;
            grants.add(&grant).await.map_err(|error| match error.kind() {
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
        Access::Rm { name } if grants.remove(name).await.map_err(cannot)? => json!({ "name": name }),
        Access::Rm { name } => {
            return Err(Failure::other(format!("there is no token `{name}`: `rejoin access ls` lists them")));
        }
    };
    answer.say(said);
    Ok(())
}

/// A grant without a secret.
fn grant(node: &Node, asked: &NewAccess) -> Result<Grant, Failure> {
    let NewAccess { name, space, all_spaces, claims, may, expires, rate, streams } = asked;
    if *may == Right::Admin && !all_spaces {
        return Err(Failure::usage(
            "an admin creates spaces, so it needs --all-spaces in place of --space".into(),
        ));
    }
    let spaces = (!all_spaces).then(|| space.iter().map(|word| named(node, word)).collect()).transpose()?;
    let expires = expires.map(|time| now_millis().saturating_add(time.as_secs().saturating_mul(1000)));
    Ok(Grant {
        name: name.clone(),
        hash: String::new(),
        may: *may,
        spaces,
        claims: claims.clone(),
        is_shared: false,
        expires,
        rate: *rate,
        streams: *streams,
    })
}

/// Resolves `SPACE` or `NAME=ID`.
fn named(node: &Node, word: &str) -> Result<(String, SpaceId), Failure> {
    let Some((name, id)) = word.split_once('=') else {
        return resolve::space(node, word).map(|space| (space.name().to_owned(), space.id()));
    };
    let wrong =
        || Failure::usage(format!("`{word}` is not NAME=ID: give a name, and all 64 characters of the id"));
    parse_hex(id).filter(|_| !name.is_empty()).map(|id| (name.to_owned(), SpaceId(id))).ok_or_else(wrong)
}

fn describe(grant: &Grant) -> Value {
    let spaces =
        grant.spaces.as_ref().map_or_else(|| json!("all"), |spaces| spaces.keys().cloned().collect());
    json!({
        "name": grant.name, "may": grant.may, "spaces": spaces, "expires": grant.expires, "rate": grant.rate,
        "streams": grant.streams, "claims": grant.claims,
    })
}

fn cannot(error: io::Error) -> Failure {
    Failure::other(format!("cannot read or store the tokens: {error}"))
}
