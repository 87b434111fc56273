//! The parts of an engine besides its space and its sessions.

pub(super) mod early;
pub(super) mod expiring;
pub(super) mod flight;
pub(super) mod presence;
pub(super) mod turns;
