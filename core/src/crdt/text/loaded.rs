//! A text in memory, and how it follows its rows.
//!
//! The letters and marks are always exactly what the held rows state. When rows change, the facts about the ids in them are summed before
//! and after, and the difference is applied. So letters also return or leave if a transaction fails or a member's writes are revoked.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{ControlFlow, Range};

use super::codec::decode;
use super::letters::{Letters, Report, TextEdit};
use super::marks::{Marks, TextAnchor, TextSpan};
use super::paths::Paths;
use super::piece::{Facts, Id, outside, overlapping, unchanged, united};
use super::rope::Pos;
use super::session::{Class, Session};
use super::size::Unit;
use super::typing::{Caret, OpenNote};
use super::{TextView, wrong};
use crate::planted::TextRule;
use crate::row::{DataError, Entry, Payload, ReadRows, RowKey, killed_bytes};

/// What has changed in a text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextChanges {
    /// The steps from the earlier letters to the present ones.
    pub edits: Vec<TextEdit>,
    /// Whether marks were written or removed. Inserted letters may have marks even if none were.
    pub marks: bool,
}

/// A row as the text last saw it.
#[derive(Clone, Debug, Default)]
pub(super) struct Held {
    pub(super) payloads: Vec<Payload>,
    /// From the first to the last id of a page.
    pub(super) extent: Range<Id>,
    /// Whether it is a page or note in which every entry is valid. Only such rows are compacted.
    pub(super) is_sound: bool,
    /// How many ids a note deletes.
    pub(super) deletes: u64,
}

impl Held {
    pub(super) fn bytes(&self) -> usize {
        self.payloads.iter().map(|payload| payload.len()).sum()
    }

    /// What the removal of its row counts for in [`restorable_bytes`](crate::row::WriteRows::restorable_bytes).
    pub(super) fn weight(&self, key: &RowKey) -> usize {
        self.payloads.iter().map(|payload| killed_bytes(key, payload)).sum()
    }

    /// Describes a page or note, and adds its facts to others.
    pub(super) fn read<'a>(payloads: &'a [Payload], paths: &mut Paths, facts: &mut Facts<'a>) -> Self {
        let (letters, deleted) = (facts.letters.len(), facts.deleted.len());
        let invalid = payloads.iter().filter(|payload| !decode(payload, paths, facts)).count();
        let deleted = &facts.deleted[deleted..];
        let ids = facts.letters[letters..].iter().map(|piece| piece.ids()).chain(deleted.iter().cloned());
        Self {
            payloads: payloads.to_vec(),
            extent: ids.reduce(|all, ids| all.start.min(ids.start)..all.end.max(ids.end)).unwrap_or_default(),
            is_sound: invalid == 0,
            deletes: deleted.iter().map(|ids| u64::try_from(ids.end - ids.start).unwrap_or(0)).sum(),
        }
    }
}

/// Rows with their new payloads, sorted.
pub(super) type Changed = Vec<(RowKey, Vec<Payload>)>;

/// A text in memory. It shows the rows as of its last [refresh](Self::refresh), and its own edits.
///
/// It may be edited without a refresh. Positions then refer to what it shows, and the edit is concurrent to the newer rows.
///
/// **A clone gives its letters the same ids.** To edit both copies, [fork](Self::fork) the text.
#[derive(Clone, Debug)]
pub struct LoadedText {
    pub(super) view: TextView,
    pub(super) letters: Letters,
    pub(super) marks: Marks,
    pub(super) rows: BTreeMap<RowKey, Held>,
    /// The state of the last refresh, below any running transaction.
    state: Option<u64>,
    /// Rows of a transaction that may have failed since.
    pub(super) unsure: Vec<RowKey>,
    pub(super) salt: u64,
    pub(super) session: Option<Session>,
    pub(super) note: OpenNote,
    /// Valid until the letters, the marks or the session change in another way than by typing there.
    pub(super) caret: Option<Caret>,
}

impl fmt::Display for LoadedText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.letters.shown.slice(Pos::default(), self.letters.shown.end()))
    }
}

/// Reads.
impl LoadedText {
    /// An empty text that has not read its rows yet. Texts that outlive a transaction on one device need different salts.
    pub fn new(view: TextView, salt: u64) -> Self {
        let (letters, marks, rows, state, unsure, session, note, caret) = Default::default();
        Self { view, letters, marks, rows, state, unsure, salt, session, note, caret }
    }

    /// A copy for another editor.
    #[must_use]
    pub fn fork(&self, salt: u64) -> Self {
        let mut copy = Self { salt, session: None, ..self.clone() };
        copy.close_note();
        copy
    }

    /// The view that it shows.
    pub const fn view(&self) -> &TextView {
        &self.view
    }

    /// The length.
    pub fn len(&self, unit: Unit) -> usize {
        self.letters.shown.size()[unit]
    }

    /// Whether it has no letters.
    pub fn is_empty(&self) -> bool {
        self.len(Unit::Bytes) == 0
    }

    /// Whether any device has written it. A text whose letters were all deleted still has a row.
    pub fn has_rows(&self) -> bool {
        !self.rows.is_empty()
    }

    /// An estimate of the bytes that it takes in memory.
    pub fn memory(&self) -> usize {
        self.letters.memory() + self.len(Unit::Bytes) + self.rows.len() * 400 + 2 * self.marks.bytes
    }

    /// The letters of a range.
    pub fn slice(&self, unit: Unit, range: Range<usize>) -> Result<String, DataError> {
        self.range(unit, range).map(|[from, end]| self.letters.shown.slice(from, end))
    }

    /// All letters, with their marks.
    pub fn spans(&self) -> Vec<TextSpan> {
        self.marks.spans(&self.letters.shown, [Pos::default(), self.letters.shown.end()])
    }

    /// The letters of a range, with their marks.
    pub fn spans_in(&self, unit: Unit, range: Range<usize>) -> Result<Vec<TextSpan>, DataError> {
        self.range(unit, range).map(|range| self.marks.spans(&self.letters.shown, range))
    }

    /// A cursor that stays before the letter at a position, or at the end.
    pub fn cursor(&self, unit: Unit, at: usize) -> Result<TextAnchor, DataError> {
        Ok(TextAnchor::new(&self.letters.shown, self.seek(unit, at)?, false))
    }

    /// A cursor that stays after the letter that ends at a position, or at the start.
    pub fn cursor_after(&self, unit: Unit, at: usize) -> Result<TextAnchor, DataError> {
        Ok(TextAnchor::new(&self.letters.shown, self.seek(unit, at)?, true))
    }

    /// The position of a cursor. If its letter is deleted or has not arrived, this is where the letter would be.
    pub fn position(&self, unit: Unit, cursor: &TextAnchor) -> usize {
        self.letters.shown.before(cursor.find(&self.letters.shown))[unit]
    }

    #[inline]
    pub(super) fn seek(&self, unit: Unit, at: usize) -> Result<Pos, DataError> {
        self.letters.shown.seek(unit, at).ok_or_else(|| {
            let (length, units) = (self.len(unit), ["characters", "UTF-16 units", "bytes"][unit as usize]);
            wrong(match at > length {
                true => format!("the text has {length} {units}, so there is no position {at}"),
                false => format!(
                    "position {at}, counted in {units}, is inside of a character: use its start or its end"
                ),
            })
        })
    }

    #[inline]
    pub(super) fn range(
        &self,
        unit: Unit,
        Range { start, end }: Range<usize>,
    ) -> Result<[Pos; 2], DataError> {
        if start > end {
            return Err(wrong(format!("the range from {start} to {end} ends before it starts")));
        }
        let from = self.seek(unit, start)?;
        Ok([from, if start == end { from } else { self.seek(unit, end)? }])
    }
}

/// Following the rows.
impl LoadedText {
    /// Reads the rows that have changed.
    #[inline]
    pub fn refresh<R: ReadRows>(&mut self, rows: &R) -> Result<(), R::Error> {
        self.follow(rows, None).map(drop)
    }

    /// Like [`LoadedText::refresh`], and returns what a widget must do to show the same. That leaves out the text's own edits.
    pub fn catch_up<R: ReadRows>(&mut self, rows: &R, unit: Unit) -> Result<TextChanges, R::Error> {
        let mut report = Report::new(unit);
        let marks = self.follow(rows, Some(&mut report))?;
        Ok(TextChanges { edits: report.finish(), marks })
    }

    #[inline]
    fn follow<R: ReadRows>(&mut self, rows: &R, report: Option<&mut Report>) -> Result<bool, R::Error> {
        // Between two keys, only the open note has changed.
        if let (Some(state), Some((key, payload)), [unsure]) =
            (self.state, &self.note.written, &self.unsure[..])
            && unsure == key
            && rows.has_only_put(state, key, payload)
        {
            self.state = rows.state_below();
            return Ok(false);
        }
        self.read_changed(rows, report)
    }

    fn read_changed<R: ReadRows>(&mut self, rows: &R, report: Option<&mut Report>) -> Result<bool, R::Error> {
        let changed = self.changed(rows)?;
        self.confirm(rows);
        Ok(!changed.is_empty() && self.absorb(changed, report))
    }

    /// Whether a refresh would change nothing.
    pub(super) fn is_current<R: ReadRows>(&mut self, rows: &R) -> Result<bool, R::Error> {
        let is_current = self.changed(rows)?.is_empty();
        if is_current {
            self.confirm(rows);
        }
        Ok(is_current)
    }

    /// Records that the text shows these rows.
    #[inline]
    fn confirm<R: ReadRows>(&mut self, rows: &R) {
        self.unsure.clear();
        self.state = rows.state_below();
        if rows.state().is_none() {
            self.note_changed(rows);
        }
    }

    /// Adds the rows that may have changed to the unsure ones. Returns `false` if any may have.
    #[inline]
    fn note_changed<R: ReadRows>(&mut self, rows: &R) -> bool {
        let (prefix, unsure) = (self.view.object().prefix(), &mut self.unsure);
        self.state.is_some_and(|state| {
            rows.visit_changed(state, &mut |key| {
                if unsure.last() != Some(key) && key.as_bytes().starts_with(prefix) {
                    unsure.push(key.clone());
                }
            })
        })
    }

    /// The rows that differ from the held ones.
    #[inline]
    fn changed<R: ReadRows>(&mut self, rows: &R) -> Result<Changed, R::Error> {
        let is_known = self.note_changed(rows);
        let (object, unsure, mut changed) = (self.view.object(), &mut self.unsure, Changed::new());
        let mut compare = |key: &RowKey, entries: &[Entry]| {
            let held =
                self.note.held(key).or_else(|| Some(&self.rows.get(key)?.payloads[..])).unwrap_or_default();
            if !held.iter().eq(entries.iter().map(|entry| &entry.payload)) {
                changed.push((key.clone(), entries.iter().map(|entry| entry.payload.clone()).collect()));
            }
        };
        if is_known {
            if unsure.len() > 1 {
                unsure.sort_unstable();
                unsure.dedup();
            }
            unsure.iter().try_for_each(|key| rows.peek(key, &mut |entries| compare(key, entries)))?;
            return Ok(changed);
        }
        let mut held = self.rows.keys().peekable();
        rows.scan(object, &[], &mut |key, entries| {
            while let Some(gone) = held.next_if(|held| *held <= key) {
                if gone != key {
                    compare(gone, &[]);
                }
            }
            compare(key, entries);
            ControlFlow::Continue(())
        })?;
        held.for_each(|gone| compare(gone, &[]));
        Ok(changed)
    }

    /// Applies changed rows. Returns whether marks are among them.
    fn absorb(&mut self, mut changed: Changed, mut report: Option<&mut Report>) -> bool {
        self.close_note();
        self.caret = None;
        changed.retain(|(key, _)| Class::of(key).is_some());
        let letters =
            changed.split_off(changed.partition_point(|(key, _)| Class::of(key) == Some(Class::Mark)));
        self.hold_marks(&changed);
        let bytes = letters.iter().flat_map(|row| &row.1).map(|payload| payload.len()).sum();
        let (mut paths, mut new) = (Paths::for_bytes(bytes), Facts::for_bytes(bytes));
        let held: Vec<Held> =
            letters.iter().map(|(_, payloads)| Held::read(payloads, &mut paths, &mut new)).collect();
        self.session.take_if(|session| {
            (session.is_overtaken(&changed, [].into_iter()) || session.is_overtaken(&letters, new.ids()))
                && TextRule::OvertakenSessionsEnd.is_kept()
        });
        let gone: Vec<Held> = letters.iter().filter_map(|(key, _)| self.rows.remove(key)).collect();
        if gone.is_empty() && self.rows.values().all(|held| held.extent.is_empty()) {
            let live = new.live(&paths);
            paths.shrink_to_fit();
            self.letters.change(&Arc::new(paths), &[], &live, report);
        } else {
            let mut old = facts_of(gone.iter(), &mut paths);
            let ids = united(old.ids().chain(new.ids()));
            let others = self.rows.values().filter(|held| !overlapping(&ids, &held.extent).is_empty());
            let (others, paths) = (facts_of(others, &mut paths).inside(&ids), Arc::new(paths));
            for facts in [&mut old, &mut new] {
                facts.letters.extend_from_slice(&others.letters);
                facts.deleted.extend_from_slice(&others.deleted);
            }
            let [old, new] = [old, new].map(|facts| facts.summed(&paths).letters);
            let same = unchanged(&paths, &old, &new);
            let (mut removed, added) = (outside(old, &same), outside(new, &same));
            // Rows that contradict each other can give an id another letter. The earlier one must leave first.
            let ids = united(added.iter().map(|piece| piece.ids()));
            if removed.iter().any(|piece| !overlapping(&ids, &piece.ids()).is_empty()) {
                self.letters.change(&paths, &core::mem::take(&mut removed), &[], report.as_deref_mut());
            }
            self.letters.change(&paths, &removed, &added, report);
        }
        for ((key, _), held) in letters.iter().zip(held).filter(|(_, held)| !held.payloads.is_empty()) {
            self.rows.insert(key.clone(), held);
        }
        self.count_notes();
        !changed.is_empty()
    }

    pub(super) fn hold_marks(&mut self, changed: &[(RowKey, Vec<Payload>)]) {
        for (key, payloads) in changed {
            let held = Held { payloads: payloads.clone(), ..Held::default() };
            self.marks.bytes += held.bytes();
            let before =
                if payloads.is_empty() { self.rows.remove(key) } else { self.rows.insert(key.clone(), held) };
            self.marks.bytes = self.marks.bytes.saturating_sub(before.as_ref().map_or(0, Held::bytes));
        }
        if !changed.is_empty() {
            self.marks.set(changed);
            self.caret = None;
        }
    }
}

fn facts_of<'a>(rows: impl Iterator<Item = &'a Held>, paths: &mut Paths) -> Facts<'a> {
    let mut facts = Facts::default();
    rows.flat_map(|held| &held.payloads).for_each(|payload| _ = decode(payload, paths, &mut facts));
    facts
}
