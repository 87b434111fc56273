//! How fast one may go on.
//!
//! Problem: a limit on how much one may do at once stops whoever has much to do, and a limit per second stops whoever does it in
//! one go. Neither is the harm: that is to go on like that.
//!
//! Idea: a token bucket (Turner, New directions in communications, 1986). It holds some tokens, and gets a new one every so often until it
//! is full. What one does takes some out. So a burst passes, and in the long run no more than the inflow. It is kept as one
//! time, when it will be full again (the ITU calls that the generic cell rate algorithm), so nothing has to be done while it fills.

use core::time::Duration;

/// A token bucket, full at first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bucket {
    every: Duration,
    holds: u32,
    full_at: Duration,
}

impl Bucket {
    /// One that holds so many tokens, and gets a new one `every` so often.
    pub const fn new(holds: u32, every: Duration) -> Self {
        Self { every, holds, full_at: Duration::ZERO }
    }

    /// How many tokens there are when it is full.
    pub const fn holds(&self) -> u32 {
        self.holds
    }

    /// Takes tokens out if they are there. The error is when they will be; [`Duration::MAX`] if it never holds as many.
    pub fn take(&mut self, now: Duration, tokens: u32) -> Result<(), Duration> {
        let Some(left) = self.holds.checked_sub(tokens) else { return Err(Duration::MAX) };
        let at = self.full_at.saturating_sub(self.every.saturating_mul(left));
        if now < at {
            return Err(at);
        }
        self.charge(now, tokens);
        Ok(())
    }

    /// Takes them out, there or not: for what is known to have cost something only afterwards. Says from when on the bucket
    /// is not in debt.
    pub fn charge(&mut self, now: Duration, tokens: u32) -> Duration {
        self.full_at = self.full_at.max(now).saturating_add(self.every.saturating_mul(tokens));
        self.full_at.saturating_sub(self.every.saturating_mul(self.holds))
    }

    /// Puts some back, as far as there is room.
    pub fn refund(&mut self, tokens: u32) {
        self.full_at = self.full_at.saturating_sub(self.every.saturating_mul(tokens));
    }

    /// Whether it is as good as new.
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
    fn a_burst_passes_and_then_no_more_than_comes_in() {
        let mut bucket = Bucket::new(10, SECOND);
        let start = SECOND * 1000;
        assert_eq!((0..20).filter(|_| bucket.take(start, 1).is_ok()).count(), 10);
        assert_eq!(bucket.take(start, 1), Err(start + SECOND));
        assert_eq!(bucket.take(start, 3), Err(start + SECOND * 3));
        assert_eq!(bucket.take(start + SECOND * 3, 3), Ok(()));
        assert_eq!(bucket.take(start, 11), Err(Duration::MAX), "it never holds so many");
        assert!(!bucket.is_full(start + SECOND * 12) && bucket.is_full(start + SECOND * 13));
    }

    #[test]
    fn a_debt_is_paid_off_by_waiting_or_by_what_is_put_back() {
        let mut bucket = Bucket::new(10, SECOND);
        let start = SECOND * 1000;
        assert!(bucket.charge(start, 10) <= start, "empty is not in debt");
        assert_eq!(bucket.charge(start, 5), start + SECOND * 5);
        bucket.refund(3);
        assert_eq!(bucket.charge(start, 0), start + SECOND * 2);
        bucket.refund(u32::MAX);
        assert!(bucket.is_full(start));
        assert_eq!((0..20).filter(|_| bucket.take(start, 1).is_ok()).count(), 10, "no more than it holds");
        assert!(bucket.charge(start, u32::MAX) > start * 1000, "and nothing overflows");
    }

    properties! {
        fn no_stretch_of_time_sees_more_than_it_holds_and_gets(holds: u8, steps: Vec<(u8, u8)>) -> bool {
            let (holds, every) = (u32::from(holds % 16), Duration::from_millis(100));
            let (mut bucket, mut now) = (Bucket::new(holds, every), Duration::ZERO);
            let mut taken: Vec<(Duration, u32)> = Vec::new();
            for (pause, tokens) in steps {
                now += Duration::from_millis(u64::from(pause));
                let tokens = u32::from(tokens % 8);
                match bucket.take(now, tokens) {
                    Ok(()) => taken.push((now, tokens)),
                    // Whoever comes when it says gets them.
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
