//! The socket on Unix.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tokio::net::{UnixListener, UnixStream};

use super::NAME;

/// The longest socket path that all systems accept.
const PATH_BYTES: usize = 100;

/// The node's end of a connection.
pub(super) type Accepted = UnixStream;

pub(super) struct Listener(UnixListener);

impl Listener {
    pub(super) fn open(data: &Path) -> io::Result<Self> {
        let listener = UnixListener::bind(ShortPath::to(data)?.socket())?;
        // Until the mode is set, other users can connect. `accept` rejects them.
        std::fs::set_permissions(data.join(NAME), Permissions::from_mode(0o600))?;
        Ok(Self(listener))
    }

    /// Waits for a client that runs as the same user as this process, or as root.
    pub(super) async fn accept(&mut self) -> io::Result<Accepted> {
        let own = rustix::process::geteuid().as_raw();
        loop {
            let (stream, _) = self.0.accept().await?;
            if stream.peer_cred().is_ok_and(|client| [own, 0].contains(&client.uid())) {
                return Ok(stream);
            }
        }
    }
}

/// Connects to the node of a data directory, and returns its process id too.
///
/// The socket must belong to the directory's owner, because another user with write access could listen under its name.
pub(super) async fn connect(data: &Path) -> Option<(UnixStream, Option<i32>)> {
    let owner = |path: &Path| std::fs::metadata(path).map(|facts| facts.uid()).ok();
    if owner(&data.join(NAME))? != owner(data)? {
        return None;
    }
    let short = ShortPath::to(data).ok()?;
    let stream = UnixStream::connect(short.socket()).await.ok()?;
    let process = stream.peer_cred().ok().and_then(|node| node.pid());
    Some((stream, process))
}

/// A path to a data directory that is short enough for a socket in it. It is valid until this value is dropped.
struct ShortPath {
    path: PathBuf,
    /// A private folder with a link to the data directory, if that path is too long for a socket.
    _folder: Option<TempDir>,
}

impl ShortPath {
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
