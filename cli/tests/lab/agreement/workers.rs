//! Clients that compete for locks and names, and record every answer.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use rejoin::claims::{Claim, ClaimError, Claims, Holding};
use tokio::time::sleep;

use super::checker::Answer;
use crate::node::random;

/// Stands for a claim without a lease.
const FOR_GOOD: Duration = Duration::from_secs(365 * 24 * 60 * 60);

#[derive(Default)]
pub(super) struct Shared {
    pub(super) is_over: AtomicBool,
    /// The name that all workers want now.
    pub(super) name: AtomicU64,
    pub(super) unanswered: AtomicU64,
}

pub(super) struct Worker {
    pub(super) claims: Claims,
    pub(super) name: String,
    pub(super) shared: Arc<Shared>,
    pub(super) answers: Vec<Answer>,
}

impl Worker {
    pub(super) async fn run(mut self) -> Vec<Answer> {
        let mut named = None;
        while !self.shared.is_over.load(Ordering::Relaxed) {
            let name = self.shared.name.load(Ordering::Relaxed);
            if named.replace(name) != Some(name) {
                let (key, asked) = (format!("names/{name}"), Instant::now());
                let outcome = self.claims.claim(&key, &self.name, None).await;
                self.note(&key, asked, outcome);
            }
            self.use_lock(&format!("locks/{}", random() % 2)).await;
            sleep(Duration::from_millis(50 + random() % 200)).await;
        }
        self.answers
    }

    /// Takes a lock and may renew it. Then it releases the lock, or leaves it to expire.
    async fn use_lock(&mut self, key: &str) {
        let lease = || Duration::from_millis(1000 + random() % 2000);
        let asked = Instant::now();
        let outcome = self.claims.claim(key, &self.name, Some(lease())).await;
        let Some(claim) = self.note(key, asked, outcome) else { return };
        while random().is_multiple_of(3) {
            sleep(Duration::from_millis(random() % 1200)).await;
            let asked = Instant::now();
            let outcome = self.claims.renew(key, &self.name, claim.token(), lease()).await;
            self.note(key, asked, outcome);
        }
        if random().is_multiple_of(3) {
            return sleep(Duration::from_secs(1)).await;
        }
        let now = Some(Instant::now());
        let own = self.answers.iter_mut().filter(|answer| answer.key == key);
        own.for_each(|answer| answer.until = answer.until.min(now));
        if let Err(error) = self.claims.release(key, &self.name).await {
            self.note(key, asked, Err(error));
        }
    }

    fn note(&mut self, key: &str, asked: Instant, outcome: Result<Claim, ClaimError>) -> Option<Claim> {
        let answered = Instant::now();
        let (holder, token, until) = match &outcome {
            Ok(claim) => {
                (self.name.clone(), claim.token(), Some(answered + claim.remaining().unwrap_or(FOR_GOOD)))
            }
            Err(ClaimError::Taken { by, .. }) => {
                let Holding { holder, token, .. } = (**by).clone();
                (holder, token, None)
            }
            Err(ClaimError::Lost { .. }) => return None,
            Err(ClaimError::NoMajority(_)) => {
                self.shared.unanswered.fetch_add(1, Ordering::Relaxed);
                return None;
            }
            Err(error) => panic!("{} asked for {key}: {error}", self.name),
        };
        self.answers.push(Answer { key: key.into(), holder, token, asked, answered, until });
        outcome.ok()
    }
}
