//! Drawn histories of three devices. Every letter is unique, so sets say which letters must show.

use std::collections::{BTreeMap, BTreeSet};

use rejoin_core::crdt::text::{TextAnchor, Unit};
use rejoin_core::row::{DataError, Kind, Object, Payload, ReadRows};
use rejoin_core::{ReplicaId, Timestamp};
use rejoin_testkit::sample_or;

use super::{Device, Random, meet, view};

fn width(letter: char, unit: Unit) -> usize {
    [1, letter.len_utf16(), letter.len_utf8()][unit as usize]
}

fn length(letters: &[char], unit: Unit) -> usize {
    letters.iter().map(|letter| width(*letter, unit)).sum()
}

/// A device, its widget, and the facts that its rows must hold.
struct User {
    device: Device,
    unit: Unit,
    shown: Vec<char>,
    typed: BTreeSet<char>,
    deleted: BTreeSet<char>,
}

impl User {
    fn catch_up(&mut self) {
        for edit in self.device.text.catch_up(&self.device.rows, self.unit).unwrap().edits {
            let ends: Vec<usize> = [0]
                .into_iter()
                .chain(self.shown.iter().scan(0, |end, letter| {
                    *end += width(*letter, self.unit);
                    Some(*end)
                }))
                .collect();
            let [from, end] = [edit.at, edit.at + edit.delete].map(|at| ends.binary_search(&at).unwrap());
            self.shown.splice(from..end, edit.insert.chars());
        }
        assert_eq!(self.device.get(), String::from_iter(&self.shown));
        let live: Vec<char> = self.typed.difference(&self.deleted).copied().collect();
        let mut shown = self.shown.clone();
        shown.sort_unstable();
        assert_eq!(shown, live);
    }

    /// Replaces a drawn range. If `fails`, the widget shows the edit, and the transaction is dropped.
    fn edit(&mut self, random: &mut Random, new: Vec<char>, longest: usize, fails: bool) {
        let (range, unit, text) =
            (random.range(self.shown.len(), longest), self.unit, String::from_iter(&new));
        let units = length(&self.shown[..range.start], unit)..length(&self.shown[..range.end], unit);
        let written = self.device.write(|loaded, rows| {
            loaded.replace(rows, unit, units, &text)?;
            if fails { Err(DataError::NoItem) } else { Ok(()) }
        });
        assert_eq!(written.is_err(), fails);
        let deleted: Vec<char> = self.shown.splice(range, new.clone()).collect();
        assert_eq!(self.device.text.to_string(), String::from_iter(&self.shown));
        if fails {
            return self.catch_up();
        }
        self.typed.extend(new);
        self.deleted.extend(deleted);
    }
}

/// Two letters have the same order in every text that shows both.
fn assert_same_order(one: &[char], other: &[char]) {
    let places: BTreeMap<&char, usize> = other.iter().zip(0..).collect();
    assert!(one.iter().filter_map(|letter| places.get(letter)).is_sorted());
}

fn run(seed: u64, steps: usize, longest: usize) {
    let mut random = Random::new(seed);
    let mut fresh = [
        ('!'..='~').collect::<Vec<char>>(),
        ('\u{a1}'..'\u{d000}').collect(),
        ('\u{10000}'..'\u{30000}').collect(),
    ];
    let mut users = [Unit::Chars, Unit::Utf16, Unit::Bytes].map(|unit| {
        let (shown, typed, deleted) = Default::default();
        User { device: Device::new(u128::from(seed) * 3 + unit as u128), unit, shown, typed, deleted }
    });
    let (mut earlier, mut cursors): (Vec<Vec<char>>, Vec<(TextAnchor, char)>) = Default::default();
    for _ in 0..steps {
        let (number, from) = (random.below(3), random.below(3));
        let (rows, typed, deleted) =
            (users[from].device.rows.clone(), users[from].typed.clone(), users[from].deleted.clone());
        let user = &mut users[number];
        match random.below(20) {
            0..=2 => {
                user.device.rows.merge(&rows);
                user.typed.extend(typed);
                user.deleted.extend(deleted);
            }
            3..=5 => user.catch_up(),
            6 => user.device.compact(),
            7 => {
                user.catch_up();
                user.device.restart();
                earlier.push(user.shown.clone());
            }
            8 if !user.shown.is_empty() => {
                let at = random.below(user.shown.len());
                cursors.push((
                    user.device.text.cursor(Unit::Chars, at).unwrap().to_string().parse().unwrap(),
                    user.shown[at],
                ));
            }
            step => {
                let most = if random.below(4) == 0 { longest } else { 3 };
                let new = (0..random.below(most + 1)).filter_map(|_| fresh[random.below(3)].pop()).collect();
                user.edit(&mut random, new, most / 2 + 1, step == 9);
            }
        }
    }
    for (number, from) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
        let [user, from] = users.get_disjoint_mut([number, from]).unwrap();
        user.device.rows.merge(&from.device.rows);
        user.typed.extend(&from.typed);
        user.deleted.extend(&from.deleted);
        user.catch_up();
    }
    let last = &users[0];
    assert!(users.iter().all(|user| user.shown == last.shown));
    earlier.iter().for_each(|text| assert_same_order(text, &last.shown));
    for (cursor, letter) in cursors.iter().filter(|(_, letter)| !last.deleted.contains(letter)) {
        assert_eq!(last.shown[last.device.text.position(Unit::Chars, cursor)], *letter);
    }
}

#[test]
pub(super) fn widgets_that_lag_show_every_live_letter_once_and_in_one_order() {
    (0..sample_or(150, 20_000)).for_each(|seed| run(seed, 120, 12));
}

#[test]
fn so_do_texts_of_several_pages() {
    (0..sample_or(3, 300)).for_each(|seed| run(seed, 200, 600));
}

/// With a row for each run, the row of the device that deleted less would bring the other letters back.
#[test]
pub(super) fn letters_stay_deleted_when_another_device_has_copied_them_into_a_page() {
    let [mut one, mut other] = Device::with("Hello world");
    one.replace(0..11, "");
    one.compact();
    other.replace(0..1, "J");
    other.compact();
    assert_eq!(meet(&mut one, &mut other), "J");
}

#[test]
pub(super) fn a_machine_that_is_restored_with_its_memory_does_not_reuse_the_ids_that_it_receives() {
    let [mut device] = Device::with("one");
    let mut restored = device.clone();
    device.replace(3..3, " two");
    restored.merge(&device);
    restored.replace(0..0, "zero ");
    assert_eq!(restored.get(), "zero one two");
}

#[test]
fn a_text_that_was_written_for_long_holds_what_it_shows() {
    let ([mut one, mut other], mut random) = (Device::with(&"x".repeat(2000)), Random::new(1));
    for round in 0..600 {
        for device in [&mut one, &mut other] {
            let at = random.below(device.len() - 500);
            device.replace(at..at + 500, &"secret".repeat(100)[..500]);
            device.replace(at..at + 500, &"y".repeat(500));
            device.replace(2000..device.len(), "");
        }
        if round % 30 == 0 {
            one.restart();
        }
        one.merge(&other);
        other.merge(&one);
        assert!(one.bytes() < 20_000, "{} bytes after {round} rounds", one.bytes());
    }
    one.compact();
    assert!(!rejoin_core::codec::encode(&one.rows).windows(6).any(|bytes| bytes == b"secret"));
    one.replace(0..one.len(), "");
    assert!(one.bytes() < 500, "1.2 MB were typed in 22 sessions, and {} bytes are left", one.bytes());
}

#[test]
fn a_position_beyond_the_end_or_inside_of_a_character_changes_nothing() {
    let [mut device] = Device::with("a😀b");
    for (unit, range, words) in [
        (Unit::Chars, 2..4, "the text has 3 characters, so there is no position 4"),
        (Unit::Utf16, 0..2, "position 2, counted in UTF-16 units, is inside of a character"),
        (Unit::Bytes, 3..3, "position 3, counted in bytes, is inside of a character"),
        (Unit::Chars, usize::MAX..usize::MAX, "there is no position"),
    ] {
        let error = device.write(|text, rows| text.replace(rows, unit, range, "x")).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
        assert_eq!(device.get(), "a😀b");
    }
    assert!(["01ff", "é0", "02"].iter().all(|cursor| cursor.parse::<TextAnchor>().is_err()));
}

/// A hostile member, or a machine that is restored with its memory, writes rows that contradict others.
///
/// A row that gave an id another letter once removed both letters from a loaded text. The sample is large enough to have that case.
#[test]
fn damaged_rows_cause_no_panic_and_show_the_same_everywhere() {
    let object = Object::new(Kind::TEXT, "body").unwrap();
    for seed in 0..sample_or(5000, 100_000) {
        let (mut random, [mut device]) = (Random::new(seed), Device::with("Grüße aus Köln"));
        for _ in 0..6 {
            let range = random.range(device.len(), 3);
            device.mark(range.clone(), "bold", true);
            if random.below(3) == 0 { device.compact() } else { device.replace(range, "ab") }
        }
        let mut rows = Vec::new();
        let scanned = device.rows.scan(view().object(), &[], &mut |key, entries| {
            rows.push((key.element().to_vec(), entries[0].payload.to_vec()));
            std::ops::ControlFlow::Continue(())
        });
        scanned.unwrap();
        for _ in 0..4 {
            let (mut element, mut bytes) = rows[random.below(rows.len())].clone();
            element.extend(random.letters(1, "ab").bytes());
            for _ in 0..=random.below(3) {
                let at = random.below(bytes.len());
                let byte = u8::try_from(random.below(256)).unwrap();
                let extreme = [0xfe, 0xff, 0xff, 0xff, 7];
                if random.below(5) == 0 { drop(bytes.splice(at..=at, extreme)) } else { bytes[at] = byte }
            }
            device.rows.write(
                ReplicaId::from_u128(9),
                Timestamp(1),
                object.row(&element).unwrap(),
                Payload::new(bytes),
            );
            device.text.refresh(&device.rows).unwrap();
            let before = device.get();
            device.compact();
            assert_eq!(device.get(), before, "seed {seed}");
        }
        device.restart();
        let (range, mut wanted) =
            (random.range(device.len(), 4), device.get().chars().collect::<Vec<char>>());
        device.replace(range.clone(), "new");
        wanted.splice(range, "new".chars());
        assert_eq!(device.get(), String::from_iter(wanted), "seed {seed}");
    }
}
