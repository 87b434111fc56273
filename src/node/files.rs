//! Takes over the files of a data directory: opens all at once, or lists them to open them later.

use std::sync::Arc;

use rejoin_core::SpaceId;
use rejoin_net::PeerId;
use rejoin_net::network::Hints;

use super::catalog::Catalog;
use super::waking::Stores;
use super::{Builder, Node};
use crate::Result;
use crate::place::{Directory, Index, Stamp, fact};

/// Returns the spaces that stay closed for now, and those that must be opened at once.
pub(super) fn survey(
    settings: &Builder,
    directory: Option<&Directory>,
    own: &PeerId,
) -> Result<(Stores, Vec<SpaceId>)> {
    let mut catalog = Catalog::new(Hints::at(own));
    let Some(directory) = directory else { return Ok((Stores::new(catalog, None), Vec::new())) };
    let (mut files, sleeps) = (directory.spaces()?, settings.disk.awake.is_some());
    let is_indexed = sleeps || settings.disk.on_demand && directory.index().exists();
    if !is_indexed && !settings.disk.on_demand {
        // Opening every store outdates all of it.
        let _ = std::fs::remove_file(directory.index());
    }
    let (index, mut records) = is_indexed.then(|| Index::read(directory.index())).unzip();
    if is_indexed || settings.disk.on_demand && files.len() > 1 {
        files.retain(|id| {
            let record = records.as_mut().and_then(|records| records.remove(id));
            let record = record.filter(|record| Stamp::of(&directory.file(id)) == Some(record.stamp));
            let name = record.as_ref().map(|record| Arc::clone(&record.name)).or_else(|| {
                let labelled = is_indexed.then(|| directory.labelled_name(id)).flatten();
                labelled.or_else(|| directory.name_of(id)).map(Arc::from)
            });
            // A file without a readable name may be damaged. Opening it finds out.
            let Some(name) = name else { return true };
            let due = record.as_ref().and_then(|record| settings.removal_time(record.first_expiry));
            catalog.add(*id, name, record.map(Arc::new));
            due.into_iter().for_each(|at| catalog.schedule(*id, at));
            false
        });
    }
    let stores = Stores::new(catalog, index);
    stores.compact_index();
    Ok((stores, files))
}

impl Builder {
    /// When a row with this expiry may be removed. Both are milliseconds since 1970.
    pub(super) fn removal_time(&self, expiry: Option<u64>) -> Option<u64> {
        expiry.map(|at| at.saturating_add(self.sweep_after.as_millis().try_into().unwrap_or(u64::MAX)))
    }
}

impl Node {
    /// Opens a space, or marks it as unusable. Returns whether it is open.
    pub(super) fn add_file(&self, id: SpaceId) -> bool {
        let Err(cause) = self.open_file(id) else { return true };
        let name = self.0.directory.as_ref().and_then(|directory| directory.recover_fact(&id, fact::NAME));
        self.mark_unusable(id, name, cause);
        false
    }
}
