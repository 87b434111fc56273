//! `replace_all` joins consecutive keys, and must act as they do one by one.

use std::ops::Range;

use rejoin_core::crdt::text::Unit;
use rejoin_testkit::sample_or;

use super::{Device, Random};

/// Keys around a caret that sometimes jumps. Some positions are beyond the end or inside of a character.
fn keys(random: &mut Random, unit: Unit, alphabet: &str) -> Vec<(Range<usize>, String)> {
    let mut caret = random.below(12);
    let key = |_| {
        caret = if random.below(6) == 0 { random.below(12) } else { caret };
        let (width, text) = (1 + random.below(5) / 4, random.letters(2, alphabet));
        let (range, text) = match random.below(12) {
            0..=3 => (caret.saturating_sub(width)..caret, String::new()),
            4 | 5 => (caret..caret + width, String::new()),
            6 => (caret.saturating_sub(width)..caret, text),
            _ => (caret..caret, text),
        };
        caret = range.start + [text.chars().count(), text.encode_utf16().count(), text.len()][unit as usize];
        (range, text)
    };
    (0..12).map(key).collect()
}

#[test]
fn joined_keys_give_the_same_letters_marks_and_error() {
    for seed in 0..sample_or(3000, 300_000) {
        let mut random = Random::new(seed);
        let (unit, alphabet) =
            ([Unit::Chars, Unit::Utf16, Unit::Bytes][random.below(3)], ["abc", "abcdé😀"][random.below(2)]);
        let [mut joined] = Device::with(&format!("{}0123456789", random.letters(4, alphabet)));
        for name in ["bold", "link"] {
            joined.mark(random.range(joined.len(), 6), name, true);
        }
        let (mut single, keys) = (joined.clone(), keys(&mut random, unit, alphabet));
        let edits = || keys.iter().map(|(range, text)| (range.clone(), text.as_str()));
        let mut results = [Ok(()), Ok(())];
        let written = joined.write(|text, rows| {
            results[0] = text.replace_all(rows, unit, edits());
            Ok(())
        });
        let written = written.and(single.write(|text, rows| {
            results[1] = edits().try_for_each(|(range, new)| text.replace(rows, unit, range, new));
            Ok(())
        }));
        assert_eq!((written, &results[0]), (Ok(()), &results[1]), "seed {seed}");
        assert_eq!((joined.get(), joined.text.spans()), (single.get(), single.text.spans()), "seed {seed}");
    }
}
