//! Decides which peers may send the changes that they have previewed.

use alloc::vec::Vec;

use crate::boundary::SessionId;
use crate::engine::machine::Engine;
use crate::store::Store;
use crate::sync::Session;

impl<S: Store> Engine<S> {
    /// Sets how many bytes of deltas are sent without waiting for a turn. Current waits end.
    /// The default is 32 KiB, and unlimited for a device without storage.
    ///
    /// A host that is closing cannot wait for answers, and passes `usize::MAX`.
    pub fn preview_above(&mut self, bytes: usize) {
        self.turns.preview_above = bytes;
        self.sessions.values_mut().for_each(|session| session.outbox.on_preview(0, false));
    }

    /// Gives a turn to each peer that need not wait, and notes when the next wait ends.
    pub(super) fn give_turns(&mut self, ids: &[SessionId]) {
        self.turns.next_at = None;
        if !self.sessions.values().any(|session| session.turn.is_waiting()) {
            return;
        }
        let mut running: Vec<SessionId> = ids.to_vec();
        running.retain(|id| self.has_turn(*id));
        for id in ids {
            let Some(session) = self.sessions.get(id).filter(|it| it.turn.is_waiting()) else { continue };
            let others =
                running.iter().filter(|other| *other != id).filter_map(|other| self.sessions.get(other));
            let mut ends =
                others.filter_map(|it| session.turn.waits_for(&it.turn, &self.space.durable.heads));
            if let Some(end) = ends.find(|end| *end > self.now.mono_ms) {
                self.turns.next_at = Some(self.turns.next_at.map_or(end, |at| at.min(end)));
            } else {
                self.with_session(*id, &mut Session::give_turn);
                running.extend(self.has_turn(*id).then_some(*id));
            }
        }
    }

    fn has_turn(&self, id: SessionId) -> bool {
        self.sessions.get(&id).is_some_and(|session| session.turn.is_running(&self.space.durable.heads))
    }
}
