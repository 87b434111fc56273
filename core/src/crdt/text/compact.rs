//! Compaction: notes are summed into pages, and deleted letters leave the store.
//!
//! It changes no fact, so any writer may do it at any time. Concurrent compactions leave overlapping pages, which the next one sums. Each
//! page is responsible for the ids from its first to the first of the next page.

use alloc::vec::Vec;
use core::ops::Range;

use super::codec::{Encoded, ROW_BYTES, RowWriter, decode};
use super::loaded::{Held, LoadedText};
use super::paths::Paths;
use super::piece::{Facts, Id, Written, joined, narrow, overlapping, united};
use super::session::Class;
use super::size::Unit;
use crate::planted::TextRule;
use crate::row::{RowKey, WriteRows};
use crate::sort;

/// More notes, or more bytes of them, make a compaction due.
const NOTES: usize = 64;
const NOTE_BYTES: usize = 32 * 1024;
/// Most bytes of notes and of pages that one compaction reads.
const MOST_NOTES: usize = 320 * 1024;
const MOST_PAGES: usize = 192 * 1024;

impl LoadedText {
    /// Whether notes or deleted letters take too much room. Each edit then compacts a part.
    #[inline]
    pub fn needs_compaction(&self) -> bool {
        let (count, bytes, deletes) = self.note.closed;
        count > NOTES
            || bytes > NOTE_BYTES
            || deletes + self.note.deletes > 256 + self.len(Unit::Chars) as u64 / 8
    }

    /// Compacts a part of the rows, unless a [refresh](Self::refresh) is due. Returns whether another call would do more.
    pub fn compact<W: WriteRows>(&mut self, rows: &mut W) -> Result<bool, W::Error> {
        self.writing(rows, |text, rows| text.compact_some(rows))
    }

    pub(super) fn compact_some<W: WriteRows>(&mut self, rows: &mut W) -> Result<bool, W::Error> {
        // These rows hold the letters of other users, which must return if this write is revoked. Half is left for other writes.
        let room = if TextRule::CompactionIsRestorable.is_kept() {
            rows.restorable_bytes()? / 2
        } else {
            usize::MAX
        };
        // Removing a row also removes entries that this text has not read.
        if room < NOTE_BYTES || (!self.is_current(rows)? && TextRule::CompactionIsCurrent.is_kept()) {
            return Ok(false);
        }
        self.close_note();
        let (old, pages, notes, has_more) = self.plan_compaction(room / 2);
        for key in old {
            self.rows.remove(&key);
            self.unsure.push(key.clone());
            rows.remove(key)?;
        }
        self.put_rows(rows, Class::Page, pages)?;
        self.put_rows(rows, Class::Note, notes)?;
        self.count_notes();
        // An undo may restore the letters of an empty mark.
        if !rows.bypasses_undo() {
            self.remove_empty_marks(rows)?;
        }
        Ok(has_more)
    }

    /// The rows to remove, the pages and notes that replace them, and whether work is left.
    ///
    /// It reads about `most` bytes of each class, or fewer.
    fn plan_compaction(&self, most: usize) -> (Vec<RowKey>, Vec<Encoded>, Vec<Encoded>, bool) {
        let of = |class| {
            self.rows.iter().filter(move |(key, held)| held.is_sound && Class::of(key) == Some(class))
        };
        let bytes = self.len(Unit::Bytes).min(MOST_PAGES) + self.note.closed.1;
        let (mut paths, mut facts) = (Paths::for_bytes(bytes), Facts::for_bytes(bytes));
        let (mut old, mut has_more) = (Vec::new(), false);
        let mut room = MOST_NOTES.min(most);
        for (key, held) in of(Class::Note) {
            has_more |= !take((key, held), &mut room, &mut old, &mut paths, &mut facts);
        }
        let touched = united(facts.ids());
        let mut pages: Vec<(&RowKey, &Held)> = of(Class::Page).collect();
        sort::by_key(&mut pages, |(_, held)| held.extent.start);
        let start = |number: usize| pages.get(number).map_or(Id::MAX, |(_, held)| held.extent.start);
        let share = |number: usize| if number == 0 { 0 } else { start(number) }..start(number + 1);
        let mut reach = 0;
        let is_due: Vec<bool> = (0..pages.len())
            .map(|number| {
                let Range { start: first, end } = pages[number].1.extent;
                let overlaps = first < reach || end > start(number + 1);
                reach = reach.max(end);
                overlaps || !overlapping(&touched, &share(number)).is_empty()
            })
            .collect();
        // The ids of the pages that stay.
        let (mut kept, mut room) = (Vec::new(), MOST_PAGES.min(most));
        for (number, page) in pages.iter().enumerate() {
            let is_near = is_due[number.saturating_sub(1)..pages.len().min(number + 2)].contains(&true);
            let is_wanted = is_due[number] || (is_near && page.1.bytes() < ROW_BYTES / 2);
            if !(is_wanted && take(*page, &mut room, &mut old, &mut paths, &mut facts)) {
                has_more |= is_due[number];
                kept.push(share(number));
            }
        }
        let (mut facts, kept) = (facts.summed(&paths), joined(kept));
        if !TextRule::PagesKeepDeletions.is_kept() {
            facts.deleted.clear();
        }
        let Output { pages, notes, .. } = encode(&paths, facts, &kept);
        (old, pages.finish(), notes.finish(), has_more)
    }
}

/// Adds a row to a compaction, if there is room.
fn take<'a>(
    (key, held): (&RowKey, &'a Held),
    room: &mut usize,
    old: &mut Vec<RowKey>,
    paths: &mut Paths,
    facts: &mut Facts<'a>,
) -> bool {
    if *room == 0 {
        return false;
    }
    *room = room.saturating_sub(held.weight(key));
    old.push(key.clone());
    held.payloads.iter().for_each(|payload| _ = decode(payload, paths, facts));
    true
}

/// The new rows of a compaction. Facts about the ids of the pages that stay go into notes.
struct Output<'a> {
    pages: RowWriter,
    notes: RowWriter,
    kept: &'a [Range<Id>],
}

impl Output<'_> {
    /// Chooses the writer for `ids.start`, and returns it with the end of its part. A new page ends before each kept page.
    #[inline]
    fn writer(&mut self, ids: &Range<Id>) -> (&mut RowWriter, Id) {
        while self.kept.first().is_some_and(|kept| kept.end <= ids.start) {
            self.pages.cut();
            self.kept = &self.kept[1..];
        }
        match self.kept.first() {
            Some(kept) if kept.start <= ids.start => (&mut self.notes, kept.end.min(ids.end)),
            next => (&mut self.pages, next.map_or(ids.end, |kept| kept.start.min(ids.end))),
        }
    }

    fn deleted(&mut self, mut ids: Range<Id>) {
        while !ids.is_empty() {
            let (writer, end) = self.writer(&ids);
            writer.deleted(&(ids.start..end));
            ids.start = end;
        }
    }

    #[inline]
    fn letters(&mut self, mut piece: Written<'_>) {
        loop {
            match self.writer(&piece.ids()) {
                (writer, end) if end == piece.ids().end => return writer.letters(&piece),
                (writer, end) => writer.letters(&piece.take(narrow(end - piece.id))),
            }
        }
    }
}

/// The pages that state a sum.
pub(super) fn pages(paths: &Paths, facts: Facts<'_>) -> Vec<Encoded> {
    encode(paths, facts, &[]).pages.finish()
}

/// Writes a sum in the order of its ids.
fn encode<'a>(paths: &Paths, facts: Facts<'_>, kept: &'a [Range<Id>]) -> Output<'a> {
    let mut output = Output { pages: RowWriter::default(), notes: RowWriter::default(), kept };
    let (mut deleted, mut walker) = (facts.deleted.into_iter().peekable(), paths.walker());
    for piece in facts.letters {
        while let Some(ids) = deleted.next_if(|ids| ids.start <= piece.id) {
            output.deleted(ids);
        }
        output.letters(piece.with_run(walker.steps(piece.place.run)));
    }
    deleted.for_each(|ids| output.deleted(ids));
    output
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec;

    use super::*;
    use crate::crdt::text::paths::Path;
    use crate::crdt::text::piece::Piece;
    use crate::crdt::text::place::{Place, Step};

    /// The letters and the deleted ids of each row.
    fn stated(writer: RowWriter) -> Vec<(String, Vec<Id>)> {
        let read = |(payload, _): Encoded| {
            let mut facts = Facts::default();
            assert!(decode(&payload, &mut Paths::default(), &mut facts));
            (
                facts.letters.iter().map(|piece| piece.text).collect(),
                facts.deleted.into_iter().flatten().collect(),
            )
        };
        writer.finish().into_iter().map(read).collect()
    }

    #[test]
    fn facts_about_kept_pages_go_into_notes_and_no_page_reaches_across_them() {
        let (mut paths, step) = (Paths::default(), Step { rank: 0, owner: 1, turn: 1, session: 2 });
        let place = Place { run: paths.push(Path::default(), step).unwrap(), index: 0 };
        let letters = vec![Piece { id: 0, place, count: 12, text: "abcdefghijkl" }];
        let facts = Facts { letters, deleted: vec![6..10, 13..14] }.summed(&paths);
        let Output { pages, notes, .. } = encode(&paths, facts, &[2..4, 7..9]);
        assert_eq!(
            stated(pages),
            [("ab".into(), vec![]), ("ef".into(), vec![6]), ("kl".into(), vec![9, 13])]
        );
        assert_eq!(stated(notes), [("cd".into(), vec![7, 8])]);
    }
}
