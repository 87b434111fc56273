//! Creates, lists and removes the bearer tokens of the gateway.

use rejoin::Node;
use rejoin::core::SpaceId;
use rejoin::core::id::parse_hex;
use rejoin_gateway::{Grant, Right, TokenError, Tokens};
use serde_json::{Value, json};

use super::resolve;
use crate::answer::Answer;
use crate::arguments::{Access, NewAccess};
use crate::failure::Failure;

pub(super) async fn access(node: &Node, command: &Access, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let tokens = Tokens::of(node);
    let said = match command {
        Access::Add(asked) => {
            let grant = grant(node, asked)?;
            let mut said = describe(&grant);
            said["bearer"] = tokens.create(&grant).await?.into();
            said
        }
        Access::Ls => tokens.list()?.iter().map(describe).collect(),
        Access::Rm { name } if tokens.revoke(name).await? => json!({ "name": name }),
        Access::Rm { name } => {
            return Err(Failure::other(format!("there is no token `{name}`: `rejoin access ls` lists them")));
        }
    };
    answer.say(said);
    Ok(())
}

fn grant(node: &Node, asked: &NewAccess) -> Result<Grant, Failure> {
    let NewAccess { name, space, all_spaces, claims, may, expires, rate, streams } = asked;
    if *may == Right::Admin && !all_spaces {
        return Err(Failure::usage(
            "an admin creates spaces, so it needs --all-spaces in place of --space".into(),
        ));
    }
    let mut grant = expires.iter().copied().fold(Grant::new(name, *may), Grant::expires_in);
    grant.spaces = (!all_spaces).then(|| space.iter().map(|word| named(node, word)).collect()).transpose()?;
    (grant.claims, grant.rate, grant.streams) = (claims.clone(), *rate, *streams);
    Ok(grant)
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

impl From<TokenError> for Failure {
    fn from(error: TokenError) -> Self {
        match error {
            TokenError::NameTaken(name) => Self::other(format!(
                "there is a token `{name}` already: choose another name, or run `rejoin access rm {name}` first"
            )),
            other => Self::other(other.to_string()),
        }
    }
}
