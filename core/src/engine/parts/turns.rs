//! The engine's state for previews and turns.

pub(in crate::engine) struct Turns {
    /// More bytes of deltas than this are previewed. Fewer are not worth the round trip.
    pub(in crate::engine) preview_above: usize,
    /// When the next wait for a turn ends.
    pub(in crate::engine) next_at: Option<u64>,
}

impl Default for Turns {
    fn default() -> Self {
        Self { preview_above: 32 * 1024, next_at: None }
    }
}
