//! Edits of letters. Each changes the text in memory, and writes its facts into a note.
//!
//! Edits that join one delta share a note, which each of them writes again. The engine hashes and sends only the last version.

use alloc::vec::Vec;
use core::ops::Range;

use super::codec::Encoded;
use super::format::Edges;
use super::keys::Keys;
use super::loaded::{Held, LoadedText};
use super::paths::Paths;
use super::piece::{Facts, Id, Piece, narrow, wide};
use super::place::{At, DEPTH, Gap, Place};
use super::rope::{Pos, SHORT};
use super::session::{Class, Session};
use super::size::{Size, Unit};
use super::typing::Caret;
use super::undo::UndoNotes;
use super::wrong;
use crate::limits::DELTA_BYTES;
use crate::planted::TextRule;
use crate::row::{DataError, DeltaError, Payload, RowKey, WriteRows};

/// A later edit does not join a note of this size.
const NOTE_BYTES: usize = 512;

impl LoadedText {
    /// Replaces a range with `text`. If a position is invalid, nothing changes.
    #[inline]
    pub fn replace<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        range: Range<usize>,
        text: &str,
    ) -> Result<(), W::Error> {
        self.writing(rows, |this, rows| this.splice(rows, unit, range, text))
    }

    /// Like [`LoadedText::replace`] for each edit in turn. The edits before an invalid one are written.
    ///
    /// It is several times faster for recorded typing, because consecutive keys become one edit.
    #[inline]
    pub fn replace_all<'a, W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        edits: impl IntoIterator<Item = (Range<usize>, &'a str)>,
    ) -> Result<(), W::Error> {
        let mut keys = Keys::new(unit, edits.into_iter());
        self.writing(rows, |this, rows| {
            while let Some((range, text)) = keys.next(this.letters.shown.size()) {
                this.splice(rows, unit, range, text)?;
            }
            Ok(())
        })
    }

    /// Runs edits, then writes their note and compacts if that is due.
    #[inline]
    pub(super) fn writing<W: WriteRows, T>(
        &mut self,
        rows: &mut W,
        edit: impl FnOnce(&mut Self, &mut W) -> Result<T, W::Error>,
    ) -> Result<T, W::Error> {
        let is_new = Session::keep(&mut self.session, rows, &mut self.salt);
        if is_new || self.note.time != rows.time() || self.note.writer.open.len() >= NOTE_BYTES {
            self.close_note();
            self.note.time = rows.time();
            self.caret.take_if(|_| is_new);
        }
        if rows.keeps_undo() {
            self.note.undo = Some(UndoNotes::default());
        }
        let result = edit(self, rows);
        if let Some(undo) = self.note.undo.take() {
            undo.report(rows, self.view.object())?;
        }
        if core::mem::take(&mut self.note.is_changed) {
            self.write_note(rows)?;
            if self.needs_compaction() {
                self.compact_some(rows)?;
            }
        }
        result
    }

    #[inline]
    fn splice<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        range: Range<usize>,
        text: &str,
    ) -> Result<(), W::Error> {
        let at = range.start;
        if text.len() > DELTA_BYTES {
            return Err(DataError::Delta(DeltaError::TooLarge).into());
        }
        let size = Size::of(text);
        let is_there = |caret: &Caret| (caret.unit, caret.at, caret.at) == (unit, at, range.end);
        if self.caret.as_ref().is_some_and(is_there) && (1..=SHORT).contains(&text.len()) {
            self.type_on(text, size);
            return Ok(());
        }
        self.splice_elsewhere(rows, unit, range, text, size)
    }

    /// Inserts letters at the caret.
    #[inline]
    fn type_on(&mut self, text: &str, size: Size) {
        let count = narrow(size[Unit::Chars]);
        debug_assert!(self.caret.as_ref().is_some_and(|Caret { unit, at, place, .. }| {
            self.seek(*unit, *at).is_ok_and(|pos| self.typed_place(pos, None, 1).as_ref() == Some(place))
        }));
        let id = self.session_mut().ids(count);
        let Caret { unit, at, pos, place } = self.caret.as_mut().expect("there is a caret");
        let piece = Piece { id, place: Place { run: &*place.run, index: place.index }, count, text };
        self.note.undo.iter_mut().for_each(|undo| undo.add(true, &piece));
        self.note.writer.more_letters(&piece);
        self.note.is_changed = true;
        (*at, place.index) = (*at + size[*unit], place.index + count);
        if !self.letters.shown.lengthen(pos, count, text) {
            self.caret = None;
        }
    }

    #[inline(never)]
    fn splice_elsewhere<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        range: Range<usize>,
        text: &str,
        size: Size,
    ) -> Result<(), W::Error> {
        let at = range.start;
        let Some((pos, place)) = self.clear(rows, unit, range.clone(), size[Unit::Chars])? else {
            return Ok(());
        };
        let piece = self.note_letters(place, narrow(size[Unit::Chars]), text);
        let after = self.letters.shown.insert(pos, &piece).filter(|_| range.is_empty());
        let place = Place { index: piece.place.index + piece.count, run: piece.place.run };
        self.caret = after.map(|pos| Caret { unit, at: at + size[unit], pos, place });
        Ok(())
    }

    /// Deletes a range, and finds the first of `count` new places there, if any are needed.
    #[inline]
    fn clear<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        range: Range<usize>,
        count: usize,
    ) -> Result<Option<(Pos, Place)>, W::Error> {
        let (at, length) = (range.start, self.len(unit));
        // If each letter is one unit, the end needs no lookup.
        let mut pos = match at <= range.end && range.end <= length && length == self.len(Unit::Chars) {
            true => self.seek(unit, at)?,
            false => self.range(unit, range.clone())?[0],
        };
        let mut replaced = None;
        if !range.is_empty() {
            replaced = self.letters.shown.place(pos).filter(|_| count > 0).map(At::owned);
            self.delete_until(unit, at, pos, length - range.len());
            if count > 0 {
                pos = self.seek(unit, at)?;
            }
        }
        if count == 0 {
            return Ok(None);
        }
        let find = |this: &Self, pos| this.typed_place(pos, replaced.as_ref(), count);
        if let Some(place) = find(self, pos) {
            return Ok(Some((pos, place)));
        }
        let place = self.make_room(rows, unit, at, &find)?;
        Ok(Some((self.seek(unit, at)?, place)))
    }

    fn typed_place(&self, pos: Pos, replaced: Option<&Place>, count: usize) -> Option<Place> {
        self.place_in([pos; 2], replaced, |gap| self.session().place(gap, count))
    }

    /// Deletes from a position on, until the text has the length `remaining`.
    #[inline]
    fn delete_until(&mut self, unit: Unit, at: usize, mut pos: Pos, remaining: usize) {
        loop {
            let (rope, left) = (&self.letters.shown, self.len(unit) - remaining);
            let mut count = narrow(wide(rope.rest(pos)).min(left));
            if unit != Unit::Chars {
                let ends = rope.piece(pos, count).text.chars().scan(0, |end, letter| {
                    *end += unit.width(letter);
                    Some(*end)
                });
                count = narrow(ends.take_while(|end| *end <= left).count());
            }
            self.delete(pos, count);
            if self.len(unit) == remaining {
                return;
            }
            pos = self.letters.shown.seek(unit, at).expect("the position was valid");
        }
    }

    /// Deletes at most the rest of a span, and the hidden letters at its places.
    #[inline]
    pub(super) fn delete(&mut self, pos: Pos, count: i32) {
        let id = self.letters.shown.id(pos);
        let place = (self.note.undo.is_some() || self.letters.has_hidden()).then(|| {
            let piece = self.letters.shown.piece(pos, count);
            self.note.undo.iter_mut().for_each(|undo| undo.add(false, &piece.written()));
            piece.place
        });
        self.letters.shown.remove(pos, count);
        self.note.writer.deleted(&(id..id + wide(count) as Id));
        if let Some(place) = place.filter(|_| TextRule::HiddenLettersAreDeleted.is_kept()) {
            for twin in self.letters.take_hidden(0, &place, count) {
                self.note.writer.deleted(&twin.ids());
            }
        }
        self.caret = None;
        self.note.deletes += wide(count) as u64;
        self.note.is_changed = true;
    }

    /// Deletes the letters at consecutive places. Returns whether there were any.
    pub(super) fn delete_at(&mut self, first: &Place, count: i32) -> bool {
        let length = self.len(Unit::Chars);
        while let Some((pos, count)) =
            self.letters.shown.find_in(&first.run, first.index, first.index + count)
        {
            self.delete(pos, count);
        }
        self.len(Unit::Chars) < length
    }

    /// Writes letters at those of their places that are free. Returns whether any were.
    pub(super) fn insert_at(&mut self, mut rest: Piece<&str>) -> bool {
        let length = self.len(Unit::Chars);
        self.caret = None;
        while rest.count > 0 {
            let (rope, Place { run, index }) = (&self.letters.shown, &rest.place);
            let taken = rope.find_in(run, *index, index + rest.count);
            let (free, taken) = taken
                .map_or((rest.count, 0), |(pos, count)| (rope.piece(pos, count).place.index - index, count));
            let part = rest.take(free);
            if free > 0 {
                let piece = self.note_letters(part.place, free, part.text);
                self.letters.add(0, piece, None);
            }
            rest.take(taken);
        }
        self.len(Unit::Chars) > length
    }

    /// Gives new letters their ids, and writes them into the note.
    #[inline]
    fn note_letters<'a>(&mut self, place: Place, count: i32, text: &'a str) -> Piece<&'a str> {
        let piece = Piece { id: self.session_mut().ids(count), place, count, text };
        self.note.undo.iter_mut().for_each(|undo| undo.add(true, &piece.written()));
        self.note.writer.letters(&piece.written());
        self.note.is_changed = true;
        piece
    }

    /// Finds a place between the letters around a range. Letters that replace others get the marks of the first, which is `replaced`.
    #[inline]
    pub(super) fn place_in(
        &self,
        [from, end]: [Pos; 2],
        replaced: Option<&Place>,
        find: impl Fn(Gap<'_>) -> Option<Place>,
    ) -> Option<Place> {
        let gap = Gap { low: self.letters.shown.place_before(from), high: self.letters.shown.place(end) };
        if self.marks.all.is_empty() || !TextRule::EdgesOutliveLetters.is_kept() {
            return find(gap);
        }
        let replaced = replaced
            .filter(|_| TextRule::ReplacementsKeepMarks.is_kept())
            .map(Place::at)
            .filter(|at| Some(*at) > gap.low && gap.high.is_none_or(|high| *at < high));
        find(self.marks.narrow(Gap { low: replaced.or(gap.low), ..gap })).or_else(|| find(gap))
    }

    /// Writes the letters around a position again with short paths, until `find` finds a place there.
    ///
    /// Each level up may rewrite four times as many letters, so the work for each insertion stays small.
    pub(super) fn make_room<W: WriteRows>(
        &mut self,
        rows: &mut W,
        unit: Unit,
        at: usize,
        find: &dyn Fn(&Self, Pos) -> Option<Place>,
    ) -> Result<Place, W::Error> {
        for level in 1..=DEPTH / 8 {
            let (rope, pos, depth) = (&self.letters.shown, self.seek(unit, at)?, DEPTH - 8 * level);
            let near = rope.place_before(pos).or_else(|| rope.place(pos));
            let Some(run) = near.and_then(|near| near.run.get(..depth)).map(Into::into) else { continue };
            let [from, end] = [i32::MIN, i32::MAX].map(|index| match depth {
                0 if index < 0 => Pos::default(),
                0 => rope.end(),
                _ => rope.find(At { run: &run, index }),
            });
            let [first, last] = [from, end].map(|pos| rope.before(pos)[Unit::Chars]);
            let gap = Gap { low: rope.place_before(from), high: rope.place(end) };
            let is_small = depth == 0 || last - first <= 64 << (2 * level);
            let Some(place) = self.session().place(gap, last - first).filter(|_| is_small && first < last)
            else {
                continue;
            };
            let (text, edges) = (rope.slice(from, end), Edges::inside(self, &run));
            self.delete_until(Unit::Chars, first, from, self.len(Unit::Chars) - (last - first));
            self.insert_at(Piece { id: 0, place, count: narrow(last - first), text: &text });
            if TextRule::MarksFollowRewrites.is_kept() {
                edges.move_all(self, rows)?;
            }
            if let Some(place) = find(self, self.seek(unit, at)?) {
                return Ok(place);
            }
        }
        Err(wrong("the text has no room at this position: insert elsewhere, or copy it into a new text")
            .into())
    }

    #[inline]
    pub(super) fn session(&self) -> &Session {
        self.session.as_ref().expect("edits run in a session")
    }

    #[inline]
    pub(super) fn session_mut(&mut self) -> &mut Session {
        self.session.as_mut().expect("edits run in a session")
    }

    pub(super) fn new_key(&mut self, class: Class) -> Result<RowKey, DataError> {
        self.session.as_mut().expect("edits run in a session").key(self.view.object(), class)
    }

    #[inline]
    fn write_note<W: WriteRows>(&mut self, rows: &mut W) -> Result<(), W::Error> {
        if !self.note.writer.full.is_empty() {
            for (payload, _) in core::mem::take(&mut self.note.writer.full) {
                self.put_note(rows, payload)?;
                self.hold_note();
            }
        }
        let payload = self.note.writer.open.payload();
        self.put_note(rows, payload)
    }

    #[inline]
    fn put_note<W: WriteRows>(&mut self, rows: &mut W, payload: Payload) -> Result<(), W::Error> {
        let (key, held) = match &mut self.note.written {
            Some(written) => written,
            None => {
                let key = self.new_key(Class::Note)?;
                self.rows.insert(key.clone(), Held::default());
                self.note.written.insert((key, Payload::default()))
            }
        };
        *held = payload.clone();
        if self.unsure.last() != Some(key) {
            self.unsure.push(key.clone());
        }
        rows.put(key.clone(), payload)
    }

    /// Makes the next edit begin a new note.
    pub(super) fn close_note(&mut self) {
        self.note.writer.clear();
        self.hold_note();
    }

    fn hold_note(&mut self) {
        let deletes = core::mem::take(&mut self.note.deletes);
        let Some((key, payload)) = self.note.written.take() else { return };
        let (count, bytes, deleted) = self.note.closed;
        self.note.closed = (count + 1, bytes + payload.len(), deleted + deletes);
        // Its extent is not worth a decoding, because notes are few.
        self.rows.insert(
            key,
            Held { payloads: alloc::vec![payload], extent: 0..u128::MAX, is_sound: true, deletes },
        );
    }

    pub(super) fn count_notes(&mut self) {
        let notes =
            self.rows.iter().filter(|(key, held)| held.is_sound && Class::of(key) == Some(Class::Note));
        self.note.closed =
            notes.fold((0, 0, 0), |sum, (_, held)| (sum.0 + 1, sum.1 + held.bytes(), sum.2 + held.deletes));
    }

    /// Writes new pages or notes.
    pub(super) fn put_rows<W: WriteRows>(
        &mut self,
        rows: &mut W,
        class: Class,
        encoded: Vec<Encoded>,
    ) -> Result<(), W::Error> {
        for (payload, extent) in encoded {
            let (key, payloads) = (self.new_key(class)?, core::slice::from_ref(&payload));
            let read = || Held::read(payloads, &mut Paths::default(), &mut Facts::default());
            let held = match class {
                Class::Page => Held { payloads: payloads.to_vec(), extent, is_sound: true, deletes: 0 },
                _ => read(),
            };
            debug_assert_eq!(held.extent, read().extent);
            self.rows.insert(key.clone(), held);
            self.unsure.push(key.clone());
            rows.put(key, payload)?;
        }
        Ok(())
    }
}
