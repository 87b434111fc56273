//! Runs examples/todo.sh, the to-do list that is made of curl calls.

use std::process::{Command, Stdio};

use rejoin_testkit::skip;

use super::client::{Client, Hub};
use crate::support::{Home, Process, said};

fn todo(client: &Client, words: &[&str]) -> Command {
    let mut command = Command::new("sh");
    command.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/todo.sh")).args(words);
    command.env("HUB", format!("http://{}", client.address)).env("TOKEN", &client.token);
    command.env("no_proxy", "127.0.0.1").stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

#[test]
fn curl_alone_keeps_a_list_with_live_updates() {
    if Command::new("curl").arg("--version").output().is_err() {
        return skip("there is no curl");
    }
    let home = Home::with_space("todo");
    let token = home.line("access add me --space todo --may write").fine();
    let Hub { client, home, .. } = &Hub::start(home, token.trim(), &[]);
    let run = |words: &[&str]| said(todo(client, words)).fine();
    let watch = Process::start(todo(client, &["watch"]));
    let shows = |wanted: &str| {
        assert!(std::iter::from_fn(|| watch.line()).any(|line| line.trim_end() == wanted), "{wanted}")
    };
    shows("---");
    run(&["add", "Buy milk"]);
    shows("[ ] Buy milk");
    run(&["add", "Pay 5% of $rent & a/b?"]);
    run(&["done", "Buy milk"]);
    shows("[x] Buy milk");
    home.ask(r#"map put todo/tasks Walk {"done":false}"#);
    shows("[ ] Walk");
    run(&["rm", "Walk"]);
    assert_eq!(run(&["ls"]), "[ ] Pay 5% of $rent & a/b?\n[x] Buy milk\n");

    // This ends the stream, and with it curl.
    home.ask("access rm me");
    assert_eq!(watch.finish().code, 0);
    let refused = said(todo(client, &["add", "Late"]));
    assert!(refused.code == 1 && refused.err.contains("was removed"), "{refused:?}");
}
