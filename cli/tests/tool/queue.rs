//! A script that processes a queue, and the errors for its mistakes.

use std::time::Instant;

use serde_json::{Value, json};

use crate::support::{Home, wait_for};

fn stages(home: &Home) -> Value {
    let jobs = home.json(&["queue", "ls", "board/mails"]);
    jobs.as_array()
        .expect("jobs")
        .iter()
        .map(|job| json!([job["value"], job["stage"], job["trouble"]]))
        .collect()
}

fn script(home: &Home) {
    let id = |said: &Value| said["id"].as_str().expect("an id").to_owned();
    let one = id(&home.json(&["queue", "push", "board/mails", "one"]));
    let two = id(&home.json(&["queue", "push", "board/mails", "two", "--priority", "3"]));
    let taken = home.json(&["queue", "take", "board/mails"]);
    assert_eq!(taken, json!([{ "id": two, "tries": 1, "value": "two" }]), "the most urgent one");
    home.refused(&["queue", "fail", "board/mails", &one], 1, "`queue take` it first");
    let (listed, taken) = loop {
        let begin = Instant::now();
        home.json(&["queue", "fail", "board/mails", &two, "no route"]);
        let (listed, taken) = (stages(home), home.json(&["queue", "take", "board/mails"]));
        // On a busy machine, the pause of at least a second may be over. The job is then taken and failed again.
        if taken[0]["id"] != two.as_str() || begin.elapsed().as_secs() < 1 {
            break (listed, taken);
        }
    };
    assert_eq!(listed, json!([["two", "waits", "no route"], ["one", "open", null]]));
    assert_eq!(taken[0]["id"], one.as_str());
    home.json(&["queue", "fail", "board/mails", &one, "no address", "--for-good"]);
    let dead = home.json(&["queue", "ls", "board/mails", "--dead"]);
    assert_eq!((dead.as_array().map(Vec::len), &dead[0]["trouble"]), (Some(1), &json!("no address")));
    for job in [&one, &two] {
        home.json(&["queue", "retry", "board/mails", job]);
    }
    assert_eq!(stages(home), json!([["two", "open", null], ["one", "open", null]]));
    for job in [&one, &two] {
        home.json(&["queue", "done", "board/mails", job]);
        home.refused(&["queue", "done", "board/mails", job], 1, "it is done, or was removed");
    }
    assert_eq!(home.json(&["queue", "take", "board/mails"]), json!([]));
    let said = home.run(&["queue", "done", "board/mails", "1"]);
    assert!(said.code == 2 && said.err.contains("`rejoin queue ls` prints them"), "{said:?}");
}

#[test]
fn a_script_works_through_a_queue_with_and_without_a_running_node() {
    let home = Home::with_space("board");
    script(&home);
    let serving = home.serve(&[]);
    script(&home);
    serving.stop();
}

#[test]
fn a_delay_and_a_lease_hold_a_job_back() {
    let home = Home::with_space("board");
    home.ask("queue push board/jobs later --delay 3600");
    let never = home.line("queue push board/jobs never --delay 3600 --ttl 60");
    assert!(never.code == 0 && never.err.contains("expire before it may run"), "{never:?}");
    let in_time = home.line("queue push board/jobs soon --delay 3600 --ttl 3601");
    assert!(in_time.code == 0 && !in_time.err.contains("expire"), "{in_time:?}");
    home.ask("queue push board/jobs now");
    assert!(home.line("queue take board/jobs --lease 1").fine().starts_with("now\t"));
    wait_for("the lease to end", || home.line("queue take board/jobs").fine().starts_with("now\t"));
    assert_eq!(home.line("queue take board/jobs").fine(), "");
}
