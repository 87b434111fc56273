//! The transports: TCP, QUIC, WebSocket and relayed circuits. A page has WebSocket, and WebRTC as an experiment.
//!
//! QUIC has its own encryption and multiplexing. The others use Noise and Yamux. WebSocket over TLS does too, because a
//! certificate identifies a host and not a node.

use std::time::Duration;

use libp2p::core::ConnectedPoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::{PeerId, Swarm, SwarmBuilder, Transport, noise, relay};

use super::behaviour::{Behaviour, Failure, behaviour};
use super::muxer::{Signs, Watcher};
#[cfg(target_family = "wasm")]
use super::prompt::Prompt;
#[cfg(feature = "webrtc")]
use super::small_frames::SmallFrames;
use crate::network::{NetworkError, Settings};

/// How long a connection without streams stays open, as between two nodes that share no space.
const IDLE_TIME: Duration = Duration::from_secs(120);
/// The limit for a dial with all its handshakes, which take up to eight round trips.
const DIAL_TIME: Duration = Duration::from_secs(10);

pub(super) fn swarm(
    keys: Keypair,
    settings: &Settings,
    signs: &Signs,
) -> Result<Swarm<Behaviour>, NetworkError> {
    let setup = |error: &dyn std::fmt::Display| NetworkError::Setup(error.to_string());
    let (circuits, through) = relay::client::new(keys.public().to_peer_id());
    let builder = SwarmBuilder::with_existing_identity(keys);
    #[cfg(not(target_family = "wasm"))]
    let builder = builder.with_tokio();
    #[cfg(target_family = "wasm")]
    let builder = builder.with_wasm_bindgen();
    let swarm = builder
        .with_other_transport(|keys| with_circuits(circuits, transport(keys, settings, signs)?, keys, signs))
        .map_err(|error| setup(&error))?
        .with_behaviour(|keys| behaviour(keys, through, settings, signs))
        .map_err(|error| setup(&error))?
        .with_swarm_config(|config| config.with_idle_connection_timeout(IDLE_TIME))
        .with_connection_timeout(DIAL_TIME)
        .build();
    Ok(swarm)
}

type Boxed = libp2p::core::transport::Boxed<(PeerId, StreamMuxerBox)>;

/// Returns the multiplexer upgrade of a connection.
fn sharing(signs: &Signs) -> impl Fn(&PeerId, &ConnectedPoint) -> Watcher + Clone + Send + 'static {
    let signs = signs.clone();
    move |peer, _| signs.watcher((*peer, None))
}

/// Adds relayed circuits to a transport.
fn with_circuits(
    circuits: relay::client::Transport,
    others: Boxed,
    keys: &Keypair,
    signs: &Signs,
) -> Result<Boxed, Failure> {
    let secured = circuits.upgrade(Version::V1Lazy).authenticate(noise::Config::new(keys)?);
    let shared = secured.multiplex_ext(sharing(signs));
    let all = shared.map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer))).or_transport(others);
    Ok(all.map(|either, _| either.into_inner()).boxed())
}

/// The transport of a page. Its connections close without waiting for the peer.
#[cfg(target_family = "wasm")]
fn transport(keys: &Keypair, _: &Settings, signs: &Signs) -> Result<Boxed, Failure> {
    let sockets = libp2p::websocket_websys::Transport::default();
    let secured = sockets.upgrade(Version::V1Lazy).authenticate(noise::Config::new(keys)?);
    let shared = secured.multiplex_ext(sharing(signs));
    let prompt =
        shared.map(|(peer, muxer), _| (peer, StreamMuxerBox::new(Prompt(StreamMuxerBox::new(muxer)))));
    #[cfg(feature = "webrtc")]
    let prompt = webrtc(keys).or_transport(prompt).map(|either, _| either.into_inner());
    Ok(prompt.boxed())
}

#[cfg(all(feature = "webrtc", target_family = "wasm"))]
fn webrtc(keys: &Keypair) -> Boxed {
    let webrtc = libp2p_webrtc_websys::Transport::new(libp2p_webrtc_websys::Config::new(keys));
    let webrtc = webrtc.map(|(peer, muxer), at| {
        (peer, StreamMuxerBox::new(SmallFrames::new(StreamMuxerBox::new(muxer), at.is_listener())))
    });
    webrtc.boxed()
}

/// The WebRTC transport. Its addresses contain the hash of its certificate, so the certificate is stored.
#[cfg(all(feature = "webrtc", not(target_family = "wasm")))]
fn webrtc(keys: &Keypair, settings: &Settings) -> Result<Boxed, Failure> {
    use libp2p_webrtc::tokio::{Certificate, Transport as WebRtc};

    // QUIC and WebRTC bring different crypto providers, and rustls panics if it must choose. An error means that one is
    // already installed, which is fine.
    #[expect(deprecated, reason = "libp2p-websocket uses ring too")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let fresh = || Certificate::generate(&mut rand::rng());
    let certificate = match &settings.webrtc {
        None => fresh()?,
        Some(path) if path.exists() => Certificate::from_pem(&std::fs::read_to_string(path)?)?,
        Some(path) => {
            let certificate = fresh()?;
            crate::keys::create(path, |_| certificate.serialize_pem().into_bytes())?;
            certificate
        }
    };
    let webrtc = WebRtc::new(keys.clone(), certificate).map(|(peer, muxer), at| {
        (peer, StreamMuxerBox::new(SmallFrames::new(StreamMuxerBox::new(muxer), at.is_listener())))
    });
    Ok(webrtc.boxed())
}

/// WebSocket is set up apart from the others: it must see the host name before DNS resolves it, to check the
/// certificate.
#[cfg(not(target_family = "wasm"))]
fn transport(keys: &Keypair, settings: &Settings, signs: &Signs) -> Result<Boxed, Failure> {
    use libp2p::{quic, websocket};

    use super::names::Names;
    use super::pump::Pumped;
    use super::tcp::tcp;

    let secure = || noise::Config::new(keys);
    let plain = tcp().upgrade(Version::V1Lazy).authenticate(secure()?).multiplex_ext(sharing(signs));
    let quic = quic::tokio::Transport::new(quic_config(keys, settings.heartbeat));
    let named = Names::new(
        plain
            .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(Pumped::new(muxer))))
            .or_transport(quic.map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer))))
            .map(|either, _| either.into_inner()),
    );
    let sockets = websocket::Config::new(Names::new(tcp()));
    let sockets = super::certificate::WebSocket::new(sockets, settings.certificate.clone());
    let sockets = sockets.upgrade(Version::V1Lazy).authenticate(secure()?).multiplex_ext(sharing(signs));
    let all = sockets
        .map(|(peer, muxer), _| (peer, StreamMuxerBox::new(Pumped::new(muxer))))
        .or_transport(named)
        .map(|either, _| either.into_inner());
    #[cfg(feature = "webrtc")]
    let all = webrtc(keys, settings)?.or_transport(all).map(|either, _| either.into_inner());
    Ok(all.boxed())
}

/// QUIC's own timers must not end a connection before the heartbeat or the limit for dials does.
#[cfg(not(target_family = "wasm"))]
fn quic_config(keys: &Keypair, heartbeat: Duration) -> libp2p::quic::Config {
    let mut config = libp2p::quic::Config::new(keys);
    let idle = heartbeat.saturating_mul(8).max(Duration::from_secs(30));
    config.max_idle_timeout = u32::try_from(idle.as_millis()).unwrap_or(u32::MAX);
    config.handshake_timeout = DIAL_TIME;
    config
}

#[cfg(all(test, not(target_family = "wasm")))]
mod tests {
    use super::*;

    /// Regression: QUIC kept its default of ten seconds.
    #[test]
    fn quic_waits_longer_than_the_heartbeat_does() {
        let keys = Keypair::generate_ed25519();
        for heartbeat in [1, 3, 60, 3600].map(Duration::from_secs) {
            let idle = Duration::from_millis(quic_config(&keys, heartbeat).max_idle_timeout.into());
            assert!(idle > 6 * heartbeat && idle > DIAL_TIME, "{idle:?} for a heartbeat of {heartbeat:?}");
        }
    }
}
