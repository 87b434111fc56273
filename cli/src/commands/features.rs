//! `require`, and the notices about devices that need an update.

use rejoin::{Feature, Node, Outdated, Space};
use serde_json::{Value, json};

use super::confirm::settle;
use super::resolve;
use crate::answer::Answer;
use crate::arguments::Receipt;
use crate::failure::Failure;

/// Lists the required features, after adding or removing one.
pub(super) async fn require(
    node: &Node,
    space: &str,
    (feature, off): (Option<&str>, bool),
    (receipt, is_json): (Receipt, bool),
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let space = resolve::space(node, space)?;
    match feature.map(Feature::from) {
        Some(feature) if off => settle(space.stop_requiring(feature), receipt, answer).await?,
        Some(feature) if is_json => settle(space.require(feature), receipt, answer).await?,
        Some(feature) => {
            settle(space.require(feature.clone()), receipt, answer).await?;
            let name = space.name();
            answer.note(format!(
                "devices and hubs that lack `{feature}` stop syncing {name} until they are updated; \
                 `rejoin require {name} {feature} --off` takes that back"
            ));
        }
        None => {}
    }
    answer.say(space.required()?.iter().map(Feature::name).collect());
    Ok(())
}

pub(crate) fn describe_outdated(space: &str, outdated: &Outdated) -> Value {
    json!({
        "peer": outdated.peer.map(|peer| peer.to_string()),
        "device": outdated.device.map(|device| device.to_string()),
        "name": outdated.name,
        "feature": outdated.feature.name(),
        "required": outdated.is_required,
        "text": outdated.describe(space),
    })
}

/// Warns of each device that lacks a feature of the space.
pub(super) fn note_outdated(space: &Space, answer: &mut Answer<'_>) {
    // The command itself reports a store that has failed.
    for outdated in space.outdated() {
        answer.note(outdated.describe(space.name()));
    }
}
