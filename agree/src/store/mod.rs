//! Log, vote and snapshot of a hub, in one redb file. Each write is one durable transaction.
//!
//! The table of claims is in memory. After a restart it is built from the snapshot and the log.
//!
//! | table | key | value |
//! |---|---|---|
//! | `facts` | `format`, `owner`, `vote`, `purged` | [`FORMAT`]; device and seat; Raft's vote; the last entry that was dropped |
//! | `log` | index | an entry |
//! | `snapshot` | `about`, `claims` | its last entry and the hubs; the table of claims |

mod log;
mod machine;

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};

use redb::{
    Database, ReadTransaction, ReadableDatabase as _, ReadableTable as _, StorageBackend, TableDefinition,
    WriteTransaction,
};
use rejoin::PeerId;
use rejoin::claims::wire::Id;
use rejoin::core::codec;
use rejoin::net::keys::random;
use rejoin::net::store::{owners_file, put_in_place};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use crate::types::{About, LogId, Seat};
pub use machine::Machine;

/// The version of the file. It covers the encoding of openraft's types.
pub const FORMAT: u32 = 1;
const CACHE_BYTES: usize = 8 << 20;

type Named = TableDefinition<'static, &'static str, &'static [u8]>;
const FACTS: Named = TableDefinition::new("facts");
const SNAPSHOT: Named = TableDefinition::new("snapshot");
const LOG: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("log");

/// Why the file cannot be used.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The file. Cheap to clone.
#[derive(Clone)]
pub struct Store {
    /// `None` once the file is closed.
    database: Arc<RwLock<Option<Database>>>,
    seat: Seat,
    /// The last entry that the stored snapshot covers.
    covered: watch::Sender<Option<LogId>>,
}

impl Store {
    /// Opens the file, or creates it under another name first, so that a crash leaves no half of it.
    pub fn open(path: &Path, owner: PeerId) -> Result<Self, Failure> {
        if !path.try_exists()? {
            let fresh = path.with_extension("new");
            let file =
                owners_file(&fresh, File::options().read(true).write(true).create(true).truncate(true))?;
            drop(Self::on(builder().create_with_backend(redb::backends::FileBackend::new(file))?, owner)?);
            put_in_place(&fresh, path)?;
        }
        Self::on(builder().open(path)?, owner)
    }

    /// Opens or creates a store on a disk of a test.
    pub fn on_backend(backend: impl StorageBackend, owner: PeerId) -> Result<Self, Failure> {
        Self::on(builder().create_with_backend(backend)?, owner)
    }

    fn on(mut database: Database, owner: PeerId) -> Result<Self, Failure> {
        // A hub that voted with a damaged log could lose claims for all.
        database.check_integrity()?;
        let database = Arc::new(RwLock::new(Some(database)));
        let mut store = Self { database, seat: 0, covered: watch::Sender::new(None) };
        if store.begin_read()?.list_tables()?.next().is_none() {
            let seat = Seat::from_le_bytes(random().map_err(|error| error.to_string())?);
            store.write(|tx| {
                drop((tx.open_table(LOG)?, tx.open_table(SNAPSHOT)?));
                put(tx, "format", &FORMAT)?;
                put(tx, "owner", &(Id(owner), seat))
            })?;
        }
        if store.read(FACTS, "format")? != Some(FORMAT) {
            return Err("a newer version of rejoin wrote it".into());
        }
        match store.read(FACTS, "owner")? {
            Some((Id(device), seat)) if device == owner => store.seat = seat,
            _ => {
                return Err(
                    "it belongs to a hub with another id, and a copied data directory has a new id".into()
                );
            }
        }
        store.covered.send_replace(store.read::<About>(SNAPSHOT, "about")?.and_then(|about| about.last));
        Ok(store)
    }

    /// Returns the name of this hub in Raft.
    pub const fn seat(&self) -> Seat {
        self.seat
    }

    /// Waits for a running write, and closes the file. Reads and writes of clones then fail.
    pub async fn close(self) {
        let close = move || *self.database.write().unwrap_or_else(PoisonError::into_inner) = None;
        // If closing panics, the next opening repairs the file.
        let _ = tokio::task::spawn_blocking(close).await;
    }

    /// Keeps the file open during `work`.
    fn using<T>(&self, work: impl FnOnce(&Database) -> Result<T, Failure>) -> Result<T, Failure> {
        work(self.database.read().unwrap_or_else(PoisonError::into_inner).as_ref().ok_or("it is closed")?)
    }

    fn begin_read(&self) -> Result<ReadTransaction, Failure> {
        self.using(|database| Ok(database.begin_read()?))
    }

    fn read<T: Serialize + DeserializeOwned>(&self, table: Named, name: &str) -> Result<Option<T>, Failure> {
        let table = self.begin_read()?.open_table(table)?;
        Ok(table.get(name)?.map(|bytes| codec::decode(bytes.value())).transpose()?)
    }

    fn write(&self, change: impl FnOnce(&WriteTransaction) -> Result<(), Failure>) -> Result<(), Failure> {
        self.using(|database| {
            let tx = database.begin_write()?;
            change(&tx)?;
            Ok(tx.commit()?)
        })
    }

    /// Runs work that waits for the disk on a blocking thread. Raft stops at any error.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, Failure> + Send + 'static,
    ) -> io::Result<T> {
        let store = self.clone();
        tokio::task::spawn_blocking(move || work(&store)).await?.map_err(io::Error::other)
    }
}

fn builder() -> redb::Builder {
    let mut builder = Database::builder();
    builder.set_cache_size(CACHE_BYTES);
    builder
}

fn put(tx: &WriteTransaction, name: &str, value: &impl Serialize) -> Result<(), Failure> {
    tx.open_table(FACTS)?.insert(name, codec::encode(value).as_slice())?;
    Ok(())
}
