//! A node's share of the lock on its data directory. Each open file has a share too.
//!
//! A node that is dropped without `close` closes its files and ports in the background. The next node of this process waits.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use rejoin_net::Multiaddr;
use rejoin_net::host::sleep;
use rejoin_net::store::DirLock;
use tokio::sync::watch;

use crate::{Error, Result};

/// The wait for a dropped node: ten seconds in all.
const TRIES: u32 = 1000;
const PAUSE: Duration = Duration::from_millis(10);

/// The addresses of a network. The channel closes when the network has ended.
type Listening = watch::Receiver<Vec<Multiaddr>>;

/// What a dropped node may still hold.
struct Closing {
    canonical: PathBuf,
    lock: Weak<()>,
    ports: Option<Listening>,
}

fn closing() -> MutexGuard<'static, Vec<Closing>> {
    static CLOSING: Mutex<Vec<Closing>> = Mutex::new(Vec::new());
    let mut closing = CLOSING.lock().unwrap_or_else(PoisonError::into_inner);
    closing.retain(|node| {
        node.lock.strong_count() > 0 || node.ports.as_ref().is_some_and(|ports| ports.has_changed().is_ok())
    });
    closing
}

pub(super) struct NodeLock {
    canonical: PathBuf,
    pub(super) shared: Arc<DirLock>,
    pub(super) ports: Option<Listening>,
}

impl NodeLock {
    /// Fails at once if a running node holds the directory.
    pub(super) async fn take(directory: &Path) -> Result<Self> {
        let canonical = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
        let is_closing = || closing().iter().any(|node| node.canonical == canonical);
        let mut tries = 0;
        while tries < TRIES && is_closing() {
            sleep(PAUSE).await;
            tries += 1;
        }
        match DirLock::take(directory) {
            Err(_) if is_closing() => Err(Error::InUse { path: directory.to_owned() }),
            taken => Ok(Self { canonical, shared: Arc::new(taken?), ports: None }),
        }
    }

    /// From now on, the next node waits for this lock and these ports.
    pub(super) fn announce_release(&self) {
        let Self { canonical, shared, ports } = self;
        closing().push(Closing { canonical: canonical.clone(), lock: shared.watch(), ports: ports.clone() });
    }
}

impl Drop for NodeLock {
    fn drop(&mut self) {
        self.announce_release();
    }
}
