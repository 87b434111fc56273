//! Erases deleted and overwritten values from the file of a space.

use rejoin_net::store::rewrite;

use super::Node;
use crate::tasks::blocking;
use crate::{Error, Result, Space};

impl Node {
    /// Erases deleted and overwritten values from this device's file of a space.
    ///
    /// It empties the log of recent changes, the undo history and the change feed, then copies the file without its free
    /// pages. Documents keep their history, and [lost writes](Space::lost) stay until they are forgotten. Older handles of
    /// the space return errors from here on; the new one is returned.
    pub async fn purge(&self, space: &Space) -> Result<Space> {
        self.check_open()?;
        let path = self.file(&space.id()).ok_or(Error::InMemory)?;
        self.in_turn(space, async move |node, space| {
            space.replica().forget_history().await??;
            node.reopen_after(&space, blocking(move || Ok(rewrite(&path)?))).await
        })
        .await
    }
}
