//! The routes of claims: unique names and locks, which a majority of hubs grants.

use std::time::Duration;

use rejoin::Node;
use rejoin::claims::{ClaimError, Claims, Holding};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::Call;
use crate::problem::{Kind, Problem};
use crate::reply::{self, Reply};

/// With the name of its token before it, a holder still fits the limit of claims.
const HOLDER_BYTES: usize = 128;

pub(crate) async fn read(node: &Node, call: Call) -> Result<Reply, Problem> {
    let holding = client(node, &call)?.read(&call.names.key).await?;
    let holding = holding
        .ok_or_else(|| Problem::new(Kind::NoSuchKey, format!("`{}` has no holder", call.names.key)))?;
    Ok(reply::json(&described(&holding)))
}

/// Takes a key, or renews its lease.
pub(crate) async fn claim(node: &Node, mut call: Call) -> Result<Reply, Problem> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Asked {
        holder: String,
        ttl: Option<u32>,
        token: Option<u64>,
    }
    let claims = client(node, &call)?;
    let Asked { holder, ttl, token } = call.body().await?.object()?;
    let (key, holder) = (&call.names.key, full_name(&call, &holder)?);
    let claim = match (token, ttl.map(|seconds| Duration::from_secs(seconds.into()))) {
        (None, ttl) => claims.claim(key, &holder, ttl).await?,
        (Some(token), Some(ttl)) => claims.renew(key, &holder, token, ttl).await?,
        (Some(_), None) => {
            return Err(Problem::new(Kind::InvalidData, "a renewal with `token` needs `ttl` too"));
        }
    };
    Ok(reply::json(&held(&holder, claim.token(), claim.remaining())))
}

pub(crate) async fn release(node: &Node, call: Call) -> Result<Reply, Problem> {
    let claims = client(node, &call)?;
    let missing = || Problem::new(Kind::BadRequest, "`holder` is missing: give the one that claimed the key");
    let holder = full_name(&call, call.parameters.text("holder").ok_or_else(missing)?)?;
    Ok(reply::json(&json!({ "released": claims.release(&call.names.key, &holder).await? })))
}

/// Fails unless the bearer token may use the key.
fn client(node: &Node, call: &Call) -> Result<Claims, Problem> {
    let refusal = match &call.client.grant.claims {
        Some(prefix) if call.names.key.starts_with(prefix) => return Ok(node.claims([])),
        Some(prefix) => format!("this token may use only keys that start with `{prefix}`"),
        None => "this token may not use claims: create one with `rejoin access add --claims PREFIX`".into(),
    };
    Err(Problem::new(Kind::NotAllowed, refusal))
}

/// The hubs know a holder only by its name. With the name of the bearer token in it, no client can act as the holder of another.
fn full_name(call: &Call, holder: &str) -> Result<String, Problem> {
    let wrong = || Problem::new(Kind::InvalidData, format!("`holder` has 1 to {HOLDER_BYTES} bytes"));
    (1..=HOLDER_BYTES)
        .contains(&holder.len())
        .then(|| format!("{}/{holder}", call.client.grant.name))
        .ok_or_else(wrong)
}

fn described(holding: &Holding) -> Value {
    held(&holding.holder, holding.token, holding.remaining)
}

fn held(holder: &str, token: u64, remaining: Option<Duration>) -> Value {
    json!({ "holder": holder, "token": token, "remaining_ms": remaining.map(|time| time.as_millis()) })
}

impl From<ClaimError> for Problem {
    fn from(error: ClaimError) -> Self {
        match &error {
            ClaimError::Taken { by, .. } => Self::new(Kind::Taken, &error).with_member("by", described(by)),
            ClaimError::Lost { .. } => Self::new(Kind::Lost, error),
            ClaimError::Invalid(_) => Self::new(Kind::InvalidData, error),
            ClaimError::NoMajority(_) => Self::new(Kind::NoMajority, error),
            ClaimError::NoGroup | ClaimError::NotAllowed(_) => Self::new(Kind::NoGroup, ClaimError::NoGroup),
            _ => Self::new(Kind::Unavailable, error),
        }
    }
}
