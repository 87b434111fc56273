//! Maps, counters, batches, queries and spaces.

use serde_json::{Value, json};

use super::client::{Client, Hub};
use crate::support::{Home, rows};

#[test]
fn clients_and_commands_see_the_same_data() {
    let Hub { client, home, serving } = Hub::open();
    let entry = "maps/todo%2Fhome/--help%20%2F%C3%A9+";
    assert_eq!(client.send(&format!("PUT {entry}"), r#"{"n": 1.5}"#).ok(), json!({ "key": "--help /é+" }));
    let stored = json!({ "key": "--help /é+", "value": { "n": 1.5 } });
    assert_eq!(
        (client.get(entry).ok(), home.ask("map ls board/todo/home")),
        (stored.clone(), json!([stored]))
    );
    client.send(&format!("DELETE {entry}"), "").ok();
    client.get(entry).problem(404, "no-such-key", "--help");

    home.ask("counter add board/likes 2");
    assert_eq!(client.send("POST counters/likes", r#"{"add": 3.0}"#).ok(), json!({ "value": 5 }));
    let batch = r#"[{"counter": "likes", "add": -1}, {"map": "m", "put": 17, "value": "x"}]"#;
    assert_eq!(client.send("POST batch", batch).ok(), json!({ "acts": 2 }));
    assert_eq!(client.get("counters/likes").ok(), json!({ "value": 4 }));
    assert_eq!(client.get("maps/m/17").ok(), json!({ "key": 17, "value": "x" }));
    let status = client.get("status").ok();
    assert_eq!(status["root"], home.ask("spaces")[0]["root"]);
    for (line, is_change) in [("PUT maps/m/17", false), ("PUT maps/m/17?force=true", true)] {
        client.send(line, r#""x""#).ok();
        assert_eq!(client.get("status").ok()["root"] != status["root"], is_change, "{line}");
    }

    client.send("PUT maps/m/brief?ttl=1", "1").ok();
    crate::support::wait_for("the value to expire", || client.get("maps/m/brief").status == 404);
    assert_eq!(client.get("/readyz").text, "ready\n");
    assert_eq!(client.with("").get("/v1/openapi.json").ok()["openapi"], "3.1.0");
    serving.stop();
}

#[test]
fn a_wrong_request_names_its_mistake_and_writes_nothing() {
    let Hub { client, .. } = &Hub::open();
    client.send("PUT maps/m/a", "1").ok();
    let before = client.get("status").ok();
    let half = r#"[{"map": "m", "put": "b", "value": 1}, {"counter": "m", "add": 1}]"#;
    for (line, body, status, kind, words) in [
        ("PUT maps/m/b", "Buy milk", 400, "bad-request", "double quotes"),
        ("PUT maps/m/b", "", 400, "bad-request", "not JSON"),
        ("PUT maps/m/b?confrim=1", "1", 400, "bad-request", "no parameter `confrim`; it has after, confirm"),
        ("PUT maps/m/b?ttl=1&ttl=2", "1", 400, "bad-request", "`ttl` only once"),
        ("PUT maps/m/b?within=61", "1", 400, "bad-request", "from 0 to 60"),
        ("PUT maps/m/b?after=x", "1", 400, "bad-request", "Rejoin-Token"),
        ("PUT maps/m/%FF", "1", 400, "bad-request", "UTF-8"),
        ("PUT maps/m/b", "9223372036854775808", 422, "invalid-data", "2^63"),
        ("PUT maps/a%2F%2Fb/c", "1", 422, "invalid-data", "a path is"),
        ("PUT maps/m/b?confirm=majority", "1", 409, "conflict", "no voters"),
        ("PUT maps/todo/home/b", "1", 404, "no-such-route", "%2F"),
        ("POST maps/m/b", "1", 405, "wrong-method", "GET, PUT, DELETE"),
        ("POST counters/m", r#"{"add": 1}"#, 409, "conflict", "`m` is a map"),
        ("POST counters/n", r#"{"add": 1.5}"#, 400, "bad-request", "1.5"),
        ("POST counters/n", "[1]", 400, "bad-request", "object"),
        ("POST batch", r#"{"counter": "n", "add": 1}"#, 400, "bad-request", "an array of changes"),
        ("POST batch", half, 409, "conflict", "`m` is a map"),
        ("POST batch", r#"[{"map": "m", "putt": 1}]"#, 422, "invalid-data", "`putt`"),
        ("POST batch", r#"[{"bounded": "s", "take": 1}]"#, 409, "conflict", "more than there is"),
        ("POST batch", r#"[{"register": "rejoin/voters", "put": []}]"#, 403, "not-allowed", "engine"),
        ("PUT maps/rejoin%2Frelayed/a", "1", 403, "not-allowed", "engine"),
        ("GET query/m", "", 400, "bad-request", "`by`"),
        ("GET maps/m?page=!", "", 422, "invalid-data", "`next`"),
    ] {
        client.send(line, body).problem(status, kind, words);
    }
    assert_eq!(client.get("status").ok(), before);
}

/// The keys of each page.
fn pages(client: &Client, path: &str, mut between: impl FnMut(&Value)) -> Vec<Vec<Value>> {
    let (mut pages, mut url) = (Vec::new(), path.to_owned());
    loop {
        let page = client.get(&url).ok();
        let keys: Vec<Value> = page
            .get("records")
            .unwrap_or(&page["entries"])
            .as_array()
            .expect("a list")
            .iter()
            .map(|it| it["key"].clone())
            .collect();
        keys.last().into_iter().for_each(&mut between);
        pages.push(keys);
        let Some(next) = page["next"].as_str() else { return pages };
        assert!(pages.len() < 100, "the pages do not end");
        url = format!("{path}&page={next}");
    }
}

#[test]
fn pages_hold_each_entry_once_while_the_map_changes() {
    let Hub { client, home, .. } = &Hub::open();
    home.piped("import board/m -", rows(0..25, 30_000)).fine();
    let keys = |range: std::ops::Range<usize>| range.map(|n| json!(format!("k{n:06}"))).collect::<Vec<_>>();
    assert_eq!(
        pages(client, "maps/m?limit=1000", |_| {}),
        [keys(0..9), keys(9..18), keys(18..25)],
        "256 KiB"
    );
    assert_eq!(pages(client, "maps/m?limit=5&starting=k00001", |_| {}), [keys(10..15), keys(15..20)]);

    let task =
        |n: usize| json!({ "map": "t", "put": format!("t{n}"), "value": { "by": n % 2, "due": 9 - n } });
    client.send("POST batch", &(0..10).map(task).collect::<Value>().to_string()).ok();
    let remove =
        |key: &Value| drop(client.send(&format!("DELETE maps/t/{}", key.as_str().expect("text")), "").ok());
    assert_eq!(
        pages(client, "query/t?by=by&by=due&equal=1&to=6&limit=2", remove),
        [["t9", "t7"], ["t5", "t3"]]
    );
    assert_eq!(
        pages(client, "query/t?by=by&by=due&equal=0&back=true&limit=3", |_| {}).concat(),
        ["t0", "t2", "t4", "t6", "t8"]
    );
    client.get("query/t?by=dew").problem(422, "invalid-data", "due");
}

#[test]
fn an_admin_creates_and_joins_spaces() {
    let (hub, other) = (Hub::open(), Home::empty());
    let admin = hub.grant("admin --all-spaces --may admin");
    let made = admin.send("POST /v1/spaces", r#"{"name": "plans"}"#).json(201);
    admin.send("PUT /v1/spaces/plans/maps/m/a", "1").ok();
    other.ask(&format!("join --wait --within 60 {}", made["ticket"].as_str().expect("a ticket")));
    assert_eq!(other.ask("map get plans/m a")["value"], 1);
    admin.get(&format!("/v1/spaces/{}/maps/m/a", made["id"].as_str().expect("an id"))).ok();
    admin.send("POST /v1/spaces", r#"{"name": "plans"}"#).problem(409, "conflict", "another name");
    admin.send("POST /v1/spaces", r#"{"name": "../x"}"#).problem(400, "bad-request", "letters");

    let join = json!({ "ticket": other.ask("new notes")["ticket"], "name": "theirs" });
    assert_eq!(admin.send("POST /v1/spaces", &join.to_string()).json(201)["name"], "theirs");
    assert_eq!(admin.get("/v1/spaces/theirs/status").ok()["joining"], true);
    let first = json!({ "spaces": [{ "name": "board" }, { "name": "plans" }], "next": "plans" });
    assert_eq!(admin.get("/v1/spaces?limit=2").ok(), first);
    assert_eq!(
        admin.get("/v1/spaces?page=plans").ok(),
        json!({ "spaces": [{ "name": "theirs" }], "next": null })
    );
    admin.get("/v1/spaces/none/status").problem(404, "no-such-space", "does not have");
    admin.send("POST /v1/spaces", r#"{"name": "team", "closed": true}"#).json(201);
    assert_eq!(hub.home.ask("members team")[0]["role"], "admin");
}

#[test]
fn a_put_keeps_other_fields_unless_it_replaces() {
    let Hub { client, .. } = &Hub::open();
    client.send("PUT tables/t/t1", r#"{"colour": "red", "at": {"x": 1, "y": 1}}"#).ok();
    let body = r#"{"at": {"x": 2}}"#;
    client.once("k", "PUT tables/t/t1", body).ok();
    assert_eq!(
        client.get("tables/t/t1").ok()["record"],
        json!({ "colour": "red", "at": { "x": 2, "y": 1 } })
    );
    client.once("k", "PUT tables/t/t1?replace=true", body).problem(422, "key-reused", "");
    client.send("PUT tables/t/t1?replace=true", body).ok();
    assert_eq!(client.get("tables/t/t1").ok()["record"], json!({ "at": { "x": 2 } }));
}

#[test]
fn records_are_patched_and_selected_in_pages() {
    let Hub { client, home, .. } = &Hub::open();
    for n in 0..12 {
        let record =
            json!({ "due": n * 5 % 12, "done": false, "note": "x".repeat(if n < 6 { 100_000 } else { 1 }) });
        client.send(&format!("PUT tables/tasks/t{n}"), &record.to_string()).ok();
    }
    client.once("k", "PATCH tables/tasks/t12", "{}").problem(404, "no-such-key", "t12");
    client.once("k", "PATCH tables/tasks/t7", r#"{"done": true}"#).ok();
    let patched = json!({ "key": "t7", "record": { "due": 11, "done": true, "note": "x" } });
    assert_eq!(
        (client.get("tables/tasks/t7").ok(), home.ask("table get board/tasks t7")),
        (patched.clone(), patched)
    );
    client.send("DELETE tables/tasks/t8", "").ok();
    client.send("PUT tables/tasks/t8", "1").problem(422, "invalid-data", "");

    // No page holds three long notes.
    let wanted = [&["t2", "t9", "t4", "t11", "t6"][..], &["t1", "t3", "t10"], &["t5", "t0"]];
    let open = "tables/tasks?where=done%3Dfalse&sort=-due&limit=6";
    assert_eq!(pages(client, open, |_| {}), wanted);
    home.ask("table index board/tasks done,-due");
    assert_eq!(pages(client, open, |_| {}), wanted);
    assert_eq!(pages(client, "tables/tasks?where=due%3C3&limit=2", |_| {}), [&["t0", "t10"][..], &["t5"]]);
    client.get("tables/tasks?where=dew%3D1").problem(422, "invalid-data", "due");
}

#[test]
fn a_query_takes_a_range_or_a_prefix() {
    let Hub { client, home, .. } = &Hub::open();
    let names = json!({ "a": { "name": "Ada" }, "b": { "name": "Bo" }, "c": { "name": "Bob" } });
    home.piped("import board/m -", names.to_string()).fine();
    for (range, keys) in [("from=Bo", &["b", "c"][..]), ("from=B&to=Bo", &["b"]), ("starting=A", &["a"])] {
        assert_eq!(pages(client, &format!("query/m?by=name&{range}"), |_| {}), [keys], "{range}");
    }
    client.get("query/m?by=name&starting=A&to=B").problem(422, "invalid-data", "either `starting`");
}
