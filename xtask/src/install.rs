//! Uses the packages outside the checkout, as their users do: the crates, the archive, and the crate from a git address.

use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::command::Line;
use crate::{cache, dist, files, folders, quick_start, workspace};

/// What the README's program needs beside rejoin.
const DEPENDENCIES: &str = r#"
serde = { version = "1", features = ["derive"] }
tokio = { version = "1", features = ["macros", "rt-multi-thread", "signal"] }
"#;

pub(crate) fn run(top: &Path) -> Result<(), String> {
    let folder = folders::target().join("install");
    let packages = folder.join("packages");
    files::remove(&packages)?;
    dist::crates(top, &packages)?;
    from_crates(top, &packages, &folder.join("crates"))?;
    from_git(top, &packages.join("rejoin.git"), &folder.join("git"))?;

    let archive = dist::archive(top, &workspace::program(top, "rejoin")?, &packages)?;
    Line::parse("tar --strip-components 1 -xzf").path(archive).run(&packages)?;
    let commands = [packages.join("rejoin"), folder.join("crates/target/debug/rejoin")];
    Line::of(&commands[0], "demo --rows 900 --edits 400 --seconds 2.5").run(&packages)?;
    Line::parse("bash tests/released/two-builds.sh").path(&commands[0]).path(&commands[1]).run(top)
}

/// Builds the README's program and the command from the packed crates alone.
fn from_crates(top: &Path, packages: &Path, app: &Path) -> Result<(), String> {
    let version = dist::version(top)?;
    let mut rest =
        String::from("members = ['rejoin-cli']\ndefault-members = ['.', 'rejoin-cli']\n[patch.crates-io]\n");
    for name in dist::CRATES {
        Line::parse(&format!("tar -xzf {name}-{version}.crate")).run(packages)?;
        // All files of a crate have one fixed time, which would hide changes from cargo.
        let unpacked = packages.join(format!("{name}-{version}"));
        files::mirror(&unpacked, &files::tree(&unpacked), &app.join(name))?;
        rest += &format!("{name} = {{ path = '{name}' }}\n");
    }
    // With the features and the profile of the tests, no dependency is built again. `from_git` has an app's own features.
    let features = top.join("tests/features");
    let rejoin = format!("'{version}'\nrejoin-features.path = '{}'", features.display());
    write_app(top, app, &rejoin, &rest, &["rejoin"])?;
    build_and_run(app)
}

/// Commits the checkout to a scratch repository, and builds the README's program with what cargo fetches from it.
fn from_git(top: &Path, repository: &Path, app: &Path) -> Result<(), String> {
    const REBUILT: &[&str] = &["rejoin", "automerge"];
    // With a fixed date, equal files give an equal commit, which cargo has fetched before.
    const DATE: &str = "2026-01-01T00:00:00Z";
    let commit = "-c user.name=xtask -c user.email=xtask@example.org commit --quiet --message snapshot";
    for words in ["init --quiet --initial-branch=main", "add --all", commit] {
        cache::git(repository, words)
            .setting("GIT_AUTHOR_DATE", DATE)
            .setting("GIT_COMMITTER_DATE", DATE)
            .run(top)?;
    }
    write_app(top, app, &format!("{{ git = 'file://{}' }}", repository.display()), "", REBUILT)?;
    // Cargo compiles each new commit from nothing. At a fixed path, the files that it has fetched build incrementally.
    let (fetched, fixed) = (fetched_checkout(app)?, app.with_file_name("git-checkout"));
    let mut listed = files::tree(&fetched);
    listed.retain(|file| !file.starts_with(".git"));
    files::mirror(&fetched, &listed, &fixed)?;
    write_app(top, app, &format!("{{ path = '{}' }}", fixed.display()), "", REBUILT)?;
    build_and_run(app)
}

/// Lets cargo fetch and resolve the dependencies of a program. Returns the folder in which it has put rejoin.
fn fetched_checkout(app: &Path) -> Result<PathBuf, String> {
    let metadata = Line::parse("cargo metadata --format-version 1").output(app)?;
    let metadata: Value = serde_json::from_str(&metadata).map_err(|error| error.to_string())?;
    let rejoin =
        metadata["packages"].as_array().into_iter().flatten().find(|package| package["name"] == "rejoin");
    let folder = rejoin.and_then(|package| Path::new(package["manifest_path"].as_str()?).parent());
    Ok(folder.ok_or("cargo did not find rejoin at its git address")?.to_owned())
}

/// Writes the README's program as a package with this dependency on rejoin.
fn write_app(top: &Path, app: &Path, rejoin: &str, workspace: &str, rebuilt: &[&str]) -> Result<(), String> {
    let profile = dev_profile(&files::read_text(&top.join("Cargo.toml"))?, rebuilt);
    let package = "[package]\nname = 'board'\nedition = '2024'";
    let manifest = format!(
        "{package}\n[dependencies]\nrejoin = {rejoin}{DEPENDENCIES}[workspace]\n{workspace}{profile}"
    );
    files::write(&app.join("Cargo.toml"), manifest)?;
    files::write(&app.join("src/main.rs"), quick_start::source(top)?)?;
    for file in ["Cargo.lock", "rust-toolchain.toml"] {
        files::copy(&top.join(file), &app.join(file))?;
    }
    Ok(())
}

fn build_and_run(app: &Path) -> Result<(), String> {
    // The build folder is shared. The target folder is not, or this command would replace the tested one.
    Line::parse("cargo build --target-dir target")
        .setting("CARGO_BUILD_BUILD_DIR", folders::target())
        .run(app)?;
    quick_start::run(&app.join("target/debug/board"))
}

/// The workspace's dev profile, so that dependencies are reused. The crates that are `rebuilt` anyway are not optimised.
fn dev_profile(manifest: &str, rebuilt: &[&str]) -> String {
    let mut is_dev = false;
    let lines = manifest.split_inclusive('\n').filter(|line| {
        if line.starts_with('[') {
            is_dev = line.starts_with("[profile.dev");
        }
        is_dev && !rebuilt.iter().any(|name| line.starts_with(name))
    });
    lines.collect()
}
