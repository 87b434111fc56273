//! Whether a replica still waits for its first data. A peer that waits too cannot end the wait.

use litemap::LiteMap;
use rejoin_core::clock::Token;
use rejoin_core::engine::{Engine, SessionId};

use crate::replica::storage::Storage;

/// The last report of a peer that was waiting when its stream began.
#[cfg_attr(target_family = "wasm", expect(dead_code, reason = "a page reads no reports"))]
pub(crate) enum Report {
    Waiting,
    /// Its data has arrived since. The token covers that data, unless it was too long to send.
    Arrived(Option<Token>),
}

pub(crate) struct Joining {
    is_waiting: bool,
    pub(crate) reports: LiteMap<SessionId, Report>,
}

impl Joining {
    /// A store with changes of another device does not wait. A crash may have lost the record of their arrival.
    pub(crate) fn new(is_joining: bool, engine: &Engine<Storage>) -> Self {
        let is_foreign = |id| engine.device_of(&id).is_some_and(|device| device != engine.device());
        let is_waiting = is_joining && !engine.version_vector().iter().any(|(id, _)| is_foreign(id));
        Self { is_waiting, reports: LiteMap::new() }
    }

    /// Ends the wait if the data of one of the sessions has arrived. Returns whether it goes on.
    pub(crate) fn update(
        &mut self,
        engine: Option<&Engine<Storage>>,
        mut sessions: impl Iterator<Item = SessionId>,
    ) -> bool {
        if let Some(engine) = engine.filter(|_| self.is_waiting) {
            self.is_waiting = !sessions.any(|session| match self.report(session) {
                None => engine.has_caught_up(session),
                Some(Report::Arrived(Some(token))) => engine.has_seen(token),
                Some(_) => false,
            });
        }
        self.is_waiting
    }

    /// The peer of a session has the same root. That also ends the wait for an empty space.
    pub(crate) fn on_in_sync(&mut self, session: SessionId) {
        self.is_waiting &= self.is_peer_waiting(session);
    }

    pub(crate) fn is_peer_waiting(&self, session: SessionId) -> bool {
        matches!(self.report(session), Some(Report::Waiting))
    }

    fn report(&self, session: SessionId) -> Option<&Report> {
        if cfg!(target_family = "wasm") { None } else { self.reports.get(&session) }
    }
}

#[cfg(test)]
mod tests {
    use rejoin_core::engine::Config;
    use rejoin_core::identity::Ed25519;
    use rejoin_core::{Dot, ReplicaId, SpaceId};

    use super::*;

    /// A peer can report its data before it has sent all of it.
    #[test]
    fn a_report_ends_the_wait_only_if_its_token_is_seen() {
        let (identity, store) = (Box::new(Ed25519::from_seed([1; 32])), Storage::Memory(Box::default()));
        let engine = Engine::open(Config::new(SpaceId([7; 32])), identity, store, [2; 32]).expect("it opens");
        let unseen = Token::of_write(Dot::new(ReplicaId::from_u128(1), 1));
        for (token, goes_on) in [(Some(unseen), true), (None, true), (Some(engine.token()), false)] {
            let mut joining = Joining::new(true, &engine);
            joining.reports.insert(SessionId(1), Report::Arrived(token));
            assert_eq!(joining.update(Some(&engine), [SessionId(1)].into_iter()), goes_on);
        }
    }
}
