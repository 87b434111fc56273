//! Folders and files for their owner only. The file names alone are secret: the id of an open space is enough to join it.

use std::fs::{DirBuilder, File};
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rejoin_net::store::owners_file;

/// Creates a folder and its missing parents with mode 0700.
pub(super) fn create_folder(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Writes a file. A new one gets mode 0600.
pub(super) fn write(path: &Path, text: &str) -> io::Result<()> {
    owners_file(path, File::options().write(true).create(true).truncate(true))?.write_all(text.as_bytes())
}

/// Removes the access of group and others from the `own` entries of a directory, and from the files in those.
///
/// The directory itself changes only if it holds nothing else, because it may be a home or a shared folder.
#[cfg(unix)]
pub(super) fn tighten(directory: &Path, own: &[&str]) {
    let entries = |folder: &Path| std::fs::read_dir(folder).into_iter().flatten().flatten();
    for path in own.iter().map(|name| directory.join(name)) {
        // Others cannot reach the files of a private folder, and a hub may have very many.
        if mode_if_exposed(&path).is_some() {
            entries(&path).for_each(|entry| restrict(&entry.path()));
            restrict(&path);
        }
    }
    if entries(directory).all(|entry| own.iter().any(|name| entry.file_name() == *name)) {
        // With the dot, a link to the directory is followed.
        restrict(&directory.join("."));
    }
}

/// The mode of a file or folder to which group or others have access.
#[cfg(unix)]
fn mode_if_exposed(path: &Path) -> Option<u32> {
    let facts = path.symlink_metadata().ok()?;
    let mode = facts.permissions().mode();
    // The sticky bit marks a shared folder such as /tmp.
    (!facts.is_symlink() && mode & 0o077 != 0 && mode & 0o1000 == 0).then_some(mode)
}

#[cfg(unix)]
fn restrict(path: &Path) {
    if let Some(mode) = mode_if_exposed(path) {
        // This fails on FAT, on read-only disks and for another user's files. The data is still usable there.
        let _ = std::fs::set_permissions(path, PermissionsExt::from_mode(mode & !0o077));
    }
}
