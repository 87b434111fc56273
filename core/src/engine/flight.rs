//! What an engine was told of late: a few words about each input, in a ring. See [`crate::recording`].

use alloc::vec::Vec;
use core::mem::take;

use crate::boundary::Input;
use crate::codec::number::{self, apart, difference};
use crate::engine::Engine;
use crate::limits::{FLIGHT_CHANGES, FLIGHT_INPUTS};
use crate::recording::{Happened, Recording, What};
use crate::store::{Store, StoreError};

/// See the module page. `changes` of what is in it is the arrival number of the next change.
///
/// A device may have many spaces, and each has one of these: so it is packed, to some 6 bytes an input, in two legs, the older
/// of which is let go whole.
#[derive(Default)]
pub(super) struct Flight {
    older: Leg,
    newer: Leg,
}

/// Inputs one after the other, times and numbers of changes as differences to those before.
#[derive(Default)]
struct Leg {
    packed: Vec<u8>,
    count: usize,
    at: u64,
    changes: u64,
}

impl Flight {
    pub(super) fn note(&mut self, happened: Happened) {
        if self.newer.count == FLIGHT_INPUTS / 2 {
            self.older = take(&mut self.newer);
        }
        self.newer.push(happened);
    }

    fn all(&self) -> Vec<Happened> {
        [&self.older, &self.newer].into_iter().flat_map(Leg::read).collect()
    }
}

impl Leg {
    fn push(&mut self, happened: Happened) {
        let Happened { at, changes, .. } = happened;
        let (later, more) = (difference(self.at, at), difference(self.changes, changes));
        // Each write passes here, so postcard's form is written by hand.
        for field in [later, happened.what as u64, happened.session, happened.bytes, more] {
            number::push(&mut self.packed, field);
        }
        (self.at, self.changes, self.count) = (at, changes, self.count + 1);
    }

    fn read(&self) -> impl Iterator<Item = Happened> + '_ {
        let (mut rest, mut at, mut changes) = (&*self.packed, 0, 0);
        core::iter::from_fn(move || {
            let (told, behind) = postcard::take_from_bytes::<Happened>(rest).ok()?;
            rest = behind;
            (at, changes) = (apart(at, told.at), apart(changes, told.changes));
            Some(Happened { at, changes, ..told })
        })
    }
}

/// A size that does not say what a short value is.
const fn about(bytes: usize) -> u64 {
    bytes.next_power_of_two() as u64
}

/// What is told of an input; nothing of ticks.
pub(super) fn words(input: &Input) -> Option<(What, u64, u64)> {
    match input {
        Input::Connected { session, .. } => Some((What::Connected, session.0, 0)),
        Input::Received { session, frame } => Some((What::Received, session.0, about(frame.len()))),
        Input::Disconnected { session } => Some((What::Disconnected, session.0, 0)),
        Input::Gossiped { frame, .. } => Some((What::Gossiped, 0, about(frame.len()))),
        Input::Persisted { result: Ok(_), .. } => Some((What::Saved, 0, 0)),
        Input::Persisted { result: Err(_), .. } => Some((What::Failed, 0, 0)),
        Input::Tick => None,
    }
}

impl<S: Store> Engine<S> {
    pub(super) fn fly(&mut self, (what, session, bytes): (What, u64, u64)) {
        let (at, changes) = (self.now.mono_ms, self.space.log.bounds.next);
        self.flight.note(Happened { at, what, session, bytes, changes });
    }
}

impl<S: Store + Clone> Engine<S> {
    /// What happened here of late, without what it was about: the newest changes that are durable, and the newest inputs. See
    /// [`crate::recording`].
    pub fn recording(&mut self) -> Result<Recording, StoreError> {
        let (mut recording, arrivals) =
            self.moment()?.record(FLIGHT_CHANGES, &|delta| self.space.is_revoked(&delta.last()))?;
        recording.happened = self.flight.all();
        let start = recording.happened.first().map_or(0, |first| first.at);
        for happened in &mut recording.happened {
            happened.at = happened.at.saturating_sub(start);
            happened.changes = arrivals.partition_point(|arrival| *arrival < happened.changes) as u64;
        }
        Ok(recording)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_inputs_are_remembered_as_they_were() {
        let happened = |n: u64| Happened {
            at: 5000 + n * 3,
            what: What::Received,
            session: n,
            bytes: 64,
            changes: n % 7,
        };
        let mut flight = Flight::default();
        let most = FLIGHT_INPUTS as u64;
        (0..most * 2).for_each(|n| flight.note(happened(n)));
        assert!(flight.all().into_iter().eq((most..most * 2).map(happened)));
        flight.note(happened(most * 2));
        assert!(
            flight.all().into_iter().eq((most + most / 2..=most * 2).map(happened)),
            "at least the newer half"
        );
        assert!(flight.older.packed.len() + flight.newer.packed.len() < FLIGHT_INPUTS * 8);
    }
}
