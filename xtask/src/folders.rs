//! Where xtask builds, and where it puts what it makes.

use std::env;
use std::path::{Path, PathBuf};

/// `$XDG_CACHE_HOME/rejoin`, or `~/.cache/rejoin`.
pub(crate) fn cache() -> PathBuf {
    let chosen = env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    chosen.or_else(|| Some(env::home_dir()?.join(".cache"))).unwrap_or_else(env::temp_dir).join("rejoin")
}

/// Cargo's target folder for every command that xtask starts.
pub(crate) fn target() -> PathBuf {
    cache().join("target")
}

/// The copy of the checkout in which CI runs. Its fixed path lets a fresh clone reuse incremental builds.
pub(crate) fn source() -> PathBuf {
    cache().join("source")
}

/// Where packages and pages go: the target folder of the checkout.
pub(crate) fn output(top: &Path) -> PathBuf {
    top.join(env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into()))
}
