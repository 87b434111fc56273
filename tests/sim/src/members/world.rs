//! Devices with their engines and membership records, and their actions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rejoin_core::clock::VersionVector;
use rejoin_core::engine::{
    Config, Engine, Input, Now, Output, Push, Role as Side, SessionId, WriteError, Written,
};
use rejoin_core::identity::{Genesis, Identity as _};
use rejoin_core::members::{Members, Refused, Role};
use rejoin_core::planted::{Planted, Rule};
use rejoin_core::row::{Kind, Object, Payload, RowKey, WriteRows as _};
use rejoin_core::store::{Commit, MemoryStore};
use rejoin_core::{DeviceKey, Dot, SpaceId};

use super::book::{Book, Write};
use super::{Met, Twist};
use crate::draw::Draw;
use crate::identity::SimIdentity;
use crate::oracle::{Violation, broken};

/// The number of rows.
const ROWS: u64 = 4;
/// The maximum number of rounds in which all pairs sync.
const ROUNDS: usize = 12;

struct Device {
    /// The number of its key. Copies share a key.
    number: usize,
    members: Members,
    engine: Engine<MemoryStore>,
    config: Config,
    /// The commit in flight.
    commit: Option<Commit>,
}

/// The visible payloads by row.
type Shown = BTreeMap<u8, BTreeSet<Vec<u8>>>;

/// All devices of one schedule.
pub(super) struct World {
    pub(super) steps: u64,
    draw: Draw,
    twist: Twist,
    planted: Planted,
    now: u64,
    sessions: u64,
    devices: Vec<Device>,
    book: Book,
    met: Met,
}

fn key_of(number: usize) -> SimIdentity {
    SimIdentity::new(0, number as u64)
}

fn row(number: u8) -> RowKey {
    let object = Object::new(Kind(200), "t").expect("a name");
    object.row(&[number]).expect("a short key")
}

impl World {
    pub(super) fn new(mut draw: Draw, twist: Twist, planted: Planted) -> Self {
        let owner = key_of(0);
        let genesis = Genesis::closed(owner.device(), [7; 32]);
        let members = Members::begin(genesis, "0", &owner).expect("an owner may begin");
        let least = if twist == Twist::Quarrels { 4 } else { 3 };
        let (count, steps) = (draw.range(least, 5), draw.range(20, 80));
        let mut world = Self {
            steps,
            draw,
            twist,
            planted,
            now: 1,
            sessions: 0,
            devices: Vec::new(),
            book: Book::default(),
            met: Met::default(),
        };
        world.book.let_in(0, None);
        for number in 0..usize::try_from(count).unwrap_or(3) {
            let members = if number == 0 { members.clone() } else { Members::none(members.space()) };
            world.open(number, members, MemoryStore::new());
        }
        // Most devices start as members, so that a removal has writes to revoke.
        for device in 1..world.devices.len() {
            let quarrels = twist == Twist::Quarrels;
            let is_admin = if quarrels { device == 1 } else { world.draw.chance(500) };
            let role = if is_admin { Role::Admin } else { Role::Write };
            let by = if quarrels { usize::from(device == 2) } else { world.draw.index(device) };
            world.grant(by, device, role);
            // `by` may lack the right to admit devices, so the owner tries too.
            world.grant(0, device, role);
        }
        world
    }

    fn open(&mut self, number: usize, members: Members, store: MemoryStore) {
        let space: SpaceId = members.space();
        let log_bytes = if self.twist == Twist::ShortLogs { self.draw.magnitude(200, 4000) } else { 1 << 20 };
        let planted = self.planted;
        let config = Config { log_bytes, chunk_bytes: 200, push: Push::Off, planted, ..Config::new(space) };
        let engine = Engine::open(config, Box::new(key_of(number)), store, self.draw.seed());
        let mut engine = engine.expect("a sound store");
        // The races of quarrels need deltas that leave at once, and short logs are there for snapshots.
        if !matches!(self.twist, Twist::Quarrels | Twist::ShortLogs) && number.is_multiple_of(2) {
            engine.preview_above(100);
        }
        self.devices.push(Device { number, members, engine, config, commit: None });
        let last = self.devices.len() - 1;
        self.admit(last);
    }

    /// Gives the engine the current set of writers.
    fn admit(&mut self, device: usize) {
        let Device { members, engine, number, .. } = &mut self.devices[device];
        engine.admit(members.writers(&key_of(*number).device()));
        self.drain(device, &mut VecDeque::new());
    }

    fn now(&self) -> Now {
        Now { mono_ms: self.now, wall_ms: 1_800_000_000_000 + self.now }
    }

    /// Completes the commit in flight. Returns false if there is none.
    fn save(&mut self, device: usize) -> bool {
        let now = self.now();
        let Device { engine, commit, .. } = &mut self.devices[device];
        let Some(commit) = commit.take() else { return false };
        let result = engine.store_mut().apply(&commit);
        engine.handle(now, Input::Persisted { commit: commit.id, result });
        true
    }

    /// Executes an engine's outputs and adds its frames to `sent`. Returns true if it closed a stream.
    fn drain(&mut self, device: usize, sent: &mut VecDeque<Vec<u8>>) -> bool {
        let mut closed = false;
        while let Some(output) = self.devices[device].engine.poll_output() {
            match output {
                Output::Persist(commit) => {
                    self.devices[device].commit = Some(commit);
                    if self.draw.chance(600) {
                        self.save(device);
                    }
                }
                Output::Send { frame, .. } => sent.push_back(frame),
                Output::Disconnect { .. } => closed = true,
                Output::Publish { .. } | Output::Judged { .. } | Output::Event(_) => {}
            }
        }
        closed
    }

    pub(super) fn step(&mut self) -> Result<(), Violation> {
        self.now += self.draw.range(1, 50);
        let (a, b) = (self.draw.index(self.devices.len()), self.draw.index(self.devices.len()));
        match self.draw.weighted(&[500, 350, 40, 80, 20]) {
            Some(0) => self.write(a),
            Some(1) if a != b => {
                let most = if self.draw.chance(200) { self.draw.index(12) } else { usize::MAX };
                self.meet(a, b, most);
                self.check(a)?;
                return self.check(b);
            }
            Some(2) => {
                let role = if self.draw.chance(300) { Role::Admin } else { Role::Write };
                self.grant(a, b, role);
            }
            Some(3) => {
                // Most devices may not remove most others, so try several.
                let count = self.devices.len();
                let _ = (b..b + count).any(|other| self.remove(a, other % count));
                return self.check(a);
            }
            Some(4) if self.twist == Twist::Forks => self.copy(b),
            _ => {}
        }
        Ok(())
    }

    /// Puts a value into a random row, or removes the row.
    fn write(&mut self, device: usize) {
        let (number, payload) = (self.draw.below(ROWS), self.draw.chance(800).then(|| self.draw.number()));
        let number = u8::try_from(number).unwrap_or_default();
        let payload = payload.map(|payload| payload.to_le_bytes().to_vec());
        let now = self.now();
        let Device { engine, number: key, .. } = &mut self.devices[device];
        let mut kills = Vec::new();
        let seen = engine.visit_rows(&mut |found, entries| {
            if *found == row(number) {
                kills.extend(entries.iter().map(|entry| entry.dot));
            }
        });
        seen.expect("a sound store");
        let written = engine.write(now, |transaction| match payload.as_deref().and_then(Payload::new) {
            Some(payload) => transaction.put(row(number), payload),
            None => transaction.remove(row(number)),
        });
        match written {
            Ok(((), Some(dot))) => {
                self.book.write(*key, Write { dot, row: number, payload, kills });
                self.met.writes += 1;
            }
            Ok(((), None)) | Err(WriteError::NotAllowed) => {}
            Err(error) => panic!("{error}"),
        }
        self.drain(device, &mut VecDeque::new());
    }

    /// Lets `by` admit a device, if it may. A device is admitted only once, except with `Twist::Returns`.
    fn grant(&mut self, by: usize, device: usize, role: Role) {
        let (granter, number) = (self.devices[by].number, self.devices[device].number);
        let key: DeviceKey = key_of(number).device();
        let returns = self.twist == Twist::Returns;
        if self.devices[by].members.role(&key).is_some() || (self.book.was_let_in(number) && !returns) {
            return;
        }
        if self.devices[by].members.grant(key, role, "", &key_of(granter)).is_ok() {
            self.book.let_in(number, Some(granter));
            // The new member gets the records at once, as with an invitation.
            let records = self.devices[by].members.records();
            let Device { members, number, .. } = &mut self.devices[device];
            for record in records {
                members.insert(record, &key_of(*number)).expect("sound, and after what it rests on");
            }
            self.admit(by);
            self.admit(device);
        }
    }

    /// Lets `by` remove a device, if it may. Returns true if it did.
    fn remove(&mut self, by: usize, device: usize) -> bool {
        let (remover, number) = (self.devices[by].number, self.devices[device].number);
        if remover == number {
            return false;
        }
        let Device { members, engine, .. } = &mut self.devices[by];
        let (known, heard) = (engine.version_vector(), members.records());
        match members.remove(&key_of(number).device(), &engine.written(), &key_of(remover)) {
            Ok(records) => {
                self.book.remove([remover, number], records, known, heard);
                self.met.removals += 1;
                self.admit(by);
                if self.draw.chance(500) {
                    let listener = self.draw.index(self.devices.len());
                    self.avenge(device, listener);
                }
                true
            }
            Err(Refused::NoMember | Refused::NotAllowed) => false,
            Err(refused) => panic!("{refused}"),
        }
    }

    /// A removed admin revokes all writes of the members that it admitted, and `listener` receives those records.
    fn avenge(&mut self, removed: usize, listener: usize) {
        let Device { number, members, .. } = &self.devices[removed];
        let (number, mut members, mut said) = (*number, members.clone(), Vec::new());
        for other in 0..self.devices.len() {
            let (other, heard) = (self.devices[other].number, members.records());
            if other == number {
                continue;
            }
            let removal = members.remove(&key_of(other).device(), &Written::default(), &key_of(number));
            if let Ok(records) = removal {
                said.extend(records.clone());
                self.book.remove([number, other], records, VersionVector::new(), heard);
            }
        }
        for record in said {
            // The listener may not know the members that the record names.
            let _ = self.devices[listener].members.insert(record, &key_of(number));
        }
        self.admit(listener);
    }

    /// Copies the store of a removed device, so that two devices continue from it.
    fn copy(&mut self, device: usize) {
        let Device { number, members, engine, .. } = &mut self.devices[device];
        let (number, members, store) = (*number, members.clone(), engine.store_mut().clone());
        let owner = &self.devices[0].members;
        if owner.was_removed(&key_of(number).device()) && self.devices.len() < 7 {
            self.open(number, members, store);
        }
    }

    /// Syncs the membership records of two devices. Returns `false` if either is not a member.
    fn agree(&mut self, a: usize, b: usize) -> bool {
        for (one, other) in [(a, b), (b, a)] {
            let other = key_of(self.devices[other].number).device();
            if self.devices[one].members.was_removed(&other) {
                return false;
            }
        }
        for (from, to) in [(a, b), (b, a)] {
            let records = self.devices[from].members.records();
            let Device { members, number, .. } = &mut self.devices[to];
            let before = members.records();
            for record in records {
                members.insert(record, &key_of(*number)).expect("sound, and after what it rests on");
            }
            let after = members.records();
            if after != before {
                let known = self.devices[to].engine.version_vector();
                self.met.kept += self.book.brought_back(&known, &before, &after);
                self.admit(to);
            }
        }
        let keys = [a, b].map(|device| key_of(self.devices[device].number).device());
        let members = &self.devices[a].members;
        keys.iter().all(|key| members.role(key).is_some())
    }

    /// Syncs two devices, for at most `most` frames.
    fn meet(&mut self, a: usize, b: usize, most: usize) {
        let first = self.planted.keeps(Rule::RemovalsFirst);
        if first && !self.agree(a, b) {
            return;
        }
        self.sessions += 1;
        let session = SessionId(self.sessions);
        let mut sent = [VecDeque::new(), VecDeque::new()];
        let ends = [a, b];
        let mut closed = false;
        for (end, role) in [(1, Side::Responder), (0, Side::Initiator)] {
            let now = self.now();
            self.devices[ends[end]].engine.handle(now, Input::Connected { session, role });
            closed |= self.drain(ends[end], &mut sent[end]);
        }
        let mut frames = 0;
        while !closed && frames < most {
            let waits = sent.iter().all(VecDeque::is_empty) || self.draw.chance(200);
            if let Some(end) = [0, 1].into_iter().find(|end| waits && self.save(ends[*end])) {
                closed |= self.drain(ends[end], &mut sent[end]);
                continue;
            }
            let Some(from) = [0, 1].into_iter().find(|end| !sent[*end].is_empty()) else {
                let due = ends.iter().filter_map(|end| self.devices[*end].engine.poll_timeout()).min();
                // A later timeout is the next anti-entropy round.
                let Some(due) = due.filter(|due| *due < self.now + 5_000) else { break };
                self.now = self.now.max(due);
                for end in [0, 1] {
                    let now = self.now();
                    self.devices[ends[end]].engine.handle(now, Input::Tick);
                    closed |= self.drain(ends[end], &mut sent[end]);
                }
                frames += 1;
                continue;
            };
            let frame = sent[from].pop_front().expect("there is one");
            let (to, now) = (1 - from, self.now());
            self.devices[ends[to]].engine.handle(now, Input::Received { session, frame });
            closed |= self.drain(ends[to], &mut sent[to]);
            frames += 1;
            assert!(frames < 100_000, "two that never fall silent");
        }
        for end in ends {
            let now = self.now();
            self.devices[end].engine.handle(now, Input::Disconnected { session });
            self.drain(end, &mut VecDeque::new());
        }
        if !first {
            self.agree(a, b);
        }
    }

    fn shown(&self, device: usize) -> (Shown, Vec<Dot>) {
        let (mut shown, mut dots) = (Shown::new(), Vec::new());
        let seen = self.devices[device].engine.visit_rows(&mut |key, entries| {
            let row = shown.entry(key.element()[0]).or_default();
            row.extend(entries.iter().map(|entry| entry.payload.to_vec()));
            dots.extend(entries.iter().map(|entry| entry.dot));
        });
        seen.expect("a sound store");
        (shown, dots)
    }

    /// Checks P3.
    fn check(&self, device: usize) -> Result<(), Violation> {
        if matches!(self.twist, Twist::Returns | Twist::Forks) {
            return Ok(());
        }
        let heard = self.devices[device].members.records();
        let (_, dots) = self.shown(device);
        match dots.into_iter().find(|dot| self.book.is_void(dot, &heard)) {
            Some(dot) => broken("P3", format!("{device} shows {dot:?}, which does not count")),
            None => Ok(()),
        }
    }

    /// Returns the devices that are members according to the owner.
    fn staying(&self) -> Vec<usize> {
        let owner = &self.devices[0].members;
        let stays = |at: &usize| owner.role(&key_of(self.devices[*at].number).device()).is_some();
        (0..self.devices.len()).filter(stays).collect()
    }

    /// Syncs all pairs until the remaining members have the same root.
    pub(super) fn settle(&mut self) -> Result<(), Violation> {
        for _ in 0..ROUNDS {
            for a in 0..self.devices.len() {
                for b in 0..a {
                    self.meet(a, b, usize::MAX);
                }
            }
            for device in 0..self.devices.len() {
                while self.save(device) {
                    self.drain(device, &mut VecDeque::new());
                }
            }
            let staying = self.staying();
            let mut roots = Vec::new();
            for at in &staying {
                roots.push(self.devices[*at].engine.root().expect("a sound store"));
            }
            if roots.windows(2).all(|pair| pair[0] == pair[1]) {
                return Ok(());
            }
        }
        let staying = self.staying();
        let state = |at: &usize| {
            let engine = &self.devices[*at].engine;
            format!("\n{at}: {:?}\n   {:?}", engine.version_vector(), self.shown(*at).1)
        };
        let states: String = staying.iter().map(state).collect();
        broken("P1", format!("those who are members never become equal: {states}"))
    }

    pub(super) fn judge(mut self) -> Result<Met, Violation> {
        let staying = self.staying();
        let heard = self.devices[0].members.records();
        let vectors: Vec<VersionVector> =
            staying.iter().map(|at| self.devices[*at].engine.version_vector()).collect();
        let shown = self.shown(0).0;
        for (at, vector) in staying.iter().zip(&vectors) {
            self.check(*at)?;
            if self.shown(*at).0 != shown {
                return broken("P1", format!("{at} shows other rows than the owner"));
            }
            if let Err(wrong) = self.devices[*at].engine.check() {
                return broken("I5", wrong);
            }
            // P4.
            let own = self.devices[*at].engine.version_vector();
            if vectors.iter().any(|other| *other != own) || *vector != own {
                return broken("P4", format!("a member lacks what {at} has"));
            }
        }
        let is_void = |dot: &Dot| vectors[0].contains(dot) && self.book.is_void(dot, &heard);
        self.met.void = self.book.writes.iter().filter(|write| is_void(&write.dot)).count() as u64;
        if matches!(self.twist, Twist::None | Twist::Quarrels) {
            let expected = self.book.shown(&vectors[0], &heard);
            if shown != expected {
                return broken("P2", format!("shown {shown:?}, expected {expected:?}"));
            }
        }
        // Every store can be reopened.
        for device in self.devices {
            let Device { number, engine, config, members, .. } = device;
            let mut engine =
                Engine::open(config, Box::new(key_of(number)), engine.into_store(), [9; 32]).expect("opens");
            engine.admit(members.writers(&key_of(number).device()));
            engine.check().map_err(|what| Violation { rule: "I5", what })?;
        }
        Ok(self.met)
    }
}
