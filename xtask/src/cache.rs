//! The build folder outside the checkout. It survives a run, and may be deleted between runs.
//!
//! Cargo judges a source file by its time and its path within the workspace. That is wrong for a folder that several
//! checkouts share, so the cache records which one built last.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use crate::command::Line;
use crate::files::{self, cannot};
use crate::folders;

/// A cache that is larger at the start of a command is emptied.
const LIMIT_BYTES: u64 = 30_000_000_000;

/// Prepares the cache for builds of `source`. Other commands wait until the returned lock is dropped.
pub(crate) fn lock(top: &Path, source: &Path) -> Result<File, String> {
    files::create_folder(&folders::cache())?;
    let path = folders::cache().join("lock");
    let lock = File::create(&path).map_err(cannot("create", &path))?;
    if lock.try_lock().is_err() {
        eprintln!("waiting for another xtask that uses {}", folders::cache().display());
        lock.lock().map_err(cannot("lock", &path))?;
    }
    prepare(&folders::target(), &Line::parse("rustc -vV").output(top)?, source, LIMIT_BYTES)?;
    Ok(lock)
}

fn prepare(target: &Path, compiler: &str, source: &Path, limit: u64) -> Result<(), String> {
    let size = |file: &PathBuf| fs::symlink_metadata(target.join(file)).map_or(0, |found| found.len());
    let built = files::tree(target);
    let source = source.as_os_str().as_encoded_bytes();
    if !files::holds(&target.join("compiler"), compiler) || built.iter().map(size).sum::<u64>() > limit {
        eprintln!("starting with an empty cache in {}", target.display());
        files::remove(target)?;
    } else if !files::holds(&target.join("source"), source) {
        let ours = built.iter().filter(|file| is_own_fingerprint(file));
        ours.into_iter().try_for_each(|file| files::remove(&target.join(file)))?;
    }
    files::write(&target.join("compiler"), compiler)?;
    files::write(&target.join("source"), source)
}

/// Whether cargo uses this file to remember that a package of this repository is up to date.
fn is_own_fingerprint(file: &Path) -> bool {
    let parts: Vec<_> = file.iter().filter_map(|part| part.to_str()).collect();
    let [.., "build", package, _, "fingerprint", _] = parts[..] else { return false };
    package.starts_with("rejoin") || package == "xtask"
}

/// A git command for a scratch repository whose work tree is the current folder. The checkout's own stays untouched.
pub(crate) fn git(repository: &Path, words: &str) -> Line {
    let line = Line::parse(&format!("git --git-dir={{repository}} --work-tree=. {words}"));
    line.fill("repository", repository).setting("GIT_CONFIG_GLOBAL", "/dev/null")
}

/// Copies the files that git does not ignore to [`folders::source`].
pub(crate) fn copy_checkout(top: &Path) -> Result<(), String> {
    let empty = folders::target().join("empty.git");
    git(&empty, "init --quiet").output(top)?;
    let listed = git(&empty, "ls-files -z --others --exclude-standard").output(top)?;
    let listed = listed.split('\0').map(PathBuf::from).filter(|file| top.join(file).is_file());
    files::mirror(top, &listed.collect(), &folders::source())
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    /// Without [`prepare`], cargo runs the first checkout's program in the second, whose files are older than the build.
    #[test]
    fn a_second_checkout_gets_its_own_code() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("target");
        for name in ["first", "second"] {
            let (top, main) = (folder.path().join(name), format!("fn main() {{ print!(\"{name}\") }}"));
            files::write(&top.join("Cargo.toml"), "package = { name = 'rejoin', edition = '2024' }").unwrap();
            files::write(&top.join("src/main.rs"), main).unwrap();
            File::open(top.join("src/main.rs")).unwrap().set_modified(UNIX_EPOCH).unwrap();
            prepare(&target, "rustc", &top, u64::MAX).unwrap();
            assert_eq!(
                Line::parse("cargo run --quiet --target-dir").path(&target).output(&top).unwrap(),
                name
            );
        }
    }

    #[test]
    fn dependencies_stay_until_the_compiler_changes_or_the_limit_is_passed() {
        let folder = tempfile::tempdir().unwrap();
        let built = folder.path().join("debug/build/serde/1/fingerprint/lib-serde");
        let survives = |compiler, source, limit| {
            files::write(&built, [0; 100]).unwrap();
            prepare(folder.path(), compiler, Path::new(source), limit).unwrap();
            built.exists()
        };
        assert!(!survives("1.95", "a", 1000), "of an unknown compiler");
        assert!(survives("1.95", "b", 1000));
        assert!(!survives("1.96", "b", 1000));
        assert!(!survives("1.96", "b", 99));
    }
}
