//! Fenced values.

use rejoin::{Node, Value};
use serde_json::json;

use super::confirm::settle;
use super::data::nothing;
use super::resolve::{target, value};
use crate::answer::Answer;
use crate::arguments::{Fenced, Receipt};
use crate::failure::Failure;

pub(super) async fn fenced(
    node: &Node,
    command: &Fenced,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (Fenced::Put { target: at, .. } | Fenced::Get { target: at }) = command;
    let (space, path) = target(node, at)?;
    let fenced = space.fenced::<Value>(path);
    let (token, shown) = match command {
        Fenced::Put { fence, value: word, .. } => {
            let value = value(word)?;
            if !settle(fenced.put(*fence, value.clone()), receipt, answer).await? {
                return Err(Failure::other(format!(
                    "nothing was written, because {at} has a token above {fence}: another holder has taken over"
                )));
            }
            (*fence, value)
        }
        Fenced::Get { .. } => fenced.get()?.ok_or_else(|| nothing(at))?,
    };
    answer.say(json!({ "token": token, "value": shown }));
    Ok(())
}

/// Splits the form of an export into its token and its value.
pub(super) fn exported(value: &Value) -> Option<(u64, &Value)> {
    let fields = value.as_map().filter(|fields| fields.len() == 2)?;
    Some((fields.get("token")?.as_i64()?.try_into().ok()?, fields.get("value")?))
}
