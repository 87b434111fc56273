//! Random edits of the board, which simulate several users.

use fastrand::Rng;
use rejoin::core::row::DataError;
use rejoin::{Error, Result, Space};

use crate::model::{Column, Content, Model, Place};

const TITLES: [&str; 12] = [
    "Book the hut",
    "Pack the tent",
    "Ask Cy for the map",
    "Buy gas",
    "Charge the lamps",
    "Check the weather",
    "Dry the boots",
    "Find the compass",
    "Mend the zip",
    "Plan the second day",
    "Share the photos",
    "Water for two days",
];
const TAGS: [&str; 6] = ["food", "gear", "later", "maps", "train", "weather"];
const WORDS: [&str; 8] = ["meet ", "at ", "the ", "station, ", "bring ", "gloves ", "and ", "tea. "];
/// The number of cards stays in this range.
const CARDS: std::ops::Range<usize> = 8..14;
/// A note longer than this is replaced.
const NOTE: usize = 300;

/// Generates edits from a seed.
pub(super) struct Editor(Rng);

impl Editor {
    pub(super) fn new(seed: u64) -> Self {
        Self(Rng::with_seed(seed))
    }

    /// Adds the first cards, so that the board does not start empty.
    pub(super) fn begin(space: &Space) -> Result<()> {
        let model = Model::new(space);
        let places = Column::ALL.iter().flat_map(|column| [column; 2]);
        TITLES.iter().zip(places).try_for_each(|(title, column)| model.add(title, *column).detach().map(drop))
    }

    /// Makes one edit on one of the replicas.
    pub(super) fn edit(&mut self, spaces: &[Space]) -> Result<()> {
        let space = &spaces[self.0.usize(..spaces.len())];
        let model = Model::new(space);
        match self.0.u8(..10) {
            0..=5 => match self.card(&model) {
                // Another replica has removed the card since it was chosen.
                Err(Error::Data(DataError::NoItem)) => Ok(()),
                outcome => outcome,
            },
            6 => model.like().detach(),
            7 | 8 => self.tag(&model),
            _ => self.note(space),
        }
    }

    fn card(&mut self, model: &Model) -> Result<()> {
        let Content { cards, .. } = model.read()?;
        let (title, column) = (self.one(&TITLES), self.one(&Column::ALL));
        let act = if cards.len() < CARDS.start { 0 } else { self.0.u8(..4) };
        if act == 0 && cards.len() < CARDS.end {
            return model.add(title, column).detach().map(drop);
        }
        let card = self.one(&cards).id;
        match act {
            0 => model.remove(&card).detach(),
            1 => model.rename(&card, title).detach(),
            _ => {
                let before = Some(self.one(&cards)).filter(|next| next.column == column && next.id != card);
                model.place(&card, &Place { column, before: before.map(|next| next.id) }).detach()
            }
        }
    }

    fn tag(&mut self, model: &Model) -> Result<()> {
        let tag = self.one(&TAGS);
        let is_there = model.read()?.tags.iter().any(|there| there == tag);
        if is_there { model.untag(tag).detach() } else { model.tag(tag).detach() }
    }

    fn note(&mut self, space: &Space) -> Result<()> {
        let word = self.one(&WORDS);
        // Read the length inside the edit, because it may change before the edit runs.
        let edit = space.text(crate::model::NOTE).edit(|text| match text.len() {
            length if length > NOTE => text.set(word),
            length => text.replace(length..length, word),
        });
        edit.detach()
    }

    fn one<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.0.usize(..of.len())].clone()
    }
}
