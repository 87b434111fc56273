//! Compares the JSON of every command with the fixtures in tests/cli: keys, types, and all values that do not vary.
//!
//! A fixture is `{"args": [words], "input": text or null, "prints": [values]}`. `REJOIN_WRITE_FIXTURES=1` rewrites them.
//! Scripts rely on this output, so record every difference in CHANGELOG.md.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::normal;
use crate::support::{Home, Process, wait_for};

/// The id of a replica that does not exist. It sorts before all real ids.
const ABSENT_REPLICA: &str = "00000000-0000-8000-8000-000000000001";

/// (fixture, arguments, standard input), in the order in which they run on one data directory.
const SCRIPT: &[(&str, &[&str], Option<&str>)] = &[
    ("init", &["init"], None),
    ("status-empty", &["status"], None),
    ("new", &["new", "board"], None),
    ("ticket", &["ticket", "board"], None),
    ("counter-add", &["counter", "add", "board/likes", "3"], None),
    ("counter-get", &["counter", "get", "board/likes"], None),
    ("bounded-add", &["bounded", "add", "board/stock", "10"], None),
    ("bounded-take", &["bounded", "take", "board/stock", "2"], None),
    ("bounded-give", &["bounded", "give", "board/stock", ABSENT_REPLICA, "3"], None),
    ("bounded-get", &["bounded", "get", "board/stock"], None),
    ("bounded-rights", &["bounded", "rights", "board/stock"], None),
    ("set-add", &["set", "add", "board/tags", "red"], None),
    ("set-add-json", &["set", "add", "board/tags", r#"{"n":1}"#], None),
    ("set-has", &["set", "has", "board/tags", "red"], None),
    ("set-ls", &["set", "ls", "board/tags"], None),
    ("set-rm", &["set", "rm", "board/tags", r#"{"n":1}"#], None),
    (
        "map-put",
        &["map", "put", "board/tasks", "t1", r#"{"title":"Ship","done":false,"cost":2.5,"by":null}"#],
        None,
    ),
    ("map-put-word", &["map", "put", "board/tasks", "t2", "soon"], None),
    ("map-get", &["map", "get", "board/tasks", "t1"], None),
    ("map-ls", &["map", "ls", "board/tasks"], None),
    ("map-rm", &["map", "rm", "board/tasks", "t2"], None),
    ("register-put", &["register", "put", "board/title", "Board"], None),
    ("register-get", &["register", "get", "board/title"], None),
    ("list-push", &["list", "push", "board/steps", "build"], None),
    ("list-insert", &["list", "insert", "board/steps", "0", r#"{"n":1}"#], None),
    ("list-set", &["list", "set", "board/steps", "1", "compile"], None),
    ("list-mv", &["list", "mv", "board/steps", "0", "1"], None),
    ("list-ls", &["list", "ls", "board/steps"], None),
    ("list-rm", &["list", "rm", "board/steps", "0"], None),
    ("log-append", &["log", "append", "board/history", "begun"], None),
    ("log-ls", &["log", "ls", "board/history", "--last", "1"], None),
    ("log-trim", &["log", "trim", "board/history", "--keep", "0"], None),
    ("doc-set", &["doc", "set", "board/plan", "owner/name", "Ada"], None),
    ("doc-push", &["doc", "push", "board/plan", "steps", "build"], None),
    ("doc-insert", &["doc", "insert", "board/plan", "steps", "0", r#"{"n":1}"#], None),
    ("doc-text", &["doc", "text", "board/plan", "body", "We build."], None),
    ("doc-splice", &["doc", "splice", "board/plan", "body", "3", "5", "ship"], None),
    ("doc-get", &["doc", "get", "board/plan"], None),
    ("doc-get-path", &["doc", "get", "board/plan", "steps/0/n"], None),
    ("doc-get-at", &["doc", "get", "board/plan", "--at", "0"], None),
    ("doc-rm", &["doc", "rm", "board/plan", "steps/1"], None),
    ("doc-history", &["doc", "history", "board/plan"], None),
    ("doc-compact", &["doc", "compact", "board/plan"], None),
    ("import", &["import", "board/cities", "-"], Some("{\"Bern\": 134591, \"Genf\": {\"n\": 203856}}")),
    (
        "import-lines",
        &["import", "board/ids", "-"],
        Some("{\"key\":1,\"value\":\"a\"}\n\n{\"value\":\"b\",\"key\":[2]}\n"),
    ),
    (
        "batch",
        &["batch", "board"],
        Some(
            "{\"map\":\"tasks\",\"put\":\"t3\",\"value\":1}\n{\"counter\":\"likes\",\"add\":-1}\n{\"set\":\"tags\",\"add\":7}\n\
             {\"list\":\"steps\",\"push\":[1]}\n{\"log\":\"history\",\"append\":null}\n\
             {\"bounded\":\"stock\",\"add\":2}\n{\"bounded\":\"stock\",\"take\":1}\n\
             {\"bounded\":\"stock\",\"give\":1,\"to\":\"00000000-0000-8000-8000-000000000001\"}\n",
        ),
    ),
    ("ls", &["ls", "board"], None),
    ("export", &["export", "board"], None),
    ("export-map", &["export", "board/cities"], None),
    ("export-pairs", &["export", "board/ids"], None),
    ("export-counter", &["export", "board/likes"], None),
    ("spaces", &["spaces"], None),
    ("status", &["status"], None),
    ("doctor", &["doctor"], None),
    ("peers-none", &["peers"], None),
    ("verify", &["verify"], None),
    ("verify-one", &["verify", "board"], None),
    ("lost-none", &["lost", "board"], None),
    ("map-conflicts", &["map", "conflicts", "board/tasks", "t1"], None),
    ("register-conflicts", &["register", "conflicts", "board/title"], None),
    ("explain", &["explain", "board/tasks", "t2"], None),
    ("explain-all", &["explain", "board/tags", "--limit", "1"], None),
    ("counter-add-once", &["counter", "add", "board/likes", "5", "--once", "k1"], None),
    ("counter-add-again", &["counter", "add", "board/likes", "5", "--once", "k1"], None),
    ("batch-once", &["batch", "board", "--once", "k2"], Some("{\"counter\":\"likes\",\"add\":-1}\n")),
    ("forget-once", &["forget-once", "board", "--days", "30"], None),
    (
        "access-add",
        &["access", "add", "cron", "--space", "board", "--may", "write", "--expires", "90d"],
        None,
    ),
    ("access-ls", &["access", "ls"], None),
    ("access-rm", &["access", "rm", "cron"], None),
    ("token", &["token", "board"], None),
    ("leave", &["leave", "board"], None),
    ("query", &["query", "board/cities", "--by", "n", "--by", "", "--back", "--limit", "2"], None),
    ("query-equal", &["query", "board/cities", "--by", "n", "--equal", "203856", "--limit", "1"], None),
    ("query-drop", &["query", "board/cities", "--by", "n", "--drop"], None),
    ("feed-restart", &["feed", "board/ti"], None),
    ("feed-off", &["feed", "board", "--off"], None),
    ("undo-keep", &["undo", "board", "--keep", "100"], None),
    ("undo-none", &["undo", "board"], None),
    ("undo-of", &["map", "put", "board/tasks", "t1", "undone"], None),
    ("undo", &["undo", "board"], None),
    ("redo", &["redo", "board"], None),
    ("undo-off", &["undo", "board", "--keep", "0"], None),
    ("queue-push", &["queue", "push", "board/mails", r#"{"to":"bo"}"#, "--priority", "-1"], None),
    ("queue-ls", &["queue", "ls", "board/mails"], None),
    ("queue-take", &["queue", "take", "board/mails"], None),
    ("queue-take-none", &["queue", "take", "board/mails"], None),
    ("queue-ls-dead", &["queue", "ls", "board/mails", "--dead"], None),
    ("here-set", &["here", "board", "--set", "me"], None),
    ("here-clear", &["here", "board", "--clear"], None),
    ("here", &["here", "board"], None),
    ("require", &["require", "board", "table"], None),
    ("require-off", &["require", "board", "table", "--off"], None),
    ("voters-none", &["voters", "board"], None),
    ("voters", &["voters", "board", "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"], None),
    ("services", &["services", "board", "printer"], None),
    ("forget", &["forget", "board", "board", "--even-so"], None),
    ("new-closed", &["new", "ours", "--closed"], None),
    ("ticket-role", &["ticket", "ours", "--role", "admin", "--expires", "2d"], None),
    ("members", &["members", "ours"], None),
    ("invitations", &["invitations", "ours"], None),
    ("new-other", &["new", "other"], None),
    ("merge-of", &["counter", "add", "other/likes", "3"], None),
    ("merge", &["merge", "other", "ours"], None),
    ("purge", &["purge", "other"], None),
    ("table-insert", &["table", "insert", "other/tasks", "t1", "title=Ship", "owner=ada", "due=7"], None),
    ("table-upsert", &["table", "upsert", "other/tasks", "t2", r#"{"title":"Ship","owner":"bo"}"#], None),
    ("table-replace", &["table", "replace", "other/tasks", "t2", "title=Ship", "owner=bo"], None),
    ("table-patch", &["table", "patch", "other/tasks", "t1", "tags/red=true", "--unset", "due"], None),
    ("table-get", &["table", "get", "other/tasks", "t1"], None),
    ("table-ls", &["table", "ls", "other/tasks"], None),
    (
        "table-query",
        &["table", "query", "other/tasks", "--where", "title^=S", "--sort", "-owner", "--limit", "1"],
        None,
    ),
    ("table-query-last", &["table", "query", "other/tasks", "--where", "owner=ada"], None),
    ("table-query-count", &["table", "query", "other/tasks", "--count"], None),
    ("table-index", &["table", "index", "other/tasks", "owner,-title"], None),
    ("table-query-plan", &["table", "query", "other/tasks", "--where", "owner=ada", "--plan"], None),
    ("table-index-drop", &["table", "index", "other/tasks", "owner,-title", "--drop"], None),
    ("table-duplicates", &["table", "duplicates", "other/tasks", "title"], None),
    ("table-adopt-of", &["map", "put", "other/people", "ada", r#"{"city":"Bern"}"#], None),
    ("table-adopt", &["table", "adopt", "other/people"], None),
    ("table-missing", &["table", "missing", "other/tasks", "owner", "other/people"], None),
    ("table-rm", &["table", "rm", "other/tasks", "t2"], None),
    ("export-table", &["export", "other/tasks"], None),
    ("table-holds", &["table", "holds", "other/tasks", "owner", "other/people"], None),
    ("text-set", &["text", "set", "other/note"], Some("We build.\n")),
    ("text-insert", &["text", "insert", "other/note", "3", "will "], None),
    ("text-replace", &["text", "replace", "other/note", "8..13", "ship"], None),
    ("text-delete", &["text", "delete", "other/note", "3..8"], None),
    ("text-mark", &["text", "mark", "other/note", "..7", "bold"], None),
    ("text-unmark", &["text", "unmark", "other/note", "..3", "bold"], None),
    ("text-len", &["text", "len", "other/note", "--unit", "utf16"], None),
    ("text-get", &["text", "get", "other/note"], None),
    ("text-get-markdown", &["text", "get", "other/note", "--format", "markdown"], None),
    ("text-get-spans", &["text", "get", "other/note", "1..", "--format", "spans"], None),
    ("text-to-doc", &["text", "to-doc", "other/note", "other/plan", "body"], None),
    ("text-from-doc", &["text", "from-doc", "other/copy", "other/plan", "body"], None),
    ("export-text", &["export", "other/copy"], None),
];

/// The fixtures that need a second node. `lost` is checked by the test of a fork.
const TOGETHER: [&str; 16] = [
    "join",
    "join-as",
    "sync",
    "watch",
    "serve",
    "status-met",
    "peers-met",
    "explain-peer",
    "diff",
    "record",
    "lost",
    "quota",
    "rename",
    "revoke",
    "adopt",
    "protect",
];

/// The fixtures of commands that use a file.
const ON_FILES: [&str; 6] =
    ["backup", "backup-one", "verify-backup", "verify-no-backup", "restore-one", "salvage"];

/// The fixtures of a hub that grants claims.
const AGREEING: [(&str, &[&str]); 7] = [
    ("claim-take", &["claim", "take", "names/ada", "--within", "60"]),
    ("claim-get", &["claim", "get", "names/ada"]),
    ("claim-renew", &["claim", "renew", "names/ada", "1", "--ttl", "1h"]),
    ("claim-release", &["claim", "release", "names/ada"]),
    ("agree-status", &["agree", "status"]),
    ("fenced-put", &["fenced", "put", "board/report", "1", "done"]),
    ("fenced-get", &["fenced", "get", "board/report"]),
];

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/cli")
}

pub(crate) fn check(name: &str, arguments: &[&str], input: Option<&str>, printed: &[Value]) {
    // The arguments may vary between runs too.
    let arguments: Vec<String> = arguments.iter().map(|word| normal::words(word)).collect();
    let printed: Vec<Value> = printed.iter().map(normal::json).collect();
    let now = json!({ "args": arguments, "input": input, "prints": printed });
    let file = folder().join(format!("{name}.json"));
    if std::env::var_os("REJOIN_WRITE_FIXTURES").is_some() {
        fs::write(&file, format!("{now:#}\n")).expect("written");
    }
    let kept = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    let kept: Value = serde_json::from_str(&kept).expect("a fixture is JSON");
    assert_eq!(now, kept, "`{}` prints another shape than {}", arguments.join(" "), file.display());
}

fn run_script(home: &Home) {
    for (name, arguments, input) in SCRIPT {
        let all = [&["--json"], *arguments].concat();
        let said = match input {
            Some(input) => home.run_with(&all, input.as_bytes()),
            None => home.run(&all),
        };
        check(name, arguments, *input, &[said.json()]);
    }
}

#[test]
fn commands_print_their_shapes_without_a_running_node() {
    run_script(&Home::empty());
}

#[test]
fn commands_print_the_same_shapes_through_a_running_node() {
    let home = Home::empty();
    let serving = home.serve(&[]);
    run_script(&home);
    assert_ne!(home.json(&["status"])["addresses"], json!([]), "it says where it listens");
    serving.stop();
}

#[test]
fn an_agreeing_hub_prints_its_shapes() {
    let home = Home::with_space("board");
    let serving = crate::claims::serve_alone(&home);
    AGREEING.iter().for_each(|(name, arguments)| check(name, arguments, None, &[home.json(arguments)]));
    serving.stop();
}

#[test]
fn two_nodes_print_their_shapes() {
    let (ada, bo) = (Home::with_space("board"), Home::empty());
    ada.json(&["map", "put", "board/tasks", "t1", "1"]);
    // This ticket has no address, because no node listens yet. Otherwise the nodes would sync before the explicit sync below.
    let ticket = ada.json(&["ticket", "board"])["ticket"].as_str().expect("a ticket").to_owned();
    let serving = ada.serve(&[]);
    check("serve", &["serve"], None, std::slice::from_ref(&serving.event));
    check("join", &["join", &ticket], None, &[bo.json(&["join", &ticket])]);
    let other = Home::empty();
    check(
        "join-as",
        &["join", &ticket, "--as", "plan"],
        None,
        &[other.json(&["join", &ticket, "--as", "plan"])],
    );
    let synced = bo.json(&["sync", "board", &serving.address]);
    check("sync", &["sync", "board", &serving.address], None, std::slice::from_ref(&synced));
    assert_eq!(synced["root"], ada.json(&["spaces"])[0]["root"], "equal roots");
    assert_eq!(bo.json(&["map", "get", "board/tasks", "t1"]), ada.json(&["map", "get", "board/tasks", "t1"]));

    let also_serving = bo.serve(&["--peer", &serving.address]);
    wait_for("both to have proven that they are in sync", || {
        [&ada, &bo].iter().all(|home| home.json(&["status"])["spaces"][0]["peers"][0]["in_sync"] == true)
    });
    check("status-met", &["status"], None, &[bo.json(&["status"])]);
    check("peers-met", &["peers"], None, &[bo.json(&["peers"])]);
    let peer = ada.json(&["init"])["id"].as_str().expect("an id").to_owned();
    let asked = ["explain", "board/tasks", "t1", "--peer", &peer];
    check("explain-peer", &asked, None, &[bo.json(&asked)]);
    serving.stop();
    // Write while the peer is offline, so that there is a difference to report.
    wait_for("the other to be away", || bo.json(&["peers"])[0]["connected"] == false);
    bo.json(&["map", "put", "board/tasks", "t1", "2"]);
    bo.json(&["map", "rm", "board/tasks", "t1"]);
    bo.json(&["map", "put", "board/tasks", "t2", "3"]);
    check("diff", &["diff", &peer], None, &[bo.json(&["diff", &peer])]);
    also_serving.stop();
}

#[test]
fn file_commands_print_their_shapes_with_and_without_a_running_node() {
    let home = Home::with_space("board");
    home.json(&["map", "put", "board/tasks", "t1", "1"]);
    let path = |name: &str| home.folder().join(name).into_os_string().into_string().expect("text");
    let (backup, copy, letter) = (path("backup"), path("copy"), path("letter"));
    fs::write(&letter, "dear all").expect("written");
    fs::copy(home.file(), &copy).expect("copied");
    for is_running in [false, true] {
        let serving = is_running.then(|| home.serve(&[]));
        let other = Home::empty();
        let also_serving = is_running.then(|| other.serve(&[]));
        check("backup", &["backup", "FILE"], None, &[home.json(&["backup", &backup])]);
        check("backup-one", &["backup", "board", "FILE"], None, &[home.json(&["backup", "board", &backup])]);
        check("verify-backup", &["verify", "FILE"], None, &[home.json(&["verify", &backup])]);
        let found = home.run(&["--json", "verify", &letter]);
        let mut found: Value = serde_json::from_str(&found.out).expect("JSON");
        found[0]["error"] = found[0]["error"].as_str().expect("words").replace(&letter, "FILE").into();
        check("verify-no-backup", &["verify", "FILE"], None, &[found]);
        let restored = other.json(&["restore", &backup, "board", "--as", "copy"]);
        check("restore-one", &["restore", "FILE", "board", "--as", "copy"], None, &[restored]);
        check("salvage", &["salvage", "FILE", "--alone"], None, &[home.json(&["salvage", &copy, "--alone"])]);
        serving.into_iter().chain(also_serving).for_each(crate::support::Serving::stop);
    }
}

/// A watch prints nothing when it starts, so this writes until the watch reports a change.
fn watched(home: &Home) -> Value {
    let watching = Process::start(home.command(&["--json", "watch", "board/tasks"]));
    let mut line = None;
    wait_for("a change to be told", || {
        home.json(&["map", "put", "board/other", "not", "this", "--force"]);
        home.json(&["map", "put", "board/tasks", "t1", "1", "--force"]);
        line = watching.line_within(std::time::Duration::from_millis(200));
        line.is_some()
    });
    watching.kill();
    serde_json::from_str(&line.expect("it was told")).expect("JSON")
}

#[test]
fn a_watch_prints_its_shape_and_leaves_the_node_to_others() {
    let home = Home::with_space("board");
    check("watch", &["watch", "board/tasks"], None, &[watched(&home)]);
    let serving = home.serve(&[]);
    check("watch", &["watch", "board/tasks"], None, &[watched(&home)]);
    serving.stop();
}

#[test]
fn every_command_has_a_fixture_and_every_fixture_a_command() {
    let named: BTreeSet<String> = SCRIPT
        .iter()
        .map(|(name, ..)| *name)
        .chain(TOGETHER)
        .chain(ON_FILES)
        .chain(AGREEING.map(|(name, _)| name))
        .chain(crate::fleet::FIXTURES)
        .map(|name| format!("{name}.json"))
        .collect();
    let entries = fs::read_dir(folder()).expect("the fixtures");
    let files = entries.map(|entry| entry.expect("readable").file_name().into_string().expect("a name"));
    let files: BTreeSet<String> = files.filter(|name| name.ends_with(".json")).collect();
    assert_eq!(files, named);
    for command in crate::manners::commands(&[]) {
        // These commands have no JSON fixture: they print text, or run nodes of their own.
        if ["demo", "commands", "completions", "man"].contains(&command.as_str()) {
            continue;
        }
        let is_covered = named
            .iter()
            .any(|name| name.strip_prefix(command.as_str()).is_some_and(|rest| rest.starts_with(['.', '-'])));
        assert!(is_covered, "`{command}` has no fixture");
    }
}
