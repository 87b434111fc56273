//! Unpacks the released programs. They are kept in an archive, so that a rename across the repository cannot update them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

const ARCHIVE: &str = "../fixtures/0.1.0/programs.tar.gz";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={ARCHIVE}");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("set by cargo"));
    let status = Command::new("tar").args(["-xzf", ARCHIVE, "-C"]).arg(&out).status()?;
    assert!(status.success(), "tar cannot unpack {ARCHIVE}");
    make_includable(&out)?;
    let readme = fs::read_to_string(out.join("README.md"))?;
    let program = readme.split("```").find_map(|block| block.strip_prefix("rust,no_run"));
    fs::write(out.join("readme.rs"), program.expect("the README has a program"))
}

/// Turns inner doc comments, which `include!` rejects, into plain comments. No code changes.
fn make_includable(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            make_includable(&path)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            fs::write(&path, fs::read_to_string(&path)?.replace("//!", "// "))?;
        }
    }
    Ok(())
}
