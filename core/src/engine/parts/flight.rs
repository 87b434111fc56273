//! The flight recorder: a ring buffer with a short summary of each recent input. See [`crate::recording`].

use alloc::vec::Vec;
use core::mem::take;

use crate::boundary::Input;
use crate::codec::number::{self, apart, difference};
use crate::limits::FLIGHT_INPUTS;
use crate::recording::{Happened, What};

/// See the module page. In this buffer, `changes` is the arrival number of the next change.
///
/// A device may have many spaces, each with its own recorder. So inputs are packed, to about 6 bytes each. The buffer has two
/// halves, and drops the older half as a whole.
#[derive(Default)]
pub(crate) struct Flight {
    older: Leg,
    newer: Leg,
}

/// A sequence of inputs. Times and change numbers are stored as differences to the previous input.
#[derive(Default)]
struct Leg {
    packed: Vec<u8>,
    count: usize,
    at: u64,
    changes: u64,
}

impl Flight {
    pub(crate) fn note(&mut self, happened: Happened) {
        if self.newer.count == FLIGHT_INPUTS / 2 {
            self.older = take(&mut self.newer);
        }
        self.newer.push(happened);
    }

    pub(crate) fn all(&self) -> Vec<Happened> {
        [&self.older, &self.newer].into_iter().flat_map(Leg::read).collect()
    }
}

impl Leg {
    fn push(&mut self, happened: Happened) {
        let Happened { at, changes, .. } = happened;
        let (later, more) = (difference(self.at, at), difference(self.changes, changes));
        // Each write passes here, so postcard's form is written by hand.
        let fields = [later, happened.what as u64, happened.session, happened.bytes, more];
        if fields.iter().all(|field| *field < 0x80) {
            self.packed.extend_from_slice(&fields.map(|field| field.to_le_bytes()[0]));
        } else {
            fields.into_iter().for_each(|field| number::push(&mut self.packed, field));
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

/// Rounds a size up, so that it does not reveal a short value.
const fn about(bytes: usize) -> u64 {
    bytes.next_power_of_two() as u64
}

/// The summary of an input; `None` for ticks.
pub(crate) fn words(input: &Input) -> Option<(What, u64, u64)> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_inputs_are_read_back_unchanged() {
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
