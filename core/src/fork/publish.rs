//! Moves the [published head](crate::state::published), and compares other heads with the own history.

use crate::id::{Chain, Dot, cut};
use crate::identity::signed_head;
use crate::limits::UNTOLD_DELTAS;
use crate::planted::Rule;
use crate::replica::Space;
use crate::state::tags::ChainTag;
use crate::state::{Head, Tags, log};
use crate::store::{Store, StoreError};

impl<S: Store> Space<S> {
    /// Call this before own dots up to `seq` are sent, and when a peer turns out to know them.
    pub(crate) fn mark_published(&mut self, seq: u64) {
        let end = self.own.published.end_of(seq).filter(|_| seq > self.own.published.seq());
        if let Some(head) = end.and_then(|(seq, chain)| self.own_head(seq, chain)) {
            self.own.published.advance(head);
        }
    }

    pub(crate) fn mark_durable_published(&mut self) {
        if let Some(own) = self.replica() {
            self.mark_published(self.durable.heads.seq(&own));
        }
    }

    /// A device that is offline for months would fill memory. Beyond [`UNTOLD_DELTAS`], the older half counts as published.
    pub(crate) fn limit_unpublished(&mut self) {
        let unpublished = self.own.published.unpublished();
        let Some(own) = self.replica().filter(|_| unpublished.len() > UNTOLD_DELTAS) else { return };
        let durable = self.durable.heads.seq(&own);
        let older = unpublished[..UNTOLD_DELTAS / 2].iter().map(|(end, _)| *end).rfind(|end| *end <= durable);
        if let Some(end) = older.filter(|_| !self.is_merging() && !self.is_sending_paused()) {
            self.mark_published(end);
        }
    }

    /// Whether a rename or a revocation is not durable yet. Until it is, sessions would send a state that is outdated.
    pub(crate) fn is_sending_paused(&self) -> bool {
        self.own.pending_rename.is_some()
            || !self.own.unchecked.is_empty()
            || (!self.permissions.is_settled() && self.planted.keeps(Rule::RecountFirst))
    }

    pub(super) fn signed_published_head(&self) -> Option<Head> {
        let own = self.replica()?;
        self.own.published.signed(|seq, chain| self.identity.sign(&signed_head(&self.id, &own, seq, chain)))
    }

    /// The own head at the end of an unpublished delta, apart from its signature.
    fn own_head(&self, seq: u64, chain: Chain) -> Option<Head> {
        let own = self.replica()?;
        if let Some(durable) =
            self.durable.heads.get(&own).filter(|head| (head.seq, head.chain) == (seq, chain))
        {
            return Some(durable.clone());
        }
        let head = self.heads.get(&own)?;
        let tags = Tags::of(self.own.published.ends().filter(|(end, _)| *end < seq).collect());
        Some(Head { seq, chain, floor: head.floor.min(seq), tags, ..*head })
    }

    /// Whether the own history has a chain tag at a seq. `None` if that is no longer known.
    pub(crate) fn own_passes(&mut self, seq: u64, tag: &ChainTag) -> Result<Option<bool>, StoreError> {
        self.seal()?;
        let Some(own) = self.replica() else { return Ok(None) };
        if let Some(passes) = self.own.published.passes(seq, tag) {
            return Ok(Some(passes));
        }
        if self.heads.get(&own).is_none_or(|head| seq < head.floor) {
            return Ok(None);
        }
        Ok(Some(self.chain_at(Dot::new(own, seq))?.is_some_and(|chain| cut::<8>(&chain.0) == *tag)))
    }

    /// The chain at a dot, if the head or the log has it. Seal the pending delta first.
    pub(super) fn chain_at(&self, dot: Dot) -> Result<Option<Chain>, StoreError> {
        let mut chain =
            self.heads.get(&dot.replica).filter(|head| head.seq == dot.seq).map(|head| head.chain);
        if chain.is_none() {
            log::visit(&self.overlay, &mut |next| {
                chain = (next.first == Dot::new(dot.replica, dot.seq + 1)).then_some(next.stored.previous);
                Ok(chain.is_none())
            })?;
        }
        Ok(chain)
    }
}
