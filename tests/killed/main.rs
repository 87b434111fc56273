//! Kills real processes with SIGKILL while they work, and checks that the work still completes.
//!
//! This program starts copies of itself, so it runs without the test harness. Run it with `cargo test --test killed`.
//! `REJOIN_KILLED=queue` runs one part.
//!
//! | part | scenario | size |
//! |---|---|---|
//! | [`merge`] | a device writes while it merges a bulk sync | `REJOIN_MERGE_ROWS` |
//! | [`projection`] | a read model in SQLite follows a space | `REJOIN_PROJECTION_KILLS` |
//! | [`queue`] | three devices work through a queue, one of them is killed every so often | `REJOIN_QUEUE_JOBS`, `REJOIN_QUEUE_KILL_MS` |
//! | [`saga`] | sagas whose process dies at each boundary of their steps | all of them |

mod merge;
mod projection;
mod queue;
mod saga;

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rejoin::Node;
use rejoin_testkit::setting;

/// The environment variables that give a child process its role and its folder.
const ROLE: &str = "REJOIN_KILLED_ROLE";
const FOLDER: &str = "REJOIN_KILLED_FOLDER";

/// A node in a folder, reachable on loopback only.
async fn node(folder: &Path) -> Node {
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    Node::builder(folder.join("node")).mdns(false).listen([listen]).open().await.expect("it opens")
}

/// A child process that runs this program. It is killed on drop.
struct Copy(Child);

impl Copy {
    fn start(role: &str, folder: &Path) -> Self {
        Self::with(role, folder, &[])
    }

    fn with(role: &str, folder: &Path, more: &[(&str, &str)]) -> Self {
        let mut command = Command::new(env::current_exe().expect("this program"));
        let command = command.env(ROLE, role).env(FOLDER, folder).envs(more.iter().copied());
        Self(command.stdin(Stdio::null()).spawn().expect("it starts"))
    }

    /// Returns true if the child was killed. Panics if it exited by itself.
    fn has_died(&mut self) -> bool {
        let ended = self.0.try_wait().expect("asked");
        assert!(ended.is_none_or(|status| status.code().is_none()), "it ended by itself: {ended:?}");
        ended.is_some()
    }

    /// Sends SIGKILL.
    fn kill(mut self) {
        assert!(self.0.try_wait().expect("asked").is_none(), "it ended by itself");
        self.0.kill().expect("killed");
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Polls until the condition holds.
async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let limit = Duration::from_secs(setting("REJOIN_KILLED_PATIENCE", 300));
    let waiting = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(limit, waiting).await.unwrap_or_else(|_| panic!("waited for {what}"));
}

#[tokio::main]
async fn main() {
    if let Ok(role) = env::var(ROLE) {
        let folder = PathBuf::from(env::var_os(FOLDER).expect("a folder"));
        match role.as_str() {
            "follower" => projection::work(&folder).await,
            "merger" => merge::work(&folder).await,
            "worker" => queue::work(&folder).await,
            "traveller" => saga::travel(&folder).await,
            other => panic!("unknown role {other}"),
        }
        return;
    }
    let part = env::var("REJOIN_KILLED").ok();
    let is_wanted = |name| part.as_deref().is_none_or(|part| part == name);
    if is_wanted("merge") {
        merge::run().await;
    }
    if is_wanted("projection") {
        projection::run().await;
    }
    if is_wanted("queue") {
        queue::run().await;
    }
    if is_wanted("saga") {
        saga::run().await;
    }
}
