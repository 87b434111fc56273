//! An LRU cache of loaded documents or texts, limited in bytes.
//!
//! Loading a document takes milliseconds, and users edit one for minutes. Each cached document has its own lock. An
//! evicted document is loaded from its rows again on the next use.
//!
//! Lock order: replica, cache, document. Never lock the replica while holding a document's lock.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Default size of the cache, in estimated bytes.
pub(crate) const BYTES: usize = 64 * 1024 * 1024;

/// A view whose object is read from a copy in memory.
pub(crate) trait Loadable: Clone + Eq + Hash {
    type Loaded;

    /// A copy that has not read its rows yet.
    fn unloaded(&self) -> Self::Loaded;
}

/// A copy that several handles share.
pub(crate) type Shared<V> = Arc<Mutex<<V as Loadable>::Loaded>>;

struct Cached<V: Loadable> {
    shared: Shared<V>,
    bytes: usize,
    /// The value of the `uses` counter at the last use.
    used: u64,
}

struct Inner<V: Loadable> {
    held: HashMap<V, Cached<V>>,
    /// The documents ordered by last use, so that eviction does not scan thousands of small ones.
    order: BTreeMap<u64, V>,
    bytes: usize,
    uses: u64,
}

/// The cache of one space, for one data type.
pub(crate) struct Cache<V: Loadable> {
    limit: usize,
    inner: Mutex<Inner<V>>,
}

/// Locks a mutex and ignores poisoning. After a panic, the next refresh from the rows repairs the document.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<V: Loadable> Cache<V> {
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            limit,
            inner: Mutex::new(Inner { held: HashMap::new(), order: BTreeMap::new(), bytes: 0, uses: 0 }),
        }
    }

    /// Returns the cache slot of a view, and marks it as used. The document may not be loaded yet.
    pub(crate) fn of(&self, view: &V) -> Shared<V> {
        let mut inner = lock(&self.inner);
        inner.uses += 1;
        let used = inner.uses;
        inner.order.insert(used, view.clone());
        if let Some(held) = inner.held.get_mut(view) {
            let (shared, before) = (held.shared.clone(), std::mem::replace(&mut held.used, used));
            inner.order.remove(&before);
            return shared;
        }
        let shared = Arc::new(Mutex::new(view.unloaded()));
        inner.held.insert(view.clone(), Cached { shared: shared.clone(), bytes: 0, used });
        shared
    }

    /// Records a document's size, then evicts the least recently used documents while the cache is over its limit.
    pub(crate) fn weigh(&self, view: &V, bytes: usize) {
        let mut inner = lock(&self.inner);
        let Some(held) = inner.held.get_mut(view) else { return };
        let before = std::mem::replace(&mut held.bytes, bytes);
        inner.bytes = inner.bytes + bytes - before;
        while inner.bytes > self.limit && inner.held.len() > 1 {
            let Some((_, oldest)) = inner.order.pop_first() else { break };
            let Some(gone) = inner.held.remove(&oldest) else { break };
            inner.bytes -= gone.bytes;
        }
    }

    /// Returns the number of cached documents and their estimated bytes.
    #[cfg(all(test, feature = "document"))]
    fn held(&self) -> (usize, usize) {
        let inner = lock(&self.inner);
        assert_eq!(inner.held.len(), inner.order.len());
        (inner.held.len(), inner.bytes)
    }
}

#[cfg(all(test, feature = "document"))]
mod tests {
    use rejoin_core::crdt::DocumentView;

    use super::*;

    #[test]
    fn eviction_is_lru_and_keeps_one_oversized_document() {
        let documents = Cache::new(100);
        let view = |name: &str| DocumentView::at(name).unwrap();
        for name in ["a", "b", "c"] {
            documents.of(&view(name));
            documents.weigh(&view(name), 40);
        }
        assert_eq!(documents.held(), (2, 80));
        let b = documents.of(&view("b"));
        documents.of(&view("d"));
        documents.weigh(&view("d"), 50);
        assert_eq!(documents.held(), (2, 90));
        assert!(Arc::ptr_eq(&b, &documents.of(&view("b"))), "c was used longest ago");
        documents.weigh(&view("b"), 1000);
        assert_eq!(documents.held(), (1, 1000));
        documents.weigh(&view("b"), 10);
        documents.weigh(&view("unknown"), 10);
        assert_eq!(documents.held(), (1, 10));
    }

    /// Regression: a text that was written once counted as empty, so an import of many notes kept them all in memory.
    #[tokio::test]
    async fn a_text_counts_with_its_last_edit_and_its_objects() {
        let node = crate::Node::memory_builder().offline(true).open().await.unwrap();
        let board = node.create("board").await.unwrap();
        board.text("note").insert(0, &"word ".repeat(10_000)).await.unwrap();
        let letters = board.0.texts.held().1;
        assert!(letters > 50_000, "{letters}");
        board.text("note").embed(0, &crate::Value::Bytes(vec![7; 200_000])).await.unwrap();
        assert!(board.0.texts.held().1 > letters + 200_000, "{:?}", board.0.texts.held());
        board.text("note").unmark(0..1, "embed").await.unwrap();
        assert!(board.0.texts.held().1 < letters + 20_000, "{:?}", board.0.texts.held());
        node.close().await.unwrap();
    }

    /// Regression: documents edited in batches were never evicted.
    #[tokio::test]
    async fn documents_edited_in_batches_are_evicted_and_reloaded() {
        let node = crate::Node::memory_builder().offline(true).document_memory(1).open().await.unwrap();
        let board = node.create("board").await.unwrap();
        let (a, b) = (board.document("a"), board.document("b"));
        let edited = board.batch(|batch| {
            [&a, &b, &a].into_iter().for_each(|document| batch.splice(document, "body", 0, 0, "Hello "));
            Ok(())
        });
        edited.await.unwrap();
        assert_eq!(board.0.documents.held().0, 1);
        assert_eq!(a.text("body").unwrap().as_deref(), Some("Hello Hello "));
        assert_eq!(b.text("body").unwrap().as_deref(), Some("Hello "));
        node.close().await.unwrap();
    }
}
