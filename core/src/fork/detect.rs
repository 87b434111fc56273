//! Detects forks from signed heads. A peer's word alone never takes an id from its owner.

use crate::boundary::Event;
use crate::id::{Dot, ReplicaId};
use crate::identity::signed_head;
use crate::planted::Rule;
use crate::replica::Space;
use crate::state::own_id::ForeignHead;
use crate::state::{SignedHead, Tags};
use crate::store::{Store, StoreError};

/// Most heads that wait for a merge. A peer repeats one that is dropped.
const UNCHECKED_HEADS: usize = 8;

impl<S: Store> Space<S> {
    /// Whether the author of a known replica has signed a head.
    pub(crate) fn is_signed(&self, head: &SignedHead) -> bool {
        let SignedHead { replica, seq, chain, signature } = head;
        let own = || (self.replica() == Some(*replica)).then(|| self.identity.device());
        let device = self.heads.get(replica).map(|head| head.device).or_else(own);
        device.is_some_and(|device| {
            self.identity.verify(&device, &signed_head(&self.id, replica, *seq, chain), signature)
        })
    }

    /// Compares a signed head and its tags with the known history. Returns whether own deltas were renamed, or will be
    /// after a merge. What the sessions know about the own id is then outdated.
    pub(crate) fn check_head(&mut self, theirs: &SignedHead, tags: &Tags) -> Result<bool, StoreError> {
        let renames = self.stats.renames;
        if self.replica() == Some(theirs.replica) {
            if !self.planted.keeps(Rule::H6NewIncarnation) {
                return Ok(false);
            }
            match self.own_passes(theirs.seq, &theirs.tag())? {
                Some(true) => self.mark_published(theirs.seq),
                // The merge will replace what is in memory, so the rename must wait for it.
                Some(false) if self.is_merging() => {
                    if self.own.unchecked.len() < UNCHECKED_HEADS {
                        self.own.unchecked.push(ForeignHead {
                            head: *theirs,
                            tags: tags.clone(),
                            is_fork: false,
                        });
                    }
                    return Ok(true);
                }
                Some(false) => self.leave_forked_id(theirs, tags)?,
                None => {}
            }
        }
        if self.contradicts(theirs, tags)? {
            self.mark_forked(theirs.replica)?;
        }
        Ok(self.stats.renames > renames)
    }

    /// Like [`Space::check_head`] for a head that deltas have shown to be of another history, whatever its tags say.
    pub(crate) fn check_forked_head(&mut self, theirs: &SignedHead, tags: &Tags) -> Result<(), StoreError> {
        let waiting = self.own.unchecked.len();
        if !self.check_head(theirs, tags)? {
            return self.mark_forked(theirs.replica);
        }
        if let Some(added) = self.own.unchecked.get_mut(waiting) {
            added.is_fork = true;
        }
        Ok(())
    }

    /// Checks the heads that arrived during a merge, once it has ended.
    pub(crate) fn check_waiting_heads(&mut self) -> Result<(), StoreError> {
        if self.is_merging() {
            return Ok(());
        }
        for ForeignHead { head, tags, is_fork } in core::mem::take(&mut self.own.unchecked) {
            // Sending was paused, also for the hello that reports dropped deltas.
            self.intake.has_dropped = true;
            if is_fork {
                self.check_forked_head(&head, &tags)?
            } else {
                self.check_head(&head, &tags).map(drop)?
            }
        }
        Ok(())
    }

    /// Another store has written under the own id.
    fn leave_forked_id(&mut self, theirs: &SignedHead, tags: &Tags) -> Result<(), StoreError> {
        // Their history contains all of this one, so no delta needs a new id.
        if self
            .heads
            .get(&theirs.replica)
            .is_none_or(|mine| tags.ends().any(|end| end == (mine.seq, mine.tag())))
        {
            return self.retire();
        }
        // The copy may have sent everything that the two histories have in common.
        for (seq, tag) in tags.ends().rev() {
            if self.own_passes(seq, &tag)? == Some(true) {
                self.mark_published(seq);
                break;
            }
        }
        self.rename_unpublished()
    }

    /// Whether a head and the known one cannot be of one history, as far as the log and the tags show.
    fn contradicts(&mut self, theirs: &SignedHead, tags: &Tags) -> Result<bool, StoreError> {
        // Sealing may push deltas out of the log, so it comes first.
        self.seal()?;
        let Some(mine) = self.heads.get(&theirs.replica) else { return Ok(false) };
        if theirs.seq > mine.seq {
            return Ok(tags.pass(mine.seq, &mine.tag()) == Some(false));
        }
        if mine.floor <= theirs.seq {
            // Above the floor, the log has every head that the replica ever had.
            return Ok(self.chain_at(Dot::new(theirs.replica, theirs.seq))? != Some(theirs.chain));
        }
        Ok(mine.passes(theirs.seq, &theirs.tag()) == Some(false))
    }

    /// Records that an id has two signed histories. No store writes under it again, and its rows travel only in snapshots.
    pub(crate) fn mark_forked(&mut self, replica: ReplicaId) -> Result<(), StoreError> {
        if self.replica() == Some(replica) {
            self.retire()?;
        }
        if self.set_forked(replica) {
            self.stats.forks += 1;
            self.events.push(Event::Fork { replica });
        }
        Ok(())
    }

    /// Returns `false` if the fork is known already, or the replica is not.
    pub(crate) fn set_forked(&mut self, replica: ReplicaId) -> bool {
        let is_news = self.heads.get(&replica).is_some_and(|head| !head.forked);
        if is_news && let Some(head) = self.heads.change(replica) {
            (head.forked, head.floor) = (true, head.seq);
        }
        is_news
    }
}
