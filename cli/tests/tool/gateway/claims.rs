//! Claims over HTTP.

use serde_json::json;

use super::client::Hub;
use crate::support::{Home, wait_for};

#[test]
fn a_lock_has_one_holder_and_a_deposed_one_is_fenced_off() {
    let home = Home::with_space("board");
    let own = format!("/ip4/127.0.0.1/tcp/0/p2p/{}", home.line("init").fine().trim());
    let hub = Hub::on(home, &["--agree", &own]);
    let [ada, bo] = ["ada", "bo"].map(|name| hub.grant(&format!("{name} --claims jobs/ --may write")));
    let (put, release) = ("PUT /v1/claims/jobs%2Fmail", "DELETE /v1/claims/jobs%2Fmail?holder=w1");
    wait_for("a leader", || ada.get("/v1/claims/jobs%2Fmail").status == 404);

    let first = ada.send(put, r#"{"holder": "w1", "ttl": 3600}"#).ok();
    assert!(first["holder"] == "ada/w1" && first["remaining_ms"].as_u64() <= Some(3_600_000), "{first}");
    let renewal = json!({ "holder": "w1", "ttl": 3600, "token": first["token"] }).to_string();
    assert_eq!(ada.send(put, &renewal).ok()["token"], first["token"]);
    let taken = bo.send(put, r#"{"holder": "w1"}"#);
    taken.problem(409, "taken", "ada/w1");
    assert_eq!(taken.json(409)["by"]["token"], first["token"]);
    assert_eq!(
        bo.send(release, "").ok(),
        json!({ "released": false }),
        "the same name, with another bearer token"
    );
    assert_eq!(ada.send(release, "").ok(), json!({ "released": true }));
    ada.send(put, &renewal).problem(409, "lost", "claim it again");
    let second = bo.send(put, r#"{"holder": "w1"}"#).ok();
    assert!(second["token"].as_u64() > first["token"].as_u64());
    assert_eq!(ada.get("/v1/claims/jobs%2Fmail").ok(), second);

    for (claim, said) in
        [(&second, json!({ "acts": 1 })), (&first, json!({ "acts": 1, "stale": ["report"] }))]
    {
        let write = json!([{ "fenced": "report", "token": claim["token"], "put": claim["holder"] }]);
        assert_eq!(hub.client.send("POST batch", &write.to_string()).ok(), said);
    }
    assert_eq!(hub.client.get("fenced/report").ok(), json!({ "token": second["token"], "value": "bo/w1" }));

    ada.get("/v1/claims/names%2Fada").problem(403, "not-allowed", "`jobs/`");
    ada.get("status").problem(403, "not-allowed", "space");
    hub.client.get("/v1/claims/jobs%2Fmail").problem(403, "not-allowed", "--claims");
    hub.grant("reader --claims jobs/").send(release, "").problem(403, "not-allowed", "--may");
}

#[test]
fn a_hub_in_no_group_does_not_call_a_key_free() {
    let hub = Hub::open();
    hub.grant("any --claims=").get("/v1/claims/a").problem(501, "no-group", "--agree");
}
