//! Counters.

use rejoin_core::crdt::PnCounterView;

use super::At;
use crate::{Commit, Result, Watch};

/// Maximum number of keyed additions that one transaction of a reset removes.
const RESET: usize = 2048;

/// A counter that every device can increase and decrease. Its value is the sum of all additions that were not reset.
#[derive(Clone, Debug)]
pub struct Counter(pub(crate) At<PnCounterView>);

impl Counter {
    /// Adds `n`, which may be negative.
    pub fn add(&self, n: i64) -> Commit<()> {
        self.0.write(|view, tx| view.add(tx, n))
    }

    /// Resets the counter by subtracting the additions that this device has seen. Concurrent additions stay.
    ///
    /// This is one transaction, or several if the counter has thousands of additions with [keys](crate::Batch::once).
    pub fn reset(&self) -> Commit<()> {
        let mut cursor = Vec::new();
        while self.0.write(|view, tx| view.reset_surplus_from(tx, &mut cursor, RESET)).value() == Some(&true)
        {
        }
        self.0.write(|view, tx| view.reset(tx))
    }

    /// Returns the value.
    pub fn get(&self) -> Result<i64> {
        self.0.read(|view, rows| view.value(rows))
    }

    /// Watches the value. Yields it at once, and again whenever it may have changed.
    pub fn watch(&self) -> Watch<i64> {
        self.0.watch(|at| at.read(|view, rows| view.value(rows)))
    }
}

#[cfg(test)]
mod tests {
    use crate::Node;

    /// Regression: the reset exceeded the transaction limit, so the keyed additions of a lost device could never be
    /// removed.
    #[tokio::test]
    async fn a_reset_removes_more_keys_than_fit_in_one_transaction() {
        let space = Node::memory().await.expect("opened").create("shop").await.expect("created");
        let sold = space.counter("sold");
        for key in ["monday", "tuesday"] {
            let counted = space.batch(|batch| {
                assert!(batch.once(key)?);
                (0..2500).for_each(|_| batch.add(&sold, 1));
                Ok(())
            });
            counted.await.expect("on disk");
        }
        sold.add(1).await.expect("on disk");
        assert_eq!(sold.get().expect("read"), 5001);
        sold.reset().await.expect("on disk");
        assert_eq!(sold.get().expect("read"), 0);
    }
}
