//! The published head: how much of this replica's own history peers may know.
//!
//! A machine image can be restored or cloned unnoticed, and then two stores write under one id. Each dot then names two
//! entries, and no merge can keep both. But deltas that no peer holds can still get a new id: see `fork/rename.rs`.
//!
//! A delta that a peer holds must never get a second name, so the published head errs upwards. A delta counts as published
//! when it is sent, whether or not it arrives. Opening a store publishes all of it, because a copy may have sent it. So this
//! state lives only in memory: one head, and 40 bytes for each delta above it.
//!
//! The published head is also evidence. A peer that knows more of this id has it from another copy of the store.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::id::{Chain, Signature, cut};
use crate::row::{Entry, RowKey};
use crate::state::heads::Head;
use crate::state::tags::ChainTag;

/// See the module page.
#[derive(Clone, Debug, Default)]
pub(crate) struct Published {
    /// `None` if no delta of this id was ever sent. Its signature is unused: [`Published::signed`] replaces it.
    head: Option<Head>,
    /// The last seq and the chain of each delta above the head.
    unpublished: Vec<(u64, Chain)>,
    pub(crate) overwritten: Overwritten,
}

/// Own entries that unpublished writes have replaced, oldest first. Only for rows that name the own id, such as counters.
pub(crate) type Overwritten = BTreeMap<RowKey, Vec<Overwrite>>;

#[derive(Clone, Debug)]
pub(crate) struct Overwrite {
    pub(crate) entry: Entry,
    /// The seq of the write that replaced it.
    pub(crate) by: u64,
    /// That write removed the row.
    pub(crate) cleared: bool,
}

impl Published {
    /// Everything up to `head` is published.
    pub(crate) fn up_to(head: Option<&Head>) -> Self {
        Self { head: head.cloned(), ..Self::default() }
    }

    /// Nothing is published.
    pub(crate) const fn nothing(unpublished: Vec<(u64, Chain)>) -> Self {
        Self { head: None, unpublished, overwritten: Overwritten::new() }
    }

    /// The head, with a new signature of its seq and chain. Only a rename needs one, so none is made for each frame.
    pub(crate) fn signed(&self, sign: impl FnOnce(u64, &Chain) -> Signature) -> Option<Head> {
        self.head.clone().map(|head| Head { signature: sign(head.seq, &head.chain), ..head })
    }

    /// Whether the own history has a chain tag at a seq. `None` if only the log can tell.
    pub(crate) fn passes(&self, seq: u64, tag: &ChainTag) -> Option<bool> {
        match &self.head {
            Some(head) if seq < head.seq => head.passes(seq, tag),
            _ => Some(self.ends().any(|end| end == (seq, *tag))),
        }
    }

    pub(crate) fn seq(&self) -> u64 {
        self.head.as_ref().map_or(0, |head| head.seq)
    }

    pub(crate) fn unpublished(&self) -> &[(u64, Chain)] {
        &self.unpublished
    }

    pub(crate) fn on_sealed(&mut self, seq: u64, chain: Chain) {
        self.unpublished.push((seq, chain));
    }

    /// A failed commit has lost the deltas above `seq`.
    pub(crate) fn on_lost(&mut self, seq: u64) {
        self.unpublished.retain(|(end, _)| *end <= seq);
        self.retain_overwrites(|overwrite| overwrite.by <= seq);
    }

    pub(crate) fn advance(&mut self, head: Head) {
        self.unpublished.retain(|(end, _)| *end > head.seq);
        self.unpublished.shrink_to(2 * self.unpublished.len());
        self.retain_overwrites(|overwrite| overwrite.by > head.seq);
        self.head = Some(head);
    }

    fn retain_overwrites(&mut self, keep: impl Fn(&Overwrite) -> bool) {
        self.overwritten.retain(|_, overwrites| {
            overwrites.retain(&keep);
            !overwrites.is_empty()
        });
    }

    /// The ends of all own deltas that are known without the log.
    pub(crate) fn ends(&self) -> impl Iterator<Item = (u64, ChainTag)> + '_ {
        let head = self.head.as_ref().map(|head| (head.seq, head.tag()));
        let before = self.head.iter().flat_map(|head| head.tags.ends());
        before.chain(head).chain(self.unpublished.iter().map(|(seq, chain)| (*seq, cut(&chain.0))))
    }

    /// The end of the unpublished delta that holds `seq`.
    pub(crate) fn end_of(&self, seq: u64) -> Option<(u64, Chain)> {
        self.unpublished.get(self.unpublished.partition_point(|(end, _)| *end < seq)).copied()
    }
}
