//! The node's end of the socket.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use rejoin::Node;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncSeekExt, AsyncWriteExt, BufReader, ReadHalf, WriteHalf};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinSet, block_in_place};

use super::NAME;
use super::protocol::{Line, Question, REQUEST_BYTES, write};
use super::system::{Accepted, Listener};
use crate::answer::{Answer, Joiner, Part, Said};
use crate::commands;
use crate::failure::{Failure, talk};
use crate::input::Mistake;
use crate::request::Request;

/// Lines that wait for a slow client. Beyond them the command waits too.
const LINES: usize = 4;
/// How long a part of an answer waits for the client, before the rest goes to a file.
const STALL: Duration = Duration::from_secs(5);
/// How long a stopping node waits for the commands that have begun.
const GRACE: Duration = Duration::from_secs(5);

type FromClient = BufReader<ReadHalf<Accepted>>;

/// The listening socket. Dropping it removes the file.
pub(crate) struct Socket {
    listener: Listener,
    place: PathBuf,
    /// Has a receiver for each client that is owed an answer.
    owed: watch::Sender<()>,
}

impl Socket {
    /// Opens the socket. The caller holds the lock of the data directory, so an old socket is unused.
    pub(crate) fn open(data: &Path) -> Result<Self, Failure> {
        let place = data.join(NAME);
        let cannot = |error| Failure::other(format!("cannot open the socket {}: {error}", place.display()));
        match std::fs::remove_file(&place) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(cannot(error)),
            _ => {}
        }
        Ok(Self { listener: Listener::open(data).map_err(cannot)?, place, owed: watch::Sender::new(()) })
    }

    /// Answers clients until it is cancelled.
    pub(crate) async fn serve(&mut self, node: &Node) {
        loop {
            match self.listener.accept().await {
                Ok(stream) => {
                    let (node, owed, claim) = (node.clone(), self.owed.clone(), self.owed.subscribe());
                    tokio::spawn(async move { converse(&node, stream, &owed, Some(claim)).await });
                }
                Err(error) => {
                    talk(&format!("cannot accept a command on the socket: {error}"));
                    tokio::time::sleep(Duration::from_millis(200)).await;
                }
            }
        }
    }

    /// Stops listening, and lets the commands that have begun finish, except endless ones.
    ///
    /// A client's first command begins when it connects.
    pub(crate) async fn close(self) {
        let owed = self.owed.clone();
        drop(self);
        let _ = tokio::time::timeout(GRACE, owed.closed()).await;
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        // A missing file is fine.
        let _ = std::fs::remove_file(&self.place);
    }
}

async fn converse(
    node: &Node,
    stream: Accepted,
    owed: &watch::Sender<()>,
    mut claim: Option<watch::Receiver<()>>,
) -> io::Result<()> {
    let (from_client, mut to_client) = tokio::io::split(stream);
    let mut from_client = BufReader::new(from_client);
    while !from_client.fill_buf().await?.is_empty() {
        claim.get_or_insert_with(|| owed.subscribe());
        let (Question { args, input, stream, .. }, file) = match question(&mut from_client).await {
            Ok(question) => question,
            Err(failure) => return write(&mut to_client, &last(Err(failure))).await,
        };
        let is_greeting = args.is_empty();
        let line = match Request::parse(args, input) {
            Ok(request) => {
                claim.take_if(|_| request.arguments.command.is_long());
                relay(node, Request { file, ..request }, stream, (&mut from_client, &mut to_client)).await?
            }
            Err(failure) => last(Err(failure)),
        };
        write(&mut to_client, &Line { stream, ..line }).await?;
        // The real request follows a greeting at once.
        claim.take_if(|_| !is_greeting);
    }
    Ok(())
}

fn last(outcome: Result<u8, Failure>) -> Line {
    let (code, error) =
        outcome.map_or_else(|failure| (failure.code, Some(failure.words)), |code| (code, None));
    Line { exit: Some(code), error, ..Line::default() }
}

async fn question(from: &mut FromClient) -> Result<(Question, Option<File>), Failure> {
    let mut line = Vec::new();
    from.take(REQUEST_BYTES).read_until(b'\n', &mut line).await.map_err(Mistake::from)?;
    let question: Question = serde_json::from_slice(&line)
        .map_err(|error| Failure::usage(format!("the request is not one line of JSON: {error}")))?;
    let Some(bytes) = question.file else { return Ok((question, None)) };
    Ok((question, Some(receive(from, bytes).await.map_err(Mistake::from)?)))
}

async fn receive(from: &mut FromClient, bytes: u64) -> io::Result<File> {
    let (mut file, mut from, mut buffer) = (tempfile::tempfile()?, from.take(bytes), vec![0; 64 * 1024]);
    while from.limit() > 0 {
        match from.read(&mut buffer).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => file.write_all(&buffer[..count])?,
        }
    }
    Ok(file)
}

/// Runs a command as a task of its own, sends its lines and returns the last. The task ends when the client goes away.
async fn relay(
    node: &Node,
    request: Request,
    stream: bool,
    (from_client, to_client): (&mut FromClient, &mut WriteHalf<Accepted>),
) -> io::Result<Line> {
    // A script gets the answer in the line of the exit code, and may close its side after the request.
    let mut out = Vec::new();
    let is_endless = request.arguments.command.is_long();
    let is_live = stream || is_endless;
    let ((sender, mut lines), mut task) = (mpsc::channel(LINES), JoinSet::new());
    task.spawn(answer(node.clone(), request, stream, sender));
    loop {
        tokio::select! {
            biased;
            line = lines.recv() => match line {
                Some(line) if line.part.is_some() && !is_endless => {
                    if let Err(failure) = send_part(node, &line, &mut lines, to_client).await? {
                        return Ok(last(Err(failure)));
                    }
                }
                Some(line) if is_live || line.progress.is_some() => write(to_client, &line).await?,
                Some(line) => out.extend(line.out),
                None => return Ok(Line { out, ..last(task.join_next().await.expect("it was spawned")?) }),
            },
            more = from_client.fill_buf(), if is_live && from_client.buffer().is_empty() => if more?.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            },
        }
    }
}

/// Sends a part of a long answer. If the client stops reading, it saves all further lines in a file and sends them later.
///
/// That ends the command's snapshot. While one exists, each write makes the store's file longer.
async fn send_part(
    node: &Node,
    line: &Line,
    rest: &mut mpsc::Receiver<Line>,
    to_client: &mut WriteHalf<Accepted>,
) -> io::Result<Result<(), Failure>> {
    let saved = {
        let mut sending = pin!(write(to_client, line));
        if let Ok(sent) = tokio::time::timeout(STALL, &mut sending).await {
            return sent.map(Ok);
        }
        let saving = async {
            let saved = save(node, rest).await;
            rest.close();
            Ok(saved)
        };
        tokio::try_join!(sending, saving)?.1
    };
    match saved {
        Ok(mut file) => tokio::io::copy(&mut file, to_client).await.map(|_| Ok(())),
        Err(error) => Ok(Err(Failure::other(format!(
            "the answer is incomplete, because the node cannot keep it for a slow reader: {error}; redirect it to a file"
        )))),
    }
}

/// Collects lines in a file without a name.
async fn save(node: &Node, lines: &mut mpsc::Receiver<Line>) -> io::Result<tokio::fs::File> {
    let mut file =
        tokio::fs::File::from_std(node.directory().map_or_else(tempfile::tempfile, tempfile::tempfile_in)?);
    while let Some(line) = lines.recv().await {
        write(&mut file, &line).await?;
    }
    file.flush().await?;
    file.rewind().await?;
    Ok(file)
}

async fn answer(
    node: Node,
    request: Request,
    stream: bool,
    lines: mpsc::Sender<Line>,
) -> Result<u8, Failure> {
    let (mut joiner, mut whole) = (Joiner::default(), String::new());
    let mut show = |said| {
        let mut line = Line::default();
        match said {
            Said::Value(value) => line.out.push(value),
            Said::Note(words) => line.note = Some(words),
            Said::Progress(now) => line.progress = Some(now),
            Said::Part(part) if stream => line.part = Some(part),
            Said::Part(Part::End) => {
                let text = std::mem::take(&mut whole) + &joiner.text(Part::End);
                line.out.push(serde_json::from_str(&text).expect("parts make one value"));
            }
            Said::Part(part) => {
                whole += &joiner.text(part);
                return true;
            }
        }
        match lines.try_send(line) {
            Err(TrySendError::Full(line)) if line.progress.is_none() => {
                block_in_place(|| lines.blocking_send(line).is_ok())
            }
            _ => !lines.is_closed(),
        }
    };
    let mut answer = Answer::new(&mut show);
    commands::run(&node, &request, &mut answer).await?;
    Ok(answer.exit())
}
