//! This device's wall clock, and what received changes show about the clocks of other devices.

use super::Timestamp;

#[derive(Clone, Copy, Default)]
pub(crate) struct WallClock {
    /// The wall clock at the host's last call.
    pub(crate) ms: u64,
    /// The furthest that a received timestamp was ahead of the monotonic clock.
    lead: Option<i64>,
}

impl WallClock {
    pub(crate) fn observe(&mut self, remote: Timestamp, mono_ms: u64) {
        self.lead = self.lead.max(Some(remote.millis().wrapping_sub(mono_ms).cast_signed()));
    }

    /// A time that another device's clock has reached by now. `None` until a change arrives.
    pub(crate) fn of_others(self, mono_ms: u64) -> Option<u64> {
        self.lead.map(|lead| mono_ms.saturating_add_signed(lead))
    }
}
