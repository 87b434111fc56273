//! The table of everything that `cargo xtask test` and `.ci/run` run. A new check is a new row.

use std::env;
use std::path::Path;

use crate::command::{Line, run};
use crate::{gateway, install, npm, npm_tests, observe, workspace};

/// The variable that holds the simulator's base seed. It follows from the commit, so each commit gets new schedules.
pub(crate) const SEED: &str = "REJOIN_COMMIT_SEED";

/// When a step runs. Steps of one lane run in the order of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// The README's test command. If it fails, no further step starts.
    First,
    /// Follows the first lane, and uses what that has built.
    Rust,
    /// Builds the npm package beside the first lane. The package lane waits for it, so it has full priority.
    Packing,
    /// Tests the npm package, after the first lane and the packing. These steps often wait, so they run beside the Rust lane.
    Package,
    /// Steps that only compute. They use the CPU time that the others leave.
    Background,
}

impl Lane {
    /// The argument of `nice`. Higher is less urgent.
    pub(crate) fn niceness(self) -> u8 {
        match self {
            Lane::First | Lane::Rust | Lane::Packing | Lane::Package => 0,
            Lane::Background => 19,
        }
    }

    /// Whether its output is shown as it comes. Such lanes never overlap. The output of the others follows each step.
    pub(crate) fn is_live(self) -> bool {
        matches!(self, Lane::First | Lane::Package)
    }
}

pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) lane: Lane,
    pub(crate) about: &'static str,
    pub(crate) work: fn(&Path) -> Result<(), String>,
}

#[rustfmt::skip]
pub(crate) const ALL: &[Step] = {
    use Lane::{Background, First, Package, Packing, Rust};
    &[
        Step { name: "test",      lane: First,      work: test,                   about: "the README's test command" },
        Step { name: "workspace", lane: Rust,       work: workspace::other_tests, about: "the tests of the desktop example and of the last release" },
        Step { name: "examples",  lane: Rust,       work: workspace::examples,    about: "today's examples and the released ones" },
        Step { name: "observe",   lane: Rust,       work: observe::run,           about: "metrics and alerts, checked by promtool" },
        Step { name: "gateway",   lane: Rust,       work: gateway::run,           about: "the HTTP gateway against its OpenAPI document, by schemathesis" },
        Step { name: "install",   lane: Rust,       work: install::run,           about: "the crates, the archive and the git address, used from outside" },
        Step { name: "npm",       lane: Packing,    work: npm::pack,              about: "builds and packs the npm package" },
        Step { name: "node",      lane: Package,    work: npm_tests::node,        about: "lints, types, and its tests in Node" },
        Step { name: "browser",   lane: Package,    work: npm_tests::browser,     about: "its tests in Chromium" },
        Step { name: "tarball",   lane: Package,    work: npm_tests::tarball,     about: "the installed tarball, with bundlers and released programs" },
        Step { name: "native",    lane: Package,    work: npm_tests::native,      about: "WebAssembly against the native simulator and desktop board" },
        Step { name: "format",    lane: Background, work: format,                 about: "rustfmt" },
        Step { name: "clippy",    lane: Background, work: clippy,                 about: "lints with all features, and builds with none" },
        Step { name: "docs",      lane: Background, work: docs,                   about: "rustdoc without warnings" },
        Step { name: "xtask",     lane: Background, work: xtask,                  about: "lints and tests of these commands, and lints of `wasm/bind`" },
        Step { name: "simulator", lane: Background, work: simulator,              about: "new schedules for each commit" },
    ]
};

/// The steps with these names, in the order of the table. No name selects all.
pub(crate) fn named(names: &[&str]) -> Result<Vec<&'static Step>, String> {
    match names.iter().find(|name| ALL.iter().all(|step| step.name != **name)) {
        Some(name) => Err(format!("no step is called `{name}`; `cargo xtask steps` lists them")),
        None => Ok(ALL.iter().filter(|step| names.is_empty() || names.contains(&step.name)).collect()),
    }
}

fn test(top: &Path) -> Result<(), String> {
    // `cargo test` would silently update a stale lock file.
    run(top, "cargo fetch --locked")?;
    run(top, "cargo test")
}

fn format(top: &Path) -> Result<(), String> {
    run(top, "cargo fmt --all --check")?;
    let others = ["xtask", "wasm/bind", "fuzz", "benches"];
    others
        .iter()
        .try_for_each(|name| run(top, &format!("cargo fmt --manifest-path {name}/Cargo.toml --check")))
}

/// Runs cargo in a second target folder. Cargo locks its folder, and the other lanes must not wait for the background.
fn check(top: &Path, line: &str) -> Result<(), String> {
    Line::parse(line).setting("CARGO_TARGET_DIR", crate::folders::target().join("check")).run(top)
}

/// Both clippy and rustdoc use this selection, so they share the checked dependencies.
const LINTED: &str = "--locked --workspace --exclude rejoin-released --all-features";

fn clippy(top: &Path) -> Result<(), String> {
    check(top, &format!("cargo clippy {LINTED} --all-targets -- -D warnings"))?;
    // With `-p rejoin-cli`, cargo would choose other features, and check over a hundred crates again.
    let features = workspace::features_without(top, &["rejoin-cli", "rejoin-released"])?;
    let bare = LINTED.replace("--all-features", &format!("--no-default-features --features {features}"));
    check(top, &format!("cargo clippy {bare} --bin rejoin --example crdts -- -D warnings"))?;
    check(top, "cargo check --locked -p rejoin-core --no-default-features")
}

fn docs(top: &Path) -> Result<(), String> {
    // Selecting an example turns on the features of dev-dependencies, as clippy had them.
    check(top, &format!("RUSTDOCFLAGS=-Dwarnings cargo doc {LINTED} --no-deps --lib --example crdts"))
}

fn xtask(top: &Path) -> Result<(), String> {
    for tool in ["xtask", "wasm/bind"] {
        check(
            top,
            &format!("cargo clippy --locked --manifest-path {tool}/Cargo.toml --all-targets -- -D warnings"),
        )?;
    }
    check(top, "cargo test --locked --manifest-path xtask/Cargo.toml")
}

fn simulator(top: &Path) -> Result<(), String> {
    let program = workspace::program(top, "rejoin-sim")?;
    let seed = env::var(SEED).map(|seed| format!("--seed {seed}")).unwrap_or_default();
    // From 10,000 schedules on, the simulator also fails if some kind of fault never occurred.
    let runs = ["run --schedules 10000 --no-shrink", "members --schedules 100", "twice --seeds 50"];
    runs.iter().try_for_each(|words| Line::of(&program, &format!("{words} {seed}")).run(top))
}
