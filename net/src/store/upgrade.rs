//! Converts a file from the plain layout to the packed one.
//!
//! One redb transaction converts the file in place. So an interruption leaves one layout or the other, and the file
//! keeps its [lineage](super::lineage()) and its replica id. A file that cannot be converted stays usable in the plain
//! layout, and a later opening retries.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use redb::WriteTransaction;
use rejoin_core::store::{StoreError, Table, WriteStore};
use tracing::{info, warn};

use super::buffered_backend::BufferedBackend;
use super::disk::Disk;
use super::error::{OpenError, failed};
use super::handle::{Handle, create_tables};
use super::layout::{Layout, META};
use super::table::TableReader;
use super::transaction::Transaction;
use super::{OpenOptions, open};

/// Returns whether the file system has room for a second copy of a file. Where that is unknown, the conversion is tried.
pub(super) fn has_room(path: &Path) -> bool {
    #[cfg(unix)]
    if let (Ok(file), Ok(system)) = (std::fs::metadata(path), rustix::fs::statvfs(path)) {
        return system.f_bavail.saturating_mul(system.f_frsize) >= file.len();
    }
    path.exists()
}

/// Converts a closed file, and closes it again. A failed write is no error, because the file stays usable.
pub(super) fn upgrade(disk: &Arc<Disk>, options: &OpenOptions, place: &str) -> Result<(), OpenError> {
    // Verify a file of any size: new pages would give damaged bytes a valid checksum.
    let opening = open::look(disk, &OpenOptions { verify_bytes: u64::MAX, ..options.clone() }, place)?;
    info!(place, "converting the store to a newer file format");
    if let Err(error) = opening.finish(place).map_err(StoreError::from).and_then(|handle| convert(&handle)) {
        warn!(place, %error, "the conversion to a newer file format did not finish; no data is lost");
    }
    Ok(())
}

fn convert(handle: &Handle) -> Result<(), StoreError> {
    handle.transact(move_tables)?;
    handle.compact()?;
    handle.close()
}

fn move_tables(transaction: &WriteTransaction, backend: &BufferedBackend) -> Result<(), StoreError> {
    // The engine's table moves first, because the file format then takes its name.
    transaction.rename_table(META, Layout::Packed.definition(Table::Meta)).map_err(failed)?;
    create_tables(transaction, Layout::Packed)?;
    let mut packed = Transaction::on(transaction, Layout::Packed, backend);
    for table in Table::ALL.into_iter().filter(|table| Layout::Packed.packs(*table).is_some()) {
        let plain = Layout::Plain.definition(table);
        let mut copied = Ok(());
        TableReader::new(transaction.open_table(plain).map_err(failed)?, None).scan(
            &[],
            &mut |key, value| {
                copied = packed.put(table, key, value);
                if copied.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            },
        )?;
        copied?;
        transaction.delete_table(plain).map_err(failed)?;
    }
    packed.finish()
}
