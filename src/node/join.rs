//! Joins a space with a ticket.

use super::Node;
use crate::place::fact;
use crate::{Error, Result, Space, Ticket};

impl Node {
    /// Joins a space, under the name in the ticket.
    ///
    /// This works offline, and returns before the data has arrived. [`Space::joined`] waits for the data. A space that
    /// is already on this device keeps its data.
    pub async fn join(&self, ticket: &Ticket) -> Result<Space> {
        loop {
            match self.join_as(ticket, &self.free_name(&ticket.space(), ticket.name(), &|_| false)).await {
                // A concurrent call took the name first.
                Err(Error::NameTaken(_)) => {}
                joined => return joined,
            }
        }
    }

    /// Joins a space under another name.
    pub async fn join_as(&self, ticket: &Ticket, name: &str) -> Result<Space> {
        let space = match self.here(&ticket.space()) {
            Some(space) => space,
            None => {
                let invitation = ticket.secret().map(|secret| (fact::INVITATION, secret.as_slice()));
                self.begin_space(
                    ticket.space(),
                    name,
                    &[invitation.as_slice(), &[(fact::JOINING, b"1")]].concat(),
                )?
            }
        };
        #[cfg(target_family = "wasm")]
        return self.take_ticket(space, ticket).await;
        #[cfg(not(target_family = "wasm"))]
        {
            let ticket = ticket.clone();
            self.in_turn(&space, async move |node, mut space| {
                if space.is_left()? {
                    space.write_facts(|facts| facts.remove(fact::LEFT)).await?;
                    space = node.reopen(&space).await?;
                }
                node.take_ticket(space, &ticket).await
            })
            .await
        }
    }

    /// Stores the invitation and the addresses of a ticket, and dials them.
    async fn take_ticket(&self, space: Space, ticket: &Ticket) -> Result<Space> {
        // A removed or rejected device retries with this invitation. It may not know of its removal, so always store
        // it.
        if let Some(secret) = ticket.secret().copied() {
            space.write_facts(move |facts| facts.set(fact::INVITATION, &secret)).await?;
            space.replica().invited(secret);
        }
        // The newest addresses come first, because this device's own tickets have room for only a few.
        let (newest, known) = (ticket.addresses(), space.known_peers()?);
        let peers = newest.iter().chain(known.iter().filter(|address| !newest.contains(address)));
        let lines = peers.map(ToString::to_string).collect::<Vec<_>>().join("\n");
        space.write_facts(move |facts| facts.set(fact::PEERS, lines.as_bytes())).await?;
        self.keep(&space)?;
        Ok(space)
    }
}
