//! Bounded counters.

use rejoin::core::ReplicaId;
use rejoin::{BoundedCounter, Node};
use serde_json::json;

use super::confirm::settle;
use super::resolve::target;
use crate::answer::Answer;
use crate::arguments::{Bounded, Receipt};
use crate::failure::Failure;

pub(super) async fn bounded(
    node: &Node,
    command: &Bounded,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (space, path) = target(node, command.target())?;
    let counter = space.bounded_counter(path);
    match command {
        Bounded::Add { n, .. } => settle(counter.increment(*n), receipt, answer).await?,
        Bounded::Take { n, .. } => settle(counter.decrement(*n), receipt, answer).await?,
        Bounded::Give { replica, n, .. } => {
            settle(counter.transfer(&named(&counter, replica)?, *n), receipt, answer).await?;
        }
        Bounded::Get { .. } => {}
        Bounded::Rights { .. } => {
            let (own, mut all) = (space.author()?, counter.all_rights()?);
            // Always list this device: others need its id to transfer rights to it.
            if let Some(own) = own {
                all.entry(own).or_insert(0);
            }
            let shown = all.into_iter().map(|(replica, rights)| {
                json!({ "replica": replica.to_string(), "rights": rights, "own": Some(replica) == own })
            });
            answer.say(shown.collect());
            return Ok(());
        }
    }
    answer.say(json!({ "value": counter.value()?, "rights": counter.rights()? }));
    Ok(())
}

/// Resolves a full replica id, or the prefix of an id that has or had rights.
fn named(counter: &BoundedCounter, word: &str) -> Result<ReplicaId, Failure> {
    if let Ok(replica) = word.parse() {
        return Ok(replica);
    }
    let all = counter.all_rights()?;
    let mut fitting = all.keys().filter(|replica| replica.to_string().starts_with(word));
    match (fitting.next(), fitting.next()) {
        (Some(replica), None) if !word.is_empty() => Ok(*replica),
        (Some(_), _) => Err(Failure::usage(format!("several ids start with `{word}`: give more of the id"))),
        (None, _) => Err(Failure::usage(format!(
            "`{word}` is not an id, and no id with a share starts with it: `bounded rights` on the other device shows its id"
        ))),
    }
}
