//! The proof of equality: both sides claim their durable state, and equal claims prove equal data.
//!
//! A root can cost more than the changes that it covers. So claims are compared by their vectors first, and a side
//! withholds a costly claim that cannot be equal yet.

use crate::replica::Space;
use crate::store::{Store, StoreError};
use crate::sync::message::{Claim, Key};

/// Eager proofs after an unequal hello. The timer then takes over, because under steady writes no proof may ever succeed.
const PROOFS: u8 = 3;
/// Comparisons of all contents that may change neither side before the replicas count as diverged.
const REPAIRS: u8 = 3;

#[derive(Default)]
pub(crate) struct Proof {
    peer_claim: Option<Claim>,
    /// The durable generation that this side last claimed.
    claimed: Option<u64>,
    /// The last claim that this side sent was blank.
    is_withheld: bool,
    /// The durable generation at which both sides last agreed.
    agreed: Option<u64>,
    proofs_left: u8,
    last_repair: Option<Mismatch>,
}

/// Equal vectors with different roots: the contents under some dot differ.
#[derive(Clone, Copy)]
pub(crate) struct Mismatch {
    /// This side's claim and the peer's.
    claims: (Claim, Claim),
    /// Comparisons of all contents that changed neither claim.
    tries: u8,
}

impl Mismatch {
    pub(crate) const fn may_repair(&self) -> bool {
        self.tries < REPAIRS
    }

    /// Whether the last try has just failed. This is true only once.
    pub(crate) const fn has_just_diverged(&self) -> bool {
        self.tries == REPAIRS
    }
}

impl Proof {
    /// Returns the claim to send for the durable state.
    pub(crate) fn claim<S: Store>(&mut self, space: &mut Space<S>, key: Key) -> Result<Claim, StoreError> {
        (self.claimed, self.is_withheld) = (Some(space.durable.generation), false);
        own_claim(space, key)
    }

    /// Returns the claim to send instead, if the real one follows later.
    pub(crate) const fn withhold(&mut self) -> Claim {
        (self.claimed, self.is_withheld) = (None, true);
        Claim::BLANK
    }

    /// Whether this side has agreed at `generation`, while the peer has only a blank claim of it.
    pub(crate) fn owes_claim(&self, generation: u64) -> bool {
        self.is_withheld && self.agreed == Some(generation)
    }

    pub(crate) const fn on_claim(&mut self, claim: Claim) {
        self.peer_claim = Some(claim);
    }

    /// Whether the peer's newest claim matches the durable state.
    pub(crate) fn is_equal<S: Store>(
        &self,
        space: &mut Space<S>,
        key: Option<Key>,
    ) -> Result<bool, StoreError> {
        let Some(key) = key else { return Ok(false) };
        Ok(self.comparable(space, key)?.is_some_and(|(ours, theirs)| ours == theirs))
    }

    /// This side's claim and the peer's, if both have the same vector. Otherwise no root is computed.
    fn comparable<S: Store>(
        &self,
        space: &mut Space<S>,
        key: Key,
    ) -> Result<Option<(Claim, Claim)>, StoreError> {
        let theirs = self.peer_claim.filter(|theirs| theirs.vector == key.vector(&space.durable.digest()));
        theirs.map(|theirs| Ok((own_claim(space, key)?, theirs))).transpose()
    }

    pub(crate) const fn restart(&mut self) {
        self.proofs_left = PROOFS;
    }

    pub(crate) fn allow_one(&mut self) {
        self.proofs_left = self.proofs_left.max(1);
    }

    pub(crate) fn is_wanted(&self, generation: u64) -> bool {
        self.proofs_left > 0 && self.agreed != Some(generation)
    }

    /// Uses up an eager proof, unless `generation` was already claimed. Requires `is_wanted`.
    pub(crate) fn spend(&mut self, generation: u64) -> bool {
        let is_new = self.claimed != Some(generation);
        self.proofs_left -= u8::from(is_new);
        is_new
    }

    pub(crate) const fn agreed(&self) -> Option<u64> {
        self.agreed
    }

    /// Returns whether this is the first agreement at `generation`.
    pub(crate) fn agree(&mut self, generation: u64) -> bool {
        (self.proofs_left, self.last_repair) = (0, None);
        self.agreed.replace(generation) != Some(generation)
    }

    pub(crate) fn mismatch<S: Store>(
        &self,
        space: &mut Space<S>,
        key: Key,
    ) -> Result<Option<Mismatch>, StoreError> {
        let Some((ours, theirs)) = self.comparable(space, key)? else { return Ok(None) };
        if ours == theirs || !space.is_settled() {
            return Ok(None);
        }
        // A successful repair changes a claim and restarts the count. This ends, because the differences are finite.
        let last = self.last_repair.filter(|last| last.claims == (ours, theirs));
        Ok(Some(last.unwrap_or(Mismatch { claims: (ours, theirs), tries: 0 })))
    }

    pub(crate) const fn count_repair(&mut self, mismatch: Mismatch) {
        self.last_repair = Some(Mismatch { tries: mismatch.tries + 1, ..mismatch });
    }

    /// A comparison that the peer did not finish does not count as a try.
    pub(crate) const fn refund_repair(&mut self) {
        if let Some(last) = &mut self.last_repair {
            last.tries = last.tries.saturating_sub(1);
        }
    }

    pub(crate) const fn reset_repairs(&mut self) {
        self.last_repair = None;
    }
}

fn own_claim<S: Store>(space: &mut Space<S>, key: Key) -> Result<Claim, StoreError> {
    Ok(key.claim(&space.durable.digest(), &space.durable_root()?))
}
