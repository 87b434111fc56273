//! The figures of docs/types/table.md: a table beside a map of whole values, and queries over many records.
//!
//! The argument is the number of records for the queries: 1,000,000 by default.

use std::path::Path;
use std::time::{Duration, Instant};

use rejoin::{Batch, Grant, Node, Result, Space};
use serde::{Deserialize, Serialize};

const TASKS: u64 = 20_000;
const BATCH: u64 = 1_000;
const WORDS: [&str; 8] = ["check", "order", "paint", "valve", "north", "report", "before", "winter"];

/// Eight fields, about 230 bytes.
#[derive(Clone, Serialize, Deserialize)]
struct Task {
    title: String,
    note: String,
    done: bool,
    owner: String,
    due: u64,
    priority: u64,
    project: String,
    created: u64,
}

/// A number that looks random, and is the same in each run.
fn draw(seed: u64) -> u64 {
    let mixed = (seed ^ (seed >> 30)).wrapping_add(1).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb) >> 16
}

fn key(number: u64) -> String {
    format!("t{number:07}")
}

fn task(number: u64) -> Task {
    let drawn = |field: u64| draw(number * 64 + field);
    let words = |fields: std::ops::Range<u64>| {
        fields.map(|at| WORDS[drawn(at) as usize % WORDS.len()]).collect::<Vec<_>>().join(" ")
    };
    Task {
        title: words(8..13),
        note: words(16..32),
        done: drawn(0) % 2 == 0,
        owner: format!("user{}", drawn(1) % 100),
        due: drawn(2) % 100_000,
        priority: drawn(3) % 5,
        project: format!("project{}", drawn(4) % 40),
        created: 1_790_000_000_000 + number * 1_000,
    }
}

async fn open(folder: &Path) -> Result<Node> {
    Node::builder(folder)
        .mdns(false)
        .listen(["/ip4/127.0.0.1/tcp/0".parse().expect("an address")])
        .open()
        .await
}

async fn fill(space: &Space, count: u64, put: impl Fn(&mut Batch<'_, '_>, u64)) -> Result<f64> {
    let start = Instant::now();
    for first in (0..count).step_by(BATCH as usize) {
        let written = space.batch(|batch| {
            (first..count.min(first + BATCH)).for_each(|number| put(batch, number));
            Ok(())
        });
        written.await?;
    }
    Ok(count as f64 / start.elapsed().as_secs_f64())
}

/// The median time of some runs, in milliseconds.
fn median<T>(runs: usize, mut run: impl FnMut(u64) -> Result<T>) -> Result<f64> {
    let mut times = Vec::new();
    for number in 0..runs as u64 {
        let start = Instant::now();
        std::hint::black_box(run(number)?);
        times.push(start.elapsed());
    }
    times.sort();
    Ok(times[runs / 2].as_secs_f64() * 1e3)
}

async fn costs(folder: &Path, is_table: bool) -> Result<()> {
    let (ada, bo) = (open(&folder.join("ada")).await?, open(&folder.join("bo")).await?);
    let space = ada.create("board").await?;
    let (table, map) = (space.table::<Task>("tasks"), space.map::<String, Task>("tasks"));
    let put = |batch: &mut Batch<'_, '_>, number| match is_table {
        true => batch.table(&table).insert(key(number), task(number)),
        false => batch.put(&map, key(number), task(number)),
    };
    let rate = fill(&space, TASKS, put).await?;
    let read = median(
        2_001,
        |number| if is_table { table.get(key(number * 7)) } else { map.get(&key(number * 7)) },
    )?;
    let ticket = space.ticket(Grant::Write).await?;
    ada.pause().await?;
    let copy = bo.join(&ticket).await?;
    bo.pause().await?;
    let sync = async || {
        // A pause closes connections in the background.
        tokio::time::sleep(Duration::from_millis(500)).await;
        ada.resume().await?;
        bo.resume().await?;
        let bytes = bo.sync(&copy, &ada.addresses()[0]).await?.bytes;
        bo.pause().await.map(|()| bytes)
    };
    let (first, idle) = (sync().await?, sync().await?);
    match is_table {
        true => table.update(key(7), |task| task.done ^= true).await.map(drop)?,
        false => map.put(key(7), Task { done: !task(7).done, ..task(7) }).await?,
    }
    let tick = sync().await?.saturating_sub(idle);
    ada.close().await?;
    bo.close().await?;
    let files = std::fs::read_dir(folder.join("ada/spaces")).expect("the folder of stores");
    let file: u64 = files.map(|file| file.and_then(|file| file.metadata()).expect("a store").len()).sum();
    let (name, [file, first]) =
        (if is_table { "table" } else { "map" }, [file, first].map(|bytes| bytes as f64 / 1e6));
    println!(
        "{name}: file {file:.1} MB, {rate:.0} inserts/s, first sync {first:.2} MB, one tick {tick} B, one read {:.1} µs",
        read * 1e3
    );
    Ok(())
}

async fn queries(folder: &Path, count: u64) -> Result<()> {
    let node = Node::builder(folder).offline(true).open().await?;
    let space = node.create("board").await?;
    let tasks = space.table::<Task>("tasks");
    let rate =
        fill(&space, count, |batch, number| batch.table(&tasks).insert(key(number), task(number))).await?;
    let next = |user: u64| {
        let own = tasks.query().equal("owner", format!("user{}", user % 100));
        own.from("due", draw(user) % 50_000).sort(&["due", "-priority"]).limit(50)
    };
    let scan = median(1, |user| next(user).records())?;
    let start = Instant::now();
    tasks.index(&["owner", "due", "-priority"]).await?;
    println!(
        "{count} records: {rate:.0} inserts/s; the first 50 by a scan {scan:.0} ms; index built in {:.1?}",
        start.elapsed()
    );
    let [cold, warm] = [median(501, |user| next(user).records())?, median(501, |user| next(user).records())?];
    let counted = median(21, |user| next(user).count())?;
    println!(
        "the first 50 by the index: {cold:.3} ms, and {warm:.3} ms the second time; a count of {} in {counted:.2} ms",
        next(0).count()?
    );

    // Each change concerns a record of the list, or moves another one into it.
    let query =
        tasks.query().equal("owner", "user7").equal("done", false).sort(&["due", "-priority"]).limit(50);
    let (mut live, mut list, mut following) = (query.clone().watch_changes(), Vec::new(), Duration::ZERO);
    live.catch_up()?.into_iter().for_each(|change| change.apply(&mut list));
    let (start, changes) = (Instant::now(), 10_000_u32);
    for number in 0..u64::from(changes) {
        match list.get(draw(number) as usize % 50).filter(|_| number % 2 == 0) {
            Some((key, _)) => tasks.update(key, |task| task.done = true),
            None => tasks.update(key(draw(number) % count), |task| {
                (task.owner, task.done, task.due) = ("user7".into(), false, number % 100)
            }),
        }
        .detach()?;
        let before = Instant::now();
        live.catch_up()?.into_iter().for_each(|change| change.apply(&mut list));
        following += before.elapsed();
    }
    space.saved().await?;
    let rate = f64::from(changes) / start.elapsed().as_secs_f64();
    assert!(list.iter().map(|(key, _)| key).eq(&query.keys()?), "the live list equals a fresh query");
    println!(
        "a live list of 50: {rate:.0} changes/s written, stored and followed; following takes {:.1?} a change",
        following / changes
    );
    node.close().await
}

#[tokio::main]
async fn main() -> Result<()> {
    let count =
        std::env::args().nth(1).map_or(1_000_000, |count| count.parse().expect("a number of records"));
    let folder = tempfile::tempdir().expect("a folder");
    costs(&folder.path().join("map"), false).await?;
    costs(&folder.path().join("table"), true).await?;
    queries(&folder.path().join("large"), count).await
}
