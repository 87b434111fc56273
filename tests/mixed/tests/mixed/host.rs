//! Hosts an engine: its store, its streams and, in a closed space, their handshakes. This file is compiled for both versions.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::ControlFlow;

use fastrand::Rng;

use super::version::engine::{
    self, Config, Event, GossipId, Input, Now, Output, Push, Reason, Role, SessionId, Verdict, WriteError,
};
use super::version::feed::Retention;
use super::version::identity::{Ed25519, Genesis, Identity as _};
use super::version::index::IndexSpec;
use super::version::members::gate::{Gate, Here, Refusal, Step, is_of_gate};
use super::version::members::{self, Members};
use super::version::row::{DataError, Kind};
use super::version::store::{Commit, MemoryStore, Store as _, StoreError, Table};
use super::version::{Dot, SpaceId};
use super::{backup, data};
use crate::device::{Device, Disk, Effect, Settings, Shared, Stimulus};

pub(super) type Engine = engine::Engine<MemoryStore>;

pub(super) const SOUND: &str = "the store is sound";

fn identity(number: u8) -> Ed25519 {
    Ed25519::from_seed([number; 32])
}

const fn clock(now: u64) -> Now {
    Now { mono_ms: now, wall_ms: 1_800_000_000_000 + now }
}

/// Returns the disk that each device starts with. Device 0 owns a closed space, and the others may write.
pub(crate) fn create_space(devices: u8, is_closed: bool) -> Disk {
    if !is_closed {
        return Disk { space: [7; 32], ..Disk::default() };
    }
    let owner = identity(0);
    let mut members =
        Members::begin(Genesis::closed(owner.device(), [7; 32]), "", &owner).expect("it begins");
    for number in 1..devices {
        members.grant(identity(number).device(), members::Role::Write, "", &owner).expect("the owner may");
    }
    Disk { space: members.space().0, members: Some(members.encode()), ..Disk::default() }
}

pub(crate) struct Host {
    number: u8,
    space: SpaceId,
    engine: Engine,
    now: Now,
    commit: Option<Commit>,
    /// The seeds of the writes that are not durable yet.
    unsaved: Vec<(Dot, u64)>,
    feed: Option<String>,
    members: Option<Members>,
    /// The handshake and the role of each stream in a closed space.
    gates: BTreeMap<u8, (Gate, Role)>,
    /// Peers that have passed a handshake. Their next handshake is shorter.
    known: BTreeSet<u8>,
    effects: Vec<Effect>,
}

impl Host {
    pub(crate) fn open(settings: &Settings, disk: &Disk, seed: [u8; 32]) -> Self {
        let Settings { number, log_bytes, chunk_bytes, window_bytes, leaf_dots, .. } = *settings;
        let (space, key, mut store) = (SpaceId(disk.space), identity(number), MemoryStore::new());
        let tables = disk.tables.iter().cloned().map(|(at, key, value)| (Table::ALL[at], key, Some(value)));
        store.apply(&Commit::new(0, tables.collect())).expect(SOUND);
        let config = Config {
            log_bytes,
            chunk_bytes,
            window_bytes,
            leaf_dots,
            push: if settings.gossips { Push::Gossip } else { Push::Streams },
            hub: settings.is_hub,
            sweep_after_ms: 1000,
            ..Config::new(space)
        };
        let mut engine = Engine::open(config, Box::new(identity(number)), store, seed).expect(SOUND);
        super::configure(&mut engine, settings);
        engine.keep_undo(settings.undo_steps).expect(SOUND);
        let members = disk.members.as_ref().map(|bytes| Members::decode(space, bytes, &key).expect(SOUND));
        members.iter().for_each(|members| engine.admit(members.writers(&key.device())));
        Self {
            number,
            space,
            engine,
            now: clock(0),
            commit: None,
            unsaved: Vec::new(),
            feed: disk.feed.clone(),
            members,
            gates: BTreeMap::new(),
            known: BTreeSet::new(),
            effects: Vec::new(),
        }
    }

    fn input(&mut self, input: Input) {
        self.engine.handle(self.now, input);
        self.drain();
    }

    fn drain(&mut self) {
        let peer = |session: SessionId| u8::try_from(session.0).expect("the number of a device");
        while let Some(output) = self.engine.poll_output() {
            match output {
                Output::Persist(commit) => self.commit = Some(commit),
                Output::Send { session, frame } => {
                    let peer = peer(session);
                    let frame =
                        self.at_gate(peer, |gate, here| gate.send(here, frame.clone())).unwrap_or(frame);
                    self.effects.push(Effect::Send(peer, frame));
                }
                Output::Publish { frame } => self.effects.push(Effect::Publish(frame)),
                Output::Disconnect { session, reason: Reason::Removal | Reason::StoreFailed } => {
                    self.effects.push(Effect::Close(peer(session)));
                }
                Output::Event(Event::Lost { .. }) => self.unsaved.clear(),
                Output::Event(Event::Fork { .. } | Event::Renamed { .. } | Event::Diverged { .. }) => {
                    self.effects.push(Effect::Fork)
                }
                Output::Disconnect { .. }
                | Output::Judged { verdict: Verdict::Reject, .. }
                | Output::Event(Event::StoreFailed { .. }) => {
                    panic!("device {} reports {output:?}", self.number)
                }
                Output::Judged { .. } | Output::Event(_) => {}
            }
        }
        let saved = self.unsaved.extract_if(.., |(dot, _)| self.engine.is_durable(dot));
        self.effects.extend(saved.map(|(_, seed)| Effect::Saved(seed)));
    }

    /// Returns `None` in an open space.
    fn at_gate<T>(&mut self, peer: u8, run: impl FnOnce(&mut Gate, &mut Here<'_>) -> T) -> Option<T> {
        let ((gate, _), members) = (self.gates.get_mut(&peer)?, self.members.as_mut()?);
        let (identity, now_ms) = (&identity(self.number), self.now.wall_ms);
        Some(run(gate, &mut Here { members, identity, invitation: None, name: "", now_ms }))
    }

    fn connect(&mut self, peer: u8, role: Role, rng: &mut Rng) {
        if self.members.is_none() {
            return self.input(Input::Connected { session: SessionId(peer.into()), role });
        }
        let known = self.known.contains(&peer).then(|| identity(peer).device());
        let gate = Gate::new(role, [&[self.number], &[peer]], rng.u64(..).to_le_bytes(), known);
        self.gates.insert(peer, (gate, role));
        let steps = self.at_gate(peer, |gate, here| gate.begin(here));
        steps.into_iter().flatten().for_each(|step| self.step(peer, step));
    }

    fn receive(&mut self, peer: u8, frame: Vec<u8>) {
        if self.gates.get(&peer).is_none_or(|(gate, _)| gate.has_passed() && !is_of_gate(&frame)) {
            return self.input(Input::Received { session: SessionId(peer.into()), frame });
        }
        let steps = self.at_gate(peer, |gate, here| gate.receive(here, &frame));
        steps.into_iter().flatten().for_each(|step| self.step(peer, step));
        self.known.extend(self.gates[&peer].0.has_passed().then_some(peer));
    }

    fn step(&mut self, peer: u8, step: Step) {
        let session = SessionId(peer.into());
        match step {
            Step::Send(frame) => self.effects.push(Effect::Send(peer, frame)),
            Step::Pass => self.input(Input::Connected { session, role: self.gates[&peer].1 }),
            Step::Hello(frame) => self.input(Input::Received { session, frame }),
            Step::Anew => self.input(Input::Disconnected { session }),
            Step::News(_) => self.on_records(),
            Step::Refuse(Refusal::Removed | Refusal::Stranger) => self.effects.push(Effect::Close(peer)),
            step => panic!("the handshake of device {} with {peer} says {step:?}", self.number),
        }
    }

    /// Closes all streams, so that the next handshakes carry the new records.
    fn on_records(&mut self) {
        let own = identity(self.number).device();
        self.members.iter().for_each(|members| self.engine.admit(members.writers(&own)));
        self.effects.extend(self.gates.keys().map(|peer| Effect::Close(*peer)));
        self.drain();
    }

    fn write(&mut self, seed: u64) {
        let (now, engine, rng) = (self.now, &mut self.engine, &mut Rng::with_seed(seed));
        let written = match rng.u8(..40) {
            0..4 => engine.redo(now).map(drop),
            4 => {
                let index = IndexSpec::new(Kind::LWW_MAP, data::MAP, &["rank"]).expect("a path");
                engine.build_index(&index).map(drop).map_err(WriteError::from)
            }
            5 => {
                engine.keep_feed(Some(Retention { bytes: u64::MAX, millis: u64::MAX }));
                Ok(())
            }
            6 => {
                engine.set_presence(now, Some(b"here"), 1000);
                Ok(())
            }
            _ => engine.write(now, |rows| data::write(rows, rng)).map(drop),
        };
        match written.and_then(|()| engine.write_unnoted(now, |rows| data::note(rows, seed))) {
            Ok(((), dot)) => self.unsaved.extend(dot.map(|dot| (dot, seed))),
            // A bounded counter lacks rights, or this member was removed.
            Err(WriteError::Data(DataError::NoRights { .. }) | WriteError::NotAllowed) => {}
            Err(error) => panic!("device {} cannot write: {error}", self.number),
        }
        self.drain();
    }
}

impl Device for Host {
    fn handle(&mut self, now: u64, stimulus: Stimulus, rng: &mut Rng) -> Vec<Effect> {
        self.now = clock(now);
        match stimulus {
            Stimulus::Connected { peer, initiates } => {
                self.connect(peer, if initiates { Role::Initiator } else { Role::Responder }, rng);
            }
            Stimulus::Received(peer, frame) => self.receive(peer, frame),
            Stimulus::Disconnected(peer) => {
                self.gates.remove(&peer);
                self.input(Input::Disconnected { session: SessionId(peer.into()) });
            }
            Stimulus::Gossiped(frame) => self.input(Input::Gossiped { id: GossipId(rng.u64(..)), frame }),
            Stimulus::Save => {
                if let Some(commit) = self.commit.take() {
                    let result = self.engine.store_mut().apply(&commit);
                    self.input(Input::Persisted { commit: commit.id, result });
                    self.feed = self.feed.take().or(self.engine.feed_end().map(|end| end.to_string()));
                }
            }
            Stimulus::DiskFull => {
                if let Some(Commit { id, .. }) = self.commit.take() {
                    self.input(Input::Persisted { commit: id, result: Err(StoreError::Full(String::new())) });
                }
            }
            Stimulus::Tick => self.input(Input::Tick),
            Stimulus::Write(seed) => self.write(seed),
            Stimulus::Undo => {
                let undone = self.engine.undo(self.now);
                assert_matches!(undone, Ok(_) | Err(WriteError::NotAllowed));
                self.drain();
            }
            Stimulus::Remove(member) => {
                let (members, written) =
                    (self.members.as_mut().expect("it is closed"), self.engine.written());
                members.remove(&identity(member).device(), &written, &identity(0)).expect("the owner may");
                self.on_records();
            }
        }
        take(&mut self.effects)
    }

    fn is_saving(&self) -> bool {
        self.commit.is_some()
    }

    fn due(&self) -> Option<u64> {
        self.engine.poll_timeout()
    }

    fn disk(&mut self) -> Disk {
        let mut tables = Vec::new();
        for (at, table) in Table::ALL.into_iter().enumerate() {
            let mut keep = |key: &[u8], value: &[u8]| {
                tables.push((at, key.to_vec(), value.to_vec()));
                ControlFlow::Continue(())
            };
            self.engine.store_mut().scan(table, &[], &mut keep).expect(SOUND);
        }
        let members = self.members.as_ref().map(Members::encode);
        Disk { space: self.space.0, members, tables, feed: self.feed.clone() }
    }

    fn backup(&mut self) -> Vec<u8> {
        backup::write(&mut self.engine)
    }

    fn root(&mut self) -> [u8; 32] {
        self.engine.root().expect(SOUND).0
    }

    fn shared(&mut self, now: u64) -> Shared {
        self.engine.check().unwrap_or_else(|wrong| panic!("the store of device {}: {wrong}", self.number));
        let (root, rows) = (self.root(), self.engine.reader_at(clock(now)));
        Shared { root, objects: data::read(&rows).expect(SOUND), writes: data::notes(&rows).expect(SOUND) }
    }

    fn local(&self) -> String {
        let (engine, mut changes) = (&self.engine, Vec::new());
        let end = self.feed.as_ref().and_then(|start| {
            let read = engine.read_feed(&start.parse().expect("a cursor"), &mut |change| {
                changes.push((change.key.as_bytes().to_vec(), change.before.len(), change.after.len()));
                ControlFlow::Continue(())
            });
            read.expect(SOUND).map(|end| end.to_string())
        });
        format!("{:?}", (engine.replica(), engine.undo_depth(), engine.indexes().len(), end, changes))
    }

    fn has_staged(&self) -> bool {
        !self.is_saving() && !self.engine.staged().expect(SOUND).is_empty()
    }

    fn snapshots(&self) -> u64 {
        self.engine.stats().bulk_committed
    }
}
