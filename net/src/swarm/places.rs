//! Which devices may be connected when more dial in than the node has places for.
//!
//! Devices take turns. A device that finds no place joins a queue and dials again. The first in the queue replace those
//! that have had their place for a whole turn. A device that has shown that it holds a space of this node also replaces a
//! stranger at once, so strangers cannot keep it out.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use libp2p::PeerId;

use crate::host::Instant;

/// How long a device keeps its place while others wait.
pub(super) const TURN: Duration = Duration::from_secs(30);
/// How long a new device has to show that it holds a space.
const GRACE: Duration = Duration::from_secs(2);
/// Devices that are remembered as waiting, and as holders of a space.
const REMEMBERED: usize = 16_384;
/// Refused devices are asked to dial again so rarely that this many do it each second.
const DIALS_PER_SECOND: usize = 50;
const RETRY_SECONDS: [u64; 2] = [2, 60];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Free,
    /// The device gets the place of this one.
    Replaces(PeerId),
    Refused,
}

struct Waiter {
    since: Instant,
    /// After this it no longer holds up those behind it. It keeps its position, in case it dials only now and then.
    expected_by: Instant,
}

pub(super) struct Places {
    turn: Duration,
    /// When each connected device got its place.
    taken: HashMap<PeerId, Instant>,
    queue: HashMap<PeerId, Waiter>,
    holders: HashSet<PeerId>,
}

impl Places {
    pub(super) fn new(turn: Duration) -> Self {
        Self { turn, taken: HashMap::new(), queue: HashMap::new(), holders: HashSet::new() }
    }

    /// Decides about a device that has dialled in.
    pub(super) fn admit(&mut self, peer: PeerId, limit: usize, now: Instant) -> Admission {
        let since = self.queue.get(&peer).map_or(now, |waiter| waiter.since);
        let is_ahead = |(other, waiter): &(&PeerId, &Waiter)| {
            (waiter.since, **other) < (since, peer) && waiter.expected_by > now
        };
        let ahead = self.queue.iter().filter(is_ahead).count();
        let free = limit.saturating_sub(self.taken.len());
        let admission =
            if ahead < free { Admission::Free } else { self.among_taken(&peer, ahead - free, free, now) };
        match admission {
            Admission::Refused => self.enqueue(peer, since, now),
            Admission::Free | Admission::Replaces(_) => {
                if let Admission::Replaces(other) = admission {
                    self.taken.remove(&other);
                    self.enqueue(other, now, now);
                }
                self.queue.remove(&peer);
                self.taken.insert(peer, now);
            }
        }
        admission
    }

    /// The same when `ahead` devices of the queue have the first claim on places whose turn is over.
    fn among_taken(&self, peer: &PeerId, ahead: usize, free: usize, now: Instant) -> Admission {
        let older_than = |age| self.taken.iter().filter(move |(_, since)| now - **since >= age);
        let is_holder = self.holders.contains(peer);
        let stranger = older_than(GRACE).filter(|(other, _)| is_holder && !self.holders.contains(other));
        let stranger = stranger.min_by_key(|(_, since)| **since);
        // A device that dials only now and then has missed its turn. Others take each place as soon as a turn is over.
        let has_missed =
            |waiter: &Waiter| ahead == 0 && waiter.expected_by <= now && now - waiter.since >= self.turn;
        let turn = if self.queue.get(peer).is_some_and(has_missed) { self.turn / 3 } else { self.turn };
        let oldest = older_than(turn).min_by_key(|(other, since)| (self.holders.contains(other), **since));
        match stranger.or(oldest.filter(|_| ahead < older_than(turn).count())) {
            Some(_) if free > 0 => Admission::Free,
            Some((other, _)) => Admission::Replaces(*other),
            None => Admission::Refused,
        }
    }

    fn enqueue(&mut self, peer: PeerId, since: Instant, now: Instant) {
        let expected_by = now + 2 * self.retry(now) + Duration::from_secs(5);
        if self.queue.len() >= REMEMBERED {
            self.queue.retain(|_, waiter| waiter.expected_by > now);
        }
        if self.queue.len() < REMEMBERED || self.queue.contains_key(&peer) {
            self.queue.insert(peer, Waiter { since, expected_by });
        }
    }

    /// When a refused device should dial again.
    pub(super) fn retry(&self, now: Instant) -> Duration {
        let [least, most] = RETRY_SECONDS;
        Duration::from_secs(((self.waiting(now) / DIALS_PER_SECOND) as u64).clamp(least, most))
    }

    /// The device has shown that it holds a space of this node.
    pub(super) fn note_holder(&mut self, peer: PeerId) {
        if self.holders.len() >= REMEMBERED + self.taken.len() {
            self.holders.retain(|holder| self.taken.contains_key(holder));
        }
        self.holders.insert(peer);
    }

    pub(super) fn leave(&mut self, peer: &PeerId) {
        self.taken.remove(peer);
    }

    pub(super) fn taken(&self) -> usize {
        self.taken.len()
    }

    pub(super) fn waiting(&self, now: Instant) -> usize {
        self.queue.values().filter(|waiter| waiter.expected_by > now).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn peers<const N: usize>() -> [PeerId; N] {
        [(); N].map(|()| PeerId::random())
    }

    /// The 97th device at a hub never got a place.
    #[test]
    fn every_device_gets_its_turn_however_rarely_it_dials() {
        let (all, start, mut places) = (peers::<10>(), Instant::now(), Places::new(TURN));
        let mut turns = [0; 10];
        for second in 0..1200 {
            for (number, peer) in all.iter().enumerate() {
                // The last one dials about once in five minutes, and the first ones always get there first.
                let dials = second % if number == 9 { 310 } else { 3 } == 0;
                if dials && !places.taken.contains_key(peer) {
                    let admission = places.admit(*peer, 3, start + SECOND * second);
                    turns[number] += usize::from(admission != Admission::Refused);
                    if number < 8 {
                        places.note_holder(*peer);
                    }
                }
                assert!(places.taken() <= 3);
            }
        }
        assert!(turns[..9].iter().all(|turns| *turns >= 10) && turns[9] >= 2, "{turns:?}");
    }

    #[test]
    fn a_holder_replaces_a_stranger_and_a_stranger_waits() {
        let ([holder, first, second], start, mut places) = (peers(), Instant::now(), Places::new(TURN));
        places.note_holder(holder);
        assert_eq!(places.admit(first, 1, start), Admission::Free);
        assert_eq!(places.admit(holder, 1, start), Admission::Refused, "the first may be a holder too");
        assert_eq!(places.admit(second, 1, start + GRACE), Admission::Refused);
        assert_eq!(places.admit(holder, 1, start + GRACE), Admission::Replaces(first));
        assert_eq!((places.taken(), places.waiting(start + GRACE)), (1, 2));
        assert_eq!(places.waiting(start + TURN), 0, "both have stopped dialling");
    }

    #[test]
    fn a_free_place_is_kept_for_the_first_in_the_queue() {
        let ([gone, first, late], start, mut places) = (peers(), Instant::now(), Places::new(TURN));
        places.admit(gone, 1, start);
        places.admit(first, 1, start);
        places.leave(&gone);
        assert_eq!(places.admit(late, 1, start + SECOND), Admission::Refused);
        assert_eq!(places.admit(first, 1, start + 2 * SECOND), Admission::Free);
    }

    #[test]
    fn many_devices_are_asked_to_dial_rarely_and_use_bounded_memory() {
        let (start, mut places) = (Instant::now(), Places::new(TURN));
        assert_eq!(places.retry(start), 2 * SECOND);
        let waiter = || (PeerId::random(), Waiter { since: start, expected_by: start + TURN });
        places.queue.extend(std::iter::repeat_with(waiter).take(REMEMBERED));
        assert_eq!(places.retry(start), 60 * SECOND);
        places.admit(PeerId::random(), 0, start);
        assert_eq!(places.queue.len(), REMEMBERED);
        places.holders.extend(places.queue.keys());
        let [connected, other] = peers();
        places.admit(other, 0, start + TURN);
        assert_eq!(places.queue.len(), 1, "the others have stopped dialling");

        places.admit(connected, 2, start + TURN);
        [connected, other].into_iter().for_each(|peer| places.note_holder(peer));
        assert_eq!(places.holders, HashSet::from([connected, other]));
    }
}
