//! The side file of a store: it holds the [side records](SideRecord) while a long merge occupies the store's writer.
//!
//! The file exists from the first write during such a merge until the commit after it. If a crash leaves it, the next opening
//! moves its records into the store. Each record is two lengths, the key, the value and a checksum.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use rejoin_core::engine::SideRecord;
use rejoin_core::store::{Changes, Store, StoreError, Table};

use super::error::io_error;
use super::place::{owners_file, sync_folder};

const CHECK: usize = 8;

/// Returns the path of the side file of the store at `path`.
pub fn side_file(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".side");
    name.into()
}

pub(super) struct SideFile {
    path: PathBuf,
    file: Option<File>,
}

impl SideFile {
    pub(super) fn of(store: &Path) -> Self {
        // The process may change its working directory later.
        let store = std::path::absolute(store).unwrap_or_else(|_| store.to_owned());
        Self { path: side_file(&store), file: None }
    }

    /// Returns the records that a crash has left and that `store` still wants, or `None` if there is no file.
    /// A record that was cut off was never reported as saved.
    pub(super) fn left_for(&self, store: &impl Store) -> Result<Option<Changes>, StoreError> {
        let bytes = match fs::read(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| io_error(&error))?,
        };
        let (mut rest, mut changes) = (bytes.as_slice(), Changes::default());
        while let Some((key, value)) = take_record(&mut rest) {
            if SideRecord::is_wanted(store, key)? {
                changes.push(Table::Meta, key, Some(value));
            }
        }
        Ok(Some(changes))
    }

    /// Makes a record durable. After an error, append no further record before [`Self::remove`].
    pub(super) fn append(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => {
                let file = owners_file(&self.path, File::options().write(true).create(true).truncate(true))?;
                let file = none.insert(file);
                self.path.parent().map_or(Ok(()), sync_folder)?;
                file
            }
        };
        let [key_bytes, value_bytes] = [key, value].map(|part| (part.len() as u64).to_le_bytes());
        let mut record = [&key_bytes, &value_bytes, key, value].concat();
        record.extend_from_slice(&check(&record));
        let before = file.metadata()?.len();
        // The caller will hear that these writes are not saved, so they should not return after a crash.
        file.write_all(&record).and_then(|()| file.sync_data()).inspect_err(|_| drop(file.set_len(before)))
    }

    pub(super) const fn is_in_use(&self) -> bool {
        self.file.is_some()
    }

    pub(super) fn remove(&mut self) {
        self.file = None;
        // The store no longer wants these records, so a file that stays does no harm.
        let _ = fs::remove_file(&self.path);
    }
}

fn check(bytes: &[u8]) -> [u8; CHECK] {
    *blake3::hash(bytes).as_bytes().first_chunk().expect("a hash is longer")
}

fn take_record<'a>(rest: &mut &'a [u8]) -> Option<(&'a [u8], &'a [u8])> {
    let start = *rest;
    let mut length = || usize::try_from(u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?)).ok();
    let (key_bytes, value_bytes) = (length()?, length()?);
    let (key, value) = (rest.split_off(..key_bytes)?, rest.split_off(..value_bytes)?);
    let body = &start[..start.len() - rest.len()];
    (rest.split_off(..CHECK)? == check(body)).then_some((key, value))
}
