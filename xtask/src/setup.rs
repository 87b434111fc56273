//! Installs what the steps need and this machine lacks: parts of the toolchain, cargo tools and system packages.
//!
//! Without rustup, no part of the toolchain is installed. The first step that lacks one says so.

use std::env;
use std::fs::File;
use std::path::Path;
use std::process::Command;

use crate::command::{Line, run};
use crate::{files, folders};

/// (what `rustup WHAT list` calls the group, the wanted members)
const WANTED: &[(&str, &[&str])] =
    &[("component", &["clippy", "rustfmt"]), ("target", &["wasm32-unknown-unknown"])];

/// Installs what is missing. An error means that rustup is there and could not do it.
pub(crate) fn install_missing(top: &Path) -> Result<(), String> {
    for (group, members) in WANTED {
        let Some(installed) = installed(top, group) else {
            println!("rustup is not there: using the toolchain as it is");
            return Ok(());
        };
        for member in missing(&installed, members) {
            run(top, &format!("rustup {group} add {member}"))
                .map_err(|problem| format!("{problem}; is the network reachable?"))?;
        }
    }
    Ok(())
}

/// Installs a Debian package if the command `probe` fails in `folder`.
pub(crate) fn system_package(folder: &Path, probe: &str, package: &str) -> Result<(), String> {
    if Line::parse(probe).capture(folder).is_ok_and(|(works, _)| works) {
        return Ok(());
    }
    let _lock = lock_apt()?;
    run(folder, "apt-get update")
        .and_then(|()| run(folder, &format!("apt-get install -y --no-install-recommends {package}")))
        .map_err(|problem| format!("{problem}; the tests need {package}: install it, and run them again"))
}

/// Builds a tool in the cache, unless that version is there or on the `PATH`. Returns a `PATH` that has it.
pub(crate) fn cargo_tool(top: &Path, tool: &str, package: &str, version: &str) -> Result<String, String> {
    let tools = folders::target().join("tools");
    let path = format!("{}:{}", tools.join("bin").display(), env::var("PATH").unwrap_or_default());
    let shown = Line::parse(&format!("{tool} --version")).setting("PATH", &path).capture(top);
    if !shown.is_ok_and(|(found, text)| found && text.split_whitespace().nth(1) == Some(version)) {
        Line::parse(&format!("cargo install {package} --version {version} --locked --debug --root"))
            .path(tools)
            .run(top)?;
    }
    Ok(path)
}

/// Waits until no other step uses apt, which would fail instead of waiting.
pub(crate) fn lock_apt() -> Result<File, String> {
    files::create_folder(&folders::target())?;
    let path = folders::target().join("apt.lock");
    File::create(&path).and_then(|file| file.lock().map(|()| file)).map_err(files::cannot("lock", &path))
}

/// What rustup lists as installed for the toolchain of this folder, or `None` without rustup.
fn installed(top: &Path, group: &str) -> Option<String> {
    let output =
        Command::new("rustup").args([group, "list", "--installed"]).current_dir(top).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// rustup lists a component with the host after its name (`clippy-x86_64-unknown-linux-gnu`), but not a target.
fn missing<'a>(installed: &str, wanted: &[&'a str]) -> Vec<&'a str> {
    let is_there = |name: &&str| {
        installed
            .lines()
            .any(|line| line == *name || line.strip_prefix(*name).is_some_and(|rest| rest.starts_with('-')))
    };
    wanted.iter().copied().filter(|name| !is_there(name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_missing_is_installed() {
        let listed = "cargo-x86_64-unknown-linux-gnu\nclippy-x86_64-unknown-linux-gnu\n";
        assert_eq!(missing(listed, &["clippy", "rustfmt"]), ["rustfmt"]);
        assert_eq!(missing("wasm32-unknown-unknown\n", &["wasm32-unknown-unknown"]), [""; 0]);
    }
}
