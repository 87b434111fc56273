//! Batches: atomic transactions over any objects of a space. Every device sees all of a batch or none of it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use rejoin_core::ReplicaId;
use rejoin_core::crdt::{ListEnd, View};
use rejoin_core::engine::{Transaction, WriteError};
use rejoin_core::row::Object;
use rejoin_net::replica::Storage;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::handles::{newest, stored, successor, value_of, value_over};
use crate::kinds::check_first;
use crate::once::Keyed;
use crate::{
    BoundedCounter, Commit, Counter, Error, Flag, List, Log, Map, MultiRegister, Queue, Register, Result,
    Set, Space, Terms,
};

/// A transaction in progress. If one write fails, the whole batch fails with that first error.
///
/// A batch writes at most 4,096 rows and 1 MiB; more is [`Error::TooLarge`]. A value has at most 256 KiB, and a key with its
/// path 1,024 bytes.
pub struct Batch<'a, 'tx> {
    pub(crate) space: &'a Space,
    transaction: &'a mut Transaction<'tx, Storage>,
    failed: Option<Error>,
    /// Objects that have passed [`Batch::check`].
    checked: BTreeSet<Object>,
    /// Where the lists end that this batch has pushed to.
    ends: BTreeMap<Object, Option<ListEnd>>,
    /// See [`Batch::once`].
    pub(crate) keyed: Option<Keyed>,
}

impl Space {
    /// Writes any number of objects in one transaction. [`Space`] has an example.
    ///
    /// Every device sees all of the writes or none. If `write` fails, nothing is written.
    ///
    /// # Panics
    /// Panics if `write` calls the space again, for example through a handle. Read with [`Batch::get`] or
    /// [`Batch::value`].
    pub fn batch<T>(&self, write: impl FnOnce(&mut Batch<'_, '_>) -> Result<T>) -> Commit<T> {
        Commit::new(&self.0.replica, self.0.replica.write_changes(|tx| self.fill(tx, write)))
    }

    /// Like `batch`, for automatic writes. [`Space::undo`] skips them.
    pub(crate) fn work<T>(&self, write: impl FnOnce(&mut Batch<'_, '_>) -> Result<T>) -> Commit<T> {
        Commit::new(&self.0.replica, self.0.replica.write_unnoted(|tx| self.fill(tx, write)))
    }

    fn fill<T>(
        &self,
        transaction: &mut Transaction<'_, Storage>,
        write: impl FnOnce(&mut Batch<'_, '_>) -> Result<T>,
    ) -> Result<T> {
        let mut batch = Batch::new(self, transaction);
        let value = write(&mut batch)?;
        batch.finish()?;
        Ok(value)
    }
}

impl<'a, 'tx> Batch<'a, 'tx> {
    fn new(space: &'a Space, transaction: &'a mut Transaction<'tx, Storage>) -> Self {
        Self {
            space,
            transaction,
            failed: None,
            checked: BTreeSet::new(),
            ends: BTreeMap::new(),
            keyed: None,
        }
    }

    /// Returns the first error, if a write failed.
    fn finish(self) -> Result<()> {
        self.failed.map_or(Ok(()), Err)
    }

    pub(crate) fn act<V: View>(
        &mut self,
        view: Result<&V>,
        act: impl FnOnce(&V, &mut Transaction<'tx, Storage>) -> Result<(), WriteError>,
    ) {
        self.try_act(view, |view, transaction| Ok(act(view, transaction)?));
    }

    pub(crate) fn try_act<V: View>(
        &mut self,
        view: Result<&V>,
        act: impl FnOnce(&V, &mut Transaction<'tx, Storage>) -> Result<()>,
    ) {
        if self.failed.is_none() {
            let done = view.and_then(|view| {
                self.check(view.object())?;
                act(view, self.transaction)
            });
            self.failed = done.err();
        }
    }

    /// Records the following writes even if they store the values that are already there.
    ///
    /// A forced write is a new change: it beats earlier edits and removals that this device has not received yet.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # let board = rejoin::Node::memory().await?.create("board").await?;
    /// let tags = board.set::<String>("tags");
    /// tags.insert("red".into()).await?;
    /// assert!(!tags.insert("red".into()).is_change());
    /// let forced = board.batch(|batch| {
    ///     batch.force().insert(&tags, "red".into());
    ///     Ok(())
    /// });
    /// assert!(forced.is_change());
    /// # Ok(())
    /// # }
    /// ```
    pub fn force(&mut self) -> &mut Self {
        self.transaction.force(true);
        self
    }

    /// Adds to a counter.
    pub fn add(&mut self, counter: &Counter, n: i64) {
        let mut keyed = self.keyed.take();
        self.act(counter.0.in_batch(self.space), |view, tx| match &mut keyed {
            Some(keyed) => view.add_once(tx, &keyed.next(view.object()), n).map(drop),
            None => view.add(tx, n),
        });
        self.keyed = keyed;
    }

    /// Resets a counter by subtracting the additions that this device has seen.
    pub fn reset(&mut self, counter: &Counter) {
        self.act(counter.0.in_batch(self.space), |view, tx| view.reset(tx));
    }

    /// Adds to a bounded counter.
    pub fn increment(&mut self, counter: &BoundedCounter, n: u64) {
        self.act(counter.0.in_batch(self.space), |view, tx| view.increment(tx, n));
    }

    /// Subtracts from a bounded counter. Fails if this device has too few rights.
    pub fn decrement(&mut self, counter: &BoundedCounter, n: u64) {
        self.act(counter.0.in_batch(self.space), |view, tx| view.decrement(tx, n));
    }

    /// Transfers rights of a bounded counter to another replica. Fails if this device has too few rights.
    pub fn transfer(&mut self, counter: &BoundedCounter, to: &ReplicaId, n: u64) {
        self.act(counter.0.in_batch(self.space), |view, tx| view.transfer(tx, to, n));
    }

    /// Adds an element to a set.
    pub fn insert<T: Serialize + DeserializeOwned + 'static>(&mut self, set: &Set<T>, element: T) {
        self.act(set.0.in_batch(self.space), |view, tx| view.insert(tx, value_of(&element)?));
    }

    /// Adds an element that expires after `time_to_live`; see [`Set::insert_for`].
    pub fn insert_for<T: Serialize + DeserializeOwned + 'static>(
        &mut self,
        set: &Set<T>,
        element: T,
        time_to_live: Duration,
    ) {
        self.act(set.0.in_batch(self.space), |view, tx| {
            view.insert_for(tx, value_of(&element)?, time_to_live)
        });
    }

    /// Removes an element from a set.
    pub fn remove<T, Q: Serialize + ?Sized>(&mut self, set: &Set<T>, element: &Q) {
        self.act(set.0.in_batch(self.space), |view, tx| view.remove(tx, value_of(element)?));
    }

    /// Reads the value of a key, including this batch's own writes.
    ///
    /// Use it for read-modify-write: no other change can arrive between the read and the write. Outside a batch, a
    /// [`Map::put`] after a [`Map::get`] overwrites every change that arrived between the two calls.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
    /// # let shop = rejoin::Node::memory().await?.create("shop").await?;
    /// let prices = shop.map::<String, u32>("prices");
    /// let dearer = shop.batch(|batch| {
    ///     let price = batch.get(&prices, "tea")?.unwrap_or(3);
    ///     batch.put(&prices, "tea".into(), price + 1);
    ///     Ok(price + 1)
    /// });
    /// assert_eq!(dearer.await?, 4);
    /// # Ok(())
    /// # }
    /// ```
    pub fn get<K, V: DeserializeOwned, Q: Serialize + ?Sized>(
        &self,
        map: &Map<K, V>,
        key: &Q,
    ) -> Result<Option<V>> {
        let value = map.0.in_batch(self.space)?.get(self.transaction, value_of(key)?)?;
        map.0.decoder()?.optional(Some(&value_of(key)?), value)
    }

    /// Sets the value of a key; see [`Map::put`].
    pub fn put<K, V>(&mut self, map: &Map<K, V>, key: K, value: V)
    where
        K: Serialize + DeserializeOwned + 'static,
        V: Serialize + DeserializeOwned + 'static,
    {
        self.act(map.0.in_batch(self.space), |view, tx| {
            let key = value_of(&key)?;
            let value = successor(view, tx, &key, &value)?;
            view.put(tx, key, value)
        });
    }

    /// Sets a value that expires after `time_to_live`; see [`Map::put_for`].
    pub fn put_for<K, V>(&mut self, map: &Map<K, V>, key: K, value: V, time_to_live: Duration)
    where
        K: Serialize + DeserializeOwned + 'static,
        V: Serialize + DeserializeOwned + 'static,
    {
        self.act(map.0.in_batch(self.space), |view, tx| {
            let key = value_of(&key)?;
            let value = successor(view, tx, &key, &value)?;
            view.put_for(tx, key, value, time_to_live)
        });
    }

    /// Removes a key from a map.
    pub fn delete<K, V, Q: Serialize + ?Sized>(&mut self, map: &Map<K, V>, key: &Q) {
        self.act(map.0.in_batch(self.space), |view, tx| view.remove(tx, value_of(key)?));
    }

    /// Reads the value of a register, including this batch's own writes; see [`Batch::get`].
    pub fn value<T: DeserializeOwned>(&self, register: &Register<T>) -> Result<Option<T>> {
        register.0.decoder()?.optional(None, register.0.in_batch(self.space)?.get(self.transaction)?)
    }

    /// Sets the value of a register.
    pub fn set<T: Serialize + DeserializeOwned + 'static>(&mut self, register: &Register<T>, value: T) {
        self.act(register.0.in_batch(self.space), |view, tx| {
            view.put(tx, value_over(&value, || view.get(tx))?)
        });
    }

    /// Sets the value of a multi-value register.
    pub fn set_all<T: Serialize + DeserializeOwned + 'static>(
        &mut self,
        register: &MultiRegister<T>,
        value: T,
    ) {
        self.act(register.0.in_batch(self.space), |view, tx| {
            view.put(tx, value_over(&value, || newest(view, tx))?)
        });
    }

    /// Sets a flag.
    pub fn flag(&mut self, flag: &Flag, enabled: bool) {
        self.act(
            flag.0.in_batch(self.space),
            |view, tx| {
                if enabled { view.enable(tx) } else { view.disable(tx) }
            },
        );
    }

    /// Adds an item at the end of a list.
    pub fn push<T: Serialize + DeserializeOwned + 'static>(&mut self, list: &List<T>, value: T) {
        let (space, mut keyed, mut ends) = (self.space, self.keyed.take(), take(&mut self.ends));
        self.act(list.0.in_batch(space), |view, tx| {
            let key = keyed.as_mut().map(|keyed| keyed.next(view.object()));
            let end = ends.entry(view.object().clone()).or_default();
            space.0.list_ends.push(view, tx, end, key.as_ref(), &stored(&value)?).map(drop)
        });
        (self.keyed, self.ends) = (keyed, ends);
    }

    /// Adds an entry to a log.
    pub fn append<T: Serialize + DeserializeOwned + 'static>(&mut self, log: &Log<T>, value: T) {
        self.act(log.0.in_batch(self.space), |view, tx| view.append(tx, stored(&value)?).map(drop));
    }

    /// Adds a job to a queue, atomically with the other writes of the batch.
    pub fn enqueue<T: Serialize + DeserializeOwned + 'static>(
        &mut self,
        queue: &Queue<T>,
        value: T,
        terms: Terms,
    ) {
        let mut keyed = self.keyed.take();
        self.act(queue.0.in_batch(self.space), |view, tx| match &mut keyed {
            Some(keyed) => view.push_once(tx, &keyed.next(view.object()), stored(&value)?, &terms).map(drop),
            None => view.push(tx, stored(&value)?, &terms).map(drop),
        });
        self.keyed = keyed;
    }

    /// Replaces `delete` characters at position `at` in a text of a document with `insert`.
    #[cfg(feature = "document")]
    pub fn splice(&mut self, document: &crate::Document, path: &str, at: usize, delete: usize, insert: &str) {
        let splice = |view: &_, tx: &mut Transaction<'tx, Storage>| {
            document.edit_within(view, tx, |loaded, tx| loaded.splice(tx, path, at, delete, insert))
        };
        self.act(document.0.in_batch(self.space), splice);
    }

    /// Puts typed data at a path of a document.
    #[cfg(feature = "document")]
    pub fn put_at<T: Serialize + ?Sized>(&mut self, document: &crate::Document, path: &str, data: &T) {
        let put = |view: &_, tx: &mut Transaction<'tx, Storage>| {
            document.edit_within(view, tx, |loaded, tx| loaded.put(tx, path, &value_of(data)?))
        };
        self.act(document.0.in_batch(self.space), put);
    }

    /// Checks that no other kind of object uses the path of a new object.
    ///
    /// Every write through a handle runs this check first. Call it when you write through a custom view.
    ///
    /// # Errors
    /// [`Error::WrongKind`] if the object has no rows and another kind has rows at its path.
    pub fn check(&mut self, object: &Object) -> Result<()> {
        if !self.checked.contains(object) {
            check_first(self.transaction, object)?;
            self.checked.insert(object.clone());
        }
        Ok(())
    }

    /// Fails the batch, unless it has failed already. For custom writes that report errors as the other methods do.
    pub fn fail(&mut self, error: Error) {
        self.failed.get_or_insert(error);
    }

    /// Returns the underlying transaction, for custom views. All views in [`crate::core::crdt`] can read and write it.
    pub fn rows(&mut self) -> &mut Transaction<'tx, Storage> {
        self.ends.clear();
        self.transaction
    }
}
