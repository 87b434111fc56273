//! `rejoin doctor`: finds problems on this device, and suggests fixes.
//!
//! This module checks the data directory, which works even if no node can be opened. The node checks the rest.
//! The output is meant for bug reports. It hides the home folder, and shortens space ids because they give access like a ticket.

#[cfg(unix)]
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::ExitCode;

#[cfg(unix)]
use indicatif::HumanBytes;
#[cfg(unix)]
use rustix::fs::{Access, access, statvfs};
use serde::Deserialize;

use crate::answer::{Said, Show};
use crate::commands::Check;
use crate::failure::{ERROR, Failure};
use crate::request::Request;
use crate::{dispatch, socket};

/// Less free space than this is reported as a problem.
#[cfg(unix)]
const LEAST_FREE: u64 = 256 * 1024 * 1024;

/// The node's part of the report.
#[derive(Deserialize)]
struct NodeReport {
    version: String,
    checks: Vec<Check>,
}

/// Runs all checks, and shows them as one value.
pub(crate) async fn run(data: &Path, request: &Request, show: &mut Show<'_>) -> Result<ExitCode, Failure> {
    let mut checks = vec![folder(data)];
    if data.is_dir() {
        #[cfg(unix)]
        checks.extend([disk(data), key(data)].into_iter().flatten());
        checks.extend(node(data, request).await);
    }
    let version =
        format!("{} on {} {}", env!("CARGO_PKG_VERSION"), std::env::consts::OS, std::env::consts::ARCH);
    checks.insert(0, Check::fine("version", version));
    let home = std::env::var(if cfg!(windows) { "USERPROFILE" } else { "HOME" }).unwrap_or_default();
    for check in &mut checks {
        check.check = redact(&check.check, &home);
        check.found = redact(&check.found, &home);
    }
    let is_fine = checks.iter().all(|check| check.ok);
    show(Said::Value(serde_json::to_value(&checks).expect("text is JSON")));
    Ok(if is_fine { ExitCode::SUCCESS } else { ExitCode::from(ERROR) })
}

fn folder(data: &Path) -> Check {
    let (what, place) = ("data directory", data.display().to_string());
    if !data.exists() {
        return Check::fine(
            what,
            format!("none yet at {place}: `rejoin new NAME` creates it, and --data selects another"),
        );
    }
    if !data.is_dir() {
        return Check::wrong(what, format!("{place} is not a folder"), "choose another with --data DIR");
    }
    #[cfg(unix)]
    let (access, fix) = (
        access(data, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK),
        "run `chmod u+rwx` on it, as its owner",
    );
    #[cfg(windows)]
    let (access, fix) = (tempfile::tempfile_in(data).map(drop), "give your account full control of it");
    match access {
        Ok(()) => Check::fine(what, place),
        Err(error) => Check::wrong(what, format!("{place} cannot be written: {error}"), fix),
    }
}

#[cfg(unix)]
fn disk(data: &Path) -> Option<Check> {
    let facts = statvfs(data).ok()?;
    let free = facts.f_bavail.saturating_mul(facts.f_frsize);
    let found = format!("{} free", HumanBytes(free));
    Some(match free < LEAST_FREE {
        true => Check::wrong("disk", found, "free some space: writes fail on a full disk"),
        false => Check::fine("disk", found),
    })
}

#[cfg(unix)]
fn key(data: &Path) -> Option<Check> {
    let mode = std::fs::metadata(data.join("device.key")).ok()?.permissions().mode();
    Some(match mode & 0o077 {
        0 => Check::fine("key", "only its owner can read it".into()),
        _ => Check::wrong(
            "key",
            "other users can read the device key".into(),
            "run `chmod 600` on device.key in the data directory",
        ),
    })
}

/// Checks the lock, and adds the checks of the node.
async fn node(data: &Path, request: &Request) -> Vec<Check> {
    let runs = socket::answers(data).await;
    let holder = std::fs::read_to_string(data.join("lock")).unwrap_or_default();
    let mut report: Option<NodeReport> = None;
    let mut collect = |said| {
        if let Said::Value(value) = said {
            report = serde_json::from_value(value).ok();
        }
        true
    };
    let asked = dispatch::run(data, request, &mut collect).await;
    let lock = match &asked {
        Err(failure) if failure.is_locked() => {
            let fix = "stop that program, or wait until it ends";
            return vec![Check::wrong("lock", failure.words.clone(), fix)];
        }
        Ok(_) if runs => {
            Check::fine("lock", format!("a node runs here, process {}, and answers", holder.trim()))
        }
        Err(_) if runs => Check::fine("lock", format!("a node runs here, process {}", holder.trim())),
        _ => Check::fine("lock", "free".into()),
    };
    let mut checks = vec![lock];
    match (asked, report) {
        (_, Some(NodeReport { version, checks: more })) => {
            if version != env!("CARGO_PKG_VERSION") {
                checks.push(Check::wrong(
                    "node",
                    format!("the running node has version {version}"),
                    "restart `rejoin serve`",
                ));
            }
            checks.extend(more);
        }
        (Err(failure), None) => {
            checks.push(Check::wrong(
                "node",
                failure.words,
                "fix the problems above, or `rejoin restore` a backup into another --data DIR",
            ));
        }
        (Ok(_), None) => {
            checks.push(Check::wrong(
                "node",
                "the running node has another version".into(),
                "restart `rejoin serve`",
            ));
        }
    }
    checks
}

/// Shortens space ids, and replaces the home folder with `~`.
fn redact(text: &str, home: &str) -> String {
    let text = if home.len() > 1 { text.replace(home, "~") } else { text.to_owned() };
    let mut out = String::new();
    let mut rest = text.as_str();
    while let Some(first) = rest.chars().next() {
        let is_hex = |letter: char| letter.is_ascii_hexdigit();
        let end = rest.find(|letter| is_hex(letter) != is_hex(first)).unwrap_or(rest.len());
        match &rest[..end] {
            id if is_hex(first) && id.len() >= 32 => out.extend([&id[..8], ".."]),
            word => out.push_str(word),
        }
        rest = &rest[end..];
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_ids_and_the_home_folder_are_hidden() {
        let id = "0123456789abcdef".repeat(4);
        let text = format!("/users/ada/data/spaces/{id}.redb of {id} is bad");
        assert_eq!(redact(&text, "/users/ada"), "~/data/spaces/01234567...redb of 01234567.. is bad");
        assert_eq!(redact("1234 bytes é", "/"), "1234 bytes é");
    }
}
