//! Quarantine: detects a damaged store before it is used, moves it aside, and creates an empty one.
//!
//! A file that was not closed cleanly was either interrupted or found damaged. On opening, redb verifies all its
//! checksums, and [`checked`] recomputes the engine's own checks, so that no wrong data is served. Damage is an error,
//! unless the node [may quarantine](crate::Builder::quarantine) the file.
//!
//! The old replica id is not reused. The new store has none, and generates one at its first write.

use std::path::PathBuf;

use rejoin_core::engine::{Moment, OpenError};
use rejoin_core::identity::Ed25519;
use rejoin_core::remains::Authors;
use rejoin_core::store::StoreError;
use rejoin_core::{SpaceId, VersionVector, codec};
use rejoin_net::store::{OpenError as FileError, Remains};

use super::Node;
use crate::place::{Opened, fact};
use crate::{Error, Quarantined, Result, Space};

/// Verifies a store that was not closed cleanly. A damaged one stays marked as open, so the next opening checks it
/// again.
pub(super) fn checked(opened: Opened, id: SpaceId) -> Result<Opened> {
    if opened.was_closed {
        return Ok(opened);
    }
    // Any key will do: it only verifies signatures.
    let identity = Ed25519::from_seed([0; 32]);
    let moment = Moment::of(id, opened.storage.clone()).map_err(|error| error.to_string());
    let checked = moment.and_then(|moment| moment.check(&identity).map(|()| moment.check_derived()));
    match checked {
        Ok(derived) => Ok(Opened { derived_is_sound: derived.is_ok(), ..opened }),
        Err(wrong) => {
            opened.storage.leave_open();
            Err(Error::Damaged(wrong))
        }
    }
}

impl Node {
    /// Returns the damaged files that were quarantined. They are never deleted automatically.
    pub fn quarantined(&self) -> Vec<PathBuf> {
        self.0.directory.as_ref().map(crate::place::Directory::quarantined).unwrap_or_default()
    }

    /// Whether this error leads to quarantine. A space that was left is excluded: it would start to sync again.
    pub(super) fn quarantines(&self, id: SpaceId, error: &Error) -> bool {
        let wanted = self.0.settings.quarantine.unwrap_or(!self.0.settings.offline);
        wanted && is_damage(error) && !self.was_left(id)
    }

    fn was_left(&self, id: SpaceId) -> bool {
        self.0.directory.as_ref().is_some_and(|directory| directory.recover_fact(&id, fact::LEFT).is_some())
    }

    /// Returns whether a space exists here and is unusable because its file is damaged.
    pub fn is_damaged(&self, space: &SpaceId) -> bool {
        self.unusable().iter().any(|(id, why)| id == space && is_damage(why))
    }

    /// Quarantines the file of a space, and replaces it with an empty store that has the recoverable metadata.
    pub(super) fn restart_empty(&self, id: SpaceId, error: &Error) -> Result<Space> {
        let directory = self.0.directory.as_ref().expect("a file was damaged");
        let path = directory.file(&id);
        let remains = Remains::open(&path).ok();
        let host = |name: &str| directory.recover_fact(&id, name);
        let unsynced = remains.as_ref().and_then(|remains| unsynced(remains, id, host(fact::ELSEWHERE)));
        let kept = [fact::NAME, fact::GENESIS, fact::PEERS, fact::MEMBERS, fact::INVITATION, fact::SALVAGED];
        let fresh = directory.prepare(&id, kept.into_iter().filter_map(|name| Some((name, host(name)?))))?;
        drop(remains);
        let file = directory.set_aside(&id)?;
        fresh.put_in_place()?;
        let why = error.to_string();
        self.open_space(id, &[], Some(Quarantined { file, why, unsynced }))
    }
}

/// A newer format, missing access and a file in use are not damage.
const fn is_damage(error: &Error) -> bool {
    matches!(
        error,
        Error::Damaged(_)
            | Error::File(FileError::Damaged { .. } | FileError::NotAStore { .. })
            | Error::Store(StoreError::Damaged(_))
            | Error::Open { error: OpenError::Store(StoreError::Damaged(_)), .. }
    )
}

/// Counts the local changes that no other device was known to have, if the damaged store still shows that.
fn unsynced(remains: &Remains, id: SpaceId, elsewhere: Option<Vec<u8>>) -> Option<u64> {
    let authors = Authors::of(remains, &id, &Ed25519::from_seed([0; 32]));
    let own = authors.own?;
    let (_, seq) = authors.known.get(&own)?;
    let elsewhere: VersionVector = elsewhere.and_then(|bytes| codec::decode(&bytes).ok()).unwrap_or_default();
    Some(seq.saturating_sub(elsewhere.seq(&own)))
}
