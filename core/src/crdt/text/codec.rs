//! The bytes of a page or note: the length of its letters, the letters as UTF-8, then operations until the end.
//!
//! An operation is a varint whose lowest two bits give its kind. The operations move a cursor: an id, a run, and the *shift* of the index
//! against the letter's number. Differences are zigzag varints.
//!
//! | kind | rest of the varint | then |
//! |--:|---|---|
//! | 0 | a count: the next letters stand at the cursor | |
//! | 1 | a count: the ids at the cursor are deleted | |
//! | 2 | 4 × steps to leave + steps to enter, at most 3 | after a 3, the number of further steps; the steps. The shift becomes 0 |
//! | 3 | 0: another session; 1: another number; 2: another shift | the difference. Another session begins at number 0 |
//!
//! A step is the difference of its rank, and the number of its name in this row. The next unused number is followed by the name: owner
//! (4 bytes), turn, session (4 bytes). Ranks are relative to the previous step, and the first to the last rank or index at its depth.

use alloc::vec::Vec;
use core::ops::Range;

use super::paths::{Path, Paths};
use super::piece::{Facts, Id, Piece, Written, narrow, wide};
use super::place::{FAR, Place, Step, common};
use crate::codec::number::{self, apart, difference};
use crate::row::Payload;

const LETTERS: u64 = 0;
const DELETED: u64 = 1;
const RUN: u64 = 2;
const SESSION: u64 = 3;
const NUMBER: u64 = 7;
const SHIFT: u64 = 11;

#[derive(Clone, Debug, Default)]
struct Cursor {
    session: u64,
    number: i32,
    shift: i32,
    /// The index after the last letter.
    index: i32,
    /// The steps of this row, without their ranks.
    names: Vec<Step>,
}

impl Cursor {
    fn id(&self) -> Id {
        Id::from(self.session) << 32 | wide(self.number) as Id
    }
}

fn signed(number: i32) -> u64 {
    i64::from(number).cast_unsigned()
}

fn split(id: Id) -> (u64, i32) {
    (u64::try_from(id >> 32).expect("an id has 96 bits"), narrow(id & 0xffff_ffff))
}

/// Room for the length of a row's letters, which is below 2^14.
const HEAD: usize = 2;

/// Writes one row. Typing and backspacing change its last operation instead of adding one.
#[derive(Clone, Debug, Default)]
pub(super) struct Encoder {
    /// Empty, or [`HEAD`] bytes and the letters.
    text: Vec<u8>,
    operations: Vec<u8>,
    cursor: Cursor,
    run: Vec<Step>,
    /// The kind and count of the last operation, and where it begins.
    last: (u64, i32, usize),
    /// Where the operations for the last deletion begin, and the cursor's session and number there.
    before_deletion: (usize, u64, i32),
    /// The id of the first operation.
    first: Id,
}

impl Encoder {
    pub(super) const fn len(&self) -> usize {
        self.text.len().saturating_sub(HEAD) + self.operations.len()
    }

    /// Begins another row, and keeps the buffers.
    fn clear(&mut self) {
        let Self { mut text, mut operations, mut run, cursor: Cursor { mut names, .. }, .. } =
            core::mem::take(self);
        text.clear();
        operations.clear();
        run.clear();
        names.clear();
        (self.text, self.operations, self.run, self.cursor.names) = (text, operations, run, names);
    }

    pub(super) fn letters(&mut self, piece: &Written<'_>) {
        self.seek(piece.id);
        self.enter(piece.place.run);
        let shift = piece.place.index - self.cursor.number;
        if shift != self.cursor.shift {
            self.push(SHIFT, difference(signed(self.cursor.shift), signed(shift)));
            self.cursor.shift = shift;
        }
        self.text.resize(self.text.len().max(HEAD), 0);
        self.more_letters(piece);
    }

    #[inline]
    fn more_letters(&mut self, piece: &Written<'_>) {
        // One letter is the usual case, and not worth a call.
        match piece.text.as_bytes() {
            [byte] => self.text.push(*byte),
            bytes => self.text.extend_from_slice(bytes),
        }
        self.count(LETTERS, piece.count);
        self.cursor.index = piece.place.index + piece.count;
    }

    #[inline]
    pub(super) fn deleted(&mut self, ids: &Range<Id>) {
        let ((kind, before, _), mut count) = (self.last, narrow(ids.end - ids.start));
        if kind == DELETED && split(ids.end) == (self.cursor.session, self.cursor.number - before) {
            let length;
            (length, self.cursor.session, self.cursor.number) = self.before_deletion;
            self.operations.truncate(length);
            (self.last, count) = (Default::default(), count + before);
        }
        if self.last.0 != DELETED || split(ids.start) != (self.cursor.session, self.cursor.number) {
            self.before_deletion = (self.operations.len(), self.cursor.session, self.cursor.number);
        }
        self.seek(ids.start);
        self.count(DELETED, count);
    }

    #[inline]
    pub(super) fn payload(&mut self) -> Payload {
        let end = self.text.len().max(HEAD);
        self.text.resize(end, 0);
        let [low, ..] = (end - HEAD).to_le_bytes();
        let [high, ..] = ((end - HEAD) >> 7).to_le_bytes();
        self.text[..HEAD].copy_from_slice(&[low | 0x80, if high == 0 { low } else { high }]);
        self.text.extend_from_slice(&self.operations);
        let payload = Payload::from_slice(&self.text[usize::from(high == 0)..]).expect("a row is short");
        self.text.truncate(end);
        payload
    }

    #[inline]
    fn count(&mut self, kind: u64, mut count: i32) {
        self.cursor.number += count;
        if self.last.0 == kind && self.last.1 > 0 {
            self.operations.truncate(self.last.2);
            count += self.last.1;
        }
        self.last = (kind, count, self.operations.len());
        number::push(&mut self.operations, signed(count) << 2 | kind);
    }

    fn push(&mut self, operation: u64, argument: u64) {
        number::push(&mut self.operations, operation);
        number::push(&mut self.operations, argument);
        self.last = Default::default();
    }

    #[inline]
    fn seek(&mut self, id: Id) {
        let (session, number) = split(id);
        if self.operations.is_empty() {
            self.first = id;
        }
        if session != self.cursor.session {
            self.push(SESSION, difference(self.cursor.session, session));
            (self.cursor.session, self.cursor.number) = (session, 0);
        }
        if number != self.cursor.number {
            self.push(NUMBER, difference(signed(self.cursor.number), signed(number)));
            self.cursor.number = number;
        }
    }

    fn enter(&mut self, run: &[Step]) {
        let (before, bytes) = (&self.run, &mut self.operations);
        let shared = common(before, run);
        let (left, entered) = ((before.len() - shared) as u64, (run.len() - shared) as u64);
        if left + entered == 0 {
            return;
        }
        number::push(bytes, (left << 2 | entered.min(3)) << 2 | RUN);
        if entered >= 3 {
            number::push(bytes, entered - 3);
        }
        let mut rank = before.get(shared).map_or(self.cursor.index, |step| step.rank);
        for step in &run[shared..] {
            number::push(bytes, difference(signed(rank), signed(step.rank)));
            rank = step.rank;
            let (name, names) = (Step { rank: 0, ..*step }, &mut self.cursor.names);
            let known = names.iter().position(|known| *known == name);
            number::push(bytes, known.unwrap_or(names.len()) as u64);
            if known.is_none() {
                names.push(name);
                bytes.extend(name.owner.to_le_bytes());
                number::push(bytes, difference(0, signed(name.turn)));
                bytes.extend(name.session.to_le_bytes());
            }
        }
        self.run.truncate(shared);
        self.run.extend_from_slice(&run[shared..]);
        (self.cursor.shift, self.last) = Default::default();
    }
}

/// A number that differs from `from` by the next varint, if it is at most `most` with either sign.
fn take_near(bytes: &mut &[u8], from: i32, most: i32) -> Option<i32> {
    let number = apart(signed(from), number::take(bytes).ok()?).cast_signed();
    i32::try_from(number).ok().filter(|number| (-most..=most).contains(number))
}

fn take_tag(bytes: &mut &[u8]) -> Option<u32> {
    let (tag, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u32::from_le_bytes(*tag))
}

/// Adds the facts of a row. Returns `false`, and adds nothing, if the row is invalid.
pub(super) fn decode<'a>(bytes: &'a [u8], paths: &mut Paths, facts: &mut Facts<'a>) -> bool {
    let (letters, deleted) = (facts.letters.len(), facts.deleted.len());
    let is_valid = decode_all(bytes, paths, facts).is_some();
    if !is_valid {
        facts.letters.truncate(letters);
        facts.deleted.truncate(deleted);
    }
    is_valid
}

fn decode_all<'a>(mut bytes: &'a [u8], paths: &mut Paths, facts: &mut Facts<'a>) -> Option<()> {
    let length = number::take_length(&mut bytes).ok()?;
    let (text, mut bytes) = bytes.split_at_checked(length)?;
    let mut text = core::str::from_utf8(text).ok()?;
    let (is_ascii, mut cursor, mut run) = (text.is_ascii(), Cursor::default(), Path::default());
    while !bytes.is_empty() {
        match number::take(&mut bytes).ok()? {
            SESSION => {
                (cursor.session, cursor.number) = (apart(cursor.session, number::take(&mut bytes).ok()?), 0)
            }
            NUMBER => {
                cursor.number = take_near(&mut bytes, cursor.number, FAR).filter(|number| *number >= 0)?
            }
            SHIFT => cursor.shift = take_near(&mut bytes, cursor.shift, i32::MAX)?,
            operation if operation & 3 == RUN => {
                run = take_path(operation >> 2, &mut bytes, &mut cursor, paths, run)?
            }
            operation => {
                let count = i32::try_from(operation >> 2)
                    .ok()
                    .filter(|count| (1..=FAR - cursor.number).contains(count))?;
                let id = cursor.id();
                if operation & 3 == DELETED {
                    facts.deleted.push(id..id + wide(count) as Id);
                } else if operation & 3 == LETTERS && run != Path::default() {
                    let index = cursor
                        .number
                        .checked_add(cursor.shift)
                        .filter(|index| (1 - FAR..=FAR - count).contains(index))?;
                    let length = match is_ascii {
                        true => wide(count),
                        false => {
                            text.char_indices().nth(wide(count) - 1).map(|(at, last)| at + last.len_utf8())?
                        }
                    };
                    let (letters, rest) = text.split_at_checked(length)?;
                    facts.letters.push(Piece { id, place: Place { run, index }, count, text: letters });
                    (text, cursor.index) = (rest, index + count);
                } else {
                    return None;
                }
                cursor.number += count;
            }
        }
    }
    text.is_empty().then_some(())
}

/// Reads a change of the path, and returns the new one.
#[inline]
fn take_path(
    counts: u64,
    bytes: &mut &[u8],
    cursor: &mut Cursor,
    paths: &mut Paths,
    mut path: Path,
) -> Option<Path> {
    let mut rank = cursor.index;
    for _ in 0..counts >> 2 {
        (rank, path) = paths.last(path).map(|left| (left.step.rank, left.parent))?;
    }
    let entered = if counts & 3 == 3 { number::take(bytes).ok()?.checked_add(3)? } else { counts & 3 };
    for _ in 0..entered {
        rank = take_near(bytes, rank, FAR)?;
        let name = number::take_length(bytes).ok()?;
        if name == cursor.names.len() {
            let (owner, turn, session) = (take_tag(bytes)?, take_near(bytes, 0, FAR)?, take_tag(bytes)?);
            cursor.names.push(Step { rank: 0, owner, turn, session });
        }
        path = paths.push(path, Step { rank, ..*cursor.names.get(name)? })?;
    }
    cursor.shift = 0;
    Some(path)
}

/// A place alone, as a row with one letter.
pub(super) fn encode_place(place: &Place) -> Payload {
    let mut encoder = Encoder::default();
    encoder.letters(&Piece {
        id: 0,
        place: Place { run: &place.run, index: place.index },
        count: 1,
        text: ".",
    });
    encoder.payload()
}

pub(super) fn decode_place(bytes: &[u8]) -> Option<Place> {
    let (mut paths, mut facts) = Default::default();
    decode_all(bytes, &mut paths, &mut facts)?;
    facts.letters.last().map(|piece| piece.resolved(&mut paths.walker()).place)
}

/// The size at which a row is full.
pub(super) const ROW_BYTES: usize = 4096;

/// A written row, and the range from its first to its last id if it was written in the order of ids.
pub(super) type Encoded = (Payload, Range<Id>);

/// Writes facts into as many rows as they need.
#[derive(Clone, Debug, Default)]
pub(super) struct RowWriter {
    pub(super) full: Vec<Encoded>,
    pub(super) open: Encoder,
}

impl RowWriter {
    #[inline]
    pub(super) fn letters(&mut self, piece: &Written<'_>) {
        if self.open.len() + piece.text.len() <= ROW_BYTES {
            return self.open.letters(piece);
        }
        let mut rest = *piece;
        while rest.count > 0 {
            self.make_room();
            self.open.letters(&rest.take_bytes(ROW_BYTES - self.open.len()));
        }
    }

    /// A faster [`RowWriter::letters`] for letters that directly follow the last written ones, by id and by place.
    #[inline]
    pub(super) fn more_letters(&mut self, piece: &Written<'_>) {
        let ((kind, count, _), open) = (self.open.last, &mut self.open);
        if kind == LETTERS && count > 0 && open.len() + piece.text.len() <= ROW_BYTES {
            debug_assert_eq!(
                (open.cursor.id(), &*open.run, open.cursor.index),
                (piece.id, piece.place.run, piece.place.index)
            );
            return open.more_letters(piece);
        }
        self.letters(piece);
    }

    #[inline]
    pub(super) fn deleted(&mut self, ids: &Range<Id>) {
        self.make_room();
        self.open.deleted(ids);
    }

    /// Ends the open row.
    pub(super) fn cut(&mut self) {
        if self.open.len() > 0 {
            self.full.push((self.open.payload(), self.open.first..self.open.cursor.id()));
            self.open.clear();
        }
    }

    /// Discards all rows.
    pub(super) fn clear(&mut self) {
        self.full.clear();
        self.open.clear();
    }

    pub(super) fn finish(mut self) -> Vec<Encoded> {
        self.cut();
        self.full
    }

    #[inline]
    fn make_room(&mut self) {
        if self.open.len() + 16 > ROW_BYTES {
            self.cut();
        }
    }
}
