//! A document workload: it inserts words into one text, and sometimes replaces the changes with a saved document.
//!
//! The oracle treats these as ordinary rows. After convergence, all machines must also show the same text. It must contain every
//! word whose transaction survived, even if another machine saved the document concurrently.

use rejoin_core::crdt::DocumentView;
use rejoin_core::crdt::document::text;
use rejoin_core::engine::{ReadError, WriteError};
use rejoin_core::row::WriteRows;

use crate::counters::Sometimes;
use crate::draw::Draw;
use crate::oracle::{Violation, broken};
use crate::world::World;

const TEXT: &str = "body";

/// A word of the document or an edit of the native text, and the transaction that wrote it.
#[derive(Debug)]
pub struct Word {
    author: usize,
    seq: u64,
    word: String,
}

fn view() -> DocumentView {
    DocumentView::at("views/x").expect("a path")
}

/// Inserts a word at a random word boundary, or saves the whole document. Returns the inserted words.
pub fn write<W: WriteRows<Error = WriteError>>(
    tx: &mut W,
    draw: &mut Draw,
) -> Result<Vec<String>, WriteError> {
    let mut loaded = view().load(tx)?;
    if draw.chance(300) {
        loaded.save(tx)?;
        return Ok(Vec::new());
    }
    let word = format!("<{:x}>", draw.below(1 << 40));
    let is = text(loaded.doc(), TEXT)?.unwrap_or_default();
    let begins = is.match_indices('<').map(|(at, _)| at).chain([is.len()]);
    let at = *draw.pick(&begins.collect::<Vec<usize>>()).expect("the end is one");
    loaded.splice(tx, TEXT, at, 0, &word)?;
    Ok(vec![word])
}

impl World {
    /// Records the words of a transaction.
    pub(crate) fn wrote_words(&mut self, author: usize, seq: u64, words: Vec<String>) {
        self.counters.add(Sometimes::WordWritten, words.len() as u64);
        self.words.extend(words.into_iter().map(|word| Word { author, seq, word }));
    }

    /// Drops an author's words from seq `first` on, because those writes were lost.
    pub(crate) fn lost_words(&mut self, author: usize, first: u64) {
        self.words.retain(|word| word.author != author || word.seq < first);
    }

    /// Checks that after convergence every machine shows the same text, with all words.
    pub(crate) fn check_words(&self) -> Result<(), Violation> {
        let mut shown: Option<String> = None;
        for machine in &self.machines {
            let read = |machine: &crate::machine::Machine| -> Result<String, ReadError> {
                let loaded = view().load(&machine.engine().reader())?;
                Ok(text(loaded.doc(), TEXT)?.unwrap_or_default())
            };
            let is = read(machine).or_else(|error| broken("store", format!("{error}")))?;
            let covers = |word: &&Word| machine.view.vector.seq(word.author) >= word.seq;
            let words = self.words.iter().filter(covers);
            if self.oracle.exact {
                let edits: Vec<&str> = words.clone().map(|word| word.word.as_str()).collect();
                crate::texts::check(&machine.engine().reader(), &edits)?;
            }
            let mut words = words.filter(|word| word.word.starts_with('<'));
            if let Some(lost) = words.find(|word| !is.contains(&word.word)).filter(|_| self.oracle.exact) {
                return broken("document", format!("{lost:?} is not in {is:?}"));
            }
            if shown.get_or_insert_with(|| is.clone()) != &is {
                return broken("document", format!("{is:?} here, {shown:?} elsewhere"));
            }
        }
        Ok(())
    }
}
