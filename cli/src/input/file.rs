//! Opens inputs as files that can be read several times.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek};

use super::Mistake;
use crate::failure::Failure;

/// Opens a file, or standard input for `-`, so that it can be read several times.
pub(crate) fn open(path: &str) -> Result<File, Failure> {
    if path == "-" {
        return Ok(copied(io::stdin().lock())?);
    }
    let cannot = |error: io::Error| Failure::other(format!("cannot read {path}: {error}"));
    let file = File::open(path).map_err(cannot)?;
    match file.metadata().map_err(cannot)? {
        facts if facts.is_file() => Ok(file),
        facts if facts.is_dir() => Err(cannot(io::ErrorKind::IsADirectory.into())),
        _ => Ok(copied(file)?),
    }
}

/// Copies a stream into an anonymous temporary file.
pub(crate) fn copied(mut stream: impl Read) -> Result<File, Mistake> {
    let mut file = tempfile::tempfile()?;
    io::copy(&mut stream, &mut file)?;
    Ok(file)
}

/// Reads a file from its start. Readers of one file share its position, so use one at a time.
pub(crate) fn from_start(mut file: &File) -> io::Result<BufReader<&File>> {
    file.rewind()?;
    Ok(BufReader::with_capacity(64 * 1024, file))
}
