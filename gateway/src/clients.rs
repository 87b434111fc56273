//! Authenticates requests, and limits each token's rate, streams and memory.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use hyper::HeaderMap;
use hyper::body::Bytes;
use hyper::header::AUTHORIZATION;
use rejoin::Node;
use rejoin::core::resilience::Bucket;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::access::Tokens;
use crate::grant::Grant;
use crate::problem::{Kind, Problem};

/// The bodies of one token's requests and responses that are under way. Further ones wait.
const MEMORY_BYTES: usize = 32 * 1024 * 1024;
/// The time between two checks of the tokens that are in use.
const SWEEP: Duration = Duration::from_secs(1);

/// The tokens that are in use.
pub(crate) struct Clients {
    tokens: Tokens,
    /// By the hash of the token.
    active: Mutex<BTreeMap<String, Arc<Client>>>,
    start: Instant,
}

/// All users of one token.
pub(crate) struct Client {
    pub(crate) grant: Grant,
    tokens: Tokens,
    requests: Mutex<Bucket>,
    streams: Arc<Semaphore>,
    memory: Arc<Semaphore>,
    /// Never has a permit. It is closed when the token is no longer valid.
    validity: Semaphore,
}

/// A part of a token's memory.
pub(crate) struct Room(OwnedSemaphorePermit);

impl Clients {
    pub(crate) fn new(node: &Node) -> Self {
        Self { tokens: Tokens::of(node), active: Mutex::default(), start: Instant::now() }
    }

    /// Finds the client of a request, and counts the request against its rate.
    pub(crate) fn admit(&self, headers: &HeaderMap) -> Result<Arc<Client>, Problem> {
        let grant = self.authenticate(headers)?;
        let client = {
            let mut active = locked(&self.active);
            match active
                .get(&grant.hash)
                .filter(|client| client.grant == grant && !client.validity.is_closed())
            {
                Some(client) => Arc::clone(client),
                None => {
                    let client = Arc::new(Client::new(grant, self.tokens.clone()));
                    active
                        .insert(client.grant.hash.clone(), Arc::clone(&client))
                        .inspect(|old| old.validity.close());
                    client
                }
            }
        };
        let now = self.start.elapsed();
        locked(&client.requests).take(now, 1).map_err(|at| {
            let words =
                format!("this token may send {} requests a second: slow down, and retry", client.grant.rate);
            Problem::new(Kind::TooManyRequests, words).retry_in(at.saturating_sub(now))
        })?;
        Ok(client)
    }

    fn authenticate(&self, headers: &HeaderMap) -> Result<Grant, Problem> {
        let refused = |words| Problem::new(Kind::NoAccess, words);
        let (_, token) = headers
            .get(AUTHORIZATION)
            .and_then(|header| header.to_str().ok()?.split_once(' '))
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
            .ok_or_else(|| {
                refused("send the header `Authorization: Bearer TOKEN`; `rejoin access add` prints a token")
            })?;
        let token = token.trim();
        let name = token.split_once('.').map_or("", |(name, _)| name);
        match self.tokens.get(name).map_err(Problem::of_hub)?.filter(|grant| grant.belongs_to(token)) {
            Some(grant) if grant.has_expired() => Err(refused("this token has expired: ask for a new one")),
            Some(grant) => Ok(grant),
            None => Err(refused("this token is wrong, or was removed: ask for a new one")),
        }
    }

    /// Ends the streams of tokens that are no longer valid, and forgets idle tokens. Runs until it is cancelled.
    pub(crate) async fn sweep(&self) {
        loop {
            tokio::time::sleep(SWEEP).await;
            let now = self.start.elapsed();
            let in_use: Vec<Arc<Client>> = {
                let mut active = locked(&self.active);
                active.retain(|_, client| client.is_in_use() || !locked(&client.requests).is_full(now));
                active.values().filter(|client| client.is_in_use()).cloned().collect()
            };
            in_use.iter().filter(|client| !client.is_valid()).for_each(|client| client.validity.close());
        }
    }
}

impl Client {
    fn new(grant: Grant, tokens: Tokens) -> Self {
        Self {
            requests: Mutex::new(Bucket::new(grant.rate, Duration::from_secs(1) / grant.rate.max(1))),
            streams: Arc::new(Semaphore::new(grant.streams as usize)),
            memory: Arc::new(Semaphore::new(MEMORY_BYTES)),
            validity: Semaphore::new(0),
            grant,
            tokens,
        }
    }

    fn is_in_use(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > 1 || self.memory.available_permits() < MEMORY_BYTES
    }

    /// Reads the grant again.
    pub(crate) fn is_valid(&self) -> bool {
        !self.grant.has_expired()
            && self.tokens.get(&self.grant.name).is_ok_and(|now| now.as_ref() == Some(&self.grant))
    }

    /// Waits until the token is removed or has expired.
    pub(crate) async fn revoked(&self) {
        let _ = self.validity.acquire().await;
    }

    /// Takes a place for an event stream.
    pub(crate) fn stream(&self) -> Result<OwnedSemaphorePermit, Problem> {
        Arc::clone(&self.streams).try_acquire_owned().map_err(|_| {
            let words =
                format!("this token may have {} event streams open: close one first", self.grant.streams);
            Problem::new(Kind::TooManyStreams, words).retry_in(SWEEP)
        })
    }

    /// Waits until this token may hold so many more bytes.
    pub(crate) async fn room(&self, bytes: u32) -> Room {
        Room(Arc::clone(&self.memory).acquire_many_owned(bytes).await.expect("it is never closed"))
    }
}

impl Room {
    /// Keeps as much of the room as the text needs, until the text is sent.
    pub(crate) fn fill(mut self, text: String) -> Bytes {
        struct Counted {
            text: String,
            _room: Room,
        }
        impl AsRef<[u8]> for Counted {
            fn as_ref(&self) -> &[u8] {
                self.text.as_bytes()
            }
        }
        drop(self.0.split(self.0.num_permits().saturating_sub(text.capacity())));
        Bytes::from_owner(Counted { text, _room: self })
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
