//! Opens sync streams at a pace that the peer accepts. It closes new streams while eight have not greeted yet.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use libp2p::PeerId;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::streams::{Open, Purpose};
use crate::host::{ask, spawn, timeout};
#[cfg(not(target_family = "wasm"))]
use crate::network::calls::{Caller, Calls};
use crate::network::{CONNECTION_CLOSED, Opener, Stream};

/// Streams to one peer that may wait for its first answer, and for how long each counts.
const UNANSWERED: usize = 6;
const ANSWER_TIME: Duration = Duration::from_secs(2);

type Requests = mpsc::Sender<(PeerId, Open)>;

pub(super) fn new(requests: Requests) -> Opener {
    let paces = Mutex::new(HashMap::<PeerId, Weak<Semaphore>>::new());
    Arc::new(move |peer| {
        let mut paces = paces.lock().unwrap_or_else(PoisonError::into_inner);
        let pace = paces.get(&peer).and_then(Weak::upgrade).unwrap_or_else(|| {
            paces.retain(|_, pace| pace.strong_count() > 0);
            let pace = Arc::new(Semaphore::new(UNANSWERED));
            paces.insert(peer, Arc::downgrade(&pace));
            pace
        });
        Box::pin(open(requests.clone(), peer, pace))
    })
}

/// Calls have limits of their own, so their streams need no pace.
#[cfg(not(target_family = "wasm"))]
pub(super) fn calls(requests: Requests) -> Calls {
    let opener: Opener = Arc::new(move |peer| Box::pin(request(requests.clone(), peer, Purpose::Call)));
    Calls { caller: Arc::new(Caller::new(opener)), server: Arc::default() }
}

async fn request(requests: Requests, peer: PeerId, purpose: Purpose) -> Result<Stream, String> {
    ask(&requests, |answer| (peer, Open { purpose, answer })).await.ok_or(CONNECTION_CLOSED)?
}

async fn open(requests: Requests, peer: PeerId, pace: Arc<Semaphore>) -> Result<Stream, String> {
    let permit = pace.acquire_owned().await;
    let mut stream = request(requests, peer, Purpose::Sync).await?;
    let (unanswered, answered) = oneshot::channel();
    stream.unanswered = Some(unanswered);
    spawn(async move {
        let _ = timeout(ANSWER_TIME, answered).await;
        drop(permit);
    });
    Ok(stream)
}

#[cfg(all(test, not(target_family = "wasm")))]
mod tests {
    use super::*;

    /// Regression: a request that is sent while the network ends can stay in the channel. Its caller then waited for ever.
    #[tokio::test(start_paused = true)]
    async fn opening_fails_if_the_network_ends_without_dropping_the_request() {
        let (requests, mut opens) = mpsc::channel(1);
        let opening = tokio::spawn(new(requests)(PeerId::random()));
        let _unanswered = opens.recv().await.expect("a request");
        drop(opens);
        let opened = timeout(Duration::from_secs(60), opening).await.expect("it ends").expect("no panic");
        assert_eq!(opened.err().as_deref(), Some(CONNECTION_CLOSED));
    }
}
