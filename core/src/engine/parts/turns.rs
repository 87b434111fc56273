//! The engine's state for previews and turns.

pub(in crate::engine) struct Turns {
    /// More bytes of deltas than this are previewed. Fewer are not worth the round trip.
    pub(in crate::engine) preview_above: usize,
    /// When the next wait for a turn ends.
    pub(in crate::engine) next_at: Option<u64>,
}

impl Turns {
    /// A device that `keeps` no data never waits: a tab that closes before the answer would lose its write.
    pub(in crate::engine) const fn new(keeps: bool) -> Self {
        Self { preview_above: if keeps { 32 * 1024 } else { usize::MAX }, next_at: None }
    }
}
