//! How counters change when their writer gets a new replica id. See [`Carry`].
//!
//! | row | stays under the old id | moves to the new id |
//! |---|---|---|
//! | totals of a counter | the published totals | the later increments and decrements |
//! | totals that resets have seen | at most the published totals | nothing: the new totals exclude them |
//! | a bounded counter's transfer | the published total | nothing: the rights stay with the sender |
//!
//! No peer has seen an unpublished transfer, so dropping it is harmless. Keeping it would hand out rights that the other history of the old
//! id may have spent, and the receiver would spend them again. Increments move together with their rights. Decrements move too, because
//! they happened and no other entry records them.

use alloc::vec::Vec;

use super::bounded::{pair_of, transfer_row};
use super::counter::{Totals, noted, payload, replica_of, reset_row, total_row};
use super::{OnceKey, PnCounterView, once};
use crate::codec;
use crate::id::ReplicaId;
use crate::row::{Carry, Entry, Kind, Named, Payload, RowKey};

/// All data types whose rows name replicas: the counters.
pub(crate) struct Counters;

fn read(kind: Kind, bytes: &Payload) -> Option<Totals> {
    match kind {
        Kind::G_COUNTER => codec::decode(bytes).ok().map(|up| Totals { up, down: 0 }),
        _ => codec::decode(bytes).ok(),
    }
}

fn write(kind: Kind, totals: Totals) -> Payload {
    if kind == Kind::G_COUNTER { payload(&totals.up) } else { payload(&totals) }
}

/// The sender and receiver, if the row is a transfer of a bounded counter.
fn transfer(key: &RowKey) -> Option<(ReplicaId, ReplicaId)> {
    pair_of(key.element()).filter(|_| key.kind() == Kind::BOUNDED_COUNTER)
}

impl Carry for Counters {
    fn named(&self, key: &RowKey) -> Option<(ReplicaId, Named)> {
        let (kind, element) = (key.kind(), key.element());
        let is_total = matches!(kind, Kind::PN_COUNTER | Kind::G_COUNTER | Kind::BOUNDED_COUNTER);
        let total = replica_of(element).filter(|_| is_total).or_else(|| Some(transfer(key)?.0));
        let note = element.strip_suffix(&[0]).and_then(replica_of).filter(|_| kind == Kind::PN_COUNTER);
        total.map(|id| (id, Named::Total)).or_else(|| note.map(|id| (id, Named::Note)))
    }

    fn row_of(&self, key: &RowKey, replica: &ReplicaId, named: Named) -> Option<RowKey> {
        let object = key.object();
        let row = match (named, transfer(key)) {
            (Named::Total, Some((_, to))) => transfer_row(&object, replica, &to),
            (Named::Total, None) => total_row(&object, replica),
            (Named::Note, _) if key.kind() == Kind::BOUNDED_COUNTER => return None,
            (Named::Note, _) => reset_row(&object, replica),
        };
        row.ok()
    }

    fn less(&self, key: &RowKey, total: &Payload, stays: &[Payload]) -> Option<Payload> {
        if transfer(key).is_some() {
            return Some(payload(&0_u64));
        }
        let Totals { up, down } = read(key.kind(), total)?;
        let stays: Vec<Totals> = stays.iter().filter_map(|stays| read(key.kind(), stays)).collect();
        let stays = stays.into_iter().fold(Totals::default(), Totals::max);
        let rest = Totals { up: up.saturating_sub(stays.up), down: down.saturating_sub(stays.down) };
        Some(write(key.kind(), rest))
    }

    fn at_most(&self, key: &RowKey, note: &Payload, total: &Payload) -> Option<Payload> {
        let (note, total) = (read(key.kind(), note)?, read(key.kind(), total)?);
        let (up, down) = (note.up.min(total.up), note.down.min(total.down));
        Some(write(key.kind(), Totals { up, down }))
    }

    fn united(&self, key: &RowKey, live: &[Entry], other: &Payload) -> Option<Payload> {
        PnCounterView::united(key, live, other)
    }
}

impl PnCounterView {
    /// The payload that stands for the `live` entries of a row and a concurrent `other`, if either is a reset. Resets combine whatever
    /// their times. `None` for all other rows and payloads.
    pub fn united(row: &RowKey, live: &[Entry], other: &Payload) -> Option<Payload> {
        if Counters.named(row).is_some_and(|(_, named)| named == Named::Note) {
            return Some(payload(&noted(live).max(read(row.kind(), other)?)));
        }
        let (is_keyed, zero) = (row.kind() == Kind::PN_COUNTER && OnceKey::names(row), once::payload(0));
        (is_keyed && (*other == zero || live.iter().any(|entry| entry.payload == zero))).then_some(zero)
    }
}
