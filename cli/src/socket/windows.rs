//! The socket on Windows: a named pipe with a random name. A file in the data directory holds that name.
//!
//! By default only the pipe's creator and administrators can write to a pipe, and tokio rejects remote clients.

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::os::windows::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use tokio::net::windows::named_pipe::{ClientOptions, NamedPipeClient, NamedPipeServer, ServerOptions};

use super::NAME;

const PREFIX: &str = r"\\.\pipe\rejoin-";
/// `FILE_SHARE_READ | FILE_SHARE_DELETE`.
const SHARE_ALL_BUT_WRITE: u32 = 1 | 4;
const ERROR_SHARING_VIOLATION: i32 = 32;
const ERROR_PIPE_BUSY: i32 = 231;
/// How often a busy pipe or file is tried, and the pause in between.
const RETRIES: (u32, Duration) = (250, Duration::from_millis(20));

/// The node's end of a connection.
pub(super) type Accepted = NamedPipeServer;

pub(super) struct Listener {
    name: String,
    /// The instance of the pipe that the next client gets.
    next: NamedPipeServer,
    /// While this is open, the file cannot be opened for writing. That shows clients that the node runs.
    _file: File,
}

impl Listener {
    pub(super) fn open(data: &Path) -> io::Result<Self> {
        let name = format!("{PREFIX}{:016x}", RandomState::new().hash_one(data));
        let next = ServerOptions::new().first_pipe_instance(true).create(&name)?;
        let mut file = create(&data.join(NAME))?;
        file.write_all(name.as_bytes())?;
        Ok(Self { name, next, _file: file })
    }

    pub(super) async fn accept(&mut self) -> io::Result<Accepted> {
        let connected = self.next.connect().await;
        let accepted = std::mem::replace(&mut self.next, ServerOptions::new().create(&self.name)?);
        connected.map(|()| accepted)
    }
}

/// Retries, because a deleted file keeps its name while a client has it open.
fn create(path: &Path) -> io::Result<File> {
    let create = || File::options().write(true).create_new(true).share_mode(SHARE_ALL_BUT_WRITE).open(path);
    for _ in 0..RETRIES.0 {
        match create() {
            Ok(file) => return Ok(file),
            Err(_) => std::thread::sleep(RETRIES.1),
        }
    }
    create()
}

/// Connects to the node of a data directory. Its process id is not known.
pub(super) async fn connect(data: &Path) -> Option<(NamedPipeClient, Option<i32>)> {
    let file = data.join(NAME);
    // A killed node leaves the file behind, and another user could then create a pipe of that name.
    if File::options().write(true).open(&file).err()?.raw_os_error() != Some(ERROR_SHARING_VIOLATION) {
        return None;
    }
    let name = fs::read_to_string(file).ok().filter(|name| name.starts_with(PREFIX))?;
    for _ in 0..RETRIES.0 {
        match ClientOptions::new().open(&name) {
            Err(error) if error.raw_os_error() == Some(ERROR_PIPE_BUSY) => {
                tokio::time::sleep(RETRIES.1).await
            }
            opened => return Some((opened.ok()?, None)),
        }
    }
    None
}
