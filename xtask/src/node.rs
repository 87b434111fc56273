//! A running node for a check.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::command::Line;
use crate::files;

/// A node that is killed when this is dropped.
pub(crate) struct Node(Child);

impl Node {
    /// Starts a node with the space `board` in a new data directory. `server` is `metrics` or `http`. Also returns the
    /// host and port of that server.
    pub(crate) fn start(program: &Path, data: &Path, server: &str) -> Result<(Self, String), String> {
        files::remove(data)?;
        Line::of(program, "new board --json --data").path(data).output(Path::new("."))?;
        // As a group of one hub, it also grants claims.
        let (id, here) =
            (Line::of(program, "init --data").path(data).output(Path::new("."))?, "/ip4/127.0.0.1/tcp/0");
        let words = format!(
            "serve --no-mdns --listen {here} --agree {here}/p2p/{} --{server} 127.0.0.1:0 --data",
            id.trim()
        );
        let child = Command::new(program).args(words.split(' ')).arg(data).stdout(Stdio::piped()).spawn();
        let mut node = Self(child.map_err(files::cannot("start", program))?);
        let lines = BufReader::new(node.0.stdout.take().expect("piped")).lines().map_while(Result::ok);
        let event = lines
            .filter_map(|line| serde_json::from_str::<Value>(&line).ok())
            .find(|it| it["event"] == server);
        let place = event.as_ref().and_then(|event| event["addr"].as_str()?.split('/').nth(2));
        Ok((node, place.ok_or(format!("the node does not say where --{server} listens"))?.to_owned()))
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
