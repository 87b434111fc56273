//! Fills the holes of a growing file in blocks, so that most commits overwrite allocated space.
//!
//! redb grows a file without writing to it. The first write to such a page allocates space, and the next sync must also
//! save the file system's own records. Nearly every commit of a growing store would pay for that.

use std::collections::BTreeSet;
use std::sync::Mutex;

use redb::{BackendError, StorageBackend};

use super::lock;

/// So many bytes are filled at a time. Tests use small blocks, so that their writes cross several.
const BLOCK_BYTES: u32 = if cfg!(test) { 64 } else { 256 * 1024 };
const BLOCK: u64 = BLOCK_BYTES as u64;
/// The start of a file is not filled, because a hub may have thousands of nearly empty stores.
const FIRST_BLOCK: u64 = 4;

/// The blocks that were added to a file since it was locked, and never written. All their bytes are zero.
#[derive(Debug, Default)]
pub(super) struct Holes(Mutex<BTreeSet<u64>>);

impl Holes {
    /// Sets the length of the file, and notes the blocks that this adds.
    pub(super) fn set_len(&self, file: &dyn StorageBackend, len: u64) -> Result<(), BackendError> {
        let (mut blocks, before) = (lock(&self.0), file.len().unwrap_or(len));
        // A call that fails may still shorten the file.
        blocks.split_off(&(len / BLOCK));
        file.set_len(len)?;
        blocks.extend(before.div_ceil(BLOCK).max(FIRST_BLOCK)..len / BLOCK);
        Ok(())
    }

    /// Writes to the file, after it has filled the holes that the data covers in part.
    pub(super) fn write(
        &self,
        file: &dyn StorageBackend,
        offset: u64,
        data: &[u8],
    ) -> Result<(), BackendError> {
        let (mut blocks, end) = (lock(&self.0), offset + data.len() as u64);
        let holes = (offset / BLOCK..end.div_ceil(BLOCK)).filter(|block| blocks.remove(block));
        for start in holes.map(|block| block * BLOCK).filter(|start| *start < offset || end < start + BLOCK) {
            // The block holds zeros either way, and a nearly full disk may still have room for the data.
            let _ = file.write(start, &vec![0; BLOCK_BYTES as usize]);
        }
        file.write(offset, data)
    }
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;
    use rejoin_testkit::properties;

    use super::*;

    /// Records the offset and the length of each write. A full disk refuses whole blocks.
    #[derive(Debug, Default)]
    struct File {
        bytes: InMemoryBackend,
        writes: Mutex<Vec<(u64, usize)>>,
        is_full: bool,
    }

    impl StorageBackend for File {
        fn len(&self) -> Result<u64, BackendError> {
            self.bytes.len()
        }

        fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
            self.bytes.read(offset, out)
        }

        fn set_len(&self, len: u64) -> Result<(), BackendError> {
            self.bytes.set_len(len)
        }

        fn sync_data(&self) -> Result<(), BackendError> {
            self.bytes.sync_data()
        }

        fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
            if self.is_full && data.len() as u64 >= BLOCK {
                return Err(std::io::Error::from(std::io::ErrorKind::StorageFull).into());
            }
            assert!(offset + data.len() as u64 <= self.len()?, "this write would extend a real file");
            lock(&self.writes).push((offset, data.len()));
            self.bytes.write(offset, data)
        }
    }

    fn writes(is_full: bool, writes: &[(u64, usize)]) -> Vec<(u64, usize)> {
        let (file, holes) = (File { is_full, ..File::default() }, Holes::default());
        holes.set_len(&file, 10 * BLOCK).expect("memory");
        for (offset, len) in writes {
            holes.write(&file, *offset, &vec![7; *len]).expect("the data fits");
        }
        file.writes.into_inner().expect("not poisoned")
    }

    #[test]
    fn a_new_block_is_filled_once_unless_the_data_covers_it() {
        let asked = [(70, 8), (330, 8), (340, 8), (384, 70)];
        assert_eq!(writes(false, &asked), [(70, 8), (320, 64), (330, 8), (340, 8), (448, 64), (384, 70)]);
    }

    #[test]
    fn data_is_written_although_its_block_does_not_fit_on_the_disk() {
        assert_eq!(writes(true, &[(330, 8)]), [(330, 8)]);
    }

    properties! {
        fn filling_never_changes_the_contents(opened: u16, steps: Vec<(bool, u16, u8)>) -> bool {
            let (file, holes, mut model) = (File::default(), Holes::default(), vec![1; usize::from(opened % 1000)]);
            file.set_len(model.len() as u64).and_then(|()| file.write(0, &model)).expect("memory");
            steps.into_iter().all(|(is_write, place, byte)| {
                let place = usize::from(place % 1000);
                match model.get_mut(place..place + usize::from(byte)).filter(|_| is_write) {
                    Some(part) => {
                        part.fill(byte);
                        holes.write(&file, place as u64, part)
                    }
                    None => {
                        model.resize(place, 0);
                        holes.set_len(&file, place as u64)
                    }
                }
                .expect("memory");
                let mut found = vec![0; model.len()];
                file.read(0, &mut found).is_ok() && found == model
            })
        }
    }
}
