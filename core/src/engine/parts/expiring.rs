//! The timer for rows that expire.

use crate::derived::expiry::Due;

#[derive(Default)]
pub(crate) struct Expiring {
    /// Expiries up to this time were reported. `None` before the first call.
    pub(crate) reported: Option<u64>,
    /// The next expiry, the version of the index that it was read from, and when to check by the monotonic clock.
    pub(crate) next: Option<u64>,
    pub(crate) list: Option<u64>,
    pub(crate) wake: Option<u64>,
    /// The number of consecutive checks at which the wall clock had not moved, and its time.
    pub(crate) stuck: (u32, u64),
    /// Where the next sweep continues.
    pub(crate) sweep: Option<Due>,
    /// The index is not built, because a row is damaged or the host is closing.
    pub(crate) gave_up: bool,
}
