//! Read-modify-write in one batch.

use std::assert_matches;

use rejoin::{Error, Node};

/// Regression: there was no typed read in a batch, so a write between a read and its update was lost.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_read_and_written_in_one_batch_loses_nothing() {
    let node = Node::memory_builder().offline(true).open().await.expect("opens");
    let shop = node.create("shop").await.expect("created");
    let (stock, last) = (shop.map::<String, u32>("stock"), shop.register::<u32>("last"));
    let add_one = || {
        let added = shop.batch(|batch| {
            let tea = batch.get(&stock, "tea")?.unwrap_or(0) + 1;
            batch.put(&stock, "tea".into(), tea);
            assert_eq!(batch.get(&stock, "tea")?, Some(tea), "it sees what it has written");
            assert_eq!(batch.value(&last)?, (tea > 1).then(|| tea - 1));
            batch.set(&last, tea);
            Ok(())
        });
        added.detach().expect("written");
    };
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..50).for_each(|_| add_one()));
        }
    });
    assert_eq!((stock.get("tea").expect("read"), last.get().expect("read")), (Some(200), Some(200)));

    let other = node.create("other").await.expect("created");
    let failed = other.batch(|batch| batch.get(&stock, "tea"));
    assert_matches!(failed.await, Err(Error::OtherSpace));
    node.close().await.expect("closed");
}
