//! The records of a table, and the plan of a query.

use std::collections::BTreeSet;
use std::iter::once;

use serde_json::Value;

use super::look::{Look, Tone};
use super::table::table;
use super::values::{data, items, lines, plain};

/// A terminal gets a column for each field. A pipe gets the key, a tab, and the record as JSON.
pub(super) fn records(value: &Value, look: Look) -> String {
    if look.width.is_none() {
        return lines(value, |row| format!("{}\t{}", data(&row["key"]), row["record"]));
    }
    if items(value).is_empty() {
        return look.paint(Tone::Quiet, "none");
    }
    let records = items(value).iter().filter_map(|row| row["record"].as_object());
    let fields: BTreeSet<&str> = records.flat_map(|record| record.keys().map(String::as_str)).collect();
    let shown = |text: String| look.visible(text).replace('\t', " ");
    let headings: Vec<String> =
        once("key").chain(fields.iter().copied()).map(|name| shown(name.replace('\n', " "))).collect();
    let row = |row: &Value| {
        once(data(&row["key"]))
            .chain(fields.iter().map(|name| plain(&row["record"][name])))
            .map(shown)
            .collect()
    };
    table(look, &headings, &items(value).iter().map(row).collect::<Vec<_>>())
}

pub(super) fn plan(value: &Value) -> String {
    let source = match &value["index"] {
        Value::Null => "scans the table".to_owned(),
        fields => format!("reads the index {}", lines(fields, plain).replace('\n', ",")),
    };
    let tests = if value["exact"] == true { "" } else { ", and tests each record" };
    let order =
        if value["ordered"] == true { "a limit ends the reading" } else { "then it sorts all matches" };
    format!("{source}{tests}; {order}")
}
