//! The API for data that follows from the rows: the [change feed](crate::feed) and [indexes](crate::index).

use alloc::vec::Vec;
use core::ops::ControlFlow;

use crate::derived::feed::{Cursor, Record, Retention};
use crate::derived::index::{self, IndexSpec};
use crate::engine::machine::Engine;
use crate::replica::Snapshot;
use crate::state::Overlay;
use crate::state::indexes::Reach;
use crate::store::{Store, StoreError};

impl<S: Store> Engine<S> {
    /// Keeps the keys of changed rows in memory from now on, for [`Reader::recent_rows`](crate::engine::Reader::recent_rows).
    pub fn track_rows(&mut self) {
        self.space.overlay.recent.enable();
    }

    /// Keeps a change feed from the next commit on, or none if `retention` is `None`. The store remembers the setting.
    pub fn keep_feed(&mut self, retention: Option<Retention>) {
        self.space.feed.set_retention(retention);
    }

    /// The durable retention of the feed.
    pub fn feed_retention(&self) -> Option<Retention> {
        self.space.feed.retention()
    }

    /// The cursor after all durable changes. `None` while no feed is kept.
    pub fn feed_end(&self) -> Option<Cursor> {
        self.space.feed.end()
    }

    /// Visits the durable changes after a cursor, oldest first, until `visit` breaks. Returns the new cursor.
    ///
    /// `None` means a gap: the next change was dropped, the cursor belongs to another history, or no feed is kept. The reader
    /// then starts again from a [durable snapshot](Self::durable_snapshot).
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn read_feed(
        &self,
        after: &Cursor,
        visit: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<Option<Cursor>, StoreError> {
        self.space.feed.read(self.space.overlay.store(), self.space.planted, after, visit)
    }

    /// The durable state, and its cursor in the feed if one is kept. It costs a handle on the store.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn durable_snapshot(&self) -> Result<(Snapshot<S>, Option<Cursor>), StoreError>
    where
        S: Clone,
    {
        let overlay = Overlay::open(self.space.overlay.store().clone())?;
        Ok((Snapshot { overlay, wall_ms: self.space.wall.ms }, self.feed_end()))
    }

    /// Builds about two thousand rows of an index. Returns `true` once it lists every row in memory. It is durable with the
    /// next commit. Writes between the steps update the index.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn build_index(&mut self, index: &IndexSpec) -> Result<bool, StoreError> {
        // A merge replaces what is in memory, so the step would be lost.
        Ok(!self.space.is_merging() && index::build(&mut self.space.overlay, index)?)
    }

    /// Does one step of dropping an index. Returns `true` once it is gone in memory. It is unused from the first step on.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn drop_index(&mut self, index: &IndexSpec) -> Result<bool, StoreError> {
        Ok(!self.space.is_merging() && index::remove(&mut self.space.overlay, index)?)
    }

    /// Discards the feed and the indexes, after a check has failed. Readers of the feed find a gap, and indexes can be built again.
    pub fn give_up_derived(&mut self) {
        self.space.feed.discard();
        index::discard_all(&mut self.space.overlay);
    }

    /// The secondary indexes, complete or not.
    pub fn indexes(&self) -> Vec<IndexSpec> {
        let used = self.space.overlay.indexes.list().iter().filter(|index| index.reach != Reach::Dropped);
        used.filter(|index| !index.spec.is_expiry()).map(|index| index.spec.clone()).collect()
    }
}
