//! Indexed queries: remote writes, restarts, paging and live results.

use std::assert_matches;
use std::time::Duration;

use rejoin::core::crdt::LwwMapView;
use rejoin::core::row::{Payload, WriteRows};
use rejoin::core::value::encode_element;
use rejoin::{Error, Grant, Node, Value};
use serde::{Deserialize, Serialize};

use crate::{PATIENCE, alone, equal, folder, node, refused};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Task {
    owner: String,
    due: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    place: Option<Place>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Place {
    city: String,
}

fn task(owner: &str, due: i64) -> Task {
    Task { owner: owner.into(), due, place: None }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_includes_remote_writes_and_survives_a_restart() {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await.expect("created");
    let copy = bo.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    let (tasks, same) = (board.map::<String, Task>("tasks"), copy.map::<String, Task>("tasks"));
    for n in 0..30 {
        let who = if n % 3 == 0 { "ada" } else { "bo" };
        tasks.put(format!("t{n:02}"), task(who, 100 - n)).detach().expect("written");
    }
    let index = tasks.index(&["owner", "due"]).await.expect("built");
    let elsewhere = Task { place: Some(Place { city: "Bern".into() }), ..task("zoe", 0) };
    same.put("t99".into(), elsewhere.clone()).confirmed(1, PATIENCE).await.expect("ada has it");
    equal(&board, &copy).await;

    let keys = |query: rejoin::Query<String, Task>| query.keys().expect("found");
    assert_eq!(keys(index.query().equal("ada").limit(2)), ["t27", "t24"]);
    assert_eq!(keys(index.query().equal("ada").backwards().limit(2)), ["t00", "t03"]);
    assert_eq!(keys(index.query().equal("bo").from(97).below(99)), ["t02"]);
    assert_eq!(keys(index.query().equal("bo").above(98).to(99)), ["t01"]);
    assert_eq!(keys(index.query().starting("z")), ["t99"]);
    assert_eq!(keys(index.query().limit(0)), [""; 0]);
    let by_city = tasks.index(&["place/city"]).await.expect("built");
    assert_eq!(by_city.query().equal("Bern").entries().expect("found"), [("t99".to_owned(), elsewhere)]);
    assert_eq!(keys(by_city.query().equal(())).len(), 30, "those that have none");

    // Paging in either direction returns each entry once.
    for back in [false, true] {
        let (mut all, mut last): (Vec<String>, Option<(String, Task)>) = (Vec::new(), None);
        loop {
            let mut query = index.query().limit(7);
            query = if back { query.backwards() } else { query };
            query = match &last {
                Some((key, value)) => query.after(key, value),
                None => query,
            };
            let page = query.entries().expect("found");
            let Some(end) = page.last() else { break };
            last = Some(end.clone());
            all.extend(page.into_iter().map(|(key, _)| key));
        }
        let mut whole = index.query();
        whole = if back { whole.backwards() } else { whole };
        assert_eq!((all.len(), &all), (31, &keys(whole)));
    }

    // A query on a snapshot ignores later writes.
    let snapshot = board.snapshot().expect("taken");
    let first = index.query().limit(1);
    let before = snapshot.query(&first).expect("found");
    tasks.remove(&before[0].0).await.expect("on disk");
    assert_eq!(snapshot.query(&first).expect("found"), before);
    assert_ne!(first.entries().expect("found"), before);

    ada.close().await.expect("closed");
    let ada = node(&home).await;
    let board = ada.space_named("board").expect("it is here");
    let tasks = board.map::<String, Task>("tasks");
    board.verify().await.expect("sound");
    let index = tasks.index(&["owner", "due"]).await.expect("there");
    assert_eq!(keys(index.query().equal("ada").limit(1)), ["t24"]);
    let other = index.clone();
    index.drop().await.expect("dropped");
    assert_matches!(other.query().keys(), Err(Error::NoIndex));
    board.verify().await.expect("sound");
    ada.close().await.expect("closed");
    bo.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_query_reports_remote_writes() {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await.expect("created");
    let copy = bo.join(&board.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    let index = board.map::<String, Task>("tasks").index(&["due"]).await.expect("built");
    let mut live = index.query().from(10).limit(2).watch();
    assert_eq!(live.next().await.expect("open"), []);
    let tasks = copy.map::<String, Task>("tasks");
    for (key, due) in [("a", 12), ("b", 5), ("c", 11), ("d", 13)] {
        tasks.put(key.into(), task("bo", due)).await.expect("on disk");
    }
    let wait = async {
        loop {
            let found = live.next().await.expect("open");
            if found.iter().map(|(key, _)| key.as_str()).eq(["c", "a"]) {
                break;
            }
        }
    };
    tokio::time::timeout(PATIENCE + Duration::from_secs(1), wait).await.expect("the change is reported");
    ada.close().await.expect("closed");
    assert!(live.next().await.is_none());
    bo.close().await.expect("closed");
}

/// Regression: paging skipped or repeated entries that were written before their type had the field.
#[tokio::test]
async fn paging_works_on_a_field_with_a_default() {
    #[derive(Serialize, Deserialize)]
    struct Owned {
        due: i64,
        #[serde(default)]
        owner: String,
    }
    #[derive(Serialize, Deserialize)]
    struct Before {
        due: i64,
    }
    let node = rejoin::Node::memory().await.expect("opened");
    let board = node.create("board").await.expect("created");
    let before = board.map::<String, Before>("tasks");
    for n in 0..5 {
        before.put(format!("t{n}"), Before { due: n }).await.expect("written");
    }
    let index = board.map::<String, Owned>("tasks").index(&["owner"]).await.expect("built");
    let (mut keys, mut last) = (Vec::new(), None);
    loop {
        let query = index.query().limit(2);
        let query = match &last {
            Some((key, value)) => query.after(key, value),
            None => query,
        };
        let page = query.entries().expect("found");
        keys.extend(page.iter().map(|(key, _)| key.clone()));
        let Some(end) = page.into_iter().last() else { break };
        last = Some(end);
    }
    assert_eq!(keys, ["t0", "t1", "t2", "t3", "t4"]);
}

/// Regression: one row with an invalid key or value failed every query that reached it.
#[tokio::test(flavor = "multi_thread")]
async fn queries_skip_malformed_rows() {
    let board = Node::memory().await.expect("opens").create("board").await.expect("created");
    let tasks = board.map::<String, Task>("tasks");
    tasks.put("t1".into(), task("ada", 1)).await.expect("kept");
    let index = tasks.index(&["owner"]).await.expect("built");
    let view = LwwMapView::at("tasks").expect("a path");
    let (key, value) =
        (encode_element(&Value::from("t2")).expect("short"), Value::from("x").encode().expect("short"));
    let written = board.batch(|batch| {
        for (element, value) in [(&key[..], &[0xff; 3][..]), (&[0xff; 3], &value)] {
            let payload = Payload::new(value).expect("short");
            batch.rows().put(view.object().row(element).expect("short"), payload)?;
        }
        Ok(())
    });
    written.await.expect("kept");
    let all = [("t1".to_owned(), task("ada", 1))];
    assert_eq!(tasks.entries().expect("read"), all);
    assert_eq!(index.query().entries().expect("found"), all);
    assert_eq!(index.query().keys().expect("found"), ["t1"]);
}

/// Regression: texts with the same first 256 bytes compared as equal.
#[tokio::test]
async fn long_texts_with_a_common_prefix_are_distinct() {
    let board = Node::memory().await.expect("opens").create("board").await.expect("created");
    let links = board.map::<String, String>("links");
    let long = |end: &str| format!("{}{end}", "x".repeat(300));
    for end in ["a", "b", "c"] {
        links.put(end.into(), long(end)).await.expect("kept");
    }
    let index = links.index(&[""]).await.expect("built");
    let keys = |query: rejoin::Query<String, String>| query.keys().expect("found");
    assert_eq!(keys(index.query().equal(long("b"))), ["b"]);
    assert_eq!(keys(index.query().above(long("b"))), ["c"]);
    assert_eq!(keys(index.query().from(long("b"))), ["b", "c"]);
    assert_eq!(keys(index.query().below(long("b"))), ["a"]);
    assert_eq!(keys(index.query().starting(&long("c"))), ["c"]);
    assert_eq!(keys(index.query()).len(), 3);
}

/// Regression: each of these queries returned nothing, without an error.
#[tokio::test]
async fn a_query_that_cannot_match_returns_an_error() -> rejoin::Result<()> {
    let (_node, board) = alone().await?;
    let tasks = board.map::<String, Task>("tasks");
    refused(tasks.index(&["onwer"]).await, "`tasks` have no field `onwer`; choose from due, owner, place");
    tasks.put("t1".into(), task("ada", 1)).await?;
    refused(tasks.index(&["due", "place/town"]).await, "city");
    refused(tasks.index(&["place.city"]).await, "join nested names with `/`");
    let index = tasks.index(&["due"]).await?;
    refused(index.query().equal(1).equal(2).entries(), "conditions on 2 fields");
    refused(index.query().equal(1).to(2).keys(), "conditions on 2 fields");
    refused(index.query().equal("1").keys(), "`due` has an invalid type");
    refused(index.query().starting("1").keys(), "`due` has an invalid type");
    assert!(index.query().from(1.5).keys()?.is_empty() && index.query().equal(()).keys()?.is_empty());
    // A field that no entry has yet, and one that only another type declares.
    assert!(tasks.index(&["place/city"]).await?.query().equal("Bern").keys()?.is_empty());
    assert_eq!(board.map::<String, Place>("tasks").index(&["owner"]).await?.query().keys()?, ["t1"]);
    Ok(())
}
