//! Requests in a fleet, at a hub that does not hold their space.

use serde_json::json;

use super::client::{Client, Hub};
use crate::support::{Home, wait_for};

/// Three hubs that keep two copies, and the id of a space with the hub that does not hold it first.
fn fleet() -> (Vec<Hub>, Client, String) {
    let mut hubs: Vec<Hub> = (0..3).map(|_| Hub::start(Home::empty(), "", &[])).collect();
    let options = |n: usize| format!("--name hub-{n} --http {}", hubs[n].client.address);
    hubs[0].home.ask(&format!("fleet begin --copies 2 {}", options(0)));
    for n in 1..3 {
        hubs[n].home.ask(&format!(
            "fleet add {} {}",
            hubs[0].home.line("fleet invite").fine().trim(),
            options(n)
        ));
    }
    let admin = hubs[0].grant("admin --all-spaces --may admin");
    for hub in &hubs {
        wait_for("the whole directory", || {
            hub.home.ask("fleet status")["hubs"].as_array().is_some_and(|all| all.len() == 3)
                && hub.client.with(&admin.token).get("/v1/spaces").status == 200
        });
    }
    let holds = |id: &str, n: usize| {
        hubs[0].home.line(&format!("fleet where {id}")).fine().contains(&format!("hub-{n}"))
    };
    // Created on a holder, so that the third hub never has a copy.
    let create =
        |n: usize| admin.send("POST /v1/spaces", &json!({ "name": format!("s{n}") }).to_string()).json(201);
    let mut ids = (0..100).map(|n| create(n)["id"].as_str().expect("an id").to_owned());
    let id = ids.find(|id| holds(id, 0)).expect("two of three are held here");
    let stranger = if holds(&id, 1) { 2 } else { 1 };
    hubs.swap(0, stranger);
    let admin = hubs[0].client.with(&admin.token);
    (hubs, admin, id)
}

#[test]
fn any_hub_serves_a_space_while_one_of_its_holders_runs() {
    let (mut hubs, admin, id) = fleet();
    let client = hubs[0].grant(&format!("app --space board={id} --may write"));
    let at_holders: Vec<Client> = hubs[1..].iter().map(|hub| hub.client.with(&client.token)).collect();
    wait_for("the token on all hubs", || at_holders.iter().all(|holder| holder.get("status").status == 200));
    assert!(!hubs[0].home.line("spaces").fine().contains(&id));

    let mut events = client.events("feed?since=now", &[]).expect("a stream");
    let written = client.once("k", "PUT maps/m/a?confirm=1&within=60", "1");
    assert_eq!(written.ok()["done_before"], false);
    let mut changes =
        std::iter::from_fn(|| events.event()).filter_map(|(_, page)| page["changes"].get(0).cloned());
    assert_eq!(changes.next().expect("a change")["key"], "a");
    assert_eq!(admin.get(&format!("/v1/spaces/{id}/maps/m/a?after={}", written.token())).ok()["value"], 1);
    client.get("maps/m/b").problem(404, "no-such-key", "`b`");
    admin.get(&format!("/v1/spaces/{}/status", "0".repeat(64))).problem(404, "no-such-space", "");
    let twice = client.attempt("GET status", &["Rejoin-Forwarded: 1"], "").expect("a response");
    twice.problem(421, "misdirected", "does not have");

    // With the directory, a client could give itself any token.
    admin.get("/v1/spaces/fleet/maps/access").problem(403, "not-allowed", "fleet");
    assert!(!admin.get("/v1/spaces").text.contains("fleet"));
    let brief = hubs[0].grant(&format!("brief --space board={id}"));
    wait_for("the token on the holders", || brief.get("status").status == 200);
    wait_for("the token here", || hubs[2].home.line("access rm brief").code == 0);
    wait_for("its removal everywhere", || {
        hubs.iter().all(|hub| hub.client.with(&brief.token).get("status").status == 401)
    });

    hubs.pop().expect("a holder").serving.process.kill();
    assert_eq!(client.once("k", "PUT maps/m/a", "1").ok()["done_before"], true);
    hubs.pop().expect("a holder").serving.process.kill();
    client.send("PUT maps/m/b", "1").problem(503, "unavailable", "does not accept connections");
}

/// While a space moved to other holders, requests got 404 `no-such-space`, which clients take as final.
#[test]
fn a_space_that_no_holder_has_yet_is_served_by_the_hub_that_has_it() {
    let (mut hubs, admin, _) = fleet();
    hubs[0].home.ask("fleet change --name former");
    hubs[0].home.ask("fleet drain former");
    // This hub may not admit the holders, so it keeps the only copy of the fleet.
    let owner = Home::empty();
    let _serving = owner.serve(&[]);
    let id = owner.ask("new vault --closed")["id"].as_str().expect("an id").to_owned();
    owner.ask("map put vault/m a 1");
    let ticket = owner.line("ticket vault --role write").fine();
    hubs[0].home.ask(&format!("join {} --wait --within 60", ticket.trim()));

    let (holder, key) = (hubs[1].client.with(&admin.token), format!("/v1/spaces/{id}/maps/m/a"));
    wait_for("the drain on a holder", || hubs[1].home.line("fleet status").out.contains("draining"));
    assert_eq!(holder.get(&key).ok()["value"], 1);
    holder.send(&format!("PUT {key}"), "2").ok();
    assert_eq!(admin.get(&key).ok()["value"], 2);

    hubs.swap_remove(0).serving.process.kill();
    holder.get(&key).problem(503, "unavailable", "former");
}
