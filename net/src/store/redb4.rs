//! Backends that are written for redb 4, as release 0.1.0 takes them.

use std::io;
use std::ops::Bound;

use redb::{BackendError, StorageBackend};

use super::{OpenError, OpenOptions, RedbStore, Writer};

impl RedbStore {
    /// Opens a store on a backend of redb 4.
    #[deprecated(note = "use `open_on`, which takes a backend of redb 5")]
    pub fn open_with_backend(
        backend: impl redb4::StorageBackend,
        options: &OpenOptions,
    ) -> Result<(Self, Writer), OpenError> {
        Self::open_on(Adapter(backend), options)
    }
}

/// Has only the methods that [`super::disk::Disk`] calls.
#[derive(Debug)]
struct Adapter<B>(B);

impl<B: redb4::StorageBackend> StorageBackend for Adapter<B> {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.len()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read(offset, out)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync_data()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write(offset, data)?)
    }

    fn close(&self) -> Result<(), BackendError> {
        Ok(self.0.close()?)
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.0.try_lock_range(start, end).map_err(|error| match error {
            redb4::BackendError::Unsupported => BackendError::Unsupported,
            error => io::Error::from(error).into(),
        })
    }
}
