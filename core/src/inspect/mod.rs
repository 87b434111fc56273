//! Reads of a replica's past and of its whole store: causality, row history, recordings, checks, backups and recovery.

mod causality;
pub mod history;
pub mod image;
mod moment;
pub mod pasts;
pub mod recording;
pub mod remains;
mod verify;

pub use moment::Moment;
