//! libp2p: connections, discovery, admission, and dialling again.
//!
//! One task (`task.rs`) owns libp2p's swarm. All other code holds a [`Network`].

mod awake;
mod behaviour;
#[cfg(not(target_family = "wasm"))]
mod certificate;
mod circuits;
mod connections;
mod dial;
mod dialer;
mod door;
#[cfg(not(target_family = "wasm"))]
mod lifetime;
mod listeners;
mod muxer;
#[cfg(not(target_family = "wasm"))]
mod names;
mod notice;
mod opener;
mod places;
#[cfg(target_family = "wasm")]
mod prompt;
#[cfg(not(target_family = "wasm"))]
mod pump;
#[cfg(not(target_family = "wasm"))]
mod punch;
#[cfg(not(target_family = "wasm"))]
mod quic;
#[cfg(not(target_family = "wasm"))]
mod relays;
#[cfg(feature = "webrtc")]
mod small_frames;
#[cfg(not(target_family = "wasm"))]
mod sockets;
mod sources;
mod streams;
mod task;
#[cfg(not(target_family = "wasm"))]
mod tcp;
mod topics;
mod transports;

use std::sync::Arc;

use libp2p::identity::Keypair;
use tokio::sync::mpsc;

use crate::host::spawn;
use crate::network::{COMMANDS, Network, NetworkError, Routes, Settings};
#[cfg(not(target_family = "wasm"))]
pub use certificate::{Certificate, CertificateError};
use task::{Orders, Task};

impl Network {
    /// Joins the network: listens, and begins to dial. Runs on the runtime of the caller.
    pub async fn join(keys: Keypair, settings: Settings) -> Result<Self, NetworkError> {
        let network = Self::start(keys, &settings)?;
        for address in settings.listen {
            network.listen(address).await?;
        }
        // A dial uses the listening port only once it is open. Hole punching needs the router's mapping of that port.
        let kept = settings.peers.into_iter();
        #[cfg(not(target_family = "wasm"))]
        let kept = kept.chain(settings.relays);
        kept.for_each(|address| network.keep(address));
        Ok(network)
    }

    /// Spawns the swarm. Not async on purpose: the crate that awaits an async function compiles its body, so every app
    /// would compile libp2p's generic code again.
    fn start(keys: Keypair, settings: &Settings) -> Result<Self, NetworkError> {
        let routes = Arc::new(Routes::default());
        let ((commands, asked), (requests, opens)) = (mpsc::channel(COMMANDS), mpsc::channel(COMMANDS));
        #[cfg(not(target_family = "wasm"))]
        let calls = opener::calls(requests.clone());
        let opener = opener::new(requests);
        let orders = Orders {
            opens,
            commands: asked,
            #[cfg(not(target_family = "wasm"))]
            server: calls.server.clone(),
        };
        let (task, watches) = Task::new(keys, settings, routes.clone(), orders)?;
        let local = task.local();
        spawn(task.run());
        Ok(Self {
            local,
            commands,
            opener,
            routes,
            faults: settings.faults(),
            watches,
            #[cfg(not(target_family = "wasm"))]
            calls,
            #[cfg(not(target_family = "wasm"))]
            announced: settings.announce.as_slice().into(),
        })
    }
}
