//! A text workload: it types words letter by letter, deletes and marks words, and compacts the rows.
//!
//! The oracle treats these as ordinary rows. After convergence, each word whose transaction survived must show once and in one piece,
//! unless a surviving transaction deleted it. That holds through crashes, restores, renames and bulk syncs.

use std::ops::Range;

use rejoin_core::crdt::TextView;
use rejoin_core::crdt::text::{Grow, Unit};
use rejoin_core::engine::{ReadError, WriteError};
use rejoin_core::row::{ReadRows, WriteRows};

use crate::draw::Draw;
use crate::oracle::{Violation, broken};

fn view() -> TextView {
    TextView::at("views/x").expect("a path")
}

/// Makes one edit. Returns the word that it typed, deleted (after `-`) or marked (after `*`).
pub(crate) fn write<W: WriteRows<Error = WriteError>>(
    tx: &mut W,
    draw: &mut Draw,
) -> Result<Option<String>, WriteError> {
    let mut text = view().load(tx)?;
    let shown = text.to_string();
    let starts: Vec<usize> = shown.match_indices('[').map(|(at, _)| at).chain([shown.len()]).collect();
    let words: Vec<Range<usize>> = starts.windows(2).map(|pair| pair[0]..pair[1]).collect();
    match (draw.below(8), draw.pick(&words).cloned()) {
        (0 | 1, Some(word)) => {
            text.replace(tx, Unit::Bytes, word.clone(), "")?;
            text.compact(tx)?;
            Ok(Some(format!("-{}", &shown[word])))
        }
        (2, Some(word)) => {
            text.mark(tx, Unit::Bytes, word.clone(), "link", &true.into(), Grow::None)?;
            Ok(Some(format!("*{}", &shown[word])))
        }
        (3 | 4, Some(_)) => text.compact(tx).map(|_| None),
        _ => {
            // Most words go to an end, so that machines type at one place.
            let at = [0, shown.len(), *draw.pick(&starts).expect("the end is one")][draw.index(3)];
            let (word, is_forwards) = (format!("[{:x}]", draw.below(1 << 40)), draw.chance(700));
            for typed in 0..word.len() {
                let (at, letter) =
                    if is_forwards { (at + typed, typed) } else { (at, word.len() - 1 - typed) };
                text.replace(tx, Unit::Bytes, at..at, &word[letter..=letter])?;
            }
            // A compaction copies the words that other machines are deleting.
            if draw.chance(500) {
                text.compact(tx)?;
            }
            Ok(Some(word))
        }
    }
}

/// Checks a text against what [`write`] returned in the transactions that a machine has.
pub(crate) fn check(rows: &impl ReadRows<Error = ReadError>, edits: &[&str]) -> Result<(), Violation> {
    let text = view().load(rows).or_else(|error| broken("store", format!("{error}")))?;
    let shown = text.to_string();
    for word in edits.iter().filter(|edit| edit.starts_with('[')) {
        let wanted = usize::from(!edits.contains(&&*format!("-{word}")));
        if shown.matches(word).count() != wanted {
            return broken("text", format!("{word} must show {wanted} times in {shown}"));
        }
    }
    // A deleted word leaves no trace, so a new word can lie partly between the edges of a concurrent mark on it.
    if edits.iter().filter_map(|edit| edit.strip_prefix('*')).any(|word| !shown.contains(word)) {
        return Ok(());
    }
    match text.spans().iter().find(|span| !span.text.starts_with('[') || !span.text.ends_with(']')) {
        Some(span) => broken("text", format!("a mark ends inside of a word: {span:?}")),
        None => Ok(()),
    }
}
