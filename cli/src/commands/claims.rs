//! Claims, and the group of hubs that grants them.

use std::time::Duration;

use rejoin::Node;
use rejoin::claims::{Claim as Granted, ClaimError, Claims, Group, Holding};
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::arguments::{Agree, Claim, ClaimAction, Holder};
use crate::failure::{ERROR, Failure, NOT_CONFIRMED};

/// The least wait for `agree add`, in which the new hub receives all claims.
const ADD_TIME: Duration = Duration::from_secs(60);

impl From<ClaimError> for Failure {
    fn from(error: ClaimError) -> Self {
        let code = if matches!(error, ClaimError::NoMajority(_)) { NOT_CONFIRMED } else { ERROR };
        Self { code, ..Self::other(error.to_string()) }
    }
}

pub(super) async fn claim(
    node: &Node,
    asked: &Claim,
    seconds: u64,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let claims = node.claims(asked.at.clone()).within(Duration::from_secs(seconds));
    let name = |of: &Holder| of.holder.clone().unwrap_or_else(|| node.id().to_string());
    let granted = |of: &Holder, claim: Granted| json!({ "key": of.key, "holder": name(of), "token": claim.token(), "remaining_ms": millis(claim.remaining()) });
    let said = match &asked.action {
        ClaimAction::Take { of, ttl } => granted(of, claims.claim(&of.key, &name(of), *ttl).await?),
        ClaimAction::Renew { of, fence, ttl } => {
            granted(of, claims.renew(&of.key, &name(of), *fence, *ttl).await?)
        }
        ClaimAction::Release { of, force } => {
            let is_released = match force {
                true => claims.evict(&of.key).await?,
                false => claims.release(&of.key, &name(of)).await?,
            };
            if !is_released && let Some(by) = claims.read(&of.key).await? {
                return Err(ClaimError::Taken { key: of.key.clone(), by: by.into() }.into());
            }
            json!({ "key": of.key, "released": is_released })
        }
        ClaimAction::Get { key } => {
            let Holding { holder, device, token, remaining, .. } =
                claims.read(key).await?.ok_or_else(|| Failure::other(format!("{key} is free")))?;
            let device = device.map(|device| device.to_string());
            json!({ "key": key, "holder": holder, "device": device, "token": token, "remaining_ms": millis(remaining) })
        }
        ClaimAction::Lead { key, ttl } => return lead(&claims, key, *ttl, answer).await,
    };
    answer.say(said);
    Ok(())
}

fn millis(time: Option<Duration>) -> Option<u64> {
    time.and_then(|time| time.as_millis().try_into().ok())
}

async fn lead(claims: &Claims, key: &str, ttl: Duration, answer: &mut Answer<'_>) -> Result<(), Failure> {
    // A candidate waits silently, so first show a wrong address or a missing majority.
    if let Some(by) = claims.read(key).await? {
        answer.note(format!("waiting: {key} is taken by {by}"));
    }
    let mut leadership = claims.lead(key, ttl);
    while answer.is_heard() {
        let token = leadership.changed().await?;
        let event = if token.is_some() { "elected" } else { "deposed" };
        answer.say(json!({ "event": event, "key": key, "holder": leadership.holder(), "token": token }));
    }
    Ok(leadership.resign().await.map(drop)?)
}

pub(super) async fn agree(
    node: &Node,
    command: &Agree,
    seconds: u64,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let within = Duration::from_secs(seconds);
    let claims = node.claims([]).within(within);
    match command {
        Agree::Status => {}
        Agree::Add { address } => claims.clone().within(within.max(ADD_TIME)).add_hub(address).await?,
        Agree::Remove { hub } => {
            if claims.group().await?.hubs.iter().all(|other| other.id != *hub) {
                return Err(Failure::other(format!(
                    "{hub} is not in the group: `rejoin agree status` lists the hubs"
                )));
            }
            claims.remove_hub(*hub).await?;
        }
        Agree::Allow(who) => claims.allow(who.device).await?,
        Agree::Deny(who) => claims.deny(who.device).await?,
        Agree::Skip { fence } => claims.skip_tokens(*fence).await?,
    }
    let group = claims.group().await?;
    if matches!(command, Agree::Status) && group.leader.is_none() {
        answer.bad_news(NOT_CONFIRMED);
    }
    answer.say(described(&group));
    Ok(())
}

fn described(group: &Group) -> Value {
    let Group { hub: own, leader, hubs, claims, token, entries, is_open, devices, .. } = group;
    let hubs = hubs.iter().map(|hub| {
        let role = match (hub.votes, *leader == Some(hub.id)) {
            (_, true) => "leader",
            (true, false) => "follower",
            (false, false) => "joining",
        };
        json!({ "id": hub.id.to_string(), "address": hub.address.to_string(), "role": role, "behind": hub.behind })
    });
    json!({
        "id": own.to_string(), "leader": leader.map(|id| id.to_string()), "hubs": hubs.collect::<Vec<_>>(), "claims": claims,
        "highest_token": token, "log_entries": entries, "anyone": is_open, "devices": devices,
    })
}
