//! Commands through a running node: a Unix socket in its data directory, readable by its owner only.
//!
//! A request is one line, `{"args": [words of the command line], "input": text or null}`. The answer is one or more lines
//! `{"out": [values], "exit": code or null, "error": text or null}`; the one with an exit code is the last. A line may also
//! have a `note` for standard error, or `progress`. A connection carries requests one after the other; a malformed one ends it.
//!
//! With `"stream": true`, a long value comes in lines with a `part`, and `"file": N` announces N bytes of input after the
//! request. Without it, the node gathers each value in memory, as clients of release 0.1.0 expect.

mod client;
mod server;

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::commands::{Part, Progress};
pub(crate) use client::{answers, ask};
pub(crate) use server::Socket;

/// Longest line of a request.
const REQUEST_BYTES: u64 = 256 * 1024 * 1024;
/// Longest path of a socket that every system takes.
const PATH_BYTES: usize = 100;

#[derive(Default, Serialize, Deserialize)]
struct Question {
    args: Vec<String>,
    input: Option<String>,
    #[serde(default)]
    stream: bool,
    file: Option<u64>,
}

#[derive(Default, Serialize, Deserialize)]
struct Line {
    #[serde(default)]
    out: Vec<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    part: Option<Part>,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    progress: Option<Progress>,
    /// In the last line: the node understood `stream`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stream: bool,
    exit: Option<u8>,
    error: Option<String>,
}

async fn write(to: &mut (impl AsyncWrite + Unpin), line: &impl Serialize) -> io::Result<()> {
    let mut text = serde_json::to_vec(line)?;
    text.push(b'\n');
    to.write_all(&text).await
}

/// The name of the socket of a data directory.
const NAME: &str = "rejoin.sock";

/// A path to a data directory that is short enough for the name of a socket behind it, for as long as this is held.
struct Way {
    path: PathBuf,
    /// A private folder with a link to the data directory, if that path is too long for a socket.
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
