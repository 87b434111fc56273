//! The task that owns libp2p's swarm. It takes commands, and passes the swarm's events to the parts that they concern.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use libp2p::core::ConnectedPoint;
use libp2p::core::transport::PortUse;
use libp2p::identity::Keypair;
#[cfg(not(target_family = "wasm"))]
use libp2p::mdns;
use libp2p::swarm::{ConnectionId, DialError, SwarmEvent};
use libp2p::{PeerId, Swarm, identify, ping, relay};
use litemap::LiteMap;
use tokio::sync::{mpsc, watch};
use tracing::debug;

use super::behaviour::{Behaviour, BehaviourEvent};
use super::circuits::Circuits;
use super::connections::{Connections, remote_address};
use super::dial::{self, Awaited, first_port, in_words};
use super::dialer::Dialer;
use super::door::Door;
use super::listeners::Listeners;
use super::muxer::Signs;
use super::places::Admission;
#[cfg(not(target_family = "wasm"))]
use super::quic::Quic;
#[cfg(not(target_family = "wasm"))]
use super::relays::{Identified, Relays, is_behind_router};
use super::streams::{Open, Purpose};
use super::topics::{self, Topics};
use super::transports::swarm;
use crate::host::{Instant, until};
use crate::network::address::{is_relayed, peer_of};
use crate::network::advice::PAUSED;
use crate::network::{
    Command, Connected, FullNode, Kept, NOT_CONNECTED, NetworkError, Routes, Settings, Stream, Watches,
};
use crate::wire::Patience;

/// When two peers find each other, the one with the larger id waits this long before it dials: one connection is enough.
#[cfg(not(target_family = "wasm"))]
const POLITE: Duration = Duration::from_secs(2);
/// How long a closing node goes on, to send what it has just published. libp2p does not report that a message has left.
const GOODBYE: Duration = Duration::from_millis(100);
/// Connections with one peer.
const PER_PEER: usize = 4;

/// What handles ask of the task.
pub(super) struct Orders {
    pub(super) opens: mpsc::Receiver<(PeerId, Open)>,
    pub(super) commands: mpsc::Receiver<Command>,
    #[cfg(not(target_family = "wasm"))]
    pub(super) server: Arc<crate::network::calls::Server>,
}

pub(super) struct Task {
    swarm: Swarm<Behaviour>,
    routes: Arc<Routes>,
    patience: Patience,
    topics: Topics,
    connections: Connections,
    #[cfg(not(target_family = "wasm"))]
    quic: Quic,
    door: Door,
    circuits: Circuits,
    /// See [`Settings::through`].
    uses_any_relay: bool,
    #[cfg(not(target_family = "wasm"))]
    relays: Relays,
    dialer: Dialer,
    listeners: Listeners,
    peers: watch::Sender<LiteMap<PeerId, Connected>>,
    kept: watch::Sender<Vec<Kept>>,
    dials: HashMap<ConnectionId, Awaited>,
    /// When the last message was published.
    published: Option<Instant>,
    paused: bool,
    /// Dropped last, so a caller that sees the channel close knows that the rest is gone.
    orders: Orders,
}

impl Task {
    pub(super) fn new(
        keys: Keypair,
        settings: &Settings,
        routes: Arc<Routes>,
        orders: Orders,
    ) -> Result<(Self, Watches), NetworkError> {
        let signs = Signs::default();
        let mut swarm = swarm(keys, settings, &signs)?;
        let (listeners, listening) = Listeners::new(&mut swarm, settings);
        let (door, capacity) = Door::new(settings);
        let (peers, kept) = (watch::Sender::default(), watch::Sender::default());
        #[cfg(not(target_family = "wasm"))]
        let relays = Relays::new(settings);
        let watches = Watches {
            peers: peers.subscribe(),
            listening,
            kept: kept.subscribe(),
            capacity,
            #[cfg(not(target_family = "wasm"))]
            relays: relays.used(),
            #[cfg(not(target_family = "wasm"))]
            refusals: relays.refusals(),
        };
        let task = Self {
            swarm,
            routes,
            patience: settings.faults().patience,
            topics: Topics::default(),
            connections: Connections::new(settings.heartbeat, signs),
            #[cfg(not(target_family = "wasm"))]
            quic: Quic::default(),
            door,
            circuits: Circuits::default(),
            uses_any_relay: settings.through,
            #[cfg(not(target_family = "wasm"))]
            relays,
            dialer: Dialer::default(),
            listeners,
            peers,
            kept,
            dials: HashMap::new(),
            published: None,
            paused: false,
            orders,
        };
        Ok((task, watches))
    }

    pub(super) fn local(&self) -> PeerId {
        *self.swarm.local_peer_id()
    }

    pub(super) async fn run(mut self) {
        loop {
            let due = self.dialer.due(|peer| self.connections.has(peer)).filter(|_| !self.paused);
            let tick = (self.connections.len() > 0 || self.door.needs_ticks())
                .then(|| self.connections.next_check());
            #[cfg(not(target_family = "wasm"))]
            let tick = tick.into_iter().chain(self.listeners.sockets.due()).min();
            tokio::select! {
                command = self.orders.commands.recv() => match command {
                    Some(Command::Close { answer }) => {
                        self.send_last().await;
                        #[cfg(not(target_family = "wasm"))]
                        self.quic.close(&mut self.swarm).await;
                        drop(self);
                        let _ = answer.send(());
                        return;
                    }
                    Some(command) => self.carry_out(command),
                    None => return,
                },
                Some((peer, open)) = self.orders.opens.recv() => self.open(peer, open),
                event = self.swarm.select_next_some() => self.on_event(event),
                (full, retry) = self.door.refusal() => self.on_refusal(full, retry),
                () = self.routes.changed.notified() => {
                    self.topics.follow(&mut self.swarm.behaviour_mut().gossip, &self.routes);
                }
                () = until(due) => self.dial_due(),
                () = until(tick) => self.tick(),
            }
        }
    }

    async fn send_last(&mut self) {
        let Some(until) = self.published.map(|published| published + GOODBYE) else { return };
        while Instant::now() < until {
            let _ = crate::host::timeout(until - Instant::now(), self.swarm.select_next_some()).await;
        }
    }

    fn tick(&mut self) {
        for (peer, connection) in self.connections.check() {
            // With several connections, the progress may be on another one. In a page, another module sees the progress.
            #[cfg(not(target_family = "wasm"))]
            if self.routes.slow.is_congested(&peer) && self.connections.ids(&peer).len() == 1 {
                continue;
            }
            debug!(%peer, "nothing came for too long: closing the connection");
            self.close(peer, connection);
        }
        #[cfg(not(target_family = "wasm"))]
        for (peer, connection) in self.quic.take_dead() {
            // The heartbeat judges a peer's last connection.
            if self.connections.ids(&peer).len() > 1 {
                debug!(%peer, "only another connection answers: closing this one");
                self.close(peer, connection);
            }
        }
        self.door.tick(&mut self.swarm);
        #[cfg(not(target_family = "wasm"))]
        self.listeners.sockets.reopen(|address| self.swarm.listen_on(address.clone()).ok());
        #[cfg(not(target_family = "wasm"))]
        for listener in self.relays.take_overdue() {
            self.swarm.remove_listener(listener);
        }
        self.reserve();
    }

    fn carry_out(&mut self, command: Command) {
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        match command {
            Command::Listen { address, answer } => self.listeners.listen(&mut self.swarm, address, answer),
            Command::Dial { address, answer } => {
                self.dial(Awaited { port: first_port(&address), address, answer })
            }
            Command::Keep { address } => {
                self.dialer.keep(address);
                self.update_kept();
            }
            Command::Release { address } => {
                self.dialer.release(&address);
                self.update_kept();
            }
            Command::Know { peer } => self.door.note_holder(peer),
            Command::Linger => self.published = Some(Instant::now()),
            Command::Publish { space, frame } => {
                if topics::publish(gossip, &space, frame) {
                    self.published = Some(Instant::now());
                }
            }
            Command::Judge { message, from, verdict } => topics::judge(gossip, &message, &from, verdict),
            Command::Pause { paused, answer } => {
                self.pause(paused);
                let _ = answer.send(Ok(()));
            }
            Command::Close { .. } => unreachable!("ends the task"),
        }
    }

    fn open(&mut self, peer: PeerId, open: Open) {
        match self.connections.ids(&peer).first() {
            Some(oldest) => self.swarm.behaviour_mut().streams.open(peer, *oldest, open),
            None => drop(open.answer.send(Err(NOT_CONNECTED.into()))),
        }
    }

    fn pause(&mut self, paused: bool) {
        self.paused = paused;
        self.swarm.behaviour_mut().sources.is_paused = paused;
        if !paused {
            self.dialer.hurry();
            return;
        }
        let peers: Vec<PeerId> = self.swarm.connected_peers().copied().collect();
        for peer in peers {
            // An error means that the peer is gone already.
            let _ = self.swarm.disconnect_peer_id(peer);
        }
    }

    fn dial(&mut self, Awaited { address, port, answer }: Awaited) {
        if self.paused {
            let _ = answer.send(Err(NetworkError::Dial { address, error: PAUSED.into() }));
            return;
        }
        // Otherwise each call would add a connection. The address of a relay can lead to several peers.
        let there = match peer_of(&address) {
            Some(peer) => Some(peer).filter(|peer| self.connections.has(peer)),
            None => self.connections.dialled(&address),
        };
        if let Some(peer) = there {
            let _ = answer.send(Ok(peer));
            return;
        }
        let options = dial::options(&address, port);
        let connection = options.connection_id();
        match self.swarm.dial(options) {
            Ok(()) => drop(self.dials.insert(connection, Awaited { address, port, answer })),
            Err(error) => drop(answer.send(Err(NetworkError::Dial { address, error: in_words(&error) }))),
        }
    }

    fn dial_due(&mut self) {
        #[cfg(not(target_family = "wasm"))]
        self.dialer.rotate(|peer| self.connections.has(peer));
        for address in self.dialer.take_due(|peer| self.connections.has(peer)) {
            let options = dial::options(&address, first_port(&address));
            let connection = options.connection_id();
            match self.swarm.dial(options) {
                Ok(()) => self.dialer.on_dialling(&address, connection),
                Err(error) => {
                    debug!(%address, %error, "not dialled");
                    self.dialer.on_refused(&address, &error, &in_words(&error));
                }
            }
        }
        self.update_kept();
    }

    fn on_dial_failure(&mut self, connection: ConnectionId, error: &DialError) {
        debug!(%error, "dial failed");
        self.dialer.on_failure(connection, error, &in_words(error));
        self.update_kept();
        match self.dials.remove(&connection) {
            Some(dial) if dial.may_have_crossed(error) => self.dial(Awaited { port: PortUse::New, ..dial }),
            Some(Awaited { address, answer, .. }) => {
                let _ = answer.send(Err(NetworkError::Dial { address, error: in_words(error) }));
            }
            None => {}
        }
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::NewListenAddr { listener_id, address } => match self.circuits.of(listener_id) {
                Some(circuit) => {
                    #[cfg(not(target_family = "wasm"))]
                    self.relays.on_granted(listener_id, circuit, &self.dialer);
                    self.listeners.on_reserved(&self.swarm, circuit, address);
                }
                None => self.listeners.on_address(&mut self.swarm, listener_id, address),
            },
            SwarmEvent::ExternalAddrConfirmed { address } => {
                self.listeners.on_confirmed(&mut self.swarm, &address)
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                self.listeners.on_expired(&mut self.swarm, &[address])
            }
            #[cfg(not(target_family = "wasm"))]
            SwarmEvent::ListenerError { listener_id, error } => {
                debug!(error = dial::innermost(&error), "a listener reports an error");
                if self.listeners.sockets.on_error(listener_id) {
                    self.swarm.remove_listener(listener_id);
                }
            }
            SwarmEvent::ListenerClosed { listener_id, addresses, reason } => {
                if let Some(circuit) = self.circuits.ended(listener_id) {
                    #[cfg(not(target_family = "wasm"))]
                    self.relays.on_ended(listener_id, &circuit, &reason, &self.dialer);
                    self.listeners.on_unreserved(&self.swarm, circuit);
                }
                self.listeners.on_expired(&mut self.swarm, &addresses);
                self.listeners.on_closed(listener_id, reason);
            }
            SwarmEvent::ConnectionEstablished {
                peer_id, connection_id, endpoint, established_in, ..
            } => {
                #[cfg(not(target_family = "wasm"))]
                self.make_room(peer_id, established_in);
                let _ = established_in;
                self.on_connected(peer_id, connection_id, &endpoint);
            }
            SwarmEvent::ConnectionClosed { peer_id, connection_id, cause, .. } => {
                debug!(peer = %peer_id, ?cause, "connection lost");
                self.door.on_closed(connection_id);
                self.forget(peer_id, connection_id);
            }
            SwarmEvent::OutgoingConnectionError { connection_id, error, .. } => {
                self.on_dial_failure(connection_id, &error);
            }
            SwarmEvent::Behaviour(event) => self.on_protocol(event),
            _ => {}
        }
    }

    fn on_protocol(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Streams((peer, purpose, stream)) => self.on_stream(peer, purpose, stream),
            BehaviourEvent::Gossip(event) => {
                self.topics.receive(&mut self.swarm.behaviour_mut().gossip, &self.routes, event);
            }
            #[cfg(not(target_family = "wasm"))]
            BehaviourEvent::Mdns(event) => self.on_mdns(event),
            BehaviourEvent::Identify(identify::Event::Received { peer_id, connection_id, info }) => {
                self.reach_through(peer_id, connection_id, &info);
            }
            BehaviourEvent::Ping(ping) => match ping.result {
                Ok(round_trip) => self.on_answer(ping.peer, ping.connection, round_trip),
                Err(ping::Failure::Unsupported) => {
                    debug!(peer = %ping.peer, "the peer does not answer pings: closing the connection");
                    self.swarm.close_connection(ping.connection);
                }
                Err(error) => debug!(peer = %ping.peer, %error, "no answer"),
            },
            _ => {}
        }
    }

    fn on_stream(&mut self, peer: PeerId, purpose: Purpose, stream: Stream) {
        match (self.connections.of(&peer), purpose) {
            (None, _) => self.door.hold(&peer, stream),
            (Some(_), Purpose::Sync) => self.routes.welcome(peer, stream, self.patience),
            (Some(connected), Purpose::Notice) if connected.we_dialled => self.door.read_notice(peer, stream),
            (Some(_), Purpose::Notice) => {}
            #[cfg(not(target_family = "wasm"))]
            (Some(_), Purpose::Call) => self.orders.server.welcome(peer, stream),
        }
    }

    /// A node that was dialled has no place for this one.
    fn on_refusal(&mut self, full: FullNode, retry: Duration) {
        for connection in self.connections.ids(&full.peer) {
            self.close(full.peer, connection);
        }
        self.dialer.on_full(&full.peer, &full.to_string(), retry);
        self.update_kept();
    }

    /// Asks a peer for a relay reservation, if it offers them and this node wants one there.
    fn reach_through(&mut self, peer: PeerId, connection: ConnectionId, info: &identify::Info) {
        // A relay that is itself reached through a relay cannot be used.
        let Some(connected) = self.connections.of(&peer).filter(|it| !is_relayed(&it.address)) else {
            return;
        };
        if self.uses_any_relay && info.protocols.contains(&relay::HOP_PROTOCOL_NAME) {
            self.circuits.offer(peer, &connected.address, false);
        }
        #[cfg(not(target_family = "wasm"))]
        {
            let dialled = self.swarm.behaviour_mut().punch.observe(connection, &info.observed_addr);
            let sees_router = is_behind_router(&info.observed_addr, self.swarm.listeners());
            self.relays.consider(
                Identified { peer, info, dialled, sees_router },
                &self.dialer,
                &mut self.circuits,
            );
        }
        let _ = connection;
        self.reserve();
    }

    fn reserve(&mut self) {
        self.circuits.ask(|relay| self.connections.has(relay), |circuit| self.swarm.listen_on(circuit).ok());
    }

    /// A direct connection that answers a ping works in both directions, so the relay is no longer needed.
    fn on_answer(&mut self, peer: PeerId, connection: ConnectionId, round_trip: Duration) {
        self.connections.answered(&peer, connection);
        #[cfg(not(target_family = "wasm"))]
        self.quic.on_answer(peer, connection, self.connections.ids(&peer), round_trip);
        let _ = round_trip;
        for relayed in self.connections.replaced_by(&peer, connection) {
            self.close(peer, relayed);
        }
    }

    fn on_connected(&mut self, peer: PeerId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        self.dialer.on_connected(connection, peer);
        let asked = self.dials.remove(&connection);
        let (address, we_dialled) = (remote_address(endpoint), endpoint.is_dialer());
        // The peer can ask for a punched dial, so that gives it no place.
        #[cfg(not(target_family = "wasm"))]
        let we_dialled = we_dialled && !self.swarm.behaviour_mut().punch.take(connection);
        #[cfg(not(target_family = "wasm"))]
        self.relays.note(&address);
        // A caller that dials by hand opens the first stream itself.
        let connected = Connected {
            address,
            dialled: we_dialled && asked.is_none(),
            we_dialled,
            inner: false,
            sleeps: false,
        };
        if self.is_spare(&peer, &connected) {
            self.swarm.close_connection(connection);
        } else if we_dialled || self.connections.has(&peer) || self.admit(peer, connection) {
            self.door.on_welcome(&peer);
            #[cfg(not(target_family = "wasm"))]
            {
                self.quic.probe(&mut self.swarm, peer, self.connections.ids(&peer));
                self.quic.add(connection, &connected.address);
            }
            self.connections.add(peer, connection, connected);
            self.show(peer);
        }
        if let Some(Awaited { answer, .. }) = asked {
            let _ = answer.send(Ok(peer));
        }
    }

    /// A program that starts often can leave dead connections faster than their probes fail.
    /// A live one would have answered during the handshake of the new one.
    #[cfg(not(target_family = "wasm"))]
    fn make_room(&mut self, peer: PeerId, handshake: Duration) {
        let all = self.connections.ids(&peer);
        if all.len() >= PER_PEER
            && let Some(silent) = all.into_iter().find(|id| self.quic.is_silent(peer, *id, handshake))
        {
            self.close(peer, silent);
        }
    }

    /// Whether a new connection adds nothing. A ticket has several addresses of one node, and all are dialled at once.
    fn is_spare(&self, peer: &PeerId, new: &Connected) -> bool {
        let Some(oldest) = self.connections.of(peer) else { return false };
        (new.dialled && oldest.dialled && !is_relayed(&oldest.address))
            || self.connections.ids(peer).len() >= PER_PEER
            || (!new.we_dialled && !self.door.has_spare_room(self.connections.len()))
    }

    fn admit(&mut self, peer: PeerId, connection: ConnectionId) -> bool {
        match self.door.admit(peer, self.routes.spaces()) {
            Admission::Free => {}
            Admission::Replaces(other) => {
                for connection in self.connections.ids(&other) {
                    self.door.turn_away(&mut self.swarm, other, connection);
                    self.forget(other, connection);
                }
            }
            Admission::Refused => {
                self.door.turn_away(&mut self.swarm, peer, connection);
                return false;
            }
        }
        true
    }

    /// Forgets the connection at once, because closing can take long on a dead line.
    fn close(&mut self, peer: PeerId, connection: ConnectionId) {
        self.swarm.close_connection(connection);
        self.forget(peer, connection);
    }

    /// Stops using a connection.
    fn forget(&mut self, peer: PeerId, connection: ConnectionId) {
        #[cfg(not(target_family = "wasm"))]
        self.quic.remove(peer, connection);
        if self.connections.remove(&peer, connection) {
            if !self.connections.has(&peer) {
                self.dialer.on_lost(&peer);
                self.door.on_gone(&peer);
            }
            self.show(peer);
        }
    }

    /// Tells replicas whether and where a peer is connected.
    fn show(&mut self, peer: PeerId) {
        self.routes.show(&self.peers, peer, self.connections.of(&peer).cloned());
        self.update_kept();
    }

    /// Call this after each change of the dialer or of the connected peers.
    fn update_kept(&mut self) {
        self.dialer.take_turns(|peer| self.connections.has(peer));
        let now = self.dialer.kept(|peer| self.connections.has(peer));
        self.kept.send_if_modified(|kept| std::mem::replace(kept, now) != *kept);
    }

    #[cfg(not(target_family = "wasm"))]
    fn on_mdns(&mut self, event: mdns::Event) {
        match event {
            mdns::Event::Discovered(found) => {
                for (peer, address) in found {
                    let wait = if peer < self.local() { POLITE } else { Duration::ZERO };
                    self.dialer.find(address, wait, |peer| self.connections.has(peer));
                }
            }
            mdns::Event::Expired(gone) => gone.iter().for_each(|(_, address)| self.dialer.lose(address)),
        }
    }
}
