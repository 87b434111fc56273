//! Lists the spaces of a node without waking them.

use rejoin_core::SpaceId;
use rejoin_core::id::Root;

use super::Node;
use super::catalog::{Phase, Slot};
use crate::place::Record;
use crate::{Result, Space};

/// A space as [`Node::list_spaces`] shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listed {
    /// Its id.
    pub id: SpaceId,
    /// Its name on this device.
    pub name: String,
    /// Its root hash. `None` if the index lacks the space, or if its store has failed. The numbers are 0 then.
    pub root: Option<Root>,
    /// Live rows.
    pub rows: u64,
    /// Changes of this device that no other device is known to hold durably.
    pub unsynced: u64,
    /// Whether this device has [left](Node::leave) it.
    pub is_left: bool,
    /// Whether its store is open.
    pub is_awake: bool,
}

/// The sleeping spaces of a node, summed up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Asleep {
    /// How many spaces sleep.
    pub spaces: usize,
    /// How many of them the index lacks. The other figures leave them out.
    pub unindexed: usize,
    /// Live rows.
    pub rows: u64,
    /// Changes of this device that no other device is known to hold durably.
    pub unsynced: u64,
    /// When the oldest of those was made, in milliseconds since 1970.
    pub unsynced_since: Option<u64>,
}

impl Asleep {
    pub(super) const fn of(record: &Record) -> Self {
        let Record { rows, unsynced, unsynced_since, .. } = *record;
        Self { spaces: 1, unindexed: 0, rows, unsynced, unsynced_since }
    }
}

impl Listed {
    fn new(id: SpaceId, slot: &Slot) -> Option<Self> {
        let record = slot.record.as_deref();
        (!matches!(slot.phase, Phase::Failed(_))).then(|| Self {
            id,
            name: slot.name.to_string(),
            root: record.map(|record| record.root),
            rows: record.map_or(0, |record| record.rows),
            unsynced: record.map_or(0, |record| record.unsynced),
            is_left: record.is_some_and(|record| record.is_left),
            is_awake: slot.phase != Phase::Asleep,
        })
    }
}

impl Node {
    /// Lists the usable spaces, ordered by name. It wakes none of them.
    pub fn list_spaces(&self) -> Vec<Listed> {
        let all: Vec<_> =
            self.0.stores.catalog().slots().filter_map(|(id, slot)| Listed::new(*id, slot)).collect();
        let mut all: Vec<_> = all.into_iter().filter_map(|listed| self.update(listed)).collect();
        all.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// Returns one entry of [`Node::list_spaces`].
    pub fn listed(&self, id: &SpaceId) -> Option<Listed> {
        let listed = Listed::new(*id, self.0.stores.catalog().slot(id)?)?;
        self.update(listed)
    }

    /// Reads the figures of an awake space from its store.
    fn update(&self, listed: Listed) -> Option<Listed> {
        if !listed.is_awake {
            return Some(listed);
        }
        let catalog = self.0.stores.catalog_with(&listed.id);
        let listed = Listed::new(listed.id, catalog.slot(&listed.id)?)?;
        let Some(space) = self.spaces_lock().get(&listed.id).cloned() else { return Some(listed) };
        drop(catalog);
        let space = space.ok()?;
        let Ok(status) = space.status() else { return Some(listed) };
        let is_left = space.is_left().unwrap_or(false);
        Some(Listed {
            root: Some(status.root),
            rows: status.rows,
            unsynced: status.unsynced,
            is_left,
            ..listed
        })
    }

    /// Returns the number of spaces, including sleeping ones.
    pub fn space_count(&self) -> usize {
        self.0.stores.catalog().slots().len()
    }

    /// Sums up the sleeping spaces.
    pub fn asleep(&self) -> Asleep {
        let (catalog, mut sum) = (self.0.stores.catalog(), Asleep::default());
        for (_, slot) in catalog.slots().filter(|(_, slot)| slot.phase == Phase::Asleep) {
            sum.spaces += 1;
            let Some(record) = &slot.record else {
                sum.unindexed += 1;
                continue;
            };
            sum.rows += record.rows;
            sum.unsynced += record.unsynced;
            sum.unsynced_since = sum.unsynced_since.into_iter().chain(record.unsynced_since).min();
        }
        sum
    }

    /// Wakes the spaces one at a time, ordered by name. Unlike [`Node::spaces`], it lets each sleep again once it is dropped.
    ///
    /// A space that does not open comes with its id and the error.
    pub fn each_space(&self) -> impl Iterator<Item = (SpaceId, Result<Space>)> + Send + use<> {
        let catalog = self.0.stores.catalog();
        let mut all: Vec<_> = catalog.slots().map(|(id, slot)| (slot.name.clone(), *id)).collect();
        drop(catalog);
        all.sort_unstable();
        let node = self.clone();
        // A space may be forgotten before its turn.
        let woken = all.into_iter().map(move |(_, id)| (id, node.space_by_id(&id)));
        woken.filter(|(_, space)| !matches!(space, Err(crate::Error::NoSuchSpace(_))))
    }
}
