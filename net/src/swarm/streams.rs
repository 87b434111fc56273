//! Opens and accepts rejoin's streams on libp2p's connections.
//!
//! | protocol | carries |
//! |---|---|
//! | `/rejoin/sync/1` | the sync of one space, with a device of release 0.1.0 |
//! | `/rejoin/sync/2` | the same, and the frames of `driver/mesh.rs` |
//! | `/rejoin/shared/1` | Yamux, whose streams are those of `/rejoin/sync/2` |
//! | `/rejoin/full/1` | the notice that a node has no place for the peer |
//! | `/rejoin/call/1` | the requests and answers of `network/calls` |
//!
//! The number of a sync protocol is an [edition](crate::features). A connection negotiates downwards once, and keeps the result.
//!
//! Yamux breaks a connection at 512 streams, and QUIC stops at 256. So only the first spaces get a stream of the connection,
//! and further ones share a stream.

use std::collections::VecDeque;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use libp2p::core::muxing::StreamMuxerExt as _;
use libp2p::core::transport::PortUse;
use libp2p::core::{Endpoint, InboundUpgrade, OutboundUpgrade, UpgradeInfo};
use libp2p::swarm::handler::{ConnectionEvent, FullyNegotiatedInbound, FullyNegotiatedOutbound};
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm, NetworkBehaviour,
    NotifyHandler, StreamUpgradeError, SubstreamProtocol, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, StreamProtocol};
use tokio::sync::oneshot;

use super::muxer::{Muxer, Signs, Watcher, muxer};
use crate::features::EDITION;
use crate::network::{NOT_ACCEPTED, Stream};

/// The sync protocols come first, one for each edition, the newest first.
static PROTOCOLS: &[StreamProtocol] = &[
    // Tests offer the next edition.
    #[cfg(feature = "faults")]
    StreamProtocol::new("/rejoin/sync/3"),
    StreamProtocol::new("/rejoin/sync/2"),
    StreamProtocol::new("/rejoin/sync/1"),
    StreamProtocol::new("/rejoin/shared/1"),
    StreamProtocol::new("/rejoin/full/1"),
    #[cfg(not(target_family = "wasm"))]
    StreamProtocol::new("/rejoin/call/1"),
];
const SHARED: usize = EDITION as usize + cfg!(feature = "faults") as usize;
const FULL: usize = SHARED + 1;
const CALL: usize = SHARED + 2;

/// The place of an edition's sync protocol.
const fn sync(edition: u8) -> usize {
    SHARED - edition as usize
}

/// Sync streams that are opened on the connection itself, those of both sides together.
const DIRECT: usize = 200;
/// The same with a device of release 0.1.0, which cannot share a stream.
const RELEASED_DIRECT: usize = 480;
/// Sync streams in one shared stream, and the shared streams that a peer may open.
const PER_SHARED: usize = 400;
const MOST_SHARED: usize = 128;
/// The time for opening a stream. On a slow line, the answer waits behind other data. The heartbeat finds dead connections.
const OPEN_TIME: Duration = Duration::from_secs(60);

/// What a stream is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Sync,
    Notice,
    #[cfg(not(target_family = "wasm"))]
    Call,
}

/// A request for a stream.
#[derive(Debug)]
pub(super) struct Open {
    pub(super) purpose: Purpose,
    pub(super) answer: oneshot::Sender<Result<Stream, String>>,
}

/// Reports each stream that a peer opens. It drops none, however many arrive at once.
pub(super) struct Streams {
    events: VecDeque<ToSwarm<(PeerId, Purpose, Stream), Open>>,
    /// The edition of this node. Only tests change it.
    edition: u8,
    signs: Signs,
}

impl Streams {
    pub(super) const fn new(edition: u8, signs: Signs) -> Self {
        Self { events: VecDeque::new(), edition, signs }
    }

    pub(super) fn open(&mut self, peer_id: PeerId, connection: ConnectionId, event: Open) {
        self.events.push_back(ToSwarm::NotifyHandler {
            peer_id,
            handler: NotifyHandler::One(connection),
            event,
        });
    }

    fn handler(&self, peer: PeerId, id: ConnectionId) -> Handler {
        let watcher = Some(self.signs.watcher((peer, Some(id))));
        Handler { own_edition: self.edition, edition: self.edition, watcher, ..Handler::default() }
    }
}

impl NetworkBehaviour for Streams {
    type ConnectionHandler = Handler;
    type ToSwarm = (PeerId, Purpose, Stream);

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler(peer, id))
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        Ok(self.handler(peer, id))
    }

    fn on_swarm_event(&mut self, _: FromSwarm<'_>) {}

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        _: ConnectionId,
        (purpose, stream): (Purpose, Stream),
    ) {
        self.events.push_back(ToSwarm::GenerateEvent((peer, purpose, stream)));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, Open>> {
        self.events.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

/// Counts the streams that hold a clone of it.
type Count = Arc<()>;

/// The streams of one connection.
#[derive(Default)]
pub(super) struct Handler {
    own_edition: u8,
    /// The lower edition of both sides, once a sync stream is open.
    edition: u8,
    asked: VecDeque<Open>,
    accepted: VecDeque<(Purpose, Stream)>,
    direct: Count,
    /// Shared streams that this side opened, and that the peer opened. Only the opener starts streams in one.
    ours: Vec<(Muxer, Count)>,
    theirs: Vec<Muxer>,
    is_opening_shared: bool,
    /// QUIC shows its bytes only in streams. And only streams tell two connections of a peer apart.
    watcher: Option<Watcher>,
    /// Pages do not punch holes, so they close a connection only with its peer.
    #[cfg(not(target_family = "wasm"))]
    lifetime: super::lifetime::Lifetime,
}

type Event = ConnectionHandlerEvent<Protocols, Option<Open>, (Purpose, Stream)>;

impl Handler {
    fn request(protocols: &'static [StreamProtocol], open: Option<Open>) -> Event {
        Event::OutboundSubstreamRequest {
            protocol: SubstreamProtocol::new(Protocols(protocols), open).with_timeout(OPEN_TIME),
        }
    }

    /// Serves requests until one needs the connection.
    fn open_asked(&mut self, cx: &mut Context<'_>) -> Option<Event> {
        while let Some(open) = self.asked.pop_front() {
            if open.purpose == Purpose::Notice {
                return Some(Self::request(&PROTOCOLS[FULL..CALL], Some(open)));
            }
            #[cfg(not(target_family = "wasm"))]
            if open.purpose == Purpose::Call {
                return Some(Self::request(&PROTOCOLS[CALL..], Some(open)));
            }
            let is_released = self.edition == 1;
            if Arc::strong_count(&self.direct) <= if is_released { RELEASED_DIRECT } else { DIRECT } {
                return Some(Self::request(&PROTOCOLS[sync(self.edition)..SHARED], Some(open)));
            }
            if is_released {
                let why =
                    format!("that device syncs at most {RELEASED_DIRECT} spaces with this one: update it");
                let _ = open.answer.send(Err(why));
                continue;
            }
            let Some((shared, count)) =
                self.ours.iter_mut().find(|(_, count)| Arc::strong_count(count) <= PER_SHARED)
            else {
                self.asked.push_front(open);
                let is_first = !std::mem::replace(&mut self.is_opening_shared, true);
                return is_first.then(|| Self::request(&PROTOCOLS[SHARED..FULL], None));
            };
            let Poll::Ready(stream) = shared.poll_outbound_unpin(cx) else {
                self.asked.push_front(open);
                break;
            };
            let stream = stream.map(|stream| Stream::new(stream).of_edition(self.edition).counted(count));
            let _ = open.answer.send(stream.map_err(|error| error.to_string()));
        }
        None
    }

    /// Moves the bytes of the shared streams, and drops those that have ended.
    fn drive_shared(&mut self, cx: &mut Context<'_>) {
        self.ours.retain_mut(|(shared, _)| shared.poll_inbound_unpin(cx).is_pending());
        self.theirs.retain_mut(|shared| match shared.poll_inbound_unpin(cx) {
            Poll::Ready(Ok(stream)) => {
                self.accepted.push_back((Purpose::Sync, Stream::new(stream).of_edition(self.edition)));
                true
            }
            Poll::Ready(Err(_)) => false,
            Poll::Pending => true,
        });
    }

    fn stream(&mut self, stream: libp2p::Stream, protocol: &StreamProtocol) -> Stream {
        let stream = self.watcher.clone().expect("each connection has one").watch(stream);
        #[cfg(not(target_family = "wasm"))]
        let stream = self.lifetime.bind(stream);
        #[cfg(not(target_family = "wasm"))]
        if *protocol == PROTOCOLS[CALL] {
            return Stream::new(stream);
        }
        let edition = (1..=self.own_edition).find(|edition| *protocol == PROTOCOLS[sync(*edition)]);
        let edition = edition.unwrap_or(self.edition);
        self.edition = self.edition.min(edition);
        Stream::new(stream).of_edition(edition).counted(&self.direct)
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Open;
    type ToBehaviour = (Purpose, Stream);
    type InboundProtocol = Protocols;
    type OutboundProtocol = Protocols;
    type InboundOpenInfo = ();
    /// `None` asks for a shared stream.
    type OutboundOpenInfo = Option<Open>;

    fn listen_protocol(&self) -> SubstreamProtocol<Protocols> {
        let end = if self.own_edition == 1 { SHARED } else { PROTOCOLS.len() };
        SubstreamProtocol::new(Protocols(&PROTOCOLS[sync(self.own_edition)..end]), ())
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        if let Some(request) = self.open_asked(cx) {
            return Poll::Ready(request);
        }
        if self.accepted.is_empty() {
            self.drive_shared(cx);
        }
        self.accepted.pop_front().map_or(Poll::Pending, |stream| Poll::Ready(Event::NotifyBehaviour(stream)))
    }

    fn on_behaviour_event(&mut self, open: Open) {
        self.asked.push_back(open);
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, Protocols, Protocols, (), Option<Open>>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound {
                protocol: (stream, protocol),
                ..
            }) => {
                let stream = self.stream(stream, &protocol);
                #[cfg(not(target_family = "wasm"))]
                if protocol == PROTOCOLS[CALL] {
                    return self.accepted.push_back((Purpose::Call, stream));
                }
                if protocol == PROTOCOLS[FULL] {
                    self.accepted.push_back((Purpose::Notice, stream));
                } else if protocol != PROTOCOLS[SHARED] {
                    self.accepted.push_back((Purpose::Sync, stream));
                } else if self.theirs.len() < MOST_SHARED {
                    self.theirs.push(muxer(stream, Endpoint::Listener));
                }
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound {
                protocol: (stream, protocol),
                info,
            }) => {
                let stream = self.stream(stream, &protocol);
                match info {
                    // The caller may have stopped waiting.
                    Some(open) => drop(open.answer.send(Ok(stream))),
                    None => {
                        self.is_opening_shared = false;
                        self.ours.push((muxer(stream, Endpoint::Dialer), Count::default()));
                    }
                }
            }
            ConnectionEvent::DialUpgradeError(failure) => {
                let open = failure.info.or_else(|| {
                    self.is_opening_shared = false;
                    if matches!(failure.error, StreamUpgradeError::NegotiationFailed) {
                        self.edition = 1;
                    }
                    self.asked.pop_front()
                });
                if let Some(open) = open {
                    let _ = open.answer.send(Err(format!("{NOT_ACCEPTED}: {}", failure.error)));
                }
            }
            _ => {}
        }
    }
}

/// Protocols to negotiate, the preferred one first.
pub(super) struct Protocols(&'static [StreamProtocol]);

type Negotiated = (libp2p::Stream, StreamProtocol);

impl UpgradeInfo for Protocols {
    type Info = StreamProtocol;
    type InfoIter = std::iter::Cloned<std::slice::Iter<'static, StreamProtocol>>;

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.iter().cloned()
    }
}

impl InboundUpgrade<libp2p::Stream> for Protocols {
    type Output = Negotiated;
    type Error = !;
    type Future = Ready<Result<Negotiated, !>>;

    fn upgrade_inbound(self, stream: libp2p::Stream, protocol: StreamProtocol) -> Self::Future {
        ready(Ok((stream, protocol)))
    }
}

impl OutboundUpgrade<libp2p::Stream> for Protocols {
    type Output = Negotiated;
    type Error = !;
    type Future = Ready<Result<Negotiated, !>>;

    fn upgrade_outbound(self, stream: libp2p::Stream, protocol: StreamProtocol) -> Self::Future {
        ready(Ok((stream, protocol)))
    }
}
