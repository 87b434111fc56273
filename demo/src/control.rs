//! Sends commands to a running node through the socket in its data directory. One connection carries many commands,
//! because a process per edit would be too slow.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, ReadHalf, WriteHalf};
#[cfg(unix)]
use tokio::net::UnixStream as Stream;
#[cfg(windows)]
use tokio::net::windows::named_pipe::{ClientOptions, NamedPipeClient as Stream};
use tokio::time::{Instant, sleep, timeout};

/// How long a running node may take to answer.
const ANSWER_TIME: Duration = Duration::from_secs(30);
/// How long a node that was started may take to open its socket.
const OPEN_TIME: Duration = Duration::from_secs(15);

async fn open(socket: &Path) -> std::io::Result<Stream> {
    #[cfg(unix)]
    return Stream::connect(socket).await;
    // The file holds the name of a pipe.
    #[cfg(windows)]
    return ClientOptions::new().open(tokio::fs::read_to_string(socket).await?);
}

/// A connection to a node.
pub(crate) struct Control {
    from_node: BufReader<ReadHalf<Stream>>,
    to_node: WriteHalf<Stream>,
}

/// The reason why a command failed.
pub(crate) enum Failed {
    /// The connection broke or timed out. The command may or may not have run.
    Gone(anyhow::Error),
    /// The node answered with an error.
    Refused(anyhow::Error),
}

impl From<Failed> for anyhow::Error {
    fn from(failed: Failed) -> Self {
        match failed {
            Failed::Gone(error) | Failed::Refused(error) => error,
        }
    }
}

impl Control {
    /// Connects to the node of a data directory, and waits for it to start if needed.
    pub(crate) async fn connect(data: &Path) -> Result<Self> {
        let place = data.join("rejoin.sock");
        let end = Instant::now() + OPEN_TIME;
        loop {
            match open(&place).await {
                Ok(stream) => {
                    let (from_node, to_node) = tokio::io::split(stream);
                    return Ok(Self { from_node: BufReader::new(from_node), to_node });
                }
                Err(_) if Instant::now() < end => sleep(Duration::from_millis(50)).await,
                Err(error) => return Err(error).with_context(|| format!("no node at {}", place.display())),
            }
        }
    }

    /// Sends one command, and returns the values that it printed.
    pub(crate) async fn ask<W: AsRef<str>>(
        &mut self,
        words: &[W],
        input: Option<&str>,
    ) -> Result<Vec<Value>, Failed> {
        let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
        let exchange = self.exchange(&words, input);
        let answer =
            timeout(ANSWER_TIME, exchange).await.unwrap_or_else(|_| Err(anyhow!("no answer in time")));
        let (values, problem) =
            answer.map_err(|error| Failed::Gone(error.context(words[..2.min(words.len())].join(" "))))?;
        match problem {
            None => Ok(values),
            Some(problem) => Err(Failed::Refused(anyhow!("`{}` was refused: {problem}", words.join(" ")))),
        }
    }

    /// As [`Self::ask`], for commands that print one value.
    pub(crate) async fn one<W: AsRef<str>>(&mut self, words: &[W]) -> Result<Value> {
        let values = self.ask(words, None).await?;
        values.into_iter().next().context("the node answered without a value")
    }

    async fn exchange(
        &mut self,
        words: &[&str],
        input: Option<&str>,
    ) -> Result<(Vec<Value>, Option<String>)> {
        let question = json!({ "args": words, "input": input });
        self.to_node.write_all(format!("{question}\n").as_bytes()).await?;
        let mut values = Vec::new();
        loop {
            let mut line = String::new();
            if self.from_node.read_line(&mut line).await? == 0 {
                bail!("the node went away");
            }
            let mut answer: Value = serde_json::from_str(&line).context("the answer is no JSON")?;
            if let Some(out) = answer["out"].as_array_mut() {
                values.append(out);
            }
            match (answer["exit"].as_u64(), answer["error"].as_str()) {
                (None, _) => {}
                (Some(0), None) => return Ok((values, None)),
                (Some(_), Some(problem)) => return Ok((values, Some(problem.to_owned()))),
                (Some(code), None) => return Ok((values, Some(format!("exit code {code}")))),
            }
        }
    }
}
