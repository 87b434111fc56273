//! Tests of two engines on one connection whose frames a test can tamper with. Unproven claims of a peer must do no harm, and proven ones
//! must take effect. The simulator found each of these cases.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::assert_matches;

use super::*;
use crate::boundary::Verdict;
use crate::clock::VersionVector;
use crate::codec::{self, BoundedVec};
use crate::id::{Chain, Dot, Root, SpaceId};
use crate::identity::{Ed25519, Identity};
use crate::replica::WriteError;
use crate::row::{Entry, Kind, Object, Payload, ReadRows, WriteRows};
use crate::state::{Applied, Head, Received};
use crate::store::log::LogRecord;
use crate::store::{self, Commit, MemoryStore, Store, StoreError};
use crate::sync::frame;
use crate::sync::message::{HelloVector, Message, Previous, VectorEntry, YouWere};
use crate::sync::table::{self, Table};

mod adopting;
mod bulk;
mod checking;
mod closed;
mod expiry;
mod feed;
mod fitting;
mod flips;
mod gossip;
mod hostile;
mod index;
mod merging;
mod mesh;
mod overwritten;
mod pasts;
mod presence;
mod proving;
mod pushing;
mod quota;
mod recording;
mod renaming;
mod scans;
mod side;
mod signed;
mod sources;
mod tokens;
mod two_hubs;
mod typing;
mod undo;
mod waiting;
mod wire;

const NOW: Now = Now { mono_ms: 1, wall_ms: 1_800_000_000_000 };

fn engine(device: u8, seed: u8, log_bytes: u64, store: MemoryStore) -> Engine<MemoryStore> {
    let config = Config { log_bytes, push: Push::Streams, ..Config::new(SpaceId([7; 32])) };
    Engine::open(config, Box::new(Ed25519::from_seed([device; 32])), store, [seed; 32]).unwrap()
}

fn write(engine: &mut Engine<MemoryStore>, row: u8, value: &str) {
    let key = Object::new(Kind(200), "t").unwrap().row(&[row]).unwrap();
    let done = engine.write(NOW, |tx| tx.put(key, Payload::new(value.as_bytes()).unwrap()));
    assert!(done.is_ok_and(|(_, dot): ((), _)| dot.is_some()));
}

fn values(engine: &Engine<MemoryStore>, row: u8) -> Vec<Vec<u8>> {
    let key = Object::new(Kind(200), "t").unwrap().row(&[row]).unwrap();
    engine.reader().entries(&key).unwrap().iter().map(|entry| entry.payload.to_vec()).collect()
}

/// Two engines and one stream between them; 0 opened it.
struct Pair {
    engines: [Engine<MemoryStore>; 2],
    /// If set, collects the commits of engine 1 instead of persisting them, like a slow disk.
    held: Option<Vec<Commit>>,
    wire: VecDeque<(usize, Vec<u8>)>,
    events: [Vec<Event>; 2],
    closed: Vec<(usize, Reason)>,
    /// The gossip messages that either engine published.
    published: Vec<Vec<u8>>,
}

impl Pair {
    fn new(engines: [Engine<MemoryStore>; 2]) -> Self {
        let (wire, events, closed, published) = Default::default();
        Self { engines, held: None, wire, events, closed, published }
    }

    fn drain(&mut self, number: usize) {
        while let Some(output) = self.engines[number].poll_output() {
            match output {
                Output::Persist(commit) => match self.held.as_mut().filter(|_| number == 1) {
                    Some(held) => held.push(commit),
                    None => self.persist(number, &commit),
                },
                Output::Send { frame, .. } => self.wire.push_back((1 - number, frame)),
                Output::Disconnect { reason, .. } => self.closed.push((number, reason)),
                Output::Event(event) => self.events[number].push(event),
                Output::Publish { frame } => self.published.push(frame),
                Output::Judged { verdict: Verdict::Ignore, .. } => {}
                Output::Judged { .. } => panic!("nothing was gossiped"),
            }
        }
    }

    fn persist(&mut self, number: usize, commit: &Commit) {
        let result = self.engines[number].store_mut().apply(commit);
        self.engines[number].handle(NOW, Input::Persisted { commit: commit.id, result });
    }

    fn save(&mut self) {
        self.drain(0);
        self.drain(1);
    }

    /// Opens a stream, and delivers frames through `tamper` until none are left.
    fn meet(&mut self, session: u64, tamper: impl FnMut(usize, &mut Message)) {
        self.connect(session);
        self.carry(session, tamper);
        let session = SessionId(session);
        self.engines.iter_mut().for_each(|engine| engine.handle(NOW, Input::Disconnected { session }));
        self.save();
    }

    fn connect(&mut self, session: u64) {
        let session = SessionId(session);
        for (number, role) in [(1, Role::Responder), (0, Role::Initiator)] {
            self.engines[number].handle(NOW, Input::Connected { session, role });
        }
        self.save();
    }

    fn carry(&mut self, session: u64, mut tamper: impl FnMut(usize, &mut Message)) {
        let session = SessionId(session);
        while let Some((to, frame)) = self.wire.pop_front() {
            if self.closed.is_empty() {
                let mut message = frame::open(&frame).unwrap();
                tamper(to, &mut message);
                self.engines[to].handle(NOW, Input::Received { session, frame: frame::seal(&message) });
                self.drain(to);
            }
        }
    }

    fn has_forked(&self, number: usize) -> bool {
        self.events[number].iter().any(|event| matches!(event, Event::Fork { .. }))
    }

    fn check_same(&mut self) {
        self.engines.iter().for_each(|engine| engine.check().unwrap());
        let [a, b] = self.engines.each_mut().map(|engine| engine.root().unwrap());
        assert_eq!(a, b);
    }
}

/// Two engines with logs of `log_bytes`. A has written five rows that B lacks.
fn apart(log_bytes: u64) -> Pair {
    let mut pair =
        Pair::new([engine(1, 1, log_bytes, MemoryStore::new()), engine(2, 2, log_bytes, MemoryStore::new())]);
    for n in 0..5 {
        write(&mut pair.engines[0], n, "a");
        pair.save();
    }
    pair
}

#[test]
fn two_engines_meet_and_agree() {
    for log_bytes in [0, 1 << 20] {
        let mut pair = apart(log_bytes);
        write(&mut pair.engines[1], 9, "b");
        pair.meet(1, |_, _| {});
        assert!(pair.closed.is_empty());
        pair.check_same();
    }
}

/// A receiver looks for the first killed dot in the row of a delta's only put, where it usually is.
#[test]
fn a_delta_with_one_put_also_kills_in_other_rows() {
    let key = |row: u8| Object::new(Kind(200), "t").unwrap().row(&[row]).unwrap();
    for (removed, put) in [(0, 1), (1, 0), (0, 3), (3, 0), (0, 9)] {
        let mut pair = apart(1 << 20);
        pair.meet(1, |_, _| {});
        let change = |tx: &mut Transaction<'_, MemoryStore>| {
            tx.remove(key(removed)).and_then(|()| tx.put(key(put), Payload::new(*b"b").unwrap()))
        };
        pair.engines[0].write(NOW, change).unwrap();
        pair.meet(2, |_, _| {});
        pair.check_same();
        assert_eq!(pair.engines[1].stats().bulk_committed, 0, "a snapshot has repaired a missed kill");
        assert!(values(&pair.engines[1], removed).is_empty() && values(&pair.engines[1], put) == [b"b"]);
    }
}

#[test]
fn a_write_is_reported_as_saved_once_and_only_after_its_commit() {
    let mut pair = apart(1 << 20);
    let saved = |pair: &Pair| {
        Vec::from_iter(pair.events[1].iter().filter(|event| matches!(event, Event::Saved { .. })).cloned())
    };
    pair.held = Some(Vec::new());
    write(&mut pair.engines[1], 9, "b");
    pair.save();
    assert_eq!(saved(&pair), []);
    pair.held.take().unwrap().iter().for_each(|commit| pair.persist(1, commit));
    pair.meet(1, |_, _| {});
    assert_eq!(saved(&pair), [Event::Saved { dot: Dot::new(pair.engines[1].replica().unwrap(), 1) }]);
}

#[test]
fn the_store_of_another_space_is_refused() {
    let [engine, _] = apart(0).engines;
    let (config, identity) = (Config::new(SpaceId([8; 32])), Box::new(Ed25519::from_seed([1; 32])));
    let opened = Engine::open(config, identity, engine.into_store(), [1; 32]);
    assert_matches!(opened.err(), Some(OpenError::OtherSpace { found }) if found == SpaceId([7; 32]));
}

/// Regression: a sync never ended, because each chunk was full before its first row.
#[test]
fn a_chunk_size_of_zero_still_carries_rows() {
    for log_bytes in [0, 1 << 20] {
        let (mut pair, mut frames) = (apart(log_bytes), 0);
        pair.engines[0].config.chunk_bytes = 0;
        pair.meet(1, |_, _| {
            frames += 1;
            assert!(frames < 100, "the sync does not end");
        });
        pair.check_same();
    }
}

/// Regression: the next hello was due at once, so the engine queued hellos until memory ran out.
#[test]
fn a_period_of_zero_leaves_a_pause_between_hellos() {
    let config = Config { anti_entropy_ms: 0, ..Config::new(SpaceId([7; 32])) };
    let eager = Engine::open(config, Box::new(Ed25519::from_seed([2; 32])), MemoryStore::new(), [2; 32]);
    let mut pair = apart(1 << 20);
    pair.engines[1] = eager.unwrap();
    assert!(pair.engines[1].config.anti_entropy_ms > 1, "the next step would not return");
    pair.connect(1);
    assert_eq!(pair.wire.len(), 1, "only the first hello");
    pair.carry(1, |_, _| {});
    pair.check_same();
}

/// Syncs like a page. Returns the number of steps that only verified signatures.
fn meet_in_steps(pair: &mut Pair, mut tamper: impl FnMut(&mut Message)) -> usize {
    let (session, mut steps) = (SessionId(1), 0);
    pair.connect(1);
    while let Some((to, frame)) = pair.wire.pop_front() {
        let (engine, mut message) = (&mut pair.engines[to], frame::open(&frame).unwrap());
        tamper(&mut message);
        let before = engine.version_vector();
        engine.defer_deltas(session);
        engine.handle(NOW, Input::Received { session, frame: frame::seal(&message) });
        while !engine.apply_deferred(session) {
            assert_eq!(engine.version_vector(), before);
            steps += 1;
        }
        pair.drain(to);
    }
    steps
}

#[test]
fn deferred_deltas_are_verified_a_few_at_a_time_and_then_applied() {
    let mut pair = apart(1 << 20);
    for writer in 3..20 {
        pair.engines[1] = engine(writer, writer, 1 << 20, MemoryStore::new());
        write(&mut pair.engines[1], writer, "mine");
        pair.meet(writer.into(), |_, _| {});
    }
    pair.engines[1] = engine(2, 2, 1 << 20, MemoryStore::new());
    assert_eq!(meet_in_steps(&mut pair, |_| {}), 3, "18 writers");
    pair.check_same();
}

#[test]
fn deferred_deltas_with_a_forged_signature_are_refused() {
    let mut pair = apart(1 << 20);
    meet_in_steps(&mut pair, |message| {
        if let Message::Deltas(deltas) = message {
            let mut runs = deltas.runs.to_vec();
            runs[0].signature.as_mut().unwrap().0[0] ^= 1;
            deltas.runs = BoundedVec::new(runs).unwrap();
        }
    });
    assert_eq!(pair.closed, [(1, Reason::Misbehaved)]);
    assert!(pair.engines[1].version_vector().is_empty());
}

/// Regression: a frontier dot with seq 0 in a bulk sync caused a panic when the receiver sealed its next delta.
#[test]
fn a_frontier_outside_the_vector_of_its_bulk_is_refused() {
    for seq in [0, 6] {
        let mut pair = apart(0);
        pair.meet(1, |to, message| {
            if let (1, Message::BulkHeads(heads)) = (to, message) {
                let dots = heads.frontier.iter().map(|dot| Dot::new(dot.replica, seq)).collect();
                heads.frontier = BoundedVec::new(dots).unwrap();
            }
        });
        assert_eq!(pair.closed, [(1, Reason::Misbehaved)], "seq {seq}");
        write(&mut pair.engines[1], 1, "b");
        pair.save();
        pair.engines[1].check().unwrap();
    }
}

/// Regression: a vector beyond the signed head admitted dots that no signature covered.
#[test]
fn a_bulk_beyond_its_signed_heads_is_refused() {
    let mut pair = apart(0);
    pair.meet(1, |to, message| {
        if let (1, Message::BulkHeads(heads)) = (to, message) {
            let dots = heads.heads.iter().map(|head| Dot::new(head.replica, head.seq + 1)).collect();
            heads.known = BoundedVec::new(dots).unwrap();
        }
    });
    assert_eq!(pair.closed, [(1, Reason::Misbehaved)]);
    assert!(pair.engines[1].version_vector().is_empty());
}

/// Regression: a damaged chain tag, or an unproven claim of a fork, made the owner give up its id.
#[test]
fn an_unproven_claim_causes_no_fork() {
    let lie = |forked: bool, chain: u8| {
        move |_: usize, message: &mut Message| match message {
            Message::Hello(hello) => {
                if let HelloVector::Whole(entries) = &mut hello.vector {
                    let lies = entries.iter().map(|entry| {
                        VectorEntry::new(entry.replica, entry.seq(), forked, &Chain([chain; 32]))
                    });
                    *entries = BoundedVec::new(lies.collect()).unwrap();
                }
            }
            Message::Deltas(deltas) => {
                let mut runs = deltas.runs.to_vec();
                runs.iter_mut().for_each(|run| run.previous = Previous::Short([chain; 8]));
                deltas.runs = BoundedVec::new(runs).unwrap();
            }
            _ => {}
        }
    };
    for log_bytes in [0, 1 << 20] {
        let mut pair = apart(log_bytes);
        pair.meet(1, |_, _| {});
        write(&mut pair.engines[0], 1, "more");
        write(&mut pair.engines[1], 2, "too");
        let own = [0, 1].map(|number| pair.engines[number].replica());
        pair.meet(2, lie(true, 9));
        pair.meet(3, lie(false, 3));
        assert_eq!([0, 1].map(|number| pair.engines[number].replica()), own);
        assert!(!pair.has_forked(0) && !pair.has_forked(1));
        pair.closed.clear();
        pair.meet(4, |_, _| {});
        pair.check_same();
    }
}

/// Copies the store of A with its key and lineage. Both copies then write.
fn cloned(log_bytes: u64, more: u8) -> Pair {
    let mut a = apart(log_bytes);
    let store = a.engines[0].store_mut().clone();
    let [a, _] = a.engines;
    let mut pair = Pair::new([a, engine(1, 3, log_bytes, store)]);
    write(&mut pair.engines[0], 1, "mine");
    write(&mut pair.engines[1], 1, "yours");
    write(&mut pair.engines[1], 2, "yours");
    for n in 0..more {
        pair.save();
        write(&mut pair.engines[1], n, "more");
    }
    pair.save();
    pair
}

#[test]
fn copies_that_both_wrote_keep_what_both_wrote() {
    for (log_bytes, more) in [(0, 0), (0, 4), (1 << 20, 0), (1 << 20, 4)] {
        let mut pair = cloned(log_bytes, more);
        let own = pair.engines[0].replica();
        (1..4).for_each(|session| pair.meet(session, |_, _| {}));
        assert!(pair.closed.is_empty());
        let still = pair.engines.iter().filter(|engine| engine.replica() == own).count();
        assert!(still <= 1, "two copies write under one id: {log_bytes} {more}");
        // Neither copy had published its writes, so both renamed them. The old id keeps a single history.
        for number in [0, 1] {
            assert!(pair.events[number].iter().any(|event| matches!(event, Event::Renamed { .. })));
            assert!(!pair.has_forked(number) && pair.engines[number].stats().renames == 1);
        }
        pair.check_same();
        assert!(values(&pair.engines[0], 1).contains(&b"mine".to_vec()));
        assert_eq!(values(&pair.engines[0], 1).len(), 2, "{log_bytes} {more}");
    }
}

/// Regression: with an empty log, sealing a pending delta moved the floor past a head that a peer had just sent to its owner. The owner
/// mistook that head for a fork and gave up its id.
#[test]
fn an_owner_knows_its_own_head_while_it_writes() {
    let mut pair = apart(0);
    pair.meet(1, |_, _| {});
    let own = pair.engines[0].replica();
    let head = pair.engines[0].space.durable.heads.get(&own.unwrap()).unwrap().clone();
    write(&mut pair.engines[0], 1, "pending");
    let you = YouWere::of(&own.unwrap(), &head);
    pair.connect(2);
    // B sends its hello, and then a head that A already knows.
    let mut greeted = false;
    pair.carry(2, |to, message| {
        if to == 0 && core::mem::replace(&mut greeted, true) {
            *message = Message::YouWere(you.clone());
        }
    });
    assert!(greeted && pair.closed.is_empty());
    assert_eq!(pair.engines[0].replica(), own);
}

/// A catch-up can stop between two frames. The old id then ends at a head that is older than the stored signature.
#[test]
fn a_rename_after_a_partial_catch_up_leaves_a_signed_head() {
    let mut pair = cloned(1 << 20, 4);
    let space = &mut pair.engines[1].space;
    let (old, seq) = (space.replica().unwrap(), space.own.published.unpublished()[0].0);
    space.mark_published(seq);
    let YouWere { mut head, .. } = YouWere::of(&old, space.heads.get(&old).unwrap());
    head.seq += 1;
    head.signature =
        space.identity.sign(&crate::identity::signed_head(&space.id, &old, head.seq, &head.chain));
    space.check_head(&head, &Default::default()).unwrap();
    let kept = YouWere::of(&old, space.heads.get(&old).unwrap()).head;
    assert_eq!((space.stats.renames, kept.seq), (1, seq));
    assert!(space.is_signed(&kept));
}

/// A device that is offline for months tracks only a bounded number of unpublished deltas, and still syncs without a fork.
#[test]
fn tracking_of_unpublished_deltas_is_bounded() {
    let mut pair =
        Pair::new([engine(1, 1, 1 << 20, MemoryStore::new()), engine(2, 2, 1 << 20, MemoryStore::new())]);
    for number in 0..200 {
        write(&mut pair.engines[0], number, "alone");
        pair.drain(0);
        assert!(pair.engines[0].space.own.published.unpublished().len() <= crate::limits::UNTOLD_DELTAS);
    }
    pair.meet(1, |_, _| {});
    pair.check_same();
    assert!(!pair.has_forked(0) && !pair.has_forked(1));
    assert_eq!(pair.engines[0].stats().renames, 0);
}

/// Regression: while a slow disk held the commit of a bulk sync, hellos reported the old state. The peer offered the bulk sync again, as
/// fast as the network allowed.
#[test]
fn a_slow_disk_does_not_repeat_a_bulk() {
    let mut pair = apart(0);
    pair.connect(1);
    pair.held = Some(Vec::new());
    let mut asked = 0;
    pair.carry(1, |_, message| asked += u32::from(matches!(message, Message::Accept(_))));
    assert_eq!(asked, 1);
    for commit in pair.held.take().unwrap() {
        pair.persist(1, &commit);
        pair.save();
    }
    pair.carry(1, |_, message| asked += u32::from(matches!(message, Message::Accept(_))));
    assert_eq!(asked, 1);
    pair.check_same();
}

/// Entries that a bulk sync omits would otherwise count as killed.
#[test]
fn a_bulk_that_lacks_entries_is_aborted_and_retried() {
    let mut pair = apart(0);
    let mut tampered = false;
    pair.meet(1, |to, message| {
        if let (1, Message::BulkChunk(chunk)) = (to, message)
            && !core::mem::replace(&mut tampered, true)
        {
            chunk.entries = Table::default();
        }
    });
    assert!(pair.closed.is_empty());
    assert_eq!(pair.engines[1].stats().bulk_aborted, 1);
    pair.check_same();
}

/// Regression: a bulk sync covered what another copy had written since the last hello, and no head revealed the fork. Entries that the bulk
/// sync lacked were treated as killed.
#[test]
fn a_fork_after_the_hello_is_detected_before_the_bulk_commits() {
    let mut pair = Pair::new([1, 2].map(|device| engine(device, device, 0, MemoryStore::new())));
    write(&mut pair.engines[1], 1, "both");
    pair.save();
    pair.meet(1, |_, _| {});
    let mut copy = Pair::new([
        engine(2, 3, 1 << 20, pair.engines[1].store_mut().clone()),
        engine(3, 4, 0, MemoryStore::new()),
    ]);
    let key = Object::new(Kind(200), "t").unwrap().row(&[1]).unwrap();
    let removed: Result<((), _), WriteError> = copy.engines[0].write(NOW, |tx| tx.remove(key));
    assert!(removed.is_ok());
    copy.save();
    write(&mut pair.engines[1], 2, "here");
    pair.save();
    write(&mut pair.engines[1], 3, "here too");
    pair.save();
    write(&mut pair.engines[0], 4, "news");
    pair.save();
    // A sends its hello to B, receives the copy's writes, and then B's hello. B's offer is lost.
    pair.connect(2);
    let mut heard = VecDeque::new();
    let space = &copy.engines[0].space;
    let Head { device, nonce, .. } = *space.durable.heads.iter().next().unwrap().1;
    space
        .read_log(0, &mut |LogRecord { delta, previous, signature, .. }| {
            let bytes = delta.encode();
            let (chain, replaces) = (delta.chain(&space.id, &previous, &bytes), Default::default());
            heard.push_back(Received {
                delta,
                bytes,
                previous,
                chain,
                signature,
                vouched: false,
                device,
                nonce,
                replaces,
            });
            core::ops::ControlFlow::Continue(())
        })
        .unwrap();
    assert_eq!(pair.engines[0].space.apply_received(NOW, &mut heard, true, None), Ok(Applied::Done(1)));
    pair.save();
    pair.carry(2, |to, message| {
        if to == 0 && matches!(message, Message::Offer(_)) {
            *message = Message::BulkVoid(9);
        }
    });
    let session = SessionId(2);
    pair.engines.iter_mut().for_each(|engine| engine.handle(NOW, Input::Disconnected { session }));
    pair.save();
    (3..6).for_each(|session| pair.meet(session, |_, _| {}));
    assert_eq!(pair.closed, []);
    pair.check_same();
    assert_eq!(pair.engines[1].stats().renames, 1);
    assert_eq!(values(&pair.engines[0], 2), [b"here"]);
    assert_eq!(values(&pair.engines[0], 3), [b"here too"]);
}

/// Heads of format 2 end before their tags.
#[test]
fn a_store_of_format_2_opens_and_goes_on() {
    let mut pair = apart(1 << 20);
    let mut changes = alloc::vec![(store::Table::Meta, b"format".to_vec(), Some(codec::encode(&2_u32)))];
    for (replica, head) in pair.engines[0].space.durable.heads.iter() {
        let mut bytes = codec::encode(head);
        bytes.truncate(bytes.len() - codec::encode(&head.tags).len());
        changes.push((store::Table::Replicas, replica.as_bytes().to_vec(), Some(bytes)));
    }
    let mut store = pair.engines[0].store_mut().clone();
    store.apply(&Commit::new(0, changes)).unwrap();
    pair.engines[0] = engine(1, 3, 1 << 20, store);
    pair.engines[0].check().unwrap();
    pair.meet(1, |_, _| {});
    write(&mut pair.engines[0], 1, "more");
    pair.meet(2, |_, _| {});
    pair.check_same();
    let (store, number) = (pair.engines[0].store_mut().clone(), 5_u32);
    assert_eq!(store.get(store::Table::Meta, b"format").unwrap(), Some(codec::encode(&number)));
    engine(1, 4, 1 << 20, store).check().unwrap();
}
