//! The command's end of the socket.

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncSeekExt, AsyncWrite, BufReader};
use tokio::time::timeout;

use super::protocol::{Line, Question, REQUEST_BYTES, write};
use super::system::connect;
use crate::answer::{Said, Show};
use crate::arguments::Command;
use crate::failure::Failure;
use crate::request::Request;

/// How long a node may take to answer a greeting.
const PATIENCE: Duration = Duration::from_secs(5);

/// Whether a node runs on a data directory.
pub(crate) async fn answers(data: &Path) -> bool {
    connect(data).await.is_some()
}

/// Asks the node that runs on a data directory; `None` when none does.
pub(crate) async fn ask(
    data: &Path,
    request: &Request,
    show: &mut Show<'_>,
) -> Result<Option<ExitCode>, Failure> {
    let Some((stream, process)) = connect(data).await else { return Ok(None) };
    let (from_node, mut to_node) = tokio::io::split(stream);
    let mut from_node = BufReader::new(from_node);
    let streams = timeout(PATIENCE, greet(&mut from_node, &mut to_node)).await;
    if streams.is_err() {
        let process = process.map(|process| format!(", process {process},")).unwrap_or_default();
        return Err(Failure::other(format!(
            "the node on this data directory{process} does not answer; nothing was done: restart it, or resume it if it is \
             suspended"
        )));
    }
    if streams == Ok(false) && !answers(data).await {
        // The node has just stopped, and has not seen the request.
        return Ok(None);
    }
    if streams == Ok(false) && request.input.is_some() && matches!(request.arguments.command, Command::Doc(_))
    {
        // It would store the `-` as the text.
        return Err(Failure::other(
            "the running node is too old to read a text from standard input: restart it".into(),
        ));
    }
    let gone = |error: io::Error| {
        Failure::other(format!(
            "lost the connection to the running node: {error}; check whether the change was saved"
        ))
    };
    match send(request, streams == Ok(true), &mut to_node).await {
        // A node that refuses the input stops reading, and its answer has the cause.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
        sent => sent
            .map_err(|error| Failure::other(format!("cannot pass the input to the running node: {error}")))?,
    }
    let mut lines = from_node.lines();
    while let Some(line) = lines.next_line().await.map_err(gone)? {
        let line: Line = serde_json::from_str(&line).map_err(|error| {
            Failure::other(format!("the running node has another version ({error}): restart it"))
        })?;
        let others =
            [line.progress.map(Said::Progress), line.note.map(Said::Note), line.part.map(Said::Part)];
        let is_heard =
            others.into_iter().flatten().chain(line.out.into_iter().map(Said::Value)).all(&mut *show);
        match (line.exit, line.error) {
            (Some(code), Some(words)) => return Err(Failure { code, words }),
            (Some(code), None) => return Ok(Some(ExitCode::from(code))),
            (None, _) if !is_heard => return Ok(Some(ExitCode::SUCCESS)),
            (None, _) => {}
        }
    }
    Err(gone(io::ErrorKind::UnexpectedEof.into()))
}

/// Sends an empty request, because a stopped node accepts a request and never answers. Returns whether the node streams.
async fn greet(from_node: &mut (impl AsyncBufRead + Unpin), to_node: &mut (impl AsyncWrite + Unpin)) -> bool {
    let mut line = String::new();
    // The caller checks whether the node has gone.
    if write(to_node, &Question { stream: true, ..Question::default() }).await.is_ok() {
        let _ = from_node.read_line(&mut line).await;
    }
    serde_json::from_str(&line).is_ok_and(|line: Line| line.stream)
}

async fn send(request: &Request, stream: bool, to_node: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
    let mut question =
        Question { args: request.words.clone(), input: request.input.clone(), stream, file: None };
    let Some(file) = &request.file else { return write(to_node, &question).await };
    let (bytes, mut file) = (file.metadata()?.len(), tokio::fs::File::from_std(file.try_clone()?));
    file.rewind().await?;
    if !stream {
        file.take(REQUEST_BYTES).read_to_string(question.input.insert(String::new())).await?;
        return write(to_node, &question).await;
    }
    write(to_node, &Question { file: Some(bytes), ..question }).await?;
    let sent =
        tokio::io::copy_buf(&mut BufReader::with_capacity(256 * 1024, file.take(bytes)), to_node).await?;
    if sent == bytes { Ok(()) } else { Err(io::Error::other("the file shrank while it was read")) }
}
