//! Typed handles: one object of a space, by its path. Cheap to make and to clone; nothing is created until it is written.
//!
//! Reads are synchronous and see every local write at once. Writes return a [`Commit`]. Writing a value that is already
//! there changes nothing, unless it is [forced](crate::Batch::force).

mod bounded;
mod counter;
mod decode;
#[cfg(feature = "document")]
mod document;
mod fenced;
mod fields;
mod flag;
mod fold;
mod index;
mod list;
mod live;
mod log;
mod map;
mod mirror;
mod queue;
mod register;
mod set;
mod table;
mod text;
#[cfg(feature = "document")]
mod typing;

use std::marker::PhantomData;
use std::sync::{Mutex, PoisonError};

use rejoin_core::crdt::View;
use rejoin_core::engine::{ReadError, Reader, Transaction, WriteError};
use rejoin_core::error::KeyError;
use rejoin_core::index::IndexSpec;
use rejoin_core::row::{DataError, Object};
use rejoin_core::value::{from_value, keep_unknown, to_stored, to_value};
use rejoin_core::{Value, codec};
use rejoin_net::replica::Storage;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::OwnedMutexGuard;

pub use bounded::BoundedCounter;
pub use counter::Counter;
pub use decode::Unreadable;
pub(crate) use decode::{Decoder, Readable, whole};
#[cfg(feature = "document")]
pub use document::Document;
pub use fenced::Fenced;
pub use flag::Flag;
pub use fold::Checkpoints;
pub use index::{Index, Query};
pub use list::List;
pub use live::{LiveMap, RowChange, RowChanges};
pub use log::{Line, Log, Trim};
pub use map::Map;
pub(crate) use map::{pairs, successor};
use mirror::Mirror;
pub use queue::{Job, Queue};
pub(crate) use register::newest;
pub use register::{MultiRegister, Register};
pub use set::Set;
pub use table::{
    Adopted, Duplicate, LiveQuery, Plan, RecordPage, RecordScan, ResultChange, Table, TableBatch, TableQuery,
};
#[cfg(not(target_family = "wasm"))]
pub(crate) use table::{adopted_version, mark_adopted};
pub use text::{Text, TextEditor, TextWriter, spans_to_html, spans_to_markdown, spans_to_plain};
#[cfg(feature = "document")]
pub use typing::{TextEdits, TextWatch};

use crate::kinds::check_first;
use crate::{Commit, Error, Result, Space, Watch};

impl Space {
    /// Returns the counter at a path.
    pub fn counter(&self, path: &str) -> Counter {
        Counter(At::new(self, path))
    }

    /// Returns the bounded counter at a path.
    pub fn bounded_counter(&self, path: &str) -> BoundedCounter {
        BoundedCounter(At::new(self, path))
    }

    /// Returns the set at a path.
    pub fn set<T>(&self, path: &str) -> Set<T> {
        Set(At::new(self, path), PhantomData)
    }

    /// Returns the map at a path.
    pub fn map<K, V>(&self, path: &str) -> Map<K, V> {
        Map(At::new(self, path), PhantomData)
    }

    /// Returns the table of records at a path.
    pub fn table<T>(&self, path: &str) -> Table<T> {
        Table(At::new(self, path), PhantomData)
    }

    /// Returns the register at a path.
    pub fn register<T>(&self, path: &str) -> Register<T> {
        Register(At::new(self, path), PhantomData)
    }

    /// Returns the multi-value register at a path. It keeps all concurrently written values.
    pub fn multi_register<T>(&self, path: &str) -> MultiRegister<T> {
        MultiRegister(At::new(self, path), PhantomData)
    }

    /// Returns the flag at a path.
    pub fn flag(&self, path: &str) -> Flag {
        Flag(At::new(self, path))
    }

    /// Returns the list at a path.
    pub fn list<T>(&self, path: &str) -> List<T> {
        List(At::new(self, path), PhantomData)
    }

    /// Returns the log at a path.
    pub fn log<T>(&self, path: &str) -> Log<T> {
        Log(At::new(self, path), PhantomData)
    }

    /// Returns the work queue at a path.
    pub fn queue<T>(&self, path: &str) -> Queue<T> {
        Queue(At::new(self, path), PhantomData)
    }

    /// Returns the text at a path.
    pub fn text(&self, path: &str) -> Text {
        Text::new(At::new(self, path))
    }

    /// Returns the document at a path.
    #[cfg(feature = "document")]
    pub fn document(&self, path: &str) -> Document {
        Document(At::new(self, path))
    }
}

/// A view at a path of a space. An invalid path is reported when the view is used.
#[derive(Clone, Debug)]
pub(crate) struct At<V> {
    pub(crate) space: Space,
    view: Result<V, KeyError>,
}

impl<V: View + Clone + Send + Sync + 'static> At<V> {
    fn new(space: &Space, path: &str) -> Self {
        Self { space: space.clone(), view: V::at(path) }
    }

    /// The view, for a batch on `space`.
    pub(crate) fn in_batch(&self, space: &Space) -> Result<&V> {
        if self.space.id() != space.id() {
            return Err(Error::OtherSpace);
        }
        self.view()
    }

    pub(crate) fn view(&self) -> Result<&V> {
        self.view.as_ref().map_err(|error| Error::from(*error))
    }

    fn path(&self) -> Result<String> {
        Ok(self.view()?.object().row(&[])?.path().to_owned())
    }

    async fn build_index(&self, spec: &IndexSpec) -> Result<()> {
        while !self.space.replica().build_index(spec).await?? {}
        Ok(())
    }

    async fn drop_index(&self, spec: &IndexSpec) -> Result<()> {
        while !self.space.replica().drop_index(spec).await?? {}
        Ok(())
    }

    pub(crate) fn decoder(&self) -> Result<Decoder> {
        Ok(Decoder::of(self.view()?.object()))
    }

    pub(crate) fn write<T>(
        &self,
        write: impl FnOnce(&V, &mut Transaction<'_, Storage>) -> Result<T, WriteError>,
    ) -> Commit<T> {
        let replica = self.space.replica();
        let outcome = self.view().and_then(|view| {
            replica.write_changes(|tx| {
                check_first(tx, view.object())?;
                write(view, tx).map_err(Error::from)
            })
        });
        Commit::new(replica, outcome)
    }

    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&V, &Reader<'_, Storage>) -> Result<T, ReadError>,
    ) -> Result<T> {
        let view = self.view()?;
        self.space.replica().read(|reader| read(view, reader).map_err(Error::from))
    }

    /// Waits until no other caller on this device fetches this key.
    async fn take_turn<K: Serialize + ?Sized>(&self, key: &K) -> Result<OwnedMutexGuard<()>> {
        let mut what = self.view()?.object().prefix().to_vec();
        what.extend(codec::encode(&key_of(key).map_err(Error::from)?));
        Ok(self.space.0.single_flight.take_turn(what).await)
    }

    /// Watches all entries of a collection. `read` gets a copy of the rows, and does not hold up writers.
    fn watch_all<T: 'static>(
        &self,
        read: impl Fn(&V, &Mirror, &Decoder) -> Result<Readable<T>> + Send + Sync + 'static,
    ) -> Watch<Vec<T>> {
        let mirror = Mutex::new(Mirror::default());
        self.watch(move |at| {
            let (view, mut mirror) = (at.view()?, mirror.lock().unwrap_or_else(PoisonError::into_inner));
            mirror.update(at.space.replica(), view.object(), &mut |_, _, _| {})?;
            Ok(read(view, &mirror, &at.decoder()?)?.finish())
        })
    }

    /// Watches the object, and calls `read` to compute each value.
    fn watch<T: 'static>(&self, read: impl Fn(&Self) -> Result<T> + Send + Sync + 'static) -> Watch<T> {
        let object: Option<Object> = self.view.as_ref().ok().map(|view| view.object().clone());
        let here = self.clone();
        Watch::on_rows(
            self.space.replica(),
            move |row| object.as_ref().is_some_and(|object| row.as_bytes().starts_with(object.prefix())),
            move || read(&here),
        )
    }
}

/// Serializes typed data to a value.
pub(crate) fn value_of<T: Serialize + ?Sized>(data: &T) -> Result<Value, WriteError> {
    to_value(data).map_err(|error| WriteError::Data(DataError::from(error)))
}

/// Serializes typed data to a value that deserializes to the same data.
pub(crate) fn stored<T: Serialize + DeserializeOwned>(data: &T) -> Result<Value, WriteError> {
    to_stored(data).map_err(|error| WriteError::Data(DataError::from(error)))
}

/// Serializes data that replaces an old value, and keeps the old fields that `T` does not know. A newer version of the
/// app may have written them. Calls `old` only if the new value is a map or a list.
pub(crate) fn value_over<T: Serialize + DeserializeOwned>(
    data: &T,
    old: impl FnOnce() -> Result<Option<Value>, WriteError>,
) -> Result<Value, WriteError> {
    let new = stored(data)?;
    if !matches!(new, Value::Map(_) | Value::List(_)) {
        return Ok(new);
    }
    Ok(match old()? {
        Some(old) => keep_unknown::<T>(&old, new),
        None => new,
    })
}

pub(crate) fn key_of<T: Serialize + ?Sized>(data: &T) -> Result<Value, ReadError> {
    to_value(data).map_err(|error| ReadError::Data(DataError::from(error)))
}

/// Deserializes a value.
pub(crate) fn typed<T: DeserializeOwned>(value: Value) -> Result<T> {
    Ok(from_value(value)?)
}
