//! A fleet of real processes, as its operator and a device see it.

use serde_json::{Value, json};

use crate::observe::{endpoint, get};
use crate::shapes::check;
use crate::support::{Home, Serving, wait_for};

pub(crate) const FIXTURES: [&str; 5] =
    ["fleet-begin", "fleet-invite", "fleet-copies", "fleet-where", "fleet-status"];

fn hub() -> (Home, Serving) {
    let home = Home::empty();
    let serving =
        home.serve_in(&[("REJOIN_LINGER_SECONDS", "1")], &["--awake", "10", "--metrics", "127.0.0.1:0"]);
    (home, serving)
}

fn names(hubs: &Value) -> Vec<String> {
    hubs.as_array()
        .into_iter()
        .flatten()
        .map(|hub| hub["name"].as_str().expect("a name").to_owned())
        .collect()
}

#[test]
fn data_outlives_every_hub_that_its_ticket_named() {
    let ((a, serving_a), (b, serving_b), (c, serving_c)) = (hub(), hub(), hub());
    let add = |inviter: &Home, home: &Home, name: &str| {
        home.ask(&format!(
            "fleet add {} --name {name} --zone {name}",
            inviter.line("fleet invite").fine().trim()
        ));
    };
    let says =
        |home: &Home, words: &str| wait_for(words, || home.line("fleet status").fine().contains(words));
    a.ask("fleet begin --copies 2 --name a --zone a");
    says(&a, "too few active hubs (1) for 2 copies");
    add(&a, &b, "b");
    let ticket = a.line("new board").fine().trim().to_owned();
    a.ask("map put board/tasks t1 first");
    wait_for("the second copy", || b.line("map get board/tasks t1").out.trim() == "first");
    let device = Home::empty();
    device.ask(&format!("join {ticket} --wait --within 60"));

    serving_a.process.kill();
    says(&b, "missing copies: 1");
    says(&b, "If it is lost, run `rejoin fleet remove a`");
    let metrics = endpoint(&serving_b);
    assert!(get(&metrics, "/metrics", &metrics).1.contains("\nrejoin_fleet_missing_copies 1\n"));
    device.ask("map put board/tasks t2 second");
    device.ask("sync board");
    b.ask("fleet remove a");
    b.line("fleet drain b").refused(1, "add a hub first");
    add(&b, &c, "c");
    b.ask("fleet copies 1");
    b.line("fleet remove b").refused(1, "run `rejoin fleet drain b`");
    b.ask("fleet drain b");
    says(&b, "b is empty");
    assert_eq!(names(&b.ask(&format!("fleet where {ticket}"))), ["c"]);
    assert_eq!(c.ask("map ls board/tasks").as_array().map(Vec::len), Some(2));

    // The drained hub turns both devices away, and names the holder.
    device.ask("map put board/tasks t3 third");
    device.ask("sync board");
    let late = Home::empty();
    late.ask(&format!("join {ticket} --wait --within 60"));
    assert_eq!(late.ask("map get board/tasks t3")["value"], "third");
    b.ask("fleet remove b");
    wait_for("one hub", || names(&c.ask("fleet status")["hubs"]) == ["c"]);
    serving_b.stop();
    device.ask("sync board");
    says(&c, "each space is on 1 hub");
    serving_c.stop();
}

#[test]
fn fleet_commands_print_their_shapes_and_explain_mistakes() {
    let (home, other) = (Home::with_space("board"), Home::empty());
    home.line("fleet status").refused(1, "`rejoin fleet begin`");
    home.line("fleet begin").refused(2, "start `rejoin serve` first");
    for (option, words) in [
        ("--weight 17", "a weight is 1 to 16"),
        ("--weight 0", "drain it"),
        ("--copies 0", "1 to 7 copies"),
        ("--zone a/b", "is no name or zone"),
        ("--http http://a", "write HOST:PORT"),
        ("--address /ip4/0.0.0.0/tcp/7", "cannot be dialled"),
    ] {
        home.line(&format!("fleet begin {option}")).refused(2, words);
    }
    other
        .line(&format!("fleet add {}", home.line("ticket board").fine().trim()))
        .refused(2, "no ticket of a fleet");
    let serving = home.serve(&[]);
    let shape =
        |name: &str, line: &str| check(name, &line.split(' ').collect::<Vec<_>>(), None, &[home.ask(line)]);
    shape("fleet-begin", "fleet begin --name hub1 --zone east --weight 2 --http 127.0.0.1:8080");
    shape("fleet-invite", "fleet invite");
    shape("fleet-copies", "fleet copies 1");
    shape("fleet-where", "fleet where board");
    wait_for("a report", || home.ask("fleet status")["balanced"] == json!(true));
    shape("fleet-status", "fleet status");
    home.line("fleet begin").refused(1, "a hub of a fleet already");
    home.line("fleet drain hub2").refused(2, "hub2 is no hub; there are: hub1");
    home.line("fleet where notes").refused(1, "give its full id or a ticket");
    home.line(&format!("fleet admit board {}", serving.address)).refused(1, "board");
    assert_eq!(home.ask("fleet change --weight 9")[0]["zone"], "east");
    serving.stop();
    assert!(home.line("fleet status").fine().contains("start `rejoin serve`"));
}
