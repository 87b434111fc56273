//! The values of the tables `rows`, `dots`, `stage` and `forks`. docs/format.md describes their bytes.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use serde::{Deserialize, Serialize};

use crate::clock::Timestamp;
use crate::codec::number;
use crate::error::CodecError;
use crate::gather::push_with;
use crate::id::{ContentHash, Dot};
use crate::row::stored::{StoredEntry, take_sized};
use crate::row::{Entry, Payload, RowKey};
use crate::store::{StoreError, Visit};

/// The error for stored bytes that do not decode, or do not match their hash.
pub(crate) fn damaged(error: CodecError) -> StoreError {
    StoreError::Damaged(alloc::format!("{error}"))
}

pub(crate) fn malformed() -> StoreError {
    damaged(CodecError::Malformed)
}

/// A visitor that may fail. It returns whether to go on.
pub(crate) type TryVisit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<bool, StoreError>;

/// Runs a scan with a visitor that may fail.
pub(crate) fn try_scan(
    scan: impl FnOnce(Visit<'_>) -> Result<(), StoreError>,
    visit: TryVisit<'_>,
) -> Result<(), StoreError> {
    let mut result = Ok(true);
    scan(&mut |key, value| {
        result = visit(key, value);
        if matches!(result, Ok(true)) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    result.map(drop)
}

/// Decodes a row, and checks each entry against its hash.
pub(crate) fn decode_row(key: &[u8], value: &[u8]) -> Result<(RowKey, Vec<Entry>), StoreError> {
    let key = RowKey::from_bytes(key).map_err(|_| malformed())?;
    let entries = Entry::decode_row(&key, value).map_err(damaged)?;
    Ok((key, entries))
}

/// Writes a value of the table of dots: the content hash of the entry, then its row key.
pub(crate) fn write_dot(hash: &ContentHash, key: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&hash.0);
    out.extend_from_slice(key);
}

pub(crate) fn dot_value(hash: &ContentHash, key: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(16 + key.len());
    write_dot(hash, key, &mut value);
    value
}

/// Decodes a dot and its content hash, without the row key.
#[inline]
pub(crate) fn decode_dot_hash(key: &[u8], value: &[u8]) -> Result<(Dot, ContentHash), StoreError> {
    let hash = value.first_chunk::<16>().map(|hash| ContentHash(*hash));
    Dot::from_bytes(key).zip(hash).ok_or_else(malformed)
}

pub(crate) fn decode_dot(key: &[u8], value: &[u8]) -> Result<(Dot, ContentHash, RowKey), StoreError> {
    let (dot, hash) = decode_dot_hash(key, value)?;
    Ok((dot, hash, RowKey::from_bytes(&value[16..]).map_err(|_| malformed())?))
}

/// An entry with its row key: a value of the tables `stage` and `forks`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeyedEntry {
    pub(crate) key: RowKey,
    pub(crate) entry: Entry,
}

/// Writes a [`KeyedEntry`]: the same bytes as postcard's, several times faster.
pub(crate) fn write_keyed(key: &RowKey, entry: &Entry, out: &mut Vec<u8>) {
    number::push_sized(out, key.as_bytes());
    entry.stored().write(out);
}

/// Decodes a [`KeyedEntry`], and checks it against its dot and its hash.
pub(crate) fn decode_keyed(dot: &Dot, value: &[u8]) -> Result<(RowKey, Entry), StoreError> {
    let (key, entry) = split_keyed(dot, value)?;
    let key = RowKey::from_bytes(key).map_err(|_| malformed())?;
    Entry::checked(&key, entry).map(|entry| (key, entry)).map_err(damaged)
}

/// Like [`decode_keyed`] without a copy. The caller must check the key and the hash.
#[inline]
pub(crate) fn split_keyed<'a>(
    dot: &Dot,
    mut value: &'a [u8],
) -> Result<(&'a [u8], StoredEntry<'a>), StoreError> {
    let key = take_sized(&mut value).map_err(damaged)?;
    let entry = StoredEntry::take(&mut value).map_err(damaged)?;
    if entry.dot == *dot && value.is_empty() { Ok((key, entry)) } else { Err(malformed()) }
}

/// Copies a stored entry and its row key to the end of a list. The caller must check the list with [`Entry::are_intact`].
#[inline]
pub(crate) fn push_unchecked(
    entries: &mut Vec<(RowKey, Entry)>,
    key: &[u8],
    stored: StoredEntry<'_>,
) -> Result<(), StoreError> {
    let blank = || {
        (
            RowKey::blank(),
            Entry::hashed(stored.dot, Timestamp(stored.timestamp), Payload::default(), stored.hash),
        )
    };
    let (row, entry) = push_with(entries, blank);
    row.assign(key).ok().and(entry.payload.assign(&[stored.payload])).ok_or_else(malformed)
}
