//! Sync sessions and gossip, compared with what released engines sent.

use data_encoding::HEXLOWER;
use rejoin::core::crdt::{LwwMapView, OrSetView, PnCounterView};
use rejoin::core::engine::{
    Config, Engine, Event, GossipId, Input, Now, Output, Push, Role, SessionId, WriteError,
};
use rejoin::core::identity::Ed25519;
use rejoin::core::store::MemoryStore;
use rejoin::core::{SpaceId, Value};

use crate::{Frame, assert_as_recorded, assert_as_recorded_with, recording, section};

const SPACE: SpaceId = SpaceId([7; 32]);
const LINK: SessionId = SessionId(1);
const NOW: Now = Now { mono_ms: 0, wall_ms: 1_700_000_000_000 };

/// One side of a session.
struct Side {
    engine: Engine<MemoryStore>,
    in_sync: bool,
    published: Vec<Vec<u8>>,
}

impl Side {
    fn new(seed: u8, config: Config) -> Self {
        let identity = Box::new(Ed25519::from_seed([seed; 32]));
        let engine = Engine::open(config, identity, MemoryStore::new(), [seed; 32]).expect("an empty store");
        Self { engine, in_sync: false, published: Vec::new() }
    }

    fn likes(&self) -> i64 {
        PnCounterView::at("likes").expect("a path").value(&self.engine.reader()).expect("read")
    }

    fn write(&mut self, from: i64, to: i64) {
        let (map, set) = (LwwMapView::at("tasks").expect("a path"), OrSetView::at("tags").expect("a path"));
        let count = PnCounterView::at("likes").expect("a path");
        for n in from..to {
            let written = self.engine.write(NOW, |tx| -> Result<(), WriteError> {
                map.put(tx, n % 7, n)?;
                set.insert(tx, format!("tag {n}"))?;
                set.remove(tx, format!("tag {}", n - 2))?;
                count.add(tx, n)
            });
            written.expect("written");
            self.drain();
        }
    }

    fn input(&mut self, input: Input) -> Vec<Vec<u8>> {
        self.engine.handle(NOW, input);
        self.drain()
    }

    fn drain(&mut self) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        while let Some(output) = self.engine.poll_output() {
            match output {
                Output::Persist(commit) => {
                    let result = self.engine.store_mut().apply(&commit);
                    self.engine.handle(NOW, Input::Persisted { commit: commit.id, result });
                }
                Output::Send { frame, .. } => frames.push(frame),
                Output::Disconnect { reason, .. } => panic!("disconnected: {reason:?}"),
                Output::Event(Event::InSync { .. }) => self.in_sync = true,
                Output::Publish { frame, .. } => self.published.push(frame),
                Output::Judged { .. } | Output::Event(_) => {}
            }
        }
        frames
    }
}

/// Creates two replicas with a shared history and concurrent writes after it.
fn pair(log_bytes: u64) -> (Side, Side) {
    let config = Config { log_bytes, ..Config::new(SPACE) };
    let (mut ada, mut bo) = (Side::new(1, config), Side::new(2, config));
    ada.write(0, 10);
    converse(&mut ada, &mut bo);
    for side in [&mut ada, &mut bo] {
        side.input(Input::Disconnected { session: LINK });
        side.in_sync = false;
    }
    ada.write(10, 20);
    bo.write(30, 40);
    (ada, bo)
}

/// Runs a session until neither side sends anything, and returns its frames.
fn converse(ada: &mut Side, bo: &mut Side) -> Vec<Frame> {
    let mut said: Vec<Frame> = Vec::new();
    bo.input(Input::Connected { session: LINK, role: Role::Responder });
    let mut waiting: std::collections::VecDeque<Frame> = ada
        .input(Input::Connected { session: LINK, role: Role::Initiator })
        .into_iter()
        .map(|frame| ('a', frame))
        .collect();
    while let Some((from, frame)) = waiting.pop_front() {
        said.push((from, frame.clone()));
        let (to, name) = if from == 'a' { (&mut *bo, 'b') } else { (&mut *ada, 'a') };
        let answers = to.input(Input::Received { session: LINK, frame });
        waiting.extend(answers.into_iter().map(|frame| (name, frame)));
    }
    said
}

/// Replaces the deflate stream in a recorded line by its content. A sender may choose any stream, and released devices
/// read it with this inflater.
fn inflated(line: &str) -> String {
    let Some((from @ ("a" | "b"), frame)) = line.split_once(' ') else { return line.into() };
    let frame = HEXLOWER.decode(frame.as_bytes()).expect("hexadecimal");
    if frame[0] & 0x80 == 0 {
        return line.into();
    }
    let after_varint = |at: usize| at + 1 + frame[at..].iter().take_while(|byte| **byte >= 0x80).count();
    let lengths = after_varint(1);
    let open: usize = rejoin::core::codec::decode(&frame[1..lengths]).expect("a length");
    let (head, stream) = frame.split_at(after_varint(lengths) + open);
    let body = miniz_oxide::inflate::decompress_to_vec(stream).expect("a deflate stream");
    format!("{from} {} {}", HEXLOWER.encode(head), HEXLOWER.encode(&body))
}

const CONVERSATIONS: [(&str, u64); 2] = [("replay", 1 << 20), ("bulk", 0)];

#[test]
fn sessions_are_as_recorded() {
    let sections = CONVERSATIONS.map(|(name, log_bytes)| {
        let (mut ada, mut bo) = pair(log_bytes);
        let frames = converse(&mut ada, &mut bo);
        assert!(ada.in_sync && bo.in_sync, "{name}");
        section(name, &frames)
    });
    assert_as_recorded_with("wire", &sections.concat(), inflated);
    assert!(sections.concat().len() <= recording("wire").len(), "the frames have grown");
}

/// This test must keep passing when today's engine encodes its own frames differently.
#[test]
fn a_recorded_device_syncs_as_initiator_and_as_responder() {
    let recorded = recording("wire");
    for (role, peer) in [(Role::Responder, "a "), (Role::Initiator, "b ")] {
        let mut kinds = std::collections::BTreeSet::new();
        for (name, log_bytes) in CONVERSATIONS {
            let section = recorded.split("# ").find(|section| section.starts_with(name)).expect("recorded");
            let (ada, bo) = pair(log_bytes);
            let (mut live, other) = if role == Role::Initiator { (ada, bo) } else { (bo, ada) };
            live.input(Input::Connected { session: LINK, role });
            for line in section.lines().filter_map(|line| line.strip_prefix(peer)) {
                let frame = HEXLOWER.decode(line.as_bytes()).expect("hexadecimal");
                // The highest bit marks a deflated frame.
                kinds.insert(frame[0] & 0x7f);
                live.input(Input::Received { session: LINK, frame });
            }
            assert!(live.in_sync, "{name}, {role:?}: the roots are equal");
            assert_eq!(live.likes(), (0..20).chain(30..40).sum::<i64>(), "{name}, {role:?}");
            let map = LwwMapView::at("tasks").expect("a path");
            assert!((0..7).all(|n| map.get(&live.engine.reader(), Value::Int(n)).expect("read").is_some()));
            assert!(live.engine.version_vector().covers(&other.engine.version_vector()));
            live.engine.check().expect("sound");
        }
        assert!(kinds.len() >= 8, "the recordings hold most kinds of messages: {kinds:?}");
    }
}

#[test]
fn gossip_is_as_recorded() {
    let config = Config { push: Push::Gossip, ..Config::new(SPACE) };
    let (mut ada, mut bo) = (Side::new(1, config), Side::new(2, config));
    converse(&mut ada, &mut bo);
    ada.write(0, 4);
    assert!(ada.engine.set_presence(NOW, Some(b"here"), 30_000));
    ada.input(Input::Tick);
    for frame in &ada.published {
        bo.input(Input::Gossiped { id: GossipId(0), frame: frame.clone() });
    }
    assert_eq!(bo.likes(), 6);
    assert_eq!(bo.engine.present(NOW)[0].value, b"here");
    let frames: Vec<Frame> = ada.published.into_iter().map(|frame| ('a', frame)).collect();
    assert_as_recorded("gossip", &section("deltas and presence", &frames));
}
