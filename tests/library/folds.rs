//! Incremental folds of a log. They equal a full fold, even if entries arrive at earlier positions.

use rejoin::core::crdt::Place;
use rejoin::{Checkpoints, Grant, Line, Node};

use crate::{alone, equal};

/// An order-dependent step, so a missed or misplaced entry changes the result.
fn step(sum: u64, line: Line<u64>) -> u64 {
    sum.wrapping_mul(31).wrapping_add(line.value)
}

/// Checks that the incremental fold equals the full fold, also after its checkpoints are serialised. A repeat must run no step.
fn check(log: &rejoin::Log<u64>, kept: &mut Checkpoints<u64>) {
    let on = log.fold_on(kept, step).expect("read");
    assert_eq!(on, log.fold(7, step).expect("read"));
    let text = serde_json::to_string(kept).expect("JSON");
    let mut again: Checkpoints<u64> = serde_json::from_str(&text).expect("they read back");
    assert_eq!(log.fold_on(&mut again, step).expect("read"), on);
    let (mut steps, before) = (0, kept.clone());
    let count = |sum: u64, line| {
        steps += 1;
        step(sum, line)
    };
    assert_eq!(log.fold_on(kept, count).expect("read"), on);
    assert_eq!((steps, &*kept), (0, &before));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_incremental_fold_equals_a_full_fold_despite_late_entries() {
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    let ada = Node::memory_builder().listen([listen]).open().await.expect("opens");
    let bo = Node::memory_builder().known_peers(false).open().await.expect("opens");
    let board = ada.create("board").await.expect("created");
    let copy = bo.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    let log = board.log::<u64>("log");
    let mut kept = Checkpoints::new(7);
    assert_eq!((log.fold_on(&mut kept, step).expect("read"), kept.is_empty()), (7, true));
    let batch = |from: u64, to: u64, on: &rejoin::Space| {
        let log = on.log::<u64>("log");
        on.batch(|batch| {
            (from..to).for_each(|n| batch.append(&log, n));
            Ok(())
        })
    };
    // The other device writes in between, and its entries arrive much later.
    for part in 0..8 {
        batch(part * 1000, part * 1000 + 1000, &board).await.expect("kept");
        batch(part, part + 3, &copy).await.expect("kept");
        board.counter("noise").add(1).detach().expect("kept");
        check(&log, &mut kept);
    }
    assert!((10..=24).contains(&kept.len()), "{}", kept.len());
    bo.sync(&copy, &ada.addresses()[0]).await.expect("in sync");
    equal(&board, &copy).await;
    assert_eq!(log.len().expect("read"), 8024);
    check(&log, &mut kept);

    // Read the log at an earlier version. The token covers all visible writes.
    let lines = log.tail(usize::MAX).expect("read");
    let (version, token) = (board.version().expect("read"), board.token().expect("read"));
    assert_eq!(
        board.version_at(&token).expect("read").as_ref(),
        Some(&version),
        "all that is shown is its past"
    );
    let mut steps = 0;
    log.append(1).await.expect("kept");
    let count = |sum: u64, line| {
        steps += 1;
        step(sum, line)
    };
    log.fold_on(&mut kept, count).expect("read");
    assert_eq!(steps, 1, "one more costs one step");
    assert_eq!(log.at(&version).expect("read"), lines);
    // The version of an old token is available as long as the log reaches back to it.
    assert!(board.version_at(&token).expect("read").is_none_or(|known| known == version));
    assert_eq!(log.at(&board.version().expect("read")).expect("read").len(), lines.len() + 1);

    // Trimmed entries stay in the result of the fold.
    let result = log.fold_on(&mut kept, step).expect("read");
    log.trim(&lines[5000].place).await.expect("kept");
    assert_eq!(log.fold_on(&mut kept, step).expect("read"), result);
    log.append(2).await.expect("kept");
    let on = log.fold_on(&mut kept, step).expect("read");
    assert_eq!(on, result.wrapping_mul(31).wrapping_add(2));
    ada.close().await.expect("closed");
    bo.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_entry_among_trimmed_entries_is_added_to_their_result() {
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    let ada = Node::memory_builder().listen([listen]).open().await.expect("opens");
    let bo = Node::memory_builder().known_peers(false).open().await.expect("opens");
    let board = ada.create("board").await.expect("created");
    let copy = bo.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    let (log, other) = (board.log::<i64>("account"), copy.log::<i64>("account"));
    let mut balance = Checkpoints::new(0);
    let sum = |sum: i64, line: Line<i64>| sum + line.value;
    other.append(5).await.expect("kept");
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    log.append(100).await.expect("kept");
    log.append(-30).await.expect("kept");
    assert_eq!(log.fold_on(&mut balance, sum).expect("read"), 70);
    let last = log.tail(1).expect("read")[0].place;
    log.trim(&last).await.expect("trimmed");
    assert_eq!(log.len().expect("read"), 1);
    bo.sync(&copy, &ada.addresses()[0]).await.expect("in sync");
    equal(&board, &copy).await;
    assert_eq!(log.fold_on(&mut balance, sum).expect("read"), 75);
    log.append(1).await.expect("kept");
    assert_eq!(log.fold_on(&mut balance, sum).expect("read"), 76);
}

/// Regression: trimmed entries that an undo restored were folded a second time.
#[tokio::test(flavor = "multi_thread")]
async fn trimmed_entries_that_are_restored_count_once() {
    let board = Node::memory().await.expect("opens").create("board").await.expect("created");
    board.keep_undo(9).await.expect("on");
    let log = board.log::<i64>("account");
    let mut balance = Checkpoints::new(0);
    let sum = |sum: i64, line: Line<i64>| sum + line.value;
    log.append(100).await.expect("kept");
    log.append(-30).await.expect("kept");
    assert_eq!(log.fold_on(&mut balance, sum).expect("read"), 70);
    log.trim(&Place::END).await.expect("trimmed");
    assert_eq!((log.len().expect("read"), log.fold_on(&mut balance, sum).expect("read")), (0, 70));
    board.undo().await.expect("written").expect("something");
    assert_eq!((log.len().expect("read"), log.fold_on(&mut balance, sum).expect("read")), (2, 70));
    log.append(5).await.expect("kept");
    assert_eq!(log.fold_on(&mut balance, sum).expect("read"), 75);
}

#[tokio::test]
async fn checkpoints_stay_few_and_an_unreadable_entry_leaves_them_unchanged() -> rejoin::Result<()> {
    let (_node, board) = alone().await?;
    let (log, mut kept) = (board.log::<u64>("log"), Checkpoints::new(7));
    let mut sizes = Vec::new();
    for value in 0..200 {
        log.append(value).await?;
        check(&log, &mut kept);
        sizes.push(serde_json::to_vec(&kept).expect("JSON").len());
    }
    assert!(sizes[199] < 2 * sizes[23], "{sizes:?}");

    let before = kept.clone();
    log.append(200).await?;
    board.log::<String>("log").append("words".into()).await?;
    assert!(log.fold_on(&mut kept, step).is_err());
    assert_eq!(kept, before);
    Ok(())
}

/// Folds `before` entries, and then 100 single ones. An entry of another device arrives last, and lies between the two groups.
/// Returns the steps that it costs.
async fn steps_for_a_late_entry(before: u64, trims: bool) -> rejoin::Result<u64> {
    let ada =
        Node::memory_builder().listen(["/ip4/127.0.0.1/tcp/0".parse().expect("an address")]).open().await?;
    let bo = Node::memory_builder().known_peers(false).open().await?;
    let board = ada.create("board").await?;
    let copy = bo.join(&board.ticket(Grant::Write).await?).await?;
    let (log, mut kept) = (board.log::<u64>("log"), Checkpoints::new(7));
    for value in 0..before {
        log.append(value).detach()?;
        log.fold_on(&mut kept, step)?;
    }
    if trims {
        log.trim(&Place::END).await?;
    }
    board.settled().await?;
    // The wall clock orders the entries of devices that are apart.
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    copy.log::<u64>("log").append(before).await?;
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    for value in before + 1..=before + 100 {
        log.append(value).await?;
        log.fold_on(&mut kept, step)?;
    }
    bo.sync(&copy, &ada.addresses()[0]).await?;
    equal(&board, &copy).await;
    let mut steps = 0;
    let result = log.fold_on(&mut kept, |sum, line| {
        steps += 1;
        step(sum, line)
    })?;
    assert_eq!(result, (0..=before + 100).fold(7_u64, |sum, value| sum.wrapping_mul(31).wrapping_add(value)));
    Ok(steps)
}

/// Regression: only the last 30 folds kept checkpoints, so an older entry made the fold start over.
#[tokio::test(flavor = "multi_thread")]
async fn a_late_entry_costs_in_proportion_to_the_entries_after_it() -> rejoin::Result<()> {
    let steps = steps_for_a_late_entry(1000, false).await?;
    assert!((101..250).contains(&steps), "{steps} steps");
    Ok(())
}

/// Regression: the checkpoint at a trim was dropped, so later entries were folded in their order of arrival.
#[tokio::test(flavor = "multi_thread")]
async fn a_late_entry_after_a_trim_is_folded_in_its_place() -> rejoin::Result<()> {
    for before in 20..23 {
        assert_eq!(steps_for_a_late_entry(before, true).await?, 101);
    }
    Ok(())
}
