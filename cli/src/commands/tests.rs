//! Tests of commands whose node closes or whose store fails.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use futures::future::BoxFuture;
use rejoin::Shelf;
use rejoin::core::SpaceId;
use rejoin::core::store::StoreError;
use rejoin::net::replica::journal::Journal;

use serde_json::Value;

use super::*;
use crate::answer::{Joiner, Said};

/// Runs a command, and returns its output and its result.
async fn said(node: &Node, words: &[&str]) -> (Vec<Value>, Result<(), Failure>) {
    let (mut all, mut joiner, mut long) = (Vec::new(), Joiner::default(), String::new());
    let mut show = |said| {
        match said {
            Said::Value(value) => all.push(value),
            Said::Part(part) => long += &joiner.text(part),
            _ => {}
        }
        true
    };
    let request = Request::parse(words.iter().map(|word| (*word).to_owned()).collect(), None);
    let request = Request::read(request.expect("a command").arguments, false).expect("its input opens");
    let outcome = run(node, &request, &mut Answer::new(&mut show)).await;
    all.extend(serde_json::from_str(&long).ok());
    (all, outcome)
}

/// Regression: if a node closed between saving a change and replying, the command was retried and counted twice.
#[tokio::test]
async fn a_saved_write_is_not_retried_after_its_node_closes() {
    let node = Node::memory_builder().offline(true).open().await.expect("opens");
    node.create("board").await.expect("created");
    let asked = said(&node, &["counter", "add", "board/n", "5"]);
    tokio::pin!(asked);
    assert!(futures::poll!(&mut asked).is_pending(), "it waits for the disk");
    node.close().await.expect("closes");
    let failure = asked.await.1.expect_err("there is no counter to read any more");
    assert!(!failure.is_locked() && failure.words.contains("the change is saved"), "{failure:?}");
}

/// A host whose journals keep nothing. A function of the record decides how each append ends.
#[derive(Clone)]
struct Host(Arc<Append>);

type Append = dyn Fn(&[u8]) -> Appended + Send + Sync;
type Appended = Result<(), StoreError>;

async fn hosted(append: impl Fn(&[u8]) -> Appended + Send + Sync + 'static) -> Node {
    let host = Arc::new(Host(Arc::new(append)));
    Node::memory_builder().offline(true).shelf(host, [1; 16], BTreeMap::new()).open().await.expect("opens")
}

impl Journal for Host {
    fn append(&self, record: Vec<u8>) -> BoxFuture<'static, Appended> {
        Box::pin(std::future::ready(self.0(&record)))
    }
}

impl Shelf for Host {
    fn journal(&self, _: &SpaceId) -> Arc<dyn Journal> {
        Arc::new(self.clone())
    }

    fn keep(&self, _: &SpaceId, _: &str, _: Option<&[u8]>) {}

    fn forget(&self, _: &SpaceId) {}
}

/// Regression: one space with a failed store hid all others from `status`, `spaces`, `peers` and `doctor`.
#[tokio::test(flavor = "multi_thread")]
async fn a_space_that_fails_hides_no_other() {
    static PANICS: AtomicBool = AtomicBool::new(false);
    let node = hosted(|_| {
        assert!(!PANICS.load(Ordering::SeqCst), "as the test wants it");
        Ok(())
    })
    .await;
    let (bad, good) =
        (node.create("bad").await.expect("created"), node.create("good").await.expect("created"));
    good.counter("n").add(1).await.expect("kept");
    PANICS.store(true, Ordering::SeqCst);
    bad.counter("n").add(1).await.expect_err("its journal broke");
    PANICS.store(false, Ordering::SeqCst);

    let mut told = Vec::new();
    for command in ["status", "spaces", "peers", "doctor"] {
        let (mut values, outcome) = said(&node, &[command]).await;
        outcome.unwrap_or_else(|failure| panic!("{command}: {failure:?}"));
        told.push(values.remove(0));
    }
    let [status, spaces, peers, doctor] = told.try_into().expect("four");
    assert_eq!((&status["spaces"][0]["name"], &status["spaces"][1]), (&json!("good"), &Value::Null));
    assert_eq!(status["unusable"][0]["id"], bad.id().to_string());
    assert!(status["unusable"][0]["error"].as_str().is_some_and(|why| why.starts_with("bad: ")), "{status}");
    assert!(spaces[0]["error"].is_string() && spaces[1]["rows"] == 1, "{spaces}");
    assert_eq!(peers, json!([]));
    let checks = doctor["checks"].as_array().expect("a list");
    let store = |name: &str| checks.iter().find(|check| check["check"] == name).expect("it was looked at");
    assert_eq!((&store("store of bad")["ok"], &store("store of good")["ok"]), (&json!(false), &json!(true)));
}

/// Regression: an import went on while a commit was failing. Later items were saved, so a log had a gap in its middle.
#[tokio::test(flavor = "multi_thread")]
async fn a_failed_commit_leaves_no_gap_in_an_imported_list_log_or_queue() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, json!(Vec::from_iter(0..8_000)).to_string()).expect("written");
    let file = file.path().to_str().expect("a name");
    for kind in ["list", "log", "queue"] {
        let large = AtomicU32::new(0);
        let node = hosted(move |record| {
            let is_second = record.len() > 10_000 && large.fetch_add(1, Ordering::SeqCst) == 1;
            if is_second { Err(StoreError::Full("for one commit".into())) } else { Ok(()) }
        })
        .await;
        node.create("board").await.expect("created");
        let failure = said(&node, &["import", "board/items", file, "--kind", kind]).await.1.expect_err(kind);
        // The advice was always to import again, which repeats the saved lines and jobs.
        let advice = if kind == "list" { "import again" } else { "import only the rows after those" };
        assert!(
            failure.words.contains(&format!("of 8000 rows 2000 are saved, {advice}")),
            "{kind}: {failure:?}"
        );
        let items = said(&node, &["export", "board/items"]).await.0.remove(0);
        let values = items.as_array().expect("items").iter().map(|item| item.get("value").unwrap_or(item));
        assert!(values.map(Value::as_u64).eq((0..2_000).map(Some)), "{kind}");
    }
}
