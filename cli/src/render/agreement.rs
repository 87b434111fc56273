//! The state of a group of hubs, and of a claim, as text.

use serde_json::Value;

use super::values::{items, lines, plain};
use crate::phrases::count;

/// One line for each hub, then the claims, then what is wrong.
pub(super) fn group(value: &Value) -> String {
    let number = |field: &str| value[field].as_u64().unwrap_or(0);
    if items(&value["hubs"]).is_empty() {
        return "This hub is in no group yet. To found one, run all hubs of --agree with the same list.\n\
                To join one, or if this hub lost its file, run `rejoin agree add ADDRESS` on one of its hubs."
            .into();
    }
    let hubs = lines(&value["hubs"], |hub| {
        let state = match hub["behind"].as_u64() {
            _ if value["leader"].is_null() => "unknown".into(),
            Some(0) => "up to date".into(),
            Some(entries) => format!("{entries} behind"),
            None => "no answer".to_owned(),
        };
        format!("{:<8}  {state:<10}  {}", plain(&hub["role"]), plain(&hub["address"]))
    });
    let who = match value["anyone"] == true {
        true => "Every device".to_owned(),
        false => format!("The hubs and {}", count(number("devices"), "further device")),
    };
    let is_member = items(&value["hubs"]).iter().any(|hub| hub["id"] == value["id"]);
    let end = match (is_member, value["leader"].is_null()) {
        (false, _) => "This hub was removed from the group.".into(),
        (true, true) => "This hub has no leader, so it grants nothing. More than half of the hubs must run and reach each other.".into(),
        (true, false) => format!("{}, highest token {}. {who} may claim.", count(number("claims"), "claim"), number("highest_token")),
    };
    format!("{hubs}\n{end}")
}

/// The fields that are present, with tabs between them.
pub(super) fn fields(value: &Value, names: &[&str]) -> String {
    let cells = names.iter().map(|name| &value[*name]).filter(|cell| !cell.is_null());
    cells.map(plain).collect::<Vec<_>>().join("\t")
}
