//! The HTTP gateway, as its clients use it.

mod access;
mod client;
mod data;
mod durable;
mod events;
mod limits;
mod todo;
