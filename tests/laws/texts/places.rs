//! Concurrent typing does not interleave, and paths stay short.

use rejoin_core::crdt::text::Unit;
use rejoin_testkit::sample_or;

use super::{Device, Random, meet};

/// Each device writes a passage into one gap of a text with a history: forwards, backwards or in any order, with restarts.
#[test]
pub(super) fn passages_that_are_typed_at_one_place_stay_whole() {
    for seed in 0..sample_or(1500, 200_000) {
        let mut random = Random::new(seed);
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
        let gap = random.below(devices[0].len() + 1);
        for (device, letter) in devices.iter_mut().zip(["a", "b", "c"]) {
            let way = random.below(3);
            for typed in 0..6 {
                let at = gap + [0, typed, random.below(typed + 1)][way];
                device.replace(at..at, letter);
                if random.below(3) == 0 {
                    device.restart();
                }
            }
        }
        let [one, other, third] = &mut devices;
        one.merge(third);
        let text = meet(one, other);
        assert!(
            ["aaaaaa", "bbbbbb", "cccccc"].iter().all(|passage| text.contains(passage)),
            "seed {seed}: {text}"
        );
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
