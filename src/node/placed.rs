//! What a fleet of hubs needs of a node: to drop a copy safely, and to redirect a space to other peers.

use std::time::Duration;

use rejoin_core::VersionVector;
use rejoin_net::replica::Fence;

use super::Node;
use crate::place::fact;
use crate::tasks::blocking;
use crate::{Error, Multiaddr, Result, Space};

impl Space {
    /// Returns a fence that limits the peers of this space until it is dropped.
    pub fn fence(&self) -> Fence {
        self.replica().fence()
    }
}

impl Node {
    /// Closes a space, and asks `may_drop` with its last version. Then moves its file to the folder `dropped`, or opens the
    /// space again and returns the refusal. Older handles return errors in both cases.
    pub async fn drop_copy<E: Send + 'static>(
        &self,
        space: &Space,
        may_drop: impl FnOnce(&VersionVector) -> std::result::Result<(), E> + Send + 'static,
    ) -> Result<std::result::Result<(), E>> {
        if self.0.directory.is_none() {
            return Err(Error::InMemory);
        }
        self.in_turn(space, async move |node, space| {
            let closed = space.close().await;
            blocking(move || {
                let (id, _opening) = (space.id(), node.opening());
                node.check_open()?;
                let outcome = closed.and_then(|()| {
                    let verdict = may_drop(&space.replica().last_version().ok_or_else(Error::node_closed)?);
                    let directory = node.0.directory.as_ref().filter(|_| verdict.is_ok());
                    directory.map_or(Ok(()), |directory| directory.move_to_dropped(&id)).map(|()| verdict)
                });
                if matches!(outcome, Ok(Ok(()))) {
                    node.0.stores.catalog().remove(&id);
                    node.spaces_lock().remove(&id);
                } else {
                    node.open_again(&space);
                }
                outcome
            })
            .await
        })
        .await
    }

    /// Deletes the files that were [dropped](Node::drop_copy) at least `age` ago.
    pub fn delete_dropped(&self, age: Duration) -> Result<()> {
        self.0.directory.as_ref().map_or(Ok(()), |directory| directory.delete_dropped(age))
    }

    /// Replaces the [known peers](Space::known_peers) of a space, and stays connected to them.
    pub async fn set_known_peers(&self, space: &Space, addresses: Vec<Multiaddr>) -> Result<()> {
        let mut former = space.known_peers()?;
        former.retain(|address| !addresses.contains(address));
        let lines = addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n");
        space.write_facts(move |facts| facts.set(fact::PEERS, lines.as_bytes())).await?;
        self.release(former);
        self.keep(space)
    }
}
