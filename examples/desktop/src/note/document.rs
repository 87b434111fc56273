//! The note of an older board, in a document.
//!
//! Input shows at once, and is written shortly afterwards as one change, because each change of a document is a transaction
//! and stays in its history. By then the text may have changed. So positions are tied to characters, and Automerge's
//! cursors give the current position of each character. That carries pending input, carets and undo steps across remote
//! edits.

use std::cell::OnceCell;
use std::collections::HashMap;
use std::time::Duration;

use rejoin::automerge::transaction::{Transactable, Transaction};
use rejoin::automerge::{AutomergeError, ChangeHash, Cursor, ObjId, ROOT, ReadDoc};
use rejoin::core::crdt::document::{find_text, text};
use rejoin::{Commit, Document, Result, Space};

use super::{byte, length, replace_in};

/// The path of the text in its document.
const TEXT: &str = "text";
/// How long input is buffered before it is written.
const MOMENT: Duration = Duration::from_millis(150);
/// Edits without a longer pause between them form one undo step.
const BREATH: Duration = Duration::from_secs(1);
/// Maximum number of undo steps.
const STEPS: usize = 500;
/// The number of preceding characters that anchor a position. It is found again as long as one of them remains.
const BEFORE: usize = 64;

/// One edit: the characters removed at a position, and those inserted there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Step {
    at: usize,
    gone: String,
    come: String,
}

impl Step {
    /// Merges the next edit into this step. `text` already includes the step. Text between the two is removed and
    /// reinserted.
    fn extend(&mut self, text: &str, at: usize, delete: usize, insert: &str) {
        let end = self.end();
        let (from, to) = (self.at.min(at), end.max(at + delete));
        self.gone = [part(text, from, self.at), &self.gone, part(text, end, to)].concat();
        self.come = [part(text, from, at), insert, part(text, at + delete, to)].concat();
        self.at = from;
    }

    /// The end of the inserted text.
    fn end(&self) -> usize {
        self.at + length(&self.come)
    }
}

/// The position of each character, by its cursor. Automerge can resolve cursors too, but panics on a cursor of another
/// object, and some cursors come from other devices.
type Letters = HashMap<String, usize>;
/// The new cursors of characters that an undo reinserted, by their old cursors.
type Reborn = HashMap<String, String>;
/// A position, as the cursors of the characters before it, nearest first. It follows the first one that still exists.
type Mark = Vec<String>;

/// A character and its cursor.
#[derive(Clone)]
struct Letter {
    letter: char,
    name: String,
}

/// A written step, as the characters that it removed and inserted.
struct Written {
    left: Mark,
    gone: Vec<Letter>,
    come: Vec<Letter>,
    when: Duration,
}

/// Takes the last group of steps that form one undo step, oldest first.
fn take_last(steps: &mut Vec<Written>) -> Vec<Written> {
    let together = |pair: &[Written]| pair[1].when.abs_diff(pair[0].when) <= BREATH;
    let apart = steps.windows(2).rposition(|pair| !together(pair));
    steps.split_off(apart.map_or(0, |at| at + 1))
}

/// The note with its pending input and undo history.
pub(super) struct DocumentNote {
    document: Document,
    text: String,
    /// The version that is displayed, without the pending input.
    version: Vec<ChangeHash>,
    typed: Option<(Step, Duration)>,
    done: Vec<Written>,
    undone: Vec<Written>,
    reborn: Reborn,
    /// The character positions of that version, computed on demand.
    letters: OnceCell<Letters>,
}

impl DocumentNote {
    pub(super) fn new(space: &Space) -> Self {
        Self {
            document: space.document("note"),
            text: String::new(),
            version: Vec::new(),
            typed: None,
            done: Vec::new(),
            undone: Vec::new(),
            reborn: Reborn::default(),
            letters: OnceCell::new(),
        }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn splice(&mut self, at: usize, delete: usize, insert: &str, now: Duration) {
        let (typed, _) = self.typed.get_or_insert_with(|| (Step { at, ..Step::default() }, now));
        typed.extend(&self.text, at, delete, insert);
        replace_in(&mut self.text, at, delete, insert);
        self.undone.clear();
    }

    /// Returns when pending input must be written: after a short delay, or at once if the caret has moved away.
    pub(super) fn due(&self, caret: usize) -> Option<Duration> {
        let (typed, since) = self.typed.as_ref()?;
        Some(if caret == typed.end() { *since + MOMENT } else { *since })
    }

    pub(super) fn refresh(&mut self, is_due: bool, places: &mut [usize]) -> Result<Option<Commit<()>>> {
        let doc = self.document.load()?;
        let is_news = doc.get_heads() != self.version;
        let Some((step, when)) = self.typed.take_if(|_| is_due || is_news) else {
            if is_news {
                let name = |text, at| doc.get_cursor(text, at, Some(&self.version));
                let marks = match find_text(&doc, TEXT)? {
                    Some(text) => places.iter().map(|place| mark(*place, |at| name(&text, at))).collect(),
                    None => Vec::new(),
                };
                self.show(&marks, places)?;
            }
            return Ok(None);
        };
        drop(doc);
        let (written, marks, commit) = self.write(|tx, text, reborn, version| {
            let before = |at| tx.get_cursor(text, at, Some(version));
            let left = mark(step.at, before);
            let gone = step.gone.chars().zip(step.at..);
            let gone = gone.map(|(letter, at)| Ok(Letter { letter, name: before(at)?.to_string() }));
            let gone = gone.collect::<Result<Vec<_>, AutomergeError>>()?;
            let known = (tx.base_heads() == version).then_some(step.at);
            let (at, written) = replace(tx, text, (reborn, known), left, &gone, &step.come, when)?;
            let (end, grown) = (step.end(), length(&step.come));
            // The cursor of a character in the displayed text, which includes the step.
            let name = |letter: usize| match letter {
                letter if letter >= end => {
                    tx.get_cursor(text, letter - grown + length(&step.gone), Some(version))
                }
                letter if letter >= step.at => tx.get_cursor(text, letter - step.at + at, None),
                letter => tx.get_cursor(text, letter, Some(version)),
            };
            Ok((written, places.iter().map(|place| mark(*place, name)).collect::<Vec<Mark>>()))
        })?;
        self.done.extend(written.filter(|written| !written.gone.is_empty() || !written.come.is_empty()));
        self.done.drain(..self.done.len().saturating_sub(STEPS));
        self.show(&marks, places)?;
        Ok(Some(commit))
    }

    pub(super) fn cursor(&self, place: usize) -> Result<String> {
        let doc = self.document.load()?;
        let place = match &self.typed {
            Some((step, _)) if place > step.at => {
                place.max(step.end()) - length(&step.come) + length(&step.gone)
            }
            _ => place,
        };
        let cursor = find_text(&doc, TEXT)?
            .filter(|text| place < doc.length_at(text, &self.version))
            .map(|text| doc.get_cursor(text, place, Some(&self.version)))
            .transpose()?;
        Ok(cursor.unwrap_or(Cursor::End).to_string())
    }

    pub(super) fn place(&self, cursor: &str) -> Option<usize> {
        if cursor == Cursor::End.to_string() {
            return Some(length(&self.text));
        }
        let place = *self.letters().get(cursor)?;
        let place = match &self.typed {
            Some((step, _)) if place >= step.at => {
                (place + length(&step.come)).saturating_sub(length(&step.gone))
            }
            _ => place,
        };
        Some(place.min(length(&self.text)))
    }

    fn letters(&self) -> &Letters {
        self.letters.get_or_init(|| {
            let letters = self.document.load().ok().and_then(|doc| {
                let text = find_text(&doc, TEXT).ok()??;
                letters(&*doc, &text).ok()
            });
            letters.unwrap_or_default()
        })
    }

    pub(super) fn undo(&mut self) -> Result<Option<usize>> {
        drop(self.refresh(true, &mut [])?);
        let steps = take_last(&mut self.done);
        let (turned, caret) = self.turn(steps)?;
        self.undone.extend(turned);
        Ok(caret)
    }

    pub(super) fn redo(&mut self) -> Result<Option<usize>> {
        drop(self.refresh(true, &mut [])?);
        let steps = take_last(&mut self.undone);
        let (turned, caret) = self.turn(steps)?;
        self.done.extend(turned);
        Ok(caret)
    }

    fn turn(&mut self, steps: Vec<Written>) -> Result<(Vec<Written>, Option<usize>)> {
        let (mut turned, mut caret) = (Vec::new(), None);
        for step in steps.into_iter().rev() {
            let (written, end, commit) = self.write(|tx, text, reborn, _| {
                let come: String = step.gone.iter().map(|letter| letter.letter).collect();
                let (at, written) =
                    replace(tx, text, (reborn, None), step.left.clone(), &step.come, &come, step.when)?;
                // Reinserted characters have new cursors, but older steps refer to the old ones.
                let names = step.gone.iter().zip(&written.come);
                reborn.extend(names.map(|(old, new)| (old.name.clone(), new.name.clone())));
                let end = at + written.come.len();
                Ok((written, Some(end)))
            })?;
            commit.detach()?;
            turned.extend(written);
            caret = end.or(caret);
        }
        self.show(&[], &mut [])?;
        Ok((turned, caret))
    }

    /// Writes one change. If a peer has cleared the document, cursors no longer resolve. The whole displayed text is then
    /// written instead, because the content matters more than its history.
    fn write<T: Default>(
        &mut self,
        act: impl FnOnce(
            &mut Transaction<'_>,
            &ObjId,
            &mut Reborn,
            &[ChangeHash],
        ) -> Result<(Written, T), AutomergeError>,
    ) -> Result<(Option<Written>, T, Commit<()>)> {
        if self.document.text(TEXT)?.is_none() {
            // `splice` creates the same text object on every device. A custom edit would not.
            self.document.splice(TEXT, 0, 0, "").detach()?;
        }
        let (reborn, version) = (&mut self.reborn, &self.version);
        let mut outcome = None;
        let commit = self.document.edit(|tx| {
            if let Some((_, text)) = tx.get(ROOT, TEXT)? {
                outcome = Some(act(tx, &text, reborn, version)?);
            }
            Ok(())
        });
        match outcome {
            Some((written, more)) => Ok((Some(written), more, commit)),
            None => Ok((None, T::default(), self.document.update_text(TEXT, &self.text))),
        }
    }

    fn show(&mut self, marks: &[Mark], places: &mut [usize]) -> Result<()> {
        let doc = self.document.load()?;
        self.version = doc.get_heads();
        self.text = text(&doc, TEXT)?.unwrap_or_default();
        self.letters = OnceCell::new();
        let length = length(&self.text);
        for (place, mark) in places.iter_mut().zip(marks) {
            *place = find(mark, self.letters()).min(length);
        }
        Ok(())
    }
}

/// Anchors a position to the characters before it.
fn mark(place: usize, name: impl Fn(usize) -> Result<Cursor, AutomergeError>) -> Mark {
    let before = (place.saturating_sub(BEFORE)..place).rev();
    before.map_while(|at| name(at).ok()).map(|name| name.to_string()).collect()
}

fn find(mark: &Mark, letters: &Letters) -> usize {
    mark.iter().find_map(|name| letters.get(name)).map_or(0, |at| at + 1)
}

fn letters<D: ReadDoc>(doc: &D, text: &ObjId) -> Result<Letters, AutomergeError> {
    (0..doc.length(text)).map(|at| Ok((doc.get_cursor(text, at, None)?.to_string(), at))).collect()
}

/// Removes characters, inserts others after a mark, and returns the position. Characters that peers removed are skipped,
/// and text that peers inserted between them stays. `known` gives the position if the text has not changed since.
fn replace(
    tx: &mut Transaction<'_>,
    text: &ObjId,
    (reborn, known): (&Reborn, Option<usize>),
    left: Mark,
    gone: &[Letter],
    come: &str,
    when: Duration,
) -> Result<(usize, Written), AutomergeError> {
    let now = |name: &String| {
        let mut name = name;
        while let Some(next) = reborn.get(name) {
            name = next;
        }
        name.clone()
    };
    let left: Mark = left.iter().map(now).collect();
    let gone = gone.iter().map(|it| Letter { letter: it.letter, name: now(&it.name) });
    let (at, mut there): (usize, Vec<(usize, Letter)>) = match known {
        Some(at) => (at, (at..).zip(gone).collect()),
        None => {
            let letters = letters(tx, text)?;
            (find(&left, &letters), gone.filter_map(|it| Some((*letters.get(&it.name)?, it))).collect())
        }
    };
    there.sort_by_key(|(at, _)| *at);
    for (at, _) in there.iter().rev() {
        tx.splice_text(text, *at, 1, "")?;
    }
    let at = at - there.iter().filter(|(place, _)| *place < at).count();
    tx.splice_text(text, at, 0, come)?;
    let came = come.chars().zip(at..);
    let came =
        came.map(|(letter, at)| Ok(Letter { letter, name: tx.get_cursor(text, at, None)?.to_string() }));
    let come = came.collect::<Result<_, AutomergeError>>()?;
    Ok((at, Written { left, gone: there.into_iter().map(|(_, letter)| letter).collect(), come, when }))
}

fn part(text: &str, from: usize, to: usize) -> &str {
    &text[byte(text, from)..byte(text, to)]
}
