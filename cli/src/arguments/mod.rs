//! The arguments of the command, their help, and the settings from the environment.

mod access;
mod agreement;
mod command;
mod environment;
mod examples;
mod files;
mod fleet;
mod global;
pub(crate) mod help;
mod history;
mod objects;
pub(crate) mod table;
pub(crate) mod text;
mod values;

pub(crate) use access::{Access, Http, NewAccess};
pub(crate) use agreement::{Agree, Claim, ClaimAction, Fenced, Holder};
pub(crate) use command::{Command, Serve};
pub(crate) use environment::{default_directory, fleet_timing, tuned};
pub(crate) use files::{Backup, Batch, Import, Merge, Restore};
pub(crate) use fleet::Fleet;
pub(crate) use global::{Arguments, Receipt, RequestArguments};
pub(crate) use history::{Adopt, Feed, Revoke};
pub(crate) use objects::{Bounded, Counter, Doc, Explain, List, Log, Map, Query, Queue, Register, Set};
pub(crate) use values::{When, kind, peer_id};
