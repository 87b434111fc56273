//! Failure detection: whether a peer that sends heartbeats is down, or only late.
//!
//! Problem: no fixed timeout fits all links. It waits too long on a good link, and declares live peers dead on a bad one.
//!
//! Idea: the phi accrual failure detector (Hayashibara, Défago, Yared, Katayama, SRDS 2004). It reports a suspicion that grows with the
//! silence: phi = -log10 of the probability that a live peer is silent for this long, given the history. Acting at phi 8 is wrong once in a
//! hundred million silences, on any link.
//!
//! The paper assumes that the gaps between beats are normally distributed. That fails when beats are lost: a gap is then one, two or three
//! periods long. One lost beat after a calm hour would look like a failure. So this detector knows the period, and estimates two things
//! separately: the normally distributed jitter, and the loss rate. A silence is any number of lost beats followed by a late one:
//!
//! ```text
//! P(silent for t) = sum over k of (1 - loss) * loss^k * normal tail((t - mean - k * period) / deviation)
//! ```
//!
//! The paper keeps a window of samples. Here old samples decay instead, so each peer needs only a few numbers.

use core::f64::consts::SQRT_2;
use core::time::Duration;

/// The decay constant, in beats: a sample of this age has about a third of its weight. At least one loss in this many beats is always
/// expected.
const MEMORY: f64 = 100.0;
/// The weight of the initial estimate, in beats. It assumes punctual beats and no loss.
const FIRST_BEATS: f64 = 30.0;
/// The most losses counted for one gap. A longer gap is an outage, and does not describe the link.
const MOST_LOST: f64 = 8.0;
/// The minimum deviation, as a fraction of the period. Machines pause occasionally.
const LEAST_DEVIATION: f64 = 0.05;
/// The normal tail is taken as zero beyond this many deviations.
const FAR: f64 = 8.0;

/// A failure detector for a peer, service or worker that sends one heartbeat in each period.
#[derive(Clone, Debug, PartialEq)]
pub struct PhiDetector {
    heard: Duration,
    /// The interval at which beats are sent, the mean gap when none is lost, and its variance. All are based on milliseconds.
    period: f64,
    mean: f64,
    variance: f64,
    /// Decaying counts of expected beats and of lost beats.
    beats: f64,
    lost: f64,
}

impl PhiDetector {
    /// The default threshold for phi. Choose another only if a false alarm is very cheap or very costly.
    pub const SUSPECT: f64 = 8.0;

    /// A detector whose first beat arrived at `now`. `period` is raised to at least a millisecond.
    pub fn new(period: Duration, now: Duration) -> Self {
        let period = millis(period).max(1.0);
        let deviation = period / 4.0;
        Self {
            heard: now,
            period,
            mean: period,
            variance: deviation * deviation,
            beats: FIRST_BEATS,
            lost: 0.0,
        }
    }

    /// Records a heartbeat.
    pub fn heard(&mut self, now: Duration) {
        let gap = millis(now.saturating_sub(self.heard));
        self.heard = self.heard.max(now);
        let lost = libm::round((gap - self.mean) / self.period).clamp(0.0, MOST_LOST);
        let keep = 1.0 - 1.0 / MEMORY;
        self.beats = self.beats * keep + 1.0 + lost;
        self.lost = self.lost * keep + lost;
        // Cap the sample after an outage. It is negative if beats come faster than the period.
        let off = (gap - lost * self.period).min(2.0 * self.period) - self.mean;
        // This is a plain mean at first, and a decaying mean later.
        let weight = 1.0 / self.beats.min(MEMORY);
        self.mean += weight * off;
        self.variance = (1.0 - weight) * (self.variance + weight * off * off);
    }

    /// The time of the last heartbeat.
    pub fn last_heard(&self) -> Duration {
        self.heard
    }

    /// The suspicion level: 1 means that one silence in ten is this long, 2 means one in a hundred. It never falls between heartbeats.
    pub fn phi(&self, now: Duration) -> f64 {
        let chance = self.chance(millis(now.saturating_sub(self.heard)));
        -libm::log10(chance.clamp(f64::MIN_POSITIVE, 1.0))
    }

    /// Whether phi has reached [`Self::SUSPECT`].
    pub fn is_suspect(&self, now: Duration) -> bool {
        self.phi(now) >= Self::SUSPECT
    }

    /// The time at which the peer becomes suspect if no heartbeat arrives.
    pub fn suspect_at(&self) -> Duration {
        let lost = Self::SUSPECT / -libm::log10(self.loss()) + 1.0;
        let most = 1.0 + self.mean + FAR * self.deviation() + lost * self.period;
        let most = Duration::try_from_secs_f64(most / 1000.0).unwrap_or(Duration::MAX);
        let (mut before, mut after) = (Duration::ZERO, most);
        while after - before > Duration::from_millis(1) {
            let middle = before + (after - before) / 2;
            let is_late = self.phi(self.heard.saturating_add(middle)) >= Self::SUSPECT;
            *(if is_late { &mut after } else { &mut before }) = middle;
        }
        self.heard.saturating_add(after)
    }

    /// The share of beats that are lost.
    fn loss(&self) -> f64 {
        (self.lost + 1.0) / (self.beats + 2.0)
    }

    fn deviation(&self) -> f64 {
        libm::sqrt(self.variance).clamp(LEAST_DEVIATION * self.period, self.period)
    }

    /// The probability that a live peer is silent for this many milliseconds.
    fn chance(&self, silent: f64) -> f64 {
        let (loss, deviation) = (self.loss(), self.deviation());
        let due = |at: f64| libm::ceil((at - self.mean) / self.period).max(0.0);
        // Beats before `first` would have arrived by now, and beats from `last` on are not due yet. Only a few terms remain.
        let (first, last) = (due(silent - FAR * deviation), due(silent + FAR * deviation));
        let (mut chance, mut beat) = (libm::pow(loss, last), first);
        while beat < last {
            let late = (silent - self.mean - beat * self.period) / deviation;
            chance += (1.0 - loss) * libm::pow(loss, beat) * libm::erfc(late / SQRT_2) / 2.0;
            beat += 1.0;
        }
        chance
    }
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1000.0
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use rejoin_testkit::properties;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A detector after `beats` heartbeats, one each second. `is_lost` selects those that never arrive.
    fn after(beats: u32, is_lost: impl Fn(u32) -> bool) -> PhiDetector {
        let mut detector = PhiDetector::new(SECOND, Duration::ZERO);
        (1..=beats).filter(|beat| !is_lost(*beat)).for_each(|beat| detector.heard(beat * SECOND));
        detector
    }

    fn patience(detector: &PhiDetector) -> f64 {
        (detector.suspect_at() - detector.last_heard()).as_secs_f64()
    }

    #[test]
    fn the_timeout_adapts_to_the_link() {
        let (calm, lossy) = (after(1000, |_| false), after(1000, |beat| beat % 10 < 3));
        assert!((3.0..5.0).contains(&patience(&calm)), "{}", patience(&calm));
        assert!((14.0..18.0).contains(&patience(&lossy)), "{}", patience(&lossy));
        let new = PhiDetector::new(SECOND, Duration::ZERO);
        assert!((5.0..8.0).contains(&patience(&new)), "{}", patience(&new));
    }

    #[test]
    fn an_outage_barely_changes_the_timeout() {
        let mut detector = after(1000, |_| false);
        detector.heard(100_000 * SECOND);
        assert!(patience(&detector) < 10.0, "{}", patience(&detector));
        (1..=500).for_each(|beat| detector.heard((100_000 + beat) * SECOND));
        assert!(patience(&detector) < 5.0, "{}", patience(&detector));
    }

    #[test]
    fn a_backward_clock_and_a_zero_period_are_harmless() {
        let mut detector = PhiDetector::new(Duration::ZERO, SECOND);
        detector.heard(Duration::ZERO);
        assert_eq!(detector.last_heard(), SECOND);
        assert!(detector.phi(Duration::ZERO) < 1.0 && detector.is_suspect(Duration::MAX));
        assert!(detector.suspect_at() > SECOND);
        let never = PhiDetector::new(Duration::MAX, Duration::MAX);
        assert!(never.suspect_at() >= never.last_heard());
    }

    properties! {
        /// For any history, suspicion grows with the silence from almost zero to certainty. `suspect_at` is when it reaches the threshold.
        fn suspicion_grows_with_silence(gaps: Vec<u16>, silences: Vec<u32>) -> bool {
            let (mut detector, mut now) = (PhiDetector::new(SECOND, Duration::ZERO), Duration::ZERO);
            for gap in gaps {
                now += Duration::from_millis(u64::from(gap));
                detector.heard(now);
            }
            let mut silences: Vec<_> = silences.into_iter().map(|ms| Duration::from_millis(u64::from(ms))).collect();
            crate::sort::ascending(&mut silences);
            let phis: Vec<_> = silences.iter().map(|silence| detector.phi(now + *silence)).collect();
            let at = detector.suspect_at();
            phis.iter().all(|phi| phi.is_finite() && *phi >= 0.0)
                && phis.windows(2).all(|pair| pair[0] <= pair[1] + 1e-9)
                && detector.phi(now) < 1.0
                && detector.is_suspect(at)
                && !detector.is_suspect(at - Duration::from_millis(2))
                && detector.is_suspect(Duration::from_secs(1 << 40))
        }
    }
}
