//! A seeded model of hubs that run the real rule and the real placement, for one space.
//!
//! Directories are stale and change in any order. Hubs crash, restart and are lost. Links are cut, messages are late, repeated or lost,
//! and devices write to any copy. After each drop, [`COPIES`] other disks must have all that the dropped copy had. A lost hub's
//! disk counts, because no rule can stop a hub from dying just after its promise.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rejoin::core::{ReplicaId, SpaceId};
use rejoin::{DeviceKey, VersionVector};
use rejoin_fleet::rule::{Attempt, Rule, Wanted};
use rejoin_fleet::{Place, Placement};
use rejoin_testkit::{sample_or, setting};

const COPIES: usize = 3;
const SPACE: SpaceId = SpaceId([7; 32]);
const STEPS: usize = 500;
/// How often each [`Event`] happens. Each schedule scales these at random, and leaves some out.
const EVENTS: [(Event, u32); 12] = [
    (Event::Change, 1),
    (Event::Learn, 40),
    (Event::Write, 2),
    (Event::Restart, 2),
    (Event::Crash, 1),
    (Event::Loss, 1),
    (Event::Cut, 1),
    (Event::Heal, 3),
    (Event::HandOver, 30),
    (Event::Begin, 30),
    (Event::Deliver, 60),
    (Event::Drop, 15),
];

#[derive(Clone, Copy)]
enum Event {
    Change,
    Learn,
    Write,
    Restart,
    Crash,
    Loss,
    Cut,
    Heal,
    HandOver,
    Begin,
    Deliver,
    Drop,
}

/// A condition that is left out. The model gives the rule the input that makes the condition hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Without {
    NoHolder,
    EnoughHubs,
    Cancelling,
    EveryHolder,
    HolderHasData,
    NewPromises,
    Unchanged,
}

struct Hub {
    copy: Option<VersionVector>,
    holders: Vec<DeviceKey>,
    /// `None` while it is down.
    rule: Option<Rule>,
    is_lost: bool,
    /// With a number that answers name.
    attempt: Option<(usize, Attempt)>,
}

#[derive(Clone)]
enum Message {
    Keep { attempt: usize, version: VersionVector },
    Kept { attempt: usize },
}

struct World {
    random: SmallRng,
    without: Option<Without>,
    /// Each event as many times as it is likely.
    events: Vec<Event>,
    hubs: Vec<Hub>,
    /// The holders by each directory that there has been.
    directories: Vec<Vec<DeviceKey>>,
    /// Hubs on different sides cannot talk.
    sides: Vec<bool>,
    /// Sender, receiver and message.
    in_flight: Vec<(usize, usize, Message)>,
    written: VersionVector,
    attempts: usize,
    drops: usize,
}

fn key(hub: usize) -> DeviceKey {
    DeviceKey([u8::try_from(hub).expect("few hubs"); 32])
}

impl World {
    fn new(seed: u64, without: Option<Without>) -> Self {
        let hub = |_| Hub { copy: None, holders: Vec::new(), rule: None, is_lost: false, attempt: None };
        let mut random = SmallRng::seed_from_u64(seed);
        let (hubs, mut events) = ([4, 4, 5, 6][random.random_range(0..4)], Vec::new());
        for (event, often) in EVENTS {
            let scale = if often < 3 { [0, 0, 1, 4] } else { [1, 1, 2, 3] }[random.random_range(0..4)];
            events.extend((0..often * scale).map(|_| event));
        }
        let mut world = Self {
            random,
            without,
            events,
            hubs: (0..hubs).map(hub).collect(),
            directories: Vec::new(),
            sides: vec![false; hubs],
            in_flight: Vec::new(),
            written: VersionVector::new(),
            attempts: 0,
            drops: 0,
        };
        world.change_directory(1.0);
        world.change_directory(1.0);
        for at in 0..world.hubs.len() {
            world.start(at);
            world.hubs[at].holders = world.directories[0].clone();
        }
        world.hubs[0].copy = Some(VersionVector::new());
        world
    }

    /// A new directory, in which each hub is active by a chance, with any zone and weight.
    fn change_directory(&mut self, chance: f64) {
        let mut hubs = Vec::new();
        for at in (0..self.hubs.len()).filter(|at| !self.hubs[*at].is_lost) {
            if self.random.random_bool(chance) {
                hubs.push((
                    key(at),
                    ["a", "b", "c", "d"][self.random.random_range(0..4)],
                    self.random.random_range(1..=4),
                ));
            }
        }
        self.directories.push(Placement::new(hubs, COPIES).holders(&Place(self.random.random())));
    }

    fn start(&mut self, at: usize) {
        let hub = &mut self.hubs[at];
        (hub.rule, hub.attempt) = ((!hub.is_lost).then(Rule::default), None);
    }

    fn can_talk(&self, a: usize, b: usize) -> bool {
        self.sides[a] == self.sides[b] && self.hubs[a].rule.is_some() && self.hubs[b].rule.is_some()
    }

    fn write(&mut self, at: usize) {
        if let Hub { copy: Some(copy), rule: Some(_), .. } = &mut self.hubs[at] {
            // A device that has all its earlier writes, and brings them along.
            let dot = self.written.tick(ReplicaId::from_bytes([self.random.random_range(0..3); 16]));
            copy.observe(dot.replica, dot.seq);
        }
    }

    /// `hold`, and a sync that may break before any data has moved.
    fn hand_over(&mut self, from: usize, to: usize, is_complete: bool) {
        let Some(mut both) = self.hubs[from].copy.clone().filter(|_| self.can_talk(from, to)) else { return };
        if [from, to].iter().all(|at| self.hubs[*at].holders.contains(&key(to))) {
            both.merge(self.hubs[to].copy.get_or_insert_default());
            if is_complete {
                (self.hubs[from].copy, self.hubs[to].copy) = (Some(both.clone()), Some(both));
            }
        }
    }

    fn wanted(&self, at: usize) -> Wanted<'_> {
        let copies = if self.without == Some(Without::EnoughHubs) { 0 } else { COPIES };
        let own = if self.without == Some(Without::NoHolder) { key(99) } else { key(at) };
        Wanted { own, holders: &self.hubs[at].holders, copies }
    }

    fn begin(&mut self, at: usize) {
        if self.wanted(at).allows_drop().is_err() {
            return;
        }
        let Hub { copy: Some(version), rule: Some(rule), holders, .. } = &mut self.hubs[at] else { return };
        self.attempts += 1;
        let mut attempt = rule.begin(SPACE, version.clone());
        for (number, holder) in holders.iter().enumerate() {
            if *holder == key(at) || (number == 0 && self.without == Some(Without::EveryHolder)) {
                attempt.on_promise(*holder);
            } else {
                let keep = Message::Keep { attempt: self.attempts, version: version.clone() };
                self.in_flight.push((at, holder.0[0].into(), keep));
            }
        }
        self.hubs[at].attempt = Some((self.attempts, attempt));
    }

    fn deliver(&mut self, number: usize) {
        let (from, to, message) = self.in_flight.swap_remove(number);
        if !self.can_talk(from, to) {
            return;
        }
        match (message, &mut self.hubs[to]) {
            (Message::Keep { attempt, version }, Hub { copy: Some(own), rule: Some(rule), holders, .. }) => {
                let own = if self.without == Some(Without::HolderHasData) { &version } else { &*own };
                let space = if self.without == Some(Without::Cancelling) { SpaceId([0; 32]) } else { SPACE };
                if holders.contains(&key(to)) && rule.promise(&space, own, &version) {
                    self.in_flight.push((to, from, Message::Kept { attempt }));
                }
            }
            (Message::Kept { attempt: answered }, Hub { attempt: Some((number, attempt)), .. })
                if answered == *number || self.without == Some(Without::NewPromises) =>
            {
                attempt.on_promise(key(from));
            }
            _ => {}
        }
    }

    fn try_to_drop(&mut self, at: usize) -> Result<(), String> {
        let Hub { copy: Some(copy), rule: Some(rule), attempt: Some((_, attempt)), .. } = &self.hubs[at]
        else {
            return Ok(());
        };
        let last = if self.without == Some(Without::Unchanged) { attempt.version() } else { copy };
        if rule.may_drop(attempt, self.wanted(at), last).is_err() {
            return Ok(());
        }
        let is_complete = |hub: &&Hub| hub.copy.as_ref().is_some_and(|other| other.covers(copy));
        let left = self.hubs.iter().filter(is_complete).count() - 1;
        (self.hubs[at].copy, self.hubs[at].attempt) = (None, None);
        self.drops += 1;
        if left < COPIES {
            Err(format!("hub {at} dropped its copy, and {left} complete ones are left"))
        } else {
            Ok(())
        }
    }

    fn step(&mut self) -> Result<(), String> {
        let (at, other) =
            (self.random.random_range(0..self.hubs.len()), self.random.random_range(0..self.hubs.len()));
        match self.events[self.random.random_range(0..self.events.len())] {
            Event::Change => self.change_directory(0.8),
            Event::Learn => {
                let age = self.random.random_range(1..=self.directories.len().min(3));
                self.hubs[at].holders = self.directories[self.directories.len() - age].clone();
            }
            Event::Write => self.write(at),
            Event::Restart => self.start(at),
            Event::Crash => self.hubs[at].rule = None,
            Event::Loss if self.hubs.iter().filter(|hub| !hub.is_lost).count() > COPIES + 1 => {
                (self.hubs[at].is_lost, self.hubs[at].rule) = (true, None);
            }
            Event::Cut => self.sides[at] = true,
            Event::Heal => {
                self.sides.fill(false);
                (0..self.hubs.len()).for_each(|at| {
                    if self.hubs[at].rule.is_none() {
                        self.start(at)
                    }
                });
            }
            Event::HandOver => {
                let is_complete = self.random.random_bool(0.9);
                self.hand_over(at, other, is_complete);
            }
            Event::Begin if self.hubs[at].attempt.is_none() || self.random.random_bool(0.3) => self.begin(at),
            Event::Deliver if !self.in_flight.is_empty() => {
                let number = self.random.random_range(0..self.in_flight.len());
                if self.random.random_bool(0.25) {
                    self.in_flight.push(self.in_flight[number].clone());
                }
                self.deliver(number);
            }
            Event::Drop => self.try_to_drop(at)?,
            _ => {}
        }
        Ok(())
    }

    /// Ends the faults and removes the lost hubs. Then exactly the holders must have a copy, with all that any hub had.
    fn settle(&mut self) -> Result<(), String> {
        self.change_directory(1.0);
        self.sides.fill(false);
        let (holders, hubs) = (self.directories.last().expect("just added").clone(), self.hubs.len());
        let mut all: Option<VersionVector> = None;
        for at in 0..hubs {
            self.start(at);
            self.hubs[at].holders.clone_from(&holders);
            if let Hub { copy: Some(copy), is_lost: false, .. } = &self.hubs[at] {
                all.get_or_insert_default().merge(copy);
            }
        }
        (0..2 * hubs * hubs).for_each(|pair| self.hand_over(pair / hubs % hubs, pair % hubs, true));
        for at in 0..hubs {
            self.begin(at);
            while !self.in_flight.is_empty() {
                self.deliver(0);
            }
            self.try_to_drop(at)?;
            let hub = &self.hubs[at];
            if !hub.is_lost && hub.copy != all.clone().filter(|_| holders.contains(&key(at))) {
                return Err(format!("hub {at} has {:?} at the end", hub.copy));
            }
        }
        Ok(())
    }
}

/// Runs one schedule, and returns its number of drops.
fn run(seed: u64, without: Option<Without>) -> Result<usize, String> {
    let mut world = World::new(seed, without);
    (0..STEPS).try_for_each(|_| world.step())?;
    // With a fault, only a drop that leaves too few copies counts as caught.
    if without.is_none() {
        world.in_flight.clear();
        world.settle()?;
    }
    Ok(world.drops)
}

#[test]
fn every_drop_leaves_three_complete_copies() {
    let (first, schedules) = (setting("REJOIN_SEED", 0_u64), sample_or(1_000, 100_000));
    let run = |seed| run(seed, None).unwrap_or_else(|wrong| panic!("REJOIN_SEED={seed}: {wrong}"));
    let drops: usize = (first..).take(schedules).map(run).sum();
    println!("{schedules} schedules, {drops} drops");
    assert!(drops > schedules, "only {drops} drops");
}

#[test]
fn each_condition_is_needed() {
    use Without::*;
    for without in [NoHolder, EnoughHubs, Cancelling, EveryHolder, HolderHasData, NewPromises, Unchanged] {
        let caught = (0..20_000).find_map(|seed| Some((seed, run(seed, Some(without)).err()?)));
        println!("without {without:?}: {caught:?}");
        assert!(caught.is_some(), "the model does not notice that {without:?} is left out");
    }
}
