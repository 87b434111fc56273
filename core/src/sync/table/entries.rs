//! The entries of a bulk chunk, as columns: the count; gaps between their seqs; times; 1 for a hashed row and 0 for any other;
//! keys; payloads. A [hashed row](crate::sync::hashed) omits its own hash, but keeps the hashes that it mentions.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::codec::number::push;
use crate::gather::push_with;
use crate::limits::{CHUNK_ENTRIES, FRAME_BYTES, KEY_BYTES, PAYLOAD_BYTES};
use crate::row::{Payload, RowKey};
use crate::sync::hashed;
use crate::sync::table::column::{Columnar, Columns, Texts, Times};

/// A live entry of the chunk's replica. Entries are sorted by seq.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BulkEntry {
    pub(crate) seq: u64,
    pub(crate) timestamp: u64,
    pub(crate) key: RowKey,
    pub(crate) payload: Payload,
}

impl Columnar for BulkEntry {
    fn write(items: &[Self]) -> Vec<u8> {
        let (mut gaps, mut marks, mut next) = (Vec::new(), Vec::new(), 0);
        let (mut times, mut keys, mut payloads) = (Times::default(), Texts::default(), Texts::default());
        let shorten = |entry: &Self| hashed::shorten(&entry.key, &entry.payload, |_| None).map(Box::new);
        let shortened: Vec<_> = items.iter().map(shorten).collect();
        for (entry, short) in items.iter().zip(&shortened) {
            push(&mut gaps, entry.seq - next);
            next = entry.seq + 1;
            times.push(entry.timestamp);
            push(&mut marks, short.is_some().into());
            let (key, payload) =
                short.as_ref().map_or((&entry.key, &entry.payload), |short| (&short.stem, &short.payload));
            keys.push(key.as_bytes());
            payloads.push(payload);
        }
        let mut all = Vec::new();
        push(&mut all, items.len() as u64);
        all.extend(gaps);
        times.end(&mut all);
        all.extend(marks);
        keys.end(&mut all);
        payloads.end(&mut all);
        all
    }

    fn read(mut columns: Columns<'_>) -> Option<Vec<Self>> {
        let count = columns.count(CHUNK_ENTRIES)?;
        let (mut gaps, mut times) = (columns.numbers(count)?, columns.times(count)?);
        let mut marks = columns.numbers(count)?;
        let mut keys = columns.texts(count, KEY_BYTES)?;
        let mut payloads = columns.texts(count, PAYLOAD_BYTES)?;
        let (mut next, mut budget) = (0_u64, FRAME_BYTES);
        let mut entries = Vec::with_capacity(count);
        for _ in 0..count {
            let seq = next.checked_add(gaps.next()?)?;
            next = seq.checked_add(1)?;
            let timestamp = times.next()?;
            let blank = || Self { seq, timestamp, key: RowKey::blank(), payload: Payload::default() };
            let Self { key, payload, .. } = push_with(&mut entries, blank);
            key.assign(keys.next(&mut budget)?).ok()?;
            let bytes = payloads.next(&mut budget)?;
            match marks.next()? {
                // A hashed row must omit its hash. Otherwise it would have two encodings.
                0 if hashed::shorten(key, bytes, |_| None).is_none() => payload.assign(&[bytes])?,
                1 => {
                    budget = budget.checked_sub(hashed::left_out(0))?;
                    (*key, *payload) = hashed::restore(key, bytes, 0, &[])?;
                }
                _ => return None,
            }
        }
        columns.is_empty().then_some(entries)
    }
}
