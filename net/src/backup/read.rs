//! Verifies backups, and loads them into new stores.

use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;

use rejoin_core::identity::Ed25519;
use rejoin_core::image::{About, Contents, ImageError, ImageReader, Part, completed};
use rejoin_core::row::{Entry, RowKey};
use rejoin_core::store::{Change, Commit, StoreError, Table};
use rejoin_core::{SpaceId, codec};

use super::{BackupError, Progress, Saved};
use crate::store::{FreshStore, HostChange};

const BUFFER: usize = 256 * 1024;
/// Number of changes per transaction while a store is filled. A larger number needs fewer syncs and more memory.
const CHANGES: usize = 32 * 1024;
/// The same limit in bytes.
const BYTES: usize = 8 * 1024 * 1024;

/// Reads a whole backup, runs all checks that need no store, and returns a summary of each space.
///
/// # Errors
/// Fails if the file is unreadable or is not a valid backup.
pub fn verify(path: &Path, progress: &mut dyn FnMut(Progress)) -> Result<Vec<Saved>, BackupError> {
    let mut saved = Vec::new();
    read(&open(path)?, path, progress, &mut |about, part| {
        if let Part::Close(contents, _) = part {
            saved.push(Saved { about: about.clone(), contents });
        }
        Ok(())
    })?;
    Ok(saved)
}

/// Reads a backup and visits each row with its space. Call [`verify`] first: this finds damage only when it reaches it.
///
/// # Errors
/// Fails if the file is unreadable or is not a valid backup.
pub fn visit_rows(
    path: &Path,
    visit: &mut dyn FnMut(SpaceId, RowKey, Vec<Entry>),
) -> Result<(), BackupError> {
    visit_rows_of(&open(path)?, path, visit)
}

/// Like [`visit_rows`], for a file that is open and positioned at its start.
pub(super) fn visit_rows_of(
    file: &File,
    path: &Path,
    visit: &mut dyn FnMut(SpaceId, RowKey, Vec<Entry>),
) -> Result<(), BackupError> {
    read(file, path, &mut |_| {}, &mut |about, part| {
        let (Part::Changes(changes) | Part::Close(_, changes)) = part else { return Ok(()) };
        for (_, key, value) in changes.into_iter().filter(|(table, ..)| *table == Table::Rows) {
            let entries = value.and_then(|value| codec::decode(&value).ok());
            let (key, entries) =
                RowKey::from_bytes(&key).ok().zip(entries).expect("the reader encoded this row");
            visit(about.space, key, entries);
        }
        Ok(())
    })
}

/// An empty store for a space of a backup, and the host metadata to write into it.
pub type Begun = (FreshStore, Vec<HostChange>);

/// Loads a backup into new stores. Blocks on disk I/O.
///
/// `begin` returns a store for each space to restore. The returned stores are complete, but still have their temporary
/// names.
///
/// When a restored store is opened, it retires its old replica id (rule H6).
///
/// # Errors
/// On an error, all new stores are deleted.
pub fn load(
    path: &Path,
    begin: &mut dyn FnMut(&About) -> Result<Option<Begun>, BackupError>,
    progress: &mut dyn FnMut(Progress),
) -> Result<Vec<(FreshStore, Saved)>, BackupError> {
    let (mut done, mut filling) = (Vec::new(), None);
    read(&open(path)?, path, progress, &mut |about, part| {
        match part {
            Part::Space(about) => {
                filling = begin(&about)?.map(|(store, facts)| Filling::new(about.space, store, facts));
            }
            Part::Changes(changes) => {
                if let Some(filling) = &mut filling {
                    filling.take(changes)?;
                }
            }
            Part::Close(contents, changes) => {
                if let Some(filling) = filling.take() {
                    let store = filling.finish(changes, about, contents, path)?;
                    done.push((store, Saved { about: about.clone(), contents }));
                }
            }
            Part::End { .. } => {}
        }
        Ok(())
    })?;
    Ok(done)
}

fn open(path: &Path) -> Result<File, BackupError> {
    File::open(path).map_err(|error| BackupError::Image {
        path: path.to_owned(),
        error: ImageError::Source(error.to_string()),
    })
}

fn read(
    file: &File,
    path: &Path,
    progress: &mut dyn FnMut(Progress),
    take: &mut dyn FnMut(&About, Part) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    let bad = |error| BackupError::Image { path: path.to_owned(), error };
    let of = file.metadata().map_or(0, |facts| facts.len());
    let mut file = BufReader::with_capacity(BUFFER, file);
    let mut source = |buffer: &mut [u8]| file.read(buffer).map_err(|error| error.to_string());
    // Any key will do: it only verifies signatures.
    let identity = Ed25519::from_seed([0; 32]);
    let mut reader = ImageReader::begin(&mut source, &identity).map_err(bad)?;
    let mut about = None;
    while let Some(part) = reader.next_part().map_err(bad)? {
        if let Part::Space(begun) = &part {
            about = Some(begun.clone());
        }
        let Some(about) = &about else { continue };
        take(about, part)?;
        progress(Progress { space: about.space, done: reader.at(), of });
    }
    Ok(())
}

/// A store that is being filled.
struct Filling {
    space: SpaceId,
    store: FreshStore,
    facts: Vec<HostChange>,
    waiting: Vec<Change>,
    bytes: usize,
}

impl Filling {
    fn new(space: SpaceId, store: FreshStore, facts: Vec<HostChange>) -> Self {
        Self { space, store, facts, waiting: Vec::new(), bytes: 0 }
    }

    fn take(&mut self, changes: Vec<Change>) -> Result<(), BackupError> {
        let size = |(_, key, value): &Change| key.len() + value.as_ref().map_or(0, Vec::len);
        self.bytes += changes.iter().map(size).sum::<usize>();
        self.waiting.extend(changes);
        if self.waiting.len() >= CHANGES || self.bytes >= BYTES { self.save(&[]) } else { Ok(()) }
    }

    fn save(&mut self, facts: &[HostChange]) -> Result<(), BackupError> {
        let space = self.space;
        let failed = |error: StoreError| BackupError::NotLoaded { space, error };
        let mut changes = std::mem::take(&mut self.waiting);
        self.bytes = 0;
        // Sort the changes, because adjacent keys share pages.
        changes.sort_unstable();
        let (store, writer) = self.store.store();
        writer.commit_with(&Commit::new(0, changes), facts).map_err(failed)?;
        store.show().map_err(failed)
    }

    /// Writes the last changes and the tree, and checks the result against the backup's root hash and counts.
    fn finish(
        mut self,
        changes: Vec<Change>,
        about: &About,
        contents: Contents,
        path: &Path,
    ) -> Result<FreshStore, BackupError> {
        self.take(changes)?;
        self.save(&[])?;
        let space = self.space;
        let failed = |error: StoreError| BackupError::NotLoaded { space, error };
        let (root, dots, tree) = completed(&*self.store.store().0).map_err(failed)?;
        let rows = self.store.store().0.count(Table::Rows).map_err(failed)?;
        if (root, dots, rows) != (about.root, contents.entries, contents.rows) {
            return Err(BackupError::OtherRoot { path: path.to_owned(), space });
        }
        self.waiting = tree;
        let facts = std::mem::take(&mut self.facts);
        self.save(&facts)?;
        // A backup may hold more spaces than this process may have files open.
        self.store.close().map_err(failed)?;
        Ok(self.store)
    }
}
