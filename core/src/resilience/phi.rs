//! Whether somebody who should speak now and then is gone, or only late.
//!
//! Problem: a fixed timeout is wrong twice. On a good link it waits far longer than it needs to, and on a bad one it buries
//! the living.
//!
//! Idea: the phi accrual failure detector (Hayashibara, Défago, Yared, Katayama, SRDS 2004). It gives no verdict but a suspicion that
//! grows with the silence: phi = -log10 of the chance that somebody who is there has been silent for so long, by what was seen so
//! far. Whoever acts at phi 8 is wrong in one of a hundred million silences, on whatever link.
//!
//! The paper takes the times between two beats for normally distributed. They are not where beats get lost: a gap is then one, two
//! or three periods long, and one lost beat after a calm hour looks like the end. So this one knows the period, and learns two
//! things apart: how much the time of a beat varies, which is normal, and how many beats never arrive. The chance of a silence
//! is that of any number of losses with a late beat behind them:
//!
//! ```text
//! P(silent for t) = sum over k of (1 - loss) * loss^k * normal tail((t - mean - k * period) / deviation)
//! ```
//!
//! Instead of the paper's window of samples old ones fade, so that it takes a few numbers for each peer.

use core::f64::consts::SQRT_2;
use core::time::Duration;

/// Beats that count: what is older has faded to a third. Also how sure it can get: one lost beat in so many is always expected.
const MEMORY: f64 = 100.0;
/// What is believed at first is worth so many beats: on time, and none of them lost.
const FIRST_BEATS: f64 = 30.0;
/// More lost beats in a row are an absence, and no news about the link.
const MOST_LOST: f64 = 8.0;
/// The time of a beat varies by that part of the period at least: machines pause now and then.
const LEAST_DEVIATION: f64 = 0.05;
/// Further from the mean than so many deviations nothing normal happens.
const FAR: f64 = 8.0;

/// Suspects a peer, a service or a worker that is to be heard once in each period.
#[derive(Clone, Debug, PartialEq)]
pub struct PhiDetector {
    heard: Duration,
    /// In milliseconds, as are the next two: how often beats are sent, how long after the one before the next one comes if none
    /// is lost, and the variance of that.
    period: f64,
    mean: f64,
    variance: f64,
    /// Beats that came or should have come, and those that did not; both fade.
    beats: f64,
    lost: f64,
}

impl PhiDetector {
    /// Where it is time to act on a suspicion, unless a mistake costs next to nothing, or very much.
    pub const SUSPECT: f64 = 8.0;

    /// Somebody who was heard `now` and is to be heard again once in each `period`, which is at least a millisecond.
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

    /// It was heard.
    pub fn heard(&mut self, now: Duration) {
        let gap = millis(now.saturating_sub(self.heard));
        self.heard = self.heard.max(now);
        let lost = libm::round((gap - self.mean) / self.period).clamp(0.0, MOST_LOST);
        let keep = 1.0 - 1.0 / MEMORY;
        self.beats = self.beats * keep + 1.0 + lost;
        self.lost = self.lost * keep + lost;
        // After an absence, or from somebody who speaks more often than was said.
        let off = (gap - lost * self.period).min(2.0 * self.period) - self.mean;
        // A plain mean at first, which fades later.
        let weight = 1.0 / self.beats.min(MEMORY);
        self.mean += weight * off;
        self.variance = (1.0 - weight) * (self.variance + weight * off * off);
    }

    /// When it was heard last.
    pub fn last_heard(&self) -> Duration {
        self.heard
    }

    /// How suspicious its silence is: 1 means that one silence of ten is as long, 2 one of a hundred. It never falls while nothing
    /// is heard.
    pub fn phi(&self, now: Duration) -> f64 {
        let chance = self.chance(millis(now.saturating_sub(self.heard)));
        -libm::log10(chance.clamp(f64::MIN_POSITIVE, 1.0))
    }

    /// Whether it is gone, as far as anybody can tell.
    pub fn is_suspect(&self, now: Duration) -> bool {
        self.phi(now) >= Self::SUSPECT
    }

    /// When it will be suspected if it stays silent.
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

    /// The chance that somebody who is there is silent for so many milliseconds.
    fn chance(&self, silent: f64) -> f64 {
        let (loss, deviation) = (self.loss(), self.deviation());
        let due = |at: f64| libm::ceil((at - self.mean) / self.period).max(0.0);
        // Beats before `first` would be here by now, and those from `last` on nobody expects yet. So few terms are left.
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

    /// One that beats each second, while `is_lost` says which beats never arrive.
    fn after(beats: u32, is_lost: impl Fn(u32) -> bool) -> PhiDetector {
        let mut detector = PhiDetector::new(SECOND, Duration::ZERO);
        (1..=beats).filter(|beat| !is_lost(*beat)).for_each(|beat| detector.heard(beat * SECOND));
        detector
    }

    fn patience(detector: &PhiDetector) -> f64 {
        (detector.suspect_at() - detector.last_heard()).as_secs_f64()
    }

    #[test]
    fn it_waits_as_long_as_the_link_asks_for() {
        let (calm, lossy) = (after(1000, |_| false), after(1000, |beat| beat % 10 < 3));
        assert!((3.0..5.0).contains(&patience(&calm)), "{}", patience(&calm));
        assert!((14.0..18.0).contains(&patience(&lossy)), "{}", patience(&lossy));
        let new = PhiDetector::new(SECOND, Duration::ZERO);
        assert!((5.0..8.0).contains(&patience(&new)), "{}", patience(&new));
    }

    #[test]
    fn an_absence_says_little_about_the_link() {
        let mut detector = after(1000, |_| false);
        detector.heard(100_000 * SECOND);
        assert!(patience(&detector) < 10.0, "{}", patience(&detector));
        (1..=500).for_each(|beat| detector.heard((100_000 + beat) * SECOND));
        assert!(patience(&detector) < 5.0, "{}", patience(&detector));
    }

    #[test]
    fn a_clock_that_runs_backwards_and_a_period_of_nothing_do_no_harm() {
        let mut detector = PhiDetector::new(Duration::ZERO, SECOND);
        detector.heard(Duration::ZERO);
        assert_eq!(detector.last_heard(), SECOND);
        assert!(detector.phi(Duration::ZERO) < 1.0 && detector.is_suspect(Duration::MAX));
        assert!(detector.suspect_at() > SECOND);
        let never = PhiDetector::new(Duration::MAX, Duration::MAX);
        assert!(never.suspect_at() >= never.last_heard());
    }

    properties! {
        /// Whatever the gaps were: suspicion only grows with the silence, from next to nothing to certainty, and `suspect_at` says
        /// when it is enough.
        fn suspicion_grows_with_silence(gaps: Vec<u16>, silences: Vec<u32>) -> bool {
            let (mut detector, mut now) = (PhiDetector::new(SECOND, Duration::ZERO), Duration::ZERO);
            for gap in gaps {
                now += Duration::from_millis(u64::from(gap));
                detector.heard(now);
            }
            let mut silences: Vec<_> = silences.into_iter().map(|ms| Duration::from_millis(u64::from(ms))).collect();
            silences.sort();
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
