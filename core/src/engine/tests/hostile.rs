//! Tests of frames that no honest peer sends. Each once cost the receiver data, time or memory.

use super::*;
use crate::id::{ContentHash, ReplicaId, Signature};
use crate::identity::{Identity, signed_head};
use crate::limits::GATHERED_BYTES;
use crate::row::Runs;
use crate::sync::message::{BulkChunk, Hello};
use crate::sync::table::BulkEntry;

/// An engine without a log that holds the writes of `count` devices.
pub(super) fn crowd(count: u8) -> Engine<MemoryStore> {
    let mut all = engine(200, 200, 0, MemoryStore::new());
    for device in 1..=count {
        let mut one = engine(device, device, 0, MemoryStore::new());
        write(&mut one, device, "x");
        let mut pair = Pair::new([one, all]);
        pair.save();
        pair.meet(1, |_, _| {});
        assert!(pair.closed.is_empty());
        [_, all] = pair.engines;
    }
    all
}

/// Regression: a bulk sync failed if its heads did not fit into one frame, so peers that were far behind never caught up.
#[test]
fn a_space_that_many_have_written_reaches_a_newcomer() {
    let mut pair = Pair::new([crowd(20), engine(250, 250, 0, MemoryStore::new())]);
    let mut frames = 0;
    pair.meet(1, |_, message| frames += usize::from(matches!(message, Message::BulkHeads(_))));
    assert!(frames > 3, "{frames} frames of heads");
    assert!(pair.closed.is_empty());
    pair.check_same();
    assert_eq!(values(&pair.engines[1], 20), [b"x"]);
}

/// Regression: the next seq overflowed on every device that received such a head.
#[test]
fn a_head_beyond_the_last_seq_is_rejected() {
    let mut pair = apart(0);
    pair.meet(1, |to, message| match message {
        Message::BulkChunk(chunk) if to == 1 => chunk.upto = u64::MAX,
        Message::Offer(offer) if to == 1 => {
            let mut replicas = core::mem::take(&mut offer.replicas).into_vec();
            replicas.iter_mut().for_each(|offered| offered.seq = u64::MAX);
            offer.replicas = BoundedVec::new(replicas).unwrap();
        }
        Message::BulkHeads(heads) if to == 1 => {
            let mut all = core::mem::take(&mut heads.heads).into_vec();
            for head in &mut all {
                let message = signed_head(&SpaceId([7; 32]), &head.replica, u64::MAX, &head.chain);
                (head.seq, head.signature) = (u64::MAX, Ed25519::from_seed([1; 32]).sign(&message));
            }
            heads.heads = BoundedVec::new(all).unwrap();
        }
        _ => {}
    });
    assert_eq!(pair.closed, [(1, Reason::Misbehaved)]);
    assert!(pair.engines[1].version_vector().is_empty());
}

/// Regression: if a frame of the tail revealed invalid heads, the download vanished. Peers that waited for their turn got no hello.
#[test]
fn invalid_heads_before_a_tail_abort_the_download() {
    let mut pair = apart(0);
    pair.meet(1, |to, message| match message {
        Message::BulkHeads(heads) if to == 1 => {
            heads.frontier = BoundedVec::new(alloc::vec![Dot::new(ReplicaId::from_u128(9), 1)]).unwrap();
        }
        Message::BulkEnd(end) if to == 1 => {
            *message = Message::BulkTail(end.round, crate::sync::pack::Packer::new(None).finish())
        }
        _ => {}
    });
    assert_eq!(pair.closed, [(1, Reason::Misbehaved)]);
    assert_eq!(pair.engines[1].stats().bulk_aborted, 1);
}

/// Regression: a resent staged entry was counted twice, and hid a missing entry. The commit failed, and lost the user's latest write.
#[test]
fn a_resent_staged_entry_does_not_hide_a_missing_one() {
    let (mut pair, mut staged) = (apart(0), None::<BulkEntry>);
    pair.meet(1, |to, message| match message {
        Message::BulkChunk(chunk) if to == 1 => staged = staged.take().or(chunk.entries.first().cloned()),
        Message::BulkHeads(heads) if to == 1 => *message = Message::BulkVoid(heads.round),
        _ => {}
    });
    assert!(pair.closed.is_empty() && pair.engines[1].version_vector().is_empty());
    write(&mut pair.engines[0], 9, "new");
    pair.save();
    let mut brought = 0;
    pair.meet(2, |to, message| {
        if let (1, Message::BulkChunk(chunk)) = (to, message) {
            brought += chunk.entries.len();
            chunk.entries = Table(staged.iter().cloned().collect());
        }
    });
    assert_eq!((brought, pair.closed.as_slice()), (1, &[(1, Reason::Misbehaved)][..]));
}

/// Regression: repeated kill lists for one replica were merged run by run, at a high cost.
#[test]
fn a_delta_lists_the_kills_of_a_replica_once() {
    let mut pair = apart(1 << 20);
    write(&mut pair.engines[0], 1, "b");
    pair.save();
    pair.meet(1, |to, message| {
        if let (1, Message::Deltas(deltas)) = (to, message) {
            for delta in &mut deltas.deltas.0 {
                let again = delta.kills.clone();
                delta.kills.extend(again);
            }
        }
    });
    assert_eq!(pair.closed, [(1, Reason::Misbehaved)]);
}

/// Each answer costs a scan of all live dots in its range.
#[test]
fn an_unrequested_or_repeated_answer_is_refused() {
    for again in [false, true] {
        let mut pair = apart(0);
        pair.meet(1, |_, _| {});
        write(&mut pair.engines[0], 1, "b");
        pair.save();
        let mut answers = 0;
        pair.meet(2, |to, message| {
            if let (1, Message::Compared(answer)) = (to, message) {
                answers += 1;
                let mut leaves = core::mem::take(&mut answer.leaves).into_vec();
                let mut other = leaves[0].clone();
                if !again {
                    (other.place.bits, other.place.index) = (64, 0);
                }
                leaves.push(other);
                answer.leaves = BoundedVec::new(leaves).unwrap();
            }
        });
        assert_eq!((answers, pair.closed.as_slice()), (1, &[(1, Reason::Misbehaved)][..]));
    }
}

/// Regression: live dots whose entries never arrived were kept in memory until the end of the bulk sync.
#[test]
fn a_bulk_with_live_dots_but_no_entries_is_aborted() {
    let (mut pair, mut aborts) = (apart(0), 0);
    pair.meet(1, |to, message| match message {
        Message::BulkChunk(chunk) if to == 1 => {
            (chunk.live, chunk.upto) = ((1..=50_000).map(|seq| 2 * seq).collect(), 100_000);
            chunk.entries = Table::default();
        }
        Message::BulkAbort(_) if to == 0 => aborts += 1,
        _ => {}
    });
    assert!(aborts > 0 && pair.closed.is_empty(), "{aborts} {:?}", pair.closed);
}

/// Regression: a peer could fill memory with any number of replicas without live dots.
#[test]
fn a_bulk_of_too_many_replicas_is_given_up() {
    let (mut pair, mut aborts) = (apart(0), 0);
    pair.connect(1);
    while let Some((to, frame)) = pair.wire.pop_front() {
        let session = SessionId(1);
        match frame::open(&frame).unwrap() {
            Message::BulkChunk(mut chunk) if to == 1 && aborts == 0 => {
                (chunk.upto, chunk.live, chunk.entries) = (1, Runs::default(), Table::default());
                for made_up in 0..2000 {
                    chunk.replica = ReplicaId::from_u128(made_up);
                    let frame = frame::seal(&Message::BulkChunk(chunk.clone()));
                    pair.engines[1].handle(NOW, Input::Received { session, frame });
                }
            }
            message => {
                aborts += usize::from(matches!(message, Message::BulkAbort(_)));
                pair.engines[to].handle(NOW, Input::Received { session, frame });
            }
        }
        pair.drain(to);
    }
    // The sender gets acknowledgements for frames that it never sent.
    assert_eq!((aborts, pair.closed.as_slice()), (1, &[(0, Reason::Misbehaved)][..]));
}

/// Regression: a sender could hold the only bulk slot forever by sending an occasional frame.
#[test]
fn a_slow_bulk_gives_way_where_another_peer_waits() {
    for waits in [false, true] {
        let config =
            Config { log_bytes: 0, chunk_bytes: 1, push: Push::Streams, ..Config::new(SpaceId([7; 32])) };
        let identity = Box::new(Ed25519::from_seed([1; 32]));
        let slow = Engine::open(config, identity, MemoryStore::new(), [1; 32]).unwrap();
        let mut pair = Pair::new([slow, engine(2, 2, 0, MemoryStore::new())]);
        (0..5).for_each(|row| write(&mut pair.engines[0], row, "a"));
        pair.connect(1);
        let mut chunks = VecDeque::new();
        while let Some((to, frame)) = pair.wire.pop_front() {
            if matches!(frame::open(&frame).unwrap(), Message::BulkChunk(_)) {
                chunks.push_back(frame);
            } else if !matches!(frame::open(&frame).unwrap(), Message::BulkHeads(_) | Message::BulkEnd(_)) {
                pair.engines[to].handle(NOW, Input::Received { session: SessionId(1), frame });
                pair.drain(to);
            }
        }
        assert!(chunks.len() >= 4, "{}", chunks.len());
        if waits {
            pair.connect(2);
            pair.carry(2, |_, _| {});
        }
        for seconds in [20, 40, 59] {
            let (now, frame) = (Now { mono_ms: seconds * 1000, ..NOW }, chunks.pop_front().unwrap());
            pair.engines[1].handle(now, Input::Received { session: SessionId(1), frame });
        }
        let now = Now { mono_ms: 62_000, ..NOW };
        pair.engines[1].extend_download(now, |_| waits);
        pair.engines[1].handle(now, Input::Tick);
        assert_eq!(pair.engines[1].stats().bulk_aborted, u64::from(waits));
        // Regression: the slot went to the first peer that answered, which was the slow peer again.
        let mut is_asked = |session| {
            let frame = frame::seal(&Message::BulkOffer);
            pair.engines[1].handle(now, Input::Received { session: SessionId(session), frame });
            let sent = core::iter::from_fn(|| pair.engines[1].poll_output()).collect::<Vec<_>>();
            sent.iter().any(|output| match output {
                Output::Send { session: to, frame } if *to == SessionId(session) => {
                    matches!(frame::open(frame).unwrap(), Message::BulkAsk(_))
                }
                _ => false,
            })
        };
        assert!(!waits || [is_asked(1), is_asked(2)] == [false, true]);
        // Regression: on a slow line each chunk came too late, so the snapshot began again for ever.
        for (seconds, is_moving) in [(100, true), (200, true), (300, false)].into_iter().filter(|_| !waits) {
            let now = Now { mono_ms: seconds * 1000, ..NOW };
            pair.engines[1].extend_download(now, |session| is_moving && session == SessionId(1));
            pair.engines[1].handle(now, Input::Tick);
            assert_eq!(pair.engines[1].stats().bulk_aborted, u64::from(!is_moving));
        }
    }
}

/// Regression: a peer that ignored the window filled memory while the disk was slow.
#[test]
fn deltas_queue_behind_a_slow_disk_until_the_sender_is_disconnected() {
    for (rows, cut) in [(20, false), (40, true)] {
        let config =
            Config { window_bytes: usize::MAX, push: Push::Streams, ..Config::new(SpaceId([7; 32])) };
        let identity = Box::new(Ed25519::from_seed([1; 32]));
        let rude = Engine::open(config, identity, MemoryStore::new(), [1; 32]).unwrap();
        let mut pair = Pair::new([rude, engine(2, 2, 1 << 24, MemoryStore::new())]);
        pair.connect(1);
        pair.carry(1, |_, _| {});
        pair.held = Some(Vec::new());
        for row in 0..rows {
            write(&mut pair.engines[0], row, &"x".repeat(200_000));
            pair.drain(0);
            pair.carry(1, |_, _| {});
            assert!(pair.engines[1].space.overlay.changes().bytes() < GATHERED_BYTES + 300_000);
        }
        let closed: &[_] = if cut { &[(1, Reason::Misbehaved)] } else { &[] };
        assert_eq!(pair.closed, closed);
        while let Some(commit) = pair.held.as_mut().unwrap().pop() {
            pair.persist(1, &commit);
            pair.drain(1);
        }
        if !cut {
            pair.held = None;
            pair.carry(1, |_, _| {});
            pair.check_same();
        }
    }
}

/// A signed head beyond its own would make the device give up its id.
#[test]
fn an_unsigned_claim_that_a_device_was_further_is_refused() {
    let mut pair = apart(1 << 20);
    pair.meet(1, |_, _| {});
    let own = pair.engines[0].replica().unwrap();
    let mut you = YouWere::of(&own, pair.engines[0].space.heads.get(&own).unwrap());
    you.head.seq += 1;
    pair.connect(2);
    pair.carry(2, |_, _| {});
    let frame = frame::seal(&Message::YouWere(you));
    pair.engines[0].handle(NOW, Input::Received { session: SessionId(2), frame });
    pair.save();
    assert_eq!((&pair.closed[..], pair.engines[0].replica()), (&[(0, Reason::Misbehaved)][..], Some(own)));
}

#[test]
fn a_wrong_first_message_ends_the_stream_before_any_data() {
    type Lie = fn(Hello) -> Message;
    let lies: [(Lie, _); 4] = [
        (|hello| Message::Hello(Hello { space: [1; 8], ..hello }), Reason::Incompatible),
        (|hello| Message::Hello(Hello { control: [1; 8], ..hello }), Reason::Removal),
        (|hello| Message::Hello(Hello { reply: true, ..hello }), Reason::Misbehaved),
        (|_| Message::Keys, Reason::Misbehaved),
    ];
    for (lie, reason) in lies {
        let mut pair = apart(1 << 20);
        pair.meet(1, |_, message| {
            let Message::Hello(hello) = message.clone() else { panic!("{reason:?}: {message:?}") };
            *message = lie(hello);
        });
        assert_eq!(pair.closed, [(1, reason)]);
    }
}

#[test]
fn a_chunk_that_contradicts_itself_is_not_staged() {
    let lies: [fn(&mut BulkChunk); 2] = [
        |chunk| chunk.upto -= 1,
        |chunk| chunk.staged = BoundedVec::new(alloc::vec![ContentHash([1; 16])]).unwrap(),
    ];
    for lie in lies {
        let mut pair = apart(0);
        pair.meet(1, |_, message| {
            if let Message::BulkChunk(chunk) = message {
                lie(chunk);
            }
        });
        assert_eq!((&pair.closed[..], pair.engines[1].stats().staged), (&[(1, Reason::Misbehaved)][..], 0));
    }
}

/// A run that carries its whole previous chain can prove a fork, but only with a valid signature.
#[test]
fn a_run_of_another_history_proves_a_fork_only_if_it_is_signed() {
    for is_signed in [true, false] {
        let mut pair = cloned(1 << 20, 0);
        let old = pair.engines[0].replica().unwrap();
        let other = wire::records(&pair.engines[1], 0).pop().unwrap();
        pair.engines[1] = engine(2, 2, 1 << 20, MemoryStore::new());
        pair.connect(1);
        pair.carry(1, |_, _| {});
        let mut packer = crate::sync::pack::Packer::new(None);
        let signature = if is_signed { other.signature } else { Some(Signature([1; 64])) };
        let previous = Previous::Whole(other.previous);
        packer.push(&LogRecord { signature, ..other }, previous, None, None);
        let frame = frame::seal(&Message::Deltas(packer.finish()));
        pair.engines[1].handle(NOW, Input::Received { session: SessionId(1), frame });
        pair.save();
        assert_eq!([pair.engines[1].is_forked(&old), pair.closed.is_empty()], [is_signed; 2]);
        assert_eq!(values(&pair.engines[1], 1), [b"mine"]);
    }
}
