//! Runs the command in a temporary data directory. Every wait has a timeout.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

/// Longer than any command takes, even on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
/// The time between two polls.
const PAUSE: Duration = Duration::from_millis(20);
/// The most unread output lines of a process.
const LINES: usize = 10_000;

/// A data directory.
pub(crate) struct Home {
    folder: TempDir,
    data: PathBuf,
}

/// The exit code and the output of a command.
#[derive(Debug)]
pub(crate) struct Said {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Home {
    /// A directory that does not exist yet.
    pub(crate) fn empty() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let data = folder.path().join("data");
        Self { folder, data }
    }

    /// A data directory with one space.
    pub(crate) fn with_space(name: &str) -> Self {
        let home = Self::empty();
        home.json(&["new", name]);
        home
    }

    /// The directory around the data directory, for other files.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn data(&self) -> &Path {
        &self.data
    }

    /// Uses another path as the data directory.
    pub(crate) fn at(mut self, data: PathBuf) -> Self {
        self.data = data;
        self
    }

    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = rejoin();
        command.arg("--data").arg(&self.data).args(arguments);
        command
    }

    pub(crate) fn run(&self, arguments: &[&str]) -> Said {
        said(self.command(arguments))
    }

    pub(crate) fn run_with(&self, arguments: &[&str], input: &[u8]) -> Said {
        said_with(self.command(arguments), input)
    }

    /// Runs a command that has to succeed, as JSON.
    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        self.run(&[&["--json"], arguments].concat()).json()
    }

    /// Runs a command line whose words hold no spaces.
    pub(crate) fn line(&self, line: &str) -> Said {
        self.piped(line, "")
    }

    /// The same with standard input. Paths are relative to [`Self::folder`].
    pub(crate) fn piped(&self, line: &str, input: impl AsRef<[u8]>) -> Said {
        let mut command = self.command(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(self.folder());
        said_with(command, input.as_ref())
    }

    /// The JSON of such a command line, which has to succeed.
    #[track_caller]
    pub(crate) fn ask(&self, line: &str) -> Value {
        self.line(&format!("--json {line}")).json()
    }

    /// Runs a command that must fail with this code and one line of text.
    pub(crate) fn refused(&self, arguments: &[&str], code: i32, words: &str) -> String {
        self.run(arguments).refused(code, words)
    }

    /// The store of the only space. A running node may have a write-ahead log next to it.
    pub(crate) fn file(&self) -> PathBuf {
        let mut files = self.files();
        files.retain(|file| file.extension().is_none_or(|end| end != "wal"));
        assert_eq!(files.len(), 1, "{files:?}");
        files.remove(0)
    }

    pub(crate) fn files(&self) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.data.join("spaces")).expect("made by the first command");
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
        files.sort();
        files
    }

    /// Starts `serve` on a free port of loopback, and waits until it listens.
    pub(crate) fn serve(&self, more: &[&str]) -> Serving {
        self.serve_in(&[], more)
    }

    /// The same with environment variables.
    pub(crate) fn serve_in(&self, settings: &[(&str, &str)], more: &[&str]) -> Serving {
        let all = [&["serve", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"], more].concat();
        let mut command = self.command(&all);
        command.envs(settings.iter().copied());
        let process = Process::start(command);
        let Some(line) = process.line() else { panic!("serve does not listen: {:?}", process.finish()) };
        let event: Value = serde_json::from_str(&line).expect("an event");
        assert_eq!(event["event"], "listening", "{event}");
        let address = event["addr"].as_str().expect("an address").to_owned();
        // The socket opens just after the network; until it answers, a command waits for the lock.
        self.json(&["status"]);
        Serving { process, address, event }
    }
}

impl Said {
    fn new(output: &Output) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let said = Self {
            // Killed by a signal: no code.
            code: output.status.code().unwrap_or(-1),
            out: text(&output.stdout),
            err: text(&output.stderr),
        };
        assert!(!said.err.contains("panicked"), "{said:?}");
        said
    }

    /// Asserts success and an empty standard error, apart from the note that every ticket gets without a running node.
    /// Returns standard output.
    #[track_caller]
    pub(crate) fn fine(self) -> String {
        assert!(self.code == 0 && self.err.lines().all(|line| line.contains("names no address")), "{self:?}");
        self.out
    }

    #[track_caller]
    pub(crate) fn json(self) -> Value {
        let out = self.fine();
        assert_eq!(out.lines().count(), 1, "JSON is one value on one line: {out}");
        serde_json::from_str(&out).expect("JSON")
    }

    /// Asserts success and these words on standard error. Returns standard output.
    #[track_caller]
    pub(crate) fn noted(self, words: &str) -> String {
        assert!(self.code == 0 && self.err.contains(words), "`{words}` is not in: {self:?}");
        self.out
    }

    /// Asserts this exit code and one error line with these words. Returns that line.
    #[track_caller]
    pub(crate) fn refused(self, code: i32, words: &str) -> String {
        assert_eq!(self.code, code, "{self:?}");
        assert_eq!(self.out, "", "an error is no data");
        assert!(self.err.starts_with("rejoin: ") && self.err.lines().count() == 1, "one line: {}", self.err);
        assert!(self.err.contains(words), "`{words}` is not in: {}", self.err);
        self.err
    }
}

/// The command's file. `REJOIN_PROGRAM` names another one, such as a release build to measure.
pub(crate) fn program() -> PathBuf {
    std::env::var_os("REJOIN_PROGRAM").map_or_else(|| env!("CARGO_BIN_EXE_rejoin").into(), PathBuf::from)
}

/// The command, without the environment variables that would change its behaviour.
pub(crate) fn rejoin() -> Command {
    let mut command = Command::new(program());
    let otel =
        std::env::vars_os().map(|(name, _)| name).filter(|name| name.to_string_lossy().starts_with("OTEL_"));
    let own = [
        "REJOIN_DATA",
        "REJOIN_LOG",
        "REJOIN_LOG_BYTES",
        "REJOIN_PASSPHRASE",
        "REJOIN_PASSPHRASE_COMMAND",
        "XDG_DATA_HOME",
    ];
    for name in otel.chain(own.map(Into::into)) {
        command.env_remove(name);
    }
    // The device name, which must be the same on every machine.
    command.env("HOSTNAME", "here");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

pub(crate) fn said(command: Command) -> Said {
    Process::start(command).finish()
}

pub(crate) fn said_with(mut command: Command, input: &[u8]) -> Said {
    let mut child = command.stdin(Stdio::piped()).spawn().expect("the binary runs");
    let (mut stdin, input) = (child.stdin.take().expect("piped"), input.to_owned());
    // The command may exit without reading its input.
    thread::spawn(move || drop(stdin.write_all(&input)));
    Process::of(child).finish()
}

/// A running command, which is killed when dropped.
pub(crate) struct Process {
    child: Child,
    lines: Receiver<String>,
    err: Receiver<String>,
}

impl Process {
    pub(crate) fn start(mut command: Command) -> Self {
        Self::of(command.spawn().expect("the binary runs"))
    }

    fn of(mut child: Child) -> Self {
        let (say, lines) = sync_channel(LINES);
        let stdout = child.stdout.take().expect("piped");
        thread::spawn(move || {
            let mut reader = BufReader::new(stdout);
            let mut line = String::new();
            while reader.read_line(&mut line).is_ok_and(|count| count > 0)
                && say.send(line.split_off(0)).is_ok()
            {}
        });
        let (say_err, err) = sync_channel(1);
        // A test may have sent it to a file.
        let stderr = child.stderr.take();
        thread::spawn(move || {
            let mut bytes = Vec::new();
            // After a read error, the test's assertion on the text fails.
            let _ = stderr.map(|mut stderr| stderr.read_to_end(&mut bytes));
            let _ = say_err.send(String::from_utf8_lossy(&bytes).into_owned());
        });
        Self { child, lines, err }
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// The next line of standard output; `None` at its end or after a timeout.
    pub(crate) fn line(&self) -> Option<String> {
        self.lines.recv_timeout(PATIENCE).ok()
    }

    pub(crate) fn line_within(&self, time: Duration) -> Option<String> {
        self.lines.recv_timeout(time).ok()
    }

    /// Waits for the process to exit, and returns its unread output.
    pub(crate) fn finish(mut self) -> Said {
        let mut status = None;
        wait_for("the command to end", || {
            status = self.child.try_wait().expect("it is ours");
            status.is_some()
        });
        let out: String = std::iter::from_fn(|| self.lines.recv_timeout(PATIENCE).ok()).collect();
        let err = self.err.recv_timeout(PATIENCE).unwrap_or_default();
        let status = status.expect("it has ended");
        Said::new(&Output { status, stdout: out.into_bytes(), stderr: err.into_bytes() })
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.try_wait().expect("it is ours").is_some()
    }

    /// SIGKILL.
    pub(crate) fn kill(mut self) {
        self.child.kill().expect("it ran");
        self.child.wait().expect("it ends");
    }

    pub(crate) fn signal(&self, name: &str) {
        signal(self.id(), name);
    }

    fn stop(self) -> Said {
        self.signal("TERM");
        self.finish()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A shell has `kill` built in, so nothing has to be installed for it.
pub(crate) fn signal(id: u32, name: &str) {
    let sent = Command::new("sh").args(["-c", &format!("kill -{name} {id}")]).status().expect("a shell");
    assert!(sent.success(), "it still runs");
}

/// A running `serve`.
pub(crate) struct Serving {
    pub(crate) process: Process,
    /// Its listen address, with its peer id.
    pub(crate) address: String,
    /// The event that reported the address.
    pub(crate) event: Value,
}

impl Serving {
    /// Sends SIGTERM, and asserts a clean exit.
    pub(crate) fn stop(self) {
        let said = self.process.stop();
        assert!(said.code == 0 && said.err.is_empty(), "{said:?}");
    }

    pub(crate) fn port(&self) -> u16 {
        let mut parts = self.address.split('/').skip_while(|part| *part != "tcp");
        parts.nth(1).and_then(|port| port.parse().ok()).expect("a port")
    }
}

/// Two devices in the space `board`. `ada` created it and serves; `bo` syncs only when told to.
pub(crate) struct Pair {
    pub(crate) serving: Serving,
    pub(crate) ada: Home,
    pub(crate) bo: Home,
}

impl Pair {
    pub(crate) fn open() -> Self {
        Self::with("new board")
    }

    /// Their names as members are `here` and `bo`.
    pub(crate) fn closed() -> Self {
        Self::with("new board --closed")
    }

    fn with(new: &str) -> Self {
        let (ada, bo) = (Home::empty(), Home::empty());
        let serving = ada.serve(&[]);
        let ticket = ada.line(new).fine();
        let mut join = bo.command(&["join", "--within", "60", "Here:", &ticket[..40], &ticket[40..], "."]);
        join.env("HOSTNAME", "bo");
        said(join).fine();
        Self { serving, ada, bo }
    }

    pub(crate) fn meet(&self) -> Said {
        self.bo.run(&["sync", "board", &self.serving.address])
    }
}

/// The lines of a batch that deletes keys of [`rows`] from the map `m`.
pub(crate) fn deletions(keys: std::ops::Range<usize>) -> String {
    keys.map(|n| format!("{{\"map\":\"m\",\"rm\":\"k{n:06}\"}}\n")).collect()
}

/// Polls until the condition holds.
#[track_caller]
pub(crate) fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < deadline, "waited {} s for {what}", PATIENCE.as_secs());
        thread::park_timeout(PAUSE);
    }
}

/// JSON lines for an import: keys from a range, and values of a length.
pub(crate) fn rows(keys: std::ops::Range<usize>, length: usize) -> String {
    let row = |n| format!("{{\"key\":\"k{n:06}\",\"value\":\"{n:0>length$}\"}}\n");
    keys.map(row).collect()
}

/// A deterministic random number generator.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    /// Xorshift.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % bound as u64).expect("below a usize")
    }

    pub(crate) fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| u8::try_from(self.below(256)).expect("below 256")).collect()
    }
}
