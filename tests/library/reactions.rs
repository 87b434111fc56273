//! The rows that reactions store for their own bookkeeping.

use std::assert_matches;
use std::time::SystemTime;

use rejoin::core::row::Kind;
use rejoin::testing::network;
use rejoin::{Batch, Changed, Error, Result, Scope, Space};
use tokio::task::JoinHandle;

use crate::{PATIENCE, alone};

/// Counts each order, and lists it.
fn count(shop: &Space) -> JoinHandle<Result<()>> {
    let shop = shop.clone();
    tokio::spawn(async move {
        let (sold, seen) = (shop.counter("sold"), shop.list::<String>("seen"));
        let orders = Scope::Object(Kind::LWW_MAP, "orders".into());
        let ordered = |change: &Changed| change.read_key().expect("text");
        let act = |change: &Changed, batch: &mut Batch<'_, '_>| {
            batch.add(&sold, 1);
            batch.push(&seen, change.read_key()?.expect("a key"));
            Ok(())
        };
        shop.react("count", orders, ordered, act).await
    })
}

async fn order(shop: &Space, name: &str, seen: usize) {
    shop.map("orders").put(name.to_owned(), 1).await.expect("written");
    let mut list = shop.list::<String>("seen").watch();
    let all = async { while list.next().await.expect("open").len() < seen {} };
    tokio::time::timeout(PATIENCE, all).await.expect("it follows");
}

/// Regression: a device that first ran a reaction after `forget_once` repeated all its effects.
#[tokio::test(flavor = "multi_thread")]
async fn a_reaction_does_not_repeat_after_forget_once() {
    let net = network(2).await.expect("a network");
    let shops = net.create("shop").await.expect("created");
    let first = count(&shops[0]);
    order(&shops[0], "o1", 1).await;
    let forgotten = shops[0].forget_once(SystemTime::now() + PATIENCE).await.expect("on disk");
    assert_eq!(forgotten, 1, "only the counter's row is removed");
    net.settle(&shops).await.expect("equal");
    net.cut(0, 1);
    let second = count(&shops[1]);
    order(&shops[1], "o2", 2).await;
    assert_eq!(shops[1].counter("sold").get().expect("read"), 2);
    net.close().await.expect("closed");
    for reaction in [first, second] {
        reaction.await.expect("no panic").expect("with its node");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_reaction_ends_with_its_error_and_the_next_run_repeats_it() -> Result<()> {
    let (node, shop) = alone().await?;
    shop.map("orders").put("o1".to_owned(), 1).await?;
    let ordered = |change: &Changed| change.read_key().expect("text");
    let orders = Scope::Object(Kind::LWW_MAP, "orders".into());
    let failed = shop.react("count", orders, ordered, |_, _| Err(Error::Offline));
    assert_matches!(tokio::time::timeout(PATIENCE, failed).await, Ok(Err(Error::Offline)));
    let again = count(&shop);
    order(&shop, "o2", 2).await;
    node.close().await?;
    again.await.expect("no panic")
}
