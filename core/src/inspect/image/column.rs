//! Columns: bytes of one kind, stored together and compressed by deflate (RFC 1951).
//!
//! Text that looks random, such as hexadecimal digits, compresses best with Huffman codes alone, because short matches cost more
//! than they save. Other data gains from matches. The writer tries both and keeps the shorter result.
//!
//! A column is: length (varint), method (0 as it is, 1 deflate), packed length (varint), packed bytes.

use alloc::vec::Vec;

use miniz_oxide::deflate::core::{
    CompressionStrategy, CompressorOxide, TDEFLFlush, TDEFLStatus, compress_to_output,
    create_comp_flags_from_zip_params,
};

use crate::codec::{inflate, number};

/// Higher levels hardly improve the compression.
const LEVEL: i32 = 6;
const PLAIN: u8 = 0;
const DEFLATE: u8 = 1;

/// Appends a column.
pub(super) fn pack(column: &[u8], out: &mut Vec<u8>) {
    number::push(out, column.len() as u64);
    let matched = deflate(column, CompressionStrategy::Default);
    let coded = deflate(column, CompressionStrategy::HuffmanOnly);
    let packed = if coded.len() < matched.len() { coded } else { matched };
    let (method, packed) = if packed.len() < column.len() { (DEFLATE, &*packed) } else { (PLAIN, column) };
    out.push(method);
    number::push(out, packed.len() as u64);
    out.extend_from_slice(packed);
}

/// Takes a column of at most `most` bytes off the front.
pub(super) fn unpack(bytes: &mut &[u8], most: usize) -> Option<Vec<u8>> {
    let length = number::take_length(bytes).ok().filter(|length| *length <= most)?;
    let (method, rest) = bytes.split_first()?;
    *bytes = rest;
    let packed = number::take_length(bytes).ok()?;
    let (packed, rest) = bytes.split_at_checked(packed)?;
    *bytes = rest;
    match *method {
        PLAIN => (packed.len() == length).then(|| packed.to_vec()),
        DEFLATE => {
            let mut column = alloc::vec![0; length];
            inflate(packed, &mut column).then_some(column)
        }
        _ => None,
    }
}

fn deflate(bytes: &[u8], strategy: CompressionStrategy) -> Vec<u8> {
    let flags = create_comp_flags_from_zip_params(LEVEL, 0, strategy as i32);
    let mut out = Vec::with_capacity(bytes.len() / 2);
    let (status, _) =
        compress_to_output(&mut CompressorOxide::new(flags), bytes, TDEFLFlush::Finish, |part| {
            out.extend_from_slice(part);
            true
        });
    assert_eq!(status, TDEFLStatus::Done, "writing to memory cannot fail");
    out
}
