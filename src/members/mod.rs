//! Closed spaces: which devices may read, write and invite others.

mod names;
mod quota;
mod revoke;

use std::sync::Arc;
use std::time::Duration;

use rejoin_core::DeviceKey;
use rejoin_core::SpaceId;
use rejoin_core::engine::Written;
use rejoin_core::identity::{Ed25519, Identity as _};
use rejoin_core::members::gate::Refusal;
use rejoin_core::members::{Invitation, Member, Members, Record, Refused, Role};
use rejoin_net::host::SystemTime;
use rejoin_net::keys::{KeyError, random};
use rejoin_net::replica::{Keep, Membership, News, NotChanged, Replica};

pub(crate) use names::renamed;
pub use revoke::Adoptable;

use crate::place::{Facts, fact};
use crate::tasks::blocking;
use crate::{Error, PeerId, Result, Space, Ticket, Watch};

impl Space {
    /// Returns whether the space is closed, which means that only members have access.
    pub fn is_closed(&self) -> bool {
        self.id().is_closed()
    }

    /// Returns this device's role. Returns `None` in a closed space that has not admitted it yet, or has removed it.
    pub fn role(&self) -> Option<Role> {
        let of = |members: &Members, device: &Ed25519| members.role(&device.device());
        if self.is_closed() { self.replica().members(of).flatten() } else { Some(Role::Write) }
    }

    /// Returns whether a member has reported that this device was removed from the closed space.
    ///
    /// The device's own membership records do not show this removal.
    pub fn was_removed(&self) -> bool {
        self.replica().refused() == Some(Refusal::Removed)
    }

    /// Watches the members that this device knows. Yields again whenever the members or their connections may have
    /// changed.
    ///
    /// An open space has no members: every device with its ticket may write.
    pub fn members(&self) -> Watch<Vec<Member>> {
        let replica = self.replica().clone();
        let read = move || Ok(names::renamed(&replica, Members::members));
        Watch::new(self.replica(), |news| matches!(news, News::Peers) || names::are_in(news), read)
    }

    /// Creates a ticket that admits one device with a role. Keep the ticket secret.
    ///
    /// The device must reach an admin before `within` has passed, by that admin's clock. While admins are disconnected
    /// from each other, each of them may accept the ticket once.
    ///
    /// # Errors
    /// [`Error::NotClosed`] for an open space; [`Error::Members`] if this device may not invite.
    pub async fn invite(&self, role: Role, within: Duration) -> Result<Ticket> {
        let secret: [u8; 32] = random().map_err(KeyError::from)?;
        let until_ms = now_ms().saturating_add(u64::try_from(within.as_millis()).unwrap_or(u64::MAX));
        let key = Ed25519::from_seed(secret).device();
        self.change_members(move |members, _, identity| members.invite(key, role, until_ms, identity))
            .await?;
        Ok(self.plain_ticket()?.inviting(role, secret))
    }

    /// Makes a device a member without an invitation, or gives a member a higher role. The device then joins with a
    /// [ticket](Ticket::new) that has no secret.
    ///
    /// # Errors
    /// As for [`Space::invite`].
    pub async fn admit(&self, device: &DeviceKey, role: Role, name: &str) -> Result<()> {
        let (device, name) = (*device, name.to_owned());
        self.change_members(move |members, _, identity| members.grant(device, role, &name, identity)).await
    }

    /// Returns the former members, each with the role that it had.
    pub fn former_members(&self) -> Vec<Member> {
        names::renamed(self.replica(), Members::former)
    }

    /// Returns the device key of a peer of a closed space, once the peer has connected.
    pub fn device_at(&self, peer: &PeerId) -> Option<DeviceKey> {
        self.replica().device_at(peer)
    }

    /// Returns the invitations that can still be used.
    pub fn invitations(&self) -> Vec<Invitation> {
        self.replica().members(|members, _| members.invitations(now_ms())).unwrap_or_default()
    }

    /// Cancels an invitation. An admin that has not received this yet still accepts it.
    pub async fn cancel_invitation(&self, id: &DeviceKey) -> Result<()> {
        let id = *id;
        self.change_members(move |members, _, identity| members.cancel(&id, identity)).await
    }

    async fn change_members(
        &self,
        change: impl FnOnce(&mut Members, &Written, &Ed25519) -> Result<Vec<Record>, Refused> + Send + 'static,
    ) -> Result<()> {
        self.check_open()?;
        let replica = self.replica().clone();
        let changed = blocking(move || Ok(replica.change_members(change))).await?;
        changed.ok_or_else(|| Error::NotClosed(self.name().to_owned()))?.map_err(|why| match why {
            NotChanged::Refused(refused) => Error::Members(refused),
            NotChanged::Store(error) => Error::Store(error),
        })
    }

    /// Waits until a closed space has admitted this device, and returns its role.
    ///
    /// # Errors
    /// [`Error::NotLetIn`] after `within`, with the last reason received. The device continues to retry.
    pub async fn let_in(&self, within: Duration) -> Result<Role> {
        self.check_open()?;
        let let_in = self.replica().let_in(within).await;
        let_in.map_err(|why| self.closed_or(Error::NotLetIn { why, after: within }))
    }
}

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// Makes [`Space::was_removed`] survive a restart.
pub(crate) fn keep_removal(replica: &Replica, facts: &Arc<Facts>) -> Result<()> {
    let kept = Arc::clone(facts);
    let keep = move |is_removed| match (kept.get(fact::REMOVED)?, is_removed) {
        (None, true) => kept.set(fact::REMOVED, b"1"),
        (Some(_), false) => kept.remove(fact::REMOVED),
        _ => Ok(()),
    };
    replica.keep_removal(facts.get(fact::REMOVED)?.is_some(), Arc::new(keep));
    Ok(())
}

/// Loads the membership state of a closed space, with a callback that stores changes to it.
pub(crate) fn membership(
    id: SpaceId,
    facts: &Arc<Facts>,
    identity: Ed25519,
    name: &str,
) -> Result<Option<Membership>> {
    if !id.is_closed() {
        return Ok(None);
    }
    let known = facts.get(fact::MEMBERS)?.and_then(|bytes| Members::decode(id, &bytes, &identity).ok());
    let invitation = facts.get(fact::INVITATION)?.and_then(|secret| secret.try_into().ok());
    let kept = Arc::clone(facts);
    let keep: Keep = Arc::new(move |members: &Members| {
        kept.set(fact::MEMBERS, &members.encode())?;
        let secret = kept.get(fact::INVITATION)?.and_then(|secret| <[u8; 32]>::try_from(secret).ok());
        // Delete the secret of the invitation once it has been used.
        let is_done = secret.is_some_and(|secret| members.is_spent(&Ed25519::from_seed(secret).device()));
        if is_done { kept.remove(fact::INVITATION) } else { Ok(()) }
    });
    // If the stored records are unreadable, the first member that connects sends them again.
    let members = known.unwrap_or_else(|| Members::none(id));
    Ok(Some(Membership { members, identity, invitation, name: name.to_owned(), keep }))
}
