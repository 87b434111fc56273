//! `rejoin backup` and `rejoin restore`: round trips, errors, and what a kill or a full disk leaves behind.
//!
//! `REJOIN_BACKUP_FLIPS` sets how many damaged copies are tested.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rejoin_testkit::setting;
use serde_json::Value;

use crate::disk::Disk;
use crate::support::{Home, Pair, Process, Random, rows, wait_for};

const ERROR: i32 = 1;
const DAMAGED: i32 = 4;

/// Creates two spaces with several kinds of object.
fn lived() -> Home {
    let home = Home::with_space("board");
    home.run_with(&["import", "board/m", "-"], rows(0..300, 60).as_bytes()).fine();
    home.json(&["set", "add", "board/s", "red"]);
    home.json(&["counter", "add", "board/n", "7"]);
    home.json(&["map", "rm", "board/m", "k000007"]);
    home.json(&["new", "plan"]);
    home.json(&["register", "put", "plan/title", "Plan"]);
    home
}

/// Returns a path next to the data directory, as a string.
fn beside(home: &Home, name: &str) -> String {
    home.folder().join(name).into_os_string().into_string().expect("text")
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    files
}

#[test]
fn a_backup_is_restored_in_another_directory() {
    let home = lived();
    let (all, one) = (beside(&home, "all"), beside(&home, "one"));
    let saved = home.json(&["backup", &all]);
    assert_eq!(saved["spaces"].as_array().map(Vec::len), Some(2), "{saved}");
    home.json(&["backup", "plan", &one]);
    let serving = home.serve(&[]);
    home.json(&["backup", &all]);
    serving.stop();

    let other = Home::empty();
    let restored = other.json(&["restore", &all]);
    for (space, restored) in
        home.json(&["spaces"]).as_array().expect("two").iter().zip(restored.as_array().expect("two"))
    {
        let name = space["name"].as_str().expect("a name");
        let found = other.json(&["spaces"]);
        let found = found.as_array().and_then(|all| all.iter().find(|found| found["name"] == name));
        assert_eq!(found.expect("restored")["root"], space["root"], "{restored}");
        assert_eq!(other.json(&["export", name]), home.json(&["export", name]));
    }
    other.json(&["verify"]);
    let third = Home::empty();
    assert_eq!(third.json(&["restore", &all, "plan", "--as", "copy"])[0]["name"], "copy");
    third.refused(&["restore", &all], ERROR, "is here already");
    assert_eq!(third.json(&["restore", &all, "board"])[0]["name"], "board");
    assert_eq!(third.json(&["spaces"]).as_array().map(Vec::len), Some(2));
    // Restore through a running node, with a relative path.
    let fourth = Home::empty();
    let serving = fourth.serve(&[]);
    let mut relative = fourth.command(&["--json", "restore", "one"]);
    relative.current_dir(home.folder());
    assert_eq!(crate::support::said(relative).json()[0]["name"], "plan");
    assert_eq!(fourth.json(&["register", "get", "plan/title"])["value"], "Plan");
    serving.stop();
}

#[test]
fn a_failed_backup_or_restore_reports_why_and_changes_nothing() {
    let home = lived();
    let backup = beside(&home, "b");
    let other = beside(&home, "letter");
    fs::write(&other, "dear all").expect("written");
    home.refused(&["backup", "board", &other], ERROR, "is not a backup: choose another name");
    assert_eq!(fs::read(&other).expect("read"), b"dear all");
    let file = home.files()[0].clone();
    let before = home.json(&["spaces"]);
    home.refused(&["backup", "board", file.to_str().expect("text")], ERROR, "is not a backup");
    assert_eq!(home.json(&["spaces"]), before);
    home.refused(&["backup", "nowhere", &backup], ERROR, "there is no space `nowhere`");
    home.refused(&["backup", &beside(&home, "no/such/folder")], ERROR, "No such file");
    home.refused(&["backup", "board", home.data().to_str().expect("text")], ERROR, "is not a backup");
    home.refused(&["backup", "-"], 2, "needs a file");
    Home::empty().refused(&["backup", &backup], ERROR, "there is no space yet");
    home.json(&["backup", "board", &backup]);
    home.refused(&["restore", &backup], ERROR, "is here already");
    home.refused(&["restore", &backup, "plan"], ERROR, "there is board");
    let empty = Home::empty();
    empty.refused(&["restore", &other], ERROR, "is not a backup");
    empty.refused(&["restore", &backup, "board", "--as", "a b"], ERROR, "cannot name a space");
    empty.refused(&["restore", &beside(&home, "none")], ERROR, "No such file");
    assert_eq!(empty.json(&["spaces"]), serde_json::json!([]));
    // A backup from a later version.
    let mut newer = fs::read(&backup).expect("read");
    newer[8] = 200;
    fs::write(&backup, newer).expect("written");
    empty.refused(&["restore", &backup], ERROR, "update rejoin");
}

#[test]
fn no_damaged_backup_is_restored() {
    let flips = setting("REJOIN_BACKUP_FLIPS", 24_usize);
    let home = lived();
    let backup = beside(&home, "b");
    home.json(&["backup", &backup]);
    let sound = fs::read(&backup).expect("read");
    let other = Home::empty();
    other.json(&["init"]);
    let mut random = Random(0x2545_f491_4f6c_dd1d);
    for round in 0..flips {
        let mut bytes = sound.clone();
        if round % 4 == 0 {
            bytes.truncate(random.below(bytes.len()));
        } else {
            bytes[random.below(sound.len())] ^= 1 << random.below(8);
        }
        fs::write(&backup, &bytes).expect("written");
        let verified = other.run(&["--json", "verify", &backup]);
        let found: Value = serde_json::from_str(&verified.out).expect("JSON");
        assert_eq!(found[0]["sound"], false, "{verified:?}");
        // A damaged magic number or version is reported as an ordinary error, not as damage.
        assert!([DAMAGED, ERROR].contains(&verified.code), "{verified:?}");
        let restored = other.run(&["restore", &backup]);
        assert_eq!(restored.code, verified.code, "{restored:?}");
        assert_eq!(files_in(&other.data().join("spaces")), Vec::<PathBuf>::new(), "nothing was made");
    }
    println!("{flips} damaged backups: all refused, nothing made");
    fs::write(&backup, &sound).expect("written");
    assert_eq!(other.json(&["verify", &backup])[0]["sound"], true);
    other.json(&["restore", &backup]);
}

/// Lists all files beside the data directory and the backup `b`, so that a temporary file is found under any name.
fn leftovers(home: &Home) -> Vec<PathBuf> {
    files_in(home.folder()).into_iter().filter(|file| file != home.data() && !file.ends_with("b")).collect()
}

/// Kills a command repeatedly, later each time, until one run finishes.
fn killed(what: &str, start: impl Fn() -> Process, after: &mut dyn FnMut()) {
    let mut kills = 0;
    for round in 0_u64.. {
        let mut process = start();
        std::thread::park_timeout(Duration::from_millis(2 * round * round));
        if process.has_ended() {
            assert_eq!(process.finish().code, 0);
            break;
        }
        process.kill();
        kills += 1;
        after();
    }
    println!("{what}: {kills} kills, nothing half");
}

#[test]
fn a_killed_backup_keeps_the_previous_one() {
    let home = Home::with_space("board");
    home.run_with(&["import", "board/m", "-"], rows(0..3000, 60).as_bytes()).fine();
    let backup = beside(&home, "b");
    let start = || Process::start(home.command(&["backup", &backup]));
    let other = Home::empty();
    killed("backup, none before", start, &mut || {
        if Path::new(&backup).exists() {
            other.json(&["verify", &backup]);
        }
    });
    let before = home.json(&["spaces"])[0]["root"].clone();
    home.json(&["map", "put", "board/m", "one more", "1"]);
    let after = home.json(&["spaces"])[0]["root"].clone();
    killed("backup over another", start, &mut || {
        let found = other.json(&["verify", &backup]);
        assert!(found[0]["root"] == before || found[0]["root"] == after, "{found}");
    });
    assert_eq!(other.json(&["verify", &backup])[0]["root"], after);
    assert!(leftovers(&home).is_empty(), "no temporary file is left");
}

#[test]
fn a_killed_restore_leaves_nothing_or_all() {
    let home = Home::with_space("board");
    home.run_with(&["import", "board/m", "-"], rows(0..3000, 60).as_bytes()).fine();
    let backup = beside(&home, "b");
    let root = home.json(&["backup", &backup])["spaces"][0]["root"].clone();
    let other = Home::empty();
    let start = || Process::start(other.command(&["restore", &backup]));
    killed("restore", start, &mut || {
        // If the restore finished before the kill, the first command that opens the store reports that it is a copy.
        other.run(&["spaces"]);
        let spaces = other.json(&["spaces"]);
        if spaces != serde_json::json!([]) {
            assert_eq!(spaces[0]["root"], root);
            other.json(&["verify"]);
            fs::remove_dir_all(other.data()).expect("removed");
        }
    });
    assert_eq!(other.json(&["spaces"])[0]["root"], root);
    assert_eq!(other.files().len(), 1, "no temporary file is left");
}

#[test]
fn a_backup_to_a_full_disk_fails_and_leaves_no_file() {
    let Some(disk) = Disk::mount("size=16k") else { return };
    let home = lived();
    home.run_with(&["import", "board/more", "-"], rows(0..20_000, 60).as_bytes()).fine();
    let backup = disk.path().join("b");
    let path = backup.to_str().expect("text");
    home.refused(&["backup", path], ERROR, "was not written: the disk is full");
    assert_eq!(files_in(disk.path()), Vec::<PathBuf>::new(), "the temporary file is gone");
    home.json(&["backup", "plan", path]);
    let before = fs::read(&backup).expect("read");
    home.refused(&["backup", path], ERROR, "the disk is full");
    assert_eq!(files_in(disk.path()), std::slice::from_ref(&backup));
    assert!(fs::read(&backup).expect("read") == before, "the older one is still there");
    // A restore to a full disk leaves no file either.
    let large = beside(&home, "large");
    home.json(&["backup", &large]);
    let small = Home::empty().at(disk.path().join("data"));
    let said = small.run(&["restore", &large]);
    assert!(said.code == ERROR && said.err.contains("No space left"), "{said:?}");
    assert_eq!(files_in(&small.data().join("spaces")), Vec::<PathBuf>::new());
}

#[test]
fn two_backups_to_one_name_do_not_mix() {
    let home = Home::with_space("board");
    home.run_with(&["import", "board/m", "-"], rows(0..5000, 60).as_bytes()).fine();
    let backup = beside(&home, "b");
    let serving = home.serve(&[]);
    let all: Vec<Process> = (0..6).map(|_| Process::start(home.command(&["backup", &backup]))).collect();
    let codes: Vec<_> = all.into_iter().map(Process::finish).collect();
    assert!(codes.iter().any(|said| said.code == 0), "{codes:?}");
    for said in codes.iter().filter(|said| said.code != 0) {
        assert!(said.err.contains("another backup is being written"), "{said:?}");
    }
    assert_eq!(home.json(&["verify", &backup])[0]["sound"], true);
    wait_for("the temporary file to be removed", || leftovers(&home).is_empty());
    serving.stop();
}

#[test]
fn salvage_takes_the_changes_of_other_devices_only_when_asked() {
    let pair = Pair::open();
    let Pair { ada, bo, .. } = &pair;
    bo.ask("backup board saved");
    ada.ask("counter add board/likes 10");
    pair.meet().fine();
    let Pair { serving, bo, .. } = pair;
    serving.stop();
    bo.ask("counter add board/likes 1");
    fs::copy(bo.file(), bo.folder().join("old")).expect("copied");
    bo.ask("forget board board --even-so");
    bo.ask("restore saved");
    for (options, likes) in [("--alone", 1), ("--alone --others", 11)] {
        let said = bo.line(&format!("salvage old {options}"));
        assert_eq!(
            (said.code, said.err.contains("skipped 1 change of other devices")),
            (0, likes == 1),
            "{said:?}"
        );
        assert_eq!(bo.ask("counter get board/likes")["value"], likes, "{options}");
    }
}
