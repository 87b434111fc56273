//! All spaces of a node, open or not: their names, their hints, and when each has work to do. It does no IO.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use rejoin_core::SpaceId;
use rejoin_net::host::Instant;
use rejoin_net::network::{Hint, Hints};

use crate::place::Record;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Asleep,
    /// One thread is opening or closing the store. Other threads wait for it.
    Moving,
    Awake,
    /// The store did not open at this time.
    Failed(Instant),
}

pub(super) struct Slot {
    pub(super) name: Arc<str>,
    pub(super) phase: Phase,
    /// Only a sleeping space has one, and only if it is known to be true.
    pub(super) record: Option<Arc<Record>>,
    /// Its key in [`Catalog::due`].
    due: Option<u64>,
}

/// The use of an awake space.
#[derive(Clone, Copy)]
pub(super) struct Use {
    pub(super) last: Instant,
    /// The [activity](rejoin_net::replica::Usage::activity) at the last check.
    pub(super) activity: u64,
    /// Whether it was needed at the last check.
    pub(super) was_needed: bool,
    /// When it was woken for due work, and not by a caller or a peer.
    pub(super) for_work: Option<Instant>,
}

pub(super) struct Catalog {
    own_hints: Hints,
    slots: HashMap<SpaceId, Slot>,
    names: HashMap<Arc<str>, SpaceId>,
    hints: HashMap<Hint, SpaceId>,
    /// All ids, until one is added or removed.
    ids: Option<Arc<[SpaceId]>>,
    /// When to wake spaces, in milliseconds since 1970.
    due: BTreeSet<(u64, SpaceId)>,
    /// Spaces that had no record at the start.
    unindexed: Vec<SpaceId>,
    pub(super) uses: HashMap<SpaceId, Use>,
}

impl Catalog {
    pub(super) fn new(own_hints: Hints) -> Self {
        let (slots, names, hints, ids, due, unindexed, uses) = Default::default();
        Self { own_hints, slots, names, hints, ids, due, unindexed, uses }
    }

    /// Adds a sleeping space.
    pub(super) fn add(&mut self, id: SpaceId, name: Arc<str>, record: Option<Arc<Record>>) {
        self.unindexed.extend(record.is_none().then_some(id));
        self.insert(id, Slot { name, phase: Phase::Asleep, record, due: None });
    }

    fn insert(&mut self, id: SpaceId, slot: Slot) {
        self.names.entry(Arc::clone(&slot.name)).or_insert(id);
        self.hints.insert(self.own_hints.of(&id), id);
        self.slots.insert(id, slot);
        self.ids = None;
    }

    pub(super) fn remove(&mut self, id: &SpaceId) {
        self.unschedule(id);
        let Some(slot) = self.slots.remove(id) else { return };
        self.drop_name(id, &slot.name);
        self.hints.remove(&self.own_hints.of(id));
        self.uses.remove(id);
        self.ids = None;
    }

    pub(super) fn clear(&mut self) {
        *self = Self::new(self.own_hints);
    }

    /// Records that a space is open. The name is that of its store, which overrules any other.
    pub(super) fn on_open(&mut self, id: SpaceId, name: &str) {
        match self.slots.get_mut(&id) {
            // The thread that moves it sets the phase when it is done.
            Some(slot) if slot.phase == Phase::Moving => {}
            Some(slot) => (slot.phase, slot.record) = (Phase::Awake, None),
            None => self.insert(id, Slot { name: name.into(), phase: Phase::Awake, record: None, due: None }),
        }
        self.rename(id, name);
        self.uses.insert(id, Use { last: Instant::now(), activity: 0, was_needed: false, for_work: None });
    }

    pub(super) fn rename(&mut self, id: SpaceId, name: &str) {
        let Some(slot) = self.slots.get_mut(&id).filter(|slot| *slot.name != *name) else { return };
        let name: Arc<str> = name.into();
        let before = std::mem::replace(&mut slot.name, Arc::clone(&name));
        self.drop_name(&id, &before);
        self.names.insert(name, id);
    }

    fn drop_name(&mut self, id: &SpaceId, name: &str) {
        if self.names.get(name) == Some(id) {
            self.names.remove(name);
        }
    }

    pub(super) fn slot(&self, id: &SpaceId) -> Option<&Slot> {
        self.slots.get(id)
    }

    pub(super) fn slot_mut(&mut self, id: &SpaceId) -> Option<&mut Slot> {
        self.slots.get_mut(id)
    }

    pub(super) fn slots(&self) -> impl ExactSizeIterator<Item = (&SpaceId, &Slot)> {
        self.slots.iter()
    }

    pub(super) fn records(&self) -> impl Iterator<Item = (SpaceId, &Arc<Record>)> {
        self.slots.iter().filter_map(|(id, slot)| Some((*id, slot.record.as_ref()?)))
    }

    pub(super) fn named(&self, name: &str) -> Option<SpaceId> {
        self.names.get(name).copied()
    }

    pub(super) fn hinted(&self, hint: &Hint) -> Option<SpaceId> {
        self.hints.get(hint).copied()
    }

    pub(super) fn ids(&mut self) -> Arc<[SpaceId]> {
        Arc::clone(self.ids.get_or_insert_with(|| self.slots.keys().copied().collect()))
    }

    /// Wakes a space at this time, or earlier if that was planned before.
    pub(super) fn schedule(&mut self, id: SpaceId, at: u64) {
        let at = self.unschedule(&id).map_or(at, |before| before.min(at));
        if let Some(slot) = self.slots.get_mut(&id) {
            slot.due = Some(at);
            self.due.insert((at, id));
        }
    }

    pub(super) fn unschedule(&mut self, id: &SpaceId) -> Option<u64> {
        let at = self.slots.get_mut(id)?.due.take()?;
        self.due.remove(&(at, *id));
        Some(at)
    }

    /// Takes the next space to wake: one with due work, or else one that the index lacks.
    pub(super) fn take_work(&mut self, now: u64) -> Option<SpaceId> {
        if let Some((_, id)) = self.due.first().copied().filter(|(at, _)| *at <= now) {
            self.unschedule(&id);
            return Some(id);
        }
        let lacks_record = |slot: &Slot| slot.phase == Phase::Asleep && slot.record.is_none();
        std::iter::from_fn(|| self.unindexed.pop()).find(|id| self.slots.get(id).is_some_and(lacks_record))
    }
}
