//! Bulk sync: transfers a snapshot of the live entries when the log does not reach back to the peer.
//!
//! After `Offer` and `Accept`, the sides [`compare`] what the receiver has seen, and the [`sender`] sends the rest in [`chunks`].
//! A [`trailer`] of heads and log tail follows, then the end. The [`download`] stages all of it and ends in one commit.
//!
//! The sender holds no read snapshot. It first fixes the vector V (rule H2), then reads the live dots under V as the window allows.
//! The log tail since V explains every entry that died during the transfer. If the log no longer reaches back to V at the end,
//! the sender cancels and the receiver keeps its stage.

mod chunks;
mod compare;
mod download;
mod receiver;
mod sender;
mod trailer;

pub(super) use compare::{Begin, Comparison};
pub(crate) use download::Download;
pub(super) use receiver::SnapshotReceiver;
pub(super) use sender::{SnapshotSender, Upload};
