//! Protects the snapshots that are still read through an older database, after the file was reopened.
//!
//! redb keeps a snapshot's pages only in the database that took it. A new database can pin just the newest data.
//! Snapshots of that data stay readable until the next `show`. Older ones are stale, and are given up before the next write.

use std::sync::{Arc, Weak};

use rejoin_core::store::StoreError;

use super::handle::{Handle, Tables};

#[derive(Default)]
pub(super) struct Readers {
    /// The snapshot that the host reads.
    shown: Weak<Tables>,
    /// Pins the pages of the newest data, for the retired handles.
    pin: Option<Arc<Tables>>,
    /// The snapshots of retired handles that the pin does not cover.
    stale: Vec<Weak<Tables>>,
    /// The handles that have failed since the last `show`.
    retired: Vec<Weak<Handle>>,
    /// The handles that were replaced without a failure. Their pins last only until the next failure.
    replaced: Vec<Weak<Handle>>,
}

impl Readers {
    pub(super) fn add_replaced(&mut self, handle: &Arc<Handle>) {
        self.replaced.push(Arc::downgrade(handle));
    }

    pub(super) fn add_retired(&mut self, handle: &Arc<Handle>) {
        self.retired.append(&mut self.replaced);
        self.retired.retain(|handle| handle.strong_count() > 0);
        self.retired.push(Arc::downgrade(handle));
    }

    pub(super) fn retired(&self) -> Vec<Arc<Handle>> {
        self.retired.iter().filter_map(Weak::upgrade).collect()
    }

    pub(super) fn set_pin(&mut self, pin: Arc<Tables>, stale: Vec<Weak<Tables>>) {
        (self.pin, self.stale) = (Some(pin), stale);
    }

    /// Gives up the stale snapshots, because a write will reuse their pages.
    ///
    /// Refuses a write of host values if the host's own snapshot is stale. That happens only between a commit and its
    /// `show`, and the host's reads must go on.
    pub(super) fn before_write(&mut self, is_commit: bool) -> Result<(), StoreError> {
        let is_shown = |tables: &Weak<Tables>| tables.ptr_eq(&self.shown) && tables.strong_count() > 0;
        if !is_commit && self.stale.iter().any(is_shown) {
            return Err(StoreError::Io("the last commit is not shown yet; show it first".into()));
        }
        self.stale.drain(..).filter_map(|tables| tables.upgrade()).for_each(|tables| tables.give_up());
        Ok(())
    }

    /// Notes that the host reads a snapshot of the newest database, and gives up the retired handles. Drop the result
    /// outside any lock: the last reference closes a database, which is slow.
    #[must_use]
    pub(super) fn show(&mut self, shown: Weak<Tables>) -> Vec<Arc<Handle>> {
        let retired = self.retired();
        retired.iter().for_each(|handle| handle.give_up());
        *self = Self { shown, replaced: std::mem::take(&mut self.replaced), ..Self::default() };
        retired
    }
}
