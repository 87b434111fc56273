//! Makes the packages: the crates, the npm tarballs and an archive of the command. Nothing is published.

use std::env::consts::{ARCH, OS};
use std::path::{Path, PathBuf};

use crate::command::{self, Line};
use crate::{files, folders, npm};

pub(crate) const CRATES: [&str; 9] = [
    "rejoin-core",
    "rejoin-net",
    "rejoin",
    "rejoin-agree",
    "rejoin-fleet",
    "rejoin-forms",
    "rejoin-gateway",
    "rejoin-demo",
    "rejoin-cli",
];

/// Makes all packages in `target/dist`.
pub(crate) fn run(top: &Path) -> Result<(), String> {
    let folder = folders::output(top).join("dist");
    files::remove(&folder)?;
    crates(top, &folder)?;
    command::run(top, "cargo build --locked --profile dist -p rejoin-cli")?;
    let program = folders::target().join("dist/rejoin");
    archive(top, &program, &folder)?;
    platform_tarball(top, &program, &folder)?;
    npm::build(top)?;
    npm::tarball(&top.join(npm::PACKAGE), &folder)?;
    Line::parse("ls -l").path(&folder).run(top)
}

/// The version of the workspace.
pub(crate) fn version(top: &Path) -> Result<String, String> {
    let id = Line::parse("cargo pkgid rejoin-core").output(top)?;
    Ok(id.trim().rsplit_once('@').ok_or(format!("`{id}` names no version"))?.1.to_owned())
}

/// Packs the crates into `folder`. The CI step `install` builds them.
pub(crate) fn crates(top: &Path, folder: &Path) -> Result<(), String> {
    let packages = CRATES.join(" -p ");
    command::run(top, &format!("cargo package --quiet --locked --allow-dirty --no-verify -p {packages}"))?;
    let (version, packed) = (version(top)?, folders::target().join("package"));
    let names = CRATES.map(|name| format!("{name}-{version}.crate"));
    names.iter().try_for_each(|name| files::copy(&packed.join(name), &folder.join(name)))
}

/// Packs the command with its licences into `folder`, and returns the archive's path.
pub(crate) fn archive(top: &Path, program: &Path, folder: &Path) -> Result<PathBuf, String> {
    let name = format!("rejoin-{}-{ARCH}-{OS}", version(top)?);
    let (contents, archive) = (folder.join(&name), folder.join(format!("{name}.tar.gz")));
    for file in ["README.md", "LICENSE-MIT", "LICENSE-APACHE"] {
        files::copy(&top.join(file), &contents.join(file))?;
    }
    files::copy(&top.join("demo/data/README.md"), &contents.join("LICENSE-demo-data.md"))?;
    Line::parse("strip -o rejoin").path(program).run(&contents)?;
    Line::parse("tar -czf").path(&archive).path(&name).run(folder)?;
    files::remove(&contents)?;
    Ok(archive)
}

/// Packs the command as the npm package that `npx rejoin` starts, and returns the tarball's path.
pub(crate) fn platform_tarball(top: &Path, program: &Path, folder: &Path) -> Result<PathBuf, String> {
    let package = folders::target().join("platform");
    Line::parse("node wasm/npm/scripts/platform.mjs").path(program).path(&package).run(top)?;
    command::run(&package, "strip rejoin")?;
    npm::tarball(&package, folder)
}
