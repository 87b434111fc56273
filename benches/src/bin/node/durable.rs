//! W12: durable writes. Many tasks write a row each and wait until it is on the disk; rejoin groups what waits into one
//! commit. The bare redb gets the same rows in groups of the same size, with two-phase commits:
//! once as plain keys and values, and once as the entries that rejoin's store has for them.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use ::redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, TableHandle};
use rejoin::Node;
use rejoin_benches::host::Host;
use rejoin_benches::measure::Measures;
use rejoin_benches::program::Task;
use rejoin_benches::rows::rows;
use rejoin_core::engine::Push;

use crate::disk::Disk;
use crate::file::put;
use crate::{begin, text};

const DISK: &str = "the disk works";
const ROWS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");

/// The entries of one redb table.
type Entries = BTreeMap<Vec<u8>, Vec<u8>>;
/// What a commit changed in one table: its name, and keys with their new values.
type Changed = (String, Vec<(Vec<u8>, Option<Vec<u8>>)>);

/// `replicas` tasks write in turn.
pub(crate) async fn rejoin(task: &Task) -> Measures {
    let folder = tempfile::tempdir().expect(DISK);
    let node = Node::builder(folder.path().join("node")).offline(true).open().await.expect(DISK);
    let space = begin(&node).await;
    let all = rows(task.rows, task.values);
    let start = Instant::now();
    let tasks = all.chunks(task.rows.div_ceil(task.replicas)).map(|part| {
        let (map, part) = (space.map::<String, String>("m"), part.to_vec());
        tokio::spawn(async move {
            for row in &part {
                map.put(row.key.clone(), text(row).to_owned()).await.expect(DISK);
            }
        })
    });
    for task in tasks.collect::<Vec<_>>() {
        task.await.expect(DISK);
    }
    let seconds = start.elapsed().as_secs_f64();
    let status = space.status().expect(DISK);
    assert_eq!(status.rows, task.rows as u64, "rows were lost");
    node.close().await.expect(DISK);
    Measures::default()
        .with("writes/s", task.rows as f64 / seconds)
        .with("group", task.rows as f64 / status.stats.deltas_written as f64)
}

/// Groups of `batch` rows.
pub(crate) fn redb(task: &Task) -> Measures {
    let folder = tempfile::tempdir().expect(DISK);
    let database = Database::create(folder.path().join("bare.redb")).expect(DISK);
    let all = rows(task.rows, task.values);
    let start = Instant::now();
    for group in all.chunks(task.batch) {
        let mut transaction = database.begin_write().expect(DISK);
        transaction.set_two_phase_commit(true);
        let mut table = transaction.open_table(ROWS).expect(DISK);
        for row in group {
            table.insert(row.key.as_bytes(), text(row).as_bytes()).expect(DISK);
        }
        drop(table);
        transaction.commit().expect(DISK);
    }
    Measures::default()
        .with("writes/s", task.rows as f64 / start.elapsed().as_secs_f64())
        .with("group", task.batch as f64)
}

/// Groups of `batch` rows in the layout of rejoin's store. The entries are computed before the time starts.
pub(crate) fn redb_in_layout(task: &Task) -> Measures {
    let folder = tempfile::tempdir().expect(DISK);
    let commits = recorded(task, folder.path());
    let database = Database::create(folder.path().join("bare.redb")).expect(DISK);
    let start = Instant::now();
    for commit in &commits {
        let mut transaction = database.begin_write().expect(DISK);
        transaction.set_two_phase_commit(true);
        for (name, changes) in commit {
            let mut table = transaction.open_table(TableDefinition::<&[u8], &[u8]>::new(name)).expect(DISK);
            for (key, value) in changes {
                match value {
                    Some(value) => table.insert(key.as_slice(), value.as_slice()).expect(DISK),
                    None => table.remove(key.as_slice()).expect(DISK),
                };
            }
        }
        transaction.commit().expect(DISK);
    }
    Measures::default()
        .with("writes/s", task.rows as f64 / start.elapsed().as_secs_f64())
        .with("group", task.batch as f64)
}

/// Writes the rows to a store, and compares a copy of its file after each commit with the copy before.
fn recorded(task: &Task, folder: &Path) -> Vec<Vec<Changed>> {
    let (path, copy) = (folder.join("space.redb"), folder.join("copy.redb"));
    let mut host = Host::over(1, Push::Off, Disk::without_log(&path));
    let mut tables = BTreeMap::<String, Entries>::new();
    let commit = |group| {
        put(&mut host, group);
        host.commit();
        std::fs::copy(&path, &copy).expect(DISK);
        let changed = read_tables(&copy).into_iter().map(|(name, now)| {
            let before = tables.entry(name.clone()).or_default();
            let removed = before.keys().filter(|key| !now.contains_key(*key)).map(|key| (key.clone(), None));
            let written = now.iter().filter(|(key, value)| before.get(*key) != Some(value));
            let changes =
                removed.chain(written.map(|(key, value)| (key.clone(), Some(value.clone())))).collect();
            *before = now;
            (name, changes)
        });
        changed.filter(|(_, changes): &Changed| !changes.is_empty()).collect()
    };
    rows(task.rows, task.values).chunks(task.batch).map(commit).collect()
}

fn read_tables(path: &Path) -> Vec<(String, Entries)> {
    let database = Database::open(path).expect(DISK);
    let read = database.begin_read().expect(DISK);
    let tables = read.list_tables().expect(DISK).map(|listed| {
        let table = read.open_table(TableDefinition::<&[u8], &[u8]>::new(listed.name())).expect(DISK);
        let pairs = table.iter().expect(DISK).map(|pair| pair.expect(DISK));
        let entries = pairs.map(|(key, value)| (key.value().to_vec(), value.value().to_vec()));
        (listed.name().to_owned(), entries.collect())
    });
    tables.collect()
}
