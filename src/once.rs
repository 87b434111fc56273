//! Idempotent writes, which take effect once however often they are retried: see [`Batch::once`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use rejoin_core::clock::Timestamp;
use rejoin_core::crdt::{OnceKey, OnceView, PnCounterView};
use rejoin_core::engine::{Transaction, WriteError};
use rejoin_core::row::{Kind, Object, Payload, ReadRows, WriteRows};
use rejoin_net::replica::Storage;

use crate::causal::millis_of;
use crate::{Batch, Commit, Error, Result, Space};

/// Maximum number of rows that one transaction removes. It is below the row limit of a transaction.
const FORGOTTEN: usize = 1024;

/// The idempotency key of a batch's following writes, and the number of keyed writes per object so far.
pub(crate) struct Keyed {
    key: OnceKey,
    acts: BTreeMap<Object, u64>,
}

impl Keyed {
    pub(crate) fn new(key: OnceKey) -> Self {
        Self { key, acts: BTreeMap::new() }
    }

    /// Derives the key of the next write to an object. A retry with the same writes gets the same keys.
    pub(crate) fn next(&mut self, object: &Object) -> OnceKey {
        let acts = self.acts.entry(object.clone()).or_default();
        *acts += 1;
        self.key.act(*acts)
    }
}

impl Batch<'_, '_> {
    /// Records an idempotency key, and returns `false` if this device has already seen it.
    ///
    /// If it returns `true`, do the writes in the same batch. Otherwise write nothing:
    ///
    /// ```no_run
    /// # async fn pay(space: rejoin::Space) -> rejoin::Result<()> {
    /// let paid = space.counter("paid");
    /// let is_news = space.batch(|batch| {
    ///     let is_news = batch.once("order-17")?;
    ///     if is_news {
    ///         batch.add(&paid, 5);
    ///     }
    ///     Ok(is_news)
    /// });
    /// println!("counted now: {}", is_news.await?);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The key and the writes are one transaction, so a retry after a crash finds both or neither. Two devices that
    /// have not synced can both use the key. After they sync, the result depends on the operation:
    ///
    /// * [`Batch::add`] counts exactly once.
    /// * [`Batch::push`] gives one item. A removed item reappears if an attempt arrives that had not seen the removal.
    /// * [`Batch::insert`], [`Batch::put`], [`Batch::set`] and [`Batch::flag`] write the same row both times. Each
    ///   attempt is still a normal write, so the later one competes with what other devices wrote after the first.
    /// * [`Batch::append`] gives two entries, because the position of an entry depends on its writer's clock.
    /// * A change of a bounded counter, and an insertion into a text, take effect twice too.
    /// * [`Batch::rows`]: the result depends on your view.
    ///
    /// **Every attempt must do the same writes in the same order.** If two attempts differ, the newer one wins and
    /// [`Space::lost`] lists the other. [`Batch::once_with`] also rejects a retry that differs.
    ///
    /// A key costs one row of about 100 bytes, plus one row per counter addition, until [`Space::forget_once`] removes
    /// them.
    pub fn once(&mut self, key: &str) -> Result<bool> {
        self.once_in(&OnceView::of_space()?, key)
    }

    /// Like [`Batch::once`], but also stores a hash of `acts`: any bytes that describe this attempt.
    ///
    /// # Errors
    /// [`Error::OnceDiffers`] if the key was used with different `acts`.
    pub fn once_with(&mut self, key: &str, acts: &[u8]) -> Result<bool> {
        let record = OnceView::of_space()?.record(&OnceKey::new(key))?;
        let hash = Payload::new(&blake3::hash(acts).as_bytes()[..8]).unwrap_or_default();
        if self.once(key)? {
            self.rows().put(record, hash)?;
            return Ok(true);
        }
        let counting = self.rows().entries(&record)?.into_iter().max_by_key(|entry| entry.rank());
        let differs = counting.is_some_and(|entry| !entry.payload.is_empty() && entry.payload != hash);
        if differs { Err(Error::OnceDiffers(key.to_owned())) } else { Ok(false) }
    }

    /// Like [`Batch::once`], but records the key in `records`.
    pub(crate) fn once_in(&mut self, records: &OnceView, key: &str) -> Result<bool> {
        let key = OnceKey::new(key);
        let is_first = records.begin(self.rows(), &key)?;
        self.keyed = is_first.then(|| Keyed::new(key));
        Ok(is_first)
    }
}

impl Space {
    /// Removes the keys of [`Batch::once`] that were used before a time, and returns the number of removed rows.
    ///
    /// The effects of the keys stay. A retry that runs or arrives after the removal takes effect again. Choose a time
    /// for which all retries have ended and all devices have synced. The keys of [reactions](Space::react) are kept.
    ///
    /// The keys are removed on all devices. A counter's per-key rows are removed only by the device that wrote them, so
    /// call this regularly on every device. The rows of a device that never returns stay until the counter is reset.
    /// This reads all rows and writes several transactions.
    pub async fn forget_once(&self, before: SystemTime) -> Result<usize> {
        let before = Timestamp::from_millis(millis_of(before));
        let (mut counters, mut last) = (BTreeSet::new(), None);
        self.replica().visit_rows(&mut |row, _| {
            if row.kind() == Kind::PN_COUNTER && OnceKey::names(row) && last.as_deref() != Some(row.path()) {
                last = Some(row.path().to_owned());
                counters.insert(row.path().to_owned());
            }
        })?;
        let mut forgotten = 0;
        for path in counters {
            let counter = PnCounterView::at(&path)?;
            forgotten +=
                self.in_parts(|tx, cursor| counter.forget_once_from(tx, cursor, before, FORGOTTEN)).await?;
        }
        let records = OnceView::of_space()?;
        Ok(forgotten + self.in_parts(|tx, cursor| records.forget_from(tx, cursor, before, FORGOTTEN)).await?)
    }

    /// Runs transactions until one has nothing left to do.
    async fn in_parts(
        &self,
        forget: impl Fn(&mut Transaction<'_, Storage>, &mut Vec<u8>) -> Result<usize, WriteError>,
    ) -> Result<usize> {
        let (mut forgotten, mut cursor) = (0, Vec::new());
        loop {
            let outcome = self.replica().write_to_keep(|tx| forget(tx, &mut cursor).map_err(Error::from));
            let part = Commit::new(self.replica(), outcome).await?;
            forgotten += part;
            if part < FORGOTTEN {
                return Ok(forgotten);
            }
        }
    }
}
