//! Tests of commands whose node closes or whose store fails.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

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
    let outcome = run(node, &request.expect("a command"), &mut Answer::new(&mut show)).await;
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

/// A host whose journals panic on demand, which makes their spaces fail.
#[derive(Clone, Default)]
struct Host(Arc<AtomicBool>);

impl Journal for Host {
    fn append(&self, _: Vec<u8>) -> BoxFuture<'static, Result<(), StoreError>> {
        assert!(!self.0.load(Ordering::SeqCst), "as the test wants it");
        Box::pin(async { Ok(()) })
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
    let host = Host::default();
    let builder =
        Node::memory_builder().offline(true).shelf(Arc::new(host.clone()), [1; 16], BTreeMap::new());
    let node = builder.open().await.expect("opens");
    let (bad, good) =
        (node.create("bad").await.expect("created"), node.create("good").await.expect("created"));
    good.counter("n").add(1).await.expect("kept");
    host.0.store(true, Ordering::SeqCst);
    bad.counter("n").add(1).await.expect_err("its journal broke");
    host.0.store(false, Ordering::SeqCst);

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
