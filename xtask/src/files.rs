//! File operations whose errors name the file.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Makes the message for a failed operation on `path`.
pub(crate) fn cannot(verb: &str, path: &Path) -> impl Fn(io::Error) -> String + use<> {
    let what = format!("cannot {verb} {}", path.display());
    move |error| format!("{what}: {error}")
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, String> {
    fs::read(path).map_err(cannot("read", path))
}

pub(crate) fn read_text(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(cannot("read", path))
}

/// Whether the file exists and has exactly these contents.
pub(crate) fn holds(path: &Path, bytes: impl AsRef<[u8]>) -> bool {
    fs::read(path).is_ok_and(|found| found == bytes.as_ref())
}

pub(crate) fn create_folder(path: &Path) -> Result<(), String> {
    fs::create_dir_all(path).map_err(cannot("create", path))
}

/// Writes a file and creates its folder. An unchanged file keeps its time, so cargo does not build it again.
pub(crate) fn write(path: &Path, bytes: impl AsRef<[u8]>) -> Result<(), String> {
    if holds(path, &bytes) {
        return Ok(());
    }
    path.parent().map_or(Ok(()), create_folder)?;
    remove(path)?;
    fs::write(path, bytes).map_err(cannot("write", path))
}

/// Copies contents and permissions, as [`write`] writes.
pub(crate) fn copy(from: &Path, to: &Path) -> Result<(), String> {
    write(to, read(from)?)?;
    let permissions = fs::metadata(from).map_err(cannot("read", from))?.permissions();
    fs::set_permissions(to, permissions).map_err(cannot("write", to))
}

/// Calls `make` to write `result`, unless that was last made from the same inputs.
pub(crate) fn make_once(
    result: &Path,
    inputs: &[u8],
    make: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    let last_inputs = result.with_extension("inputs");
    if holds(&last_inputs, inputs) && result.exists() {
        return Ok(());
    }
    remove(&last_inputs)?;
    make()?;
    write(&last_inputs, inputs)
}

/// Removes a file or a folder, if it exists.
pub(crate) fn remove(path: &Path) -> Result<(), String> {
    let Ok(found) = fs::symlink_metadata(path) else { return Ok(()) };
    if found.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
        .map_err(cannot("remove", path))
}

/// The entries of a folder. A missing folder has none.
pub(crate) fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// All files below a folder, relative to it, except installed npm packages.
pub(crate) fn tree(folder: &Path) -> BTreeSet<PathBuf> {
    let (mut files, mut pending) = (BTreeSet::new(), entries(folder));
    while let Some(path) = pending.pop() {
        if path.is_symlink() || !path.is_dir() {
            files.extend(path.strip_prefix(folder).map(Path::to_owned));
        } else if !path.ends_with("node_modules") {
            pending.extend(entries(&path));
        }
    }
    files
}

/// Makes `to` hold exactly these files of `from`. Only files whose contents differ get a new time.
pub(crate) fn mirror(from: &Path, files: &BTreeSet<PathBuf>, to: &Path) -> Result<(), String> {
    tree(to).difference(files).try_for_each(|file| remove(&to.join(file)))?;
    files.iter().try_for_each(|file| copy(&from.join(file), &to.join(file)))
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn a_result_is_made_again_after_other_inputs_a_failure_or_its_loss() {
        let folder = tempfile::tempdir().unwrap();
        let result = folder.path().join("result");
        let makes = |inputs: &str| {
            let mut is_made = false;
            let make = || {
                is_made = true;
                write(&result, inputs)
            };
            make_once(&result, inputs.as_bytes(), make).unwrap();
            is_made
        };
        assert_eq!(["a", "a", "b", "a"].map(makes), [true, false, true, true]);
        make_once(&result, b"c", || write(&result, "half").and(Err("planted".into()))).unwrap_err();
        assert!(makes("a"));
        remove(&result).unwrap();
        assert!(makes("a"));
    }

    #[test]
    fn a_mirror_follows_contents_and_ignores_times() {
        let folder = tempfile::tempdir().unwrap();
        let at = |path| folder.path().join(path);
        let old = [("to/same", "1"), ("to/a/edited", "1"), ("to/gone", "1"), ("to/node_modules/kept", "1")];
        for (path, text) in old.into_iter().chain([("from/same", "1"), ("from/a/edited", "2")]) {
            write(&at(path), text).unwrap();
            fs::File::open(at(path)).unwrap().set_modified(UNIX_EPOCH).unwrap();
        }
        mirror(&at("from"), &tree(&at("from")), &at("to")).unwrap();
        let is_new = |path| fs::metadata(at(path)).unwrap().modified().unwrap() > UNIX_EPOCH;
        assert!(holds(&at("to/a/edited"), "2") && is_new("to/a/edited") && !is_new("to/same"));
        assert!(!at("to/gone").exists() && at("to/node_modules/kept").exists());
    }
}
