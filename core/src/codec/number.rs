//! Postcard's varints (LEB128: 7 bits a byte, least significant first), for formats that are encoded by hand.

use alloc::vec::Vec;

use crate::error::CodecError;

/// Appends a number.
#[inline]
pub(crate) fn push(bytes: &mut Vec<u8>, number: u64) {
    write(number, |byte| bytes.push(byte));
}

/// Encodes a number, byte by byte.
#[inline]
pub(crate) fn write(mut number: u64, mut put: impl FnMut(u8)) {
    while number >= 0x80 {
        put(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    put(number.to_le_bytes()[0]);
}

/// Appends the length of a slice, then the slice.
#[inline]
pub(crate) fn push_sized(bytes: &mut Vec<u8>, slice: &[u8]) {
    push(bytes, slice.len() as u64);
    bytes.extend_from_slice(slice);
}

/// Takes a number off the front. Accepts only the encoding that [`push`] writes.
#[inline]
pub(crate) fn take(bytes: &mut &[u8]) -> Result<u64, CodecError> {
    match bytes.split_first() {
        // Most numbers are short.
        Some((first, rest)) if *first < 0x80 => {
            *bytes = rest;
            Ok(u64::from(*first))
        }
        _ => take_long(bytes),
    }
}

fn take_long(bytes: &mut &[u8]) -> Result<u64, CodecError> {
    let mut number = 0_u64;
    for at in 0..10_u32 {
        let (first, rest) = bytes.split_first().ok_or(CodecError::Malformed)?;
        *bytes = rest;
        let bits = u64::from(first & 0x7f);
        // The tenth byte has room for one bit.
        if at == 9 && bits > 1 {
            return Err(CodecError::Malformed);
        }
        number |= bits << (7 * at);
        if first & 0x80 == 0 {
            // A last byte of zero is padding.
            return if *first == 0 && at > 0 { Err(CodecError::NotCanonical) } else { Ok(number) };
        }
    }
    Err(CodecError::Malformed)
}

/// Like [`take`], for a length that must fit in `usize`.
#[inline]
pub(crate) fn take_length(bytes: &mut &[u8]) -> Result<usize, CodecError> {
    usize::try_from(take(bytes)?).map_err(|_| CodecError::Malformed)
}

/// The zigzag encoding of `to - from`. It is small for close numbers, whichever is larger.
pub(crate) const fn difference(from: u64, to: u64) -> u64 {
    let by = to.wrapping_sub(from);
    (by << 1) ^ (0_u64.wrapping_sub(by >> 63))
}

/// The inverse of [`difference`]: returns `to`.
pub(crate) const fn apart(from: u64, difference: u64) -> u64 {
    from.wrapping_add((difference >> 1) ^ 0_u64.wrapping_sub(difference & 1))
}

#[cfg(test)]
mod tests {
    use rejoin_testkit::properties;

    use super::*;
    use crate::codec;

    properties! {
        fn numbers_match_postcard(number: u64, byte: u8, at: usize) -> bool {
            let mut bytes = Vec::new();
            push(&mut bytes, number);
            let same = bytes == codec::encode(&number) && take(&mut &*bytes) == Ok(number);
            let at = at % bytes.len();
            bytes[at] ^= byte;
            let mut rest = &*bytes;
            let read = take(&mut rest).ok().filter(|_| rest.is_empty());
            same && codec::decode::<u64>(&bytes).ok() == read
        }

        fn apart_inverts_difference(from: u64, to: u64) -> bool {
            apart(from, difference(from, to)) == to
        }
    }

    #[test]
    fn close_numbers_have_a_small_difference() {
        assert_eq!([difference(5, 5), difference(5, 4), difference(5, 6)], [0, 1, 2]);
        assert_eq!(difference(u64::MAX, 0), 2);
    }

    #[test]
    fn padded_and_overlong_numbers_are_refused() {
        assert!(take(&mut [0x85, 0].as_slice()).is_err());
        assert!(take(&mut [0xff; 10].as_slice()).is_err());
        let most = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
        assert_eq!(take(&mut most.as_slice()), Ok(u64::MAX));
        assert!(take(&mut [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2].as_slice()).is_err());
    }
}
