//! A device whose peers all have the same changes. Each of them used to send all of those.

use super::*;

const DEVICE: usize = 3;
const ROWS: u8 = 40;

/// Four engines. A session has the number of the engine at its other end.
struct Group {
    engines: [Engine<MemoryStore>; 4],
    /// Frames in flight, with their sender and receiver.
    wire: VecDeque<(usize, usize, Vec<u8>)>,
    /// No rows arrive from this engine, and no frames that follow them.
    stalled: Option<usize>,
    now: Now,
}

const fn session(peer: usize) -> SessionId {
    SessionId(peer as u64)
}

impl Group {
    /// Three connected hubs that hold the rows of the first, and an empty device.
    fn new(log_bytes: u64) -> Self {
        let engines = [1, 2, 3, 4].map(|number| engine(number, number, log_bytes, MemoryStore::default()));
        let mut group = Self { engines, wire: VecDeque::new(), stalled: None, now: NOW };
        group.fill(0);
        group.connect(0, &[1, 2]);
        group.carry();
        group
    }

    fn fill(&mut self, author: usize) {
        (0..ROWS).for_each(|row| write(&mut self.engines[author], row, &"x".repeat(1000)));
        self.drain();
    }

    fn connect(&mut self, from: usize, peers: &[usize]) {
        for &to in peers {
            for (own, peer, role) in [(to, from, Role::Responder), (from, to, Role::Initiator)] {
                self.engines[own].handle(self.now, Input::Connected { session: session(peer), role });
            }
        }
    }

    fn drain(&mut self) {
        for (from, engine) in self.engines.iter_mut().enumerate() {
            while let Some(output) = engine.poll_output() {
                match output {
                    Output::Persist(commit) => {
                        let result = engine.store_mut().apply(&commit);
                        engine.handle(self.now, Input::Persisted { commit: commit.id, result });
                    }
                    Output::Send { session, frame } => {
                        self.wire.push_back((from, usize::try_from(session.0).unwrap(), frame));
                    }
                    Output::Disconnect { reason, .. } => panic!("{reason:?}"),
                    _ => {}
                }
            }
        }
    }

    /// Delivers frames. A stream stops at the first frame that `is_late` picks by its sender and message.
    fn carry_but(&mut self, is_late: impl Fn(usize, &Message) -> bool) {
        let mut late: VecDeque<(usize, usize, Vec<u8>)> = VecDeque::new();
        self.drain();
        while let Some((from, to, frame)) = self.wire.pop_front() {
            if late.iter().any(|it| (it.0, it.1) == (from, to))
                || is_late(from, &frame::open(&frame).unwrap())
            {
                late.push_back((from, to, frame));
            } else {
                self.engines[to].handle(self.now, Input::Received { session: session(from), frame });
                self.drain();
            }
        }
        self.wire = late;
    }

    fn carry(&mut self) {
        let stalled = self.stalled;
        self.carry_but(|from, message| {
            Some(from) == stalled && matches!(message, Message::Deltas(frame) if !frame.deltas.is_empty())
        });
    }

    /// The rows that the device has received and sent.
    fn rows(&self) -> (u64, u64) {
        let traffic = (0..DEVICE).filter_map(|peer| self.engines[DEVICE].traffic(session(peer)));
        traffic.fold((0, 0), |sum, it| (sum.0 + it.rows_in, sum.1 + it.rows_out))
    }

    fn are_equal(&mut self, a: usize, b: usize) -> bool {
        self.engines[a].root().unwrap() == self.engines[b].root().unwrap()
    }

    /// Follows only the device's timer until it equals `peer`. Returns the seconds.
    fn wait_for(&mut self, peer: usize, is_moving: bool) -> u64 {
        self.carry();
        while !self.are_equal(DEVICE, peer) {
            self.now.mono_ms = self.engines[DEVICE].poll_timeout().filter(|at| *at < 100_000).unwrap();
            self.engines[DEVICE].extend_download(self.now, |_| is_moving);
            self.engines[DEVICE].handle(self.now, Input::Tick);
            self.carry();
        }
        self.now.mono_ms / 1000
    }
}

#[test]
fn a_device_gets_a_large_log_once_and_sends_none_of_it_back() {
    for hubs in [[0, 1, 2], [2, 1, 0]] {
        let mut group = Group::new(1 << 20);
        group.connect(DEVICE, &hubs);
        assert_eq!((group.wait_for(0, false), group.rows()), (0, (ROWS.into(), 0)));
        group.fill(1);
        assert_eq!((group.wait_for(1, false), group.rows().0), (0, 2 * u64::from(ROWS)));
    }
}

/// A hub's second preview ended its first turn before those rows were durable, so the next hub sent them again.
#[test]
fn a_turn_lasts_until_its_rows_are_durable() {
    let mut group = Group::new(1 << 20);
    group.stalled = Some(2);
    group.connect(DEVICE, &[2, 1]);
    group.carry();
    group.fill(0);
    group.carry();
    for (from, to, frame) in core::mem::take(&mut group.wire) {
        group.engines[to].handle(NOW, Input::Received { session: session(from), frame });
    }
    group.stalled = None;
    assert_eq!((group.wait_for(0, false), group.rows().0), (0, 2 * u64::from(ROWS)));
}

#[test]
fn the_next_hub_takes_over_from_a_silent_or_slow_one() {
    for (is_moving, seconds) in [(false, 5), (true, 45)] {
        let mut group = Group::new(1 << 20);
        group.stalled = Some(1);
        group.connect(DEVICE, &[1, 2]);
        assert_eq!(group.wait_for(0, is_moving), seconds);
    }
}

#[test]
fn the_next_hub_takes_over_at_once_from_one_that_disconnects() {
    let mut group = Group::new(1 << 20);
    group.stalled = Some(1);
    group.connect(DEVICE, &[1, 2]);
    group.carry();
    assert_eq!(group.rows(), (0, 0));
    group.engines[DEVICE].handle(NOW, Input::Disconnected { session: session(1) });
    assert_eq!(group.wait_for(0, false), 0);
}

#[test]
fn a_closing_device_sends_without_an_answer() {
    let mut group = Group::new(1 << 20);
    group.fill(0);
    group.carry_but(|from, _| from != 0);
    assert!(!group.are_equal(0, 1));
    group.engines[0].preview_above(usize::MAX);
    group.carry_but(|from, _| from != 0);
    assert!(group.are_equal(0, 1));
}

#[test]
fn a_device_without_storage_sends_without_an_answer() {
    let mut group = Group::new(1 << 20);
    let config = Config { keeps: false, ..group.engines[DEVICE].config };
    let identity = Box::new(Ed25519::from_seed([4; 32]));
    group.engines[DEVICE] = Engine::open(config, identity, MemoryStore::default(), [4; 32]).unwrap();
    group.connect(DEVICE, &[1, 2]);
    group.carry();
    group.fill(DEVICE);
    group.carry_but(|from, _| from != DEVICE);
    assert!(group.are_equal(DEVICE, 1));
}

#[test]
fn a_peer_with_other_changes_does_not_wait() {
    let mut group = Group::new(1 << 20);
    group.connect(DEVICE, &[1, 2]);
    group.carry();
    group.stalled = Some(1);
    group.fill(1);
    group.carry();
    group.fill(2);
    assert_eq!(group.wait_for(2, false), 0);
}

/// The second hub's offer arrived after the first snapshot, and the device downloaded the whole space again.
#[test]
fn an_offer_that_another_snapshot_has_overtaken_is_declined() {
    let mut group = Group::new(0);
    group.connect(DEVICE, &[1, 2]);
    group.carry_but(|from, message| from == 2 && matches!(message, Message::Offer(_)));
    assert!(group.are_equal(DEVICE, 1));
    group.carry();
    assert_eq!(group.rows(), (ROWS.into(), 0));
}

/// After a fork, offers looked outdated. Each declined offer caused two new ones, and each accepted offer reset the limit.
/// New offers cancelled the accepted ones, so two devices never finished their sync.
#[test]
fn only_a_merged_snapshot_resets_the_limit_of_declined_offers() {
    let mut group = Group::new(0);
    group.connect(DEVICE, &[1, 2]);
    group.carry_but(|from, message| from == 2 && matches!(message, Message::Offer(_)));
    let (_, _, offer) = group.wire.pop_front().unwrap();
    let declined = |group: &mut Group| {
        for _ in 0..12 {
            let frame = offer.clone();
            group.engines[DEVICE].handle(NOW, Input::Received { session: session(2), frame });
            group.drain();
        }
        let sent = group.wire.iter().filter(|it| (it.0, it.1) == (DEVICE, 2));
        sent.filter(|it| matches!(frame::open(&it.2), Ok(Message::Hello(_)))).count()
    };
    assert_eq!(declined(&mut group), 3);

    group.carry();
    group.fill(1);
    group.wait_for(1, false);
    group.carry();
    assert_eq!(declined(&mut group), 3);
}

/// The device links the hubs 1 and 2, and wrongly believes that they are connected. It has a change of hub 1.
fn between_two_hubs() -> Group {
    let mut group = Group::new(1 << 20);
    group.connect(DEVICE, &[1, 2]);
    group.carry();
    group.stalled = Some(0);
    group.engines[DEVICE].set_neighbours(session(1), &[session(2)]);
    for row in 0..2 {
        write(&mut group.engines[1], row, "small");
        group.carry();
    }
    assert!(group.are_equal(DEVICE, 1));
    assert_eq!(group.rows().1, 0, "the changes are left to their sender");
    group
}

#[test]
fn a_change_that_was_left_to_its_sender_follows_when_there_is_a_reason() {
    let reasons: [fn(&mut Engine<MemoryStore>); 4] = [
        |device| device.set_neighbours(session(1), &[]),
        |device| device.handle(NOW, Input::Disconnected { session: session(1) }),
        |device| write(device, 9, "own"),
        |device| {
            for (replica, seq) in device.durable_version_vector().iter() {
                device.ask_for_receipts(NOW, &crate::id::Dot::new(replica, seq));
            }
        },
    ];
    for reason in reasons {
        let mut group = between_two_hubs();
        reason(&mut group.engines[DEVICE]);
        assert_eq!(group.wait_for(2, false), 0);
    }
    assert!((15..=30).contains(&between_two_hubs().wait_for(2, false)), "or else with the next hello");
}

#[test]
fn an_own_change_is_pushed_although_a_frame_arrived_before_its_commit() {
    let mut group = between_two_hubs();
    write(&mut group.engines[1], 8, "theirs");
    group.drain();
    let (_, _, frame) = group.wire.pop_back().filter(|it| (it.0, it.1) == (1, DEVICE)).unwrap();
    write(&mut group.engines[DEVICE], 9, "own");
    group.engines[DEVICE].handle(NOW, Input::Received { session: session(1), frame });
    group.carry();
    assert_eq!(values(&group.engines[2], 9), [b"own"]);
}
