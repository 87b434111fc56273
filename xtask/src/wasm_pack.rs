//! Checks `wasm-pack build wasm`, which gives users the bare classes without the npm package.
//!
//! Missing tools are built in the target folder, at the pinned versions.

use std::fs;
use std::path::Path;

use crate::command::Line;
use crate::{folders, setup};

const WASM_PACK: &str = "0.15.1";
/// For a bundler, and for a page without one.
const TARGETS: [&str; 2] = ["web", "bundler"];

/// Builds both forms, and opens, writes and reads with each.
pub(crate) fn run(top: &Path) -> Result<(), String> {
    let lock = top.join("Cargo.lock");
    let lock =
        fs::read_to_string(&lock).map_err(|error| format!("cannot read {}: {error}", lock.display()))?;
    let bindgen = locked(&lock, "wasm-bindgen").ok_or("Cargo.lock names no wasm-bindgen")?;
    setup::cargo_tool(top, "wasm-pack", "wasm-pack", WASM_PACK)?;
    let path = setup::cargo_tool(top, "wasm-bindgen", "wasm-bindgen-cli", bindgen)?;
    for name in TARGETS {
        let out = folders::output(top).join("wasm-pack").join(name);
        let shown = out.display().to_string();
        let build =
            format!("wasm-pack build wasm --mode no-install --target {name} --out-name rejoin --out-dir");
        Line::parse(&build).setting("PATH", &path).arguments(&[&shown]).run(top)?;
        let raw = Line::parse("node --no-warnings --experimental-wasm-modules wasm/npm/scripts/raw.mjs")
            .arguments(&[&out.join("rejoin.js").display().to_string()]);
        raw.run(top)?;
    }
    Ok(())
}

/// The version of a package that a lock file names.
fn locked<'a>(lock: &'a str, package: &str) -> Option<&'a str> {
    let mut lines = lock.lines();
    lines.find(|line| *line == format!("name = \"{package}\""))?;
    lines.next()?.strip_circumfix("version = \"", '"')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_that_of_the_lock_file() {
        let lock = "[[package]]\nname = \"wasm-bindgen-futures\"\nversion = \"0.4.58\"\n\n[[package]]\nname = \"wasm-bindgen\"\nversion = \"0.2.108\"\n";
        assert_eq!(locked(lock, "wasm-bindgen"), Some("0.2.108"));
        assert_eq!(locked(lock, "wasm"), None);
    }
}
