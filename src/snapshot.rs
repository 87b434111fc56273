//! Consistent read-only snapshots of a space.

use rejoin_core::engine::Reader;
use rejoin_core::row::Kind;
use rejoin_net::replica::Storage;

use crate::handles::{key_of, pairs, whole};
use crate::{BoundedCounter, Counter, List, Map, Query, Register, Result, Set, Space, Text, TextSpan};
use rejoin_core::crdt::Keys;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::ops::ControlFlow;

/// A consistent read-only view of a space at one point in time.
///
/// Drop it soon: the database cannot reuse old pages of its file while a snapshot exists. On a node in memory,
/// the first write copies the whole space while a snapshot exists.
pub struct Snapshot(
    pub(crate) rejoin_core::engine::Snapshot<Storage>,
    #[cfg(not(target_family = "wasm"))]
    #[expect(dead_code, reason = "a subscription keeps the space awake")]
    tokio::sync::broadcast::Receiver<rejoin_net::replica::News>,
);

impl Space {
    /// Takes a snapshot, for consistent reads of several objects.
    pub fn snapshot(&self) -> Result<Snapshot> {
        Ok(Snapshot::new(self.0.replica.snapshot()?, &self.0.replica))
    }
}

impl Snapshot {
    #[cfg_attr(target_family = "wasm", expect(unused_variables, reason = "no space sleeps in a page"))]
    pub(crate) fn new(
        rows: rejoin_core::engine::Snapshot<Storage>,
        replica: &rejoin_net::replica::Replica,
    ) -> Self {
        Self(
            rows,
            #[cfg(not(target_family = "wasm"))]
            replica.news(),
        )
    }

    /// Returns the value of a counter.
    pub fn counter(&self, counter: &Counter) -> Result<i64> {
        Ok(counter.0.view()?.value(&self.rows())?)
    }

    /// Returns the value of a bounded counter.
    pub fn bounded_counter(&self, counter: &BoundedCounter) -> Result<i64> {
        Ok(counter.0.view()?.value(&self.rows())?)
    }

    /// Returns the value of a key.
    pub fn get<K, V: DeserializeOwned, Q: Serialize + ?Sized>(
        &self,
        map: &Map<K, V>,
        key: &Q,
    ) -> Result<Option<V>> {
        let key = key_of(key)?;
        map.0.decoder()?.optional(Some(&key), map.0.view()?.get(&self.rows(), key.clone())?)
    }

    /// Returns the keys and values of a map, like [`Map::entries`].
    pub fn entries<K: DeserializeOwned, V: DeserializeOwned>(&self, map: &Map<K, V>) -> Result<Vec<(K, V)>> {
        let decoder = map.0.decoder()?;
        whole(pairs(map.0.view()?, &self.rows())?.into_iter().map(|(key, value)| decoder.pair(&key, &value)))
    }

    /// Runs a query on this snapshot.
    pub fn query<K, V>(&self, query: &Query<K, V>) -> Result<Vec<(K, V)>>
    where
        K: Serialize + DeserializeOwned + 'static,
        V: Serialize + DeserializeOwned + 'static,
    {
        query.entries_in(&self.rows())
    }

    /// Returns the elements of a set, in order.
    pub fn elements<T: DeserializeOwned>(&self, set: &Set<T>) -> Result<Vec<T>> {
        let mut values = Vec::new();
        set.0.view()?.visit(&self.rows(), &Keys::All, |value| {
            values.push(value);
            ControlFlow::Continue(())
        })?;
        let decoder = set.0.decoder()?;
        whole(values.iter().map(|value| decoder.key(value)))
    }

    /// Returns the values of a list, in order.
    pub fn values<T: DeserializeOwned>(&self, list: &List<T>) -> Result<Vec<T>> {
        let decoder = list.0.decoder()?;
        whole(list.0.view()?.items(&self.rows())?.iter().map(|item| decoder.item(&item.id, &item.value)))
    }

    /// Returns the value of a register.
    pub fn value<T: DeserializeOwned>(&self, register: &Register<T>) -> Result<Option<T>> {
        register.0.decoder()?.optional(None, register.0.view()?.get(&self.rows())?)
    }

    /// Returns a text with its marks, like [`Text::spans`].
    pub fn spans(&self, text: &Text) -> Result<Vec<TextSpan>> {
        Ok(text.at.view()?.load(&self.rows())?.spans())
    }

    /// Returns the path and kind of each object, sorted by path. Reads one row per object.
    pub fn objects(&self) -> Result<Vec<(String, Kind)>> {
        let rows = self.0.first_rows()?.into_iter().filter(|row| !crate::relayed::is_hidden(row));
        let mut objects: Vec<_> = rows.map(|row| (row.path().to_owned(), row.kind())).collect();
        objects.sort();
        Ok(objects)
    }

    /// Returns a reader of all rows, for custom views.
    pub fn rows(&self) -> Reader<'_, Storage> {
        self.0.reader()
    }
}
