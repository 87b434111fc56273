//! Texts against plain strings and naive models.

mod histories;
mod keys;
mod laws;
mod marks;
mod places;
mod planted;
mod setting;

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rejoin_core::crdt::text::{Grow, LoadedText, Unit};
use rejoin_core::crdt::{Draft, TextView};
use rejoin_core::row::{DataError, Rows};
use rejoin_core::{Dot, ReplicaId, Timestamp, Value};

fn view() -> TextView {
    TextView::at("body").unwrap()
}

/// A replica that keeps its text loaded, as an app does.
#[derive(Clone)]
struct Device {
    id: ReplicaId,
    rows: Rows,
    text: LoadedText,
    clock: u64,
}

impl Device {
    fn new(id: u128) -> Self {
        Self { id: ReplicaId::from_u128(id), rows: Rows::new(), text: LoadedText::new(view(), 0), clock: 0 }
    }

    /// Devices that all hold a text, which the first has typed.
    fn with<const N: usize>(text: &str) -> [Self; N] {
        let mut first = Self::new(1);
        first.replace(0..0, text);
        std::array::from_fn(|number| match number {
            0 => first.clone(),
            _ => Self::new(number as u128 + 1).merged(&first),
        })
    }

    /// One transaction, without a refresh. It writes nothing if it fails.
    fn write(
        &mut self,
        act: impl FnOnce(&mut LoadedText, &mut Draft<'_, Rows>) -> Result<(), DataError>,
    ) -> Result<(), DataError> {
        self.clock += 1;
        // Several transactions share a time, as those of one delta do.
        let (time, next) =
            (Timestamp(self.clock / 3), Dot::new(self.id, self.rows.version_vector().seq(&self.id) + 1));
        let mut draft = Draft::new(&self.rows, next, time);
        act(&mut self.text, &mut draft)?;
        let writes = draft.into_writes();
        if !writes.rows.is_empty() {
            self.rows.commit(self.id, time, writes)?;
        }
        Ok(())
    }

    fn replace(&mut self, range: Range<usize>, new: &str) {
        self.write(|text, rows| text.replace(rows, Unit::Chars, range, new)).unwrap();
    }

    fn set(&mut self, new: &str) {
        self.write(|text, rows| text.set(rows, new)).unwrap();
    }

    fn mark(&mut self, range: Range<usize>, name: &str, value: impl Into<Value>) {
        self.write(|text, rows| text.mark(rows, Unit::Chars, range, name, &value.into(), Grow::of(name)))
            .unwrap();
    }

    fn compact(&mut self) {
        self.write(|text, rows| text.compact(rows).map(drop)).unwrap();
    }

    fn restart(&mut self) {
        self.text = view().load(&self.rows).unwrap();
    }

    fn merge(&mut self, other: &Self) {
        self.rows.merge(&other.rows);
        self.text.refresh(&self.rows).unwrap();
    }

    fn merged(mut self, other: &Self) -> Self {
        self.merge(other);
        self
    }

    /// The text, which must be the same if it is loaded again.
    fn get(&self) -> String {
        assert_eq!(self.text.spans(), view().load(&self.rows).unwrap().spans());
        self.text.to_string()
    }

    fn len(&self) -> usize {
        self.text.len(Unit::Chars)
    }

    fn bytes(&self) -> usize {
        rejoin_core::codec::encode(&self.rows).len()
    }
}

/// Merges two devices both ways, and returns their common text.
fn meet(one: &mut Device, other: &mut Device) -> String {
    one.merge(other);
    other.merge(one);
    assert_eq!(one.text.spans(), other.text.spans());
    assert_eq!(one.get(), other.get());
    one.get()
}

struct Random(StdRng);

impl Random {
    fn new(seed: u64) -> Self {
        Self(StdRng::seed_from_u64(seed))
    }

    fn below(&mut self, end: usize) -> usize {
        self.0.random_range(0..end)
    }

    /// A range of at most `longest` within `length`.
    fn range(&mut self, length: usize, longest: usize) -> Range<usize> {
        let start = self.below(length + 1);
        start..start + self.below(longest.min(length - start) + 1)
    }

    fn letters(&mut self, longest: usize, alphabet: &str) -> String {
        let alphabet: Vec<char> = alphabet.chars().collect();
        (0..self.below(longest + 1)).map(|_| alphabet[self.below(alphabet.len())]).collect()
    }
}
