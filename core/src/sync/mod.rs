//! Sync sessions: how two replicas reach the same data over one stream.
//!
//! The messages in order, in both directions at once (initiator I, responder R):
//!
//! 1. I sends `Hello` with its durable state. If R's state is equal, R answers `Root`: one round trip, 160 bytes in total.
//! 2. Otherwise R answers `Hello` and starts to send what I lacks. I does the same when the answer arrives. A wide vector travels
//!    as a sum, followed by `Rest` or `Vector`. Each side checks the peer's entry for its own id before it sends own deltas.
//! 3. The sender sends `Deltas` if its log reaches back to the receiver's vector, and a [`snapshot`] otherwise.
//!    [`pack`], [`deltas`] and [`hashed`] omit what the receiver already knows. [`table`] and [`frame`] encode the rest.
//!    Many deltas follow a preview, which the receiver answers when no other peer is sending the same ones.
//! 4. A side sends `Root` when it has sent everything and settled all it received, or `Settled` if an acknowledgement is due too.
//!    Equal claims prove that both are in sync. Two replicas that each changed a few rows exchange six messages.
//! 5. The stream stays open, and committed deltas follow at once. A new hello follows a snapshot commit or dropped data.
//!    As anti-entropy, a hello is also sent every half minute if the state has changed since both last agreed.
//!
//! Each layer uses only those before it: the wire format, [`snapshot`], [`session`] and [`context`], [`steps`], [`dispatch`].
//! This module knows no data type. It reads state that is not durable only to apply what arrives.

mod context;
pub(crate) mod deltas;
mod dispatch;
mod end;
pub(crate) mod frame;
pub(crate) mod hashed;
mod log;
pub(crate) mod message;
pub(crate) mod pack;
mod session;
mod snapshot;
mod steps;
pub(crate) mod table;

pub(crate) use context::Context;
pub(crate) use deltas::unpack_alone;
pub(crate) use dispatch::greets;
pub(crate) use end::End;
pub(crate) use session::Session;
pub(crate) use snapshot::Download;
