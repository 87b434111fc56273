//! Salvage gives counters the values that a sync with the lost store would have given them.

use std::fs;
use std::time::Duration;

use rejoin::core::crdt::{GCounterView, PnCounterView};
use rejoin::{Grant, Result, Salvage, Space};

use crate::{equal, folder, node};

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
        space.batch(|batch| Ok(counters.iter().for_each(|counter| batch.add(counter, n)))).await?;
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
    let file = fs::read_dir(home.path().join("node/spaces")).unwrap().next().unwrap().unwrap().path();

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
    Ok(())
}
