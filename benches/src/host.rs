//! A host without sockets or clocks. It executes an engine's outputs at once, and can sync two engines.

use std::sync::atomic::{AtomicBool, Ordering};

use rejoin_core::SpaceId;
use rejoin_core::engine::{
    Config, Engine, Event, GossipId, Input, Now, Output, Push, Role, SessionId, Transaction, WriteError,
};
use rejoin_core::identity::Identity as _;
use rejoin_core::image::{ImageReader, ImageWriter, Part, completed};
use rejoin_core::limits::SMALL_LOG_BYTES;
use rejoin_core::members::Members;
use rejoin_core::members::gate::Step;
use rejoin_core::store::{Commit, MemoryStore, Merged, Store, StoreError};

use crate::closed::{Member, identity, membership, secret};
use crate::peer::Traffic;

/// Rows in one commit: about what a busy app writes while the previous commit is being saved.
const GROUP: usize = 1000;
const SPACE: SpaceId = SpaceId([7; 32]);
/// Half trips without progress after which a sync counts as stuck.
const PATIENCE: usize = 10_000;

static KEEPS_LOG: AtomicBool = AtomicBool::new(true);

/// Sets whether later hosts keep a log. The log is bounded, so it is not a cost per row.
pub fn keep_log(keep: bool) {
    KEEPS_LOG.store(keep, Ordering::Relaxed);
}

/// A store and its writer.
pub trait Disk: Store {
    /// Makes a commit durable and visible.
    fn commit(&mut self, commit: &Commit) -> Result<Merged, StoreError>;
}

impl Disk for MemoryStore {
    fn commit(&mut self, commit: &Commit) -> Result<Merged, StoreError> {
        self.apply(commit)
    }
}

/// An engine with its store.
pub struct Host<S: Disk = MemoryStore> {
    /// The engine, for reads.
    pub engine: Engine<S>,
    now: Now,
    /// Rows written since the last commit.
    waiting: usize,
    sessions: u64,
    /// The session that last ended with equal roots.
    agreed: Option<SessionId>,
    published: Vec<Vec<u8>>,
    /// The membership state, if the space is closed.
    member: Option<Member>,
}

/// The engine configuration for benchmarks.
pub fn config(push: Push) -> Config {
    let mut config = Config::new(membership().map_or(SPACE, Members::space));
    config.push = push;
    if !KEEPS_LOG.load(Ordering::Relaxed) {
        config.log_bytes = 0;
    }
    config
}

impl Host {
    /// Creates an empty host with a store in memory.
    pub fn new(id: u64, push: Push) -> Self {
        Self::over(id, push, MemoryStore::new())
    }

    /// Creates a host that gossips its writes. An engine gossips only after it has met a peer, so this host first syncs
    /// with an empty one.
    pub fn publishing(id: u64) -> Self {
        let mut host = Self::new(id, Push::Gossip);
        host.sync(&mut Self::new(u64::MAX, Push::Off));
        host
    }

    /// Returns the state as a backup image.
    pub fn image(&mut self) -> Vec<u8> {
        self.settle();
        let moment = self.engine.moment().expect("a store in memory can be read");
        let mut image = Vec::new();
        let mut sink = |part: &[u8]| {
            image.extend_from_slice(part);
            Ok(())
        };
        let written = ImageWriter::begin(&mut sink).and_then(|mut writer| {
            writer.space(&moment, self.now.wall_ms, 0, &[], &mut sink, &mut |_| {})?;
            writer.end(&mut sink)
        });
        written.expect("a sound store makes an image");
        image
    }

    /// Restores and verifies an image, as a replica with a new id.
    pub fn from_image(image: &[u8], id: u64, push: Push) -> Self {
        const SOUND: &str = "an image of this same program";
        let (mut store, mut rest, mut root) = (MemoryStore::new(), image, None);
        let mut source = |buffer: &mut [u8]| {
            let (given, left) = rest.split_at(buffer.len().min(rest.len()));
            buffer[..given.len()].copy_from_slice(given);
            rest = left;
            Ok(given.len())
        };
        let identity = identity(id);
        let mut reader = ImageReader::begin(&mut source, &identity).expect(SOUND);
        while let Some(part) = reader.next_part().expect(SOUND) {
            match part {
                Part::Space(about) => root = Some(about.root),
                Part::Changes(changes) | Part::Close(_, changes) => {
                    store.apply(&Commit::new(0, changes)).expect(SOUND);
                }
                Part::End { .. } => {}
            }
        }
        let (found, _, nodes) = completed(&store).expect(SOUND);
        assert_eq!(Some(found), root, "{SOUND}");
        store.apply(&Commit::new(0, nodes)).expect(SOUND);
        Self::over(id, push, store)
    }
}

impl<S: Disk> Host<S> {
    /// Creates a host on a store.
    pub fn over(id: u64, push: Push, store: S) -> Self {
        let seed = secret(id);
        let identity = identity(id);
        let device = identity.device();
        let mut engine = Engine::open(config(push), Box::new(identity), store, seed).expect("it opens");
        // A node without storage does the same. It has no effect on a file.
        engine.fit_log_above(SMALL_LOG_BYTES);
        if let Some(members) = membership() {
            engine.admit(members.writers(&device));
        }
        let now = Now { mono_ms: 0, wall_ms: 1_700_000_000_000 };
        let member = Member::of(id);
        Self { engine, now, waiting: 0, sessions: 0, agreed: None, published: Vec::new(), member }
    }

    /// Runs one transaction of `rows` rows, and commits when enough rows have gathered.
    pub fn write(
        &mut self,
        rows: usize,
        write: impl FnOnce(&mut Transaction<'_, S>) -> Result<(), WriteError>,
    ) {
        self.engine.write(self.now, write).expect("a transaction of this size fits");
        self.waiting += rows;
        if self.waiting >= GROUP {
            self.commit();
        }
    }

    /// Commits all pending writes.
    pub fn commit(&mut self) {
        self.waiting = 0;
        let frames = self.run(None);
        assert!(frames.is_empty(), "no peer is connected");
    }

    /// Commits all pending writes and computes the root hash.
    pub fn settle(&mut self) {
        self.commit();
        self.engine.root().expect("the store can be read");
    }

    /// Runs one mutation and executes its outputs in order. Returns the frames for the peer.
    fn run(&mut self, input: Option<Input>) -> Vec<Vec<u8>> {
        if let Some(input) = input {
            self.engine.handle(self.now, input);
        }
        let mut frames = Vec::new();
        while let Some(output) = self.engine.poll_output() {
            match output {
                Output::Persist(commit) => {
                    let result = self.engine.store_mut().commit(&commit);
                    self.engine.handle(self.now, Input::Persisted { commit: commit.id, result });
                }
                Output::Send { frame, .. } => frames.push(frame),
                Output::Publish { frame } => self.published.push(frame),
                Output::Event(Event::InSync { session, .. }) => self.agreed = Some(session),
                Output::Disconnect { reason, .. } => panic!("disconnected: {reason:?}"),
                Output::Judged { .. } | Output::Event(_) => {}
            }
        }
        frames
    }

    /// Applies the deltas that other hosts have published. The engine gets them all before it is polled, as a backlog.
    pub fn hear<'a>(&mut self, others: impl IntoIterator<Item = &'a mut Self>)
    where
        S: 'a,
    {
        let frames = others.into_iter().flat_map(|other| std::mem::take(&mut other.published));
        for (id, frame) in (0..).zip(frames) {
            self.engine.handle(self.now, Input::Gossiped { id: GossipId(id), frame });
        }
        self.run(None);
    }

    fn receive(&mut self, session: SessionId, frames: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let receive = |frame: Vec<u8>| match self.member.as_mut().and_then(|member| member.receive(&frame)) {
            Some(steps) => self.take(session, steps),
            None => self.run(Some(Input::Received { session, frame })),
        };
        frames.into_iter().flat_map(receive).collect()
    }

    /// Opens a stream, with the membership handshake in a closed space.
    fn connect(&mut self, other: &Self, session: SessionId, role: Role) -> Vec<Vec<u8>> {
        match self.member.as_mut().zip(other.member.as_ref()) {
            Some((member, other)) => {
                let steps = member.begin(other, role);
                self.take(session, steps)
            }
            None => self.run(Some(Input::Connected { session, role })),
        }
    }

    fn take(&mut self, session: SessionId, steps: Vec<Step>) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        for step in steps {
            let said = match step {
                Step::Send(frame) => {
                    frames.push(frame);
                    continue;
                }
                Step::Pass => {
                    let role = self.member.as_ref().map_or(Role::Responder, |member| member.role);
                    self.run(Some(Input::Connected { session, role }))
                }
                Step::Hello(frame) => self.run(Some(Input::Received { session, frame })),
                step => panic!("all know the same from the start: {step:?}"),
            };
            let member = self.member.as_mut().expect("it has taken a step");
            frames.extend(said.into_iter().map(|frame| member.send(frame)));
        }
        frames
    }

    /// Syncs two engines over one stream until their root hashes are equal.
    pub fn sync(&mut self, other: &mut Self) -> Traffic {
        let session = SessionId(self.sessions.max(other.sessions) + 1);
        (self.sessions, other.sessions) = (session.0, session.0);
        let mut to_self = other.connect(self, session, Role::Responder);
        let mut to_other = self.connect(other, session, Role::Initiator);
        let mut traffic = Traffic::default();
        let agreed = |host: &Self| host.agreed == Some(session);
        while !(to_self.is_empty() && to_other.is_empty() && agreed(self) && agreed(other)) {
            assert!(traffic.half_trips < PATIENCE, "the engines do not agree");
            traffic.half_trips += 1;
            if to_self.is_empty() && to_other.is_empty() {
                (to_other, to_self) = (self.wait(), other.wait());
                continue;
            }
            let under_way = to_self.iter().chain(&to_other);
            traffic.messages += to_self.len() + to_other.len();
            traffic.bytes += under_way.map(Vec::len).sum::<usize>();
            let (mine, theirs) = (std::mem::take(&mut to_self), std::mem::take(&mut to_other));
            to_other = self.receive(session, mine);
            to_self = other.receive(session, theirs);
        }
        traffic.data_trips = self.engine.traffic(session).map(|traffic| traffic.round_trips);
        for host in [self, other] {
            host.engine.handle(host.now, Input::Disconnected { session });
        }
        traffic
    }

    /// Advances the clock to the engine's next timer.
    fn wait(&mut self) -> Vec<Vec<u8>> {
        match self.engine.poll_timeout() {
            Some(due) => {
                self.now.mono_ms = self.now.mono_ms.max(due);
                self.run(Some(Input::Tick))
            }
            None => Vec::new(),
        }
    }
}
