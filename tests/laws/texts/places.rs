//! Concurrent typing does not interleave, and paths stay short.

use rejoin_core::crdt::text::Unit;
use rejoin_testkit::sample_or;

use super::{Device, Random, meet};

/// Three devices that have seen the same few edits.
fn with_history(seed: u64, random: &mut Random) -> [Device; 3] {
    let mut devices = [0, 1, 2].map(|number| Device::new(u128::from(seed) * 3 + number));
    for _ in 0..random.below(12) {
        let device = &mut devices[random.below(3)];
        match random.below(6) {
            0 => device.restart(),
            1 => device.set(&format!("{}.", device.text)),
            _ => device.replace(random.range(device.len(), 2), &random.letters(3, ".")),
        }
        let rows = device.clone();
        devices.iter_mut().for_each(|device| device.merge(&rows));
    }
    devices
}

/// The position of the next letter of a passage that is typed forwards (0), backwards (1) or in any order (2).
fn next_at(way: usize, typed: usize, random: &mut Random) -> usize {
    [typed, 0, random.below(typed + 1)][way]
}

fn assert_whole([one, other, third]: &mut [Device; 3], seed: u64) {
    one.merge(third);
    let text = meet(one, other);
    assert!(
        ["aaaaaa", "bbbbbb", "cccccc"].iter().all(|passage| text.contains(passage)),
        "seed {seed}: {text}"
    );
}

#[test]
pub(super) fn passages_that_are_typed_at_one_place_stay_whole() {
    for seed in 0..sample_or(1500, 200_000) {
        let mut random = Random::new(seed);
        let mut devices = with_history(seed, &mut random);
        let gap = random.below(devices[0].len() + 1);
        for (device, letter) in devices.iter_mut().zip(["a", "b", "c"]) {
            let way = random.below(3);
            for typed in 0..6 {
                let at = gap + next_at(way, typed, &mut random);
                device.replace(at..at, letter);
                if random.below(3) == 0 {
                    device.restart();
                }
            }
        }
        assert_whole(&mut devices, seed);
    }
}

/// Each device first deletes other letters around the gap, so each sees other neighbours.
#[test]
fn passages_of_a_new_session_stay_whole_after_deletions() {
    for seed in 0..sample_or(1500, 200_000) {
        let mut random = Random::new(seed);
        let mut devices = with_history(seed, &mut random);
        let gap = random.below(devices[0].len() + 1);
        for (device, letter) in devices.iter_mut().zip(["a", "b", "c"]) {
            let [before, after] =
                [gap, device.len() - gap].map(|most| random.below(most + 1) * random.below(2));
            device.replace(gap - before..gap + after, "");
            device.restart();
            let way = random.below(3);
            for typed in 0..6 {
                let at = gap - before + next_at(way, typed, &mut random);
                device.replace(at..at, letter);
            }
        }
        assert_whole(&mut devices, seed);
    }
}

/// The simulator found this: Ada's first letter took the turn of her deleted run, and the others shared an annex with Bo's word.
#[test]
fn a_word_that_is_typed_backwards_in_place_of_a_deleted_one_stays_whole() {
    for number in 0..16 {
        let [mut ada, mut bo] = [0, 1].map(|device| Device::new(2 * number + device));
        ada.replace(0..0, "a ");
        ada.restart();
        ada.replace(2..2, "cat");
        bo.merge(&ada);
        bo.replace(2..2, "big ");
        ada.replace(2..5, "");
        ada.restart();
        ["g", "o", "d"].into_iter().for_each(|letter| ada.replace(2..2, letter));
        assert_eq!(meet(&mut ada, &mut bo), "a big dog");
    }
}

/// Regression: the first letter lengthened the run, and the others went to the far side of the deleted letters.
#[test]
fn a_word_that_replaces_the_start_of_a_run_stays_whole() {
    let [mut ada, mut bo] = [1, 2].map(Device::new);
    ada.replace(0..0, "a cat sat");
    bo.merge(&ada);
    bo.replace(2..2, " big");
    ada.replace(0..5, "");
    ["w", "e"].into_iter().zip(0..).for_each(|(letter, at)| ada.replace(at..at, letter));
    assert_eq!(meet(&mut ada, &mut bo), "we big sat");
}

/// Regression: Ada's second letter went into the annex behind her deleted run, which other devices share.
#[test]
fn a_word_before_the_annex_of_a_deleted_run_stays_whole() {
    for number in 0..32 {
        let [mut ada, mut bo, mut cy] = [0, 1, 2].map(|device| Device::new(3 * number + device));
        cy.replace(0..0, "[]");
        ada.merge(&cy);
        ada.replace(1..1, "x");
        bo.merge(&ada);
        bo.replace(2..2, "y");
        [&mut ada, &mut cy].into_iter().for_each(|device| device.merge(&bo));
        cy.replace(2..2, "z");
        ada.replace(1..2, "");
        ada.restart();
        ["w", "e"].into_iter().zip(1..).for_each(|(letter, at)| ada.replace(at..at, letter));
        let text = meet(&mut ada, &mut cy);
        assert!(text.contains("we"), "{text}");
    }
}

fn longest_cursor(device: &Device) -> usize {
    (0..device.len())
        .map(|at| device.text.cursor(Unit::Chars, at).unwrap().to_string().len() / 2)
        .max()
        .unwrap()
}

#[test]
fn paths_do_not_grow_when_devices_append_or_prepend_in_turns() {
    for at in [|_| 1, |length| length - 1] as [fn(usize) -> usize; 2] {
        let mut devices: [Device; 2] = Device::with("[]");
        for turn in 0..300 {
            devices.swap(0, 1);
            let [device, other] = &mut devices;
            device.merge(other);
            if turn % 3 == 0 {
                device.restart();
            }
            device.replace(at(device.len())..at(device.len()), "x");
        }
        assert!(longest_cursor(&devices[0]) < 100, "{}", longest_cursor(&devices[0]));
    }
}

/// Each insertion between the last two needs a deeper place.
#[test]
pub(super) fn nesting_without_end_rewrites_letters_and_keeps_their_marks() {
    for uses_set in [false, true] {
        let [mut device, mut reader] = Device::with("<>");
        let mut wanted = "<>".to_owned();
        for depth in 1..=sample_or(400, 5000) {
            let pair = if depth % 7 == 0 { "[]" } else { "()" };
            wanted.insert_str(depth, pair);
            if uses_set {
                device.set(&wanted)
            } else {
                device.replace(depth..depth, pair)
            }
            if depth % 7 == 0 {
                device.mark(depth..depth + 1, "link", "x");
            }
        }
        assert_eq!(meet(&mut device, &mut reader), wanted);
        assert!(reader.text.spans().iter().all(|span| span.marks.is_empty() != span.text.contains('[')));
        assert!(longest_cursor(&device) < 1000);
    }
}
