//! Commands through a running node: a socket in its data directory, which only its owner can use.

mod client;
mod protocol;
mod server;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub(crate) use client::{answers, ask};
pub(crate) use server::Socket;
#[cfg(unix)]
use unix as system;
#[cfg(windows)]
use windows as system;

/// The name of the socket in a data directory.
const NAME: &str = "rejoin.sock";
