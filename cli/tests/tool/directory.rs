//! The location and the permissions of the data directory. Regression: other users could list the ids of all spaces and join
//! them.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use crate::support::{Home, rejoin, said};

fn tree(path: &Path) -> Vec<PathBuf> {
    let below = fs::read_dir(path).into_iter().flatten().flatten().flat_map(|entry| tree(&entry.path()));
    below.chain([path.to_owned()]).collect()
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).expect("it exists").permissions().mode() & 0o777
}

fn open_to_all(path: &Path) {
    for path in tree(path) {
        let mode = if path.is_dir() { 0o755 } else { 0o644 };
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("ours");
    }
}

#[track_caller]
fn assert_private(path: &Path) {
    for path in tree(path) {
        assert_eq!(mode(&path), if path.is_dir() { 0o700 } else { 0o600 }, "{}", path.display());
    }
}

#[test]
fn new_and_old_directories_are_for_their_owner_only() {
    let home = Home::with_space("board");
    assert_private(home.data());
    home.ask("backup saved");
    fs::write(home.file(), "not a store").expect("written");
    home.line("restore saved").noted("set aside");
    assert_private(&home.data().join("quarantine"));
    open_to_all(home.data());
    home.ask("spaces");
    assert_private(home.data());
}

#[test]
fn files_of_other_programs_keep_their_modes() {
    let home = Home::with_space("board");
    let page = home.data().join("index.html");
    fs::write(&page, "").and(symlink(&page, home.data().join("labels/link"))).expect("written");
    open_to_all(home.data());
    home.ask("spaces");
    assert_eq!((mode(home.data()), mode(&page)), (0o755, 0o644));
    assert_private(&home.data().join("spaces"));
}

#[test]
fn a_relative_xdg_data_home_is_ignored() {
    let home = Home::empty();
    let run = |xdg: &Path, words: &[&str]| {
        let mut command = rejoin();
        command.current_dir(home.folder()).env("HOME", home.folder()).env("XDG_DATA_HOME", xdg).args(words);
        said(command)
    };
    run(Path::new("~/share"), &["--json", "new", "board"]).fine();
    assert!(home.folder().join(".local/share/rejoin").exists());
    run(&home.folder().join("xdg"), &["--json", "new", "other"]).fine();
    assert!(run(Path::new("xdg"), &["spaces"]).noted("--data xdg/rejoin").contains("board"));
}
