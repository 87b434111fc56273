//! Tasks and timers of the platform: tokio's, or the browser's.

#[cfg(not(target_family = "wasm"))]
pub use std::time::SystemTime;

#[cfg(not(target_family = "wasm"))]
pub(crate) use futures::future::BoxFuture;
#[cfg(target_family = "wasm")]
pub(crate) use futures::future::LocalBoxFuture as BoxFuture;
#[cfg(target_family = "wasm")]
use n0_future as runtime;
pub(crate) use runtime::task::{JoinHandle, spawn};
pub use runtime::time::Instant;
#[cfg(target_family = "wasm")]
pub use runtime::time::SystemTime;
pub(crate) use runtime::time::sleep_until;
#[cfg(not(target_family = "wasm"))]
pub use runtime::time::{sleep, timeout};
#[cfg(not(target_family = "wasm"))]
use tokio as runtime;
use tokio::sync::{mpsc, oneshot};

pub use crate::clock::wall_ms;

/// The longest delay of a timer in JavaScript, almost 25 days. A longer one wraps around, and may fire at once.
#[cfg(target_family = "wasm")]
const LONGEST: std::time::Duration = std::time::Duration::from_millis(i32::MAX as u64);

/// Waits for a time, almost 25 days at most.
#[cfg(target_family = "wasm")]
pub fn sleep(time: std::time::Duration) -> runtime::time::Sleep {
    runtime::time::sleep(time.min(LONGEST))
}

/// Gives a future a time to finish, almost 25 days at most.
#[cfg(target_family = "wasm")]
pub fn timeout<F: IntoFuture>(time: std::time::Duration, work: F) -> runtime::time::Timeout<F::IntoFuture> {
    runtime::time::timeout(time.min(LONGEST), work)
}

/// A background task that is aborted when this handle is dropped.
#[must_use = "it ends when this is dropped"]
#[derive(Debug)]
pub struct Task(JoinHandle<()>);

impl Task {
    /// Spawns the task.
    pub fn begin(work: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(spawn(work))
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Spawns a task, unless this thread is outside a runtime.
pub(crate) fn spawn_if_possible(work: impl Future<Output = ()> + Send + 'static) {
    #[cfg(not(target_family = "wasm"))]
    if tokio::runtime::Handle::try_current().is_err() {
        return;
    }
    spawn(work);
}

/// How a page waits for its next task. The default is a timer, which takes milliseconds, and up to a minute in a hidden tab.
pub static NEXT_TASK: std::sync::OnceLock<fn() -> futures::future::BoxFuture<'static, ()>> =
    std::sync::OnceLock::new();

/// Yields to other tasks.
pub(crate) async fn yield_now() {
    #[cfg(not(target_family = "wasm"))]
    tokio::task::yield_now().await;
    #[cfg(target_family = "wasm")]
    match NEXT_TASK.get() {
        Some(next) => next().await,
        None => sleep(std::time::Duration::ZERO).await,
    }
}

/// Sends a request to a task and waits for the reply. Returns `None` if the task has ended, or ends without replying.
pub(crate) async fn ask<Q, T>(
    task: &mpsc::Sender<Q>,
    question: impl FnOnce(oneshot::Sender<T>) -> Q,
) -> Option<T> {
    let (answer, mut wait) = oneshot::channel();
    task.reserve().await.ok()?.send(question(answer));
    // A request that is sent while the task ends stays in the channel as long as a sender exists. Its `answer` is then
    // never dropped, so waiting only for the reply could hang forever.
    tokio::select! {
        biased;
        answer = &mut wait => answer.ok(),
        () = task.closed() => wait.try_recv().ok(),
    }
}

/// Sleeps until a time, or for ever.
pub(crate) async fn until(due: Option<Instant>) {
    match due {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

#[cfg(all(test, not(target_family = "wasm")))]
mod tests {
    use super::*;

    /// Regression: this hung once in hundreds of runs, when a replica's loop ended just as it received a close request.
    #[tokio::test]
    async fn a_request_sent_while_its_task_ends_does_not_hang() {
        let (task, ended) = mpsc::channel(1);
        let asked = ask::<_, ()>(&task, |answer| {
            drop(ended);
            answer
        });
        assert_eq!(timeout(std::time::Duration::from_secs(10), asked).await.expect("it ends"), None);
    }

    #[tokio::test]
    async fn the_last_reply_of_a_task_is_received() {
        let (task, mut questions) = mpsc::channel::<oneshot::Sender<u8>>(1);
        let work = async move { questions.recv().await.expect("a question").send(7).expect("it waits") };
        assert_eq!(tokio::join!(ask(&task, |answer| answer), work).0, Some(7));
    }
}
