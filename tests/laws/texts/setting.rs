//! `set` writes the smallest change, and the same change on two devices counts once.

use rejoin_core::crdt::text::Unit;
use rejoin_testkit::sample_or;

use super::{Device, Random, meet};

/// The letters that a `set` deletes and inserts, as a widget sees them.
fn cost(old: &str, new: &str) -> usize {
    let [mut device, mut reader] = Device::with(old);
    device.set(new);
    assert!(device.get() == new);
    reader.rows.merge(&device.rows);
    let edits = reader.text.catch_up(&reader.rows, Unit::Chars).unwrap().edits;
    edits.iter().map(|edit| edit.delete + edit.insert.chars().count()).sum()
}

#[test]
fn the_change_is_as_small_as_the_longest_common_subsequence_allows() {
    for seed in 0..sample_or(500, 50_000) {
        let mut random = Random::new(seed);
        let [old, new] = [(); 2].map(|()| random.letters(20, "abé😀"));
        let mut common = vec![0; new.chars().count() + 1];
        for letter in old.chars() {
            let before = common.clone();
            for (at, other) in new.chars().enumerate() {
                common[at + 1] =
                    if letter == other { before[at] + 1 } else { common[at].max(before[at + 1]) };
            }
        }
        assert_eq!(
            cost(&old, &new),
            old.chars().count() + new.chars().count() - 2 * common[common.len() - 1],
            "{old} to {new}"
        );
    }
}

#[test]
fn a_formatter_changes_only_what_it_must_in_a_long_text() {
    let lines = |line: &dyn Fn(usize) -> String| (0..3000).map(line).collect::<String>();
    let old = lines(&|number| format!("let x{number} = 1;\n"));
    assert_eq!(cost(&old, &lines(&|number| format!("  let x{number} = 1;\n"))), 6000);
    let block = "# new\n".repeat(1000);
    assert_eq!(cost(&old, &format!("!{}", old.replace("let x1500 ", &format!("{block}let x1500 ")))), 6001);
    // No word occurs only once.
    assert_eq!(cost(&"the same line\n".repeat(3000), &"the same line\r\n".repeat(3000)), 3000);
}

#[test]
pub(super) fn the_same_starter_text_and_the_same_fix_count_once() {
    let [mut one, mut other] = Device::with("");
    one.set("Welcom to teh board");
    other.set("Welcom to teh board");
    one.replace(0..0, "> ");
    assert_eq!(meet(&mut one, &mut other), "> Welcom to teh board");
    one.set("> Welcome to the board");
    other.set("> Welcome to teh board!");
    assert_eq!(meet(&mut one, &mut other), "> Welcome to the board!");
    // A deletion removes the hidden copies too.
    other.replace(0..17, "");
    assert_eq!(meet(&mut one, &mut other), "board!");
}

#[test]
fn a_change_stays_if_only_one_of_its_two_writers_takes_it_back() {
    let [mut one, mut other] = Device::with("ac");
    one.set("abc");
    one.set("ac");
    other.set("abc");
    assert_eq!(meet(&mut one, &mut other), "abc");
}

#[test]
pub(super) fn lines_that_two_devices_append_with_set_stay_together() {
    let [mut one, mut other] = Device::with("");
    one.set(".");
    other.merge(&one);
    for count in 1..=5 {
        one.set(&format!(".{}", "a".repeat(count)));
        other.set(&format!(".{}", "b".repeat(count)));
    }
    assert!([".aaaaabbbbb", ".bbbbbaaaaa"].contains(&&*meet(&mut one, &mut other)));
}

/// Devices choose among few texts, so that they often make the same change, and then edit parts of it.
#[test]
pub(super) fn letters_that_share_places_converge_and_widgets_follow_them() {
    for seed in 0..sample_or(300, 30_000) {
        let (mut random, mut devices) = (Random::new(seed), Device::with::<3>(""));
        for _ in 0..30 {
            let from = devices[random.below(3)].rows.clone();
            let device = &mut devices[random.below(3)];
            let mut shown: Vec<char> = device.get().chars().collect();
            match random.below(8) {
                0..=2 => {
                    device.rows.merge(&from);
                    for edit in device.text.catch_up(&device.rows, Unit::Chars).unwrap().edits {
                        shown.splice(edit.at..edit.at + edit.delete, edit.insert.chars());
                    }
                }
                3 | 4 => {
                    let new = ["", "abcdéf", "abXYcdéf"][random.below(3)];
                    device.set(new);
                    shown = new.chars().collect();
                }
                5 => device.compact(),
                _ => {
                    let (range, new) = (random.range(shown.len(), 2), random.letters(1, "z"));
                    device.replace(range.clone(), &new);
                    shown.splice(range, new.chars());
                }
            }
            assert_eq!(device.get(), String::from_iter(shown), "seed {seed}");
        }
        let [one, other, third] = &mut devices;
        one.merge(third);
        meet(one, other);
    }
}
