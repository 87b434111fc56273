//! Store files: foreign files are left untouched, copies are detected, and one process locks a directory.

use std::assert_matches;
use std::fs;
use std::path::Path;

use redb::TableDefinition;
use rejoin_core::codec;
use rejoin_core::store::Table;
use rejoin_net::store::{
    DirLock, FILE_FORMAT, FORMAT, FreshStore, LockError, OpenError, OpenOptions, RedbStore, lineage,
};
use tempfile::TempDir;

use crate::script::{commits, contents, models};

fn open(path: &Path) -> Result<RedbStore, OpenError> {
    RedbStore::open(path, &OpenOptions::default()).map(|(store, _)| store)
}

/// A directory with a store in it, closed.
fn store(commits_in_it: usize) -> (TempDir, std::path::PathBuf) {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    let (store, writer) = RedbStore::open(&path, &OpenOptions::default()).unwrap();
    commits(commits_in_it, 41).iter().for_each(|commit| drop(writer.commit(commit).unwrap()));
    store.close().unwrap();
    (directory, path)
}

/// Returns the error of opening a file, and checks that the file is unchanged.
fn refused(path: &Path) -> OpenError {
    let before = fs::read(path).unwrap();
    let names = || fs::read_dir(path.parent().unwrap()).unwrap().count();
    let files = names();
    let error = open(path).expect_err("it is no store");
    assert!(error.to_string().contains("nothing was changed"), "{error}");
    assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
    assert_eq!((fs::read(path).unwrap(), names()), (before, files));
    error
}

#[test]
fn a_store_is_created_and_reopened() {
    let (directory, path) = store(20);
    assert_eq!(contents(&open(&path).unwrap()).unwrap(), models(&commits(20, 41))[20]);
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1, "nothing but the store is left");
    assert!(open(&path).unwrap().file_bytes().unwrap() >= 72 * 1024);
    assert_matches!(open(&directory.path().join("no/store")), Err(OpenError::NoAccess { .. }));
}

/// Regression: closing a store with a live reader left the file as after a crash, so the next opening checked all of it.
#[test]
fn a_store_closes_cleanly_while_a_clone_exists() {
    let (_directory, path) = store(20);
    let (store, writer) = RedbStore::open(&path, &OpenOptions::default()).unwrap();
    let clone = store.clone();
    store.close().unwrap();
    assert!(contents(&clone).is_err() && writer.host(b"name").is_err());
    let again = open(&path).unwrap();
    assert!(again.was_closed());
    drop((clone, writer));
    assert_eq!(contents(&again).unwrap(), models(&commits(20, 41))[20]);
}

/// Regression: a sleeping space kept its descriptor until its loop ran again. So a busy node ran out of files.
#[cfg(target_os = "linux")]
#[test]
fn closing_releases_the_descriptor_while_a_writer_exists() {
    let (_directory, path) = store(1);
    let path = path.canonicalize().unwrap();
    let descriptors = || {
        let open = fs::read_dir("/proc/self/fd").unwrap().flatten();
        open.filter(|link| fs::read_link(link.path()).is_ok_and(|file| file == path)).count()
    };
    let (store, _writer) = RedbStore::open(&path, &OpenOptions::default()).unwrap();
    assert_eq!(descriptors(), 1);
    store.close().unwrap();
    assert_eq!(descriptors(), 0);
}

#[test]
fn an_interrupted_creation_starts_over() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    fs::write(directory.path().join("store.new"), [0; 70_000]).unwrap();
    assert_eq!(open(&path).unwrap().count(Table::Rows).unwrap(), 0);
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
}

/// Regression: of two concurrent restores of a space, the second removed the file that the first was writing.
#[test]
fn a_store_that_is_being_created_is_locked() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("store");
    let first = FreshStore::begin(&path, &OpenOptions::default()).unwrap();
    let second = FreshStore::begin(&path, &OpenOptions::default());
    assert_matches!(second, Err(OpenError::InUse { .. }));
    first.put_in_place().unwrap();
    assert_eq!(open(&path).unwrap().count(Table::Rows).unwrap(), 0);
    drop(FreshStore::begin(&path, &OpenOptions::default()).unwrap());
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
}

#[test]
fn a_file_that_is_not_a_store_is_not_touched() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    for text in ["", "x", "redb", "Dear diary,\n", &"words ".repeat(20_000)] {
        fs::write(&path, text).unwrap();
        assert_matches!(refused(&path), OpenError::NotAStore { .. });
    }
    let error = open(directory.path()).unwrap_err();
    assert_matches!(error, OpenError::NotAFile { .. }, "{error}");
}

#[test]
fn the_database_of_another_program_is_not_touched() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("other");
    let database = redb::Database::create(&path).unwrap();
    drop(database);
    assert_matches!(refused(&path), OpenError::NotAStore { .. });
    for table in [TableDefinition::<&[u8], &[u8]>::new("meta"), TableDefinition::new("things")] {
        let database = redb::Database::open(&path).unwrap();
        let transaction = database.begin_write().unwrap();
        transaction.open_table(table).unwrap().insert(b"a".as_slice(), b"b".as_slice()).unwrap();
        transaction.commit().unwrap();
        drop(database);
        assert_matches!(refused(&path), OpenError::NotAStore { .. });
    }
}

#[test]
fn a_newer_store_is_not_touched() {
    for (table, newest) in [("meta", FILE_FORMAT), ("engine", FORMAT)] {
        let (directory, path) = store(5);
        let database = redb::Database::open(&path).unwrap();
        let transaction = database.begin_write().unwrap();
        let (table, format) = (TableDefinition::<&[u8], &[u8]>::new(table), codec::encode(&(newest + 1)));
        transaction.open_table(table).unwrap().insert(b"format".as_slice(), format.as_slice()).unwrap();
        transaction.commit().unwrap();
        // Copy the file in its unclean state, which redb would repair on opening.
        let unclean = directory.path().join("unclean");
        fs::copy(&path, &unclean).unwrap();
        drop(database);
        for path in [path, unclean] {
            let place = path.display().to_string();
            assert_eq!(refused(&path), OpenError::Newer { place, found: newest + 1, known: newest });
        }
    }
}

#[test]
fn another_file_format_of_redb_is_not_touched() {
    let (_directory, path) = store(5);
    let bytes = fs::read(&path).unwrap();
    for (slot, found) in [(64, 2), (64, 4), (192, 1), (192, 77)] {
        let mut bytes = bytes.clone();
        bytes[slot] = found;
        fs::write(&path, bytes).unwrap();
        let error = refused(&path);
        assert_matches!(error, OpenError::OtherFile { found: seen, .. } if seen == found, "{error}");
    }
}

#[test]
fn a_missing_table_is_damage() {
    let (_directory, path) = store(5);
    let database = redb::Database::open(&path).unwrap();
    let transaction = database.begin_write().unwrap();
    transaction.delete_table(TableDefinition::<&[u8], &[u8]>::new("packed_dots")).unwrap();
    transaction.commit().unwrap();
    drop(database);
    let error = refused(&path);
    assert!(matches!(error, OpenError::Damaged { .. }) && error.to_string().contains("dots"), "{error}");
}

/// A fuzzer damaged the number of transactions in a file that is not verified. The next commit panicked.
#[test]
fn the_largest_number_of_transactions_wraps() {
    let (_directory, path) = store(5);
    let database = redb::Database::open(&path).unwrap();
    let transaction = database.begin_write().unwrap();
    let table = TableDefinition::<&[u8], &[u8]>::new("store");
    assert!(transaction.open_table(table).unwrap().insert(&b"count"[..], &[0xff; 8][..]).unwrap().is_some());
    transaction.commit().unwrap();
    drop(database);
    let (store, writer) = RedbStore::open(&path, &OpenOptions::default()).unwrap();
    writer.set_host(b"key", Some(b"value")).unwrap();
    store.close().unwrap();
    let (_store, writer) = RedbStore::open(&path, &OpenOptions::default()).unwrap();
    assert_eq!(writer.host(b"key").unwrap().unwrap(), b"value");
}

#[test]
fn a_store_in_use_is_refused() {
    let (_directory, path) = store(5);
    let (store, writer) = RedbStore::open(&path, &OpenOptions::default()).unwrap();
    assert_matches!(refused(&path), OpenError::InUse { .. });
    assert!(redb::Database::open(&path).is_err(), "other programs are kept out too");
    store.close().unwrap();
    open(&path).unwrap();
    assert!(writer.set_host(b"late", None).is_err());
}

#[test]
fn a_copy_has_another_lineage() {
    let (directory, path) = store(1);
    let (copy, moved) = (directory.path().join("copy"), directory.path().join("moved"));
    fs::copy(&path, &copy).unwrap();
    let name = lineage(&path).unwrap();
    assert_ne!(lineage(&copy).unwrap(), name);
    open(&path).unwrap().close().unwrap();
    assert_eq!(lineage(&path).unwrap(), name);
    fs::rename(&path, &moved).unwrap();
    assert_eq!(lineage(&moved).unwrap(), name);
    assert!(lineage(&path).is_err());
}

#[test]
fn a_lock_error_names_the_owning_process() {
    let directory = tempfile::tempdir().unwrap();
    let lock = DirLock::take(directory.path()).unwrap();
    let error = DirLock::take(directory.path()).unwrap_err();
    let pid = Some(std::process::id());
    assert_eq!(error, LockError::Locked { path: lock.path().to_owned(), pid });
    assert!(error.to_string().contains(&format!("process {}", std::process::id())), "{error}");
    let path = lock.path().to_owned();
    drop(lock);
    assert_eq!(fs::read(path).unwrap(), b"", "a number left behind would mislead");
    DirLock::take(directory.path()).unwrap();
    assert_matches!(DirLock::take(&directory.path().join("no")), Err(LockError::Io { .. }));
}

/// Release 0.1.0 takes backends of redb 4, and its programs lock files with that version.
#[test]
#[expect(deprecated)]
fn a_backend_of_redb_4_opens_writes_and_locks_a_store() {
    let (_directory, path) = store(3);
    let open_old = || {
        let file = fs::File::options().read(true).write(true).open(&path).unwrap();
        RedbStore::open_with_backend(
            redb4::backends::FileBackend::new(file).unwrap(),
            &OpenOptions::default(),
        )
    };
    let new = open(&path).unwrap();
    let before = contents(&new);
    assert_matches!(open_old().err(), Some(OpenError::InUse { .. }));
    new.close().unwrap();

    let (old, writer) = open_old().unwrap();
    assert_eq!(contents(&old), before);
    assert_matches!(open(&path), Err(OpenError::InUse { .. }));
    writer.set_host(b"name", Some(b"board")).unwrap();
    old.close().unwrap();
    let (_store, writer) = RedbStore::open(&path, &OpenOptions::default()).unwrap();
    assert_eq!(writer.host(b"name").unwrap(), Some(b"board".to_vec()));
}
