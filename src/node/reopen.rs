//! Closes an open space to change its file or its settings, and opens it again.
//!
//! Such calls take turns for each space. Otherwise one could open the file that another is about to replace or delete.

use super::Node;
use crate::tasks::unbroken;
use crate::{Result, Space};

impl Node {
    /// Runs `work` to its end while no other call closes this space. It gets the newest handle, since an earlier call may
    /// have replaced the given one.
    pub(super) async fn in_turn<T: Send + 'static, F: Future<Output = Result<T>> + Send>(
        &self,
        space: &Space,
        work: impl FnOnce(Self, Space) -> F + Send + 'static,
    ) -> Result<T> {
        let (node, space) = (self.for_task(), space.clone());
        unbroken(async move {
            #[cfg(not(target_family = "wasm"))]
            let _turn = node.take_turn(&space).await;
            let newest = node.space_by_id(&space.id())?;
            work(node, newest).await
        })
        .await
    }

    #[cfg(not(target_family = "wasm"))]
    pub(super) async fn take_turn(&self, space: &Space) -> impl Send + use<> {
        self.0.closers.take_turn(space.id().0.to_vec()).await
    }

    /// Reopens a space after its facts have changed.
    pub(super) async fn reopen(&self, space: &Space) -> Result<Space> {
        self.reopen_after(space, async { Ok(()) }).await
    }

    /// Closes a space, runs `work` on the closed file, and reopens the space. Call it [in turn](Self::in_turn).
    pub(super) async fn reopen_after(
        &self,
        space: &Space,
        work: impl Future<Output = Result<()>>,
    ) -> Result<Space> {
        let closed = match space.close().await {
            Ok(()) => work.await,
            failed => failed,
        };
        let _opening = self.opening();
        self.check_open()?;
        self.open_again(space);
        let space = self.space_by_id(&space.id())?;
        self.keep(&space)?;
        closed.map(|()| space)
    }

    /// Opens a space that was closed, or marks it as unusable.
    pub(super) fn open_again(&self, space: &Space) {
        if let Err(cause) = self.open_space(space.id(), &[], None) {
            self.mark_unusable(space.id(), Some(space.name().into()), cause);
        }
    }
}
