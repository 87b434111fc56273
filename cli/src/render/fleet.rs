//! The sentences below the table of `fleet status`.

use serde_json::Value;

use super::values::{items, plain};

/// What is wrong or under way, and what to do.
pub(super) fn verdict(status: &Value) -> Vec<String> {
    let (hubs, number) = (items(&status["hubs"]), |value: &Value| value.as_u64().unwrap_or(0));
    let (copies, missing) = (number(&status["copies"]), number(&status["missing"]));
    let mut lines = Vec::new();
    for hub in hubs {
        let (name, trouble) = (plain(&hub["name"]), plain(&hub["trouble"]));
        if hub["up"] == false {
            lines
                .push(format!("{name} is down ({trouble}). If it is lost, run `rejoin fleet remove {name}`"));
        } else if !hub["trouble"].is_null() {
            lines.push(format!("{name} is stuck: {trouble}"));
        } else if hub["state"] == "draining" && hub["spaces"] == 0 {
            lines.push(format!("{name} is empty: run `rejoin fleet remove {name}`"));
        }
    }
    let active = hubs.iter().filter(|hub| hub["state"] == "active").count() as u64;
    if active < copies {
        lines.push(format!(
            "too few active hubs ({active}) for {copies} copies: add one with `rejoin fleet invite`"
        ));
    }
    if missing > 0 {
        lines.push(format!("missing copies: {missing}"));
    }
    match hubs.iter().map(|hub| number(&hub["surplus"])).sum() {
        0 if status["balanced"] == true && active >= copies => {
            lines.push(format!("each space is on {}", crate::phrases::count(copies, "hub")));
        }
        0 if lines.is_empty() => lines.push("the last change has not reached all hubs yet".into()),
        0 => {}
        surplus => lines.push(format!(
            "surplus copies: {surplus}; each is dropped once its holders have it, and a new space after two minutes"
        )),
    }
    lines
}
