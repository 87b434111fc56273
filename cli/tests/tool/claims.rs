//! Claims and fenced values, as a script uses them.

use serde_json::json;

use crate::support::{Home, Process, Serving};

const ERROR: i32 = 1;
const USAGE: i32 = 2;
const NO_MAJORITY: i32 = 3;

/// Runs a group of one hub. Its address in the group is never dialled.
pub(crate) fn serve_alone(home: &Home) -> Serving {
    let own = format!("/ip4/127.0.0.1/tcp/0/p2p/{}", home.line("init").fine().trim());
    home.serve(&["--agree", &own])
}

#[test]
fn a_device_takes_a_lock_and_a_deposed_holder_cannot_write() {
    let (hub, device) = (Home::with_space("board"), Home::empty());
    let serving = serve_alone(&hub);
    let remote = |line: &str| device.line(&format!("{line} --at {} --within 60", serving.address));
    let id = device.line("init").fine();
    remote("claim take job").refused(ERROR, &format!("`rejoin agree allow {}`", id.trim()));
    assert!(
        hub.line(&format!("agree allow {}", id.trim()))
            .fine()
            .contains("The hubs and 1 further device may claim")
    );
    assert_eq!(remote("claim take job --ttl 1h --holder ada").fine(), "1\n");
    assert_eq!(remote("claim renew job 1 --ttl 1h --holder ada").fine(), "1\n");
    assert!(hub.line("claim get job").fine().starts_with("ada\t1\t3"));
    hub.line("claim take job").refused(ERROR, "job is taken by \"ada\" on 12D3");
    hub.line("claim release job").refused(ERROR, "job is taken by");

    let leader = Process::start(hub.command(&["claim", "lead", "job"]));
    assert_eq!(hub.line("claim release job --force").fine(), "true\n");
    assert_eq!(leader.line().as_deref(), Some("elected\t2\n"));
    remote("claim renew job 1 --ttl 1h --holder ada").refused(ERROR, "claim it again");
    assert_eq!(hub.line("fenced put board/report 2 new").fine(), "new\n");
    hub.line("fenced put board/report 1 late").refused(ERROR, "has a token above 1");
    let stale = r#"{"fenced": "report", "token": 1, "put": "late"} {"counter": "runs", "add": 1}"#;
    let said = hub.piped("--json batch board", stale).noted("stale token, such as that of board/report");
    assert_eq!(said, "{\"acts\":2,\"stale\":[\"report\"]}\n");
    assert_eq!(hub.ask("counter get board/runs")["value"], 1);
    let late = r#"[{"path": "report", "kind": "fenced", "value": {"token": 1, "value": "late"}}]"#;
    assert_eq!(hub.piped("import board -", late).err, "rejoin: 1 row, 0 changed\n");
    assert_eq!(hub.ask("fenced get board/report"), json!({ "token": 2, "value": "new" }));
    hub.piped("batch board", r#"{"fenced": "report", "token": 2, "put": "newer"}"#).fine();
    assert_eq!(hub.line("fenced get board/report").fine(), "newer\n");
    leader.kill();
    serving.stop();
}

#[test]
fn an_operator_changes_the_hubs_the_devices_and_the_tokens_of_a_group() {
    let (first, second, device) = (Home::empty(), Home::empty(), Home::empty());
    let [second_id, device_id] = [&second, &device].map(|home| home.line("init").fine().trim().to_owned());
    let serving = serve_alone(&first);
    let take = |key: &str| device.line(&format!("claim take {key} --at {} --within 60", serving.address));
    first.ask(&format!("agree allow {device_id}"));
    first.ask("agree skip 100");
    assert_eq!(take("job").fine(), "101\n");
    first.ask(&format!("agree deny {device_id}"));
    take("other").refused(ERROR, "rejoin agree allow");
    first.ask("agree allow --anyone");
    take("other").fine();
    first.ask("agree deny --anyone");
    take("third").refused(ERROR, "rejoin agree allow");

    let joining = second.serve(&["--agree", &serving.address]);
    let hubs = |line: &str| first.ask(&format!("agree {line} --within 60"))["hubs"].as_array().map(Vec::len);
    assert_eq!(hubs(&format!("add {}", joining.address)), Some(2));
    first.line(&format!("agree remove {device_id}")).refused(ERROR, "is not in the group");
    assert_eq!(hubs(&format!("remove {second_id}")), Some(1));
    serving.stop();
    joining.stop();
}

#[test]
fn a_hub_without_its_group_says_what_is_missing() {
    let (hub, other) = (Home::empty(), Home::empty());
    hub.line("claim take job").refused(ERROR, "rejoin serve --agree");
    hub.line("serve --no-mdns --listen /ip4/127.0.0.1/tcp/0 --agree /ip4/127.0.0.1/tcp/0")
        .refused(USAGE, "not the full address");
    let absent = other.serve(&[]);
    let serving = hub.serve(&["--agree", &absent.address]);
    hub.line("claim take job --within 1").refused(NO_MAJORITY, "no majority");
    let status = hub.line("agree status");
    assert!(status.code == NO_MAJORITY && status.out.contains("in no group yet"), "{status:?}");
    serving.stop();
    absent.stop();
}
