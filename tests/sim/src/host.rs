//! The simulated host of an engine: it delivers inputs, executes outputs, manages the disk, and runs the checks.

use rejoin_core::engine::{Event, Input, Output, Reason, SessionId, Verdict};
use rejoin_core::limits::{FRAME_BYTES, GOSSIP_BYTES};
use rejoin_core::store::StoreError;
use rejoin_core::{Dot, ReplicaId};

use crate::counters::Sometimes;
use crate::faults::Action;
use crate::machine::{Doom, Machine};
use crate::network::Item;
use crate::oracle::{Violation, broken};
use crate::queue::Due;
use crate::world::{World, flip_bit};

/// The first byte of a frame with the heads of a bulk.
pub(crate) const BULK_HEADS: u8 = 9;
/// The first byte of the frame that ends a bulk.
const BULK_END: u8 = 11;

impl World {
    /// Gives an engine an input, executes its outputs, and checks its state.
    pub(crate) fn input(&mut self, number: usize, input: Input) -> Result<(), Violation> {
        self.input_from(number, input, None)
    }

    /// The same. `publisher` is the stream of the machine that published a gossiped message.
    pub(crate) fn input_from(
        &mut self,
        number: usize,
        input: Input,
        publisher: Option<SessionId>,
    ) -> Result<(), Violation> {
        self.note_input(number, &input);
        if let Input::Received { session, frame } = &input {
            let machine = &mut self.machines[number];
            // A hello, or a root in answer to one.
            machine.heard |= matches!(kind_of(frame), Some(0 | 1));
            if kind_of(frame) == Some(BULK_END) {
                machine.bulk_ended = Some(*session);
            }
        }
        match (input, publisher) {
            (Input::Gossiped { id, frame }, Some(session)) => {
                self.counters.saw(Sometimes::GossipFromPeer);
                let now = self.machines[number].now(self.now);
                self.machines[number].engine_mut().gossiped_by_peer(now, session, id, &frame);
            }
            (input, _) => self.machines[number].handle(self.now, input),
        }
        let (bulk, gossip) = self.machines[number].took_bulk();
        if bulk {
            self.note_kept(number)?;
            // Buffered gossip is applied right after the bulk, and may contain entries that are staged for another bulk.
            if !gossip {
                self.check_stage(number)?;
            }
        }
        self.after(number)
    }

    /// Executes the outputs and runs the checks, after every call of an engine.
    pub(crate) fn after(&mut self, number: usize) -> Result<(), Violation> {
        self.counters.events += 1;
        self.look_at(number)?;
        self.carry_out(number)?;
        self.look_at(number)?;
        self.save_beside(number)?;
        self.machines[number].set_alarm(self.now);
        self.check_app(number)
    }

    /// Saves most of the writes that wait for a long merge. From then on, neither a crash nor a failed commit may lose them.
    fn save_beside(&mut self, number: usize) -> Result<(), Violation> {
        let machine = &mut self.machines[number];
        let is_merging = machine.disk.in_flight().is_some_and(|it| it.commit.changes.is_empty());
        if !is_merging || self.look.chance(300) {
            return Ok(());
        }
        let Some(record) = machine.engine_mut().side_record() else { return Ok(()) };
        let seen = machine.engine().version_vector();
        let seen = self.plain(number, &seen)?;
        self.trace.note(self.now, number, b"side", format_args!("saves a side record"));
        self.counters.saw(Sometimes::SavedBeside);
        self.machines[number].disk.save_beside(&record, &seen);
        self.machines[number].engine_mut().side_record_saved(record);
        self.made_durable(number);
        // The records are only read after a fault, and the faults of the schedule would rarely come in time.
        let has = |action| !self.settling && self.faults.weights[action as usize] > 0;
        let machine = &mut self.machines[number];
        match self.look.below(5) {
            0 if has(Action::Crash) => machine.doom = Some(Doom::BeforeDurable),
            1 if has(Action::Crash) => machine.doom = Some(Doom::BeforeReport),
            2 | 3 if has(Action::FailCommit) => machine.fail_next = true,
            _ => {}
        }
        Ok(())
    }

    /// Drains the outputs.
    pub(crate) fn carry_out(&mut self, number: usize) -> Result<(), Violation> {
        while let Some(output) = self.machines[number].poll() {
            self.note_output(number, &output);
            match output {
                Output::Persist(commit) => {
                    // Polling applies buffered deltas, so the commit may hold more than the input brought.
                    self.look_at(number)?;
                    // Only the transport protects the contents of a bulk. Even a damaged request breaks the guarantees, because
                    // the peer only sends what was requested.
                    let ended = self.machines[number].bulk_ended.filter(|_| commit.merge.is_some());
                    if ended.is_some_and(|session| self.network.is_broken(session)) {
                        self.hostile = true;
                        self.oracle.exact = false;
                    }
                    let merged = commit.merge.as_ref().map(|merge| self.plain(number, &merge.vector()));
                    let merged = merged.transpose()?;
                    let machine = &mut self.machines[number];
                    if !machine.disk.start(commit, machine.view.vector.clone(), merged) {
                        return broken("contract", "a commit while one is in flight");
                    }
                    let at = self.now + self.draw.range(1, self.faults.disk_us);
                    self.queue.push(at, Due::Durable { machine: number, life: machine.life });
                }
                Output::Send { session, frame } => {
                    if frame.len() > FRAME_BYTES {
                        return broken("contract", "a frame that is too large");
                    }
                    self.tell(number);
                    // Deltas, and the data frames of a bulk.
                    if matches!(kind_of(&frame), Some(3 | 8..=10)) {
                        self.tell_own(number);
                    }
                    let item = self.maybe_damage(frame);
                    let Self { network, draw, queue, now, .. } = self;
                    if !network.send(session, item, *now, draw, queue) {
                        return broken("contract", format!("a frame on {session:?}, which is closed"));
                    }
                }
                Output::Publish { frame } => {
                    if frame.len() > GOSSIP_BYTES {
                        return broken("contract", "a message that is too large for gossip");
                    }
                    if !self.machines[number].heard {
                        return broken("told", "own deltas leave before any peer said what it has of the id");
                    }
                    self.tell(number);
                    self.tell_own(number);
                    self.publish(number, frame);
                }
                Output::Judged { id, verdict } => self.judge(number, id.0, verdict)?,
                Output::Disconnect { session, reason } => {
                    self.check_reason(session, reason)?;
                    self.note_cut(number, self.network.last_kind(session));
                    let Self { network, draw, queue, now, .. } = self;
                    if !network.close(session, *now, draw, queue) {
                        return broken("contract", format!("{session:?} is closed twice"));
                    }
                }
                Output::Event(event) => self.heed(number, event)?,
            }
        }
        self.machines[number].own = self.machines[number].engine().replica();
        if self.hostile { Ok(()) } else { self.oracle.ledger.check_owed(number) }
    }

    /// Records that the machine's own deltas may have been sent. This includes an id that it retired in the same pass.
    fn tell_own(&mut self, number: usize) {
        let machine = &self.machines[number];
        let durable = machine.engine().durable_version_vector();
        for own in [machine.own, machine.engine().replica()].into_iter().flatten() {
            if let Some(author) = self.oracle.record.author(&own) {
                self.oracle.ledger.tell(number, author, durable.seq(&own));
            }
        }
    }

    /// Records the contents of a machine's fork table, where merges keep what they lose.
    pub(crate) fn note_kept(&mut self, number: usize) -> Result<(), Violation> {
        if !self.oracle.exact {
            let kept = self.machines[number].forks()?;
            self.oracle.ledger.kept.extend(kept);
        }
        Ok(())
    }

    fn maybe_damage(&mut self, mut frame: Vec<u8>) -> Item {
        let chunk = if kind_of(&frame) == Some(8) { self.faults.chunk_damage } else { 0 };
        if self.draw.chance(self.faults.frame_damage + chunk) {
            flip_bit(&mut frame, self.draw.number());
            return Item::Damaged(frame);
        }
        Item::Frame(frame)
    }

    /// Records that peers may now know this machine's durable writes.
    fn tell(&mut self, number: usize) {
        self.sent += 1;
        let vector = self.machines[number].disk.vector();
        let authors = self.oracle.record.authors.iter_mut().enumerate();
        for (author, entry) in authors.filter(|(_, entry)| entry.owner == number) {
            entry.told = entry.told.max(vector.seq(author));
        }
    }

    fn judge(&mut self, number: usize, id: u64, verdict: Verdict) -> Result<(), Violation> {
        let Some(judging) = self.judging.remove(&id).filter(|judging| judging.machine == number) else {
            return broken("contract", "a verdict on a message that was not given");
        };
        match verdict {
            Verdict::Relay if judging.damaged => broken("damage", "a damaged message is passed on"),
            Verdict::Reject if !judging.damaged && self.is_honest() => {
                broken("blame", "an honest message is rejected")
            }
            Verdict::Relay => {
                self.spread(number, judging.message);
                Ok(())
            }
            Verdict::Ignore | Verdict::Reject => Ok(()),
        }
    }

    /// Returns true if no dot was reused and no damaged bulk was committed.
    fn is_honest(&self) -> bool {
        self.oracle.exact && !self.hostile
    }

    /// Whether damaged heads of the last bulk explain a fork. Their chain tags are not signed, so one flipped bit may
    /// show one false fork of another replica.
    fn excuses_fork(&mut self, number: usize, replica: ReplicaId) -> bool {
        let Machine { own, bulk_ended, damaged_heads, .. } = &mut self.machines[number];
        *own != Some(replica) && damaged_heads.take_if(|session| Some(*session) == *bulk_ended).is_some()
    }

    /// Checks that an engine only closes a stream that carried damage. A fork of a replica's id is not misbehaviour.
    fn check_reason(&self, session: SessionId, reason: Reason) -> Result<(), Violation> {
        if self.network.is_broken(session) || self.hostile {
            return Ok(());
        }
        broken("blame", format!("an honest stream is closed as {reason:?}"))
    }

    fn heed(&mut self, number: usize, event: Event) -> Result<(), Violation> {
        let honest = self.is_honest();
        match event {
            Event::Saved { dot } => return self.saved(number, dot),
            Event::Fork { replica } if honest && !self.excuses_fork(number, replica) => {
                return broken("fork", format!("{replica:?} never forked"));
            }
            Event::Fork { .. } => {
                self.counters.saw(Sometimes::Fork);
                self.oracle.fork_seen = true;
            }
            Event::NewIncarnation { old } => {
                if honest && !self.machines[number].went_back {
                    return broken("H6", format!("{old:?} is given up for no reason"));
                }
                self.counters.saw(Sometimes::NewIncarnation);
                let author = self.oracle.record.enter(old, number);
                self.oracle.ledger.gave_up(number, author);
            }
            Event::Renamed { old, .. } if honest => {
                return broken("H6", format!("what follows {old:?} is renamed for no reason"));
            }
            Event::Renamed { old, new } => {
                self.counters.saw(Sometimes::Renamed);
                let record = &mut self.oracle.record;
                let [from, to] = [old.replica, new].map(|id| record.enter(id, number));
                self.oracle.ledger.renamed(number, from, old.seq, to);
            }
            Event::Diverged { .. } if honest => return broken("I6", "equal vectors, different roots"),
            Event::ClockSuspect { .. } => {
                if !self.faults.wrong_clocks && honest {
                    return broken("clock", "an honest clock is suspected");
                }
                self.counters.saw(Sometimes::ClockSuspect);
            }
            Event::StoreFailed { error } => return broken("store", format!("a sound store failed: {error}")),
            Event::Changed { rows, .. } => {
                if !rows.windows(2).all(|pair| pair[0] < pair[1]) {
                    return broken("contract", "changed rows are not sorted and unique");
                }
            }
            Event::Held { .. } => {
                self.counters.saw(Sometimes::Held);
                self.machines[number].engine_mut().allow_removals();
            }
            Event::Lost { .. } | Event::InSync { .. } | Event::Diverged { .. } => {}
            Event::Presence | Event::Sightings => {}
        }
        Ok(())
    }

    /// Checks and records an engine's report that its own transactions are saved.
    fn saved(&mut self, number: usize, dot: Dot) -> Result<(), Violation> {
        let Some(author) = self.oracle.record.author(&dot.replica) else {
            return if self.is_honest() { broken("saved", "a replica that never wrote") } else { Ok(()) };
        };
        if self.machines[number].disk.vector().seq(author) < dot.seq && self.is_honest() {
            return broken("saved", format!("{dot:?} is not on the disk"));
        }
        let entry = &mut self.oracle.record.authors[author];
        entry.saved = entry.saved.max(dot.seq);
        Ok(())
    }

    /// Makes the commit in flight durable, unless a crash or a failure is injected.
    pub(crate) fn commit(&mut self, number: usize) -> Result<(), Violation> {
        let machine = &mut self.machines[number];
        if machine.doom == Some(Doom::BeforeDurable) {
            machine.doom = None;
            self.crash(number);
            self.restart_later(number);
            return Ok(());
        }
        let failing = core::mem::take(&mut machine.fail_next) && !self.settling;
        // A bulk needs the most disk space, so it fails more often.
        let times = if machine.disk.in_flight().is_some_and(|it| it.commit.merge.is_some()) { 6 } else { 1 };
        let good = !(failing || self.draw.chance(times * self.faults.commit_failure));
        let life = machine.life;
        if good {
            machine.disk.make_durable();
            self.made_durable(number);
            let machine = &mut self.machines[number];
            if machine.doom == Some(Doom::BeforeReport) {
                machine.doom = None;
                self.crash(number);
                self.restart_later(number);
                return Ok(());
            }
        }
        let at = self.now + self.draw.range(0, self.faults.disk_us);
        self.queue.push(at, Due::Report { machine: number, life, good });
        Ok(())
    }

    /// Reports the result of its commit to the engine.
    pub(crate) fn report(&mut self, number: usize, good: bool) -> Result<(), Violation> {
        let machine = &mut self.machines[number];
        if machine.stopped_until > self.now {
            let (at, life) = (machine.stopped_until, machine.life);
            self.queue.push(at, Due::Report { machine: number, life, good });
            return Ok(());
        }
        let Some(in_flight) = machine.disk.finish() else { return Ok(()) };
        let commit = in_flight.commit.id;
        if good {
            let result = machine.engine_mut().store_mut().apply(&in_flight.commit);
            if let Err(error) = &result {
                return broken("store", format!("a commit failed in a sound store: {error}"));
            }
            self.input(number, Input::Persisted { commit, result })?;
            return self.persisted(number, &in_flight.vector);
        }
        let result = Err(StoreError::Full("no room".into()));
        let input = Input::Persisted { commit, result };
        if in_flight.commit.merge.is_some() {
            // Local writes are kept, and the bulk can be retried.
            self.counters.saw(Sometimes::MergeFailed);
            machine.disk.expect_again(in_flight);
            return self.input(number, input);
        }
        self.counters.saw(Sometimes::CommitFailed);
        self.withdraw(number);
        self.note_input(number, &input);
        self.counters.events += 1;
        self.machines[number].handle(self.now, input);
        self.opened(number)
    }

    fn note_input(&mut self, number: usize, input: &Input) {
        let (kind, bytes): (u8, &[u8]) = match input {
            Input::Connected { .. } => (0, &[]),
            Input::Received { frame, .. } => (1, frame),
            Input::Disconnected { .. } => (2, &[]),
            Input::Gossiped { frame, .. } => (3, frame),
            Input::Persisted { .. } => (4, &[]),
            Input::Tick => (5, &[]),
        };
        self.trace.note(self.now, number, &[kind], format_args!("<- {}", Shown(input, bytes)));
        self.trace.add(bytes);
    }

    fn note_output(&mut self, number: usize, output: &Output) {
        let (kind, bytes): (u8, &[u8]) = match output {
            Output::Persist(_) => (10, &[]),
            Output::Send { frame, .. } => (11, frame),
            Output::Publish { frame } => (12, frame),
            Output::Judged { verdict, .. } => (13 + *verdict as u8, &[]),
            Output::Disconnect { .. } => (16, &[]),
            Output::Event(_) => (17, &[]),
        };
        self.trace.note(self.now, number, &[kind], format_args!("-> {}", Shown(output, bytes)));
        self.trace.add(bytes);
    }
}

/// Returns the message kind of a frame, without the highest bit, which marks it as deflated.
pub(crate) fn kind_of(frame: &[u8]) -> Option<u8> {
    frame.first().map(|first| first & 0x7f)
}

/// Formats an input or output on one line. A frame is shown by its kind and length.
struct Shown<'a, T>(&'a T, &'a [u8]);

impl<T: core::fmt::Debug> core::fmt::Display for Shown<'_, T> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let text = format!("{:?}", self.0);
        match (kind_of(self.1), text.find("frame: [")) {
            (Some(kind), Some(at)) => write!(f, "{}kind {kind}, {} bytes", &text[..at], self.1.len()),
            _ => f.write_str(text.split("changes: [").next().unwrap_or_default()),
        }
    }
}
