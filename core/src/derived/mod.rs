//! Data that follows from the rows and stays on this device. It is neither synced, nor in the root, nor in a backup.
//!
//! All of it changes in the same commit as the rows that it describes.

pub(crate) mod expiry;
pub mod feed;
pub mod index;
pub(crate) mod undo;
