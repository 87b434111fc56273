//! When to try again.
//!
//! Problem: whoever tries again at once, and again, keeps a service down that is trying to get up. Those who doubled their
//! pauses since they all failed at the same moment still come at the same moments.
//!
//! Idea: exponential backoff with full jitter (Brooker, Exponential backoff and jitter, AWS Architecture Blog, 2015). The pause is
//! drawn evenly from the whole range up to a bound that doubles with each failure. Here the range begins at the first pause, not
//! at zero: what refuses at once must not be asked at once.

use core::time::Duration;

/// Pauses between tries: from `first` up to twice that after one failure, up to four times that after two, and so on, never longer
/// than `longest`.
///
/// It holds no count, so whoever keeps one, in memory or in a row, can ask at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
}

impl Backoff {
    /// The least pause there is, and the longest; `longest` wins if it is the shorter one.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest }
    }

    /// The pause after so many `failures` in a row, the one just seen included; after none it is as after one. `draw` is any random
    /// number, a new one each time.
    pub fn pause(&self, failures: u32, draw: u64) -> Duration {
        let doublings = failures.clamp(1, 31);
        let most = self.first.saturating_mul(1 << doublings).min(self.longest);
        let least = self.first.min(most);
        // The high half of a product is evenly below its factor.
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
        assert_eq!(ends(0), [100, 199], "those who lost the same peer do not come back together");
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
