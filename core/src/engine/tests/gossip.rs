//! Gossip is judged by the next poll. A signature is verified at most once, and is only stored or relayed if it was verified.

use alloc::sync::Arc;
use core::assert_matches;
use core::sync::atomic::{AtomicUsize, Ordering};

use rejoin_testkit::properties;

use super::*;
use crate::engine::gossip::NEWS;
use crate::id::{DeviceKey, Signature};
use crate::identity::signed_head;
use crate::row::Delta;
use crate::sync::message::{Gossip, Gossiped};

/// Counts what it verifies.
struct Counting(Ed25519, Arc<AtomicUsize>);

impl Identity for Counting {
    fn device(&self) -> DeviceKey {
        self.0.device()
    }

    fn sign(&self, message: &[u8; 32]) -> Signature {
        self.0.sign(message)
    }

    fn verify(&self, key: &DeviceKey, message: &[u8; 32], signature: &Signature) -> bool {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.verify(key, message, signature)
    }
}

fn gossiping(identity: Box<dyn Identity>, seed: u8) -> Engine<MemoryStore> {
    let config = Config { push: Push::Gossip, ..Config::new(SpaceId([7; 32])) };
    Engine::open(config, identity, MemoryStore::new(), [seed; 32]).unwrap()
}

/// Makes everything durable. Returns the published messages and the verdicts.
fn drain(engine: &mut Engine<MemoryStore>) -> (Vec<Vec<u8>>, Vec<Verdict>) {
    let (mut published, mut verdicts) = (Vec::new(), Vec::new());
    while let Some(output) = engine.poll_output() {
        match output {
            Output::Persist(commit) => {
                let result = engine.store_mut().apply(&commit);
                engine.handle(NOW, Input::Persisted { commit: commit.id, result });
            }
            Output::Publish { frame } => published.push(frame),
            Output::Judged { verdict, .. } => verdicts.push(verdict),
            _ => {}
        }
    }
    (published, verdicts)
}

#[test]
fn a_delta_that_waits_is_verified_once() {
    let writer = gossiping(Box::new(Ed25519::from_seed([1; 32])), 1);
    let mut pair = Pair::new([writer, engine(2, 2, 1 << 20, MemoryStore::new())]);
    pair.meet(1, |_, _| {});
    let mut frames = Vec::new();
    for (row, value) in [(1, "first"), (2, "second")] {
        write(&mut pair.engines[0], row, value);
        frames.extend(drain(&mut pair.engines[0]).0);
    }
    let [first, second] = <[Vec<u8>; 2]>::try_from(frames).unwrap();
    let verified = Arc::new(AtomicUsize::new(0));
    let mut reader = gossiping(Box::new(Counting(Ed25519::from_seed([3; 32]), verified.clone())), 3);
    let mut hear = |frame: Vec<u8>| {
        reader.handle(NOW, Input::Gossiped { id: GossipId(1), frame });
        let (_, verdicts) = drain(&mut reader);
        (verdicts, values(&reader, 1).len() + values(&reader, 2).len(), verified.load(Ordering::Relaxed))
    };
    for at in 0..second.len() {
        let mut damaged = second.clone();
        damaged[at] ^= 1;
        let (verdicts, rows, _) = hear(damaged);
        assert_eq!((verdicts, rows), ([Verdict::Reject].into(), 0), "byte {at}");
    }
    let before = hear(second).2;
    let (verdicts, rows, after) = hear(first);
    assert_eq!((verdicts, rows, after - before), ([Verdict::Relay].into(), 2, 1));
}

/// A hub with many peers did not forward deltas that arrived on a stream, so its peers only got them at the next hello.
#[test]
fn a_hub_publishes_what_came_on_a_stream_and_what_came_by_gossip_it_does_not() {
    let hub = |seed: u8| {
        let config = Config { push: Push::Auto(0), ..Config::new(SpaceId([7; 32])) };
        let identity = Box::new(Ed25519::from_seed([seed; 32]));
        Engine::open(config, identity, MemoryStore::new(), [seed; 32]).unwrap()
    };
    let mut pair = Pair::new([engine(1, 1, 1 << 20, MemoryStore::new()), hub(2)]);
    pair.connect(1);
    pair.carry(1, |_, _| {});
    write(&mut pair.engines[0], 1, "news");
    pair.save();
    pair.carry(1, |_, _| {});
    let [news] = <[Vec<u8>; 1]>::try_from(core::mem::take(&mut pair.published)).unwrap();
    let mut next = hub(3);
    next.handle(NOW, Input::Connected { session: SessionId(1), role: Role::Responder });
    next.handle(NOW, Input::Gossiped { id: GossipId(1), frame: news });
    let (published, verdicts) = drain(&mut next);
    assert_eq!(
        (published.len(), verdicts, values(&next, 1)),
        (0, [Verdict::Relay].into(), [b"news".into()].into())
    );
    // A catch-up is not published.
    for n in 0..=u8::try_from(NEWS).unwrap() {
        write(&mut pair.engines[0], n, "old");
        while let Some(output) = pair.engines[0].poll_output() {
            if let Output::Persist(commit) = output {
                pair.persist(0, &commit);
            }
        }
    }
    pair.meet(2, |_, _| {});
    assert_eq!((values(&pair.engines[1], 0), pair.published.len()), ([b"old".into()].into(), 0));
}

/// The messages of a writer that commits `count` rows, one at a time.
fn chain(seed: u8, count: usize) -> Vec<Vec<u8>> {
    chain_in_rows(seed, (0..).take(count))
}

pub(super) fn chain_in_rows(seed: u8, rows: impl Iterator<Item = u8>) -> Vec<Vec<u8>> {
    let mut writer = gossiping(Box::new(Ed25519::from_seed([seed; 32])), seed);
    writer.met = true;
    let commit = |row| {
        write(&mut writer, row, "value");
        drain(&mut writer).0.remove(0)
    };
    rows.map(commit).collect()
}

fn sign(seed: u8, gossiped: &Gossiped) -> Signature {
    let (space, delta) = (SpaceId([7; 32]), Delta::decode(&gossiped.delta).unwrap());
    let chain = delta.chain(&space, &gossiped.previous, &gossiped.delta);
    Ed25519::from_seed([seed; 32]).sign(&signed_head(&space, &delta.replica, delta.last_seq(), &chain))
}

fn with_wrong_signature(frame: &[u8]) -> Vec<u8> {
    let Ok(Gossip::Delta(mut gossiped)) = crate::codec::decode(frame) else { panic!("it is a delta") };
    gossiped.signature.0[40] ^= 1;
    crate::codec::encode(&Gossip::Delta(gossiped))
}

pub(super) fn counting_reader() -> (Engine<MemoryStore>, Arc<AtomicUsize>) {
    let verified = Arc::new(AtomicUsize::new(0));
    let mut reader = gossiping(Box::new(Counting(Ed25519::from_seed([9; 32]), verified.clone())), 9);
    reader.met = true;
    (reader, verified)
}

/// Passes all messages before it drains.
pub(super) fn backlog(reader: &mut Engine<MemoryStore>, frames: &[Vec<u8>]) -> (Vec<Vec<u8>>, Vec<Verdict>) {
    for (id, frame) in (0..).zip(frames) {
        reader.handle(NOW, Input::Gossiped { id: GossipId(id), frame: frame.clone() });
    }
    drain(reader)
}

fn stored_signatures_are_valid(engine: &Engine<MemoryStore>) -> bool {
    let (space, mut valid) = (&engine.space, true);
    let read = space.read_log(0, &mut |record| {
        let delta = &record.delta;
        let chain = delta.chain(&space.id, &record.previous, &delta.encode());
        let hash = signed_head(&space.id, &delta.replica, delta.last_seq(), &chain);
        let device = space.heads.get(&delta.replica).unwrap().device;
        valid &= record.signature.is_none_or(|signature| space.identity.verify(&device, &hash, &signature));
        core::ops::ControlFlow::Continue(())
    });
    read.is_ok() && valid && engine.check().is_ok()
}

#[test]
fn a_long_chain_costs_one_signature_and_is_announced() {
    let mut frames = chain(1, NEWS + 1);
    frames[2] = with_wrong_signature(&frames[2]);
    let (mut reader, verified) = counting_reader();
    let (published, verdicts) = backlog(&mut reader, &frames);
    assert_eq!(verdicts, [[Verdict::Ignore; NEWS].as_slice(), &[Verdict::Relay]].concat());
    assert_eq!((verified.load(Ordering::Relaxed), reader.stats().deltas_from_gossip), (1, NEWS as u64 + 1));
    assert!(stored_signatures_are_valid(&reader));
    let [announcement] = &published[..] else { panic!("{} messages", published.len()) };
    assert_matches!(crate::codec::decode(announcement), Ok(Gossip::Announce(_)));
    assert_eq!(backlog(&mut counting_reader().0, &published).1, [Verdict::Relay]);
    assert_eq!(backlog(&mut reader, &frames), (Vec::new(), [Verdict::Ignore; NEWS + 1].into()));
}

/// So many links are hashed together. The few new ones would count as news from a stream, if the announcement did not cover them.
#[test]
fn a_long_chain_with_few_new_deltas_is_announced_once() {
    let (frames, (mut reader, _)) = (chain(1, 50), counting_reader());
    backlog(&mut reader, &frames[..47]);
    let (published, _) = backlog(&mut reader, &frames);
    assert_eq!((published.len(), reader.stats().deltas_from_gossip), (1, 50));
    assert!(stored_signatures_are_valid(&reader));
}

#[test]
fn a_short_chain_and_a_chain_from_its_publisher_are_relayed() {
    let frames = chain(1, NEWS + 1);
    assert_eq!(
        backlog(&mut counting_reader().0, &frames[..NEWS]),
        (Vec::new(), [Verdict::Relay; NEWS].into())
    );
    let (mut reader, _) = counting_reader();
    frames.iter().for_each(|frame| reader.gossiped_by_peer(NOW, SessionId(1), GossipId(1), frame));
    assert_eq!(drain(&mut reader), (Vec::new(), [Verdict::Relay; NEWS + 1].into()));
}

#[test]
fn a_signature_on_a_link_with_a_lower_seq_covers_nothing() {
    let frames = chain(1, NEWS + 2);
    let (mut reader, _) = counting_reader();
    let unpack = |frame: &[u8]| match crate::codec::decode(frame) {
        Ok(Gossip::Delta(gossiped)) => gossiped,
        _ => panic!("it is a delta"),
    };
    // The second delta again, but linked to the end of the chain.
    let mut link = unpack(&frames[1]);
    link.previous = unpack(&frames[NEWS + 1]).previous;
    link.signature = sign(1, &link);
    let mut frames: Vec<Vec<u8>> = frames[..=NEWS].iter().map(|frame| with_wrong_signature(frame)).collect();
    frames.push(crate::codec::encode(&Gossip::Delta(link)));
    assert_eq!(backlog(&mut reader, &frames).1[..=NEWS], [Verdict::Reject; NEWS + 1]);
    assert_eq!(reader.stats().deltas_from_gossip, 0);
}

/// The author's id is derived once for adjacent messages.
#[test]
fn a_delta_signed_by_another_device_is_rejected_after_a_message_of_either() {
    let [author, forger] = [1, 2].map(|seed| chain(seed, 2));
    let decoded = [&author[1], &forger[0]].map(|frame| Gossip::decode(frame));
    let [Ok(Gossip::Delta(mut forged)), Ok(Gossip::Delta(own))] = decoded else { panic!("both are deltas") };
    (forged.intro, forged.signature) = (own.intro, sign(2, &forged));
    for before in [&author[0], &forger[0]] {
        let frames = [before.clone(), crate::codec::encode(&Gossip::Delta(forged.clone()))];
        let (mut reader, _) = counting_reader();
        assert!(backlog(&mut reader, &frames).1.contains(&Verdict::Reject));
        assert_eq!(reader.stats().deltas_from_gossip, 1);
    }
}

#[test]
fn a_full_backlog_is_judged_before_the_host_polls() {
    let (frame, (mut reader, _)) = (chain(1, 1).remove(0), counting_reader());
    (0..1000).for_each(|id| reader.handle(NOW, Input::Gossiped { id: GossipId(id), frame: frame.clone() }));
    assert_eq!((values(&reader, 0).len(), drain(&mut reader).1.len()), (1, 1000));
}

properties! {
    fn a_backlog_accepts_only_what_a_valid_signature_covers(stretches: Vec<(u8, u8, u8, u32)>) -> bool {
        let chains = [chain(1, 24), chain(2, 24)];
        // Each message with its writer, its position in the chain, and whether its signature is valid.
        let mut messages = Vec::new();
        for (writer, start, length, damage) in stretches.into_iter().take(4) {
            let (writer, start) = (usize::from(writer % 2), usize::from(start % 4) * 3);
            let positions = start..start + usize::from(length % 16);
            messages.extend(positions.map(|at| (writer, at, (damage & damage >> 7 & damage >> 3) >> at & 1 == 0)));
        }
        let frame = |&(writer, at, is_valid): &(usize, usize, bool)| {
            if is_valid { chains[writer][at].clone() } else { with_wrong_signature(&chains[writer][at]) }
        };
        let frames: Vec<Vec<u8>> = messages.iter().map(frame).collect();
        let [mut together, mut single] = [9, 9].map(|seed| gossiping(Box::new(Ed25519::from_seed([seed; 32])), seed));
        let verdicts = backlog(&mut together, &frames).1;
        frames.chunks(1).for_each(|frame| drop(backlog(&mut single, frame)));
        let is_fair = |(verdict, message): (&Verdict, &(_, _, bool))| *verdict != if message.2 { Verdict::Reject } else { Verdict::Relay };
        let signed = |writer| messages.iter().filter(|one| one.0 == writer && one.2).map(|one| one.1 + 1).max().unwrap_or(0);
        verdicts.len() == frames.len()
            && verdicts.iter().zip(&messages).all(is_fair)
            && together.version_vector().covers(&single.version_vector())
            && together.stats().deltas_from_gossip <= (signed(0) + signed(1)) as u64
            && stored_signatures_are_valid(&together)
    }
}

/// The published announcement of a write that is too large for gossip.
fn announcement(writer: &mut Engine<MemoryStore>) -> Vec<u8> {
    write(writer, 0, &"a".repeat(2 * crate::limits::GOSSIP_BYTES));
    let frame = drain(writer).0.remove(0);
    assert_matches!(codec::decode(&frame), Ok(Gossip::Announce(_)));
    frame
}

#[test]
fn gossip_of_a_device_without_write_access_is_rejected() {
    let mut writer = closed::member(1, 1 << 20, &[1]);
    (writer.met, writer.config.push) = (true, Push::Gossip);
    write(&mut writer, 1, "value");
    let frames = [drain(&mut writer).0.remove(0), announcement(&mut writer)];
    for (writers, verdict) in [(&[2][..], Verdict::Reject), (&[1, 2], Verdict::Relay)] {
        let mut reader = closed::member(2, 1 << 20, writers);
        assert_eq!(backlog(&mut reader, &frames).1, [verdict; 2]);
        assert_eq!(reader.version_vector().is_empty(), verdict == Verdict::Reject);
    }
}

#[test]
fn a_device_cannot_announce_a_head_of_another_device() {
    let (mut writer, _) = counting_reader();
    let Ok(Gossip::Announce(mut forged)) = codec::decode(&announcement(&mut writer)) else { unreachable!() };
    let (liar, head) = (Ed25519::from_seed([1; 32]), forged.head);
    forged.intro.device = liar.device();
    forged.head.signature = liar.sign(&signed_head(&writer.space.id, &head.replica, head.seq, &head.chain));
    let frame = codec::encode(&Gossip::Announce(forged));
    assert_eq!(backlog(&mut gossiping(Box::new(liar), 1), &[frame]).1, [Verdict::Reject]);
}

#[test]
fn waiting_deltas_give_their_room_back() {
    let (frames, (mut reader, _)) = (chain(1, 3), counting_reader());
    for (position, rows) in [(2, 0), (2, 0), (1, 0), (0, 3)] {
        backlog(&mut reader, &frames[position..=position]);
        assert_eq!(reader.stats().deltas_from_gossip, rows);
    }
    assert_eq!(reader.early.bytes, 0);
}

#[test]
fn a_gossiped_delta_of_another_history_marks_the_id_as_forked() {
    let (mut copy, (mut reader, _)) =
        (gossiping(Box::new(Ed25519::from_seed([1; 32])), 1), counting_reader());
    copy.met = true;
    write(&mut copy, 0, "another value");
    backlog(&mut reader, &chain(1, 1));
    backlog(&mut reader, &drain(&mut copy).0);
    assert!(reader.is_forked(&copy.replica().unwrap()));
    assert_eq!(values(&reader, 0), [b"value"]);
}
