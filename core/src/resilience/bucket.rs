//! Token bucket: a rate limit that allows bursts.
//!
//! Problem: a limit on the total stops a client with much work, and a limit per second stops a short burst. Only a sustained high rate does
//! harm.
//!
//! Idea: a token bucket (Turner, New directions in communications, 1986). The bucket gains tokens at a fixed rate until it is full, and
//! each action takes some. A burst passes, but the long-term rate is at most the refill rate. The only state is the time at which the
//! bucket is full again, so refilling needs no timer. The ITU calls this the generic cell rate algorithm.

use core::time::Duration;

/// A token bucket. It starts full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bucket {
    every: Duration,
    holds: u32,
    full_at: Duration,
}

impl Bucket {
    /// A bucket with a capacity of `holds` tokens, which gains one token in each interval `every`.
    pub const fn new(holds: u32, every: Duration) -> Self {
        Self { every, holds, full_at: Duration::ZERO }
    }

    /// The capacity, in tokens.
    pub const fn holds(&self) -> u32 {
        self.holds
    }

    /// Takes tokens if they are available. The error is the time when they will be, or [`Duration::MAX`] if they exceed the capacity.
    pub fn take(&mut self, now: Duration, tokens: u32) -> Result<(), Duration> {
        let Some(left) = self.holds.checked_sub(tokens) else { return Err(Duration::MAX) };
        let at = self.full_at.saturating_sub(self.every.saturating_mul(left));
        if now < at {
            return Err(at);
        }
        self.charge(now, tokens);
        Ok(())
    }

    /// Takes tokens even if they are not available, for costs that are known only afterwards. Returns the time at which the debt is paid.
    pub fn charge(&mut self, now: Duration, tokens: u32) -> Duration {
        self.full_at = self.full_at.max(now).saturating_add(self.every.saturating_mul(tokens));
        self.full_at.saturating_sub(self.every.saturating_mul(self.holds))
    }

    /// Returns tokens, up to the capacity.
    pub fn refund(&mut self, tokens: u32) {
        self.full_at = self.full_at.saturating_sub(self.every.saturating_mul(tokens));
    }

    /// Whether the bucket is full, and so equivalent to a new one.
    pub fn is_full(&self, now: Duration) -> bool {
        self.full_at <= now
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use rejoin_testkit::properties;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_burst_passes_and_then_the_refill_rate_applies() {
        let mut bucket = Bucket::new(10, SECOND);
        let start = SECOND * 1000;
        assert_eq!((0..20).filter(|_| bucket.take(start, 1).is_ok()).count(), 10);
        assert_eq!(bucket.take(start, 1), Err(start + SECOND));
        assert_eq!(bucket.take(start, 3), Err(start + SECOND * 3));
        assert_eq!(bucket.take(start + SECOND * 3, 3), Ok(()));
        assert_eq!(bucket.take(start, 11), Err(Duration::MAX), "more than the capacity");
        assert!(!bucket.is_full(start + SECOND * 12) && bucket.is_full(start + SECOND * 13));
    }

    #[test]
    fn a_debt_is_paid_by_waiting_or_by_a_refund() {
        let mut bucket = Bucket::new(10, SECOND);
        let start = SECOND * 1000;
        assert!(bucket.charge(start, 10) <= start, "empty is not in debt");
        assert_eq!(bucket.charge(start, 5), start + SECOND * 5);
        bucket.refund(3);
        assert_eq!(bucket.charge(start, 0), start + SECOND * 2);
        bucket.refund(u32::MAX);
        assert!(bucket.is_full(start));
        assert_eq!(
            (0..20).filter(|_| bucket.take(start, 1).is_ok()).count(),
            10,
            "a refund stops at the capacity"
        );
        assert!(bucket.charge(start, u32::MAX) > start * 1000, "and nothing overflows");
    }

    properties! {
        fn no_interval_exceeds_capacity_plus_refill(holds: u8, steps: Vec<(u8, u8)>) -> bool {
            let (holds, every) = (u32::from(holds % 16), Duration::from_millis(100));
            let (mut bucket, mut now) = (Bucket::new(holds, every), Duration::ZERO);
            let mut taken: Vec<(Duration, u32)> = Vec::new();
            for (pause, tokens) in steps {
                now += Duration::from_millis(u64::from(pause));
                let tokens = u32::from(tokens % 8);
                match bucket.take(now, tokens) {
                    Ok(()) => taken.push((now, tokens)),
                    // A retry at the returned time must succeed.
                    Err(at) if at < Duration::MAX && bucket.clone().take(at, tokens).is_err() => return false,
                    Err(_) => {}
                }
            }
            taken.iter().enumerate().all(|(from, (begin, _))| {
                let mut sum = 0;
                taken[from..].iter().all(|(at, tokens)| {
                    sum += u128::from(*tokens);
                    sum <= u128::from(holds) + (*at - *begin).as_millis() / every.as_millis() + 1
                })
            })
        }
    }
}
