//! Checks a node's metrics and the alerts of docs/observe with Prometheus' `promtool`.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::command::Line;
use crate::node::Node;
use crate::{files, folders, setup, workspace};

/// Longer than a node takes to answer.
const PATIENCE: Duration = Duration::from_secs(60);

/// Runs all checks, with the command that the tests have built.
pub(crate) fn run(top: &Path) -> Result<(), String> {
    let target = folders::target();
    let promtool = promtool(&target.join("tools"))?;
    let rules = top.join("docs/observe");
    Line::of(&promtool, "check rules alerts.yml").run(&rules)?;
    Line::of(&promtool, "test rules alerts-test.yml").run(&rules)?;
    panels(top, &target.join("tools/panels.yml"))?;
    Line::of(&promtool, "check rules panels.yml").run(&target.join("tools"))?;
    let metrics = metrics(&workspace::program(top, "rejoin")?, &target)?;
    let mut judge = Command::new(&promtool)
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .spawn()
        .map_err(|error| format!("cannot start promtool: {error}"))?;
    let taken = judge.stdin.take().expect("piped").write_all(metrics.as_bytes());
    let status = judge.wait().map_err(|error| format!("promtool did not end: {error}"))?;
    match (taken, status.success()) {
        (Ok(()), true) => {
            println!("promtool takes {} lines of metrics", metrics.lines().count());
            Ok(())
        }
        _ => Err(format!("promtool does not take these metrics:\n{metrics}")),
    }
}

/// The dashboard's queries as rules. promtool cannot read Grafana's format, and a wrong query only shows as an empty panel.
fn panels(top: &Path, rules: &Path) -> Result<(), String> {
    let cannot = |error| format!("cannot read the dashboard: {error}");
    let dashboard = fs::read_to_string(top.join("docs/observe/dashboard.json")).map_err(cannot)?;
    let asked = dashboard
        .lines()
        .filter_map(|line| line.trim().strip_prefix("\"expr\": \"")?.trim_end_matches(',').strip_suffix('"'));
    let mut text = "groups:\n  - name: panels\n    rules:\n".to_owned();
    for (number, expression) in asked.enumerate() {
        let expression =
            expression.replace("\\\"", "\"").replace("$__rate_interval", "5m").replace('\'', "''");
        text += &format!("      - {{ record: 'panel:{number}', expr: '{expression}' }}\n");
    }
    files::write(rules, text)
}

/// The system's promtool, or that of Debian's package. The package is only unpacked, because installing it starts a server.
fn promtool(tools: &Path) -> Result<PathBuf, String> {
    let installed = PathBuf::from("promtool");
    let unpacked = tools.join("prometheus/usr/bin/promtool");
    let runs = |tool: &Path| {
        Command::new(tool).arg("--version").output().is_ok_and(|output| output.status.success())
    };
    if let Some(there) = [installed, unpacked.clone()].into_iter().find(|tool| runs(tool)) {
        return Ok(there);
    }
    let help =
        |problem: String| format!("there is no promtool, and none can be had: {problem}; install Prometheus");
    fs::create_dir_all(tools).map_err(|error| help(error.to_string()))?;
    let _lock = setup::lock_apt()?;
    let script = "apt-get download prometheus || { apt-get update && apt-get download prometheus; } \
                  && dpkg -x prometheus_*.deb prometheus && rm prometheus_*.deb";
    let line = Line::parse("sh -ec").arguments(&[script]);
    println!("==> {line}");
    let status = line.start(tools).map_err(help)?;
    if status.success() && runs(&unpacked) { Ok(unpacked) } else { Err(help(format!("`{line}`: {status}"))) }
}

/// The metrics of a node with one space.
fn metrics(rejoin: &Path, target: &Path) -> Result<String, String> {
    let (_node, place) = Node::start(rejoin, &target.join("observe"), "metrics")?;
    get(&place).map_err(|error| format!("no metrics: {error}"))
}

fn get(place: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(place)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    write!(stream, "GET /metrics HTTP/1.1\r\nHost: {place}\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    match answer.split_once("\r\n\r\n") {
        Some((head, metrics)) if head.contains(" 200 ") => Ok(metrics.to_owned()),
        _ => Err(std::io::Error::other(answer)),
    }
}
