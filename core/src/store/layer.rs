//! The changes of one commit, as typed rows and dots. The other tables are bytes.
//!
//! The engine writes into a layer and reads from it, and the commit shares it with the store. So a row is neither
//! copied nor encoded until a store needs its bytes.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Deref;

use serde::{Deserialize, Serialize};

use crate::error::CodecError;
use crate::id::{ContentHash, Dot, ReplicaId};
use crate::row::stored::{StoredEntries, row_bytes, write_row};
use crate::row::{Entry, Payload, RowKey};
use crate::store::Table;
use crate::store::changed_keys::{ChangedKeys, KeyChange};
use crate::store::dot_map::DotMap;
use crate::store::order::Position;
use crate::store::row_map::RowMap;

/// The live entries of a row, in dot order. Nearly every row has one.
#[derive(Clone, Debug, Default)]
pub(crate) enum Row {
    #[default]
    Empty,
    One(Entry),
    Many(Vec<Entry>),
}

impl Row {
    /// Like [`Entry::decode_row`], without an allocation for a single entry.
    pub(crate) fn decode(key: &RowKey, bytes: &[u8]) -> Result<Self, CodecError> {
        let mut entries = StoredEntries::of(bytes)?;
        match (entries.next(), entries.next()) {
            (Some(only), None) => Entry::checked(key, only?).map(Self::One),
            _ => Entry::decode_row(key, bytes).map(Self::from),
        }
    }
}

impl From<Vec<Entry>> for Row {
    fn from(mut entries: Vec<Entry>) -> Self {
        if entries.len() > 1 { Self::Many(entries) } else { entries.pop().map_or(Self::Empty, Self::One) }
    }
}

impl Deref for Row {
    type Target = [Entry];

    #[inline]
    fn deref(&self) -> &[Entry] {
        match self {
            Self::Empty => &[],
            Self::One(entry) => core::slice::from_ref(entry),
            Self::Many(entries) => entries,
        }
    }
}

/// The author of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The replica that wrote or removed.
    pub author: ReplicaId,
    /// Whether the change was made in this store.
    pub local: bool,
}

/// A changed row.
#[derive(Clone, Default)]
pub(crate) struct Slot {
    pub(crate) row: Row,
    /// The author of the last change. A snapshot has none.
    pub(crate) origin: Option<Origin>,
    /// The row has one local entry, whose content hash is not computed yet. Many such entries are overwritten first.
    pub(crate) is_unhashed: bool,
    /// The row existed before this layer. It is only a hint for the store.
    pub(crate) has_existed: bool,
}

impl Slot {
    #[inline]
    pub(crate) fn compute_hash(&mut self, key: &RowKey) {
        if let (Row::One(entry), true) = (&mut self.row, core::mem::take(&mut self.is_unhashed)) {
            entry.compute_hash(key);
        }
    }

    /// Like [`Slot::compute_hash`], with the hash of the local entry.
    #[inline]
    pub(crate) fn set_hash(&mut self, hash: ContentHash) {
        if let (Row::One(entry), true) = (&mut self.row, core::mem::take(&mut self.is_unhashed)) {
            entry.hash = hash;
        }
    }

    /// The entry of a dot that is live in this row.
    #[inline]
    pub(crate) fn entry(&self, dot: &Dot) -> &Entry {
        self.row.iter().find(|entry| entry.dot == *dot).expect("a live dot has an entry in its row")
    }

    /// The entries with their hashes.
    pub(crate) fn hashed(&self, key: &RowKey) -> Row {
        let mut slot = self.clone();
        slot.compute_hash(key);
        slot.row
    }

    pub(crate) fn hash_of(&self, key: &RowKey, dot: &Dot) -> Option<ContentHash> {
        let find = |row: &Row| row.iter().find(|entry| entry.dot == *dot).map(|entry| entry.hash);
        if self.is_unhashed { find(&self.hashed(key)) } else { find(&self.row) }
    }
}

/// The row number of a dot that is no longer live.
pub(crate) const DEAD: u32 = u32::MAX;

/// The stored size of a dot and a content hash.
const DOT_BYTES: usize = 24 + 16;

/// See the module page.
#[derive(Clone, Default)]
pub(crate) struct Layer {
    pub(crate) rows: RowMap<Slot>,
    /// Changed dots: the number of the row that holds the entry, or [`DEAD`].
    pub(crate) dots: DotMap,
    /// The other tables, by number.
    plain: [Option<Box<ChangedKeys>>; Table::ALL.len()],
    /// An upper bound for the stored size of all changes.
    bytes: usize,
    /// Whether a dot was killed and added again. Otherwise no live dot of this layer is in the store or in an earlier layer.
    has_revived: bool,
}

impl Layer {
    /// The number of changed keys.
    pub(crate) fn len(&self) -> usize {
        self.rows.len() + self.dots.len() + self.plain.iter().flatten().map(|keys| keys.len()).sum::<usize>()
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The changes of a table other than rows and dots, if it has any.
    pub(crate) fn table(&self, table: Table) -> Option<&ChangedKeys> {
        self.plain[table as usize].as_deref()
    }

    /// Like [`Layer::table`], by ascending key.
    pub(crate) fn changes_of(&self, table: Table) -> impl Iterator<Item = KeyChange<'_>> {
        self.table(table).into_iter().flat_map(|keys| keys.scan(&[], false))
    }

    pub(crate) fn change(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        debug_assert!(!matches!(table, Table::Rows | Table::Dots), "rows and dots are typed");
        self.bytes += key.len() + value.map_or(0, <[u8]>::len);
        self.plain[table as usize].get_or_insert_default().set(key, value);
    }

    /// Adds an empty row where [`RowMap::find`] reported it as missing, and returns its number.
    #[inline]
    pub(crate) fn add_row(&mut self, missing: Position, key: &RowKey) -> u32 {
        self.bytes += key.as_bytes().len() + row_bytes(&[]);
        self.rows.insert(missing, || (key.clone(), Slot::default()))
    }

    /// Gives the only entry of a row a later local dot, and another payload.
    #[inline]
    pub(crate) fn amend(&mut self, number: u32, dot: Dot, payload: Payload) {
        let slot = &mut self.rows[number];
        let Row::One(entry) = &mut slot.row else { unreachable!("the row has one entry") };
        self.bytes = self.bytes + payload.len() - entry.payload.len();
        (entry.dot, entry.payload, entry.hash) = (dot, payload, ContentHash([0; 16]));
        (slot.origin, slot.is_unhashed) = (Some(Origin { author: dot.replica, local: true }), true);
    }

    #[inline]
    pub(crate) fn set_row(&mut self, number: u32, row: Row) -> &mut Slot {
        let slot = &mut self.rows[number];
        self.bytes = self.bytes + row_bytes(&row) - row_bytes(&slot.row);
        slot.row = row;
        slot
    }

    /// A faster [`Layer::set_row`] for an empty row.
    #[inline]
    pub(crate) fn fill_row(&mut self, number: u32, entry: impl FnOnce() -> Entry) -> &mut Slot {
        let slot = &mut self.rows[number];
        let Row::Empty = slot.row else { unreachable!("the row is empty") };
        slot.row = Row::One(entry());
        self.bytes += row_bytes(&slot.row) - row_bytes(&[]);
        slot
    }

    /// Removes the newest rows until this many are left. No dot may refer to them.
    pub(crate) fn truncate(&mut self, rows: usize) {
        while self.rows.len() > rows
            && let Some((key, slot)) = self.rows.pop()
        {
            self.bytes -= key.as_bytes().len() + row_bytes(&slot.row);
        }
    }

    /// Marks a dot that is not live as live in a row.
    #[inline]
    pub(crate) fn put_dot(&mut self, dot: Dot, row: u32) {
        self.bytes += DOT_BYTES + self.rows.key(row).as_bytes().len();
        self.has_revived |= self.dots.insert(dot, row).is_some();
    }

    /// Marks a live dot as [`DEAD`]. A dot that this layer added leaves no trace, as in a catch-up on a row that changes often.
    #[inline]
    pub(crate) fn kill_dot(&mut self, dot: Dot) {
        self.bytes += DOT_BYTES;
        if self.dots.insert(dot, DEAD).is_some_and(|row| row != DEAD) && !self.has_revived {
            self.dots.remove(&dot);
        }
    }

    /// The content hash and the key of a dot, from its number in `dots`.
    pub(crate) fn location(&self, dot: &Dot, row: u32) -> Option<(ContentHash, &RowKey)> {
        let key = (row != DEAD).then(|| self.rows.key(row))?;
        Some((self.rows[row].hash_of(key, dot).expect("a live dot has an entry in its row"), key))
    }

    /// Visits all changes in their stored form, by table and key.
    pub(crate) fn visit<E>(&self, visit: VisitChanges<'_, E>) -> Result<(), E> {
        let mut value = Vec::new();
        for table in Table::ALL {
            match table {
                Table::Rows => self.rows.numbers().try_for_each(|number| {
                    let Slot { row, is_unhashed, .. } = &self.rows[number];
                    assert!(!is_unhashed, "a commit holds only sealed writes");
                    value.clear();
                    write_row(row, &mut value);
                    visit(table, self.rows.key(number).as_bytes(), (!row.is_empty()).then_some(&value))
                })?,
                Table::Dots => self.dots.iter().try_for_each(|(dot, row)| {
                    value.clear();
                    let location = self.location(&dot, row);
                    location
                        .inspect(|(hash, key)| super::format::write_dot(hash, key.as_bytes(), &mut value));
                    visit(table, &dot.to_bytes(), location.map(|_| value.as_slice()))
                })?,
                _ => self.changes_of(table).try_for_each(|(key, value)| visit(table, key, value))?,
            }
        }
        Ok(())
    }
}

/// Receives a table, a key, and the new value.
pub(crate) type VisitChanges<'a, E> = &'a mut dyn FnMut(Table, &[u8], Option<&[u8]>) -> Result<(), E>;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::{Kind, Object};

    #[test]
    fn only_a_dot_that_may_be_stored_is_marked_as_dead() {
        let (mut layer, key) = (Layer::default(), Object::new(Kind::OR_SET, "s").unwrap().row(b"x").unwrap());
        let row = layer.add_row(layer.rows.find(&key).unwrap_err(), &key);
        let [stored, new] = [1, 2].map(|seq| Dot::new(ReplicaId::from_u128(1), seq));
        layer.put_dot(new, row);
        layer.kill_dot(new);
        layer.kill_dot(stored);
        assert!(layer.dots.iter().eq([(stored, DEAD)]));
        // A revocation brings a killed entry back, and a later delta kills it again.
        layer.put_dot(stored, row);
        layer.kill_dot(stored);
        assert!(layer.dots.iter().eq([(stored, DEAD)]));
    }
}
