//! Frames: a message's bytes, deflated where that makes them shorter.
//!
//! | form | bytes |
//! |---|---|
//! | plain | the message; its first byte is its kind |
//! | deflated | kind + 128; how many bytes lie open, and how many are deflated (varints); the open bytes; a raw deflate stream (RFC 1951) of the rest |
//!
//! Hashes and signatures do not compress, and they would spoil the Huffman code for the rest. A message has them at its
//! start, and that part stays *open*: uncompressed. Deltas and entries are split into [columns](super::table) first, which
//! makes the deflated frame a sixth shorter.
//!
//! Only messages that carry data may be deflated, so a greeting never starts the inflater. A frame declares its inflated
//! length. The receiver checks that length against the frame limit and deflate's best ratio before it allocates.
//! The sender may choose any deflate stream. Only the inflated bytes must be canonical.

mod deflate;
mod huffman;
mod matches;
#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::mem::swap;

use crate::codec::{self, number};
use crate::error::CodecError;
use crate::limits::{DEFLATE_RATIO, FRAME_BYTES};
use crate::sync::message::Message;

/// Set in the kind of a deflated message.
const DEFLATED: u8 = 0x80;
/// A shorter body is not deflated, because the Huffman code would cost more than it saves.
const LEAST_BYTES: usize = 96;

/// Encodes a message as a frame.
pub(crate) fn seal(message: &Message) -> Vec<u8> {
    let plain = codec::encode(message);
    assert!(plain.len() <= FRAME_BYTES, "messages are built within the limit of a frame");
    let open = message.open_bytes().filter(|open| open + LEAST_BYTES <= plain.len());
    open.and_then(|open| deflated(&plain, open)).unwrap_or(plain)
}

/// The inflated length of a frame that [`seal`] made.
pub(crate) fn plain_bytes(frame: &[u8]) -> usize {
    let claimed =
        |mut rest| Some(1 + number::take_length(&mut rest).ok()? + number::take_length(&mut rest).ok()?);
    match frame.split_first() {
        Some((kind, rest)) if kind & DEFLATED != 0 => claimed(rest).unwrap_or(FRAME_BYTES),
        _ => frame.len(),
    }
}

/// Returns `None` if the deflated frame is not shorter.
fn deflated(plain: &[u8], open: usize) -> Option<Vec<u8>> {
    let (head, body) = plain.split_at(open);
    let mut frame = Vec::with_capacity(open + body.len() * 5 / 8);
    frame.push(plain[0] | DEFLATED);
    number::push(&mut frame, (head.len() - 1) as u64);
    number::push(&mut frame, body.len() as u64);
    frame.extend_from_slice(&head[1..]);
    deflate::deflate(body, &mut frame);
    // A frame can wait long in a send queue, where only its length is counted.
    frame.shrink_to_fit();
    (frame.len() < plain.len()).then_some(frame)
}

/// Decodes a frame from a peer. The frame and its inflated message are both limited to [`FRAME_BYTES`].
pub(crate) fn open(frame: &[u8]) -> Result<Message, CodecError> {
    if frame.len() > FRAME_BYTES {
        return Err(CodecError::Malformed);
    }
    match frame.first() {
        Some(kind) if kind & DEFLATED != 0 => decode(&inflated(frame).ok_or(CodecError::Malformed)?),
        _ => decode(frame),
    }
}

/// Accepts the same bytes as [`codec::decode`], but does not encode the message's table again to compare it.
///
/// A table is the last field of its message, and its reader only accepts canonical columns.
fn decode(plain: &[u8]) -> Result<Message, CodecError> {
    /// The encoding of a table without items: its length, and a count of zero.
    const EMPTY_TABLE: [u8; 2] = [1, 0];
    let (mut message, rest) = postcard::take_from_bytes(plain).map_err(|_| CodecError::Malformed)?;
    let (mut deltas, mut entries) = Default::default();
    let mut swap_table = |message: &mut Message| {
        match message {
            Message::Deltas(own) | Message::BulkTail(_, own) => swap(&mut own.deltas, &mut deltas),
            Message::BulkChunk(chunk) => swap(&mut chunk.entries, &mut entries),
            _ => return false,
        }
        true
    };
    let has_table = swap_table(&mut message);
    let encoded = codec::encode(&message);
    swap_table(&mut message);
    let is_canonical = if has_table {
        let table = encoded.strip_suffix(&EMPTY_TABLE).and_then(|head| plain.strip_prefix(head));
        table.is_some_and(|mut table| number::take_length(&mut table).is_ok())
    } else {
        encoded == plain
    };
    if is_canonical && rest.is_empty() { Ok(message) } else { Err(CodecError::NotCanonical) }
}

fn inflated(frame: &[u8]) -> Option<Vec<u8>> {
    let (kind, mut rest) = frame.split_first()?;
    let kind = kind & !DEFLATED;
    let mut claimed = || number::take_length(&mut rest).ok().filter(|bytes| *bytes <= FRAME_BYTES);
    let (open, body) = (claimed()?, claimed()?);
    let (open, stream) = rest.split_at_checked(open)?;
    if 1 + open.len() + body > FRAME_BYTES
        || body / DEFLATE_RATIO > stream.len()
        || !Message::may_deflate(kind)
    {
        return None;
    }
    let mut plain = alloc::vec![0; 1 + open.len() + body];
    plain[0] = kind;
    plain[1..=open.len()].copy_from_slice(open);
    codec::inflate(stream, &mut plain[1 + open.len()..]).then_some(plain)
}
