//! Reads the first frame of a stream that a peer has opened, and passes the stream on.

use std::pin::pin;
use std::sync::Arc;

use tracing::debug;

use super::hint::{self, Hint};
#[cfg(not(target_family = "wasm"))]
use super::roll_call;
use super::routes::{Arrival, Place, Routes};
use super::stream::Stream;
use crate::PeerId;
use crate::host::spawn;
use crate::wire::{self, Patience};

/// Longest greeting. A hello has some 160 bytes, and any stranger may send one.
const GREETING_BYTES: usize = 4096;

impl Routes {
    /// Takes a stream that a peer opened. A slow greeting holds up no other stream.
    pub(crate) fn welcome(self: &Arc<Self>, peer: PeerId, stream: Stream, patience: Patience) {
        if let Some(place) = self.place(peer) {
            let routes = Arc::clone(self);
            spawn(async move { routes.greet(peer, stream, place, patience).await });
        }
    }

    /// Reads the greeting of a stream, and passes the stream on. Closes it without an answer if the space is not here.
    async fn greet(&self, peer: PeerId, mut stream: Stream, place: Place, patience: Patience) {
        let greeting =
            self.slow.wait(&peer, patience.greeting, pin!(read_greeting(&mut stream, patience))).await;
        let Some((hint, first)) = greeting.flatten() else { return };
        #[cfg(not(target_family = "wasm"))]
        if first == roll_call::CALL {
            let outcome = roll_call::answer(self, peer, stream, patience.frame).await;
            return debug!(%peer, ?outcome, "a roll call was answered");
        }
        let space = self.greeted(hint, &first).await;
        let Some((space, replica)) = space.and_then(|space| Some((space, self.of(&space)?))) else {
            return debug!(%peer, "a greeting for a space that is not here");
        };
        self.introduce(&space, peer);
        // The place is held until the replica has room for the stream. A replica that has ended drops it.
        let _ = replica.send(Arrival::Stream { peer, stream, first }).await;
        drop(place);
    }
}

/// Reads the first frame of a stream, and the frames that may come before it.
async fn read_greeting(stream: &mut Stream, patience: Patience) -> Option<(Option<Hint>, Vec<u8>)> {
    let mut found = None;
    loop {
        let frame = wire::read(stream, GREETING_BYTES, patience.greeting).await.ok()??;
        match hint::in_frame(&frame) {
            hint @ Some(_) if found.is_none() => found = hint,
            _ if wire::take_edition(&frame, &mut stream.edition) => {}
            _ if frame == wire::JOINING => stream.is_opener_joining = true,
            _ => return Some((found, frame)),
        }
    }
}
