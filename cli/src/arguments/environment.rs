//! Settings from environment variables.

use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use rejoin::Builder;
use rejoin_fleet::Timing;

use crate::failure::{Failure, talk};

/// The data directory to use without `--data`.
pub(crate) fn default_directory() -> Result<PathBuf, Failure> {
    let from = |name: &str, below: &str| {
        std::env::var_os(name).filter(|value| !value.is_empty()).map(|base| PathBuf::from(base).join(below))
    };
    // The XDG specification asks to ignore a relative path. It would name other data in each working directory.
    let (xdg, ignored) = match from("XDG_DATA_HOME", "rejoin") {
        Some(path) if path.is_relative() => (None, Some(path)),
        path => (path, None),
    };
    if let Some(old) = ignored.filter(|old| old.join("device.key").exists()) {
        talk(&format!(
            "XDG_DATA_HOME is ignored because it is relative: use --data {} for the data there",
            old.display()
        ));
    }
    xdg.or_else(|| from("HOME", ".local/share/rejoin")).or_else(|| from("APPDATA", "rejoin")).ok_or_else(
        || Failure::other("no home folder was found: name a data directory with --data DIR".into()),
    )
}

/// The passphrase of the device key: from a variable, or from a command, which can read it from the system's keychain.
fn passphrase() -> Result<Option<String>, Failure> {
    /// The command may prompt the user, so a retry on a locked directory must not run it again.
    static ANSWER: OnceLock<String> = OnceLock::new();
    if let known @ Some(_) = std::env::var("REJOIN_PASSPHRASE").ok().or_else(|| ANSWER.get().cloned()) {
        return Ok(known);
    }
    let Ok(line) = std::env::var("REJOIN_PASSPHRASE_COMMAND") else { return Ok(None) };
    let (shell, flag) = if cfg!(windows) { ("cmd", "/C") } else { ("sh", "-c") };
    // The command may prompt on the terminal.
    let ran =
        std::process::Command::new(shell).args([flag, &line]).stderr(std::process::Stdio::inherit()).output();
    let failed =
        |why: String| Failure::other(format!("$REJOIN_PASSPHRASE_COMMAND gave no passphrase: {why}"));
    let output = ran.map_err(|error| failed(error.to_string()))?;
    let text = String::from_utf8(output.stdout).map_err(|_| failed("its output is not UTF-8".into()))?;
    match text.lines().next().filter(|first| output.status.success() && !first.is_empty()) {
        Some(first) => Ok(Some(ANSWER.get_or_init(|| first.to_owned()).clone())),
        None => Err(failed(format!("`{line}` ended with {}", output.status))),
    }
}

/// Applies the environment: the device's name in closed spaces, the passphrase, and two rarely needed sizes.
///
/// `REJOIN_LOG_BYTES` limits the log of recent changes; 0 makes every sync a bulk sync. `REJOIN_CHUNK_BYTES` limits a sync frame.
pub(crate) fn tuned(builder: Builder) -> Result<Builder, Failure> {
    let name = std::env::var("HOSTNAME").or_else(|_| std::fs::read_to_string("/proc/sys/kernel/hostname"));
    let mut builder = builder.called(name.unwrap_or_default().trim());
    if let Some(passphrase) = passphrase()? {
        builder = builder.passphrase(passphrase);
    }
    let number = |name| std::env::var(name).ok()?.parse::<u64>().ok();
    if let Some(bytes) = number("REJOIN_LOG_BYTES") {
        builder = builder.log_bytes(bytes);
    }
    if let Some(bytes) = number("REJOIN_CHUNK_BYTES").and_then(|bytes| usize::try_from(bytes).ok()) {
        builder = builder.chunk_bytes(bytes);
    }
    Ok(builder)
}

/// The times of a hub in a fleet. `REJOIN_LINGER_SECONDS` sets how long a new space stays on a hub that is no holder.
pub(crate) fn fleet_timing() -> Timing {
    let seconds = std::env::var("REJOIN_LINGER_SECONDS").ok().and_then(|text| text.parse().ok());
    let linger = seconds.map(|seconds: u32| Duration::from_secs(seconds.into()));
    Timing { linger: linger.unwrap_or(Timing::default().linger), ..Timing::default() }
}
