//! The merge rule, shared by standalone values and the engine.
//!
//! *Join: an entry survives if both sides hold it, or if one side holds it and the other has never seen its dot.* A dot that a
//! side has seen (its vector covers it) and does not hold was killed there. So no tombstone is needed, and deleted data never
//! returns, however long a replica was offline.
//!
//! There are two entry points. [`apply`] takes one delta that is next in sequence. [`join`] takes a remote state, or its new
//! part: its vector, its live dots under that vector, and the entries not known here. If that does not fit in memory, the caller
//! runs the join in steps: [`insert_new`] for some entries at a time, then [`remove_dead`] over each of the [`spans`].

use alloc::vec::Vec;

use crate::clock::VersionVector;
use crate::id::{Dot, ReplicaId};
use crate::planted::{Planted, Rule};
use crate::row::{Delta, DotRuns, DotSet, Entry, RowKey};

/// A container of entries under a version vector.
pub trait Holder {
    /// Why the holder cannot be read or written.
    type Error;

    /// Whether the vector covers the dot.
    fn seen(&self, dot: &Dot) -> bool;

    /// The first `most` live seqs of `replica` within `first..=last`, ascending. The cost depends on the number of live seqs, not
    /// on the width of the range.
    fn live_within(
        &self,
        replica: &ReplicaId,
        first: u64,
        last: u64,
        most: usize,
    ) -> Result<Vec<u64>, Self::Error>;

    /// Makes an entry live.
    fn insert(&mut self, key: &RowKey, entry: Entry) -> Result<(), Self::Error>;

    /// Kills a live dot; nothing happens when it is not live.
    fn remove(&mut self, dot: &Dot) -> Result<(), Self::Error>;

    /// Removes a live dot that another replica killed. Does nothing if the dot is not live. If the dot's author has forked, the
    /// other replica may have meant a different entry. A holder that detects this may keep its entry separately.
    fn lose(&mut self, dot: &Dot, _how: Loss) -> Result<(), Self::Error> {
        self.remove(dot)
    }
}

/// How a remote kill of an entry became known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// A delta names its dot.
    Named,
    /// The other side has seen its dot and does not hold it.
    Missing,
}

/// A set of dots in any representation.
pub trait Dots {
    /// Whether it holds the dot.
    fn has(&self, dot: &Dot) -> bool;
}

impl Dots for DotSet {
    fn has(&self, dot: &Dot) -> bool {
        self.contains(dot)
    }
}

impl Dots for &DotRuns {
    fn has(&self, dot: &Dot) -> bool {
        self.contains(dot)
    }
}

/// The parts of a remote state that a merge needs.
#[derive(Clone, Debug, Default)]
pub struct Snapshot<L = DotSet> {
    /// The version vector of the remote side.
    pub vv: VersionVector,
    /// The dots that are live on the remote side, under `vv` and above `compared`.
    pub live: L,
    /// Up to this vector, the two sides were compared instead of listing the live dots.
    pub compared: VersionVector,
    /// The dots up to `compared` that are live locally and dead on the remote side.
    pub dead: DotSet,
    /// The local vector when the session began. Only a planted fault reads it.
    #[cfg(feature = "planted")]
    pub known_at_start: VersionVector,
}

impl<L> Snapshot<L> {
    /// A whole state, with no compared part.
    pub fn whole(vv: VersionVector, live: L) -> Self {
        Self {
            vv,
            live,
            compared: VersionVector::default(),
            dead: DotSet::default(),
            #[cfg(feature = "planted")]
            known_at_start: VersionVector::default(),
        }
    }
}

/// Applies a delta that is next in sequence and whose dependencies and kills are known. The caller advances the vector.
pub fn apply<H: Holder>(holder: &mut H, delta: &Delta) -> Result<(), H::Error> {
    kill(holder, delta)?;
    delta.entries().try_for_each(|(key, entry)| holder.insert(key, entry))
}

/// The first half of [`apply`]: removes the entries that a delta kills.
pub(crate) fn kill<H: Holder>(holder: &mut H, delta: &Delta) -> Result<(), H::Error> {
    for (replica, runs) in delta.kills.iter() {
        for (first, last) in runs.iter() {
            // A kill names only a dot. After a fork it may mean a different entry than the local one.
            if first == last {
                // Most runs have one dot, and `lose` looks that dot up anyway.
                holder.lose(&Dot::new(*replica, first), Loss::Named)?;
                continue;
            }
            for seq in holder.live_within(replica, first, last, usize::MAX)? {
                holder.lose(&Dot::new(*replica, seq), Loss::Named)?;
            }
        }
    }
    Ok(())
}

/// Joins a remote state. `entries` holds at least its live entries that are not known here. The caller advances the vector to the
/// maximum of both, in the same commit.
pub fn join<H: Holder, L: Dots>(
    holder: &mut H,
    theirs: &Snapshot<L>,
    entries: impl IntoIterator<Item = (RowKey, Entry)>,
    planted: Planted,
) -> Result<(), H::Error> {
    insert_new(holder, theirs, entries, planted)?;
    for mut span in spans(theirs) {
        while remove_dead(holder, theirs, &mut span, planted)? {}
    }
    Ok(())
}

/// The first half of a join, for some of the entries. Inserts those that are live remotely and were never seen locally.
pub fn insert_new<H: Holder, L: Dots>(
    holder: &mut H,
    theirs: &Snapshot<L>,
    entries: impl IntoIterator<Item = (RowKey, Entry)>,
    planted: Planted,
) -> Result<(), H::Error> {
    for (key, entry) in entries {
        // A dot that is not live remotely was killed there, or is beyond `vv`. A dot seen locally is already held or killed.
        let live = theirs.live.has(&entry.dot) || !planted.keeps(Rule::AInsertIfLive);
        let unknown = !holder.seen(&entry.dot) || !planted.keeps(Rule::AInsertIfUnknown);
        if live && unknown {
            holder.insert(&key, entry)?;
        }
    }
    Ok(())
}

/// A range of seqs of one replica that may contain killed dots.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub(crate) replica: ReplicaId,
    first: u64,
    last: u64,
    /// All of these seqs are known to be dead on the remote side.
    listed: bool,
}

impl Span {
    /// Leaves out the seqs above `last`.
    pub(crate) fn end_at(&mut self, last: u64) {
        self.last = self.last.min(last);
    }
}

/// The maximum number of live dots that one step checks.
const PAGE: usize = 1024;

/// The spans in which a join with this remote state may kill dots.
pub fn spans<L>(theirs: &Snapshot<L>) -> impl Iterator<Item = Span> + '_ {
    let listed = theirs.dead.runs().map(|(replica, first, last)| Span { replica, first, last, listed: true });
    let told = theirs.vv.iter().map(|(replica, last)| {
        let first = theirs.compared.seq(&replica).saturating_add(1);
        Span { replica, first, last, listed: false }
    });
    listed.chain(told)
}

/// The second half of a join, for one page of a span. Kills the dots that the remote side has seen and does not hold. Returns
/// whether the span has more pages.
pub fn remove_dead<H: Holder, L: Dots>(
    holder: &mut H,
    theirs: &Snapshot<L>,
    span: &mut Span,
    planted: Planted,
) -> Result<bool, H::Error> {
    let (dying, more) = dying(theirs, span, planted, |replica, first, last, most| {
        holder.live_within(replica, first, last, most)
    })?;
    dying.iter().try_for_each(|dot| holder.lose(dot, Loss::Missing))?;
    Ok(more)
}

/// The dots to kill in one page of a span, among the [live](Holder::live_within) ones, and whether the span has more pages.
pub(crate) fn dying<E, L: Dots>(
    theirs: &Snapshot<L>,
    span: &mut Span,
    planted: Planted,
    live_within: impl FnOnce(&ReplicaId, u64, u64, usize) -> Result<Vec<u64>, E>,
) -> Result<(Vec<Dot>, bool), E> {
    if !planted.keeps(Rule::BRemoveDead) {
        return Ok((Vec::new(), false));
    }
    let Span { replica, first, last, listed } = *span;
    let held = live_within(&replica, first, last, PAGE)?;
    let is_learned = |dot: &Dot| planted.keeps(Rule::BRemoveLearned) || was_known(theirs, dot);
    let dots = held.iter().map(|seq| Dot::new(replica, *seq));
    let dying = dots.filter(|dot| listed || (!theirs.live.has(dot) && is_learned(dot))).collect();
    let Some(done) = held.last().filter(|_| held.len() == PAGE) else { return Ok((dying, false)) };
    span.first = done + 1;
    Ok((dying, span.first <= last))
}

#[cfg(feature = "planted")]
fn was_known<L>(theirs: &Snapshot<L>, dot: &Dot) -> bool {
    theirs.known_at_start.contains(dot)
}

#[cfg(not(feature = "planted"))]
const fn was_known<L>(_theirs: &Snapshot<L>, _dot: &Dot) -> bool {
    true
}
