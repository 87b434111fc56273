//! Circuit breaker: whether a call is worth trying now.
//!
//! Problem: a service that hangs costs each caller a full timeout, and the waiting calls hold resources that other work needs.
//!
//! Idea: a circuit breaker (Nygard, Release It!, 2007). While it is *closed*, calls pass. After several consecutive failures it *opens*,
//! and refuses calls for a pause. Then it is *half-open*, and a few calls pass as probes. It closes if all probes succeed, and opens again
//! if one fails.
//!
//! Each call records the state in which it began, and its result is ignored in any later state. A cancelled call may never report a result.
//! So unfinished probes make room for new ones after another pause.

use core::time::Duration;

use thiserror::Error;

/// When a [`Breaker`] opens, and how it closes again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BreakerSettings {
    /// Consecutive failures that open the breaker. A higher number tolerates more errors, but wastes more time on a service that is down.
    pub failures: u32,
    /// How long the breaker stays open. Choose about the time that the service needs to recover.
    pub pause: Duration,
    /// The number of probes that pass while the breaker is half-open. All must succeed before it closes.
    pub probes: u32,
}

impl Default for BreakerSettings {
    fn default() -> Self {
        Self { failures: 5, pause: Duration::from_secs(60), probes: 3 }
    }
}

/// A circuit breaker for one service or peer. Use [`Breaker::begin`] before each call and [`Breaker::end`] after it.
#[derive(Clone, Debug, Default)]
pub struct Breaker {
    settings: BreakerSettings,
    state: State,
    /// The number of state changes. It identifies the state in which a call began.
    states: u64,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Closed { failures: u32 },
    Open { until: Duration },
    HalfOpen { since: Duration, begun: u32, succeeded: u32 },
}

impl Default for State {
    fn default() -> Self {
        Self::Closed { failures: 0 }
    }
}

/// A permitted call. Pass it to [`Breaker::end`]. A dropped call counts as neither success nor failure.
#[must_use = "pass the call to `Breaker::end`"]
#[derive(Debug, PartialEq, Eq)]
pub struct Call {
    state: u64,
}

/// The breaker refused a call. Nothing has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("calls are paused after too many consecutive failures")]
pub struct Refused {
    /// When to retry, on the clock that the breaker is given.
    pub until: Duration,
}

impl Breaker {
    /// A closed breaker. `failures` and `probes` are raised to at least 1.
    pub fn new(settings: BreakerSettings) -> Self {
        let (failures, probes) = (settings.failures.max(1), settings.probes.max(1));
        Self { settings: BreakerSettings { failures, probes, ..settings }, ..Self::default() }
    }

    /// Starts a call, unless the breaker refuses it.
    pub fn begin(&mut self, now: Duration) -> Result<Call, Refused> {
        match self.state {
            State::Open { until } if now < until => return Err(Refused { until }),
            State::Open { .. } => self.enter(State::HalfOpen { since: now, begun: 0, succeeded: 0 }),
            State::HalfOpen { since, begun, succeeded } if begun >= self.settings.probes => {
                let until = since.saturating_add(self.settings.pause);
                if now < until {
                    return Err(Refused { until });
                }
                // Keep the state number, so that probes that take longer than a pause still count.
                self.state = State::HalfOpen { since: now, begun: succeeded, succeeded };
            }
            State::Closed { .. } | State::HalfOpen { .. } => {}
        }
        if let State::HalfOpen { begun, .. } = &mut self.state {
            *begun += 1;
        }
        Ok(Call { state: self.states })
    }

    /// Records the result of a call.
    pub fn end(&mut self, call: Call, is_success: bool, now: Duration) {
        if call.state != self.states {
            return;
        }
        match &mut self.state {
            State::Closed { failures } if is_success => *failures = 0,
            State::Closed { failures } => {
                *failures += 1;
                if *failures >= self.settings.failures {
                    self.open(now);
                }
            }
            State::HalfOpen { succeeded, .. } if is_success => {
                *succeeded += 1;
                if *succeeded >= self.settings.probes {
                    self.enter(State::default());
                }
            }
            State::HalfOpen { .. } => self.open(now),
            State::Open { .. } => unreachable!("no call begins while the breaker is open"),
        }
    }

    /// Whether [`Self::begin`] would refuse now.
    pub fn is_open(&self, now: Duration) -> bool {
        self.clone().begin(now).is_err()
    }

    fn open(&mut self, now: Duration) {
        self.enter(State::Open { until: now.saturating_add(self.settings.pause) });
    }

    fn enter(&mut self, state: State) {
        (self.state, self.states) = (state, self.states + 1);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use rejoin_testkit::properties;

    use super::*;

    const PAUSE: Duration = Duration::from_secs(60);

    fn opened() -> Breaker {
        let mut breaker = Breaker::default();
        for _ in 0..5 {
            let call = breaker.begin(Duration::ZERO).expect("closed");
            breaker.end(call, false, Duration::ZERO);
        }
        breaker
    }

    #[test]
    fn five_failures_in_a_row_open_it_for_a_minute() {
        let mut breaker = Breaker::default();
        for is_success in [false, false, false, false, true, false, false, false, false] {
            let call = breaker.begin(Duration::ZERO).expect("never five in a row");
            breaker.end(call, is_success, Duration::ZERO);
        }
        assert!(!breaker.is_open(Duration::ZERO));
        let mut breaker = opened();
        assert_eq!(breaker.begin(PAUSE - Duration::from_nanos(1)), Err(Refused { until: PAUSE }));
        assert!(breaker.begin(PAUSE).is_ok());
    }

    #[test]
    fn three_probes_close_it_and_one_that_fails_opens_it() {
        let mut breaker = opened();
        let probes: Vec<_> = (0..3).map(|_| breaker.begin(PAUSE).expect("a probe")).collect();
        assert!(breaker.is_open(PAUSE), "three and no more");
        probes.into_iter().for_each(|probe| breaker.end(probe, true, PAUSE));
        assert!((0..100).all(|_| breaker.begin(PAUSE).is_ok()), "closed");

        let mut breaker = opened();
        let (good, bad) = (breaker.begin(PAUSE).expect("a probe"), breaker.begin(PAUSE).expect("a probe"));
        breaker.end(bad, false, PAUSE);
        assert_eq!(breaker.begin(PAUSE), Err(Refused { until: 2 * PAUSE }));
        breaker.end(good, true, PAUSE);
        assert!(breaker.is_open(PAUSE), "the good probe began before the failure");
    }

    #[test]
    fn calls_that_began_before_it_opened_are_ignored() {
        let mut breaker = Breaker::default();
        let late: Vec<_> = (0..20).map(|_| breaker.begin(Duration::ZERO).expect("closed")).collect();
        late.into_iter().for_each(|call| breaker.end(call, false, Duration::ZERO));
        assert_eq!(breaker.begin(Duration::ZERO), Err(Refused { until: PAUSE }), "opened once");
    }

    #[test]
    fn probes_that_never_end_make_room_for_others() {
        let mut breaker = opened();
        for _ in 0..3 {
            drop(breaker.begin(PAUSE).expect("a probe"));
        }
        assert_eq!(breaker.begin(PAUSE), Err(Refused { until: 2 * PAUSE }));
        assert!(breaker.begin(2 * PAUSE).is_ok());
    }

    /// Regression: each pause started a new half-open state, so probes that took longer than a pause did not count.
    #[test]
    fn probes_that_take_longer_than_a_pause_close_it() {
        let mut breaker = opened();
        let slow: Vec<_> = (0..3).map(|_| breaker.begin(PAUSE).expect("a probe")).collect();
        drop(breaker.begin(2 * PAUSE).expect("there is room for others"));
        slow.into_iter().for_each(|probe| breaker.end(probe, true, 2 * PAUSE));
        assert!((0..100).all(|_| breaker.begin(2 * PAUSE).is_ok()), "closed");
    }

    properties! {
        /// The breaker never refuses for longer than its pause, and closes once the service has recovered.
        fn the_breaker_always_recovers(steps: Vec<(u8, Option<bool>)>) -> bool {
            let (mut breaker, mut now) = (Breaker::default(), Duration::ZERO);
            for (seconds, outcome) in steps {
                now += Duration::from_secs(u64::from(seconds));
                match (breaker.begin(now), outcome) {
                    (Ok(call), Some(is_success)) => breaker.end(call, is_success, now),
                    (Ok(_), None) => {}
                    (Err(refused), _) if refused.until <= now || refused.until > now + PAUSE => return false,
                    (Err(_), _) => {}
                }
            }
            for _ in 0..10 {
                match breaker.begin(now) {
                    Ok(call) => breaker.end(call, true, now),
                    Err(refused) => now = refused.until,
                }
            }
            matches!(breaker.state, State::Closed { .. })
        }
    }
}
