//! Commands through a running node: a Unix socket in its data directory, readable by its owner only.
//!
//! One request a line: `{"args": [words of the command line], "input": text or null}`; `--json` and `--data` among the
//! words mean nothing here. The answer is one or more lines `{"out": [values], "exit": code or null, "error": text or
//! null}`; the one with an exit code is the last. A line with `progress` says how far a long command has come. A connection may carry any number of requests, one after the other;
//! one that makes no sense ends it.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use rejoin::Node;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio::time::timeout;

use crate::arguments::Command;
use crate::commands::{self, Answer, Progress, Request, Said, Show};
use crate::failure::{Failure, talk};

/// Longest request: an import of a few hundred thousand rows.
const REQUEST_BYTES: u64 = 256 * 1024 * 1024;
/// How long a node may take to say that it is there.
const PATIENCE: Duration = Duration::from_secs(5);
/// Longest path of a socket that every system takes.
const PATH_BYTES: usize = 100;
/// Values that wait for a slow reader. Beyond it a `watch` misses some; any other command has the rest in its last line.
const VALUES: usize = 1024;

#[derive(Serialize, Deserialize)]
struct Question {
    args: Vec<String>,
    #[serde(default)]
    input: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Line {
    #[serde(default)]
    out: Vec<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    progress: Option<Progress>,
    exit: Option<u8>,
    error: Option<String>,
}

impl Line {
    fn of(said: Said) -> Self {
        let (out, progress) = match said {
            Said::Value(value) => (vec![value], None),
            Said::Progress(now) => (Vec::new(), Some(now)),
        };
        Self { out, progress, exit: None, error: None }
    }

    fn last(exit: u8, error: Option<String>) -> Self {
        Self { out: Vec::new(), progress: None, exit: Some(exit), error }
    }
}

/// The name of the socket of a data directory.
const NAME: &str = "rejoin.sock";

/// A path to a data directory that is short enough for the name of a socket behind it, for as long as this is held.
struct Way {
    path: PathBuf,
    /// Where a link leads there from, if the directory has a long name. Nobody else may enter.
    _folder: Option<TempDir>,
}

impl Way {
    fn to(data: &Path) -> io::Result<Self> {
        if data.as_os_str().len() + 1 + NAME.len() <= PATH_BYTES {
            return Ok(Self { path: data.to_owned(), _folder: None });
        }
        let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir()?;
        let path = folder.path().join("data");
        std::os::unix::fs::symlink(std::fs::canonicalize(data)?, &path)?;
        Ok(Self { path, _folder: Some(folder) })
    }

    fn socket(&self) -> PathBuf {
        self.path.join(NAME)
    }
}

/// Whether a node runs on a data directory.
pub(crate) async fn answers(data: &Path) -> bool {
    connect(data).await.is_some()
}

/// The node that runs on a data directory. Where others may write there too, anybody could listen under the name, so the owner of
/// the socket has to be that of the directory.
async fn connect(data: &Path) -> Option<UnixStream> {
    let owner = |path: &Path| std::fs::metadata(path).map(|facts| facts.uid()).ok();
    if owner(&data.join(NAME))? != owner(data)? {
        return None;
    }
    let way = Way::to(data).ok()?;
    UnixStream::connect(way.socket()).await.ok()
}

/// Whether somebody is the owner of this process, or may do everything anyway.
fn may_ask(stream: &UnixStream) -> bool {
    let own = rustix::process::geteuid().as_raw();
    stream.peer_cred().is_ok_and(|asker| [own, 0].contains(&asker.uid()))
}

/// Asks the node that runs on a data directory; `None` when none does.
pub(crate) async fn ask(
    data: &Path,
    request: &Request,
    show: &mut Show<'_>,
) -> Result<Option<ExitCode>, Failure> {
    let Some(stream) = connect(data).await else { return Ok(None) };
    let process = stream.peer_cred().ok().and_then(|node| node.pid());
    let (from_node, mut to_node) = stream.into_split();
    let mut from_node = BufReader::new(from_node);
    let hears = timeout(PATIENCE, greet(&mut from_node, &mut to_node)).await;
    if hears.is_err() {
        let process = process.map(|process| format!(", process {process},")).unwrap_or_default();
        return Err(Failure::other(format!(
            "a node runs on this data directory{process} and does not answer: end it, or let it go on if it was stopped; \
             nothing was done"
        )));
    }
    let question = Question { args: request.words.clone(), input: request.input.clone() };
    let mut question = serde_json::to_string(&question).expect("text is JSON");
    question.push('\n');
    if question.len() as u64 > REQUEST_BYTES {
        let most = REQUEST_BYTES / 1024 / 1024;
        return Err(Failure::other(format!(
            "a running node takes at most {most} MiB at once: split the input; nothing was written"
        )));
    }
    let gone = |error: io::Error| {
        Failure::other(format!("the running node went away: {error}; the change may or may not be there"))
    };
    to_node.write_all(question.as_bytes()).await.map_err(gone)?;
    let mut lines = from_node.lines();
    while let Some(line) = lines.next_line().await.map_err(gone)? {
        let line: Line = serde_json::from_str(&line)
            .map_err(|error| Failure::other(format!("the running node is of another version: {error}")))?;
        let progress = line.progress.into_iter().map(Said::Progress);
        let is_heard = progress.chain(line.out.into_iter().map(Said::Value)).all(&mut *show);
        match (line.exit, line.error) {
            (Some(code), Some(words)) => return Err(Failure { code, words }),
            (Some(code), None) => return Ok(Some(ExitCode::from(code))),
            (None, _) if !is_heard => return Ok(Some(ExitCode::SUCCESS)),
            (None, _) => {}
        }
    }
    Err(gone(io::ErrorKind::UnexpectedEof.into()))
}

/// Asks for nothing and hears that it is nothing: a node that was stopped takes what is sent and never looks at it.
async fn greet(from_node: &mut (impl AsyncBufRead + Unpin), to_node: &mut (impl AsyncWriteExt + Unpin)) {
    let nothing = serde_json::to_string(&Question { args: Vec::new(), input: None }).expect("text is JSON");
    // Whoever has gone away is told of by the question itself.
    if to_node.write_all(format!("{nothing}\n").as_bytes()).await.is_ok() {
        let _ = from_node.read_line(&mut String::new()).await;
    }
}

/// A node's end; the file goes when this is dropped.
pub(crate) struct Socket {
    listener: UnixListener,
    place: PathBuf,
}

impl Socket {
    /// Opens the socket. Whoever holds the lock of the data directory owns it, so an old one is in nobody's way.
    pub(crate) fn open(data: &Path) -> Result<Self, Failure> {
        let place = data.join(NAME);
        let cannot = |error| Failure::other(format!("cannot open the socket {}: {error}", place.display()));
        match std::fs::remove_file(&place) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(cannot(error)),
            _ => {}
        }
        let way = Way::to(data).map_err(cannot)?;
        let listener = UnixListener::bind(way.socket()).map_err(cannot)?;
        // Until then others may get in, and are turned away.
        std::fs::set_permissions(&place, Permissions::from_mode(0o600)).map_err(cannot)?;
        Ok(Self { listener, place })
    }

    /// Answers whoever asks, for ever.
    pub(crate) async fn serve(&self, node: &Node) {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) if !may_ask(&stream) => drop(stream),
                Ok((stream, _)) => {
                    let node = node.clone();
                    tokio::spawn(async move { converse(&node, stream).await });
                }
                Err(error) => {
                    talk(&format!("the socket does not answer: {error}"));
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
        }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // Gone already is what was wanted.
        let _ = std::fs::remove_file(&self.place);
    }
}

async fn converse(node: &Node, stream: UnixStream) {
    let (from_asker, mut to_asker) = stream.into_split();
    let mut from_asker = BufReader::new(from_asker);
    while let Ok(Some(question)) = question(&mut from_asker).await {
        let question = match question {
            Ok(question) => question,
            Err(Failure { code, words }) => {
                // Whoever sends that may not listen either.
                let _ = write(&mut to_asker, &Line::last(code, Some(words))).await;
                return;
            }
        };
        let (values, mut said) = mpsc::channel::<Said>(VALUES);
        let answering = answer(node, question, values);
        tokio::pin!(answering);
        let last = loop {
            // Whoever asks and goes away ends a `watch`.
            let send = tokio::select! {
                biased;
                Some(said) = said.recv() => Line::of(said),
                line = &mut answering => break line,
                more = from_asker.fill_buf(), if from_asker.buffer().is_empty() => match more {
                    // The next question, early; it waits for its turn.
                    Ok([_, ..]) => continue,
                    Ok([]) | Err(_) => return,
                },
            };
            if write(&mut to_asker, &send).await.is_err() {
                return;
            }
        };
        let waiting = std::iter::from_fn(|| said.try_recv().ok()).filter_map(|said| match said {
            Said::Value(value) => Some(value),
            Said::Progress(_) => None,
        });
        let last = Line { out: waiting.chain(last.out).collect(), ..last };
        if write(&mut to_asker, &last).await.is_err() {
            return;
        }
    }
}

async fn question<R: AsyncBufRead + Unpin>(from: &mut R) -> io::Result<Option<Result<Question, Failure>>> {
    let mut line = Vec::new();
    if from.take(REQUEST_BYTES).read_until(b'\n', &mut line).await? == 0 {
        return Ok(None);
    }
    let question = serde_json::from_slice(&line);
    Ok(Some(
        question.map_err(|error| Failure::usage(format!("this is no request of one line of JSON: {error}"))),
    ))
}

async fn answer(node: &Node, Question { args, input }: Question, values: mpsc::Sender<Said>) -> Line {
    let request = match Request::parse(args, input) {
        Ok(request) => request,
        Err(failure) => return Line::last(failure.code, Some(failure.words)),
    };
    // It has no end, and says how much was missed.
    let may_miss = matches!(request.arguments.command, Command::Watch { .. });
    let (mut missed, mut late) = (0_u64, Vec::new());
    let mut show = |said| {
        let is_busy = !late.is_empty() || values.capacity() <= values.max_capacity() / 2;
        match said {
            Said::Progress(_) if is_busy => {}
            Said::Value(value) if !late.is_empty() => late.push(value),
            said => match values.try_send(said) {
                Err(TrySendError::Full(Said::Value(_))) if may_miss => missed += 1,
                // Nothing is sent on while a command works without a pause.
                Err(TrySendError::Full(Said::Value(value))) => late.push(value),
                _ => {}
            },
        }
        !values.is_closed()
    };
    let mut answer = Answer::new(&mut show);
    let outcome = commands::run(node, &request, &mut answer).await;
    let code = answer.exit();
    let last = match outcome {
        Ok(()) => Line::last(code, None),
        Err(failure) => Line::last(failure.code, Some(failure.words)),
    };
    if missed > 0 {
        late.push(serde_json::json!({ "missed": missed }));
    }
    Line { out: late, ..last }
}

async fn write<W: AsyncWriteExt + Unpin>(to: &mut W, line: &Line) -> io::Result<()> {
    let mut text = serde_json::to_string(line).map_err(io::Error::other)?;
    text.push('\n');
    to.write_all(text.as_bytes()).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Found by reading: what a command said beyond the first thousand values was lost, and it ended as if all was well.
    #[tokio::test]
    async fn only_a_watch_misses_what_finds_no_room() {
        let node = Node::memory_builder().offline(true).open().await.expect("opens");
        node.create("board").await.expect("created");
        let words = |line: &str| line.split(' ').map(str::to_owned).collect();
        let (values, mut said) = mpsc::channel(1);
        let question = Question { args: words("counter add board/n 5 --token"), input: None };
        let last = answer(&node, question, values).await;
        assert!(matches!(said.try_recv(), Ok(Said::Value(value)) if value == json!({ "value": 5 })));
        assert!(last.out.len() == 1 && last.out[0]["token"].is_string(), "{:?}", last.out);
        assert_eq!((last.exit, last.error), (Some(0), None));
    }
}
