//! Compaction: notes are summed into pages, and deleted letters leave the store.
//!
//! It changes no fact, so any writer may do it at any time. Concurrent compactions leave overlapping pages, which the next one sums. Each
//! page is responsible for the ids from its first to the first of the next page.

use alloc::vec::Vec;
use core::ops::Range;

use super::codec::{Encoded, ROW_BYTES, RowWriter, decode};
use super::loaded::{Held, LoadedText};
use super::piece::{Facts, Id, overlapping, united};
use super::rope::Unit;
use super::session::Class;
use crate::planted::TextRule;
use crate::row::{RowKey, WriteRows};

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
        self.remove_empty_marks(rows)?;
        Ok(has_more)
    }

    /// The rows to remove, the pages and notes that replace them, and whether work is left.
    ///
    /// It reads about `most` bytes of each class, or fewer.
    fn plan_compaction(&self, most: usize) -> (Vec<RowKey>, Vec<Encoded>, Vec<Encoded>, bool) {
        let of = |class| {
            self.rows.iter().filter(move |(key, held)| held.is_sound && Class::of(key) == Some(class))
        };
        let mut facts = Facts::for_bytes(self.len(Unit::Bytes).min(MOST_PAGES) + self.note.closed.1);
        let (mut old, mut has_more) = (Vec::new(), false);
        let mut room = MOST_NOTES.min(most);
        for (key, held) in of(Class::Note) {
            has_more |= !take((key, held), &mut room, &mut old, &mut facts);
        }
        let touched = united(facts.ids().collect());
        let mut pages: Vec<(&RowKey, &Held)> = of(Class::Page).collect();
        pages.sort_by_key(|(_, held)| held.extent.start);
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
            if !(is_wanted && take(*page, &mut room, &mut old, &mut facts)) {
                has_more |= is_due[number];
                kept.push(share(number));
            }
        }
        let (mut facts, kept) = (facts.summed(), united(kept));
        if !TextRule::PagesKeepDeletions.is_kept() {
            facts.deleted.clear();
        }
        let notes = encode(&facts.inside(&kept), &[]);
        (old, encode(&facts.outside(&kept), &kept), notes, has_more)
    }
}

/// Adds a row to a compaction, if there is room.
fn take<'a>(
    (key, held): (&RowKey, &'a Held),
    room: &mut usize,
    old: &mut Vec<RowKey>,
    facts: &mut Facts<'a>,
) -> bool {
    if *room == 0 {
        return false;
    }
    *room = room.saturating_sub(held.weight(key));
    old.push(key.clone());
    held.payloads.iter().for_each(|payload| _ = decode(payload, facts));
    true
}

/// Writes a sum in the order of its ids. No row reaches across one of `gaps`.
fn encode(facts: &Facts<'_>, mut gaps: &[Range<Id>]) -> Vec<Encoded> {
    let (mut writer, mut letters, mut deleted) =
        (RowWriter::default(), &facts.letters[..], &facts.deleted[..]);
    while !letters.is_empty() || !deleted.is_empty() {
        let next = [letters.first().map(|piece| piece.id), deleted.first().map(|ids| ids.start)]
            .map(|id| id.unwrap_or(Id::MAX));
        while gaps.first().is_some_and(|gap| gap.start < next[0].min(next[1])) {
            writer.cut();
            gaps = &gaps[1..];
        }
        if next[0] < next[1] {
            writer.letters(&letters[0]);
            letters = &letters[1..];
        } else {
            writer.deleted(&deleted[0]);
            deleted = &deleted[1..];
        }
    }
    writer.finish()
}
