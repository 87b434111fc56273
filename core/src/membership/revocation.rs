//! Reverts deltas that a removal has revoked, and applies those that are valid again.
//!
//! A device may learn of a removal after it has applied the writer's later deltas. It may also learn that the remover was
//! removed first. So in a closed space the log keeps each delta with its fate and with the entries that it killed.
//!
//! Beyond the log, killed entries stay dead. They then die on other devices too, because a snapshot reports them as seen
//! and not held.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::id::{Dot, ReplicaId};
use crate::planted::Rule;
use crate::replica::Space;
use crate::row::{Entry, RowKey, merge};
use crate::state::writers::{Killed, survives_revocation};
use crate::state::{Head, log};
use crate::store::log::{Fate, LogRecord};
use crate::store::{Store, StoreError};

/// Entries that become live again.
type Restored = BTreeMap<Dot, (RowKey, Entry)>;

/// A log record that changes.
struct Revision {
    /// The size of the record that it replaces.
    size: usize,
    record: LogRecord,
    killed: Killed,
    /// The delta is valid again, so its kills are applied.
    kills: bool,
}

impl Revision {
    const fn new(record: LogRecord, killed: Killed, kills: bool) -> Self {
        Self { size: record.size + record.killed.len(), record, killed, kills }
    }
}

impl<S: Store> Space<S> {
    /// Whether a dot lies beyond the end of its writer.
    pub(crate) fn is_revoked(&self, dot: &Dot) -> bool {
        let head = self.heads.get(&dot.replica);
        head.is_some_and(|head| dot.seq > self.permissions.end_of(&dot.replica, &head.device, &head.nonce))
    }

    /// The last valid dot of each id that has revoked dots here.
    pub(super) fn exceeded_ends(&self) -> Vec<Dot> {
        let end = |(replica, head): (&ReplicaId, &Head)| {
            let end = self.permissions.end_of(replica, &head.device, &head.nonce);
            (head.seq > end).then_some(Dot::new(*replica, end))
        };
        self.heads.iter().filter_map(end).collect()
    }

    /// Updates the fates in the log, and restores the entries that were dead because of the old fates.
    pub(super) fn revise_log(&mut self) -> Result<(), StoreError> {
        let (mut restored, mut revisions) = self.changed_fates()?;
        restored.retain(|dot, (key, entry)| {
            (!self.is_revoked(dot) || survives_revocation(key)) && entry.is_intact(key)
        });
        self.keep_valid_kills(&mut restored, &mut revisions)?;
        for (key, entry) in restored.into_values() {
            self.overlay.insert_entry(&key, entry)?;
        }
        for Revision { size, mut record, mut killed, kills } in revisions {
            if kills {
                self.with_rows(Some(&mut killed), |rows| merge::kill(rows, &record.delta))?;
            }
            record.killed = killed.encode();
            self.log.replace(&mut self.overlay, size, &record);
        }
        Ok(())
    }

    /// The logged deltas whose fate changes, in arrival order, and the entries that this restores.
    fn changed_fates(&self) -> Result<(Restored, Vec<Revision>), StoreError> {
        let (mut restored, mut revisions) = (Restored::new(), Vec::new());
        log::visit(&self.overlay, &mut |logged| {
            let fate = match (logged.stored.fate, self.is_revoked(&logged.last)) {
                (Fate::Applied, true) => Fate::Revoked,
                (Fate::Revoked | Fate::ReceivedRevoked, false) => Fate::Applied,
                _ => return Ok(true),
            };
            let record = LogRecord { fate, ..logged.read()? };
            if fate == Fate::Applied && self.planted.keeps(Rule::CountsAgain) {
                let entries = record.delta.entries().filter(|(key, _)| !survives_revocation(key));
                restored.extend(entries.map(|(key, entry)| (entry.dot, (key.clone(), entry))));
            } else if fate == Fate::Revoked && self.planted.keeps(Rule::VoidKillsNothing) {
                restored.extend(
                    Killed::decode(&record.killed)?
                        .into_entries()
                        .map(|(key, entry)| (entry.dot, (key, entry))),
                );
            }
            revisions.push(Revision::new(record, Killed::default(), fate == Fate::Applied));
            Ok(true)
        })?;
        Ok((restored, revisions))
    }

    /// An entry that a valid delta kills stays dead, and that delta keeps it from now on. So the result does not depend on
    /// which of several deltas killed it first, or is revoked first.
    fn keep_valid_kills(
        &self,
        restored: &mut Restored,
        revisions: &mut Vec<Revision>,
    ) -> Result<(), StoreError> {
        let sorted = revisions.len();
        log::visit(&self.overlay, &mut |logged| {
            if restored.is_empty() || logged.stored.fate == Fate::Rewritten || self.is_revoked(&logged.last) {
                return Ok(!restored.is_empty());
            }
            let record = logged.read()?;
            let dead: Vec<Dot> = record
                .delta
                .killed_ranges()
                .flat_map(|range| restored.range(range))
                .map(|(dot, _)| *dot)
                .collect();
            if dead.is_empty() {
                return Ok(true);
            }
            let known =
                revisions[..sorted].binary_search_by_key(&record.arrival, |revision| revision.record.arrival);
            let at = known.unwrap_or(revisions.len());
            if known.is_err() {
                let killed = Killed::decode(&record.killed)?;
                revisions.push(Revision::new(record, killed, false));
            }
            for (key, entry) in dead.iter().filter_map(|dot| restored.remove(dot)) {
                revisions[at].killed.push_if_room(&key, &entry);
            }
            Ok(true)
        })
    }
}
