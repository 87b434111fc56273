//! Links the letters that an undo restores to the deleted originals.
//!
//! Automerge cannot revive a letter, so an undo inserts a copy. Older undo steps, also those of other devices, still name
//! the original. The message of the undo's change links the two: see docs/format.md.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use automerge::{ActorId, Automerge};

/// The message prefix of a change that inserts copies.
pub(super) const MESSAGE: &str = "rejoin/restores";

/// The operation that inserted a letter: its actor and counter.
pub(super) type LetterId = (ActorId, u64);

/// Copies with consecutive counters, of originals with consecutive counters.
struct Run {
    /// How many operations of the change come before the first copy.
    offset: u64,
    length: u64,
    original: LetterId,
}

impl Run {
    fn parse(word: &str) -> Option<Self> {
        let mut parts = word.split(',');
        let mut number = || parts.next()?.parse::<u32>().ok().map(u64::from);
        let (offset, length, counter) = (number()?, number()?, number()?);
        Some(Self { offset, length, original: (parts.next()?.parse().ok()?, counter) })
    }
}

/// The copies that one change inserts.
#[derive(Default)]
pub(super) struct Copies(Vec<Run>);

impl Copies {
    pub(super) fn push(&mut self, offset: u64, original: &LetterId) {
        if let Some(run) = self.0.last_mut()
            && run.offset + run.length == offset
            && (&run.original.0, run.original.1 + run.length) == (&original.0, original.1)
        {
            run.length += 1;
        } else {
            self.0.push(Run { offset, length: 1, original: original.clone() });
        }
    }

    pub(super) fn message(&self) -> Option<String> {
        let word = |Run { offset, length, original: (actor, counter) }: &Run| {
            std::format!(" {offset},{length},{counter},{actor}")
        };
        (!self.0.is_empty()).then(|| [MESSAGE.into()].into_iter().chain(self.0.iter().map(word)).collect())
    }
}

/// All copies in a document, by the first of each run.
pub(super) struct Origins(BTreeMap<LetterId, Run>);

impl Origins {
    pub(super) fn of(doc: &Automerge) -> Self {
        let mut runs = BTreeMap::new();
        for change in doc.get_changes_meta(&[]) {
            let Some(words) = change.message.as_ref().and_then(|text| text.strip_prefix(MESSAGE)) else {
                continue;
            };
            for run in words.split(' ').filter_map(Run::parse) {
                runs.insert(((*change.actor).clone(), change.start_op + run.offset), run);
            }
        }
        Self(runs)
    }

    /// The original of a copy. Any other letter is its own original.
    pub(super) fn original(&self, letter: LetterId) -> LetterId {
        match self.0.range(..=&letter).next_back() {
            Some(((actor, first), run)) if *actor == letter.0 && letter.1 - first < run.length => {
                (run.original.0.clone(), run.original.1 + letter.1 - first)
            }
            _ => letter,
        }
    }
}
