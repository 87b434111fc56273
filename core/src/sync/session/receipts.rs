//! Receipts for deltas that the peer sent by gossip, which no acknowledgement of a data frame covers.
//!
//! A receipt is a `Vector` that lists only the replicas concerned, followed by a `Root`.

use alloc::vec::Vec;

use crate::codec::BoundedVec;
use crate::id::Dot;
use crate::limits::HELLO_LISTED;
use crate::replica::Space;
use crate::store::Store;
use crate::sync::message::{Key, Vector};
use crate::sync::session::summary::entry;

#[derive(Default)]
pub(crate) struct Receipts {
    /// The newest gossiped dot of each replica for which the peer awaits a receipt.
    owed: Vec<Dot>,
    /// The durable generation of the last receipt.
    generation: Option<u64>,
}

impl Receipts {
    /// Beyond the limit, the next hello serves as the receipt.
    pub(super) fn owe(&mut self, dot: Dot) {
        if let Some(owed) = self.owed.iter_mut().find(|owed| owed.replica == dot.replica) {
            owed.seq = owed.seq.max(dot.seq);
        } else if self.owed.len() < HELLO_LISTED {
            self.owed.push(dot);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.owed.is_empty()
    }

    /// The receipt to send, if more has become durable since the last one.
    pub(crate) fn take<S: Store>(&mut self, space: &Space<S>, key: Key) -> Option<Vector> {
        let (generation, heads) = (space.durable.generation, &space.durable.heads);
        // Under steady writes the newest delta is never durable yet, so each commit gets a receipt.
        if !self.owed.iter().any(|dot| heads.contains(dot))
            && self.generation.is_none_or(|at| at == generation)
        {
            self.generation = Some(generation);
            return None;
        }
        let receipt = receipt(space, key, &self.owed);
        self.owed.retain(|dot| !heads.contains(dot));
        self.generation = (!self.owed.is_empty()).then_some(generation);
        Some(receipt)
    }
}

/// The durable heads of the replicas of some dots.
pub(crate) fn receipt<S: Store>(space: &Space<S>, key: Key, dots: &[Dot]) -> Vector {
    let entries = dots.iter().filter_map(|dot| entry(space, key, &dot.replica)).collect();
    Vector { entries: BoundedVec::new(entries).expect("no message lists more than a vector"), last: false }
}
