//! Chooses a layout for each command, and formats its values in it.

use indicatif::DecimalBytes;
use serde_json::Value;

use super::look::{Look, Tone};
use super::values::{data, items, lines, member, plain, when};
use super::{agreement, code, explain, fleet, records, status, table};
use crate::arguments::table::Table;
use crate::arguments::text::Text;
use crate::arguments::{
    Access, Bounded, ClaimAction, Command, Counter, Doc, Fleet, List, Log, Map, Queue, Register, Set,
};
use crate::phrases::count;

/// How the values of one command are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Render {
    Json,
    /// JSON over several lines.
    Pretty,
    /// Pieces of CSV.
    Csv,
    /// A ticket with its QR code.
    Code,
    /// One field of the value.
    Field(&'static str),
    /// A text, which a pipe gets without an added line end.
    Exact,
    /// One line per item, with tabs between its fields.
    Table(&'static [&'static str]),
    /// Some fields of the value, with tabs between them.
    Fields(&'static [&'static str]),
    /// The hubs that agree on claims.
    Group,
    /// One line per element.
    List,
    /// The records of a table.
    Records,
    /// How a query finds its records.
    Plan,
    Status,
    /// The hubs of a fleet, and what to do.
    Fleet,
    /// Why a value won, and which peers lack it.
    Explained,
    /// What a peer and this device lack from each other.
    Diff,
    /// The state of each peer of each space.
    Peers,
    /// One line per check, with the fix if it failed.
    Doctor,
    Imported,
    /// What a merge or a restore did to each object.
    Copied {
        is_preview: bool,
    },
    /// What was saved.
    Saved,
    /// Changes, and the next cursor.
    Feed,
    /// The result of an undo or a redo, with the verb to use.
    Undone(&'static str),
}

/// How to show the answers of a command.
pub(crate) fn of(command: &Command, json: bool) -> Render {
    if json {
        return Render::Json;
    }
    match command {
        Command::Ticket { qr: true, .. } => Render::Code,
        Command::New { .. } | Command::Ticket { .. } => Render::Field("ticket"),
        Command::Init { .. } => Render::Field("id"),
        Command::Protect { .. } => Render::Field("protected"),
        Command::Join { .. } | Command::Leave { .. } | Command::Forget { .. } => Render::Field("name"),
        Command::Rename { .. } | Command::Purge { .. } => Render::Field("name"),
        Command::Members { .. } => Render::Table(&["name", "role", "quota", "device", "by", "used"]),
        Command::Invitations { .. } => Render::Table(&["id", "role", "expires", "by"]),
        Command::Quota { .. } => Render::Field("quota"),
        Command::Revoke { .. } => Render::Field("removed"),
        Command::Adopt(asked) if asked.preview => Render::Table(&["action", "path", "key"]),
        Command::Adopt { .. } => Render::Field("adopted"),
        Command::Spaces => Render::Table(&["name", "rows", "id"]),
        Command::Ls { .. } => Render::Table(&["path", "kind", "rows"]),
        Command::Import { .. } => Render::Imported,
        Command::Merge(asked) => Render::Copied { is_preview: asked.preview },
        Command::Restore(asked) if asked.into_space => Render::Copied { is_preview: asked.preview },
        Command::Batch { .. } => Render::Field("acts"),
        Command::Token { .. } => Render::Field("token"),
        Command::ForgetOnce { .. } => Render::Field("forgotten"),
        Command::Access(Access::Add(_)) => Render::Field("bearer"),
        Command::Access(Access::Ls) => {
            Render::Table(&["name", "may", "spaces", "rate", "streams", "expires", "claims"])
        }
        Command::Access(Access::Rm { .. }) => Render::Field("name"),
        Command::Peers => Render::Peers,
        Command::Explain(_) => Render::Explained,
        Command::Diff { .. } => Render::Diff,
        Command::Voters { .. } | Command::Require { .. } => Render::List,
        Command::Services { .. } => Render::Table(&["address", "peer"]),
        Command::Verify { .. } => Render::Table(&["name", "id", "sound", "error"]),
        Command::Backup { .. } => Render::Saved,
        Command::Salvage { .. } => Render::Field("written"),
        Command::Lost { .. } => Render::Table(&["path", "kind", "key", "value", "author"]),
        Command::Restore { .. } => Render::Table(&["name", "rows", "id"]),
        Command::Here { .. } => Render::Table(&["value", "seconds", "device"]),
        Command::Undo { .. } => Render::Undone("undone"),
        Command::Redo { .. } => Render::Undone("redone"),
        Command::Status => Render::Status,
        Command::Fleet(Fleet::Status) => Render::Fleet,
        Command::Fleet(Fleet::Invite) => Render::Field("ticket"),
        Command::Fleet(Fleet::Copies { .. }) => Render::Field("copies"),
        Command::Fleet(_) => Render::Table(&["name", "zone", "weight", "state", "address"]),
        Command::Doctor => Render::Doctor,
        Command::Table(command) => of_table(command),
        Command::Query(_) => Render::Table(&["key", "value"]),
        Command::Feed { .. } => Render::Feed,
        Command::Export { csv: true, .. } => Render::Csv,
        Command::Export { .. } | Command::Sync { .. } => Render::Pretty,
        command => of_object(command),
    }
}

/// The layouts of the data type commands. All other commands print JSON.
const fn of_object(command: &Command) -> Render {
    match command {
        Command::Counter(Counter::Add { .. } | Counter::Get { .. }) => Render::Field("value"),
        Command::Bounded(Bounded::Rights { .. }) => Render::Table(&["replica", "rights", "own"]),
        Command::Bounded(_) => Render::Field("value"),
        Command::Set(Set::Ls { .. }) => Render::List,
        Command::Set(_) => Render::Field("present"),
        Command::Map(Map::Conflicts { .. }) | Command::Register(Register::Conflicts { .. }) => Render::List,
        Command::Map(Map::Ls { .. }) => Render::Table(&["key", "value"]),
        Command::Map(Map::Rm { .. }) => Render::Field("key"),
        Command::Map(_) | Command::Register(Register::Put { .. } | Register::Get { .. }) => {
            Render::Field("value")
        }
        Command::Fenced(_) => Render::Field("value"),
        Command::Claim(asked) => Render::Fields(match asked.action {
            ClaimAction::Take { .. } | ClaimAction::Renew { .. } => &["token"],
            ClaimAction::Release { .. } => &["released"],
            ClaimAction::Get { .. } => &["holder", "token", "remaining_ms"],
            ClaimAction::Lead { .. } => &["event", "token"],
        }),
        Command::Agree(_) => Render::Group,
        Command::List(List::Ls { .. }) => Render::Table(&["value"]),
        Command::List(_) => Render::Field("value"),
        Command::Log(Log::Append { .. }) => Render::Field("place"),
        Command::Log(Log::Ls { .. }) => Render::Table(&["time", "author", "value"]),
        Command::Log(Log::Trim { .. }) => Render::Field("removed"),
        Command::Queue(Queue::Ls { .. }) => Render::Table(&["value", "stage", "tries", "trouble", "id"]),
        Command::Queue(Queue::Take { .. }) => Render::Table(&["value", "id"]),
        Command::Queue(_) => Render::Field("id"),
        Command::Text(Text::Get { .. }) => Render::Exact,
        Command::Text(_) => Render::Field("length"),
        Command::Doc(Doc::History { .. }) => Render::Table(&["time", "author", "operations", "version"]),
        Command::Doc(Doc::Rm { .. }) => Render::Field("path"),
        Command::Doc(Doc::Compact { .. }) => Render::Field("compacted"),
        Command::Doc(_) => Render::Field("value"),
        _ => Render::Json,
    }
}

const fn of_table(command: &Table) -> Render {
    match command {
        Table::Query(asked) if asked.count => Render::Field("count"),
        Table::Query(asked) if asked.plan => Render::Plan,
        Table::Ls { .. } | Table::Query(_) => Render::Records,
        Table::Rm(_) => Render::Field("key"),
        Table::Index { .. } | Table::Missing { .. } => Render::List,
        Table::Holds { .. } => Render::Table(&["field", "holds"]),
        Table::Duplicates { .. } => Render::Table(&["value", "keeper", "others"]),
        Table::Adopt { .. } => Render::Field("copied"),
        _ => Render::Field("record"),
    }
}

impl Render {
    pub(super) fn text(self, value: &Value, look: Look) -> String {
        // What --token adds to the answer of any command. A fencing token is a number.
        if let (
            Some(token),
            Self::Field(_)
            | Self::List
            | Self::Table(_)
            | Self::Records
            | Self::Plan
            | Self::Undone(_)
            | Self::Explained
            | Self::Imported
            | Self::Copied { .. },
        ) = (value.get("token").filter(|token| token.is_string()), self)
        {
            return plain(token);
        }
        match self {
            Self::Json | Self::Csv => look.visible_json(value.to_string()),
            Self::Pretty => look.visible_json(format!("{value:#}")),
            Self::Code => {
                let ticket = data(&value["ticket"]);
                code::code(&ticket, look.colour)
                    .map_or_else(|| ticket.clone(), |code| format!("{code}\n{ticket}"))
            }
            Self::Exact if value["token"].is_string() => format!("\n{}\n", plain(&value["token"])),
            Self::Exact => look.visible(data(&value["value"])),
            Self::Field(field) => look.visible(data(&value[field])),
            Self::Fields(names) => look.visible(agreement::fields(value, names)),
            Self::Group => look.visible(agreement::group(value)),
            Self::List => look.visible(lines(value, data)),
            Self::Table(fields) if look.width.is_some() => for_people(items(value), fields, look),
            Self::Table(fields) => lines(value, |item| {
                let cells: Vec<String> = fields.iter().map(|field| cell(item, field)).collect();
                cells.join("\t").trim_end().to_owned()
            }),
            Self::Records => records::records(value, look),
            Self::Plan => look.visible(records::plan(value)),
            Self::Status => status::status(value, look),
            Self::Fleet => {
                let table =
                    Self::Table(&["name", "zone", "weight", "state", "up", "spaces", "syncing", "surplus"]);
                let verdict: Vec<_> =
                    fleet::verdict(value).into_iter().map(|line| look.visible(line)).collect();
                format!("{}\n{}", table.text(&value["hubs"], look), verdict.join("\n"))
            }
            Self::Explained => explain::explained(items(value), look),
            Self::Diff => explain::diff(items(value), look),
            Self::Peers => status::peers(items(value), look),
            Self::Doctor => doctor(value, look),
            Self::Imported if look.width.is_some() => imported(value),
            Self::Imported => plain(&value["rows"]),
            Self::Copied { is_preview } => look.visible(copied(value, is_preview)),
            Self::Saved => saved(value),
            Self::Feed => look.visible(feed(value, look)),
            Self::Undone(word) => undone(value, word),
        }
    }
}

fn cell(item: &Value, field: &str) -> String {
    match field {
        "value" => data(&item[field]),
        "author" => member(item).unwrap_or_else(|| plain(&item[field])),
        _ => plain(&item[field]),
    }
}

pub(super) fn imported(value: &Value) -> String {
    let rows = count(value["rows"].as_u64().unwrap_or(0), "row");
    value.get("changed").map_or_else(|| rows.clone(), |changed| format!("{rows}, {changed} changed"))
}

fn copied(value: &Value, is_preview: bool) -> String {
    let objects = lines(value, |object| {
        let [space, path, kind, added, changed, equal, kept] =
            ["space", "path", "kind", "added", "changed", "equal", "kept"].map(|field| plain(&object[field]));
        format!(
            "{space}/{path} ({kind}): {added} added, {changed} changed, {equal} equal, {kept} differ and stay"
        )
    });
    if is_preview { format!("{objects}\nthis is a preview; nothing was written") } else { objects }
}

/// A table with headings and relative times.
fn for_people(items: &[Value], fields: &[&str], look: Look) -> String {
    if items.is_empty() {
        return look.paint(Tone::Quiet, "none");
    }
    let shown = |item: &Value, field: &str| match (field, &item[field]) {
        ("time" | "expires", Value::Number(at)) => when(at.as_u64().unwrap_or(0)),
        ("quota" | "used", Value::Number(bytes)) => DecimalBytes(bytes.as_u64().unwrap_or(0)).to_string(),
        (field, Value::Bool(is_so)) if field != "value" => if *is_so { "yes" } else { "no" }.to_owned(),
        _ => look.visible(cell(item, field)).replace('\t', " "),
    };
    let rows: Vec<Vec<String>> =
        items.iter().map(|item| fields.iter().map(|field| shown(item, field)).collect()).collect();
    let headings: Vec<String> = fields.iter().map(|field| field.replace('_', " ")).collect();
    table::table(look, &headings, &rows)
}

fn doctor(value: &Value, look: Look) -> String {
    let state = |check: &Value| if check["ok"] == true { "ok" } else { "wrong" };
    let words = |check: &Value| match check["do"].as_str() {
        Some(fix) => format!("{}; {fix}", plain(&check["found"])),
        None => plain(&check["found"]),
    };
    if look.width.is_none() {
        return lines(value, |check| {
            format!("{}\t{}\t{}", state(check), plain(&check["check"]), words(check))
        });
    }
    let row =
        |check: &Value| vec![state(check).to_owned(), plain(&check["check"]), look.visible(words(check))];
    let rows: Vec<Vec<String>> = items(value).iter().map(row).collect();
    let table = table::table(look, &["state", "check", "found"].map(str::to_owned), &rows);
    let painted = table.lines().map(|line| match (line.strip_prefix("ok "), line.strip_prefix("wrong ")) {
        (Some(rest), _) => format!("{} {rest}", look.paint(Tone::Good, "ok")),
        (_, Some(rest)) => format!("{} {rest}", look.paint(Tone::Bad, "wrong")),
        _ => line.to_owned(),
    });
    painted.collect::<Vec<_>>().join("\n")
}

/// One line per change: old value, new value, author and time.
fn feed(value: &Value, look: Look) -> String {
    let side = |side: &Value| if side.is_null() { "-".to_owned() } else { data(&side["value"]) };
    let change = |change: &Value| {
        let (path, key) = (plain(&change["path"]), plain(&change["key"]));
        let time = change["time"]
            .as_u64()
            .filter(|_| look.width.is_some())
            .map_or_else(|| plain(&change["time"]), when);
        let (before, after, author) =
            (side(&change["before"]), side(&change["after"]), cell(change, "author"));
        format!("{path}\t{key}\t{before}\t{after}\t{author}\t{time}")
    };
    let cursor = if value["cursor"].is_null() { "off".to_owned() } else { plain(&value["cursor"]) };
    format!("{}\ncursor\t{cursor}", lines(&value["changes"], change)).trim_start().to_owned()
}

fn saved(value: &Value) -> String {
    let file = plain(&value["file"]);
    let rows = lines(&value["spaces"], |space| {
        let rows = count(space["rows"].as_u64().unwrap_or(0), "row");
        format!("{}  {rows}  root {}", plain(&space["name"]), plain(&space["root"]))
    });
    format!("{rows}\n{file}  {} bytes", value["bytes"])
}

/// How many rows were reverted, and how many were skipped and why.
fn undone(value: &Value, word: &str) -> String {
    let number = |field: &str| value[field].as_u64().unwrap_or(0);
    match value["done"].as_bool() {
        None if number("keep") == 0 => "the undo history is off".into(),
        None => format!("the undo history keeps the last {} of this device", count(number("keep"), "change")),
        Some(false) => format!("there is nothing to be {word}"),
        Some(true) => {
            let mut text = format!("{} {word}", count(number("rows"), "row"));
            if number("left") > 0 {
                text.push_str(&format!("; {} skipped because of later writes", number("left")));
            }
            if number("fixed") > 0 {
                text.push_str(&format!("; {} cannot be {word}", number("fixed")));
            }
            text
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tables_and_lists_are_plain_lines() {
        let map = json!([{ "key": "a", "value": { "n": 1 } }, { "key": "b", "value": "two" }]);
        let text = |render: Render, value: &Value| render.text(value, Look::default());
        assert_eq!(text(Render::Table(&["key", "value"]), &map), "a\t{\"n\":1}\nb\ttwo");
        assert_eq!(text(Render::List, &json!(["x", 2])), "x\n2");
        assert_eq!(text(Render::Field("value"), &json!({ "value": "x" })), "x");
    }

    #[test]
    fn an_undo_reports_skipped_rows() {
        let text = |value| Render::Undone("undone").text(&value, Look::default());
        let all = json!({ "keep": 9, "undo": 3, "redo": 1, "done": true, "rows": 2, "left": 1, "fixed": 4 });
        assert_eq!(text(all), "2 rows undone; 1 skipped because of later writes; 4 cannot be undone");
        assert_eq!(text(json!({ "keep": 1 })), "the undo history keeps the last 1 change of this device");
        assert_eq!(text(json!({ "keep": 0 })), "the undo history is off");
    }
}
