//! Whose writes count in a closed space, and how far.
//!
//! Problem: somebody is removed from a space and goes on writing. Devices that have not heard of it take that in, others write on
//! top of it, and all of it spreads through devices that nobody would turn away.
//!
//! Idea: whoever removes a writer says **where that one ends**: the last dot of each of its ids that counts. Deltas beyond it are
//! void: they are known, chained and passed on like any other, so nothing that honest devices wrote after them has to wait, but
//! what they put is not live and what they killed lives on. So all who know the same removals and the same deltas show the same
//! rows, in whatever order they heard of them.
//!
//! A device that took void deltas in before it heard of the removal [takes them back](super::void).
//!
//! An id says in its nonce which record lets its device write. So a device that comes back writes under another one, and what it
//! had written meanwhile it [writes again](Space::write_again).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::boundary::Now;
use crate::gather::gather;
use crate::id::{DeviceKey, Dot, GrantTag, Nonce, RecordId, ReplicaId};
use crate::limits::{DELTA_BYTES, DELTA_PUTS};
use crate::planted::Rule;
use crate::row::{Entry, Payload, RowKey, WriteRows as _};
use crate::state::carried::Carried;
use crate::state::head::Incarnation;
use crate::state::log::{Fate, LogRecord};
use crate::state::quota::Quota;
use crate::state::rename::Moved;
use crate::state::told::Replaced;
use crate::state::void::{outlasts, runs_of};
use crate::state::{Head, Space, WriteError};
use crate::store::{Store, StoreError};

/// The last dots that count of somebody's ids; of those that are not named none does.
pub(crate) type Ends = BTreeMap<ReplicaId, u64>;

/// The last dot that counts of an id; all do where nobody has said where its writer ends.
pub(crate) fn end_of(ends: Option<&Ends>, replica: &ReplicaId) -> u64 {
    ends.map_or(u64::MAX, |ends| ends.get(replica).copied().unwrap_or(0))
}

/// Whose writes count in a closed space: what follows from the records of its [members](crate::members).
#[derive(Clone, Debug, Default)]
pub struct Writers {
    /// The record that lets this device write now.
    pub(crate) own: Option<RecordId>,
    /// By record, and whom it lets write: where that one ends if it was removed. Two records may be cut to one tag by whoever looks
    /// for such.
    pub(crate) grants: BTreeMap<(GrantTag, DeviceKey), Option<Ends>>,
    /// Names all removals that this follows from: equal for all who agree on what counts, and zeros where nobody was removed.
    pub(crate) removals: [u8; 32],
    /// The other members that have a quota.
    pub(crate) quotas: Vec<Quota>,
}

impl Writers {
    /// The last dot that counts of an id; `None` when nobody ever let its device write.
    fn end(&self, replica: &ReplicaId, device: &DeviceKey, nonce: &Nonce) -> Option<u64> {
        let ends = self.grants.get(&(nonce.grant(), *device))?;
        Some(end_of(ends.as_ref(), replica))
    }
}

/// How much is known here of everybody: by the record that lets somebody write, an id and its last dot.
#[derive(Clone, Debug, Default)]
pub struct Written(pub(crate) Vec<((GrantTag, DeviceKey), ReplicaId, u64)>);

/// What a device wrote last into rows, and when; nothing where it removed them.
type Wrote = BTreeMap<RowKey, (crate::clock::Timestamp, Option<Payload>)>;

/// Revoked deltas, and the changes of rows that would repeat them.
type Revoked = (Vec<LogRecord>, Vec<(RowKey, Option<Payload>)>);

impl<S: Store> Space<S> {
    /// Whether this device may write.
    pub(crate) fn may_write(&self) -> bool {
        self.writers.as_ref().is_none_or(|writers| writers.own.is_some())
    }

    /// Whether anything of an id counts.
    pub(crate) fn counts(&self, replica: &ReplicaId, device: &DeviceKey, nonce: &Nonce) -> bool {
        self.writers.as_ref().is_none_or(|writers| writers.end(replica, device, nonce).is_some())
    }

    /// The last dot that counts of an id; all do where it is not known who let its device write: that was known once, or nothing of
    /// it would be here.
    pub(super) fn end_of(&self, replica: &ReplicaId, device: &DeviceKey, nonce: &Nonce) -> u64 {
        let end = self.writers.as_ref().and_then(|writers| writers.end(replica, device, nonce));
        end.unwrap_or(u64::MAX)
    }

    /// Whether what this device writes under an own id counts.
    pub(super) fn may_write_under(&self, own: &Incarnation) -> bool {
        let device = self.identity.device();
        self.counts(&own.replica, &device, &own.nonce)
            && self.end_of(&own.replica, &device, &own.nonce) == u64::MAX
    }

    pub(crate) fn written(&self) -> Written {
        let grant = |head: &Head| (head.nonce.grant(), head.device);
        Written(self.heads.iter().map(|(replica, head)| (grant(head), *replica, head.seq)).collect())
    }

    /// Says whose writes count from now on. Says whether that is less or more than before: then what peers are thought to have, and
    /// what they are about to send, may be of before.
    pub(crate) fn admit(&mut self, writers: Writers) -> Result<bool, StoreError> {
        let removals = writers.removals;
        let before = self.writers.replace(writers);
        self.heed_ends()?;
        Ok(before.is_none_or(|before| before.removals != removals))
    }

    /// Ids of which more is known here than counts, with the last dot that does.
    fn ended(&self) -> Ends {
        let end = |(replica, head): (&ReplicaId, &Head)| {
            let end = self.end_of(replica, &head.device, &head.nonce);
            (head.seq > end).then_some((*replica, end))
        };
        gather(self.heads.iter().filter_map(end))
    }

    /// Takes back what counts no more, if anything of it shows, and brings back what counts again. While a merge is under way that
    /// has to arrive first.
    pub(super) fn heed_ends(&mut self) -> Result<(), StoreError> {
        let removals = self.writers.as_ref().map_or([0; 32], |writers| writers.removals);
        if removals == [0; 32] || self.is_merging() {
            return Ok(());
        }
        self.seal()?;
        if self.incarnation.is_some_and(|own| !self.may_write_under(&own)) {
            self.retire()?;
        }
        let ended = self.ended();
        // What this device wrote while it was no member was seen by nobody, or counts for nobody.
        let device = self.identity.device();
        let mut own = BTreeMap::new();
        for (replica, end) in &ended {
            if self.heads.get(replica).is_some_and(|head| head.device == device) && self.may_write() {
                own.insert(*replica, self.live_beyond(replica, *end)?);
            }
        }
        let is_news = self.counted.removals != removals;
        if is_news {
            self.count_anew()?;
        }
        for (replica, end) in &ended {
            for (_, entry) in self.live_beyond(replica, *end)? {
                self.overlay.remove_dot(&entry.dot)?;
            }
        }
        for (replica, live) in own {
            if !live.is_empty() || self.has_void(&replica, ended[&replica])? {
                let writes = self.revoked_writes(&replica, ended[&replica], live)?;
                self.write_again(replica, ended[&replica], writes)?;
            }
        }
        self.counted.removals = removals;
        if is_news {
            self.counted.commit = Some(self.settles_at()).filter(|commit| *commit > self.durable.generation);
            self.renamed |= self.counted.commit.is_none();
        }
        Ok(())
    }

    /// Whether rows that others may see are still those of before the last removal.
    pub(super) fn is_recounting(&self) -> bool {
        let waits = self.counted.commit.is_some()
            || self.writers.as_ref().is_some_and(|writers| writers.removals != self.counted.removals);
        waits && self.planted.keeps(Rule::RecountFirst)
    }

    /// Live entries of an id beyond a dot, but for those that last.
    fn live_beyond(&self, replica: &ReplicaId, end: u64) -> Result<Vec<(RowKey, Entry)>, StoreError> {
        let seqs = self.overlay.live_within(replica, end.saturating_add(1), u64::MAX, usize::MAX)?;
        let mut live = Vec::new();
        for seq in seqs {
            live.extend(self.overlay.entry(&Dot::new(*replica, seq))?.filter(|(key, _)| !outlasts(key)));
        }
        Ok(live)
    }

    /// The rows that [`Self::adopt_writes`] would write, each with whether it would be deleted.
    pub(crate) fn adoptable(&self, of: &DeviceKey) -> Result<Vec<(RowKey, bool)>, StoreError> {
        let mut rows = Vec::new();
        for (replica, end) in self.ended_of(of) {
            let (_, changes) = self.revoked_writes(&replica, end, Vec::new())?;
            rows.extend(changes.into_iter().map(|(key, payload)| (key, payload.is_none())));
        }
        Ok(rows)
    }

    fn ended_of(&self, device: &DeviceKey) -> Vec<(ReplicaId, u64)> {
        self.ended().into_iter().filter(|(replica, _)| self.is_of(device, replica)).collect()
    }

    /// Writes a device's revoked changes again, as far as the log has them. Returns the number of rows and the last dot.
    pub(crate) fn adopt_writes(
        &mut self,
        of: &DeviceKey,
        deletes: bool,
    ) -> Result<(usize, Option<Dot>), WriteError> {
        if !self.may_write() {
            return Err(WriteError::NotAllowed);
        }
        if self.is_merging() {
            // What is noted in the log now would be gone with it, and all of it would be written once more the next time.
            let busy = "a large sync is on its way to the disk: try again when it is there";
            return Err(WriteError::Store(StoreError::Io(busy.into())));
        }
        self.seal()?;
        let mut rows = 0;
        for (replica, end) in self.ended_of(of) {
            let (void, mut changes) = self.revoked_writes(&replica, end, Vec::new())?;
            changes.retain(|(_, payload)| deletes || payload.is_some());
            // Writing again takes a new id, which ends the undo history.
            if !changes.is_empty() {
                rows += self.write_again(replica, end, (void, changes))?;
            }
        }
        let last = self.replica().filter(|_| rows > 0).map(|own| Dot::new(own, self.heads.seq(&own)));
        Ok((rows, last))
    }

    /// What an id wrote beyond its end, from the log and from `live`. Leaves out rows that were written since.
    fn revoked_writes(
        &self,
        replica: &ReplicaId,
        end: u64,
        live: Vec<(RowKey, Entry)>,
    ) -> Result<Revoked, StoreError> {
        let mut wrote: Wrote =
            gather(live.into_iter().map(|(key, entry)| (key, (entry.timestamp(), Some(entry.payload)))));
        let mut void = self.logged_after(replica, end)?;
        void.retain(|record| record.fate != Fate::Moved);
        self.read_void(&void, &mut wrote)?;
        let mut changes = Vec::with_capacity(wrote.len());
        for (key, (time, payload)) in wrote {
            let row = self.overlay.row(&key)?;
            let is_stale = row.iter().any(|entry| entry.timestamp() > time);
            if !is_stale && (payload.is_some() || !row.is_empty()) {
                changes.push((key, payload));
            }
        }
        Ok((void, changes))
    }

    /// Writes revoked changes again, under a new id of this device.
    fn write_again(
        &mut self,
        replica: ReplicaId,
        end: u64,
        (void, mut changes): Revoked,
    ) -> Result<usize, StoreError> {
        for record in void {
            self.replace_in_log(
                record.size + record.killed.len(),
                &LogRecord { fate: Fate::Moved, ..record },
            );
        }
        self.retire()?;
        let own = self.next_own();
        self.begin_own(own);
        let (moved, replaced) = (Moved { old: replica, after: end, new: own.replica }, Replaced::new());
        let mut carried = Carried::new(moved, self.carry, &self.overlay, &replaced);
        for (key, payload) in &mut changes {
            if let Some(payload) = payload {
                (*key, *payload) = carried.put(key, payload)?;
            }
        }
        let count = changes.len();
        self.write_rows(changes)?;
        Ok(count)
    }

    /// What was written last into each row by some deltas of one id.
    fn read_void(&self, void: &[LogRecord], wrote: &mut Wrote) -> Result<(), StoreError> {
        let mut names = BTreeMap::new();
        for delta in void.iter().map(|record| &record.delta) {
            let time = delta.timestamp();
            for killed in runs_of(delta) {
                let (first, last) = (*killed.start(), *killed.end());
                let mut rows: Vec<RowKey> =
                    names.range(killed).map(|(_, key): (_, &RowKey)| key.clone()).collect();
                for seq in self.overlay.live_within(&first.replica, first.seq, last.seq, usize::MAX)? {
                    rows.extend(self.live_row(&Dot::new(first.replica, seq))?);
                }
                wrote.extend(rows.into_iter().filter(|key| !outlasts(key)).map(|key| (key, (time, None))));
            }
            for (key, entry) in delta.entries().filter(|(key, _)| !outlasts(key)) {
                names.insert(entry.dot, key.clone());
                wrote.insert(key.clone(), (time, Some(entry.payload)));
            }
        }
        Ok(())
    }

    /// Writes rows as own transactions that nobody will want to take back.
    fn write_rows(&mut self, changes: Vec<(RowKey, Option<Payload>)>) -> Result<(), StoreError> {
        let now = Now { mono_ms: 0, wall_ms: self.wall_ms };
        let mut changes = changes.into_iter().peekable();
        while changes.peek().is_some() {
            let (mut some, mut bytes) = (Vec::new(), 0);
            while let Some((key, payload)) =
                changes.next_if(|_| bytes < DELTA_BYTES / 4 && some.len() < DELTA_PUTS / 4)
            {
                bytes += key.as_bytes().len() + payload.as_ref().map_or(0, |payload| payload.len());
                some.push((key, payload));
            }
            let written = self.unnoted(|space| {
                space.transact::<_, WriteError>(now, |transaction| {
                    some.into_iter().try_for_each(|(key, payload)| match payload {
                        Some(payload) => transaction.put(key, payload),
                        None => transaction.remove(key),
                    })
                })
            });
            match written {
                Ok(_) => {}
                Err(WriteError::Store(error)) => return Err(error),
                // It was written once, and is smaller than it was then.
                Err(error) => return Err(StoreError::Damaged(alloc::format!("{error}"))),
            }
        }
        Ok(())
    }
}
