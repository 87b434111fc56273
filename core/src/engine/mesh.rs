//! Calls for a host that carries gossip on its sync streams. They keep the cost of a write proportional to the number of devices.

use crate::boundary::{GossipId, Now, SessionId};
use crate::engine::machine::Engine;
use crate::id::{Dot, Root};
use crate::store::Store;

/// Whether a published message carries or announces a delta. The others are presence.
pub fn publishes_change(frame: &[u8]) -> bool {
    matches!(frame.first(), Some(0 | 1))
}

impl<S: Store> Engine<S> {
    /// Like [`Input::Gossiped`](crate::engine::Input::Gossiped), for a message that the peer of a session published itself.
    ///
    /// That peer holds the change. It gets a receipt once the change is durable here, and it alone is asked for a large one.
    pub fn gossiped_by_peer(&mut self, now: Now, session: SessionId, id: GossipId, frame: &[u8]) {
        self.tell_time(now);
        if self.failed.is_none() {
            self.gossiped(id, frame, Some(session));
        }
    }

    /// Another device reports that the peers of these sessions have `root`. If that is the root here, their routine hellos
    /// are put off, and this returns `true`. A report is no receipt: [`Self::held_by`] does not change.
    pub fn report_in_sync(&mut self, now: Now, root: &Root, sessions: &[SessionId]) -> bool {
        self.tell_time(now);
        let is_same = self.failed.is_none() && self.root().is_ok_and(|own| own == *root);
        for id in sessions.iter().filter(|_| is_same) {
            self.with_session(*id, &mut |session, cx| {
                session.postpone_hello(cx);
                Ok(())
            });
        }
        is_same
    }

    /// Asks for a receipt from each peer that is only [reported](Self::report_in_sync) or [expected](Self::set_neighbours) to hold a dot.
    pub fn ask_for_receipts(&mut self, now: Now, dot: &Dot) {
        let durable = &self.space.durable;
        for session in self.sessions.values_mut().filter(|_| durable.heads.contains(dot)) {
            session.outbox.push_all();
            if session.schedule.relies_on_report(durable.generation) && !session.peer.durable().contains(dot)
            {
                session.schedule.hello_soon(now, 0);
            }
        }
    }
}
