//! The payload of a table's row: a record in which each change has its own stamp.
//!
//! A record is a set of *writes*. Each has a path, a stamp, and a value or none. The empty path is the whole record. A write
//! *covers* all older writes at its path and below. Uniting two records keeps the writes that nothing covers, so the result does not
//! depend on the order. This lies below the views because indexes read it too.

mod aliases;
mod codec;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use crate::clock::Timestamp;
use crate::id::ReplicaId;
use crate::limits::CLOCK_AHEAD_MS;
use crate::row::Entry;
use crate::value::Value;

/// The fields of a record, by name.
pub type Fields = BTreeMap<String, Value>;

/// Orders the changes of a record: the largest stamp wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    /// Rises when a writer replaces a change from a clock that is far ahead.
    pub epoch: u64,
    /// The time by the writer's hybrid clock, or just after the change that it replaced.
    pub time: Timestamp,
    /// The first bytes of the writer's replica id.
    pub author: [u8; 4],
    /// Orders the changes of one transaction, and those of its undo. No other change falls between them.
    pub rank: u32,
}

impl Stamp {
    /// The stamp of a change that replaces nothing.
    pub const fn new(time: Timestamp, author: &ReplicaId) -> Self {
        let [a, b, c, d, ..] = *author.as_bytes();
        Self { epoch: 0, time, author: [a, b, c, d], rank: 0 }
    }
}

/// A change of one field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldEdit {
    /// The name of the field, after those of the maps around it.
    pub path: Vec<String>,
    /// `None` removes the field.
    pub value: Option<Value>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct StampedEdit {
    stamp: Stamp,
    edit: FieldEdit,
}

/// See the module page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StampedRecord {
    /// In the order of their paths, so the writes below a path follow it. None is covered.
    writes: Vec<StampedEdit>,
}

impl StampedRecord {
    /// A record that was written whole.
    pub fn whole(stamp: Stamp, fields: Fields) -> Self {
        let edit = FieldEdit { path: Vec::new(), value: Some(Value::Map(fields)) };
        Self { writes: alloc::vec![StampedEdit { stamp, edit }] }
    }

    /// Unites the live entries of a row. `None` if none of them decodes.
    pub fn of(entries: &[Entry]) -> Option<Self> {
        Self::of_payloads(entries.iter().map(|entry| &entry.payload[..]))
    }

    pub(crate) fn of_payloads<'a>(payloads: impl Iterator<Item = &'a [u8]>) -> Option<Self> {
        payloads.filter_map(|payload| Self::decode(payload).ok()).reduce(Self::unite)
    }

    /// The writes of both records that neither covers.
    #[must_use]
    pub fn unite(self, other: Self) -> Self {
        let (mut ours, mut writes) = (self.writes.into_iter().peekable(), Vec::new());
        for theirs in other.writes {
            while let Some(write) = ours.next_if(|write| write.edit.path < theirs.edit.path) {
                writes.push(write);
            }
            let rival = ours.next_if(|write| write.edit.path == theirs.edit.path);
            let wins =
                |ours: &StampedEdit| (ours.stamp, &ours.edit.value) > (theirs.stamp, &theirs.edit.value);
            writes.push(rival.filter(wins).unwrap_or(theirs));
        }
        writes.extend(ours);
        Self::without_covered(writes)
    }

    /// Its union with the live entries of a row. `None` if they have or cover all its writes.
    pub fn added_to(self, entries: &[Entry]) -> Option<Self> {
        let Some(here) = Self::of(entries) else { return Some(self) };
        let united = here.clone().unite(self);
        (!united.stamps().eq(here.stamps()) || united.fields() != here.fields()).then_some(united)
    }

    /// Takes writes with ascending paths.
    fn without_covered(all: Vec<StampedEdit>) -> Self {
        let mut writes: Vec<StampedEdit> = Vec::with_capacity(all.len());
        // The kept writes above the current one. Their stamps rise, so the nearest decides.
        let mut above: Vec<usize> = Vec::new();
        for write in all {
            while above.pop_if(|at| !write.edit.path.starts_with(&writes[*at].edit.path)).is_some() {}
            if above.last().is_none_or(|at| writes[*at].stamp <= write.stamp) {
                above.push(writes.len());
                writes.push(write);
            }
        }
        Self { writes }
    }

    /// The fields that the record shows.
    pub fn into_fields(self) -> Fields {
        let mut fields = Fields::new();
        self.writes.into_iter().for_each(|write| write.edit.apply(&mut fields));
        fields
    }

    /// Like [`Self::into_fields`], and copies the values.
    pub fn fields(&self) -> Fields {
        self.clone().into_fields()
    }

    /// The newest stamp of the writes at, above or below a path.
    pub fn newest(&self, path: &[String]) -> Option<Stamp> {
        let related =
            |write: &&StampedEdit| write.edit.path.iter().zip(path).all(|(one, other)| one == other);
        self.writes.iter().filter(related).map(|write| write.stamp).max()
    }

    /// The stamp of the last change of a top-level field. `None` if the field was never written.
    pub fn last_change(&self, name: &str) -> Option<Stamp> {
        let names = |write: &&StampedEdit| match (write.edit.path.first(), &write.edit.value) {
            (Some(first), _) => first == name,
            (None, whole) => whole.as_ref().and_then(Value::as_map).is_some_and(|all| all.contains_key(name)),
        };
        self.writes.iter().filter(names).map(|write| write.stamp).max()
    }

    /// The paths and stamps of its writes.
    pub fn stamps(&self) -> impl Iterator<Item = (&[String], Stamp)> {
        self.writes.iter().map(|write| (&write.edit.path[..], write.stamp))
    }

    /// The stamp of the write at exactly this path.
    pub(crate) fn stamp_at(&self, path: &[String]) -> Option<Stamp> {
        self.stamps().find(|(other, _)| *other == path).map(|(_, stamp)| stamp)
    }

    /// Drops an author's writes below the path of an edit, if that has the effect of the edit. Returns whether it has.
    ///
    /// Unlike the edit, this replaces no concurrent write. But the writes return with a concurrent entry that has them.
    pub(crate) fn retract_for(&mut self, edit: &FieldEdit, author: [u8; 4]) -> bool {
        let is_dropped =
            |write: &StampedEdit| write.stamp.author == author && is_below(&write.edit.path, &edit.path);
        if !self.writes.iter().any(is_dropped) {
            return false;
        }
        let (mut wanted, mut rest) = (self.fields(), self.clone());
        edit.clone().apply(&mut wanted);
        rest.writes.retain(|write| !is_dropped(write));
        let is_same = rest.fields() == wanted;
        if is_same {
            *self = rest;
        }
        is_same
    }

    /// A stamp for edits that are made `now`. It beats all that they replace, whatever the clocks were.
    pub(crate) fn stamp_for<'a>(&self, edits: impl Iterator<Item = &'a FieldEdit>, now: Stamp) -> Stamp {
        let Some(Stamp { epoch, time, author, rank }) =
            edits.filter_map(|edit| self.newest(&edit.path)).max()
        else {
            return now;
        };
        if (time, author) == (now.time, now.author) && rank < u32::MAX {
            // A transaction writes a field again. The next tick belongs to the next transaction.
            Stamp { epoch, rank: rank + 1, ..now }
        } else if time.0 <= now.time.0.saturating_add(Timestamp::from_millis(CLOCK_AHEAD_MS).0) {
            Stamp { epoch, time: now.time.max(Timestamp(time.0.saturating_add(1))), ..now }
        } else {
            // Following that clock would let this write beat concurrent writes for years.
            Stamp { epoch: epoch.saturating_add(1), ..now }
        }
    }

    /// Adds a write.
    pub(crate) fn add(&mut self, stamp: Stamp, edit: FieldEdit) {
        let one = Self { writes: alloc::vec![StampedEdit { stamp, edit }] };
        *self = core::mem::take(self).unite(one);
    }

    /// Removes from each value what the writes below it replace. The record shows the same afterwards.
    fn trim(&mut self) {
        for at in 0..self.writes.len() {
            let Some((write, later)) = self.writes[at..].split_first_mut() else { continue };
            let FieldEdit { path, value: Some(Value::Map(fields)) } = &mut write.edit else { continue };
            for below in later.iter().map_while(|below| below.edit.path.strip_prefix(&path[..])) {
                remove_at(fields, below);
            }
        }
    }
}

impl FieldEdit {
    /// An edit of a top-level field.
    pub fn of(name: &str, value: Option<Value>) -> Self {
        Self { path: alloc::vec![name.into()], value }
    }

    /// Changes fields. Whatever lies above the path becomes a map.
    pub(crate) fn apply(self, mut fields: &mut Fields) {
        let Self { mut path, value } = self;
        let Some(name) = path.pop() else {
            *fields = if let Some(Value::Map(all)) = value { all } else { Fields::new() };
            return;
        };
        for outer in path {
            let inner = fields.entry(outer).or_insert(Value::Null);
            if inner.as_map().is_none() {
                *inner = Value::Map(Fields::new());
            }
            let Value::Map(inner) = inner else { unreachable!("it was made a map") };
            fields = inner;
        }
        match value {
            Some(value) => fields.insert(name, value),
            None => fields.remove(&name),
        };
    }
}

/// The value at a path that is not empty.
pub(crate) fn value_at<'a>(fields: &'a Fields, path: &[String]) -> Option<&'a Value> {
    let (name, outer) = path.split_last()?;
    outer.iter().try_fold(fields, |fields, name| fields.get(name)?.as_map())?.get(name)
}

pub(crate) fn is_below(path: &[String], above: &[String]) -> bool {
    path.len() > above.len() && path.starts_with(above)
}

fn remove_at(fields: &mut Fields, path: &[String]) {
    match path {
        [] => {}
        [name] => drop(fields.remove(name)),
        [name, below @ ..] => {
            if let Some(Value::Map(inner)) = fields.get_mut(name) {
                remove_at(inner, below);
            }
        }
    }
}
