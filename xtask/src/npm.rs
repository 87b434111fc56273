//! Builds and packs the npm package.

use std::path::{Path, PathBuf};
use std::thread;

use crate::command::{Line, run};
use crate::wasm::{self, binder};
use crate::{files, folders, setup};

pub(crate) const PACKAGE: &str = "wasm/npm";
/// The parts of the entry module, in the order in which a page loads them.
const PARTS: [&str; 3] = ["dist/rejoin_bg.wasm", "dist/soon_bg.wasm", "dist/rest_bg.wasm"];
/// The script that acts like a page.
const PAGES: &str = "scripts/first.mjs";

/// Builds the package and packs it into `target/npm`.
pub(crate) fn pack(top: &Path) -> Result<(), String> {
    build(top)?;
    println!("packed {}", tarball(&top.join(PACKAGE), &folders::output(top).join("npm"))?.display());
    Ok(())
}

/// Packs a built package into `folder`, and returns the tarball's path.
pub(crate) fn tarball(package: &Path, folder: &Path) -> Result<PathBuf, String> {
    files::create_folder(folder)?;
    let name = Line::parse("npm pack --silent --pack-destination").path(folder).output(package)?;
    Ok(folder.join(name.trim()))
}

/// Builds the package into `wasm/npm/dist`.
pub(crate) fn build(top: &Path) -> Result<(), String> {
    let package = &top.join(PACKAGE);
    run(package, "node scripts/version.mjs")
        .map_err(|problem| format!("{problem}; the npm package needs Node 26 or later"))?;
    setup::install_missing(top)?;
    install_tools(package)?;
    files::remove(&package.join("dist"))?;
    // Linking uses one core, so one module is shrunk while the next is compiled.
    thread::scope(|scope| {
        let shrink = |module| scope.spawn(move || wasm::shrink(package, module));
        compile(top, &wasm::NETWORK, "network")?;
        let mut shrinking = vec![shrink("dist/network/network_bg.wasm")];
        compile(top, &wasm::DOCUMENT, "document")?;
        shrinking.push(shrink("dist/document/document_bg.wasm"));
        compile(top, &wasm::ENTRY, "")?;
        for types in ["inline-soon.d.ts", "inline-rest.d.ts"] {
            files::copy(&package.join("src").join(types), &package.join("dist").join(types))?;
        }
        run(package, "node_modules/.bin/tsc")?;
        split(top, package)?;
        shrinking.extend(PARTS.map(shrink));
        shrinking.into_iter().try_for_each(|task| task.join().expect("shrinking does not panic"))
    })?;
    run(package, "node scripts/finish.mjs")
}

/// Runs `npm ci`, unless it has run for these manifests.
fn install_tools(package: &Path) -> Result<(), String> {
    let wanted =
        [files::read(&package.join("package.json"))?, files::read(&package.join("package-lock.json"))?];
    let installed = package.join("node_modules/.installed");
    if !files::holds(&installed, wanted.concat()) {
        run(package, "npm ci --no-audit --no-fund")?;
    }
    files::write(&installed, wanted.concat())
}

fn compile(top: &Path, module: &wasm::Module, folder: &str) -> Result<(), String> {
    let [source, dist] = ["src", "dist"].map(|side| top.join(PACKAGE).join(side).join(folder));
    module.build(top, &dist)?;
    // The compiler reads types beside the sources. Users read them beside the scripts.
    files::copy(&dist.join("glue.d.ts"), &source.join("glue.d.ts"))?;
    files::copy(&source.join("inline.d.ts"), &dist.join("inline.d.ts"))
}

/// Splits the entry module into its parts. A script that acts like a page finds out when each function is first called.
fn split(top: &Path, package: &Path) -> Result<(), String> {
    let [whole, soon, rest] = PARTS.map(|part| package.join(part));
    let [marked, places] = ["marked.wasm", "marked.places"].map(|name| folders::target().join(name));
    binder("mark").path(&whole).path(&marked).run(top)?;
    // The result varies a little between runs. Keeping it lets `wasm::shrink` keep its results too.
    files::make_once(&places, &split_inputs(package, &marked)?, || {
        Line::parse(&format!("node --expose-gc {PAGES}")).path(&marked).path(&places).run(package)
    })?;
    binder("split")
        .path(&whole)
        .path(wasm::ENTRY.linked())
        .path(places)
        .path(&whole)
        .path(soon)
        .path(rest)
        .run(top)
}

/// All that decides which functions a page calls: the module, and the scripts that use it.
fn split_inputs(package: &Path, module: &Path) -> Result<Vec<u8>, String> {
    let dist = package.join("dist");
    let scripts = files::tree(&dist).into_iter().filter(|file| file.extension().is_some_and(|it| it == "js"));
    let inputs = scripts.map(|script| dist.join(script)).chain([package.join(PAGES), module.to_owned()]);
    Ok(inputs.map(|file| files::read(&file)).collect::<Result<Vec<_>, _>>()?.concat())
}
