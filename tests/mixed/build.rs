//! Unpacks the released core. It is kept in an archive, so that a rename across the repository cannot update it.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs, io};

const ARCHIVE: &str = "../fixtures/0.1.0/core.tar.gz";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={ARCHIVE}");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    let status = Command::new("tar").args(["-xzf", ARCHIVE, "-C"]).arg(&out).status()?;
    assert!(status.success(), "tar cannot unpack {ARCHIVE}");
    // `include!` rejects the documentation and the attributes of a crate.
    let root = out.join("core/src/lib.rs");
    fs::write(&root, fs::read_to_string(&root)?.replace("//!", "// ").replace("#![", "// "))
}
