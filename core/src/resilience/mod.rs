//! Tools that keep a failing peer or service from harming the rest of a system.
//!
//! | type | question | idea |
//! |---|---|---|
//! | [`PhiDetector`] | is a peer down, or only late? | suspicion grows with silence, based on the link's history |
//! | [`Backoff`] | when to retry? | growing pauses with random jitter |
//! | [`Breaker`] | is a call worth trying now? | pause after consecutive failures, then send a few probes |
//! | [`Bulkhead`] | how much may one user hold? | a limited share, so that a slow user never holds everything |
//! | [`Bucket`] | how fast may a user act? | a burst, then a fixed rate |
//!
//! All five are plain values without IO. The caller passes the time as a [`Duration`] on a monotonic clock, such as `started.elapsed()`.
//! The caller also passes random numbers. So tests and the simulator control time, and the peer driver, sagas and apps can share the same
//! rules.
//!
//! ```
//! use core::time::Duration;
//! use rejoin_core::resilience::{Backoff, Breaker};
//!
//! /// Charges a card. Gives up after five tries, and skips calls while the breaker is open.
//! fn charge(bank: &mut Breaker, call: impl Fn() -> bool, mut now: Duration, mut draw: impl FnMut() -> u64) -> bool {
//!     let backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
//!     for failures in 1..=5 {
//!         match bank.begin(now) {
//!             Ok(begun) => {
//!                 let is_done = call();
//!                 bank.end(begun, is_done, now);
//!                 if is_done {
//!                     return true;
//!                 }
//!                 now += backoff.pause(failures, draw()); // an app waits here
//!             }
//!             Err(refused) => now = refused.until,
//!         }
//!     }
//!     false
//! }
//!
//! let mut bank = Breaker::default();
//! assert!(charge(&mut bank, || true, Duration::ZERO, || 7));
//! assert!(!charge(&mut bank, || false, Duration::ZERO, || 7));
//! assert!(bank.begin(Duration::from_secs(30)).is_err(), "five consecutive failures open the breaker for a minute");
//! ```
//!
//! [`Duration`]: core::time::Duration

mod backoff;
mod breaker;
mod bucket;
mod bulkhead;
mod phi;

pub use backoff::Backoff;
pub use breaker::{Breaker, BreakerSettings, Call, Refused};
pub use bucket::Bucket;
pub use bulkhead::Bulkhead;
pub use phi::PhiDetector;
