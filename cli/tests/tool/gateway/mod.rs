//! The HTTP gateway, as its clients use it.

mod access;
mod claims;
mod client;
mod data;
mod durable;
mod events;
mod limits;
mod routing;
mod stopping;
mod todo;
