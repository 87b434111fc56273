//! Salvage gives counters the values that a sync with the lost store would have given them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rejoin::core::crdt::{GCounterView, PnCounterView};
use rejoin::{Grant, Node, Result, Salvage, Space, Ticket};
use tempfile::TempDir;

use crate::{Task, equal, folder, node};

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
    fs::read_dir(home.path().join("node/spaces")).unwrap().next().unwrap().unwrap().path()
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
