//! Tests of receipts for gossip, and of reports that postpone a hello.

use core::assert_matches;

use super::*;

const SESSION: SessionId = SessionId(1);

/// Engine 0 publishes by gossip. Both are connected and in sync.
fn connected() -> Pair {
    let config = Config { push: Push::Gossip, ..Config::new(SpaceId([7; 32])) };
    let writer =
        Engine::open(config, Box::new(Ed25519::from_seed([1; 32])), MemoryStore::new(), [1; 32]).unwrap();
    let mut pair = Pair::new([writer, engine(2, 2, 1 << 20, MemoryStore::new())]);
    pair.connect(1);
    pair.carry(1, |_, _| {});
    pair
}

/// Writes on engine 0, and gives the published message to engine 1.
fn publish(pair: &mut Pair, row: u8) -> Dot {
    write(&mut pair.engines[0], row, "value");
    pair.drain(0);
    let frame = pair.published.pop().unwrap();
    assert!(publishes_change(&frame));
    pair.engines[1].gossiped_by_peer(NOW, SESSION, GossipId(1), &frame);
    assert_matches!(pair.engines[1].poll_output(), Some(Output::Judged { verdict: Verdict::Relay, .. }));
    pair.drain(1);
    let own = pair.engines[0].replica().unwrap();
    Dot::new(own, pair.engines[0].version_vector().seq(&own))
}

#[test]
fn a_receipt_leaves_only_when_the_delta_is_durable_and_the_delta_does_not_return() {
    let mut pair = connected();
    pair.held = Some(Vec::new());
    let dot = publish(&mut pair, 1);
    assert!(pair.wire.is_empty());
    let commits = pair.held.take().unwrap();
    pair.persist(1, &commits[0]);
    pair.drain(1);
    pair.carry(1, |_, message| assert_matches!(message, Message::Vector(_) | Message::Root(_)));
    assert!(pair.engines[0].held_by(SESSION).unwrap().contains(&dot));
    let root = pair.engines[0].root().unwrap();
    assert_eq!(pair.events[0].last(), Some(&Event::InSync { session: SESSION, root }));
}

#[test]
fn reports_put_the_hello_off_but_never_cancel_it() {
    let mut pair = connected();
    let period = pair.engines[1].config.anti_entropy_ms;
    let mut latest = None;
    for row in 0..3 {
        publish(&mut pair, row);
        let receiver = &mut pair.engines[1];
        assert!(!receiver.report_in_sync(NOW, &Root([0; 32]), &[SESSION]), "another root");
        assert!(receiver.poll_timeout().unwrap() <= NOW.mono_ms + period, "a change needs a new report");
        let root = receiver.root().unwrap();
        assert!(receiver.report_in_sync(NOW, &root, &[SESSION]));
        let due = receiver.poll_timeout().unwrap();
        assert!((150 * period..=300 * period).contains(&(due - NOW.mono_ms)));
        assert_eq!(*latest.get_or_insert(due), due, "further reports do not extend it");
    }
}

/// A hub greeted each of a thousand overloaded devices every two seconds, and they never caught up with the answers.
#[test]
fn a_silent_peer_gets_few_routine_hellos() {
    let mut pair = connected();
    let period = pair.engines[0].config.anti_entropy_ms;
    write(&mut pair.engines[0], 1, "lost by gossip");
    pair.drain(0);
    let hellos_in = |pair: &mut Pair, periods: core::ops::Range<u64>| {
        for number in periods {
            pair.engines[0].handle(Now { mono_ms: NOW.mono_ms + number * period, ..NOW }, Input::Tick);
            pair.drain(0);
        }
        pair.wire.len()
    };
    assert_eq!(hellos_in(&mut pair, 1..17), 1);
    assert_eq!(hellos_in(&mut pair, 17..20), 2, "it does not wait for ever");
    pair.carry(1, |_, _| {});
    pair.check_same();
    write(&mut pair.engines[0], 2, "lost too");
    pair.drain(0);
    assert_eq!(hellos_in(&mut pair, 20..21), 1, "the answer has ended the wait");
}
