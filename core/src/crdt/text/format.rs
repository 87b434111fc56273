//! Edits of marks, blocks and embedded objects.
//!
//! A paragraph ends with a line break, which carries its format as the mark [`BLOCK`]. An embedded object is one letter with the mark
//! [`EMBED`]. So both merge, move and are deleted like any text.

use alloc::format;
use alloc::vec::Vec;
use core::ops::Range;

use super::loaded::{Changed, LoadedText};
use super::marks::{Grow, Mark, TextAnchor};
use super::place::Step;
use super::session::Class;
use super::size::Unit;
use super::wrong;
use crate::planted::TextRule;
use crate::row::{RowKey, WriteRows};
use crate::sort;
use crate::value::Value;

/// The name of the mark on the line break that ends a formatted paragraph.
pub const BLOCK: &str = "block";
/// The name of the mark that describes an embedded object.
pub const EMBED: &str = "embed";
/// The letter that stands for an embedded object.
pub const OBJECT: &str = "\u{fffc}";

const NAME_BYTES: usize = 256;
/// Most marks around nothing that one compaction removes.
const REMOVED_MARKS: usize = 1024;

impl LoadedText {
    /// Gives a range a mark. `Null` removes the mark there. An empty range changes nothing.
    pub fn mark<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        range: Range<usize>,
        name: &str,
        value: &Value,
        grow: Grow,
    ) -> Result<(), W::Error> {
        if name.is_empty() || name.len() > NAME_BYTES {
            return Err(wrong(format!("the name of a mark needs 1 to {NAME_BYTES} bytes")).into());
        }
        let ([from, end], rope) = (self.range(unit, range)?, &self.letters.shown);
        if from == end {
            return Ok(());
        }
        // What is left of a link must not grow into the range that is removed from it.
        let grow = match (value, grow) {
            (Value::Null, Grow::None) if TextRule::RemovedMarksStayRemoved.is_kept() => Grow::Both,
            _ if TextRule::MarksGrow.is_kept() => grow,
            _ => Grow::None,
        };
        let edges = [
            TextAnchor::new(rope, from, matches!(grow, Grow::Before | Grow::Both)),
            TextAnchor::new(rope, end, matches!(grow, Grow::None | Grow::Before)),
        ];
        let order = self.marks.all.iter().map(|(_, mark)| mark.order.saturating_add(1)).max();
        let order = order.filter(|_| TextRule::LaterMarksWin.is_kept()).unwrap_or(0);
        let new = Mark { order, name: name.into(), value: value.clone(), edges };
        let (payload, bytes) = (new.encode()?, new.range(rope));
        let (mut changed, mut is_needed) = (Changed::new(), *value != Value::Null);
        for (key, old) in
            self.marks.all.iter().filter(|(_, old)| old.name == name && old.overlaps(&new.edges))
        {
            let Range { start, end } = old.range(rope);
            match bytes.start <= start && end <= bytes.end {
                true => changed.push((key.clone(), Vec::new())),
                false => is_needed |= old.value != Value::Null,
            }
        }
        self.writing(rows, |text, rows| {
            if is_needed {
                changed.push((text.new_key(Class::Mark)?, alloc::vec![payload]));
            }
            text.put_marks(rows, changed)
        })
    }

    /// Sets the format of the paragraph at a position. `Null` removes it. The last paragraph gets a line break if it needs one.
    pub fn set_block<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        at: usize,
        value: &Value,
    ) -> Result<(), W::Error> {
        let (rope, mut pos) = (&self.letters.shown, self.seek(unit, at)?);
        let mut byte = rope.before(pos)[Unit::Bytes];
        while pos != rope.end() {
            let rest = rope.piece(pos, rope.rest(pos));
            if let Some(inside) = rest.text.find('\n') {
                return self.mark(
                    rows,
                    Unit::Bytes,
                    byte + inside..byte + inside + 1,
                    BLOCK,
                    value,
                    Grow::None,
                );
            }
            (byte, pos) = (byte + rest.text.len(), rope.forward(pos, rest.count));
        }
        if *value == Value::Null {
            return Ok(());
        }
        value.encode().map_err(crate::row::DataError::from)?;
        let mut plan = self.plan_replace(rows, Unit::Bytes, byte..byte, "\n")?;
        self.apply(rows, &mut plan)?;
        self.mark(rows, Unit::Bytes, byte..byte + 1, BLOCK, value, Grow::None)
    }

    /// Inserts an object, such as an image.
    pub fn embed<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        at: usize,
        value: &Value,
    ) -> Result<(), W::Error> {
        let byte = self.letters.shown.before(self.seek(unit, at)?)[Unit::Bytes];
        value.encode().map_err(crate::row::DataError::from)?;
        self.replace(rows, unit, at..at, OBJECT)?;
        self.mark(rows, Unit::Bytes, byte..byte + OBJECT.len(), EMBED, value, Grow::None)
    }

    pub(super) fn remove_empty_marks<W: WriteRows>(&mut self, rows: &mut W) -> Result<(), W::Error> {
        let rope = &self.letters.shown;
        let is_empty = |(_, mark): &(RowKey, Mark)| mark.edges[0].find(rope) >= mark.edges[1].find(rope);
        let empty =
            self.marks.all.chunk_by(|one, other| one.0 == other.0).filter(|row| row.iter().all(is_empty));
        let mut room = rows.restorable_bytes()? / 2;
        let fits = |key: &&RowKey| {
            room = room.saturating_sub(self.rows.get(*key).map_or(0, |held| held.weight(key)));
            room > 0
        };
        let keys = empty.take(REMOVED_MARKS).map(|row| &row[0].0).take_while(fits);
        let changed = keys.map(|key| (key.clone(), Vec::new())).collect();
        self.put_marks(rows, changed)
    }

    fn put_marks<W: WriteRows>(&mut self, rows: &mut W, mut changed: Changed) -> Result<(), W::Error> {
        sort::by(&mut changed, |one, other| one.0.cmp(&other.0));
        changed.dedup_by(|one, other| one.0 == other.0);
        self.hold_marks(&changed);
        self.unsure.extend(changed.iter().map(|(key, _)| key.clone()));
        changed.into_iter().try_for_each(|(key, mut payloads)| match payloads.pop() {
            Some(payload) => rows.put(key, payload),
            None => rows.remove(key),
        })
    }
}

/// The marks with an edge in letters that are about to be written again, each with its bytes.
pub(super) struct Edges(Vec<(RowKey, Mark, Range<usize>)>);

impl Edges {
    pub(super) fn inside(text: &LoadedText, run: &[Step]) -> Self {
        let is_inside =
            |edge: &TextAnchor| edge.place.as_ref().is_some_and(|place| place.run.starts_with(run));
        let marks = text.marks.all.iter().filter(|(_, mark)| mark.edges.iter().any(is_inside));
        Self(marks.map(|(key, mark)| (key.clone(), mark.clone(), mark.range(&text.letters.shown))).collect())
    }

    /// Anchors the marks at the new letters.
    pub(super) fn move_all<W: WriteRows>(self, text: &mut LoadedText, rows: &mut W) -> Result<(), W::Error> {
        let mut changed = Changed::new();
        for (key, mut mark, bytes) in self.0 {
            for (edge, pos) in mark.edges.iter_mut().zip(text.range(Unit::Bytes, bytes)?) {
                *edge = TextAnchor::new(&text.letters.shown, pos, edge.is_after);
            }
            changed.push((key, alloc::vec![mark.encode()?]));
        }
        text.put_marks(rows, changed)
    }
}
