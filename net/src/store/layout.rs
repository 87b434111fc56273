//! Where the engine's tables lie in a file. docs/format.md describes both layouts.

use redb::{ReadableTable, TableDefinition, TableHandle};
use rejoin_core::store::{StoreError, Table};

use super::error::guard;
use super::pack::Room;

pub(super) type Bytes = &'static [u8];
pub(super) type Definition = TableDefinition<'static, Bytes, Bytes>;

/// The newest file format that this build reads, and the one that it writes.
pub const FILE_FORMAT: u32 = 6;

/// The table of the host.
pub(super) const HOST: Definition = TableDefinition::new("host");
/// The table of this module: the number of transactions, and the number of entries in each packed table.
pub(super) const STORE: Definition = TableDefinition::new("store");
/// The key of the transaction count in that table.
pub(super) const COUNT: &[u8] = b"count";
/// The key of the salt in that table. It is there while the [write-ahead log](super::wal) may hold commits.
pub(super) const SALT: &[u8] = b"wal";
/// The table in which every release looks for the format, before it reads anything else.
pub(super) const META: Definition = TableDefinition::new("meta");
/// The key of the format in that table, and in the engine's own.
pub(super) const FORMAT_KEY: &[u8] = b"format";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// File formats 1 to 5: each entry of the engine is an entry of redb.
    Plain,
    /// File format 6: the tables with an entry for each row hold [packs](super::pack).
    Packed,
}

impl Layout {
    /// The room for each pack of a table, if the table is packed.
    pub(super) const fn packs(self, table: Table) -> Option<Room> {
        match (self, table) {
            // Changing one entry rewrites its pack.
            (Self::Packed, Table::Rows | Table::Dots) => Some(Room::pages(1)),
            // The stage is written and read in order. Larger packs need fewer system calls.
            (Self::Packed, Table::Stage) => Some(Room::pages(8)),
            _ => None,
        }
    }

    pub(super) const fn definition(self, table: Table) -> Definition {
        TableDefinition::new(match (self, table) {
            (Self::Packed, Table::Meta) => "engine",
            (Self::Packed, Table::Rows) => "packed_rows",
            (Self::Packed, Table::Dots) => "packed_dots",
            (Self::Packed, Table::Stage) => "packed_stage",
            (Self::Plain, Table::Meta) => "meta",
            (Self::Plain, Table::Rows) => "rows",
            (Self::Plain, Table::Dots) => "dots",
            (Self::Plain, Table::Stage) => "stage",
            (_, Table::Replicas) => "replicas",
            (_, Table::Log) => "log",
            (_, Table::Forks) => "forks",
            (_, Table::Tree) => "tree",
            (_, Table::Feed) => "feed",
            (_, Table::Undo) => "undo",
            (_, Table::Index) => "index",
        })
    }
}

/// Returns the key in [`STORE`] for the number of entries in a packed table.
pub(super) fn count_key(table: Table) -> Vec<u8> {
    Layout::Packed.definition(table).name().into()
}

/// Reads the number of entries in a packed table from [`STORE`].
pub(super) fn entry_count(store: &impl ReadableTable<Bytes, Bytes>, table: Table) -> Result<u64, StoreError> {
    let key = count_key(table);
    let found = guard(|| store.get(key.as_slice()).map(|found| found?.value().try_into().ok()))?;
    found.map(u64::from_be_bytes).ok_or_else(|| StoreError::Damaged("a number of entries is missing".into()))
}
