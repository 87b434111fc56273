//! Incremental folds of a log.
//!
//! Folding a million entries again for each new one is too slow. Continuing from the last result is not always correct,
//! because an entry that was written offline sorts *between* older entries.
//!
//! So the fold keeps a few checkpoints, more densely near the end of the log. It finds new entries by their dots,
//! without scanning the log, and resumes from the last checkpoint before the earliest one. With no new entries, a fold
//! costs one lookup per replica. Otherwise it also folds the entries after that checkpoint.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use rejoin_core::VersionVector;
use rejoin_core::crdt::{LogView, Place};
use rejoin_core::engine::Reader;
use rejoin_net::replica::Storage;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::log::line;
use super::{Decoder, Readable};
use crate::{Line, Log, Result};

/// Number of entries between two checkpoints.
const EVERY: usize = 512;
/// Maximum number of checkpoints.
const MOST: usize = 24;

/// Intermediate results from which a fold can resume: see [`Log::fold_on`]. An app can store them with serde.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoints<S> {
    start: S,
    /// Sorted by position in the log.
    marks: Vec<Mark<S>>,
    seen: VersionVector,
}

/// A checkpoint: the result and the number of all entries up to and including `place`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Mark<S> {
    place: Place,
    result: S,
    entries: u64,
}

impl<S: Clone> Checkpoints<S> {
    /// Creates empty checkpoints for a fold with the initial value `start`.
    pub fn new(start: S) -> Self {
        Self { start, marks: Vec::new(), seen: VersionVector::new() }
    }

    /// Returns the result of the last fold.
    pub fn result(&self) -> &S {
        self.marks.last().map_or(&self.start, |mark| &mark.result)
    }

    /// Returns the number of checkpoints.
    pub fn len(&self) -> usize {
        self.marks.len()
    }

    /// Returns whether no entry has been folded yet.
    pub fn is_empty(&self) -> bool {
        self.marks.is_empty()
    }

    /// Removes the checkpoints at or after `place`, and returns the newest of them.
    fn forget_from(&mut self, place: &Place) -> Option<Mark<S>> {
        self.marks.split_off(self.marks.partition_point(|mark| mark.place < *place)).pop()
    }

    fn entries(&self) -> u64 {
        self.marks.last().map_or(0, |mark| mark.entries)
    }

    /// Adds the newest checkpoint. Above the limit, drops the one that saves a late entry the smallest share of its steps.
    /// The gaps then grow with the distance from the end.
    ///
    /// The two checkpoints around the log's `first` entry stay. After a trim, no earlier one can replace them.
    fn push(&mut self, mark: Mark<S>, first: Option<Place>) {
        self.marks.push(mark);
        if self.marks.len() <= MOST {
            return;
        }
        let trimmed = self.marks.partition_point(|mark| Some(mark.place) < first);
        let steps_from = |at: usize| u128::from(self.entries().saturating_sub(self.marks[at].entries)) + 1;
        let spare = (1..self.marks.len() - 1).filter(|at| *at != trimmed && at + 1 != trimmed);
        if let Some(at) = spare.min_by_key(|at| (steps_from(at - 1) << 16) / steps_from(at + 1)) {
            self.marks.remove(at);
        }
    }
}

impl<T: Serialize + DeserializeOwned + 'static> Log<T> {
    /// Like [`Log::fold`], but resumes from `checkpoints` and updates them. Pass the same `step` every time.
    ///
    /// Folded entries stay in the result after they are [trimmed](Log::trim). To keep a log short, fold it, store the
    /// checkpoints, then trim it. A late entry is applied on top of the newest result if an entry was trimmed after
    /// the checkpoint that precedes it.
    ///
    /// Entries that are undone or revoked after the fold stay in the result too. A fold with new checkpoints leaves them
    /// out, but it also leaves out all trimmed entries.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # let board = rejoin::Node::memory().await?.create("board").await?;
    /// let account = board.log::<i64>("account");
    /// let mut balance = rejoin::Checkpoints::new(0);
    /// account.append(100).await?;
    /// account.append(-30).await?;
    /// assert_eq!(account.fold_on(&mut balance, |sum, line| sum + line.value)?, 70);
    /// account.append(5).await?;
    /// assert_eq!(account.fold_on(&mut balance, |sum, line| sum + line.value)?, 75);
    /// # Ok(())
    /// # }
    /// ```
    pub fn fold_on<S: Clone>(
        &self,
        checkpoints: &mut Checkpoints<S>,
        step: impl FnMut(S, Line<T>) -> S,
    ) -> Result<S> {
        let view = self.0.view()?;
        let mut next = checkpoints.clone();
        // The fold works on a copy, so an error leaves the checkpoints unchanged.
        self.0.space.replica().read(|reader| fold_on(reader, view, &mut next, step))?;
        *checkpoints = next;
        Ok(checkpoints.result().clone())
    }

    /// Returns the log as it was at a version, without the entries that were trimmed since.
    ///
    /// Get a version from [`Space::version`](crate::Space::version), or from a token with
    /// [`Space::version_at`](crate::Space::version_at).
    pub fn at(&self, version: &VersionVector) -> Result<Vec<Line<T>>> {
        let mut lines = Vec::new();
        self.0.read(|view, rows| {
            view.visit_at(rows, version, |entry| {
                lines.push(entry);
                ControlFlow::Continue(())
            })
        })?;
        let decoder = self.0.decoder()?;
        Ok(Readable::of(lines.into_iter().map(|entry| line(&decoder, entry))).finish())
    }
}

fn fold_on<T: DeserializeOwned, S: Clone>(
    reader: &Reader<'_, Storage>,
    view: &LogView,
    checkpoints: &mut Checkpoints<S>,
    step: impl FnMut(S, Line<T>) -> S,
) -> Result<()> {
    let (mut first, mut news, mut seen) = (None::<Place>, BTreeSet::new(), checkpoints.seen.clone());
    reader.visit_since(&checkpoints.seen, &mut |row, dot| {
        seen.observe(dot.replica, dot.seq);
        if row.as_bytes().starts_with(view.object().prefix())
            && let Some(place) = Place::from_bytes(row.element())
        {
            first = first.into_iter().chain([place]).min();
            // The first fold needs no list of new entries. An entry with a known id was trimmed and has come back.
            if !checkpoints.is_empty() && !checkpoints.seen.contains(&place.name()) {
                news.insert(place);
            }
        }
    })?;
    checkpoints.seen = seen;
    let Some(first) = first else { return Ok(()) };
    let newest = checkpoints.forget_from(&first);
    let only = match newest {
        Some(newest) if !are_there(reader, view, checkpoints, &newest, &news)? => Some((newest, news)),
        _ => None,
    };
    go_on(reader, view, checkpoints, only, step)
}

/// Whether the log still has all entries between the last checkpoint in `left` and `newest`.
fn are_there<S: Clone>(
    reader: &Reader<'_, Storage>,
    view: &LogView,
    left: &Checkpoints<S>,
    newest: &Mark<S>,
    news: &BTreeSet<Place>,
) -> Result<bool> {
    let (behind, mut entries) = (left.marks.last().map(|mark| mark.place), left.entries());
    view.visit(reader, behind.as_ref(), |entry| {
        if entry.place > newest.place {
            return ControlFlow::Break(());
        }
        entries += u64::from(behind != Some(entry.place) && !news.contains(&entry.place));
        ControlFlow::Continue(())
    })?;
    Ok(entries >= newest.entries)
}

/// Folds the entries after the last checkpoint. If some were trimmed, `only` gives the newest result and the new
/// entries to apply to it.
fn go_on<T: DeserializeOwned, S: Clone>(
    reader: &Reader<'_, Storage>,
    view: &LogView,
    checkpoints: &mut Checkpoints<S>,
    only: Option<(Mark<S>, BTreeSet<Place>)>,
    mut step: impl FnMut(S, Line<T>) -> S,
) -> Result<()> {
    let behind = checkpoints.marks.last().map(|mark| mark.place);
    let (mut entries, mut result) = (checkpoints.entries(), Some(checkpoints.result().clone()));
    let (mut last, mut failed, mut since) = (None, None, 0);
    if let Some((newest, _)) = &only {
        (entries, result, last) = (newest.entries, Some(newest.result.clone()), Some(newest.place));
    }
    let (decoder, mut first) = (Decoder::of(view.object()), None);
    view.visit(reader, None, |entry| {
        first = Some(entry.place);
        ControlFlow::Break(())
    })?;
    view.visit(reader, behind.as_ref(), |entry| {
        let is_news = only.as_ref().is_none_or(|(_, news)| news.contains(&entry.place));
        if behind == Some(entry.place) || !is_news {
            return ControlFlow::Continue(());
        }
        match line(&decoder, entry) {
            Ok(line) => {
                let place = line.place;
                // Two stores with one id may have written at the same position. Never put a checkpoint between such
                // entries.
                if since >= EVERY
                    && last != Some(place)
                    && only.is_none()
                    && let Some((place, result)) = last.zip(result.clone())
                {
                    checkpoints.push(Mark { place, result, entries }, first);
                    since = 0;
                }
                result = result.take().map(|result| step(result, line));
                (last, since, entries) = (last.max(Some(place)), since + 1, entries + 1);
                ControlFlow::Continue(())
            }
            Err(error) => {
                failed = Some(error.into());
                ControlFlow::Break(())
            }
        }
    })?;
    if let Some(error) = failed {
        return Err(error);
    }
    if let Some((place, result)) = last.zip(result) {
        checkpoints.push(Mark { place, result, entries }, first);
    }
    Ok(())
}
