//! Backoff: when to retry.
//!
//! Problem: immediate retries keep a recovering service down. Doubling the pause is not enough, because clients that failed together still
//! retry together.
//!
//! Idea: exponential backoff with full jitter (Brooker, Exponential backoff and jitter, AWS Architecture Blog, 2015). The pause is drawn
//! uniformly from a range whose upper bound doubles with each failure. Here the range starts at the first pause instead of zero, so a
//! service that fails fast is never retried immediately.

use core::time::Duration;

/// Pauses between retries. A pause is at least `first` and at most `longest`. Its upper bound is twice `first` after one failure, four
/// times after two, and so on.
///
/// The caller counts the failures, in memory or in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
}

impl Backoff {
    /// A backoff between two bounds. If `longest` is less than `first`, every pause is `longest`.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest }
    }

    /// The pause after `failures` consecutive failures, including the latest. Zero counts as one. `draw` must be a fresh random number.
    pub fn pause(&self, failures: u32, draw: u64) -> Duration {
        let doublings = failures.clamp(1, 31);
        let most = self.first.saturating_mul(1 << doublings).min(self.longest);
        let least = self.first.min(most);
        // Scale the range by a uniform 32-bit fraction.
        let above = (most - least).as_nanos().saturating_mul(u128::from(draw >> 32)) >> 32;
        least + Duration::from_nanos(u64::try_from(above).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;

    fn millis(ms: u32) -> Duration {
        Duration::from_millis(u64::from(ms))
    }

    properties! {
        fn a_pause_is_within_its_bounds(first: u32, longest: u32, failures: u32, draw: u64) -> bool {
            let (first, longest) = (millis(first), millis(longest));
            let pause = Backoff::new(first, longest).pause(failures, draw);
            let most = first.saturating_mul(1_u32.checked_shl(failures.max(1)).unwrap_or(u32::MAX).max(1));
            pause <= longest && pause >= first.min(longest) && (failures > 30 || pause <= most)
        }

        fn a_larger_draw_never_means_a_shorter_pause(failures: u8, one: u64, other: u64) -> bool {
            let pause = |draw| Backoff::new(millis(250), millis(30_000)).pause(u32::from(failures), draw);
            (pause(one) <= pause(other)) == (one <= other) || pause(one) == pause(other)
        }
    }

    #[test]
    fn the_whole_range_is_used_from_the_first_failure_on() {
        let backoff = Backoff::new(millis(100), millis(1_000));
        let ends = |failures| [0, u64::MAX].map(|draw| backoff.pause(failures, draw).as_millis());
        assert_eq!(ends(0), [100, 199], "clients that lost the same peer do not retry together");
        assert_eq!(ends(1), [100, 199]);
        assert_eq!(ends(2), [100, 399]);
        assert_eq!(ends(9), [100, 999]);
        assert_eq!(backoff.pause(9, u64::MAX / 2).as_millis(), 549);
    }

    #[test]
    fn nothing_overflows() {
        assert_eq!(Backoff::new(Duration::MAX, Duration::MAX).pause(u32::MAX, u64::MAX), Duration::MAX);
        assert!(Backoff::new(Duration::ZERO, Duration::MAX).pause(u32::MAX, u64::MAX).is_zero());
        assert!(Backoff::new(millis(1), Duration::MAX).pause(u32::MAX, u64::MAX) > millis(1_000_000));
    }
}
