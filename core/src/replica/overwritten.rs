//! Leaves out the entries that a series of received deltas both writes and kills.
//!
//! A counter or a busy key is overwritten by nearly every delta of its author. The deltas of one plan become visible together,
//! so such entries need no hash and no row. The log is not affected, because it takes the canonical bytes.

use alloc::vec::Vec;

use crate::id::Dot;
use crate::row::Runs;
use crate::state::Received;

/// Removes such puts and their kills from the decoded deltas. The caller must apply all of the deltas, or none.
pub(super) fn drop_overwritten(deltas: &mut [Received]) {
    let continues = |Received { delta: one, .. }: &Received, Received { delta: next, .. }: &Received| {
        one.replica == next.replica && one.last_seq() == next.first_seq - 1
    };
    for series in deltas.chunk_by_mut(continues) {
        let [Received { delta, .. }, later @ ..] = series else { continue };
        let (first, mut killed) = (Dot::new(delta.replica, delta.first_seq), Vec::with_capacity(later.len()));
        later.iter_mut().for_each(|received| received.delta.kills.move_from(first, &mut killed));
        if killed.is_empty() {
            continue;
        }
        // Each insert then appends.
        killed.sort_unstable();
        let mut dead = Runs::default();
        killed.into_iter().for_each(|(first, last)| dead.insert_range(first, last));
        for Received { delta, .. } in series {
            delta.puts.retain(|put| !dead.contains(delta.first_seq + u64::from(put.offset)));
        }
    }
}
