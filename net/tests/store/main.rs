//! The disk store behaves like the in-memory store, even when its disk fails.

mod backup;
mod checksums;
mod conformance;
mod crash;
mod damage;
mod disk;
mod faults;
mod files;
mod length;
mod packs;
mod random;
mod readers;
mod record;
mod script;
mod side;
mod upgrade;
mod wal;
