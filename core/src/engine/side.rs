//! The API for a host that saves local writes while a long merge occupies its store.

use crate::engine::machine::Engine;
use crate::state::side::SideRecord;
use crate::store::{Changes, Store, Table};

impl<S: Store> Engine<S> {
    /// Gives each merge of at least `dots` dots a commit without listed changes. While that commit is in flight, the host can
    /// make local writes durable as [side records](Self::side_record).
    pub const fn save_beside_merges(&mut self, dots: u64) {
        self.space.intake.side.long_from = Some(dots);
    }

    /// The local writes that wait for a long merge, if any.
    ///
    /// Save one record at a time, and [report it](Self::side_record_saved) before the result of the merge.
    pub fn side_record(&mut self) -> Option<SideRecord> {
        self.health().ok()?;
        self.space.side_record().map_err(|error| self.fail(error)).ok()?
    }

    /// Reports that a record is durable. Its writes are [durable](Self::is_durable) now. Peers get them after the merge.
    ///
    /// # Panics
    /// If the host reports another record than the next, or reports it after the merge.
    pub fn side_record_saved(&mut self, record: SideRecord) {
        let is_next = self.space.intake.side.next_key().is_some_and(|key| key == record.key);
        assert!(
            is_next && self.space.is_merging(),
            "the host reports side records in order, during their merge"
        );
        self.space.intake.side.on_saved(record);
    }

    /// Whether writes are saved that the store does not show yet.
    pub fn has_side_records(&self) -> bool {
        self.space.intake.side.entries().next().is_some()
    }

    /// What a copy of the store needs besides its tables: the side records, including the one that may be on its way.
    pub fn side_records(&mut self) -> Changes {
        let (mut changes, unsaved) = (Changes::default(), self.side_record());
        let unsaved = unsaved.iter().map(|record| (record.key.clone(), &*record.value));
        for (key, value) in self.space.intake.side.entries().chain(unsaved) {
            changes.push(Table::Meta, &key, Some(value));
        }
        changes
    }
}
