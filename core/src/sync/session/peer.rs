//! What a session knows about its peer.
//!
//! The peer's entry for the own id is checked before anything is published. Another copy of this store may have written under
//! that id. The entry shows this and the signed head proves it. Unpublished deltas then get a new id before they leave.

use alloc::vec::Vec;

use crate::boundary::SessionId;
use crate::clock::VersionVector;
use crate::id::{DeviceKey, Dot};
use crate::planted::Rule;
use crate::replica::Space;
use crate::store::Store;
use crate::sync::end::End;
use crate::sync::message::{Key, Message, VectorEntry, YouWere};
use crate::sync::session::forks::Forks;
use crate::sync::session::names::Names;

/// The most entries in [`Peer::ahead`]. Further ones only cost bytes.
const AHEAD: usize = 256;

#[derive(Default)]
pub(crate) struct Peer {
    pub(in crate::sync) has_greeted: bool,
    /// The number of hellos received.
    pub(in crate::sync) hellos: u32,
    /// The entries of the peer's first hello, unless the states were equal.
    pub(in crate::sync) first_entries: Vec<VectorEntry>,
    /// What the peer certainly has, or will have once it settles the frames in flight.
    pub(in crate::sync) vector: VersionVector,
    /// Entries since its last hello that reach beyond the heads here. Those deltas may arrive from another peer first.
    pub(in crate::sync) ahead: Vec<VectorEntry>,
    /// The hello and the whole vector have arrived.
    pub(in crate::sync) has_vector: bool,
    /// The peer's last hello has a history of the own id that was not written here. No data is exchanged until that is resolved.
    pub(in crate::sync) disputes_own_id: bool,
    pub(in crate::sync) forks: Forks,
    /// The peer stores nothing durably.
    pub(in crate::sync) is_volatile: bool,
    pub(super) durable: VersionVector,
    /// The sessions whose peers get changes directly from this one.
    pub(crate) neighbours: Vec<SessionId>,
    /// In a closed space, the device whose quota applies.
    pub(in crate::sync) device: Option<DeviceKey>,
}

impl Peer {
    /// Whether the peer's vector is known and undisputed.
    pub(crate) const fn is_known(&self) -> bool {
        self.has_vector && !self.disputes_own_id
    }

    /// What the peer is known to hold durably. A volatile peer holds it only until it stops.
    pub(crate) const fn durable(&self) -> &VersionVector {
        &self.durable
    }

    pub(crate) const fn keeps_data(&self) -> bool {
        !self.is_volatile
    }

    pub(crate) const fn identify(&mut self, device: Option<DeviceKey>) {
        self.device = device;
    }

    /// Records that the peer durably holds a replica up to `dot`.
    pub(crate) fn confirm(&mut self, dot: Dot) {
        self.vector.observe(dot.replica, dot.seq);
        self.durable.observe(dot.replica, dot.seq);
    }

    pub(crate) fn confirm_all(&mut self, vector: &VersionVector) {
        self.vector.merge(vector);
        self.durable.merge(vector);
    }

    /// Records entries of the peer's vector, except those of unknown replicas. Returns the messages that may prove a fork.
    /// A differing entry is no proof: it selects what to compare, and never costs a replica its id.
    pub(crate) fn learn<S: Store>(
        &mut self,
        space: &mut Space<S>,
        names: &mut Names,
        key: Key,
        entries: &[VectorEntry],
    ) -> Result<Vec<Message>, End> {
        let mut replies = Vec::new();
        let resolve = |entry: &VectorEntry| Some((*entry, *names.current(space, key).get(&entry.replica)?));
        for (entry, replica) in entries.iter().filter_map(resolve).collect::<Vec<_>>() {
            let is_own = space.replica() == Some(replica);
            if is_own
                && space.own_passes(entry.seq(), &entry.chain)? == Some(false)
                && space.planted.keeps(Rule::H6NewIncarnation)
                && space.planted.keeps(Rule::OwnEntryFirst)
            {
                // An unsigned entry is not enough to give up the id, so ask for the signed head.
                self.disputes_own_id = true;
                replies.push(Message::Show(replica));
            } else if is_own {
                space.mark_published(entry.seq());
            }
            let Some(head) = space.durable.heads.get(&replica) else { continue };
            self.vector.observe(replica, entry.seq().min(head.seq));
            let differs = self.forks.record(replica, &entry, head);
            // A disputed entry of the own id may belong to any history.
            let is_disputed = self.disputes_own_id && space.replica() == Some(replica);
            if !differs && !is_disputed && !entry.forked() && !head.forked {
                self.durable.observe(replica, entry.seq().min(head.seq));
            }
            if head.forked && !entry.forked() && (differs || entry.seq() != head.seq) {
                replies.push(Message::YouWere(YouWere::of(&replica, head)));
            }
        }
        let ahead = entries.iter().filter(|entry| !names.is_covered(entry, &space.durable.heads));
        self.ahead.extend(ahead.take(AHEAD - self.ahead.len()));
        Ok(replies)
    }

    /// Extends the peer's vector by the deltas that it had announced, and that have arrived here since.
    pub(crate) fn catch_up<S: Store>(&mut self, space: &Space<S>, names: &mut Names, key: Key) {
        self.ahead.retain(|entry| {
            let Some(&replica) = names.current(space, key).get(&entry.replica) else { return true };
            let Some(head) = space.durable.heads.get(&replica) else { return true };
            // The next hello settles each doubt about a history.
            let may_differ =
                entry.forked() || head.forked || head.passes(entry.seq(), &entry.chain) == Some(false);
            if may_differ || space.replica() == Some(replica) {
                return false;
            }
            self.vector.observe(replica, entry.seq().min(head.seq));
            head.seq < entry.seq()
        });
    }
}
