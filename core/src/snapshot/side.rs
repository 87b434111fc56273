//! Local writes during a long merge. The merge occupies the store's only writer, so the host saves them beside it.
//!
//! A long merge takes three commits. The first has all earlier changes, the second only the merge, and the third the deltas
//! that were applied since the first. During the second, the host saves those deltas as side records. They fit the store whether
//! or not the merge is in it, so they are applied again after a crash, or when the third commit fails.

use crate::clock::{HybridClock, Timestamp};
use crate::codec::number;
use crate::error::CodecError;
use crate::id::{DeviceKey, Nonce};
use crate::replica::{Ahead, Fit, MergeCommit, Space};
use crate::row::Delta;
use crate::row::stored::{take_array, take_sized};
use crate::state::Received;
use crate::state::side::SideRecord;
use crate::store::format::damaged;
use crate::store::log::{Fate, StoredDelta};
use crate::store::{Store, StoreError};

impl<S: Store> Space<S> {
    /// The deltas that no side record has yet, if a long merge is in flight and a local write is among them.
    pub(crate) fn side_record(&mut self) -> Result<Option<SideRecord>, StoreError> {
        let is_open = self.merge_in_flight().is_some_and(|merge| merge.commit == MergeCommit::Next);
        let Some(key) = self.intake.side.next_key().filter(|_| is_open) else { return Ok(None) };
        self.seal()?;
        let (unsaved, device) =
            (&self.intake.concurrent[self.intake.side.deltas()..], self.identity.device());
        if unsaved.iter().all(|received| received.device != device) {
            return Ok(None);
        }
        let mut value = self.clock.last().0.to_le_bytes().to_vec();
        for Received { delta, bytes, previous, signature, device, nonce, .. } in unsaved {
            let (previous, signature, fate) = (*previous, *signature, self.fate_if_revoked(&delta.replica));
            value.extend_from_slice(&device.0);
            value.extend_from_slice(&nonce.0);
            let stored = StoredDelta { previous, signature, fate, killed: &[], delta: bytes };
            number::push_sized(&mut value, &stored.encode());
        }
        Ok(Some(SideRecord { key, value, deltas: self.intake.concurrent.len(), vector: self.heads.vector() }))
    }

    /// Applies the side records that a crash has left. In a closed space, call it once the writers are known.
    pub(crate) fn recover_side_records(&mut self) -> Result<(), StoreError> {
        if !self.intake.side.is_unread() {
            return Ok(());
        }
        // The records do not say whether the own id was retired during the merge.
        if self.intake.side.entries().next().is_some() {
            self.seal()?;
            self.drop_id();
        }
        self.replay_side_records()
    }

    pub(crate) fn replay_side_records(&mut self) -> Result<(), StoreError> {
        for record in self.intake.side.begin_replay() {
            let mut rest = record.as_slice();
            let clock = Timestamp(u64::from_le_bytes(take_array(&mut rest).map_err(damaged)?));
            self.clock = HybridClock::new(self.clock.last().max(clock));
            while !rest.is_empty() {
                let (received, fate) = self.take_delta(&mut rest).map_err(damaged)?;
                self.unstage(&received.delta)?;
                if matches!(self.fit(&received, &Ahead::new(), true), Fit::Next) {
                    self.apply_linked(&received, fate)?;
                }
            }
        }
        Ok(())
    }

    fn take_delta(&self, rest: &mut &[u8]) -> Result<(Received, Fate), CodecError> {
        let (device, nonce) = (DeviceKey(take_array(rest)?), Nonce(take_array(rest)?));
        let StoredDelta { previous, signature, fate, delta: bytes, .. } =
            StoredDelta::decode(take_sized(rest)?)?;
        let delta = Delta::decode(bytes).map_err(|_| CodecError::Malformed)?;
        let (chain, bytes, replaces) =
            (delta.chain(&self.id, &previous, bytes), bytes.to_vec(), Default::default());
        Ok((
            Received { delta, bytes, previous, chain, signature, vouched: false, device, nonce, replaces },
            fate,
        ))
    }
}
