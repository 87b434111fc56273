//! Salvage recovers what a damaged file still holds, and gives counters the values that a sync would have given them.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rejoin::core::crdt::{GCounterView, PnCounterView};
use rejoin::core::store::{Commit, Store, Table};
use rejoin::net::store::{OpenOptions, RedbStore};
use rejoin::{Grant, Node, Result, Salvage, Space, Ticket};
use rejoin_testkit::{sample_or, setting};
use tempfile::TempDir;

use crate::{Task, equal, folder, node, refused};

#[derive(Clone, Copy, Debug)]
enum Change {
    Add(i64),
    /// Adds under a key that both devices use.
    Once(i64),
    Reset,
}

/// Three changes of one counter in the order of their times, each with the number of its device.
type History = [(usize, Change); 3];

fn histories() -> Vec<History> {
    let changes = |device, n| {
        [Change::Add(n), Change::Add(-2 * n), Change::Once(4 * n), Change::Reset]
            .map(|change| (device, change))
    };
    let steps = [changes(0, 1), changes(1, 100)].concat();
    (0..512).map(|n| [n / 64, n / 8 % 8, n % 8].map(|step| steps[step])).collect()
}

/// Applies the changes of one device at one step of all histories.
async fn apply(space: &Space, device: usize, step: usize) -> Result<()> {
    for (number, history) in histories().iter().enumerate().filter(|(_, it)| it[step].0 == device) {
        let counter = space.counter(&number.to_string());
        let commit = space.batch(|batch| {
            match history[step].1 {
                Change::Add(n) => batch.add(&counter, n),
                Change::Once(n) if batch.once(&number.to_string())? => batch.add(&counter, n),
                Change::Once(_) => {}
                Change::Reset => batch.reset(&counter),
            }
            Ok(())
        });
        commit.detach()?;
    }
    space.saved().await
}

async fn visit(space: &Space, n: u64) -> Result<()> {
    space.batch(|batch| Ok(GCounterView::at("visits")?.add(batch.rows(), n)?)).await
}

fn values(space: &Space) -> Result<Vec<i64>> {
    (0..histories().len()).map(|number| space.counter(&number.to_string()).get()).collect()
}

fn file_in(home: &TempDir) -> PathBuf {
    let files = fs::read_dir(home.path().join("node/spaces")).unwrap().map(|file| file.unwrap().path());
    // The names of the store's other files start with its own.
    files.min().unwrap()
}

/// Salvages all of a file into an empty space, twice.
async fn salvaged_alone(ticket: &Ticket, file: &Path) -> Result<(Node, Space)> {
    let node = Node::memory_builder().offline(true).open().await?;
    let space = node.join(ticket).await?;
    for _ in 0..2 {
        node.salvage(file, Salvage { alone: true, others: true }).await?;
    }
    Ok((node, space))
}

/// Regression: salvage replaced a reset's note, or the amount of a key, by its own newer one. So amounts that another device had reset
/// counted again. An older reset was skipped instead. A second salvage also brought back the keys of a cleared counter.
#[tokio::test(flavor = "multi_thread")]
async fn salvaged_counters_equal_synced_ones_after_all_short_histories() -> Result<()> {
    let (home, away, new) = (folder(), folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await?;
    let ticket = board.ticket(Grant::Write).await?;
    let spaces = [board, bo.join(&ticket).await?];
    for (space, n) in spaces.iter().zip([10_000, 20_000]) {
        let counters =
            Vec::from_iter((0..histories().len()).map(|number| space.counter(&number.to_string())));
        let added = space.batch(|batch| {
            counters.iter().for_each(|counter| batch.add(counter, n));
            Ok(())
        });
        added.await?;
        visit(space, 5).await?;
    }
    equal(&spaces[0], &spaces[1]).await;
    ada.pause().await?;
    for step in 0..3 {
        for (device, space) in spaces.iter().enumerate() {
            apply(space, device, step).await?;
        }
        // The next step needs a later timestamp on both devices.
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    visit(&spaces[0], 2).await?;
    ada.close().await?;
    let file = file_in(&home);

    let cy = node(&new).await;
    let salvaged = cy.join(&ticket).await?;
    cy.sync(&salvaged, &bo.addresses()[0]).await?;
    cy.pause().await?;
    cy.salvage(&file, Salvage::default()).await?;
    let visits = GCounterView::at("visits")?;
    let (found, visits) = (values(&salvaged)?, salvaged.read(|rows| visits.value(rows))?);
    for number in 0..histories().len() {
        let counter = PnCounterView::at(&number.to_string())?;
        salvaged.batch(|batch| Ok(counter.clear(batch.rows())?)).detach()?;
    }
    let again = cy.salvage(&file, Salvage::default()).await?;

    let ada = node(&home).await;
    ada.sync(&ada.space_named("board")?, &bo.addresses()[0]).await?;
    let compared = histories().into_iter().zip(found.into_iter().zip(values(&spaces[1])?));
    let wrong = Vec::from_iter(compared.filter(|(_, (salvaged, synced))| salvaged != synced));
    assert!(wrong.is_empty(), "{} differ, such as {:?}", wrong.len(), &wrong[..wrong.len().min(3)]);
    assert_eq!((visits, again.written), (12, 0));

    // Regression: the amounts of other devices were skipped even on request.
    ada.close().await?;
    let (_node, whole) = salvaged_alone(&ticket, &file).await?;
    assert_eq!(values(&whole)?, values(&spaces[1])?);
    Ok(())
}

/// Regression: only the newest of the concurrent entries in a row was salvaged.
#[tokio::test(flavor = "multi_thread")]
async fn salvage_keeps_the_merge_of_concurrent_writes() -> Result<()> {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await?;
    let ticket = board.ticket(Grant::Write).await?;
    let copy = bo.join(&ticket).await?;
    board.table("tasks").insert("t1", Task { title: "Plan".into(), done: false }).await?;
    copy.flag("open").enable().await?;
    equal(&board, &copy).await;
    ada.pause().await?;
    board.table::<Task>("tasks").update("t1", |task| task.done = true).await?;
    board.flag("open").disable().await?;
    board.flag("open").enable().await?;
    board.register("title").put(1).await?;
    tokio::time::sleep(Duration::from_millis(2)).await;
    copy.table::<Task>("tasks").update("t1", |task| task.title = "Ship".into()).await?;
    copy.flag("open").disable().await?;
    copy.register("title").put(2).await?;
    ada.resume().await?;
    equal(&board, &copy).await;
    ada.close().await?;

    let (_node, whole) = salvaged_alone(&ticket, &file_in(&home)).await?;
    assert_eq!(whole.table("tasks").get("t1")?, Some(Task { title: "Ship".into(), done: true }));
    assert_eq!((whole.flag("open").get()?, whole.register("title").get()?), (true, Some(2)));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_salvaged_undo_replaces_the_reset_that_it_had_seen() -> Result<()> {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await?;
    let copy = bo.join(&board.ticket(Grant::Write).await?).await?;
    board.keep_undo(9).await?;
    for n in [5, 7] {
        board.counter("likes").add(n).await?;
        board.counter("likes").reset().await?;
    }
    equal(&board, &copy).await;
    ada.pause().await?;
    board.undo().await?;
    ada.close().await?;
    bo.salvage(file_in(&home), Salvage { alone: true, others: false }).await?;
    assert_eq!(copy.counter("likes").get()?, 7);
    Ok(())
}

/// Regression: each call read the record of earlier salvages before the other had written it.
#[tokio::test]
async fn two_salvages_at_once_add_an_amount_once() -> Result<()> {
    let home = folder();
    let lost = node(&home).await;
    let board = lost.create("board").await?;
    board.counter("likes").add(5).await?;
    let ticket = board.ticket(Grant::Write).await?;
    lost.close().await?;
    let node = Node::memory_builder().offline(true).open().await?;
    let copy = node.join(&ticket).await?;
    // A copy has the same content, so it counts as the same file.
    let files = [file_in(&home), home.path().join("copy.redb")];
    fs::copy(&files[0], &files[1]).expect("copied");
    let salvage = |file| node.salvage(file, Salvage { alone: true, others: true });
    tokio::try_join!(salvage(&files[0]), salvage(&files[1]))?;
    assert_eq!(copy.counter("likes").get()?, 5);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_write_ahead_log_is_quarantined_with_its_store_and_salvaged() -> Result<()> {
    let (home, crashed) = (folder(), folder());
    let running = node(&home).await;
    let board = running.create("board").await?;
    for number in 0..30 {
        board.map::<u32, u32>("squares").put(number, number * number).await?;
    }
    let [store, wal] = ["redb", "redb.wal"].map(|end| format!("node/spaces/{}.{end}", board.id()));
    fs::create_dir_all(crashed.path().join("node/spaces")).unwrap();
    for name in ["node/device.key", &store, &wal] {
        fs::copy(home.path().join(name), crashed.path().join(name)).unwrap();
    }
    let mut bytes = fs::read(crashed.path().join(&wal)).unwrap();
    bytes[2 * 4096 + 30] ^= 1;
    fs::write(crashed.path().join(&wal), bytes).unwrap();

    let restarted = node(&crashed).await;
    let [file] = restarted.quarantined().try_into().expect("the log is not listed");
    restarted.salvage(file, Salvage { alone: true, others: false }).await?;
    let squares = restarted.space_by_id(&board.id())?.map::<u32, u32>("squares");
    assert_eq!((squares.len()?, squares.get(&29)?), (29, Some(841)), "only the damaged record is lost");
    Ok(())
}

type Rows = BTreeMap<u32, String>;

const PAGE: usize = 4096;

/// Writes rows with random keys, then removes a tenth and overwrites a tenth. Returns the rows that are left.
async fn closed_store(home: &TempDir, log_bytes: u64, random: &mut StdRng) -> Result<(Ticket, Rows)> {
    let node = Node::builder(home.path().join("node")).offline(true).log_bytes(log_bytes).open().await?;
    let board = node.create("board").await?;
    let (map, mut rows) = (board.map::<u32, String>("m"), Rows::new());
    for _ in 0..40 {
        let keys: [u32; 100] = random.random();
        let written = board.batch(|batch| {
            for key in keys {
                rows.insert(key, format!("{:032x}", random.random::<u128>()));
                batch.put(&map, key, rows[&key].clone());
            }
            Ok(())
        });
        written.await?;
        for pair in keys[..20].chunks(2) {
            rows.remove(&pair[0]);
            map.remove(&pair[0]).detach()?;
            rows.insert(pair[1], format!("{:032x}", random.random::<u128>()));
            map.put(pair[1], rows[&pair[1]].clone()).detach()?;
        }
    }
    let ticket = board.ticket(Grant::Write).await?;
    node.close().await?;
    Ok((ticket, rows))
}

/// Salvages a file into an empty space. Checks that no row is wrong and that each lost one is counted. Returns their number.
async fn lost_rows(ticket: &Ticket, file: &Path, rows: &Rows) -> Result<usize> {
    let node = Node::memory_builder().offline(true).open().await?;
    let space = node.join(ticket).await?;
    let counts = node.salvage(file, Salvage { alone: true, others: false }).await?;
    let found = space.map::<u32, String>("m").entries()?;
    assert!(found.iter().all(|(key, value)| rows.get(key) == Some(value)), "a removed or old value is back");
    let lost = rows.len() - found.len();
    assert_eq!((counts.written, counts.here, counts.unreadable), (found.len() as u64, 0, lost as u64));
    Ok(lost)
}

/// The leaves of redb that fill more than half a page, which leaves out the small tables and the list of all tables.
fn large_leaves(file: &[u8]) -> Vec<Range<usize>> {
    // A leaf has a 1, the number of its pairs, the end of each key, and the end of each value.
    let leaf = |at: usize| {
        let [1, _, low, high] = *file[at..].first_chunk()? else { return None };
        let last = file.get(at + 8 * usize::from(u16::from_le_bytes([low, high]))..)?.first_chunk()?;
        Some(at..at + u32::from_le_bytes(*last) as usize)
    };
    let leaves = (0..file.len()).step_by(PAGE).filter_map(leaf);
    leaves.filter(|leaf| (PAGE / 2..4 * PAGE).contains(&leaf.len()) && leaf.end <= file.len()).collect()
}

/// The keys of the rows in a leaf. A pack may omit the start of a value.
fn keys_in(leaf: &[u8], rows: &Rows) -> BTreeSet<u32> {
    let words = HashSet::<&[u8]>::from_iter(leaf.windows(8));
    rows.iter().filter(|(_, value)| words.contains(&value.as_bytes()[24..])).map(|(key, _)| *key).collect()
}

/// Regression: tables were only read from their two ends. A dozen bad pages could lose a third of the rows, and few of those were counted.
#[tokio::test(flavor = "multi_thread")]
async fn a_bad_page_loses_only_its_own_rows() -> Result<()> {
    let (home, mut random) = (folder(), StdRng::seed_from_u64(setting("REJOIN_SEED", 1)));
    let (ticket, rows) = closed_store(&home, 0, &mut random).await?;
    let file = file_in(&home);
    let (sound, mut all) = (fs::read(&file).unwrap(), 0);
    for round in 0..sample_or(6, 300) {
        let (mut bytes, mut hit) = (sound.clone(), 0);
        for leaf in large_leaves(&sound).sample(&mut random, 16) {
            hit += keys_in(&sound[leaf.clone()], &rows).len();
            let leaf = &mut bytes[leaf.clone()];
            if round % 2 == 0 { leaf.fill(0) } else { random.fill(&mut leaf[512..1024]) }
        }
        fs::write(&file, bytes).unwrap();
        let lost = lost_rows(&ticket, &file, &rows).await?;
        // The search can miss a leaf between several bad ones, and the index may lack some of its rows too.
        assert!(lost <= hit + 100, "round {round}: {lost} rows are lost, and {hit} were hit");
        all += lost;
    }
    assert!(all > 0, "no page of rows was hit");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_index_finds_the_rows_between_a_bad_first_and_last_page() -> Result<()> {
    let home = folder();
    let (ticket, rows) = closed_store(&home, 0, &mut StdRng::seed_from_u64(1)).await?;
    let file = file_in(&home);
    let (mut bytes, mut hit) = (fs::read(&file).unwrap(), BTreeSet::new());
    for leaf in large_leaves(&bytes) {
        let keys = keys_in(&bytes[leaf.clone()], &rows);
        if keys.first() == rows.keys().next() || keys.last() == rows.keys().next_back() {
            hit.extend(keys);
            bytes[leaf].fill(0);
        }
    }
    fs::write(&file, bytes).unwrap();
    let lost = lost_rows(&ticket, &file, &rows).await?;
    assert!((2..=hit.len()).contains(&lost), "{lost} rows are lost, and {} were hit", hit.len());
    Ok(())
}

/// Regression: after one read beyond the end of the file, as in a file that is cut short, redb refused all later reads.
#[tokio::test(flavor = "multi_thread")]
async fn a_page_beyond_the_end_of_the_file_loses_only_its_own_rows() -> Result<()> {
    let home = folder();
    let (ticket, rows) = closed_store(&home, 0, &mut StdRng::seed_from_u64(1)).await?;
    let file = file_in(&home);
    let mut bytes = fs::read(&file).unwrap();
    // An inner page has a 2 and the number of its keys. Then come the checksum of each child, and the page number of each.
    for page in bytes.chunks_mut(PAGE).filter(|page| page[0] == 2 && (8..150).contains(&page[2])) {
        let children = usize::from(page[2]) + 1;
        page[8 + 16 * children + 8 * (children / 2) + 2] |= 0x0f;
    }
    fs::write(&file, bytes).unwrap();
    let lost = lost_rows(&ticket, &file, &rows).await?;
    assert!((1..rows.len() / 10).contains(&lost), "{lost} rows are lost");
    Ok(())
}

/// Flips a bit in each value of a table that has this text. An empty text means the last byte of each value.
fn spoil(file: &Path, table: Table, text: &str) {
    let (store, writer) = RedbStore::open(file, &OpenOptions::default()).unwrap();
    let mut changes = Vec::new();
    let scanned = store.scan(table, &[], &mut |key, value| {
        if let Some(at) = (0..value.len()).rfind(|at| value[*at..].starts_with(text.as_bytes())) {
            let mut value = value.to_vec();
            value[at] ^= 1;
            changes.push((table, key.to_vec(), Some(value)));
        }
        ControlFlow::Continue(())
    });
    scanned.unwrap();
    writer.commit(&Commit::new(0, changes)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_replaces_damaged_rows() -> Result<()> {
    let home = folder();
    let (ticket, rows) = closed_store(&home, 8 << 20, &mut StdRng::seed_from_u64(1)).await?;
    let file = file_in(&home);
    spoil(&file, Table::Rows, "");
    assert_eq!(lost_rows(&ticket, &file, &rows).await?, 0);
    spoil(&file, Table::Log, rows.values().next().unwrap());
    assert_eq!(lost_rows(&ticket, &file, &rows).await?, 1);
    Ok(())
}

/// Regression: with the count of the file lost too, salvage reported no loss.
#[tokio::test(flavor = "multi_thread")]
async fn a_loss_of_unknown_size_is_reported() -> Result<()> {
    let home = folder();
    let (ticket, _) = closed_store(&home, 0, &mut StdRng::seed_from_u64(1)).await?;
    let file = file_in(&home);
    let mut bytes = fs::read(&file).unwrap();
    // Only the list of all tables is left.
    let others =
        bytes.chunks_mut(PAGE).skip(1).filter(|page| !page.windows(8).any(|word| word == b"replicas"));
    others.for_each(|page| page.fill(0));
    fs::write(&file, bytes).unwrap();
    let node = Node::memory_builder().offline(true).open().await?;
    node.join(&ticket).await?;
    let counts = node.salvage(file, Salvage { alone: true, others: true }).await?;
    assert_eq!((counts.written, counts.unreadable), (0, 1));
    Ok(())
}

/// Regression: salvage succeeded, and counted no unreadable entry.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_without_a_readable_table_is_refused() -> Result<()> {
    let home = folder();
    let (ticket, rows) = closed_store(&home, 0, &mut StdRng::seed_from_u64(1)).await?;
    let file = file_in(&home);
    let mut bytes = fs::read(&file).unwrap();
    bytes[PAGE..].fill(0);
    fs::write(&file, bytes).unwrap();
    refused(lost_rows(&ticket, &file, &rows).await, "its list of tables cannot be read");
    Ok(())
}
