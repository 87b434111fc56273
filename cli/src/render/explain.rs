//! The text of `explain` and `diff`.

use serde_json::Value;

use super::look::{Look, Tone};
use super::values::{data, items, plain, short, since, when};
use crate::phrases::count;

/// Longer values are truncated. They only need to be recognisable.
const LONGEST: usize = 60;
/// Earlier values that are shown for a row.
const GONE: usize = 20;

pub(super) fn explained(objects: &[Value], look: Look) -> String {
    objects.iter().map(|object| of_object(object, look)).collect::<Vec<_>>().join("\n\n")
}

fn of_object(object: &Value, look: Look) -> String {
    let mut lines = Vec::new();
    for row in items(&object["rows"]) {
        let key = shown(&row["key"], look);
        let part = row["part"].as_str().map(|part| format!(" ({part})")).unwrap_or_default();
        let name =
            format!("{}/{} {key}{part}", plain(&object["space"]), look.visible(plain(&object["path"])));
        lines.push(look.paint(Tone::Heading, name.trim_end()));
        lines.extend(of_row(row, object["kind"] == "flag", look).into_iter().map(|line| format!("  {line}")));
    }
    if let Some(more) = object["more"].as_u64().filter(|more| *more > 0) {
        lines.push(format!("and {} with older changes: give a key, or --limit", count(more, "row")));
    }
    lines.push(format!("the rule of a {}: {}", plain(&object["kind"]), plain(&object["rule"])));
    if let Some(at) = object["since"].as_u64() {
        let words = "values that were overwritten or removed more than";
        lines.push(look.paint(Tone::Quiet, &format!("{words} {} ago may be missing here", since(at))));
    }
    lines.join("\n")
}

fn of_row(row: &Value, is_flag: bool, look: Look) -> Vec<String> {
    let (live, gone) = (items(&row["live"]), items(&row["gone"]));
    let wins = live.first().map_or(0, |first| first["time"].as_u64().unwrap_or(0));
    let (mut lines, record) = (Vec::new(), &row["record"]);
    if record.is_object() {
        lines.push(format!("{} {}", look.paint(Tone::Good, "shows"), look.visible(record.to_string())));
    }
    let value = |write: &Value| shown(&differing(&write["value"], record), look);
    for write in live {
        let words = format!("{}, written {}", value(write), by(write, look));
        let why = match write["time"].as_u64() == Some(wins) {
            _ if is_flag => "a concurrent enable wins",
            true => "a concurrent write with a smaller id",
            false => "a concurrent write with an earlier timestamp",
        };
        lines.push(match write["shows"] == true {
            true if *record == write["value"] && record.is_object() => format!("written {}", by(write, look)),
            true if record.is_object() => format!("merged with a version that had {words}"),
            true => format!("{} {words}", look.paint(Tone::Good, "shows")),
            false => {
                format!("{} {words}: {why}", look.paint(Tone::Waits, "lost"))
            }
        });
        lines.extend(others(write, look).into_iter().map(|line| format!("  {line}")));
    }
    if live.is_empty() {
        lines.push(look.paint(Tone::Waits, "no value"));
    }
    lines.extend(gone.iter().take(GONE).map(|write| {
        let how = if write["replaced"] == true { "overwritten" } else { "removed" };
        let end = match (&write["ended_by"], write["ended_at"].as_u64()) {
            (author, Some(at)) => format!("{} {}", who(author, look), when(at)),
            _ => "an unknown device (a bulk sync does not name it)".into(),
        };
        let verb = if record.is_object() && *record != write["value"] { "had" } else { "was" };
        format!("{verb} {}, written {}; {how} by {end}", value(write), by(write, look))
    }));
    if gone.len() > GONE {
        lines.push(format!("and {}: --json lists them", count((gone.len() - GONE) as u64, "earlier value")));
    }
    lines
}

/// The fields in which one version of a record differs from the shown one. A missing field is null. Other values stay whole.
fn differing(version: &Value, record: &Value) -> Value {
    let Some((old, new)) = version.as_object().zip(record.as_object()).filter(|(old, new)| old != new) else {
        return version.clone();
    };
    let names = old.keys().chain(new.keys()).filter(|name| old.get(*name) != new.get(*name));
    names.map(|name| (name.clone(), version[name].clone())).collect()
}

/// The delivery status of a change for each peer.
fn others(write: &Value, look: Look) -> Vec<String> {
    let peers = items(&write["peers"]);
    if peers.is_empty() {
        let words = match write["elsewhere"] == true {
            true => "another device has it on its disk",
            false => "no other device is known to have it: `rejoin serve` sends it to peers",
        };
        return vec![words.into()];
    }
    peers.iter().map(|peer| stands(peer, "has it on its disk", "lacks it", look)).collect()
}

fn stands(peer: &Value, has: &str, lacks: &str, look: Look) -> String {
    let name = short(peer);
    match peer["state"].as_str() {
        Some("holds") => format!("{name} {has}"),
        Some("shows") => format!("{name} has it in memory only"),
        _ => {
            let lasting = peer["since"].as_u64().map_or_else(String::new, |at| format!(" for {}", since(at)));
            let fix = peer["do"].as_str().map_or_else(String::new, |fix| format!("; {fix}"));
            format!(
                "{}: {}{lasting}{fix}",
                look.paint(Tone::Waits, &format!("{name} {lacks}")),
                plain(&peer["why"])
            )
        }
    }
}

pub(super) fn diff(spaces: &[Value], look: Look) -> String {
    spaces.iter().map(|space| of_space(space, look)).collect::<Vec<_>>().join("\n\n")
}

fn of_space(space: &Value, look: Look) -> String {
    let number = |field: &str| space[field].as_u64().unwrap_or(0);
    let (lacks, rows) = (number("lacks"), number("rows"));
    let mut lines = vec![look.paint(Tone::Heading, &plain(&space["space"]))];
    let what =
        format!("lacks {} that {} here", count(lacks, "change"), if lacks == 1 { "is" } else { "are" });
    lines.push(stands(space, "has all changes of this device", &what, look));
    let objects = items(&space["objects"]).iter().map(|object| {
        let (path, kind) = (look.visible(plain(&object["path"])), plain(&object["kind"]));
        format!("  {path} ({kind}): {}", count(object["rows"].as_u64().unwrap_or(0), "row"))
    });
    lines.extend(objects);
    if number("more_objects") > 0 {
        lines.push(format!("  and {} more", count(number("more_objects"), "object")));
    }
    if lacks > rows {
        lines.push(format!("  removals, or overwritten since: {}", count(lacks - rows, "change")));
    }
    for write in items(&space["newest"]) {
        let name = format!("{} {}", plain(&write["path"]), shown(&write["key"], look));
        let value = shown(&write["value"], look);
        lines.push(format!(
            "  {}: {value}, written {}",
            look.visible(name.trim_end().into()),
            by(write, look)
        ));
    }
    for author in items(&space["ahead"]) {
        let changes = count(author["changes"].as_u64().unwrap_or(0), "change");
        lines.push(format!(
            "it has {changes} by {} that this device has not received",
            who(&author["by"], look)
        ));
    }
    if let Some(at) = space["as_of"].as_u64() {
        lines.push(
            look.paint(Tone::Quiet, &format!("as it reported {} ago; it may have changed since", since(at))),
        );
    }
    lines.join("\n")
}

/// The author and time of a write.
fn by(write: &Value, look: Look) -> String {
    let until = write["until"].as_u64().map_or("", |_| ", with an expiry");
    let time = write["time"].as_u64().map_or_else(String::new, |at| format!(" {}", when(at)));
    format!("by {}{time}{until}", who(&write["by"], look))
}

fn who(author: &Value, look: Look) -> String {
    let begin = |field: &str| author[field].as_str().map(|id| id.chars().take(8).collect::<String>());
    if author["here"] == true {
        return "this device".into();
    }
    match (author["name"].as_str(), begin("device"), begin("replica")) {
        (Some(name), ..) if !name.is_empty() => look.visible(name.to_owned()),
        (_, Some(device), _) => format!("device {device}"),
        (_, None, replica) => format!("replica {}", replica.unwrap_or_default()),
    }
}

/// A value or a key, truncated to one short line.
fn shown(value: &Value, look: Look) -> String {
    if value.is_null() {
        return String::new();
    }
    let text = look.visible(data(value)).replace(['\n', '\t'], " ");
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{}..", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ago(seconds: u64) -> u64 {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("after 1970");
        u64::try_from(now.as_millis()).expect("in this age") - seconds * 1000
    }

    /// Regression: a busy counter printed a line for each addition in the log, and pushed its value off the screen.
    #[test]
    fn a_long_history_is_cut() {
        let gone: Vec<Value> =
            (0..50).map(|value| json!({ "value": value, "by": { "here": true } })).collect();
        let lines = of_row(&json!({ "live": [], "gone": gone }), false, Look::default());
        assert!(lines[GONE].starts_with("was 19,"), "{lines:?}");
        assert_eq!(lines[GONE + 1..], ["and 30 earlier values: --json lists them"]);
    }

    #[test]
    fn an_explanation_names_winner_losers_and_peers_that_lack_it() {
        let here = json!({ "replica": "1c6be935-a705", "device": "5f3a09c2aa", "name": null, "here": true });
        let bo =
            json!({ "replica": "2c6be935-a705", "device": "6f3a09c2aa", "name": "Bo phone", "here": false });
        let away = json!({
            "peer": "12D3KooWabcdefgh", "state": "away", "since": ago(725), "why": "it is offline", "do": "bring it online",
        });
        let has = json!({ "peer": "12D3KooWabcdefgi", "state": "holds" });
        let wrote = |value: &str, by: &Value, shows: bool, peers: &[&Value]| json!({ "value": value, "by": by, "time": ago(if shows { 10 } else { 20 }), "shows": shows, "peers": peers });
        let gone = json!({
            "value": "plan", "by": bo, "time": ago(60), "replaced": true, "ended_by": here, "ended_at": ago(10),
        });
        let row = json!({
            "key": "t1", "part": null, "gone": [gone],
            "live": [wrote("ship", &here, true, &[&away, &has]), wrote("build", &bo, false, &[&has])],
        });
        let object = json!({ "space": "board", "path": "tasks", "kind": "map", "rule": "R", "rows": [row], "more": 2 });
        let text = explained(&[object], Look::default());
        let wanted = "board/tasks t1\n  \
             shows ship, written by this device 10 s ago\n    \
             12D3..cdefgh lacks it: it is offline for 12 min; bring it online\n    \
             12D3..cdefgi has it on its disk\n  \
             lost build, written by Bo phone 20 s ago: a concurrent write with an earlier timestamp\n    \
             12D3..cdefgi has it on its disk\n  \
             was plan, written by Bo phone 60 s ago; overwritten by this device 10 s ago\n\
             and 2 rows with older changes: give a key, or --limit\n\
             the rule of a map: R";
        assert_eq!(text, wanted);
    }
}
