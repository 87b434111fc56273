//! Tables against naive models. Each model is also run without one of its rules, and must then disagree with the table.

mod payloads;
mod references;
mod registers;
mod replay;
mod steps;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rejoin_core::crdt::{Draft, TableView};
use rejoin_core::row::{DataError, Fields, Rows};
use rejoin_core::{Dot, ReplicaId, Timestamp, Value};

/// Replicas that write and merge in a seeded order.
struct Devices {
    rows: Vec<Rows>,
    random: StdRng,
}

impl Devices {
    fn new(seed: u64, count: usize) -> Self {
        Self { rows: vec![Rows::new(); count], random: StdRng::seed_from_u64(seed) }
    }

    fn below(&mut self, end: usize) -> usize {
        self.random.random_range(0..end)
    }

    fn any(&mut self) -> usize {
        self.below(self.rows.len())
    }

    /// One transaction at a time in milliseconds. It writes nothing if it fails.
    fn write<T>(
        &mut self,
        device: usize,
        millis: u64,
        act: impl FnOnce(&mut Draft<'_, Rows>) -> Result<T, DataError>,
    ) -> Result<T, DataError> {
        let (rows, author, time) = (&mut self.rows[device], replica(device), Timestamp::from_millis(millis));
        let mut draft = Draft::new(&*rows, Dot::new(author, rows.version_vector().seq(&author) + 1), time);
        let outcome = act(&mut draft)?;
        let writes = draft.into_writes();
        if !writes.rows.is_empty() {
            rows.commit(author, time, writes)?;
        }
        Ok(outcome)
    }

    fn merge(&mut self, into: usize, from: usize) {
        let from = self.rows[from].clone();
        self.rows[into].merge(&from);
    }

    fn merge_all(&mut self) {
        (1..self.rows.len()).for_each(|from| self.merge(0, from));
        (1..self.rows.len()).for_each(|into| self.merge(into, 0));
    }
}

/// Ids that differ in their first bytes, as real ones do.
fn replica(device: usize) -> ReplicaId {
    ReplicaId::from_bytes([u8::try_from(device + 1).unwrap(); 16])
}

fn table(path: &str) -> TableView {
    TableView::at(path).unwrap()
}

fn fields<const N: usize>(named: [(&str, Value); N]) -> Fields {
    named.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
