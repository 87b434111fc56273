//! Leaves a space, ends its membership, or deletes it from this device.

use rejoin_core::SpaceId;

use super::Node;
use crate::place::fact;
use crate::{Error, Multiaddr, Result, Space, Ticket};

impl Node {
    /// Stops syncing a space, and returns a new handle to it. Older handles return errors from then on.
    ///
    /// The local data stays readable and writable, and other devices keep their copies. To sync again, join with a
    /// ticket.
    pub async fn leave(&self, space: &Space) -> Result<Space> {
        self.check_open()?;
        if self.0.directory.is_none() {
            return Err(Error::InMemory);
        }
        self.in_turn(space, async |node, space| {
            if space.is_left()? {
                return Ok(space);
            }
            space.write_facts(|facts| facts.set(fact::LEFT, b"1")).await?;
            let left = node.reopen(&space).await?;
            #[cfg(not(target_family = "wasm"))]
            node.release(left.known_peers()?);
            Ok(left)
        })
        .await
    }

    /// Ends this device's membership of a closed space, through the member at an address: sends the last changes, then
    /// the removal. Members that this device let in are removed with it. Call it again if it fails.
    ///
    /// A space that was [left](Node::leave) is opened again for this, so use the returned handle.
    pub async fn resign(&self, space: &Space, address: &Multiaddr) -> Result<Space> {
        self.check_open()?;
        if !space.is_closed() {
            return Err(Error::NotClosed(space.name().to_owned()));
        }
        let space = self.join(&Ticket::new(space.id(), space.name(), [])).await?;
        if space.role().is_some() && !space.was_removed() {
            let synced = self.sync(&space, address).await;
            // An admin may have removed this device already.
            if space.was_removed() {
                return Ok(space);
            }
            synced?;
            space.remove_member(&self.device()).await?;
        }
        // A member that has the removal refuses this device. That refusal is the receipt; the first stream may end without it.
        let mut outcome = Ok(());
        for _ in 0..3 {
            outcome = self.sync(&space, address).await.map(drop);
            if space.was_removed() {
                return Ok(space);
            }
        }
        outcome.map(|()| space)
    }

    /// Deletes a space from this device. Other devices keep their copies and are not notified. You can join again with
    /// a ticket.
    ///
    /// # Errors
    /// [`Error::OnlyHere`] if this device has changes that no other device is known to have, unless `even_so` is set.
    /// Nothing is deleted then.
    pub async fn forget(&self, space: &Space, even_so: bool) -> Result<()> {
        self.in_turn(space, async move |node, space| {
            let changes = space.status()?.unsynced;
            if changes > 0 && !even_so {
                return Err(Error::OnlyHere { name: space.name().to_owned(), changes });
            }
            let id = space.id();
            #[cfg(not(target_family = "wasm"))]
            let addresses = space.known_peers().unwrap_or_default();
            // Ignore a failed save: the data is deleted anyway.
            let _ = space.close().await;
            let _opening = node.opening();
            #[cfg(not(target_family = "wasm"))]
            node.0.stores.catalog().remove(&id);
            node.spaces_lock().remove(&id);
            #[cfg(not(target_family = "wasm"))]
            node.release(addresses);
            if let Some(shelf) = &node.0.settings.shelf {
                shelf.forget(&id);
            }
            #[cfg(not(target_family = "wasm"))]
            if let Some(directory) = &node.0.directory {
                directory.remove(&id)?;
            }
            Ok(())
        })
        .await
    }

    /// Deletes an [unusable](Self::unusable) space from the [host's storage](crate::Builder::shelf), so that it can be joined again.
    /// Changes that only this device had are lost. Returns whether there was such a space.
    pub fn forget_unusable(&self, id: &SpaceId) -> Result<bool> {
        let _opening = self.opening();
        self.check_open()?;
        let (Some(shelf), Some(Err(_))) = (&self.0.settings.shelf, self.find(id)) else { return Ok(false) };
        self.spaces_lock().remove(id);
        shelf.forget(id);
        Ok(true)
    }
}
