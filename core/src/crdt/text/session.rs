//! An editing session: the source of new ids and row keys.
//!
//! A session lives only in memory. So a store that is copied or restored never reuses an id, whether the engine notices the copy or not.

use alloc::vec::Vec;
use core::ops::Range;

use super::piece::{Id, narrow, wide};
use super::place::{FAR, Gap, Place};
use crate::id::{ReplicaId, cut, domain, hash};
use crate::planted::TextRule;
use crate::row::{DataError, Object, Payload, RowKey, WriteRows};

/// A longer pause ends a session. A machine that is restored with its memory then begins a new one.
const PAUSE_MS: u64 = 60 * 60 * 1000;

/// What a row of a text holds. It is the first byte of its element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Mark = crate::row::TEXT_MARK as isize,
    Page = 1,
    Note = 2,
}

impl Class {
    /// `None` for a row of a later version.
    pub(super) fn of(key: &RowKey) -> Option<Self> {
        let first = *key.element().first()?;
        [Self::Mark, Self::Page, Self::Note].into_iter().find(|class| *class as u8 == first)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Session {
    replica: ReplicaId,
    owner: u32,
    /// The hour of its start, then a hash. Ids of one time therefore share pages.
    id: u64,
    letters: i32,
    rows: u32,
    last_ms: u64,
}

impl Session {
    /// Continues the session, or begins one. Returns whether it began one.
    ///
    /// A new session also changes the salt. After a failed transaction, a later session may begin at the same dot, and it needs another id.
    #[inline]
    pub(super) fn keep<W: WriteRows>(session: &mut Option<Self>, rows: &mut W, salt: &mut u64) -> bool {
        let (replica, now) = (rows.author(), rows.wall_ms());
        if let Some(session) = session
            && session.replica == replica
            && session.last_ms.abs_diff(now) < PAUSE_MS
            && session.letters < FAR / 2
            && session.rows < u32::MAX / 2
        {
            session.last_ms = now;
            return false;
        }
        let parts: [&[u8]; 3] = [&rows.fresh().to_bytes(), &rows.time().0.to_le_bytes(), &salt.to_le_bytes()];
        let parts =
            if TextRule::SessionsAreFresh.is_kept() { &parts[..] } else { &[&replica.as_bytes()[..]] };
        *salt = u64::from_le_bytes(cut(&hash(domain::TEXT_SESSION, parts)));
        let id = (now / PAUSE_MS) << 44 | *salt >> 20;
        let owner = u32::from_le_bytes(cut(&hash(domain::LIST_RUN, &[replica.as_bytes()])));
        *session = Some(Self { replica, owner, id, letters: 0, rows: 0, last_ms: now });
        true
    }

    /// The first place for its next letters.
    #[inline]
    pub(super) fn place(&self, gap: Gap<'_>, count: usize) -> Option<Place> {
        gap.typed(
            self.owner,
            u32::from_le_bytes(cut(&self.id.to_le_bytes())) & !1,
            self.letters,
            narrow(count),
        )
    }

    /// Uses up ids, and returns the first.
    #[inline]
    pub(super) const fn ids(&mut self, count: i32) -> Id {
        self.letters += count;
        (self.id as Id) << 32 | wide(self.letters - count) as Id
    }

    /// Whether a row or some ids show that a copy of this machine has continued the session.
    pub(super) fn is_overtaken(
        &self,
        rows: &[(RowKey, Vec<Payload>)],
        mut ids: impl Iterator<Item = Range<Id>>,
    ) -> bool {
        let is_own = |key: &RowKey| key.element().get(1..9) == Some(&self.id.to_be_bytes());
        let unused = (self.id as Id) << 32 | wide(self.letters) as Id..(self.id as Id + 1) << 32;
        rows.iter().any(|(key, payloads)| is_own(key) && !payloads.is_empty())
            || ids.any(|ids| ids.start < unused.end && unused.start < ids.end)
    }

    /// A key that no other session writes.
    pub(super) fn key(&mut self, object: &Object, class: Class) -> Result<RowKey, DataError> {
        let mut element = alloc::vec![class as u8];
        element.extend(self.id.to_be_bytes());
        crate::codec::number::push(&mut element, self.rows.into());
        self.rows += 1;
        Ok(object.row(&element)?)
    }
}
