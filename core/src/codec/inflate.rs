//! Reads a raw deflate stream (RFC 1951) whose inflated length is known.
//!
//! zlib-rs is twice as fast on prose as miniz_oxide, but slower to start. Pages leave it out to keep their download small.

use alloc::boxed::Box;

use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::{DecompressorOxide, decompress, inflate_flags};

/// Returns whether the whole stream inflates to exactly the length of `into`.
pub(crate) fn inflate(stream: &[u8], into: &mut [u8]) -> bool {
    #[cfg(not(target_family = "wasm"))]
    if into.len() >= 1024 {
        return with_zlib(stream, into);
    }
    with_miniz(stream, into)
}

fn with_miniz(stream: &[u8], into: &mut [u8]) -> bool {
    let flags = inflate_flags::TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF;
    let mut inflater = Box::<DecompressorOxide>::default();
    decompress(&mut inflater, stream, into, 0, flags) == (TINFLStatus::Done, stream.len(), into.len())
}

#[cfg(not(target_family = "wasm"))]
fn with_zlib(stream: &[u8], into: &mut [u8]) -> bool {
    let mut inflater = zlib_rs::Inflate::new(false, 15);
    inflater.decompress(stream, into, zlib_rs::InflateFlush::Finish) == Ok(zlib_rs::Status::StreamEnd)
        && (inflater.total_in(), inflater.total_out()) == (stream.len() as u64, into.len() as u64)
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use alloc::vec::Vec;

    use miniz_oxide::deflate::compress_to_vec;
    use rejoin_testkit::properties;

    use super::*;

    type Inflater = fn(&[u8], &mut [u8]) -> bool;
    const INFLATERS: &[Inflater] = &[
        with_miniz,
        #[cfg(not(target_family = "wasm"))]
        with_zlib,
    ];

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
