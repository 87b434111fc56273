//! Builds in the dev profile, all with the features of `cargo test`, and the programs that they produce.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use serde_json::Value;

use crate::command::Line;
use crate::folders;

/// Builds the tests of all native packages. The packages in `wasm/` are tested through npm; natively, their
/// dependencies would make cargo build a hundred crates again.
pub(crate) const NATIVE: &str = "test --no-run --workspace --exclude rejoin-wasm --exclude rejoin-js --exclude rejoin-document \
     --exclude rejoin-network --exclude rejoin-same";

/// One compiled target, as cargo reports it.
struct Artifact(Value);

impl Artifact {
    fn name(&self) -> &str {
        self.0["target"]["name"].as_str().unwrap_or_default()
    }

    fn program(&self) -> Option<&Path> {
        self.0["executable"].as_str().map(Path::new)
    }

    fn folder(&self) -> Option<&Path> {
        Path::new(self.0["manifest_path"].as_str()?).parent()
    }

    fn is_in(&self, others: &[Artifact]) -> bool {
        others.iter().any(|other| other.0["filenames"] == self.0["filenames"])
    }
}

fn build(top: &Path, command: &str) -> Result<Vec<Artifact>, String> {
    let line = Line::parse(&format!("cargo {command} --locked --message-format json-render-diagnostics"));
    let output = line.output(top)?;
    let messages = output.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    Ok(messages.filter(|message| message["reason"] == "compiler-artifact").map(Artifact).collect())
}

/// All features of the other packages in the workspace, for `--features`.
pub(crate) fn features_without(top: &Path, left_out: &[&str]) -> Result<String, String> {
    let metadata = Line::parse("cargo metadata --format-version 1 --no-deps").output(top)?;
    let metadata: Value = serde_json::from_str(&metadata).map_err(|error| error.to_string())?;
    let mut all = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let Some(name) = package["name"].as_str().filter(|name| !left_out.contains(name)) else { continue };
        let features = package["features"].as_object().into_iter().flatten();
        all.extend(features.map(|(feature, _)| format!("{name}/{feature}")));
    }
    Ok(all.join(","))
}

/// Builds `rejoin` or `rejoin-sim`, and returns its path.
pub(crate) fn program(top: &Path, name: &str) -> Result<PathBuf, String> {
    // Cargo applies the features of dev-dependencies only if a test or an example is selected. This one is small.
    build(top, &format!("build --bin {name} --example crdts"))?;
    Ok(folders::target().join("debug").join(name))
}

/// Builds these programs of `cargo test`. Returns each with the folder that it runs in.
pub(crate) fn test_programs(top: &Path, names: &[&str]) -> Result<Vec<(PathBuf, PathBuf)>, String> {
    let built = build(top, &format!("test --no-run --test {}", names.join(" --test ")))?;
    let paths = |test: &Artifact| Some((test.program()?.to_owned(), test.folder()?.to_owned()));
    Ok(built.iter().filter(|artifact| names.contains(&artifact.name())).filter_map(paths).collect())
}

/// Builds the desktop board that a script controls, and returns its path.
pub(crate) fn scripted_desktop(top: &Path) -> Result<PathBuf, String> {
    let built = build(top, NATIVE)?;
    let hand = built.iter().find(|artifact| artifact.name() == "hand").and_then(Artifact::program);
    Ok(hand.ok_or("cargo did not build examples/desktop/tests/hand.rs")?.to_owned())
}

/// Runs the native tests that `cargo test` leaves out. Fails if they need a second build of any crate.
pub(crate) fn other_tests(top: &Path) -> Result<(), String> {
    let (default, all) = (build(top, "test --no-run")?, build(top, NATIVE)?);
    let twice: Vec<&str> =
        default.iter().filter(|artifact| !artifact.is_in(&all)).map(Artifact::name).collect();
    if !twice.is_empty() {
        return Err(format!(
            "`cargo {NATIVE}` builds these again: {}. Compare `cargo tree -f '{{p}} {{f}}'` with and without \
             --workspace, and add the missing features to tests/features/Cargo.toml",
            twice.join(", ")
        ));
    }
    let tests =
        all.iter().filter(|artifact| artifact.0["profile"]["test"] == true && !artifact.is_in(&default));
    run_each(top, tests)
}

/// Runs today's examples and the released ones. Each checks its own result.
pub(crate) fn examples(top: &Path) -> Result<(), String> {
    let all = build(top, NATIVE)?;
    let examples = all.iter().filter(|artifact| artifact.0["target"]["kind"][0] == "example");
    run_each(top, examples.filter(|example| example.name() != "released_readme"))?;
    crate::quick_start::run(&folders::target().join("debug/examples/released_readme"))
}

/// Runs each program in the folder of its package, as cargo does. They mostly wait, so two run at a time.
fn run_each<'a>(top: &Path, artifacts: impl Iterator<Item = &'a Artifact>) -> Result<(), String> {
    let artifacts: Vec<&Artifact> = artifacts.collect();
    artifacts.first().ok_or("cargo reported no program to run")?;
    let next = AtomicUsize::new(0);
    let work = || {
        while let Some(artifact) = artifacts.get(next.fetch_add(1, Ordering::Relaxed)) {
            let program = artifact.program().ok_or(format!("{} is no program", artifact.name()))?;
            Line::of(program, "").run(artifact.folder().unwrap_or(top))?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        let other = scope.spawn(work);
        work().and(other.join().expect("running a program does not panic"))
    })
}
