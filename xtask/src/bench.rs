//! Builds the benchmark programs in benches/ and runs the report that compares rejoin with other libraries.
//!
//! `loro` depends on a crate that deny.toml bans from the repository's lock files. So it is built from a copy of benches/loro
//! in the target folder, with its version pinned.

use std::fs;
use std::path::{Path, PathBuf};

use crate::command::Line;
use crate::folders;

/// The options of `bench`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Bench {
    /// Arguments for the report program.
    words: Vec<String>,
    /// Whether this is a partial run, which prints its results and leaves docs/ unchanged.
    is_part: bool,
    /// Whether to run the micro benchmarks instead.
    micro: bool,
}

impl Bench {
    /// Parses the arguments after `bench`.
    pub(crate) fn parse(words: &[&str]) -> Result<Self, String> {
        let (mut bench, mut words) = (Self::default(), words.iter());
        while let Some(word) = words.next() {
            match *word {
                "--micro" => bench.micro = true,
                "--quick" | "--instructions" => bench.words.push((*word).to_owned()),
                "--only" | "--resume" => {
                    let value = words.next().ok_or(format!("`{word}` needs a value"))?;
                    bench.words.extend([(*word).to_owned(), (*value).to_owned()]);
                }
                _ => {
                    return Err(format!(
                        "`bench` takes --quick, --only W5, --resume FILE, --instructions and --micro, not `{word}`"
                    ));
                }
            }
            bench.is_part |= *word != "--resume";
        }
        Ok(bench)
    }

    /// Builds and runs the benchmarks.
    pub(crate) fn run(&self, top: &Path) -> Result<(), String> {
        let benches = fs::canonicalize(top.join("benches"));
        let benches = benches.map_err(|error| format!("cannot find benches/: {error}"))?;
        let target = folders::target().join("benches");
        let manifest = benches.join("Cargo.toml");
        if self.micro {
            return cargo("bench --locked --bench micro", &manifest, &target).run(top);
        }
        cargo("build --locked --release --bins", &manifest, &target).run(top)?;
        cargo("build --release", &copy_loro(&benches, &target)?, &target).run(top)?;
        let report = target.join("release/bench-report");
        let mut words: Vec<&str> = self.words.iter().map(String::as_str).collect();
        if !self.is_part {
            words.extend(["--docs", "docs"]);
        }
        Line::parse(&report.display().to_string()).arguments(&words).run(top)
    }
}

fn cargo(words: &str, manifest: &Path, target: &Path) -> Line {
    let [manifest, target] = [manifest, target].map(|path| path.display().to_string());
    Line::parse(&format!("cargo {words}")).arguments(&["--manifest-path", &manifest, "--target-dir", &target])
}

/// Copies benches/loro to the target folder, so that its lock file stays out of the repository. Returns the new manifest.
fn copy_loro(benches: &Path, target: &Path) -> Result<PathBuf, String> {
    let (from, to) = (benches.join("loro"), target.join("bench-loro"));
    let cannot =
        |error: std::io::Error| format!("cannot copy {} to {}: {error}", from.display(), to.display());
    let manifest = fs::read_to_string(from.join("Cargo.toml")).map_err(cannot)?;
    let manifest = manifest.replace("path = \"..\"", &format!("path = \"{}\"", benches.display()));
    fs::create_dir_all(to.join("src")).map_err(cannot)?;
    fs::write(to.join("Cargo.toml"), manifest).map_err(cannot)?;
    fs::copy(from.join("src/main.rs"), to.join("src/main.rs")).map_err(cannot)?;
    Ok(to.join("Cargo.toml"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_options_are_forwarded_and_others_rejected() {
        let bench = Bench::parse(&["--only", "W5", "--quick"]).expect("both are known");
        assert_eq!((bench.words.join(" ").as_str(), bench.is_part), ("--only W5 --quick", true));
        assert_eq!(Bench::parse(&[]), Ok(Bench::default()));
        assert!(Bench::parse(&["--only"]).is_err() && Bench::parse(&["W5"]).is_err());
    }
}
