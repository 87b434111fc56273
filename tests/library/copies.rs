//! Each way to write the data of a space again gives the same data, after random concurrent writes of most types.

use std::collections::BTreeMap;
use std::fs;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rejoin::testing::{Network, network};
use rejoin::{Changed, Feed, Grant, Node, Restore, Result, Role, Run, Salvage, Scope, Space, Step, Value};
use rejoin_testkit::{sample_or, setting};
use serde_json::json;

use crate::reopening::offline;
use crate::{PATIENCE, folder};

/// Makes one random change of a type that has keys or a single value.
async fn change_keyed(space: &Space, random: &mut StdRng) -> Result<()> {
    let (key, n) = (random.random_range(0..3_u8), random.random_range(1..100_u8));
    let (likes, stock) = (space.counter("likes"), space.bounded_counter("stock"));
    let (table, field) = (space.table::<Value>("table"), ["a", "b"][usize::from(n % 2)]);
    match random.random_range(0..15) {
        0 => likes.add(i64::from(n) - 30).await,
        1 => likes.reset().await,
        2 => {
            space
                .batch(|batch| {
                    batch.once(&key.to_string()).map(|is_new| batch.add(&likes, 500 * i64::from(is_new)))
                })
                .await
        }
        3 => stock.increment(n.into()).await,
        4 => stock.decrement(stock.rights()?.clamp(0, 9).unsigned_abs()).await,
        5 => space.set("set").insert(key).await,
        6 => space.set::<u8>("set").remove(&key).await,
        7 => space.map("map").put(key, n).await,
        8 => space.map::<u8, u8>("map").remove(&key).await,
        9 => space.register("register").put(n).await,
        10 => space.register::<u8>("register").clear().await,
        11 => space.fenced("fenced").put(key.into(), n).await.map(drop),
        12 => table.upsert(key.to_string(), json!({ field: n })).await,
        13 => table.unset(key.to_string(), &[field]).await.map(drop),
        _ => table.remove(key.to_string()).await,
    }
}

/// Makes one random change of a type that has an order.
async fn change_ordered(space: &Space, random: &mut StdRng) -> Result<()> {
    let (list, log, queue) = (space.list::<u8>("list"), space.log::<u8>("log"), space.queue::<u8>("queue"));
    let (text, n) = (space.text("text"), random.random_range(1..100_u8));
    let (item, job) =
        (list.items()?.choose(random).map(|it| it.0), queue.jobs()?.choose(random).map(|it| it.id));
    let (index, at) = (random.random_range(0..=list.len()?), random.random_range(0..=text.len()?));
    let letters = at..text.len()?.min(at + 2);
    match (random.random_range(0..13), item, job) {
        (0, Some(item), _) => list.remove(item).await,
        (1, Some(item), _) => list.set(item, n).await,
        (2, Some(item), _) => list.move_to(item, index.saturating_sub(1)).await,
        (0..=3, ..) => list.insert(index, n).await.map(drop),
        (4, _, Some(job)) => queue.remove(&job).await.map(drop),
        (4 | 5, ..) => queue.push(n).await.map(drop),
        (6, ..) if !log.is_empty()? => log.trim(&log.tail(1)?[0].place).await.map(drop),
        (6 | 7, ..) => log.append(n).await.map(drop),
        (8, ..) => text.replace(letters, "").await,
        (9, ..) if !letters.is_empty() => text.mark(letters, "bold", &Value::Int(n.into())).await,
        (10, ..) => text.compact().await,
        (11, ..) => space.document("document").put(&(n % 3).to_string(), &n).await,
        _ => text.insert(at, &n.to_string()).await,
    }
}

/// Lets the devices write apart and sync, several times.
async fn write_randomly(net: &Network, spaces: &[Space], seed: u64) -> Result<()> {
    let mut random = StdRng::seed_from_u64(seed);
    for _ in 0..4 {
        net.cut_all();
        for _ in 0..30 {
            let space = spaces.choose(&mut random).expect("a device");
            match random.random() {
                true => change_keyed(space, &mut random).await?,
                false => change_ordered(space, &mut random).await?,
            }
        }
        net.heal_all();
        net.settle(spaces).await?;
    }
    Ok(())
}

/// The value of each object, as text.
fn shown(space: &Space) -> Result<Vec<String>> {
    let lines = space.log::<u8>("log").tail(usize::MAX)?.into_iter().map(|line| (line.place, line.value));
    let jobs = space.queue::<u8>("queue").jobs()?.into_iter().map(|job| (job.id, job.value));
    Ok(vec![
        format!("likes {}", space.counter("likes").get()?),
        format!("stock {}", space.bounded_counter("stock").value()?),
        format!("set {:?}", space.set::<u8>("set").elements()?),
        format!("map {:?}", space.map::<u8, u8>("map").entries()?),
        format!("register {:?}", space.register::<u8>("register").get()?),
        format!("fenced {:?}", space.fenced::<u8>("fenced").get()?),
        format!("table {:?}", space.table::<Value>("table").records()?),
        format!("list {:?}", space.list::<u8>("list").values()?),
        format!("log {:?}", Vec::from_iter(lines)),
        format!("queue {:?}", Vec::from_iter(jobs)),
        format!("text {:?}", space.text("text").spans()?),
        format!("document {:?}", space.document("document").get::<Value>("")?),
    ])
}

#[track_caller]
fn check(what: &str, seed: u64, expected: &[String], copy: &Space) -> Result<()> {
    let wrong = Vec::from_iter(expected.iter().zip(shown(copy)?).filter(|(one, other)| **one != *other));
    assert!(wrong.is_empty(), "{what}, with REJOIN_SEED={seed}: {wrong:#?}");
    Ok(())
}

fn seeds() -> std::ops::Range<u64> {
    let first = setting("REJOIN_SEED", 0);
    first..first + sample_or(3, 50)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_merge_a_restore_and_a_salvage_show_the_same_data() -> Result<()> {
    for seed in seeds() {
        let (net, home) = (network(3).await?, folder());
        let (boards, backup) = (net.create("board").await?, home.path().join("backup"));
        write_randomly(&net, &boards, seed).await?;
        let (expected, merged) = (shown(&boards[0])?, net.nodes()[0].create("merged").await?);
        merged.merge_from(&boards[0], Run::Write).await?;
        check("merged", seed, &expected, &merged)?;

        boards[0].backup(&backup).await?;
        let node = offline(&home).await?;
        check("restored", seed, &expected, &node.restore(&backup, Restore::default(), |_| {}).await?[0].0)?;
        node.close().await?;

        let file = fs::read_dir(home.path().join("node/spaces")).unwrap().next().unwrap().unwrap().path();
        let node = Node::memory_builder().offline(true).open().await?;
        let salvaged = node.join(&boards[0].ticket(Grant::Write).await?).await?;
        node.salvage(file, Salvage { alone: true, others: true }).await?;
        check("salvaged", seed, &expected, &salvaged)?;
        net.close().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn undoing_all_changes_shows_the_data_from_before_them() -> Result<()> {
    for seed in seeds() {
        let net = network(3).await?;
        let boards = net.create("board").await?;
        write_randomly(&net, &boards, seed).await?;
        boards[0].keep_undo(1000).await?;
        let mut before = shown(&boards[0])?;
        write_randomly(&net, &boards[..1], !seed).await?;
        let after = shown(&boards[0])?;
        while boards[0].undo().await?.is_some() {}
        // An undo leaves jobs, fencing tokens and the fields of a document.
        for (old, now) in before.iter_mut().zip(shown(&boards[0])?) {
            if ["queue", "fenced", "document"].iter().any(|path| old.starts_with(path)) {
                *old = now;
            }
        }
        check("undone", seed, &before, &boards[0])?;
        while boards[0].redo().await?.is_some() {}
        check("redone", seed, &after, &boards[0])?;
        net.close().await?;
    }
    Ok(())
}

/// A read model of the rows that a feed describes in full.
#[derive(Debug, Default, PartialEq)]
struct Model(BTreeMap<(String, Option<Value>), Value>);

impl Model {
    fn follow(&mut self, feed: &mut Feed) -> Result<()> {
        let mut apply = |changes: &[Changed]| -> Result<()> {
            for change in
                changes.iter().filter(|it| ["set", "map", "register", "table", "log"].contains(&&*it.path))
            {
                let row = (change.path.clone(), change.key.clone());
                let before = match &change.after {
                    Some(after) => self.0.insert(row, after.value.clone()),
                    None => self.0.remove(&row),
                };
                assert_eq!(before.as_ref(), change.before.as_ref().map(|before| &before.value), "{change:?}");
            }
            Ok(())
        };
        while let Some(step) = feed.ready()? {
            match step {
                Step::Changes(page) => apply(&page.changes)?,
                Step::Anew(snapshot) => snapshot.visit(&mut apply)?,
                _ => unreachable!("a feed has two kinds of steps"),
            }
        }
        Ok(())
    }
}

/// Regression: rows of the removed member came back although another member had deleted them. So did the fields of a record that it
/// had deleted and another member had created again.
#[tokio::test(flavor = "multi_thread")]
async fn revoked_changes_that_are_written_again_show_the_data_from_before_the_removal() -> Result<()> {
    for (seed, is_adopted) in seeds().flat_map(|seed| [(seed, true), (seed, false)]) {
        let net = network(3).await?;
        let boards = net.create_closed("board").await?;
        let (mut feed, mut model) = (boards[2].feed(Scope::Space, None).await?, Model::default());
        model.follow(&mut feed)?;
        write_randomly(&net, &boards, seed).await?;
        let trusted = boards[0].version()?;
        write_randomly(&net, &boards, !seed).await?;
        let (expected, removed) = (shown(&boards[0])?, &net.nodes()[1]);
        boards[0].remove_member_as_of(&removed.device(), &trusted).await?;
        assert_ne!(shown(&boards[0])?, expected);
        if is_adopted {
            boards[0].adopt(&removed.device()).await?;
            net.settle(&[boards[0].clone(), boards[2].clone()]).await?;
        } else {
            removed.join(&boards[0].invite(Role::Write, PATIENCE).await?).await?.let_in(PATIENCE).await?;
            net.settle(&boards).await?;
        }
        check(if is_adopted { "adopted" } else { "admitted again" }, seed, &expected, &boards[2])?;

        boards[2].saved().await?;
        let mut rebuilt = Model::default();
        model.follow(&mut feed).and(rebuilt.follow(&mut boards[2].feed(Scope::Space, None).await?))?;
        assert_eq!(model, rebuilt);
        net.close().await?;
    }
    Ok(())
}
