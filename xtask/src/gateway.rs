//! Checks the HTTP gateway against its OpenAPI document with schemathesis, and measures it under load.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::command::Line;
use crate::node::Node;
use crate::{files, folders, setup, workspace};

/// Event streams that the load test opens.
const STREAMS: usize = 1000;

/// The step of CI, with the command that the tests have built.
pub(crate) fn run(top: &Path) -> Result<(), String> {
    check(top, &workspace::program(top, "rejoin")?)
}

/// `cargo xtask gateway`.
pub(crate) fn command(top: &Path, words: &[&str]) -> Result<(), String> {
    match words {
        [] => run(top),
        ["--load"] => {
            Line::parse("cargo build --locked --release --bin rejoin").run(top)?;
            load(top, &folders::target().join("release/rejoin"))
        }
        ["--load", program] => load(top, &top.join(program)),
        [program] => check(top, &top.join(program)),
        _ => Err("`gateway` takes --load and the path of a built `rejoin`".into()),
    }
}

/// Sends generated requests, valid and invalid, and compares the responses with the document that the hub serves.
fn check(top: &Path, program: &Path) -> Result<(), String> {
    let (schemathesis, hub) = (schemathesis(top)?, Hub::start(program)?);
    let line = Line::of(&schemathesis, "--config-file").path(top.join("xtask/gateway/schemathesis.toml"));
    let line = line.arguments(&["run", &format!("http://{}/v1/openapi.json", hub.address)]);
    // It keeps its own files in the current folder.
    line.setting("TOKEN", &hub.token).setting("no_proxy", "127.0.0.1").run(&hub.data)
}

/// Installs the pinned packages into the cache, unless they are there.
fn schemathesis(top: &Path) -> Result<PathBuf, String> {
    let (folder, pins) =
        (folders::target().join("tools/schemathesis"), top.join("xtask/gateway/requirements.txt"));
    let (installed, wanted) = (folder.join("requirements.txt"), files::read(&pins)?);
    if !files::holds(&installed, &wanted) {
        setup::system_package(top, "python3 -m ensurepip --version", "python3-venv")?;
        Line::parse("python3 -m venv --clear").path(&folder).run(top)?;
        Line::of(&folder.join("bin/pip"), "install --quiet --no-deps --requirement").path(&pins).run(top)?;
        files::write(&installed, wanted)?;
    }
    Ok(folder.join("bin/schemathesis"))
}

/// Measures awaited writes with wrk, and then the time and memory of event streams.
fn load(top: &Path, program: &Path) -> Result<(), String> {
    setup::system_package(top, "which wrk", "wrk")?;
    // A new hub, whose heap has no free memory that the streams could reuse.
    Hub::start(program)?.streams().map_err(|error| format!("the event streams failed: {error}"))?;
    let hub = Hub::start(program)?;
    for kind in ["put", "add", "get"] {
        let line = format!(
            "wrk -t1 -c64 -d10s --latency -s xtask/gateway/load.lua http://{} -- {kind}",
            hub.address
        );
        Line::parse(&line).setting("TOKEN", &hub.token).run(top)?;
    }
    Ok(())
}

/// A node with the space `board`, and an admin's token.
struct Hub {
    node: Node,
    data: PathBuf,
    address: String,
    token: String,
}

impl Hub {
    fn start(program: &Path) -> Result<Self, String> {
        let data = folders::target().join("gateway");
        let (node, address) = Node::start(program, &data, "http")?;
        let add = "access add check --all-spaces --claims= --may admin --rate 1000000 --streams 10000 --data";
        let token = Line::of(program, add).path(&data).output(&data)?.trim().to_owned();
        Ok(Self { node, data, address, token })
    }

    fn send(&self, line: &str, header: &str, body: &str) -> io::Result<BufReader<TcpStream>> {
        let (mut stream, token) = (TcpStream::connect(&self.address)?, &self.token);
        stream.set_read_timeout(Some(Duration::from_secs(10)))?;
        let request = format!(
            "{line} HTTP/1.1\r\nHost: hub\r\nAuthorization: Bearer {token}\r\n{header}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes())?;
        Ok(BufReader::new(stream))
    }

    fn resident_bytes(&self) -> io::Result<usize> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.node.id()))?;
        let kib = status
            .split_once("VmRSS:")
            .and_then(|(_, rest)| rest.split_whitespace().next()?.parse::<usize>().ok());
        Ok(kib.ok_or(io::ErrorKind::InvalidData)? * 1024)
    }

    /// Each time runs from before the write until this program has read it from the last stream.
    fn streams(&self) -> io::Result<()> {
        let open = || {
            let mut stream = self.send("GET /v1/spaces/board/feed", "Accept: text/event-stream", "")?;
            read_until(&mut stream, "data: ").map(|()| stream)
        };
        let mut streams = vec![open()?];
        let before = self.resident_bytes()?;
        (1..STREAMS).try_for_each(|_| open().map(|stream| streams.push(stream)))?;
        let mut times = Vec::new();
        for round in 0..20 {
            let (key, start) = (format!("round-{round}-"), Instant::now());
            read_until(
                &mut self.send(&format!("PUT /v1/spaces/board/maps/m/{key}"), "Content-Length: 1", "1")?,
                &key,
            )?;
            streams.iter_mut().try_for_each(|stream| read_until(stream, &key))?;
            times.push(start.elapsed());
            std::thread::park_timeout(Duration::from_millis(100));
        }
        times.sort();
        let each = self.resident_bytes()?.saturating_sub(before) / (STREAMS - 1);
        println!(
            "{STREAMS} event streams, {each} bytes each: a write reaches all in {:?} (median), {:?} (worst)",
            times[10], times[19]
        );
        Ok(())
    }
}

fn read_until(stream: &mut BufReader<TcpStream>, words: &str) -> io::Result<()> {
    let found = stream.lines().find(|line| line.as_ref().map_or(true, |line| line.contains(words)));
    found.ok_or(io::ErrorKind::UnexpectedEof)?.map(drop)
}
