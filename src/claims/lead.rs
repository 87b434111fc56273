//! Leader election: a claim that is taken when it is free, and renewed while it is held.

use std::time::Duration;

use rejoin_net::host::{sleep, timeout};
use rejoin_net::keys::random;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::{Claim, ClaimError, Claims, SHORTEST_LEASE};

/// The longest pause between two attempts to take the key, and between two looks at the clocks.
const POLL: Duration = Duration::from_secs(1);
/// The shortest pause between two attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// The claim, if this candidate had one. An error ends the candidacy.
type State = Result<Option<Claim>, ClaimError>;

/// A candidate for a key. It leads while it holds the key, and stays a candidate when it loses the key.
///
/// Dropping it releases the key in the background.
#[derive(Debug)]
#[must_use = "the candidacy ends when this is dropped"]
pub struct Leadership {
    holder: String,
    state: watch::Receiver<State>,
    /// The token that a wait returned last.
    seen: Option<u64>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<bool, ClaimError>>,
}

impl Claims {
    /// Becomes a candidate for a key, under a holder name of its own. It renews its lease of `ttl` after a third of that time.
    ///
    /// If the leader dies, another candidate leads after `ttl` and about a second. Choose ten seconds or more, so that a lease
    /// outlasts the failure of a hub.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    pub fn lead(&self, key: &str, ttl: Duration) -> Leadership {
        let name = random().map(|bytes| format!("candidate-{:016x}", u64::from_le_bytes(bytes)));
        let holder = name.clone().unwrap_or_default();
        let ((shown, state), (stop, stopped)) = (watch::channel(Ok(None)), oneshot::channel());
        let (claims, key) = (self.clone(), key.to_owned());
        let task = tokio::spawn(async move {
            let end = |error: ClaimError| {
                shown.send_modify(|state| *state = Err(error.clone()));
                error
            };
            let holder =
                name.map_err(|error| end(ClaimError::Invalid(format!("no random name: {error}"))))?;
            let hurried = claims.clone().within(ttl.max(SHORTEST_LEASE));
            tokio::select! {
                error = hurried.campaign(&key, &holder, ttl, &shown) => Err(end(error)),
                _ = stopped => claims.release(&key, &holder).await,
            }
        });
        Leadership { holder, state, seen: None, stop, task }
    }

    /// Claims again and again. Returns the error after which that is of no use.
    async fn campaign(
        &self,
        key: &str,
        holder: &str,
        ttl: Duration,
        shown: &watch::Sender<State>,
    ) -> ClaimError {
        loop {
            let pause = match self.claim(key, holder, Some(ttl)).await {
                Ok(claim) => {
                    shown.send_modify(|state| *state = Ok(Some(claim)));
                    (ttl / 3).saturating_sub(claim.asked.elapsed())
                }
                Err(ClaimError::Taken { by, .. }) => {
                    shown.send_modify(|state| *state = Ok(None));
                    by.remaining.unwrap_or(POLL).min(POLL)
                }
                // A hub that is starting is in no group for a moment.
                Err(ClaimError::NoGroup) if !self.client.is_own() => POLL,
                Err(ClaimError::NoMajority(_)) => PAUSE,
                Err(ClaimError::Full) => POLL,
                Err(error) => return error,
            };
            sleep(pause.max(PAUSE)).await;
        }
    }
}

impl Leadership {
    /// Returns the holder name of this candidate.
    pub fn holder(&self) -> &str {
        &self.holder
    }

    /// Returns the fencing token while this candidate leads. It reads the clocks, so it is also right after a long pause.
    pub fn token(&self) -> Option<u64> {
        self.state.borrow().as_ref().ok()?.filter(Claim::is_running).map(|claim| claim.token)
    }

    /// Waits until this candidate leads, and returns its token.
    ///
    /// # Errors
    /// Fails if the candidacy has ended, for example because the device is not allowed. It waits while there is no majority.
    pub async fn elected(&mut self) -> Result<u64, ClaimError> {
        self.seen = None;
        loop {
            if let Some(token) = self.changed().await? {
                return Ok(token);
            }
        }
    }

    /// Waits until [`token`](Self::token) differs from what this method or [`elected`](Self::elected) returned last.
    ///
    /// `None` means that the lease has ended: stop the work. That needs no answer from a hub.
    ///
    /// # Errors
    /// As for [`elected`](Self::elected). The candidate then no longer leads.
    pub async fn changed(&mut self) -> Result<Option<u64>, ClaimError> {
        loop {
            let claim = self.state.borrow_and_update().clone()?.filter(Claim::is_running);
            let token = claim.map(|claim| claim.token);
            if std::mem::replace(&mut self.seen, token) != token {
                return Ok(token);
            }
            let time = claim.and_then(|claim| claim.remaining()).unwrap_or(POLL).min(POLL);
            if let Ok(Err(_)) = timeout(time, self.state.changed()).await {
                return Err(ClaimError::Invalid("the runtime of the candidate has stopped".into()));
            }
        }
    }

    /// Ends the candidacy, and waits until the key is free for the next candidate. Returns whether this one held it.
    pub async fn resign(self) -> Result<bool, ClaimError> {
        drop(self.stop);
        self.task.await.map_err(|error| ClaimError::Invalid(error.to_string()))?
    }
}
