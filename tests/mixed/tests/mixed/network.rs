//! One schedule: devices of both versions write, lose their streams, crash and upgrade. Then the network heals.

mod crossing;

use std::collections::{BTreeMap, VecDeque};

use fastrand::Rng;

use crate::device::{Device, Disk, Effect, Settings, Stimulus};
use crate::{released, today};

/// The size of a leaf outside tests. Backup images require it.
const LEAF_DOTS: usize = 256;
/// The simulated time in which a healed network must converge: a few rounds of anti-entropy.
const PATIENCE_MS: u64 = 200_000;

/// How often each case occurred, by name.
pub(crate) type Counts = BTreeMap<&'static str, u64>;

struct Node {
    settings: Settings,
    is_released: bool,
    device: Box<dyn Device>,
}

fn open(is_released: bool, settings: &Settings, disk: &Disk, seed: u64) -> Box<dyn Device> {
    let mut entropy = [0; 32];
    Rng::with_seed(seed).fill(&mut entropy);
    match is_released {
        true => Box::new(released::Host::open(settings, disk, entropy)),
        false => Box::new(today::Host::open(settings, disk, entropy)),
    }
}

/// Both versions must read the same from a released store, and the same writes must then have the same effect.
fn compare_versions(settings: &Settings, disk: &Disk, now: u64, seed: u64) {
    let [mut old, mut new] = [true, false].map(|is_released| open(is_released, settings, disk, seed));
    assert_eq!(old.shared(now), new.shared(now), "the versions read a store differently");
    assert_eq!(old.local(), new.local(), "the versions read a store differently");
    let mut rng = Rng::with_seed(seed);
    for step in 0..20 {
        let write = rng.u64(..);
        for device in [&mut old, &mut new] {
            device.handle(now, if step < 2 { Stimulus::Undo } else { Stimulus::Write(write) }, &mut rng);
        }
    }
    // Roots may differ: today, a write of a value that is already there writes nothing.
    assert_eq!(old.shared(now).objects, new.shared(now).objects, "the same writes have different effects");
}

pub(crate) struct Network {
    rng: Rng,
    now: u64,
    nodes: Vec<Node>,
    /// The frames on their way, by sender and receiver. A stream has an entry for each direction.
    streams: BTreeMap<(u8, u8), VecDeque<Vec<u8>>>,
    /// Gossip on its way, with its sender and receiver.
    gossip: Vec<(u8, u8, Vec<u8>)>,
    /// The author and the seed of each write that was reported as durable.
    saved: Vec<(u8, u64)>,
    is_closed: bool,
    removed: Option<u8>,
    /// The device that goes back to an earlier disk, as a restored machine does.
    rolls_back: Option<u8>,
    has_forked: bool,
    counts: Counts,
}

impl Network {
    /// Runs the schedule of a seed. Panics on a violation.
    pub(crate) fn run(seed: u64) -> Counts {
        let mut network = Self::new(Rng::with_seed(seed));
        network.steps(80);
        let image = network.rolls_back.map(|number| (number, network.node(number).device.disk()));
        network.steps(120);
        if let Some((number, disk)) = image {
            network.restart(number, &disk);
            network.write(number);
        }
        network.steps(100);
        network.heal();
        network.judge()
    }

    fn new(mut rng: Rng) -> Self {
        let (size, is_closed, leaf_dots) = (rng.u8(3..=5), rng.u8(..3) == 0, [4, LEAF_DOTS][rng.usize(..2)]);
        let disk = [released::create_space, today::create_space][rng.usize(..2)](size, is_closed);
        let first_released = rng.u8(..size);
        let node = |number| {
            let settings = Settings {
                number,
                log_bytes: [0, 2000, 1 << 20, 1 << 20][rng.usize(..4)],
                chunk_bytes: [300, 300, 1 << 16][rng.usize(..3)],
                window_bytes: [2000, 1 << 22][rng.usize(..2)],
                leaf_dots,
                preview_above: [0, 1 << 15][rng.usize(..2)],
                undo_steps: [0, 8][rng.usize(..2)],
                gossips: !is_closed && rng.u8(..3) == 0,
                is_hub: rng.bool(),
            };
            let is_released =
                number == first_released || (number != (first_released + 1) % size && rng.bool());
            let device = open(is_released, &settings, &disk, rng.u64(..));
            Node { settings, is_released, device }
        };
        let nodes = (0..size).map(node).collect();
        let rolls_back = (!is_closed && rng.u8(..4) > 0).then(|| rng.u8(..size));
        let (streams, gossip, saved, removed, has_forked, counts) = Default::default();
        Self {
            rng,
            now: 0,
            nodes,
            streams,
            gossip,
            saved,
            is_closed,
            removed,
            rolls_back,
            has_forked,
            counts,
        }
    }

    fn node(&mut self, number: u8) -> &mut Node {
        &mut self.nodes[usize::from(number)]
    }

    fn numbers(&self) -> Vec<u8> {
        self.nodes.iter().map(|node| node.settings.number).collect()
    }

    fn count(&mut self, case: &'static str, times: u64) {
        *self.counts.entry(case).or_default() += times;
    }

    fn steps(&mut self, count: usize) {
        (0..count).for_each(|_| self.step());
    }

    fn step(&mut self) {
        self.now += self.rng.u64(..20);
        let [one, other] = [(); 2].map(|()| self.rng.choice(self.numbers()).expect("a device"));
        if self.may_upgrade(one) && self.node(one).device.has_staged() {
            return self.crash(one);
        }
        match self.rng.u8(..100) {
            0..3 => self.tell(one, Stimulus::Undo),
            3..25 => self.write(one),
            25..45 => self.tell(one, Stimulus::Save),
            45..51 => self.connect(one, other),
            51..54 => self.disconnect(one, other),
            54..60 => self.tell(one, Stimulus::Tick),
            60 => self.crash(one),
            61 if self.is_closed && self.removed.is_none() && one != 0 && self.nodes.len() > 3 => {
                self.removed = Some(one);
                self.tell(0, Stimulus::Remove(one));
            }
            62 => self.tell(one, Stimulus::DiskFull),
            63..68 => self.deliver_gossip(),
            _ => (0..self.rng.u8(1..6)).for_each(|_| self.deliver()),
        }
    }

    fn write(&mut self, number: u8) {
        let seed = self.rng.u64(..);
        self.tell(number, Stimulus::Write(seed));
    }

    fn tell(&mut self, number: u8, stimulus: Stimulus) {
        let mut closed = Vec::new();
        for effect in self.nodes[usize::from(number)].device.handle(self.now, stimulus, &mut self.rng) {
            match effect {
                Effect::Send(peer, frame) => {
                    self.streams.entry((number, peer)).and_modify(|frames| frames.push_back(frame));
                }
                Effect::Publish(frame) => {
                    let others = self.numbers().into_iter().filter(|other| *other != number);
                    self.gossip.extend(others.map(|other| (number, other, frame.clone())));
                }
                Effect::Close(peer) => closed.push(peer),
                Effect::Fork => {
                    assert!(self.rolls_back.is_some(), "device {number} reports a fork without a cause");
                    self.has_forked = true;
                }
                Effect::Saved(seed) => self.saved.push((number, seed)),
            }
        }
        closed.into_iter().for_each(|peer| self.disconnect(number, peer));
    }

    fn connect(&mut self, one: u8, other: u8) {
        if one != other && !self.streams.contains_key(&(one, other)) {
            self.streams.extend([(one, other), (other, one)].map(|ends| (ends, VecDeque::new())));
            self.tell(other, Stimulus::Connected { peer: one, initiates: false });
            self.tell(one, Stimulus::Connected { peer: other, initiates: true });
        }
    }

    fn disconnect(&mut self, one: u8, other: u8) {
        if self.streams.remove(&(one, other)).and(self.streams.remove(&(other, one))).is_some() {
            self.tell(one, Stimulus::Disconnected(other));
            self.tell(other, Stimulus::Disconnected(one));
        }
    }

    /// Delivers the next frame of a random stream.
    fn deliver(&mut self) {
        let busy: Vec<_> = self.streams.iter_mut().filter(|(_, frames)| !frames.is_empty()).collect();
        let Some((&(from, to), frames)) = self.rng.choice(busy) else { return };
        let frame = frames.pop_front().expect("the stream is busy");
        if self.node(to).is_released && !self.node(from).is_released {
            // A preview ends with a `Deltas` frame that is empty.
            self.count("previews to the release", (frame == [3, 0, 0, 1, 0]).into());
        }
        self.tell(to, Stimulus::Received(from, frame));
    }

    /// Gossip arrives in any order, and some of it twice.
    fn deliver_gossip(&mut self) {
        let Some(at) = self.rng.choice(0..self.gossip.len()) else { return };
        let (from, to, frame) =
            if self.rng.bool() { self.gossip.remove(at) } else { self.gossip[at].clone() };
        let is_mixed = self.node(from).is_released != self.node(to).is_released;
        self.count("gossip between versions", is_mixed.into());
        self.tell(to, Stimulus::Gossiped(frame));
    }

    fn crash(&mut self, number: u8) {
        let disk = self.node(number).device.disk();
        self.restart(number, &disk);
    }

    /// One device stays with the release.
    fn may_upgrade(&self, number: u8) -> bool {
        self.nodes[usize::from(number)].is_released
            && self.nodes.iter().filter(|it| it.is_released).count() > 1
    }

    /// Starts a device from a disk, and upgrades it if it may.
    fn restart(&mut self, number: u8, disk: &Disk) {
        let (now, seed) = (self.now, self.rng.u64(..));
        let is_upgrade = self.may_upgrade(number);
        let Node { settings, is_released, device, .. } = self.node(number);
        if *is_released {
            compare_versions(settings, disk, now, seed);
        }
        *is_released &= !is_upgrade;
        *device = open(*is_released, settings, disk, seed);
        let is_interrupted = is_upgrade && device.has_staged();
        self.count("upgrades", is_upgrade.into());
        self.count("upgrades during a snapshot", is_interrupted.into());
        self.numbers().into_iter().for_each(|other| self.disconnect(number, other));
    }

    fn members(&self) -> Vec<u8> {
        self.numbers().into_iter().filter(|number| Some(*number) != self.removed).collect()
    }

    /// Connects the members in a line, and runs until they are idle and have equal roots.
    fn heal(&mut self) {
        let (members, deadline) = (self.members(), self.now + PATIENCE_MS);
        loop {
            assert!(self.now < deadline, "the devices do not converge");
            members.windows(2).for_each(|pair| self.connect(pair[0], pair[1]));
            let saving =
                self.numbers().into_iter().filter(|it| self.nodes[usize::from(*it)].device.is_saving());
            let saving: Vec<u8> = saving.collect();
            if !saving.is_empty() || self.streams.values().any(|frames| !frames.is_empty()) {
                saving.into_iter().for_each(|number| self.tell(number, Stimulus::Save));
                (0..self.rng.u8(1..6)).for_each(|_| self.deliver());
                self.now += 1;
                continue;
            }
            let root = self.node(0).device.root();
            if members.iter().all(|number| self.node(*number).device.root() == root) {
                return;
            }
            let due = self.nodes.iter().filter_map(|node| node.device.due()).min();
            self.now = due.unwrap_or(deadline).max(self.now + 1);
            self.numbers().into_iter().for_each(|number| self.tell(number, Stimulus::Tick));
        }
    }

    fn judge(mut self) -> Counts {
        let (now, members) = (self.now, self.members());
        let first = self.node(0).device.shared(now);
        for number in &members {
            let Node { device, is_released, settings, .. } = self.node(*number);
            assert_eq!(device.shared(now), first, "device {number} shows other data than device 0");
            if settings.leaf_dots == LEAF_DOTS {
                let image = device.backup();
                let roots = [released::restored_root(&image), today::restored_root(&image)];
                assert_eq!(roots, [first.root; 2], "the backup of device {number} restores other data");
            }
            let case = if *is_released { "snapshots to the release" } else { "snapshots to today's engine" };
            let snapshots = device.snapshots();
            self.count(case, snapshots);
        }
        let is_safe = |author: &u8| members.contains(author) && self.rolls_back != Some(*author);
        for (author, seed) in self.saved.iter().filter(|(author, _)| is_safe(author)) {
            assert!(first.writes.contains(seed), "a saved write of device {author} is lost");
        }
        self.count("schedules with a fork", self.has_forked.into());
        self.count("removed members", self.removed.is_some().into());
        self.count("saved writes", self.saved.len() as u64);
        self.counts
    }
}
