//! Reads a raw deflate stream (RFC 1951) whose inflated length is known.
//!
//! fdeflate decodes two literals in one step, which suits columns of digits. It starts more slowly than miniz_oxide, and needs
//! the standard library. Pages leave it out to keep their download small.

use alloc::boxed::Box;

use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::{DecompressorOxide, decompress, inflate_flags};

/// Returns whether the whole stream inflates to exactly the length of `into`.
pub(crate) fn inflate(stream: &[u8], into: &mut [u8]) -> bool {
    #[cfg(any(unix, windows))]
    if into.len() >= 1024 {
        return with_fdeflate(stream, into);
    }
    with_miniz(stream, into)
}

fn with_miniz(stream: &[u8], into: &mut [u8]) -> bool {
    let flags = inflate_flags::TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF;
    let mut inflater = Box::<DecompressorOxide>::default();
    decompress(&mut inflater, stream, into, 0, flags) == (TINFLStatus::Done, stream.len(), into.len())
}

#[cfg(any(unix, windows))]
fn with_fdeflate(stream: &[u8], into: &mut [u8]) -> bool {
    let (mut inflater, mut filled) = (fdeflate::Decompressor::new(), 0);
    inflater.ignore_adler32();
    // It reads only zlib streams, so it gets a header and four bytes for a checksum.
    // If it finishes before the fourth byte, the stream has trailing bytes.
    for mut part in [&[0x78, 1], stream, &[0; 3], &[0]] {
        while !part.is_empty() {
            let read = inflater.read(part, into, filled, false).ok();
            let Some((taken, made)) = read.filter(|progress| *progress != (0, 0)) else { return false };
            (part, filled) = (&part[taken..], filled + made);
        }
    }
    inflater.is_done() && filled == into.len()
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use miniz_oxide::deflate::compress_to_vec;
    use miniz_oxide::deflate::core::{
        CompressorOxide, TDEFLFlush, compress_to_output, create_comp_flags_from_zip_params,
    };
    use rejoin_testkit::properties;

    use super::*;

    type Inflater = fn(&[u8], &mut [u8]) -> bool;
    const INFLATERS: &[Inflater] = &[
        with_miniz,
        #[cfg(any(unix, windows))]
        with_fdeflate,
    ];

    /// A compressor can end its stream with empty blocks, when the output is already complete.
    #[test]
    fn empty_blocks_may_follow_the_last_byte() {
        let bytes: Vec<u8> = (0..3000_u32).flat_map(|number| (number * number % 97).to_le_bytes()).collect();
        for (level, flush) in
            [0, 1, 6].into_iter().flat_map(|level| [(level, TDEFLFlush::Sync), (level, TDEFLFlush::Partial)])
        {
            let (mut deflater, mut stream) =
                (CompressorOxide::new(create_comp_flags_from_zip_params(level, 0, 0)), Vec::new());
            for (part, flush) in [(&bytes[..], flush), (&[], flush), (&[], TDEFLFlush::Finish)] {
                compress_to_output(&mut deflater, part, flush, |made| {
                    stream.extend_from_slice(made);
                    true
                });
            }
            for inflate in INFLATERS {
                let mut into = vec![0; bytes.len()];
                assert!(inflate(&stream, &mut into) && into == bytes, "level {level}, {flush:?}");
                assert!((1..10).all(|extra| !inflate(&[&stream[..], &vec![0; extra]].concat(), &mut into)));
            }
        }
    }

    properties! {
        fn only_a_whole_stream_of_the_stated_length_is_accepted(runs: Vec<(u8, u8)>, level: u8) -> bool {
            let bytes: Vec<u8> = runs.into_iter().flat_map(|(byte, count)| vec![byte; usize::from(count % 9)]).collect();
            let (stream, length) = (compress_to_vec(&bytes, level % 10), bytes.len());
            INFLATERS.iter().all(|inflate| {
                let mut into = vec![0; length + 1];
                let wrong = [
                    inflate(&stream, &mut into),
                    length > 0 && inflate(&stream, &mut into[1..length]),
                    inflate(&stream[..stream.len() - 1], &mut into[..length]),
                    inflate(&[&stream[..], &[0]].concat(), &mut into[..length]),
                ];
                wrong == [false; 4] && inflate(&stream, &mut into[..length]) && into[..length] == bytes
            })
        }
    }
}
