//! Remembers where the long lists of a space end, so that a push does not read the whole list.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rejoin_core::Value;
use rejoin_core::crdt::{ItemId, ListEnd, ListView, OnceKey};
use rejoin_core::engine::{Transaction, WriteError};
use rejoin_core::row::Object;
use rejoin_net::replica::Storage;

/// A shorter list is read whole. Its space then needs no log of changed rows.
const LONG: usize = 64;
/// The most lists that are remembered.
const LISTS: usize = if cfg!(test) { 4 } else { 1024 };

#[derive(Default)]
pub(crate) struct ListEnds(Mutex<BTreeMap<Object, ListEnd>>);

impl ListEnds {
    fn all(&self) -> MutexGuard<'_, BTreeMap<Object, ListEnd>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Pushes an item. `end` is from this transaction's previous push to the list, if nothing else has written the list since.
    pub(crate) fn push(
        &self,
        view: &ListView,
        tx: &mut Transaction<'_, Storage>,
        end: &mut Option<ListEnd>,
        key: Option<&OnceKey>,
        value: &Value,
    ) -> Result<ItemId, WriteError> {
        let end = match end {
            Some(end) => end,
            None => {
                let mut found = self.all().remove(view.object()).unwrap_or_default();
                view.find_end(tx, &mut found)?;
                end.insert(found)
            }
        };
        let id = view.push_at(tx, end, key, value)?;
        if end.items() >= LONG {
            tx.track_rows();
            let mut all = self.all();
            if all.insert(view.object().clone(), end.clone()).is_none() && all.len() > LISTS {
                all.retain(|object, _| object == view.object());
            }
        }
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Node, Result};

    /// Regression: each push decoded and sorted all items, so the time to fill a list grew with the square of its length.
    #[tokio::test]
    async fn a_push_to_a_long_list_does_not_read_it() -> Result<()> {
        let node = Node::memory_builder().offline(true).open().await?;
        let board = node.create("board").await?;
        let (list, view) = (board.list::<usize>("steps"), ListView::at("steps")?);
        for number in 0..LONG + 1 {
            list.push(number).await?;
        }
        // Only a read of the whole list would count this item.
        list.insert(LONG + 1, 1000).await?;
        board.list("steps").push(1001).await?;
        let pushed = board.batch(|batch| {
            batch.push(&list, 1002);
            view.push(batch.rows(), 1003)?;
            batch.push(&list, 1004);
            batch.push(&list, 1005);
            Ok(())
        });
        pushed.await?;
        assert_eq!(board.0.list_ends.all()[view.object()].items(), LONG + 5);
        assert_eq!(list.values()?[LONG + 1..], [1000, 1001, 1002, 1003, 1004, 1005]);
        node.close().await
    }

    #[tokio::test]
    async fn few_lists_are_remembered_and_a_forgotten_one_still_grows_at_its_end() -> Result<()> {
        let node = Node::memory_builder().offline(true).open().await?;
        let board = node.create("board").await?;
        let lists: Vec<_> = (0..=LISTS).map(|number| board.list::<usize>(&format!("list{number}"))).collect();
        for number in 0..LONG + 2 {
            lists.iter().try_for_each(|list| list.push(number).detach().map(drop))?;
            assert!(board.0.list_ends.all().len() <= LISTS);
        }
        for list in lists {
            assert_eq!(list.values()?, Vec::from_iter(0..LONG + 2));
        }
        node.close().await
    }
}
