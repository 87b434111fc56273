//! Bearer tokens: their rights, their limits, and their end.

use serde_json::json;

use super::client::Hub;
use crate::support::{Home, wait_for};

#[test]
fn a_token_reaches_only_its_spaces_with_its_rights() {
    let hub = Hub::open();
    let id = hub.home.ask("new secret")["id"].as_str().expect("an id").to_owned();
    let (writer, reader) = (&hub.client, hub.grant("reader --space board"));
    for token in ["", "writer", "writer.00", "../access/writer.00", &reader.token.replace("reader", "writer")]
    {
        let refused = writer.with(token).get("status");
        refused.problem(401, "no-access", "");
        assert_eq!(refused.headers["www-authenticate"], "Bearer");
    }
    for line in ["PUT maps/m/a", "DELETE maps/m/a", "POST counters/n", "POST batch"] {
        reader.send(line, "[]").problem(403, "not-allowed", "--may");
    }
    hub.grant("all --all-spaces --may write").send("POST /v1/spaces", r#"{"name": "x"}"#).problem(
        403,
        "not-allowed",
        "",
    );
    let [there, by_id, absent] =
        ["secret", &id, "absent"].map(|name| writer.get(&format!("/v1/spaces/{name}/status")));
    there.problem(403, "not-allowed", "may not use this space");
    assert_eq!([&there.text; 2], [&by_id.text, &absent.text], "no answer shows which spaces exist");
    assert_eq!(reader.get("/v1/spaces").ok(), json!({ "spaces": [{ "name": "board" }], "next": null }));

    writer.send("PUT maps/m/a", r#"{"n": 1}"#).ok();
    reader.get("query/m?by=n").problem(403, "not-allowed", "no index yet");
    assert_eq!(writer.get("query/m?by=n").ok(), reader.get("query/m?by=n").ok());

    // With the id, a reader could join the space and write.
    let id = hub.home.ask("spaces")[0]["id"].as_str().expect("an id").to_owned();
    assert!(["status", "feed", "/v1/spaces"].iter().all(|path| !reader.get(path).text.contains(&id)));
    let file = std::fs::read_to_string(hub.home.data().join("access/reader.json")).expect("a file");
    assert!(!file.contains(&reader.token["reader.".len()..]), "only a hash is stored");

    hub.home.ask("forget board board --even-so");
    hub.home.ask("new board");
    reader.get("status").problem(404, "no-such-space", "");
}

#[test]
fn a_removed_or_expired_token_stops_working_at_once() {
    let hub = Hub::open();
    let reader = hub.grant("reader --space board");
    let [mut busy, mut idle] =
        ["feed", "feed?under=other"].map(|path| reader.events(path, &[]).expect("a stream"));
    assert!(busy.event().is_some() && idle.event().is_some());
    // Without a command, so that the write follows before the gateway's periodic check.
    std::fs::remove_file(hub.home.data().join("access/reader.json")).expect("it is there");
    hub.client.send("PUT maps/m/a", "1").ok();
    assert_eq!((busy.event(), idle.event()), (None, None));

    let again = hub.grant("reader --space board");
    again.get("status").ok();
    reader.get("status").problem(401, "no-access", "removed");
    hub.home.ask("access rm reader");
    again.get("status").problem(401, "no-access", "removed");

    let brief = hub.grant("brief --space board --expires 1s");
    wait_for("the token to expire", || brief.get("status").status == 401);
    brief.get("status").problem(401, "no-access", "expired");
    hub.grant("long --space board --expires 1d").get("status").ok();
}

#[test]
fn each_token_has_its_own_rate_and_streams() {
    let hub = Hub::open();
    let slow = hub.grant("slow --space board --rate 1");
    slow.get("status").ok();
    let refused =
        (0..50).map(|_| slow.get("status")).find(|response| response.status != 200).expect("a refusal");
    refused.problem(429, "too-many-requests", "1 requests a second");
    assert_eq!(refused.headers["retry-after"], "1");
    hub.client.get("status").ok();
    wait_for("the bucket to refill", || slow.get("status").status == 200);

    let few = hub.grant("few --space board --streams 2");
    let [first, _second] = [(); 2].map(|()| few.events("feed", &[]).expect("a stream"));
    few.events("feed", &[]).err().expect("a refusal").problem(429, "too-many-streams", "2 event streams");
    assert!(few.get("feed").status == 200 && hub.client.events("feed", &[]).is_ok());
    drop(first);
    wait_for("the place of the closed stream", || few.events("feed", &[]).is_ok());
}

#[test]
fn mistakes_with_the_command_say_what_to_do() {
    let home = Home::with_space("board");
    home.ask("access add cron --space board");
    home.line("access add cron --all-spaces").refused(1, "`rejoin access rm cron` first");
    home.line("access add x --space bored").refused(1, "there is board");
    home.line("access add x --space board --may admin").refused(2, "--all-spaces");
    home.line("access rm ../device").refused(1, "there is no token");
    assert!(home.line("access add a.b --all-spaces").err.contains("letters, digits"));
    assert_eq!(home.line("access ls").fine(), "cron\tread\t[\"board\"]\t100\t100\n");
}
