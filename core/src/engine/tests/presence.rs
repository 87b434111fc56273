//! Tests of presence: its time to live, its order and its authenticity.

use super::*;
use crate::limits::{PRESENCE_BYTES, PRESENCE_LONGEST_MS, PRESENT};

fn at(mono_ms: u64) -> Now {
    Now { mono_ms, wall_ms: NOW.wall_ms + mono_ms }
}

fn alone(device: u8) -> Engine<MemoryStore> {
    let mut alone = engine(device, device, 0, MemoryStore::new());
    begin(&mut alone);
    alone
}

/// Makes the first commit of a store.
fn begin(engine: &mut Engine<MemoryStore>) {
    while let Some(output) = engine.poll_output() {
        let Output::Persist(commit) = output else { panic!("{output:?}") };
        let result = engine.store_mut().apply(&commit);
        engine.handle(at(0), Input::Persisted { commit: commit.id, result });
    }
}

/// Ticks an engine. Returns the published frames, and whether presence changed.
fn turn(engine: &mut Engine<MemoryStore>, now: Now) -> (Vec<Vec<u8>>, bool) {
    engine.handle(now, Input::Tick);
    let (mut frames, mut changed) = (Vec::new(), false);
    while let Some(output) = engine.poll_output() {
        match output {
            Output::Publish { frame } => frames.push(frame),
            Output::Event(Event::Presence | Event::Sightings) => changed = true,
            output => panic!("{output:?}"),
        }
    }
    (frames, changed)
}

/// Delivers a gossip frame. Returns the verdict, and whether presence changed.
fn hear(engine: &mut Engine<MemoryStore>, now: Now, frame: &[u8]) -> (Verdict, bool) {
    engine.handle(now, Input::Gossiped { id: GossipId(1), frame: frame.to_vec() });
    let (mut verdict, mut changed) = (None, false);
    while let Some(output) = engine.poll_output() {
        match output {
            Output::Judged { verdict: judged, .. } => verdict = Some(judged),
            Output::Event(Event::Presence | Event::Sightings) => changed = true,
            Output::Publish { .. } => {}
            output => panic!("{output:?}"),
        }
    }
    (verdict.unwrap(), changed)
}

fn shown(engine: &Engine<MemoryStore>, now: Now) -> Vec<Vec<u8>> {
    engine.present(now).into_iter().map(|present| present.value).collect()
}

/// Sets the presence of an engine, and returns the published frame.
fn say(engine: &mut Engine<MemoryStore>, now: Now, value: Option<&str>) -> Vec<u8> {
    assert!(engine.set_presence(now, value.map(str::as_bytes), 900));
    let (mut frames, _) = turn(engine, now);
    assert_eq!(frames.len(), 1);
    frames.remove(0)
}

#[test]
fn presence_expires_and_is_refreshed_before_that() {
    let (mut ada, mut bo) = (alone(1), alone(2));
    let first = say(&mut ada, at(1000), Some("here"));
    assert_eq!(hear(&mut bo, at(5000), &first), (Verdict::Relay, true));
    assert_eq!(shown(&bo, at(5000)), [b"here"]);
    assert_eq!(
        (bo.present(at(5300))[0].age_ms, bo.present(at(5300))[0].device),
        (300, Ed25519::from_seed([1; 32]).device())
    );
    assert_eq!(ada.poll_timeout(), Some(1300), "three times in its time to live");
    let (again, _) = turn(&mut ada, at(1300));
    assert_eq!(
        hear(&mut bo, at(5300), &again[0]),
        (Verdict::Relay, false),
        "a refresh only extends the time to live"
    );
    assert_eq!(bo.poll_timeout(), Some(6200));
    assert_eq!((shown(&bo, at(6199)).len(), shown(&bo, at(6200)).len()), (1, 0));
    assert_eq!(turn(&mut bo, at(6199)), (Vec::new(), false));
    assert_eq!(turn(&mut bo, at(6200)), (Vec::new(), true));
    assert_eq!((turn(&mut bo, at(6201)), bo.poll_timeout()), ((Vec::new(), false), None));
    assert!(shown(&ada, at(1300)).is_empty(), "a device does not list itself");
    assert!(ada.version_vector().is_empty() && bo.version_vector().is_empty(), "nothing is stored");
}

#[test]
fn duplicate_or_stale_presence_is_ignored() {
    let (mut ada, mut bo) = (alone(1), alone(2));
    let frames = [(1000, Some("one")), (1100, Some("two")), (1200, Some("three")), (1300, None)]
        .map(|(ms, value)| say(&mut ada, at(ms), value));
    assert_eq!(hear(&mut bo, at(1), &frames[1]), (Verdict::Relay, true));
    assert_eq!(hear(&mut bo, at(2), &frames[0]), (Verdict::Ignore, false));
    assert_eq!(hear(&mut bo, at(3), &frames[1]), (Verdict::Ignore, false));
    assert_eq!(shown(&bo, at(3)), [b"two"]);
    assert_eq!(hear(&mut bo, at(4), &frames[3]), (Verdict::Relay, true), "the device leaves");
    assert_eq!(hear(&mut bo, at(5), &frames[2]), (Verdict::Ignore, false));
    assert!(shown(&bo, at(5)).is_empty());
    assert_eq!(turn(&mut bo, at(2000)), (Vec::new(), false), "an invisible entry expires without an event");
    // A goodbye is sent once, and only by a device that was present.
    assert_eq!((turn(&mut ada, at(9000)).0.len(), ada.poll_timeout()), (0, None));
    assert!(bo.set_presence(at(2000), None, 900));
    assert_eq!(turn(&mut bo, at(2000)).0.len(), 0);
    assert_eq!(hear(&mut ada, at(9000), &frames[2]).0, Verdict::Ignore, "a device ignores its own messages");
}

#[test]
fn rapid_changes_are_throttled_and_the_last_is_sent() {
    let (mut ada, mut bo) = (alone(1), alone(2));
    let mut said = Vec::new();
    for ms in 1000..1200 {
        assert!(ada.set_presence(at(ms), Some(alloc::format!("{ms}").as_bytes()), 900));
        said.extend(turn(&mut ada, at(ms)).0);
    }
    let due = ada.poll_timeout().unwrap();
    said.extend(turn(&mut ada, at(due)).0);
    assert_eq!(said.len(), 5, "at 1000, 1050, 1100, 1150 and 1200");
    said.iter().for_each(|frame| assert_eq!(hear(&mut bo, at(1), frame).0, Verdict::Relay));
    assert_eq!(shown(&bo, at(1)), [b"1199"]);
    let bye = say(&mut ada, at(due), None);
    assert_eq!(
        (hear(&mut bo, at(1), &bye).0, shown(&bo, at(1)).len()),
        (Verdict::Relay, 0),
        "a goodbye is not throttled"
    );
}

/// Regression: every peer forwarded a device's presence at any rate, until slower peers could not keep up.
#[test]
fn presence_above_the_rate_limit_is_shown_but_not_forwarded() {
    let mut bo = alone(2);
    let mut passed_on = |every: u64| {
        let mut ada = alone(1);
        let beats = (1..=1000).map(|n| {
            // The sender controls its own clock.
            let frame = say(&mut ada, at(every * 10_000_000 + n * 50), Some("here"));
            hear(&mut bo, at(every * 1_000_000 + n * every), &frame).0
        });
        beats.filter(|verdict| *verdict == Verdict::Relay).count()
    };
    assert_eq!(passed_on(1), 39, "twenty at once, and twenty a second");
    assert_eq!(passed_on(50), 1000);
    assert_eq!(shown(&bo, at(50_050_000)), [b"here"]);
}

#[test]
fn all_others_answer_a_newcomer_soon() {
    let (mut ada, mut bo) = (alone(1), alone(2));
    assert!(ada.set_presence(at(0), Some(b"a"), 300_000));
    assert_eq!(turn(&mut ada, at(0)).0.len(), 1);
    assert_eq!(ada.poll_timeout(), Some(100_000));
    let hello = say(&mut bo, at(5000), Some("b"));
    hear(&mut ada, at(5000), &hello);
    assert!(ada.poll_timeout().is_some_and(|due| (5000..5600).contains(&due)));
    let (answer, _) = turn(&mut ada, at(5600));
    hear(&mut bo, at(5600), &answer[0]);
    assert_eq!(shown(&bo, at(5600)), [b"a"]);
    assert_eq!(turn(&mut ada, at(8000)), (Vec::new(), true));
    // The announcement on a new link is delayed briefly.
    ada.handle(at(9000), Input::Connected { session: SessionId(1), role: Role::Responder });
    assert_eq!(ada.poll_timeout(), Some(10_200));
}

#[test]
fn forged_foreign_or_excessive_presence_is_not_shown() {
    let mut ada = alone(1);
    let frame = say(&mut ada, at(1), Some("here"));
    let mut bo = alone(2);
    for bit in 0..frame.len() * 8 {
        let mut forged = frame.clone();
        forged[bit / 8] ^= 1 << (bit % 8);
        assert_eq!(hear(&mut bo, at(1), &forged), (Verdict::Reject, false), "bit {bit}");
    }
    assert!(shown(&bo, at(1)).is_empty());
    let elsewhere = Config::new(SpaceId([8; 32]));
    let mut other =
        Engine::open(elsewhere, Box::new(Ed25519::from_seed([3; 32])), MemoryStore::new(), [3; 32]).unwrap();
    begin(&mut other);
    assert_eq!(hear(&mut other, at(1), &frame).0, Verdict::Reject);
    // Limits on the size, the time to live and the number of devices.
    assert!(!ada.set_presence(at(2), Some(&[0; PRESENCE_BYTES + 1]), 900));
    assert!(ada.set_presence(at(100), Some(&[0; PRESENCE_BYTES]), u32::MAX));
    let (frames, _) = turn(&mut ada, at(100));
    assert_eq!(hear(&mut bo, at(100), &frames[0]).0, Verdict::Relay);
    assert_eq!(bo.poll_timeout(), Some(100 + u64::from(PRESENCE_LONGEST_MS)));
    let crowd = |n: usize| {
        let mut seed = [9; 32];
        seed[..size_of::<usize>()].copy_from_slice(&n.to_le_bytes());
        let config = Config::new(SpaceId([7; 32]));
        let mut one =
            Engine::open(config, Box::new(Ed25519::from_seed(seed)), MemoryStore::new(), seed).unwrap();
        begin(&mut one);
        say(&mut one, at(1), Some("x"))
    };
    for n in 1..PRESENT {
        assert_eq!(hear(&mut bo, at(200), &crowd(n)).0, Verdict::Relay);
    }
    assert_eq!(hear(&mut bo, at(200), &crowd(PRESENT)), (Verdict::Ignore, false));
    assert_eq!(bo.present(at(200)).len(), PRESENT);
}

#[test]
fn sightings_are_separate_and_last_until_the_sender_is_suspect() {
    let (mut ada, mut bo) = (alone(1), alone(2));
    assert!(ada.set_sightings(at(0), Some(b"cy"), 900));
    let mut frame = Vec::new();
    for ms in (0..=60_000).step_by(300) {
        let (mut frames, _) = turn(&mut ada, at(ms));
        frame = frames.remove(0);
        assert_eq!(hear(&mut bo, at(ms), &frame), (Verdict::Relay, ms == 0));
    }
    let seen = |bo: &Engine<MemoryStore>, ms| bo.sightings(at(ms)).into_iter().map(|here| here.value).next();
    assert_eq!((seen(&bo, 60_000), shown(&bo, at(60_000)).len()), (Some(b"cy".to_vec()), 0));
    // Two lost beats are tolerated on any link. Ten are suspicious on a link without losses.
    assert!(seen(&bo, 60_900).is_some() && seen(&bo, 63_000).is_none());
    let due = bo.poll_timeout().expect("a deadline for the suspicion");
    assert_eq!(turn(&mut bo, at(due)), (Vec::new(), true));

    // A frame signed as a sighting is not valid as presence.
    frame[0] = 2;
    assert_eq!(hear(&mut alone(3), at(0), &frame).0, Verdict::Reject);
}
