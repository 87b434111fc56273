//! A storage backend between redb and the file, which can buffer writes without redb noticing.
//!
//! While it is buffering, all writes stay in memory, and reads see them on top of the file. This gives four
//! guarantees:
//!
//! * **Nothing is written before the store is recognised.** redb writes during opening: repairs and an "in use" flag.
//!   So a store is opened and inspected while buffering. A rejected file stays untouched. For an accepted one,
//!   [`BufferedBackend::write_through`] replays the writes and syncs in order. A crash then leaves only states that redb
//!   itself could have left.
//! * **A store that is only read stays unchanged.** The replay can be [deferred](BufferedBackend::defer) until the first
//!   commit. That saves the eight fsyncs of opening and closing.
//! * **Reads continue after a write fails.** redb refuses all access after one failed write. So the backend buffers
//!   from then on and reports success to redb. Every commit must check [`BufferedBackend::failure`]. The current
//!   snapshot stays readable, because a commit never overwrites its pages.
//! * **A failed commit has a definite outcome.** Nothing reaches the file after the first failure. The commit can be in
//!   the file only if its last write was the one that failed. Reopening the file shows whether it is.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};

use redb::{BackendError, StorageBackend};
use rejoin_core::store::StoreError;

use super::checksums::pages;
use super::disk::{Change, Disk};
use super::error::io_error;

/// The block size of the buffer, equal to redb's page size.
const BLOCK_BYTES: u64 = 4096;
/// The error for a read of a snapshot that was invalidated.
pub(super) const GIVEN_UP: &str =
    "the file was reopened during this read, because a write failed: read again";

/// The buffering backend. Clones share their state: redb holds one, and the store another.
#[derive(Clone)]
pub(super) struct BufferedBackend(Arc<Inner>);

struct Inner {
    disk: Arc<Disk>,
    /// The buffered writes, while buffering.
    buffer: RwLock<Option<Buffer>>,
    /// Serializes writes, so that none reaches the file after a failed one. Reads do not take this lock.
    order: Mutex<()>,
    /// Whether the store was accepted, and its buffered writes wait for the first commit. Cleared under `order`.
    is_deferred: AtomicBool,
    failure: OnceLock<StoreError>,
    /// If set, all reads and writes through this backend fail.
    is_given_up: AtomicBool,
}

impl BufferedBackend {
    /// Creates a backend that buffers all writes.
    pub(super) fn buffering(disk: &Arc<Disk>) -> io::Result<Self> {
        let buffer = RwLock::new(Some(Buffer { log: Some(Vec::new()), ..Buffer::above(disk)? }));
        let (order, is_deferred, failure, is_given_up) = Default::default();
        Ok(Self(Arc::new(Inner { disk: Arc::clone(disk), buffer, order, is_deferred, failure, is_given_up })))
    }

    /// Accepts the store. The file stays unchanged until [`Self::write_through`].
    pub(super) fn defer(&self) {
        self.0.is_deferred.store(true, Ordering::Release);
    }

    /// Writes deferred changes to the file, and passes later ones through. After an error, it keeps buffering permanently.
    pub(super) fn write_through(&self) -> Result<(), StoreError> {
        let _order = self.0.order.lock().unwrap_or_else(PoisonError::into_inner);
        if self.0.is_deferred.swap(false, Ordering::AcqRel) {
            // Reads go on during the replay.
            let buffer = || self.0.buffer.write().unwrap_or_else(PoisonError::into_inner);
            let log = buffer().as_mut().and_then(|buffer| buffer.log.take()).unwrap_or_default();
            let replayed = log.iter().try_for_each(|change| self.0.disk.apply(change));
            replayed.map_err(|error| self.note_failure(io_error(&error)))?;
            *buffer() = None;
        }
        Ok(())
    }

    /// Returns the first failed write. Writes that redb has reported since are not in the file.
    pub(super) fn failure(&self) -> Option<StoreError> {
        self.0.failure.get().cloned()
    }

    /// Starts to buffer permanently, and returns the first failure. An accepted file stays marked as in use.
    pub(super) fn fail(&self, error: StoreError) -> StoreError {
        let first = self.note_failure(error);
        // This call also waits for a running write, so that it cannot overwrite a page of the next database.
        // If the mark cannot be written, the next reader finds the damage again.
        let _ = self.write_through();
        first
    }

    fn note_failure(&self, error: StoreError) -> StoreError {
        self.0.failure.get_or_init(|| error).clone()
    }

    /// Blocks all access if it is buffering. redb then skips its closing work, which would be discarded and could read
    /// pages that another database has overwritten.
    pub(super) fn give_up_if_buffering(&self) {
        let is_buffering = self.0.buffer.read().unwrap_or_else(PoisonError::into_inner).is_some();
        self.0.is_given_up.store(is_buffering || self.failure().is_some(), Ordering::Release);
    }

    /// Blocks all access, because the pages that this backend reads may now be overwritten.
    pub(super) fn give_up(&self) {
        self.0.is_given_up.store(true, Ordering::Release);
    }

    pub(super) fn is_given_up(&self) -> bool {
        self.0.is_given_up.load(Ordering::Acquire)
    }

    fn in_use(&self) -> io::Result<()> {
        if self.is_given_up() { Err(io::Error::other(GIVEN_UP)) } else { Ok(()) }
    }

    fn change(&self, change: Change<'_>) -> Result<(), BackendError> {
        self.in_use()?;
        let _order = self.0.order.lock().unwrap_or_else(PoisonError::into_inner);
        let is_buffering = self.0.buffer.read().unwrap_or_else(PoisonError::into_inner).is_some();
        if !is_buffering && self.failure().is_none() {
            match self.0.disk.apply(&change) {
                Ok(()) => return Ok(()),
                Err(error) => self.note_failure(io_error(&error)),
            };
        }
        let mut buffer = self.0.buffer.write().unwrap_or_else(PoisonError::into_inner);
        let buffer = match &mut *buffer {
            Some(buffer) => buffer,
            None => buffer.insert(Buffer::above(&self.0.disk)?),
        };
        Ok(buffer.take(&self.0.disk, change)?)
    }
}

impl fmt::Debug for BufferedBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BufferedBackend").field(&self.0.disk).finish()
    }
}

impl StorageBackend for BufferedBackend {
    fn len(&self) -> Result<u64, BackendError> {
        let buffer = self.0.buffer.read().unwrap_or_else(PoisonError::into_inner);
        Ok(buffer.as_ref().map_or_else(|| self.0.disk.len(), |buffer| Ok(buffer.len))?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let buffer = self.0.buffer.read().unwrap_or_else(PoisonError::into_inner);
        match &*buffer {
            Some(buffer) => buffer.read(&self.0.disk, offset, out)?,
            None => self.0.disk.read(offset, out)?,
        }
        let checked = self.0.disk.checksums().map_or(Ok(()), |checksums| {
            let is_in_file = |offset| buffer.as_ref().is_none_or(|buffer| buffer.shows_file_at(offset));
            let mut read = pages(offset, out).filter(|(offset, _)| is_in_file(*offset));
            read.try_for_each(|(offset, page)| checksums.check(offset, page))
        });
        drop(buffer);
        // Check after the read: the page may have been overwritten during it.
        self.in_use()?;
        // After a failure the file is never marked as closed, so the next opening verifies it.
        Ok(checked.map_err(io::Error::other).inspect_err(|error| drop(self.fail(io_error(error))))?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.change(Change::SetLen(len))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.change(Change::Sync)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.change(Change::Write(offset, data.into()))
    }
}

/// Buffered writes on top of a file.
struct Buffer {
    /// Block number -> content.
    blocks: BTreeMap<u64, Vec<u8>>,
    len: u64,
    /// The file's content is valid below this offset. After a truncation and regrowth, the rest reads as zero.
    floor: u64,
    /// The operations in order, if they will be replayed later.
    log: Option<Vec<Change<'static>>>,
}

impl Buffer {
    fn above(disk: &Disk) -> io::Result<Self> {
        let len = disk.len()?;
        Ok(Self { blocks: BTreeMap::new(), len, floor: len, log: None })
    }

    fn shows_file_at(&self, offset: u64) -> bool {
        offset < self.floor && !self.blocks.contains_key(&(offset / BLOCK_BYTES))
    }

    fn read(&self, disk: &Disk, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let end = offset.checked_add(out.len() as u64).filter(|end| *end <= self.len);
        let end = end.ok_or_else(|| io::Error::from(ErrorKind::UnexpectedEof))?;
        self.read_file(disk, offset, out)?;
        for (number, block) in self.blocks.range(offset / BLOCK_BYTES..end.div_ceil(BLOCK_BYTES)) {
            let start = number * BLOCK_BYTES;
            let (from, to) = (start.max(offset), (start + BLOCK_BYTES).min(end));
            out[index(from - offset)..index(to - offset)]
                .copy_from_slice(&block[index(from - start)..index(to - start)]);
        }
        Ok(())
    }

    /// Reads from the file itself, without the buffered blocks.
    fn read_file(&self, disk: &Disk, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let shown = index(self.floor.saturating_sub(offset).min(out.len() as u64));
        let (file, zeros) = out.split_at_mut(shown);
        zeros.fill(0);
        if file.is_empty() { Ok(()) } else { disk.read(offset, file) }
    }

    fn take(&mut self, disk: &Disk, change: Change<'_>) -> io::Result<()> {
        let kept = match change {
            Change::Write(offset, data) => {
                self.write(disk, offset, &data)?;
                Change::Write(offset, data.into_owned().into())
            }
            Change::SetLen(len) => {
                self.set_len(len);
                Change::SetLen(len)
            }
            Change::Sync => Change::Sync,
        };
        if let Some(log) = &mut self.log {
            log.push(kept);
        }
        Ok(())
    }

    fn write(&mut self, disk: &Disk, offset: u64, data: &[u8]) -> io::Result<()> {
        let end = offset + data.len() as u64;
        for number in offset / BLOCK_BYTES..end.div_ceil(BLOCK_BYTES) {
            let start = number * BLOCK_BYTES;
            if !self.blocks.contains_key(&number) {
                let mut block = vec![0; index(BLOCK_BYTES)];
                self.read_file(disk, start, &mut block)?;
                self.blocks.insert(number, block);
            }
            let (from, to) = (start.max(offset), (start + BLOCK_BYTES).min(end));
            if let Some(block) = self.blocks.get_mut(&number) {
                block[index(from - start)..index(to - start)]
                    .copy_from_slice(&data[index(from - offset)..index(to - offset)]);
            }
        }
        self.len = self.len.max(end);
        Ok(())
    }

    fn set_len(&mut self, len: u64) {
        if len < self.len {
            self.blocks.split_off(&len.div_ceil(BLOCK_BYTES));
            if let Some(block) = self.blocks.get_mut(&(len / BLOCK_BYTES)) {
                block[index(len % BLOCK_BYTES)..].fill(0);
            }
            self.floor = self.floor.min(len);
        }
        self.len = len;
    }
}

/// Converts an offset within a memory buffer.
fn index(position: u64) -> usize {
    usize::try_from(position).expect("what is in memory can be addressed")
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::time::Duration;

    use redb::backends::InMemoryBackend;
    use rejoin_testkit::properties;

    use super::*;

    /// Builds a write or a length change from random input.
    fn change(step: (bool, u16, u8)) -> Change<'static> {
        let (is_write, place, byte) = step;
        let place = u64::from(place) % 20_000;
        if is_write {
            Change::Write(place, vec![byte; usize::from(byte) * 40].into())
        } else {
            Change::SetLen(place)
        }
    }

    fn apply(model: &mut Vec<u8>, change: &Change<'_>) {
        match change {
            Change::Write(offset, data) => {
                let (start, end) = (index(*offset), index(*offset) + data.len());
                model.resize(model.len().max(end), 0);
                model[start..end].copy_from_slice(data);
            }
            Change::SetLen(len) => model.resize(index(*len), 0),
            Change::Sync => {}
        }
    }

    fn bytes(backend: &impl Fn(u64, &mut [u8]) -> io::Result<()>, len: u64) -> Vec<u8> {
        let mut bytes = vec![0; index(len)];
        backend(0, &mut bytes).expect("it is within the file");
        bytes
    }

    /// An empty file. A sync waits at the barrier twice: when it begins, and before it ends.
    #[derive(Debug)]
    struct SlowFile(Arc<Barrier>);

    impl StorageBackend for SlowFile {
        fn len(&self) -> Result<u64, BackendError> {
            Ok(0)
        }

        fn read(&self, _: u64, _: &mut [u8]) -> Result<(), BackendError> {
            Err(BackendError::Unsupported)
        }

        fn set_len(&self, _: u64) -> Result<(), BackendError> {
            Err(BackendError::Unsupported)
        }

        fn sync_data(&self) -> Result<(), BackendError> {
            self.0.wait();
            self.0.wait();
            Ok(())
        }

        fn write(&self, _: u64, _: &[u8]) -> Result<(), BackendError> {
            Err(BackendError::Unsupported)
        }
    }

    #[test]
    fn failing_waits_for_a_running_change() {
        let barrier = Arc::new(Barrier::new(2));
        let disk = Disk::claim(SlowFile(barrier.clone())).expect("no locks").expect("not in use");
        let backend = BufferedBackend::buffering(&disk).expect("it has a length");
        backend.defer();
        backend.write_through().expect("nothing to replay");
        let has_waited = std::thread::scope(|scope| {
            scope.spawn(|| backend.sync_data().expect("it succeeds"));
            barrier.wait();
            let failing = scope.spawn(|| backend.fail(StoreError::Io("planted".into())));
            let end = std::time::Instant::now() + Duration::from_secs(60);
            while backend.failure().is_none() && std::time::Instant::now() < end {
                std::thread::yield_now();
            }
            #[expect(clippy::disallowed_methods, reason = "it shows that `fail` does not return")]
            std::thread::sleep(Duration::from_millis(100));
            let has_waited = backend.failure().is_some() && !failing.is_finished();
            barrier.wait();
            has_waited
        });
        assert!(has_waited);
    }

    properties! {
        fn buffered_writes_are_read_back_and_replayed(
            before: Vec<(bool, u16, u8)>, after: Vec<(bool, u16, u8)>
        ) -> bool {
            let disk = Disk::claim(InMemoryBackend::new()).expect("no locks").expect("not in use");
            let mut model = Vec::new();
            for step in before {
                // redb never writes past the end.
                let len = disk.len().expect("memory");
                let change = change(step);
                if let Change::Write(offset, data) = &change && offset + data.len() as u64 > len {
                    continue;
                }
                disk.apply(&change).expect("memory");
                apply(&mut model, &change);
            }
            let untouched = model.clone();
            let backend = BufferedBackend::buffering(&disk).expect("memory");
            for step in after {
                let change = change(step);
                if let Change::Write(offset, data) = &change && offset + data.len() as u64 > model.len() as u64 {
                    continue;
                }
                apply(&mut model, &change);
                backend.change(change).expect("it is buffered");
            }
            let read = |offset: u64, out: &mut [u8]| Ok(backend.read(offset, out)?);
            let is_shown = bytes(&read, backend.len().expect("memory")) == model;
            let read = |offset: u64, out: &mut [u8]| disk.read(offset, out);
            let is_held = bytes(&read, disk.len().expect("memory")) == untouched;
            backend.defer();
            backend.write_through().expect("memory");
            is_shown && is_held && bytes(&read, disk.len().expect("memory")) == model
        }
    }
}
