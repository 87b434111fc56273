//! Where a node stores its data: in a data directory, in host storage, or in memory.

#[cfg(not(target_family = "wasm"))]
mod directory;
pub(crate) mod fact;
mod host_storage;
#[cfg(not(target_family = "wasm"))]
mod index;
#[cfg(not(target_family = "wasm"))]
mod label;
#[cfg(not(target_family = "wasm"))]
mod lock;
#[cfg(not(target_family = "wasm"))]
mod private;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use rejoin_core::SpaceId;
use rejoin_core::id::Nonce;
use rejoin_core::store::{MemoryStore, StoreError};
use rejoin_net::replica::{Committer, Storage};
#[cfg(not(target_family = "wasm"))]
use rejoin_net::store::Writer;

#[cfg(not(target_family = "wasm"))]
pub(crate) use directory::Directory;
pub(crate) use host_storage::HostStorage;
pub use host_storage::{Kept, Shelf};
#[cfg(not(target_family = "wasm"))]
pub(crate) use index::{Index, Record, Stamp};

/// WebAssembly has no data directories.
#[cfg(target_family = "wasm")]
pub(crate) enum Directory {}

#[cfg(target_family = "wasm")]
impl Directory {
    pub(crate) const fn file(&self, _: &rejoin_core::SpaceId) -> std::path::PathBuf {
        match *self {}
    }
}

/// The opened store of one space, with its metadata.
pub(crate) struct Opened {
    pub(crate) storage: Storage,
    pub(crate) committer: Committer,
    pub(crate) facts: Facts,
    pub(crate) lineage: [u8; 16],
    /// See [`rejoin_core::engine::Config::lease`].
    pub(crate) lease: Option<Nonce>,
    /// Whether the file was closed cleanly. If not, it must be verified before use.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) was_closed: bool,
    /// `false` if a check found that the derived data does not match the rows.
    pub(crate) derived_is_sound: bool,
}

/// The local metadata of a space, such as its name and its peers.
pub(crate) enum Facts {
    #[cfg(not(target_family = "wasm"))]
    Disk(Writer, label::Label),
    /// In memory, with an optional copy in host storage.
    Memory(Mutex<BTreeMap<String, Vec<u8>>>, Option<(Arc<dyn Shelf>, SpaceId)>),
}

impl Opened {
    /// Creates a space that is lost when the node closes.
    pub(crate) fn in_memory() -> Self {
        Self {
            storage: Storage::Memory(Box::new(MemoryStore::new())),
            committer: Committer::Memory,
            facts: Facts::Memory(Mutex::default(), None),
            lineage: [0; 16],
            lease: None,
            #[cfg(not(target_family = "wasm"))]
            was_closed: true,
            derived_is_sound: true,
        }
    }
}

impl Facts {
    pub(crate) fn get(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(writer, _) => writer.host(name.as_bytes()),
            Self::Memory(facts, _) => {
                Ok(facts.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned())
            }
        }
    }

    pub(crate) fn remove(&self, name: &'static str) -> Result<(), StoreError> {
        self.write(name, None)
    }

    pub(crate) fn set(&self, name: &str, value: &[u8]) -> Result<(), StoreError> {
        self.write(name, Some(value))
    }

    fn write(&self, name: &str, value: Option<&[u8]>) -> Result<(), StoreError> {
        match self {
            #[cfg(not(target_family = "wasm"))]
            Self::Disk(writer, label) => {
                writer.set_host(name.as_bytes(), value)?;
                if label::FACTS.contains(&name) {
                    label.update(writer);
                }
            }
            Self::Memory(facts, shelf) => {
                let mut facts = facts.lock().unwrap_or_else(PoisonError::into_inner);
                match value {
                    Some(value) => facts.insert(name.to_owned(), value.to_vec()),
                    None => facts.remove(name),
                };
                if let Some((shelf, space)) = shelf {
                    shelf.keep(space, name, value);
                }
            }
        }
        Ok(())
    }

    /// Call it once the store is known to be sound and to belong to this space.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn update_label(&self) {
        if let Self::Disk(writer, label) = self {
            label.update(writer);
        }
    }
}
