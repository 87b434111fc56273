//! The steps of the protocol: methods of a session that combine its parts and send messages.
//!
//! Each file calls only those before it: [`send`], [`download`], [`upload`], [`push`], [`replay`], [`prove`], [`hello`].

mod download;
mod hello;
mod preview;
mod prove;
mod push;
mod replay;
mod send;
mod upload;
