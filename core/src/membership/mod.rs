//! What the removal of a member does to the rows. [`crate::members`] decides who is a member, and
//! [`crate::state::writers`] explains which deltas a removal revokes.

mod admit;
mod repeat;
mod revocation;
mod rewrite;
