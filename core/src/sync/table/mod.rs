//! Tables: the deltas or entries of a message, stored by [column](mod@column).

pub(super) mod column;
mod deltas;
mod entries;
mod killed;
mod mentions;

pub(crate) use column::Table;
pub(crate) use deltas::{Row, WireDelta, WireDeps, WirePut};
pub(crate) use entries::BulkEntry;
pub(crate) use killed::Killed;
pub(crate) use mentions::Mentions;
