//! Bounded counters.
//!
//! Problem: a number such as a stock or a budget must not fall below zero, while disconnected replicas take from it. With a plain counter,
//! concurrent decrements can pass any bound.
//!
//! Idea: escrow (O'Neil, The escrow transactional method, ACM TODS 11(4), 1986). Balegas, Serra, Duarte, Ferreira, Shapiro, Rodrigues and
//! Preguiça adapted it to replicas (Extending eventually consistent cloud databases for enforcing numeric invariants, SRDS 2015). The value
//! is divided into *rights*. A replica gains n rights when it adds n, and can transfer rights to another replica. To take n it must spend n
//! of its own rights. A replica knows all rights that it created, gave and spent, and some of those it received. So it never overestimates
//! its rights.
//!
//! | element | payload (canonical varints), written by the first replica that the element names |
//! |---|---|
//! | 16 bytes: replica id | total added, total taken |
//! | 32 bytes: two replica ids | total transferred from the first to the second |
//!
//! Rows hold running totals, as in [`super::counter`]. So storage grows with the replicas and the transferring pairs, not with the changes.
//! An entry in the row of another replica is ignored. The rights always add up to the value, because one row records both sides of a
//! transfer.
//!
//! Concurrent cases:
//! * *Changes of any two replicas*: they write different rows, and all count. Each replica spent its own rights.
//! * *A transfer and a decrement by its receiver*: the receiver cannot spend the rights until the transfer arrives.
//! * *There is no `clear`*, and no reset, because another replica may be spending its rights concurrently. Its new total would restore all
//!   that it ever took, without what others had added, and the value would fall below zero. To reach zero, each replica takes what it has.
//!
//! **When the value can fall below zero.** Rights only bind honest writers with a single history. A restored or copied store writes under a
//! new id, and has no rights until it receives a transfer. The rights of the old id stay with that id.
//!
//! If a copy goes undetected, as after restoring a machine image, both copies can spend the same rights. When they meet, the unpublished
//! changes of one copy move to a new id ([`super::carry`]). Its increments and decrements move. Its transfers are dropped, because the
//! other copy may have spent the same rights. The sum stays correct: a negative value shows how much was overspent. A replica with negative
//! rights has spent rights that its other copy may also spend. Replicas that have seen this never take more than the value. If both copies
//! published changes under one id, one total remains and the other is set aside as lost, as with every type.

use alloc::collections::BTreeMap;
use core::ops::ControlFlow;

use serde::{Deserialize, Serialize};

use super::counter::{Totals, payload, replica_of, total_row};
use super::view::view;
use super::{Keys, Standalone, view as rows_of};
use crate::codec;
use crate::gather::gather;
use crate::id::ReplicaId;
use crate::row::{DataError, Entry, Object, ReadRows, RowKey, WriteRows};

view!(
    /// A counter that does not fall below zero. See the [module page](crate::crdt).
    BoundedCounterView,
    BOUNDED_COUNTER,
    kept
);

/// A standalone [`BoundedCounterView`].
pub type BoundedCounter = Standalone<BoundedCounterView>;

impl BoundedCounterView {
    /// Adds `n` to the value and to the writer's rights. Writes nothing for 0. Fails with [`DataError::CounterFull`] if the writer's total
    /// would exceed 2^64 - 1.
    pub fn increment<W: WriteRows>(&self, rows: &mut W, n: u64) -> Result<(), W::Error> {
        self.recount(rows, n, 0)
    }

    /// Takes `n` from the value and from the writer's rights. Writes nothing for 0. Fails with [`DataError::NoRights`] if the writer has
    /// fewer rights, even if the counter has more.
    pub fn decrement<W: WriteRows>(&self, rows: &mut W, n: u64) -> Result<(), W::Error> {
        self.check_rights(rows, n)?;
        self.recount(rows, 0, n)
    }

    /// Transfers `n` of the writer's rights to another replica, without changing the value. Writes nothing for 0, or if `to` is the writer.
    /// Fails with [`DataError::NoRights`] if the writer has fewer rights. Rights transferred to an id that is no longer in use are lost.
    pub fn transfer<W: WriteRows>(&self, rows: &mut W, to: &ReplicaId, n: u64) -> Result<(), W::Error> {
        let from = rows.author();
        if n == 0 || from == *to {
            return Ok(());
        }
        self.check_rights(rows, n)?;
        let key = transfer_row(&self.0, &from, to)?;
        let given = own(&rows.entries(&key)?, &from).fold(0, u64::max);
        let given = given.checked_add(n).ok_or(DataError::CounterFull)?;
        rows.put(key, payload(&given))
    }

    /// Records increments and decrements that the writer made under another id and that were lost there. They have already happened, so
    /// rights are not checked. The rights and the value may become negative.
    pub fn recount<W: WriteRows>(&self, rows: &mut W, added: u64, taken: u64) -> Result<(), W::Error> {
        if (added, taken) == (0, 0) {
            return Ok(());
        }
        let author = rows.author();
        let key = total_row(&self.0, &author)?;
        let own = own(&rows.entries(&key)?, &author).fold(Totals::default(), Totals::max);
        let up = own.up.checked_add(added).ok_or(DataError::CounterFull)?;
        let down = own.down.checked_add(taken).ok_or(DataError::CounterFull)?;
        rows.put(key, payload(&Totals { up, down }))
    }

    /// Total added minus total taken, clamped to `i64`. It is negative only if two copies of a store spent the same rights, or a writer
    /// ignored its rights.
    pub fn value<R: ReadRows>(&self, rows: &R) -> Result<i64, R::Error> {
        Ok(nearest(sum(&self.accounts(rows)?)))
    }

    /// The rights of a replica, as far as known here. That replica may know of more. They are negative if it has overspent.
    pub fn rights_of<R: ReadRows>(&self, rows: &R, replica: &ReplicaId) -> Result<i64, R::Error> {
        Ok(nearest(self.accounts(rows)?.get(replica).copied().unwrap_or(0)))
    }

    /// The rights of every replica that ever had any. They add up to the value.
    pub fn rights<R: ReadRows>(&self, rows: &R) -> Result<BTreeMap<ReplicaId, i64>, R::Error> {
        Ok(gather(self.accounts(rows)?.into_iter().map(|(replica, rights)| (replica, nearest(rights)))))
    }

    /// The counter that a row belongs to.
    pub(super) fn of(row: &RowKey) -> Self {
        Self(row.object())
    }

    /// Whether the writer may take `n`.
    pub(super) fn has_rights<W: WriteRows>(&self, rows: &W, n: u64) -> Result<bool, W::Error> {
        Ok(self.refusal(rows, n)?.is_none())
    }

    /// Fails if `n` exceeds the writer's rights. If others have overspent, the value is the limit.
    fn check_rights<W: WriteRows>(&self, rows: &W, n: u64) -> Result<(), W::Error> {
        self.refusal(rows, n)?.map_or(Ok(()), |refusal| Err(refusal.into()))
    }

    fn refusal<W: WriteRows>(&self, rows: &W, n: u64) -> Result<Option<DataError>, W::Error> {
        if n == 0 {
            return Ok(None);
        }
        let accounts = self.accounts(rows)?;
        let value = sum(&accounts);
        let here = accounts.get(&rows.author()).copied().unwrap_or(0).min(value.max(0));
        let refusal = || DataError::NoRights { wanted: n, here: nearest(here), value: nearest(value) };
        Ok((here < i128::from(n)).then(refusal))
    }

    fn accounts<R: ReadRows>(&self, rows: &R) -> Result<BTreeMap<ReplicaId, i128>, R::Error> {
        let mut accounts = BTreeMap::<ReplicaId, i128>::new();
        let mut book = |replica, change: i128| {
            let account = accounts.entry(replica).or_default();
            *account = account.saturating_add(change);
        };
        rows_of::scan(&self.0, rows, &Keys::All, |element, entries| {
            if let Some(replica) = replica_of(element) {
                let Totals { up, down } = own(entries, &replica).fold(Totals::default(), Totals::max);
                book(replica, i128::from(up) - i128::from(down));
            } else if let Some((from, to)) = pair_of(element) {
                let given = i128::from(own(entries, &from).fold(0, u64::max));
                book(from, -given);
                book(to, given);
            }
            ControlFlow::Continue(())
        })?;
        Ok(accounts)
    }
}

impl BoundedCounter {
    /// Adds `n`; see [`BoundedCounterView::increment`].
    pub fn increment(&mut self, n: u64) -> Result<(), DataError> {
        self.write(|view, rows| view.increment(rows, n))
    }

    /// Takes `n`; see [`BoundedCounterView::decrement`].
    pub fn decrement(&mut self, n: u64) -> Result<(), DataError> {
        self.write(|view, rows| view.decrement(rows, n))
    }

    /// Transfers rights to another replica; see [`BoundedCounterView::transfer`].
    pub fn transfer(&mut self, to: &ReplicaId, n: u64) -> Result<(), DataError> {
        self.write(|view, rows| view.transfer(rows, to, n))
    }

    /// The value; see [`BoundedCounterView::value`].
    pub fn value(&self) -> i64 {
        self.view().value(self.rows()).expect("the keys of a counter are valid")
    }

    /// The rights of this replica.
    pub fn rights(&self) -> i64 {
        self.rights_of(&self.replica())
    }

    /// The rights of a replica; see [`BoundedCounterView::rights_of`].
    pub fn rights_of(&self, replica: &ReplicaId) -> i64 {
        let rights = self.view().rights_of(self.rows(), replica);
        rights.expect("the keys of a counter are valid")
    }
}

fn sum(accounts: &BTreeMap<ReplicaId, i128>) -> i128 {
    accounts.values().copied().fold(0, i128::saturating_add)
}

fn nearest(number: i128) -> i64 {
    i64::try_from(number.clamp(i64::MIN.into(), i64::MAX.into())).expect("clamped")
}

/// The row with the total that `from` transferred to `to`.
pub(super) fn transfer_row(object: &Object, from: &ReplicaId, to: &ReplicaId) -> Result<RowKey, DataError> {
    Ok(object.row(&[*from.as_bytes(), *to.as_bytes()].concat())?)
}

/// The sender and receiver of a transfer row. `None` if they are the same replica.
pub(super) fn pair_of(element: &[u8]) -> Option<(ReplicaId, ReplicaId)> {
    let (from, to) = element.split_at_checked(16)?;
    let pair = (replica_of(from)?, replica_of(to)?);
    (pair.0 != pair.1).then_some(pair)
}

/// The entries that `replica` itself wrote. Several entries mean a fork. Totals only grow, so readers take the largest.
fn own<T: Serialize + for<'de> Deserialize<'de>>(
    entries: &[Entry],
    replica: &ReplicaId,
) -> impl Iterator<Item = T> {
    let own = entries.iter().filter(move |entry| entry.dot.replica == *replica);
    own.filter_map(|entry| codec::decode(&entry.payload).ok())
}

#[cfg(test)]
mod tests;
