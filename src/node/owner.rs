//! Separates the app's handles of a node from those of its background tasks.
//!
//! A task may still run when the app drops its last handle. The node counts as dropped from that moment. So the next
//! `open` of its directory waits for the task, instead of failing on the lock.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use super::{Inner, Node};

/// Shared by the app's handles.
pub(super) struct Owner(Arc<Inner>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.closed.store(true, Ordering::SeqCst);
        if let Some(directory) = &self.0.directory {
            directory.announce_release();
        }
    }
}

impl Node {
    pub(super) fn owned(inner: Arc<Inner>) -> Self {
        Self(Arc::clone(&inner), Some(Arc::new(Owner(inner))))
    }

    /// Returns a handle for work that goes on if its caller is cancelled.
    pub(super) fn for_task(&self) -> Self {
        let mut node = self.clone();
        node.1.take();
        node
    }

    /// Returns a handle for a background task, unless the node is closed or dropped.
    pub(super) fn borrowed(inner: &Weak<Inner>) -> Option<Self> {
        Some(Self(inner.upgrade()?, None)).filter(|node| node.check_open().is_ok())
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::{Error, Result};

    /// Regression: a hub that was dropped during a check of its spaces could not be opened again at once.
    #[tokio::test]
    async fn the_next_node_waits_for_a_task_of_a_dropped_one() -> Result<()> {
        let home = tempfile::tempdir().expect("a folder");
        let open = || Node::builder(home.path()).offline(true).open();
        let node = open().await?;
        let weak = Arc::downgrade(&node.0);
        let (copy, tasks) = (node.clone(), [Node::borrowed(&weak).expect("it runs"), node.for_task()]);
        drop(node);
        assert_matches!(open().await.err(), Some(Error::Lock(_)), "the app still has a handle");
        drop(copy);
        assert!(Node::borrowed(&weak).is_none(), "no new work begins");
        // This runs only once `open` waits.
        tokio::spawn(async move { drop(tasks) });
        open().await?.close().await
    }
}
