//! Detects the encoding of a file and converts it to UTF-8.

use std::fs::File;
use std::io::{self, BufRead, Read, Write};

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use super::file::from_start;
use super::{Mistake, Place};

/// The magic bytes of common unsupported files, each with advice.
const BINARY: [(&[u8], &str); 7] = [
    (b"PK\x03\x04", "a spreadsheet or ZIP archive: save it as CSV"),
    (b"\xd0\xcf\x11\xe0", "an Excel file: save it as CSV"),
    (b"\x1f\x8b", "compressed with gzip: unpack it first"),
    (b"%PDF-", "a PDF file: import takes JSON, CSV and TSV"),
    (b"SQLite format 3\0", "an SQLite database: export a table as CSV"),
    (b"\xff\xfe\0\0", "UTF-32: save it as UTF-8"),
    (b"\0\0\xfe\xff", "UTF-32: save it as UTF-8"),
];

/// The text of a file as UTF-8 without a byte order mark, and a note if the encoding is a guess.
pub(crate) fn utf8(file: &File, given: Option<&'static Encoding>) -> Result<(File, Option<String>), Mistake> {
    let mut start = Vec::new();
    from_start(file)?.take(4096).read_to_end(&mut start)?;
    if let Some((_, what)) = BINARY.iter().find(|(mark, _)| start.starts_with(mark)) {
        return Err(Mistake(format!("the input is {what}")));
    }
    if rejoin::core::image::looks_like_image(&start) && start.iter().any(|byte| *byte < b'\t') {
        return Err(Mistake("the input is a backup: use `rejoin restore`".into()));
    }
    let known = Encoding::for_bom(&start).map(|(encoding, _)| encoding).or(given).or_else(|| utf16(&start));
    let (encoding, note) = match known {
        Some(encoding) => (encoding, None),
        None => match convert(file, UTF_8, &mut io::sink()) {
            Ok(()) => return Ok((file.try_clone()?, None)),
            Err(mistake) if !looks_western(file)? => return Err(mistake),
            Err(_) => (WINDOWS_1252, Some("the input is not UTF-8 and was read as Windows-1252".into())),
        },
    };
    let mut converted = tempfile::tempfile()?;
    convert(file, encoding, &mut converted)?;
    Ok((converted, note))
}

/// Detects UTF-16 without a byte order mark: each ASCII character has a zero byte.
fn utf16(start: &[u8]) -> Option<&'static Encoding> {
    let [even, odd] =
        [0, 1].map(|first| start.iter().skip(first).step_by(2).filter(|byte| **byte == 0).count());
    (even.max(odd) * 16 > start.len()).then_some(if even > odd { UTF_16BE } else { UTF_16LE })
}

/// Guesses whether a file is Windows-1252: non-ASCII bytes occur in short runs, like accents, and never form UTF-8.
/// Other scripts have long runs.
fn looks_western(file: &File) -> io::Result<bool> {
    let mut run = Vec::new();
    for byte in from_start(file)?.bytes().chain([Ok(b' ')]) {
        match byte? {
            0 | 0x81 | 0x8d | 0x8f | 0x90 | 0x9d => return Ok(false),
            0x80.. if run.len() == 3 => return Ok(false),
            byte @ 0x80.. => run.push(byte),
            _ if !run.is_empty() && str::from_utf8(&run).is_ok() => return Ok(false),
            _ => run.clear(),
        }
    }
    Ok(true)
}

fn convert(file: &File, encoding: &'static Encoding, out: &mut dyn Write) -> Result<(), Mistake> {
    let (mut input, mut decoder) = (from_start(file)?, encoding.new_decoder_with_bom_removal());
    let (mut place, mut text) = (Place::START, vec![0; 64 * 1024]);
    loop {
        let bytes = input.fill_buf()?;
        let is_last = bytes.is_empty();
        let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_last);
        input.consume(read);
        out.write_all(&text[..written])?;
        place = place.after(&text[..written]);
        if matches!(result, DecoderResult::Malformed(..)) {
            let name = encoding.name();
            return Err(place.mistake(format!(
                "this is not {name}: save it as UTF-8, or import it with --encoding NAME"
            )));
        }
        if is_last {
            return Ok(());
        }
    }
}
