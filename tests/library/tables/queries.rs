//! Queries give the same results with any index or none, and a list plus its changes equals a fresh query.

use std::cmp::Ordering;
use std::sync::{Arc, LazyLock};

use futures::StreamExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rejoin::{Result, ResultChange, Space, Table, TableQuery, Value};
use rejoin_testkit::sample_or;
use serde_json::{Value as Json, json};

use super::{Pair, Task, task};
use crate::{alone, refused};

type Records = Vec<(String, Json)>;

const NAMES: [&str; 3] = ["a", "b", "n/c"];
const SORTS: [&str; 6] = ["a", "-a", "b", "-b", "n/c", "-n/c"];
const INDEXES: [&[&str]; 6] =
    [&["a"], &["-b"], &["a", "b"], &["a", "-b", "n/c"], &["-n/c", "a"], &["b", "-a"]];

/// Few values, so that they tie. Long texts differ only beyond the part that an index holds.
fn value(random: &mut StdRng) -> Json {
    let long = |end: &str| json!("x".repeat(300) + end);
    let all = [
        json!(null),
        json!(true),
        json!(false),
        json!(-1),
        json!(2),
        json!(2.0),
        json!(2.5),
        json!(""),
        json!("x"),
        json!("x\0"),
        json!("y"),
        long("1"),
        long("2"),
    ];
    all.choose(random).expect("some").clone()
}

fn write(space: &Space, table: &Table<Json>, random: &mut StdRng, count: usize, keys: u32) -> Result<()> {
    let written = space.batch(|batch| {
        for _ in 0..count {
            let key = format!("k{}", random.random_range(0..keys));
            match random.random_range(0..8) {
                0 | 1 => batch.table(table).remove(key),
                2 => drop(batch.table(table).patch(key, json!({ "other": value(random) }))),
                3 => batch.table(table).upsert(key, json!({ "b": value(random) })),
                _ => batch.table(table).insert(
                    key,
                    json!({ "a": value(random), "b": value(random), "n": { "c": value(random) } }),
                ),
            }
        }
        Ok(())
    });
    written.detach()
}

/// The order of the documentation. `None` for different types.
fn compare(one: &Json, other: &Json) -> Option<Ordering> {
    match (one, other) {
        (Json::Null, Json::Null) => Some(Ordering::Equal),
        (Json::Bool(one), Json::Bool(other)) => Some(one.cmp(other)),
        (Json::String(one), Json::String(other)) => Some(one.cmp(other)),
        _ => one.as_f64()?.partial_cmp(&other.as_f64()?),
    }
}

fn field(record: &Json, name: &str) -> Json {
    record.pointer(&format!("/{name}")).cloned().unwrap_or_default()
}

/// A query, and its results without a limit as a plain filter and sort of all records give them.
fn draw(table: &Table<Json>, random: &mut StdRng) -> Result<(TableQuery<Json>, Records)> {
    let (mut query, mut all) = (table.query(), table.records()?);
    for _ in 0..random.random_range(0..3) {
        let (name, given, choice) =
            (*NAMES.choose(random).expect("some"), value(random), random.random_range(0..9));
        let text = given.as_str().unwrap_or("x");
        let many: Vec<Json> = (0..5).map(|_| value(random)).collect();
        query = match choice {
            0 => query.from(name, &given),
            1 => query.above(name, &given),
            2 => query.to(name, &given),
            3 => query.below(name, &given),
            4 => query.not(name, &given),
            5 => query.starting(name, text),
            6 => query.one_of(name, &many),
            _ => query.equal(name, &given),
        };
        all.retain(|(_, record)| {
            let (has, order) = (field(record, name), compare(&field(record, name), &given));
            match choice {
                0..4 => order.is_some_and(
                    [Ordering::is_ge, Ordering::is_gt, Ordering::is_le, Ordering::is_lt][choice],
                ),
                4 => order != Some(Ordering::Equal),
                5 => has.as_str().is_some_and(|has| has.starts_with(text)),
                6 => many.iter().any(|one| compare(&has, one) == Some(Ordering::Equal)),
                _ => order == Some(Ordering::Equal),
            }
        });
    }
    let count = random.random_range(0..3);
    let sort: Vec<&str> = SORTS.sample(random, count).copied().collect();
    for by in sort.iter().rev() {
        let rank = |record: &Json| match field(record, by.trim_start_matches('-')) {
            Json::String(text) => (3, json!(text[..text.len().min(256)])),
            other => (u8::from(other.is_boolean()) + 2 * u8::from(other.is_number()), other),
        };
        all.sort_by(|(_, one), (_, other)| {
            let ((one_type, one), (other_type, other)) = (rank(one), rank(other));
            let order = compare(&one, &other).unwrap_or(one_type.cmp(&other_type));
            if by.starts_with('-') { order.reverse() } else { order }
        });
    }
    Ok((query.sort(&sort), all))
}

#[tokio::test]
async fn results_pages_and_counts_do_not_depend_on_the_index() -> Result<()> {
    let (node, board) = alone().await?;
    let (table, mut random, mut plans) = (board.table::<Json>("t"), StdRng::seed_from_u64(1), [0; 3]);
    write(&board, &table, &mut random, 150, 60)?;
    for round in 0..sample_or(500, 20_000) {
        if round % 10 == 0 {
            let index = INDEXES.choose(&mut random).expect("some");
            if random.random() {
                table.index(index).await?
            } else {
                table.drop_index(index).await?
            }
            write(&board, &table, &mut random, 5, 60)?;
        }
        let (query, all) = draw(&table, &mut random)?;
        assert_eq!(
            (query.records()?, query.count()?),
            (all.clone(), all.len()),
            "{query:?} by {:?}",
            query.plan()
        );
        let (query, mut paged, mut cursor) = (query.limit(random.random_range(4..20)), Vec::new(), None);
        let plan = query.plan()?;
        plans[usize::from(plan.index.is_some()) * (1 + usize::from(plan.is_ordered))] += 1;
        loop {
            let page = query.page(cursor.as_deref())?;
            paged.extend(page.records);
            let Some(next) = page.next else { break };
            cursor = Some(next);
        }
        assert_eq!(paged, all, "{query:?} by {plan:?}");
    }
    assert!(plans.iter().all(|count| *count > 20), "scans, unordered and ordered indexes: {plans:?}");
    board.verify().await?;
    node.close().await
}

#[tokio::test]
async fn a_list_plus_its_changes_equals_a_fresh_query() -> Result<()> {
    let pair = Pair::new().await?;
    let ([here, there], mut random, mut lists) =
        (pair.tables::<Json>("t"), StdRng::seed_from_u64(2), Vec::new());
    write(&pair.spaces[0], &here, &mut random, 400, 200)?;
    for round in 0..sample_or(24, 600) {
        if round % 6 == 0 {
            here.index(INDEXES[round / 6 % INDEXES.len()]).await?;
            lists.clear();
            for limit in [0, 1, 3, 3, 10, 10, usize::MAX] {
                let query = draw(&here, &mut random)?.0.limit(limit);
                lists.push((query.clone().watch_changes(), query, Vec::new()));
            }
        }
        write(&pair.spaces[0], &here, &mut random, [1, 8, 40][round % 3], 200)?;
        write(&pair.spaces[1], &there, &mut random, 8, 200)?;
        if round % 4 == 0 {
            pair.meet().await?;
        }
        for (live, query, list) in &mut lists {
            live.catch_up()?.into_iter().for_each(|change| change.apply(list));
            assert_eq!(*list, query.records()?, "round {round}: {query:?}");
        }
    }
    pair.spaces[0].verify().await?;
    pair.net.close().await
}

#[tokio::test]
async fn a_live_list_refills_beyond_its_reserve_and_reports_only_real_changes() -> Result<()> {
    let (node, board) = alone().await?;
    let tasks = board.table::<Task>("tasks").keyed::<i64>();
    tasks.index(&["done", "due"]).await?;
    (0..200).try_for_each(|due| tasks.insert(due, Task { due: Some(due), ..task("t") }).detach())?;
    let (mut live, mut list) =
        (tasks.query().equal("done", false).sort(&["due"]).limit(2).watch_changes(), Vec::new());
    for first in 0..200 {
        live.next().await.expect("open")?.into_iter().for_each(|change| change.apply(&mut list));
        assert!(list.iter().map(|(key, _)| *key).eq((first..200).take(2)), "{list:?}");
        tasks.update(first, |task| task.done = true).await?;
    }
    assert_eq!(live.catch_up()?, [ResultChange::Removed { index: 0, key: 199 }]);
    tasks.insert(7, task("back")).await?;
    assert_eq!(live.catch_up()?, [ResultChange::Added { index: 0, key: 7, record: task("back") }]);
    board.batch(|batch| Ok(batch.force().table(&tasks).patch(7, json!({ "title": "back" })))).await?;
    tasks.patch(8, json!({ "title": "elsewhere" })).await?;
    assert_eq!(live.catch_up()?, []);

    // Another version of the app writes a record that this one cannot read.
    board.table::<Value>("tasks").patch(7, json!({ "title": 5 })).await?;
    assert_eq!(live.catch_up()?, [ResultChange::Removed { index: 0, key: 7 }]);
    let open = tasks.query().equal("done", false);
    assert_eq!((open.records()?, open.unreadable()?[0].key.clone()), (Vec::new(), Some(7.into())));
    node.close().await
}

#[tokio::test]
async fn a_cursor_outlives_its_record_and_a_wrong_query_says_why() -> Result<()> {
    let (node, board) = alone().await?;
    let tasks = board.table::<Task>("tasks");
    ["a", "b", "c"].into_iter().try_for_each(|key| tasks.insert(key, task(key)).detach())?;
    let query = tasks.query().sort(&["-title"]).limit(1);
    let cursor = query.page(None)?.next.expect("more");
    tasks.remove("c").await?;
    tasks.index(&["title"]).await?;
    assert_eq!(query.page(Some(&cursor))?.records, [("b".into(), task("b"))]);
    refused(tasks.query().sort(&["title"]).page(Some(&cursor)), "not from this table and this order");
    refused(query.page(Some("?")), "the cursor");
    refused(
        tasks.query().sort(&["-titel"]).records(),
        "no field `titel`; choose from done, due, tags, title",
    );
    refused(tasks.query().equal("done", "true").count(), "invalid type");
    refused(tasks.query().equal("due", u64::MAX).watch_changes().catch_up(), "an integer must lie between");
    refused(tasks.index(&[]).await, "at least one field");
    node.close().await
}

/// Regression: `keys` held all matching records in memory.
#[tokio::test]
async fn a_query_for_keys_holds_one_record_at_a_time() -> Result<()> {
    static HELD: LazyLock<Arc<()>> = LazyLock::new(Arc::default);
    fn hold() -> Arc<()> {
        assert_eq!(Arc::strong_count(&HELD), 1, "the previous record is dropped");
        Arc::clone(&HELD)
    }
    #[derive(serde::Deserialize)]
    struct Counted {
        #[serde(skip, default = "hold")]
        _held: Arc<()>,
    }
    let (node, board) = alone().await?;
    ["a", "b", "c"]
        .into_iter()
        .try_for_each(|key| board.table::<Task>("tasks").insert(key, task(key)).detach())?;
    assert_eq!(board.table::<Counted>("tasks").query().keys()?, ["a", "b", "c"]);
    node.close().await
}

#[tokio::test]
async fn a_live_list_finds_records_again_that_newer_ones_had_pushed_out_of_its_reserve() -> Result<()> {
    let (node, board) = alone().await?;
    let tasks = board.table::<Task>("tasks").keyed::<i64>();
    tasks.index(&["due"]).await?;
    let query = tasks.query().sort(&["-due"]).limit(2);
    let (mut live, mut list) = (query.clone().watch_changes(), Vec::new());
    for due in (0..100).chain((0..100).rev()) {
        match tasks.get(due)? {
            None => tasks.insert(due, Task { due: Some(due), ..task("t") }).detach()?,
            Some(_) => tasks.remove(due).detach()?,
        }
        live.catch_up()?.into_iter().for_each(|change| change.apply(&mut list));
        assert_eq!(list, query.records()?);
    }
    node.close().await?;
    assert!(live.stream().take(3).count().await < 3, "the stream ends with the node");
    Ok(())
}

#[tokio::test]
async fn every_way_to_run_a_query_refuses_a_wrong_field_or_value() -> Result<()> {
    let (node, board) = alone().await?;
    let tasks = board.table::<Task>("tasks");
    tasks.insert("a", task("a")).await?;
    for (field, words) in [("dnoe", "no field `dnoe`"), ("done", "invalid type")] {
        let query = tasks.query().equal(field, "true");
        refused(query.records(), words);
        refused(query.keys(), words);
        refused(query.count(), words);
        refused(query.page(None), words);
        refused(query.watch_changes().catch_up(), words);
    }
    refused(tasks.query().equal("dnoe", true).unreadable(), "no field `dnoe`");
    node.close().await
}
