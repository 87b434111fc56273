//! Opens sync streams at a pace that the peer accepts. It closes new streams while eight have not greeted yet.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use libp2p::PeerId;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::streams::{Open, Purpose};
use crate::host::{spawn, timeout};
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
    let (answer, stream) = oneshot::channel();
    // If the task has ended, the answer is dropped with the request.
    let _ = requests.send((peer, Open { purpose, answer })).await;
    stream.await.map_err(|_| CONNECTION_CLOSED)?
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
