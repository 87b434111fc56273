//! The open streams of a replica, and what starts and ends with each. Nothing here drains the engine.

use std::sync::Arc;

use litemap::LiteMap;
use rejoin_core::engine::{Input, Role, SessionId};
use rejoin_core::id::Root;
use rejoin_core::members::gate::{self, Gate, Refusal};
use rejoin_core::members::{Record, Role as MemberRole};
use tracing::debug;

use super::contacts::Contacts;
use super::inbox::{Inbox, SyncReport};
use super::link::{Context, Link};
use super::mesh::Mesh;
use super::syncs::{Callers, Syncs};
use crate::PeerId;
use crate::host::{Instant, JoinHandle, spawn};
use crate::network::{Network, Stream};
use crate::replica::costs::Costs;
use crate::replica::state::membership::Closed;
use crate::replica::state::peers::LACKS_SPACE;
use crate::replica::state::{News, Shared};

pub(super) struct Streams {
    pub(super) shared: Arc<Shared>,
    pub(super) network: Option<Network>,
    pub(super) context: Context,
    pub(super) links: LiteMap<SessionId, Link>,
    /// In a closed space, the membership handshake of each stream. It stays to carry membership records.
    pub(super) gates: LiteMap<SessionId, Gate>,
    pub(super) mesh: Mesh,
    pub(super) contacts: Contacts,
    pub(super) syncs: Syncs,
    pub(super) costs: Costs,
    /// The streams whose peers were told that this device waits for its first data, and nothing since.
    #[cfg(not(target_family = "wasm"))]
    pub(super) owed_joined: Vec<SessionId>,
    /// How many streams there have been.
    opened: u64,
    /// Tasks that must end before the replica is closed.
    tasks: Vec<JoinHandle<()>>,
}

impl Streams {
    pub(super) fn new(
        shared: Arc<Shared>,
        own: &PeerId,
        network: Option<Network>,
        context: Context,
        costs: Costs,
    ) -> Self {
        let (links, gates, contacts, syncs, tasks) = Default::default();
        Self {
            shared,
            network,
            context,
            links,
            gates,
            mesh: Mesh::new(own),
            contacts,
            syncs,
            costs,
            #[cfg(not(target_family = "wasm"))]
            owed_joined: Vec::new(),
            opened: 0,
            tasks,
        }
    }

    pub(super) fn peer(&self, session: SessionId) -> Option<PeerId> {
        self.links.get(&session).map(|link| link.peer)
    }

    pub(super) fn with(&self, peer: PeerId) -> impl Iterator<Item = (&SessionId, &Link)> {
        self.links.iter().filter(move |(_, link)| link.peer == peer)
    }

    fn is_inner(&self, peer: &PeerId) -> bool {
        self.network.as_ref().is_some_and(|network| network.is_inner(peer))
    }

    /// An isolated replica syncs only with the other tabs of its device, and with the peers that its fence admits.
    pub(super) fn excludes(&self, peer: &PeerId) -> bool {
        self.shared.is_isolated() && !self.is_inner(peer) && !self.shared.state().admitted.contains(peer)
    }

    /// Asks the network for a stream. The answer comes to the inbox.
    pub(super) fn request(&self, peer: PeerId, by_hand: bool) {
        let (network, inbox, space) = (self.network.clone(), self.context.inbox.clone(), self.shared.space);
        spawn(async move {
            let stream = match network {
                Some(network) => network.open_stream(peer, space).await,
                None => Err("the node is offline".into()),
            };
            Inbox::Opened { peer, stream, by_hand }.send(&inbox).await;
        });
    }

    /// Takes over a stream. The engine does not know of it yet.
    pub(super) fn add(&mut self, peer: PeerId, role: Role, stream: Stream, callers: Callers) -> SessionId {
        self.opened += 1;
        let session = SessionId(self.opened);
        self.mesh.open(session, peer, stream.has_mesh, self.is_inner(&peer));
        self.links.insert(session, Link::open(session, (peer, role), stream, &self.context));
        self.syncs.start(session, peer, callers);
        self.contacts.on_open(&peer);
        session
    }

    /// Starts the engine's session on a stream.
    pub(super) fn join(&self, session: SessionId) {
        let Some(&Link { peer, role, .. }) = self.links.get(&session) else { return };
        let is_inner = self.is_inner(&peer);
        let mut state = self.shared.state();
        state.sessions.insert(session, peer);
        if is_inner {
            state.inner.insert(session);
        }
        drop(state);
        self.shared.input(Input::Connected { session, role });
    }

    /// Queues a frame. Returns `false` if the peer has let its queue fill.
    pub(super) fn send(&mut self, session: SessionId, frame: Vec<u8>) -> bool {
        self.links.get_mut(&session).is_none_or(|link| link.send(frame))
    }

    /// The same for a frame of the engine, which an unfinished handshake wraps.
    pub(super) fn send_of_engine(&mut self, session: SessionId, frame: Vec<u8>) -> bool {
        let frame = match self.gates.get_mut(&session).filter(|gate| !gate.has_passed()) {
            Some(gate) => self.shared.with_here(|here| gate.send(here, frame)).unwrap_or_default(),
            None => frame,
        };
        self.send(session, frame)
    }

    /// A slow frame has made progress, in either direction.
    pub(super) fn on_progress(&self, session: SessionId) {
        if let Some(peer) = self.peer(session).filter(|_| self.mesh.is_active(session)) {
            self.shared.slow.on_progress(peer);
        }
    }

    /// The same for a frame that this side reads. Its sender is told.
    pub(super) fn on_reading(&mut self, session: SessionId) {
        self.on_progress(session);
        if self.mesh.takes_frames(session) {
            self.send(session, crate::wire::READING.to_vec());
        }
    }

    /// On a slow line only the dialler opens streams. Two that cross would each carry all data.
    pub(super) fn leaves_opening_to(&self, peer: &PeerId) -> bool {
        self.shared.slow.has_moved(peer, self.context.patience.greeting)
            && self.shared.state().peers.connected.get(peer).is_some_and(|it| !it.we_dialled && !it.sleeps)
    }

    /// Keeps a snapshot from timing out on a slow line.
    pub(super) fn extend_download(&self) {
        let (shared, time) = (&self.shared, self.context.patience.frame);
        if let Some(engine) = &mut shared.state().engine {
            engine.extend_download(shared.clock.now(), |session| {
                self.peer(session).is_some_and(|peer| shared.slow.has_moved(&peer, time))
            });
        }
    }

    /// Whether the stream needs no handshake, or has finished it.
    pub(super) fn has_passed(&self, session: SessionId) -> bool {
        self.gates.get(&session).is_none_or(Gate::has_passed)
    }

    pub(super) fn on_in_sync(&mut self, session: SessionId, root: Root) {
        let Some(link) = self.links.get(&session) else { return };
        let mut state = self.shared.state();
        if !state.inner.contains(&session) {
            state.peers.on_in_sync(link.peer, root);
            state.joining.on_in_sync(session);
        }
        state.read_receipts(session, link.peer);
        state.settle_receipts();
        let traffic = state.engine.as_ref().and_then(|engine| engine.traffic(session));
        drop(state);
        self.contacts.on_success(&link.peer);
        self.mesh.on_proof(session, root, Instant::now());
        let Some(traffic) = traffic else { return };
        let report = SyncReport {
            bytes: link.bytes,
            round_trips: traffic.round_trips,
            proof_round_trips: traffic.proof_round_trips,
            rows_in: traffic.rows_in,
            rows_out: traffic.rows_out,
            root,
        };
        self.syncs.finish(session, &Ok(report));
    }

    /// Ends a stream that the engine still has.
    pub(super) fn end(&mut self, session: SessionId) {
        let Some(&Link { peer, has_answered, .. }) = self.links.get(&session) else { return };
        // Before the engine forgets what the peer holds.
        self.shared.state().read_receipts(session, peer);
        self.shared.state().note_requirements_held(session, peer);
        self.shared.input(Input::Disconnected { session });
        if !has_answered {
            self.syncs.retry(session);
        }
        let why = if has_answered { "the stream was interrupted" } else { LACKS_SPACE };
        self.remove(session, why);
    }

    /// Drops a stream that the engine no longer has.
    pub(super) fn remove(&mut self, session: SessionId, why: &str) {
        let mut state = self.shared.state();
        state.sessions.remove(&session);
        state.inner.remove(&session);
        state.users.remove(&session);
        drop(state);
        let gate = self.gates.remove(&session);
        let Some(link) = self.links.remove(&session) else { return };
        let peer = link.peer;
        self.contacts.note_answer(&peer, link.has_answered);
        if link.role == Role::Responder && gate.is_some_and(|gate| !gate.has_passed()) {
            self.costs.charge_refused(peer, self.shared.elapsed());
        }
        self.mesh.close(session, Instant::now());
        self.syncs.finish(session, &Err(why.into()));
        self.finish_later(link.close(self.context.patience));
        if self.with(peer).next().is_none() {
            let mut state = self.shared.state();
            state.peers.on_parted(peer, why);
            // A stream can be read after its peer was evicted, or without any news of its connection.
            if !state.peers.addresses.contains_key(&peer) {
                state.waiting.forget(&peer);
            }
            drop(state);
            self.contacts.on_end(&peer);
            self.shared.tell(News::Peers);
        }
    }

    pub(super) fn finish_later(&mut self, task: JoinHandle<()>) {
        self.tasks.retain(|task| !task.is_finished());
        self.tasks.push(task);
    }

    /// Writes the last frames of all streams, and waits for the remaining tasks.
    pub(super) async fn close(&mut self) {
        let links = std::mem::take(&mut self.links).into_iter();
        self.tasks.extend(links.map(|(_, link)| link.close(self.context.patience)));
        futures::future::join_all(std::mem::take(&mut self.tasks)).await;
    }

    /// The role of the peer in a closed space.
    pub(super) fn role_of(&self, session: SessionId) -> Option<MemberRole> {
        let device = self.gates.get(&session).and_then(Gate::device)?;
        self.shared.with_here(|here| here.members.role(&device)).flatten()
    }

    /// Tells the engine who the peer is, and whether it may write.
    pub(super) fn trust(&self, session: SessionId) {
        let role = self.role_of(session);
        if let Some(engine) = &mut self.shared.state().engine {
            engine.trust(session, role >= Some(MemberRole::Write));
            engine.identify(session, self.gates.get(&session).and_then(Gate::device));
        }
    }

    /// Sends a refusal to the peer of a closed space, and ends the stream.
    pub(super) fn refuse(&mut self, session: SessionId, why: Refusal) {
        let Some(peer) = self.peer(session) else { return };
        let removed = self.gates.get(&session).and_then(Gate::device).filter(|_| why == Refusal::Removed);
        if let (Some(device), Some(closed)) = (removed, &mut self.shared.state().closed) {
            closed.note_device(peer, device);
        }
        self.send(session, gate::refusal(why));
        self.end_handshake(session, &format!("it was told: {why}"));
    }

    /// Ends a stream that either side has refused.
    ///
    /// Only the opener of a stream can show its invitation, and the peer might always open first. So an invited device opens
    /// the next one at once. It waits if the peer is invited too. Otherwise the two would never pause.
    pub(super) fn end_handshake(&mut self, session: SessionId, why: &str) {
        debug!(?session, why, "a stream of a closed space ends");
        let opener =
            self.links.get(&session).filter(|link| link.role == Role::Responder).map(|link| link.peer);
        let may_admit = opener.filter(|_| !self.gates.get(&session).is_some_and(Gate::is_peer_invited));
        self.shared.input(Input::Disconnected { session });
        self.remove(session, why);
        if let Some(peer) = may_admit
            && self.shared.state().closed.as_ref().is_some_and(Closed::is_invited)
        {
            self.contacts.take_turn(&peer);
        }
        self.shared.tell(News::Peers);
    }

    /// Sends membership records to all members but their source, and refuses devices that are members no longer.
    pub(super) fn send_records(&mut self, records: Vec<Record>, from: Option<SessionId>) {
        // A device that was refused may be welcome now.
        self.contacts.ask_again();
        let names = gate::names(&self.shared.space, &records);
        let unfinished =
            self.gates.iter_mut().filter(|(session, gate)| !gate.has_passed() && Some(**session) != from);
        unfinished.for_each(|(_, gate)| gate.owe(&names));
        let joined = self.gates.iter().filter(|(_, gate)| gate.is_joined());
        let joined: Vec<SessionId> = joined.map(|(session, _)| *session).collect();
        let frame = gate::news(records);
        for session in joined {
            if self.role_of(session).is_none() {
                self.refuse(session, Refusal::Removed);
                continue;
            }
            self.trust(session);
            if let Some(frame) = frame.as_ref().filter(|_| self.has_passed(session) && Some(session) != from)
            {
                self.send(session, frame.clone());
            }
        }
        self.shared.tell(News::Peers);
    }
}
