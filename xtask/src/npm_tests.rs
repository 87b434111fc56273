//! Tests the npm package: in Node, in Chromium, installed from its tarball, and against native programs.

use std::path::{Path, PathBuf};

use crate::command::{Line, run};
use crate::{dist, files, folders, npm, setup, wasm, workspace};

/// A test that hangs fails. The limit also applies to a whole file. Node's default on two cores is one file at a time.
const NODE_TEST: &str = "node --test --test-timeout 600000 --test-concurrency 2";

/// Builds the package and runs its own tests.
pub(crate) fn all(top: &Path) -> Result<(), String> {
    npm::build(top)?;
    node(top)?;
    browser(top)?;
    tarball(top)
}

/// The package's folder. Builds the package if no earlier step of this run has.
fn built(top: &Path) -> Result<PathBuf, String> {
    let package = top.join(npm::PACKAGE);
    if !package.join("dist/index.js").exists() {
        npm::build(top)?;
    }
    Ok(package)
}

/// The command that runs tests which need Chromium and a native node.
fn browser_tests(top: &Path, files: &str) -> Result<Line, String> {
    setup::system_package(&built(top)?, "node browser/there.mjs", "chromium-headless-shell")?;
    Ok(Line::parse(NODE_TEST).path(files).setting("REJOIN", workspace::program(top, "rejoin")?))
}

pub(crate) fn node(top: &Path) -> Result<(), String> {
    let package = built(top)?;
    run(top, "wasm/npm/node_modules/.bin/oxlint --report-unused-disable-directives --deny-warnings")?;
    for project in [
        "types",
        "types/server.json",
        "../../examples/playground",
        "../../examples/web",
        "../../examples/web/worker",
    ] {
        // The compiler then checks only the files that have changed, and those that use them.
        let state = folders::target().join("tsc").join(project.replace(['.', '/'], "_"));
        Line::parse("node_modules/.bin/tsc --incremental --tsBuildInfoFile")
            .path(state)
            .arguments(&["-p", project])
            .run(&package)?;
    }
    Line::parse(NODE_TEST).path("test/").run(&package)
}

pub(crate) fn browser(top: &Path) -> Result<(), String> {
    browser_tests(top, "browser/")?.run(&built(top)?)
}

/// Installs the tarballs outside the checkout. Runs bundlers and the released programs on them.
pub(crate) fn tarball(top: &Path) -> Result<(), String> {
    let (package, app) = (built(top)?, folders::target().join("bundlers"));
    let sources = package.join("bundlers");
    files::mirror(&sources, &files::tree(&sources), &app)?;
    // The version number does not change with the contents, so npm must not find an older copy.
    for ours in ["node_modules/rejoin", "node_modules/@rejoin"] {
        files::remove(&app.join(ours))?;
    }
    Line::parse("npm install --no-save --no-package-lock --no-audit --no-fund --prefer-offline")
        .path(npm::tarball(&package, &app)?)
        .path(dist::platform_tarball(top, &workspace::program(top, "rejoin")?, &app)?)
        .run(&app)?;
    browser_tests(top, "bundlers/bundlers.test.mjs")?.setting("APP", &app).run(&package)?;

    let released = top.join("tests/fixtures/0.1.0/programs.tar.gz");
    Line::parse("tar -xzf").path(released).path("wasm").run(&app)?;
    // The released test of the README writes its samples here.
    files::create_folder(&app.join("wasm/npm/same"))?;
    Line::parse(NODE_TEST).path("wasm/npm/test/").run(&app)
}

/// Compares the simulator in WebAssembly with the native one, and syncs pages with the desktop board.
pub(crate) fn native(top: &Path) -> Result<(), String> {
    let package = built(top)?;
    wasm::SIMULATOR.build(top, &package.join("same"))?;
    let traces =
        Line::of(&workspace::program(top, "rejoin-sim")?, "traces --seeds 200 --seed 1").output(top)?;
    files::write(&package.join("same/traces.txt"), traces)?;
    browser_tests(top, "native/")?.setting("HAND", workspace::scripted_desktop(top)?).run(&package)
}

/// An experiment: builds the module and the command with WebRTC, and tests a page that dials with it.
pub(crate) fn webrtc(top: &Path) -> Result<(), String> {
    npm::build(top)?;
    let (package, dist) = (top.join(npm::PACKAGE), folders::target().join("webrtc"));
    run(top, "cargo build --locked -p rejoin-cli --features webrtc")?;
    files::mirror(&package.join("dist"), &files::tree(&package.join("dist")), &dist)?;
    wasm::WEBRTC.build(top, &dist.join("network"))?;
    Line::parse(NODE_TEST)
        .path("webrtc/")
        .setting("REJOIN", folders::target().join("debug/rejoin"))
        .setting("REJOIN_DIST", format!("file://{}/", dist.display()))
        .run(&package)
}
