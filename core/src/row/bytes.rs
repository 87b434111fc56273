//! Immutable bytes that are cheap to create and to clone: the storage of row keys and payloads.
//!
//! Most keys and many payloads are short. They lie inline, so a write neither allocates nor counts references for them.

use alloc::sync::Arc;
use core::cmp::Ordering;
use core::hash::{Hash, Hasher};
use core::ops::Deref;

use crate::codec::number;
use crate::id::cut;

/// Holds a path of eight bytes and a UUID as text.
const INLINE: usize = 47;

/// Compares and hashes like a slice.
#[derive(Clone)]
pub(crate) enum Bytes {
    Inline(Block),
    Shared(Arc<[u8]>),
}

/// The bytes, padded with zeros. The last byte is the length.
///
/// One aligned array is fast to copy. With a separate field for the length, the compiler copies unaligned parts, and
/// store forwarding fails.
#[derive(Clone, Copy)]
#[repr(align(8))]
pub(crate) struct Block([u8; INLINE + 1]);

impl Bytes {
    /// Concatenates the parts.
    #[inline]
    pub(crate) fn join(parts: &[&[u8]]) -> Self {
        let mut bytes = Self::default();
        bytes.assign(parts);
        bytes
    }

    /// Like [`Bytes::join`], in place. The processor stalls if it moves bytes right after it has written them in pieces.
    #[inline]
    pub(crate) fn assign(&mut self, parts: &[&[u8]]) {
        let len: usize = parts.iter().map(|part| part.len()).sum();
        *self = if len <= INLINE { Self::default() } else { Self::share(parts) };
        if let (Self::Inline(Block([bytes @ .., last])), Ok(len)) = (self, u8::try_from(len)) {
            fill(bytes, parts);
            *last = len;
        }
    }

    /// Encodes a few numbers in place.
    #[inline]
    pub(crate) fn assign_numbers<const N: usize>(&mut self, numbers: [u64; N]) {
        const { assert!(N * 10 <= INLINE, "a varint has up to ten bytes") };
        *self = Self::default();
        let Self::Inline(Block([bytes @ .., len])) = self else { return };
        let mut end = 0;
        for number in numbers {
            number::write(number, |byte| {
                bytes[usize::from(end)] = byte;
                end += 1;
            });
        }
        *len = end;
    }

    /// A faster `other.starts_with(self)`. A short prefix needs no call.
    #[inline]
    pub(crate) fn is_prefix_of(&self, other: &[u8]) -> bool {
        match (self, other.first_chunk()) {
            (Self::Inline(Block(bytes @ [.., len @ ..8])), Some(start)) => {
                u64::from_le_bytes(*start) & !(!0 << (8 * len)) == u64::from_le_bytes(cut(bytes))
            }
            _ => other.starts_with(self),
        }
    }

    /// Not inlined, so that the usual comparisons can be.
    #[inline(never)]
    fn has_same_bytes(&self, other: &Self) -> bool {
        **self == **other
    }

    fn share(parts: &[&[u8]]) -> Self {
        match parts {
            [whole] => Self::Shared((*whole).into()),
            _ => {
                let len = parts.iter().map(|part| part.len()).sum();
                let mut all: Arc<[u8]> = core::iter::repeat_n(0, len).collect();
                fill(Arc::get_mut(&mut all).expect("it is not shared yet"), parts);
                Self::Shared(all)
            }
        }
    }
}

#[inline]
fn fill(bytes: &mut [u8], parts: &[&[u8]]) {
    let mut end = 0;
    for part in parts {
        bytes[end..end + part.len()].copy_from_slice(part);
        end += part.len();
    }
}

impl From<&[u8]> for Bytes {
    #[inline]
    fn from(bytes: &[u8]) -> Self {
        if bytes.len() <= INLINE { Self::join(&[bytes]) } else { Self::Shared(bytes.into()) }
    }
}

impl Default for Bytes {
    fn default() -> Self {
        Self::Inline(Block([0; _]))
    }
}

impl Deref for Bytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline(Block([bytes @ .., len])) => &bytes[..usize::from(*len).min(INLINE)],
            Self::Shared(bytes) => bytes,
        }
    }
}

impl PartialEq for Bytes {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            // The unused bytes are zero, and parts of 16 or 32 bytes compare without a call.
            (Self::Inline(Block(bytes)), Self::Inline(Block(other))) => {
                bytes[..32] == other[..32] && bytes[32..] == other[32..]
            }
            (Self::Shared(bytes), Self::Shared(other)) if Arc::ptr_eq(bytes, other) => true,
            _ => self.has_same_bytes(other),
        }
    }
}

impl Eq for Bytes {}

impl PartialOrd for Bytes {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Bytes {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let (Self::Inline(Block(bytes)), Self::Inline(Block(others))) = (self, other) else {
            return (**self).cmp(other);
        };
        // The unused bytes are zero and the length comes last, so blocks sort as their slices do.
        let different =
            bytes.as_chunks().0.iter().zip(others.as_chunks().0).find(|(word, other)| word != other);
        different.map_or(Ordering::Equal, |(word, other)| {
            u64::from_be_bytes(*word).cmp(&u64::from_be_bytes(*other))
        })
    }
}

impl Hash for Bytes {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn trailing_zeros_sort_as_in_a_slice() {
        let all: Vec<Vec<u8>> = (0..50)
            .flat_map(|zeros| [&[][..], &[1], &[1, 0], &[255]].map(|end| [&[0; 50][..zeros], end].concat()))
            .collect();
        for one in &all {
            assert!(
                all.iter().all(|other| Bytes::from(&one[..]).cmp(&other[..].into()) == one.cmp(other)),
                "{one:?}"
            );
        }
    }

    #[test]
    fn inline_and_shared_bytes_read_and_compare_alike() {
        let all: Vec<u8> = (1..=100).collect();
        for len in 0..all.len() {
            let (front, back) = all[..len].split_at(len / 3);
            let joined = Bytes::join(&[front, back]);
            assert_eq!(*joined, all[..len]);
            assert!(joined == Bytes::Shared(all[..len].into()) && joined < Bytes::from(&all[..=len]));
            assert!(joined.is_prefix_of(&all) && joined.is_prefix_of(&joined));
            for changed in 0..all.len() {
                let mut other = all.clone();
                other[changed] = 0;
                assert_eq!(joined.is_prefix_of(&other), changed >= len);
                assert_eq!(joined.is_prefix_of(&all[..changed]), changed >= len);
                assert_eq!(joined == Bytes::from(&other[..len]), changed >= len);
            }
            assert_eq!(matches!(joined, Bytes::Inline(_)), len <= INLINE);
        }
        assert_eq!(size_of::<Option<Bytes>>(), 56);
    }
}
