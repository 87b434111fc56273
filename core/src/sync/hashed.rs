//! Omits the hash from rows whose key is a hash of their payload.
//!
//! Hashes do not compress. A small row may have a 32-byte key that follows from its payload, and 32 more bytes for each
//! row that it depends on.
//!
//! A *hashed row* is any row of this form, whatever its data type:
//!
//! | | bytes |
//! |---|---|
//! | key | any prefix; the *hash*, 32: SHA-256 of the body |
//! | payload | any prefix, 4; the first bytes of the hash, 4; the *body*, to the end |
//!
//! The body may *mention* other hashed rows with the same key prefix, by consecutive hashes near its start. A frame omits the
//! hash from key and payload. It replaces each mention by that row's dot, if the receiver has seen it. This module does not
//! verify mentions: a wrong one changes the canonical bytes, so the signature fails. Automerge changes have this form.

use alloc::vec::Vec;

use sha2::{Digest, Sha256};

use crate::id::Dot;
use crate::limits::MENTIONS;
use crate::row::{Payload, RowKey};

/// The length of the payload's prefix, and of the part of the hash that follows it.
const MARK: usize = 4;
const CHECK: usize = 4;
/// Bytes of a hash.
pub(crate) const HASH: usize = 32;
/// The first mention must start within this many bytes of the body. Each offset costs a lookup in the store.
const REACH: usize = 8;

/// A hashed row as it travels.
pub(crate) struct Shortened {
    /// The key without its hash.
    pub(crate) stem: RowKey,
    /// The payload without the hash and the mentions.
    pub(crate) payload: Payload,
    /// The offset of the first mention in the body, or 0 if there is none.
    pub(crate) at: u32,
    /// The mentioned rows, in order.
    pub(crate) mentions: Vec<Dot>,
}

/// Returns `None` if the row is not a hashed row. `seen` maps a key to its dot, if the receiver has seen that row.
pub(crate) fn shorten(
    key: &RowKey,
    payload: &[u8],
    mut seen: impl FnMut(&[u8]) -> Option<Dot>,
) -> Option<Shortened> {
    let (stem, hash) = key.as_bytes().split_last_chunk::<HASH>()?;
    let (mark, rest) = payload.split_at_checked(MARK)?;
    let (check, hashed) = rest.split_at_checked(CHECK)?;
    // The first bytes rule out nearly all other rows without hashing.
    if !hash.starts_with(check) || *hash != <[u8; HASH]>::from(Sha256::digest(hashed)) {
        return None;
    }
    let (stem_key, mut other) = (RowKey::from_bytes(stem).ok()?, key.as_bytes().to_vec());
    let mut mentioned = |at: usize| {
        other[stem.len()..].copy_from_slice(hashed.get(at..at + HASH)?);
        seen(&other)
    };
    let found = (0..REACH).find_map(|at| mentioned(at).map(|dot| (at, dot)));
    let (mut mentions, at) = found.map_or_else(Default::default, |(at, dot)| (alloc::vec![dot], at));
    while !mentions.is_empty() && mentions.len() < MENTIONS {
        let Some(dot) = mentioned(at + mentions.len() * HASH) else { break };
        mentions.push(dot);
    }
    let payload = [mark, &hashed[..at], &hashed[at + mentions.len() * HASH..]].concat();
    let (payload, at) = (Payload::new(payload)?, u32::try_from(at).ok()?);
    Some(Shortened { stem: stem_key, payload, at, mentions })
}

/// Rebuilds a hashed row. `mentioned` has the concatenated hashes to insert at `at`. Returns `None` if the row is invalid.
pub(crate) fn restore(stem: &RowKey, payload: &[u8], at: u32, mentioned: &[u8]) -> Option<(RowKey, Payload)> {
    let (mark, rest) = payload.split_at_checked(MARK)?;
    let (before, behind) = rest.split_at_checked(usize::try_from(at).ok()?)?;
    let hash = Sha256::new().chain_update(before).chain_update(mentioned).chain_update(behind).finalize();
    let key = RowKey::from_bytes(&[stem.as_bytes(), &hash].concat()).ok()?;
    Some((key, Payload::new([mark, &hash[..CHECK], before, mentioned, behind].concat())?))
}

/// The number of bytes that a frame omits from a hashed row.
pub(crate) const fn left_out(mentions: usize) -> usize {
    HASH + CHECK + mentions * HASH
}

/// The hash by which a row is mentioned, if its key is long enough.
pub(crate) fn name(key: &RowKey) -> Option<&[u8; HASH]> {
    key.as_bytes().last_chunk()
}
