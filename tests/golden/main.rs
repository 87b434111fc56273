//! Stored data and recorded sessions of earlier versions still work. tests/fixtures/README.md describes the files.

mod handshake;
mod stores;
mod wire;

use std::fs;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures")
}

fn wanted_version() -> Option<String> {
    std::env::var("REJOIN_WRITE_FIXTURES").ok()
}

/// A frame with its sender: `a` opened the stream, `b` accepted it.
type Frame = (char, Vec<u8>);

/// Formats one session as the fixtures hold it.
fn section(name: &str, frames: &[Frame]) -> String {
    let lines = frames.iter().map(|(from, frame)| format!("{from} {}\n", HEXLOWER.encode(frame)));
    format!("# {name}\n{}", lines.collect::<String>())
}

/// Reads a recording of sync protocol 3.
fn recording(kind: &str) -> String {
    fs::read_to_string(fixtures().join(format!("{kind}-3.txt"))).expect("the fixture is readable")
}

/// Asserts that both sides sent exactly the recorded frames. Then each side has also accepted the other's recorded frames.
fn assert_as_recorded(kind: &str, today: &str) {
    assert_as_recorded_with(kind, today, str::to_owned);
}

/// The same, but compares what `decode` makes of each line.
fn assert_as_recorded_with(kind: &str, today: &str, decode: fn(&str) -> String) {
    if let Some(version) = wanted_version() {
        fs::write(fixtures().join(format!("{kind}-{version}.txt")), today).expect("written");
    }
    let recorded = recording(kind);
    for (line, (today, recorded)) in (1..).zip(today.lines().map(decode).zip(recorded.lines().map(decode))) {
        assert_eq!(today, recorded, "line {line} of {kind} has changed: do released devices accept it?");
    }
    assert_eq!(today.lines().count(), recorded.lines().count());
}
