//! The changes of a commit: a list of tables, keys and new values.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use once_cell::race::OnceBox;

use crate::store::Table;
use crate::store::layer::{Layer, VisitChanges};

/// One change of a commit: the new value, or `None` to remove the key.
pub type Change = (Table, Vec<u8>, Option<Vec<u8>>);

/// Changes in the order in which they were pushed.
#[derive(Clone)]
pub struct Changes(Form);

#[derive(Clone)]
enum Form {
    Encoded(Encoded),
    /// A commit of the engine. It is encoded when a store first asks for bytes.
    Typed(Arc<Layer>, OnceBox<Encoded>),
}

/// All keys and values in one buffer.
#[derive(Clone, Default)]
struct Encoded {
    bytes: Vec<u8>,
    pieces: Vec<Piece>,
}

/// Where the key and the value of a change end.
#[derive(Clone, Copy)]
struct Piece {
    table: Table,
    removes: bool,
    key: usize,
    value: usize,
}

impl Encoded {
    fn with_capacity(changes: usize, bytes: usize) -> Self {
        Self { bytes: Vec::with_capacity(bytes), pieces: Vec::with_capacity(changes) }
    }

    fn of(layer: &Layer) -> Self {
        let mut encoded = Self::with_capacity(layer.len(), layer.bytes());
        let Ok(()) = layer.visit::<!>(&mut |table, key, value| {
            encoded.push(table, key, value);
            Ok(())
        });
        encoded
    }

    fn push(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        self.bytes.extend_from_slice(key);
        let key = self.bytes.len();
        self.bytes.extend_from_slice(value.unwrap_or_default());
        self.pieces.push(Piece { table, removes: value.is_none(), key, value: self.bytes.len() });
    }
}

impl Changes {
    /// Reserves room for a number of changes and their bytes.
    pub fn with_capacity(changes: usize, bytes: usize) -> Self {
        Self(Form::Encoded(Encoded::with_capacity(changes, bytes)))
    }

    pub(crate) const fn of(layer: Arc<Layer>) -> Self {
        Self(Form::Typed(layer, OnceBox::new()))
    }

    /// Adds a change: the new value, or `None` to remove the key.
    pub fn push(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        if let Form::Typed(layer, _) = &self.0 {
            self.0 = Form::Encoded(Encoded::of(layer));
        }
        if let Form::Encoded(encoded) = &mut self.0 {
            encoded.push(table, key, value);
        }
    }

    /// The number of changes.
    pub fn len(&self) -> usize {
        match &self.0 {
            Form::Encoded(encoded) => encoded.pieces.len(),
            Form::Typed(layer, _) => layer.len(),
        }
    }

    /// Whether nothing changes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Tables, keys and new values.
    pub fn iter(&self) -> impl Iterator<Item = (Table, &[u8], Option<&[u8]>)> {
        let Encoded { bytes, pieces } = match &self.0 {
            Form::Encoded(encoded) => encoded,
            Form::Typed(layer, encoded) => encoded.get_or_init(|| Box::new(Encoded::of(layer))),
        };
        let mut start = 0;
        pieces.iter().map(move |piece| {
            let (key, value) = (&bytes[start..piece.key], &bytes[piece.key..piece.value]);
            start = piece.value;
            (piece.table, key, (!piece.removes).then_some(value))
        })
    }

    /// Like [`Changes::iter`], without an encoded copy.
    pub(crate) fn visit<E>(&self, visit: VisitChanges<'_, E>) -> Result<(), E> {
        match self.layer() {
            Some(layer) => layer.visit(visit),
            None => self.iter().try_for_each(|(table, key, value)| visit(table, key, value)),
        }
    }

    /// The new values of the log.
    pub(crate) fn logged(&self) -> Vec<&[u8]> {
        match self.layer() {
            Some(layer) => layer.changes_of(Table::Log).filter_map(|(_, value)| value).collect(),
            None => {
                self.iter().filter_map(|(table, _, value)| value.filter(|_| table == Table::Log)).collect()
            }
        }
    }

    pub(super) fn layer(&self) -> Option<&Layer> {
        match &self.0 {
            Form::Encoded(_) => None,
            Form::Typed(layer, _) => Some(layer),
        }
    }
}

impl Default for Changes {
    fn default() -> Self {
        Self(Form::Encoded(Encoded::default()))
    }
}

impl PartialEq for Changes {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Changes {}

impl FromIterator<Change> for Changes {
    fn from_iter<I: IntoIterator<Item = Change>>(changes: I) -> Self {
        let mut all = Self::default();
        changes.into_iter().for_each(|(table, key, value)| all.push(table, &key, value.as_deref()));
        all
    }
}

impl fmt::Debug for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    #[test]
    fn changes_keep_their_order_and_an_empty_value_is_no_removal() {
        let given: Vec<Change> = vec![
            (Table::Rows, vec![1, 2], Some(vec![3])),
            (Table::Dots, vec![], Some(vec![])),
            (Table::Dots, vec![4], None),
            (Table::Meta, vec![5], Some(vec![6, 7])),
        ];
        let changes: Changes = given.iter().cloned().collect();
        let back = changes.iter().map(|(table, key, value)| (table, key.to_vec(), value.map(<[u8]>::to_vec)));
        assert!(back.eq(given));
        assert_eq!((changes.len(), changes.is_empty()), (4, false));
    }

    #[test]
    fn a_host_can_add_to_a_commit_of_the_engine() {
        let mut layer = Layer::default();
        layer.change(Table::Log, &[1], Some(&[2]));
        let mut changes = Changes::of(Arc::new(layer));
        assert_eq!(changes.iter().count(), 1);
        changes.push(Table::Meta, &[3], None);
        assert!(changes.iter().eq([(Table::Log, &[1][..], Some(&[2][..])), (Table::Meta, &[3], None)]));
    }
}
