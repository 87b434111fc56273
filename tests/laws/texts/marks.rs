//! Marks at edges and under concurrent edits. The examples follow the cases of the Peritext paper.

use std::collections::BTreeMap;

use rejoin_core::Value;
use rejoin_core::crdt::text::Unit;
use rejoin_testkit::sample_or;

use super::{Device, Random, meet};

/// The text, with the letters that have a mark in capitals.
fn marked(device: &Device, name: &str) -> String {
    let case = |span: rejoin_core::crdt::text::TextSpan| {
        if span.marks.contains_key(name) { span.text.to_uppercase() } else { span.text }
    };
    device.text.spans().into_iter().map(case).collect()
}

#[test]
pub(super) fn bold_grows_at_its_end_and_a_link_does_not_also_for_concurrent_typing() {
    for (name, wanted) in [("bold", "the sFOMXE ran"), ("link", "the sFOMXe ran")] {
        let [mut one, mut other] = Device::with("the fox ran");
        one.mark(4..7, name, true);
        other.replace(7..7, "e");
        other.replace(6..6, "m");
        other.replace(4..4, "s");
        meet(&mut one, &mut other);
        assert_eq!(marked(&one, name), wanted);
    }
}

#[test]
pub(super) fn an_edge_keeps_its_rule_when_the_letters_there_are_deleted() {
    for (name, wanted) in [("bold", "the sFOE ran"), ("link", "the sFOe ran")] {
        let [mut device] = Device::with("the [fox] ran");
        device.mark(4..8, name, true);
        device.replace(7..9, "");
        device.replace(4..5, "");
        device.replace(6..6, "e");
        device.replace(4..4, "s");
        assert_eq!(marked(&device, name), wanted);
    }
}

#[test]
pub(super) fn a_replacement_of_a_bold_word_is_bold() {
    let [mut device] = Device::with("the fox ran");
    device.mark(4..7, "bold", true);
    device.replace(4..7, "dog");
    assert_eq!(marked(&device, "bold"), "the DOG ran");
    device.set("the cub ran");
    assert_eq!(marked(&device, "bold"), "the CUB ran");
}

#[test]
fn overlapping_marks_unite_and_a_mark_beats_those_that_it_has_seen() {
    let [mut one, mut other] = Device::with("the fox ran");
    one.mark(0..7, "bold", true);
    other.mark(4..11, "bold", true);
    other.mark(0..3, "comment:1", "who?");
    one.mark(2..5, "comment:2", "why?");
    meet(&mut one, &mut other);
    assert_eq!(
        [marked(&one, "bold"), marked(&one, "comment:1"), marked(&one, "comment:2")],
        ["THE FOX RAN", "THE fox ran", "thE Fox ran"]
    );
    for number in 0..8 {
        let device = if number % 2 == 0 { &mut one } else { &mut other };
        device.restart();
        device.mark(number..11 - number / 2, "colour", i64::try_from(number).unwrap());
        meet(&mut one, &mut other);
        assert_eq!(
            one.text.spans_in(Unit::Chars, 7..8).unwrap()[0].marks["colour"],
            i64::try_from(number).unwrap().into()
        );
    }
}

#[test]
pub(super) fn what_is_left_of_a_link_does_not_grow_into_the_removed_part() {
    let [mut device] = Device::with("abcdef");
    device.mark(0..6, "link", "x");
    device.mark(2..4, "link", Value::Null);
    device.replace(4..4, "y");
    device.replace(2..2, "x");
    assert_eq!(marked(&device, "link"), "ABxcdyEF");
}

#[test]
fn paragraphs_and_objects_merge() {
    let [mut one, mut other] = Device::with("title");
    for device in [&mut one, &mut other] {
        device.write(|text, rows| text.set_block(rows, Unit::Chars, 2, &"heading".into())).unwrap();
    }
    other.write(|text, rows| text.embed(rows, Unit::Chars, 6, &"cat.png".into())).unwrap();
    one.replace(5..5, "s");
    assert_eq!(meet(&mut one, &mut other), "titles\n\u{fffc}");
    let names: Vec<String> =
        one.text.spans().into_iter().map(|span| span.marks.into_keys().collect()).collect();
    assert_eq!(names, ["", "block", "embed"]);
}

#[test]
fn removed_marks_and_marks_around_nothing_leave_no_rows() {
    let [mut device] = Device::with("the fox ran");
    device.compact();
    let plain = device.bytes();
    for _ in 0..100 {
        device.mark(4..7, "bold", true);
        device.mark(4..7, "bold", Value::Null);
    }
    device.mark(0..3, "link", "x".repeat(500).as_str());
    device.replace(0..3, "");
    device.compact();
    assert!(device.bytes() < plain + 20, "{plain}, then {}", device.bytes());
}

/// Devices take turns. The model keeps the marks of each letter, and adopts those of new letters at the edge of a mark.
#[test]
pub(super) fn each_letter_keeps_the_last_value_that_was_set_on_it() {
    for seed in 0..sample_or(150, 20_000) {
        let (mut random, mut devices) = (Random::new(seed), Device::with::<2>("0123456789"));
        let mut model: Vec<BTreeMap<String, Value>> = vec![BTreeMap::new(); 10];
        for _ in 0..40 {
            devices.swap(0, random.below(2));
            let ([device, other], range) = (&mut devices, random.range(model.len(), 5));
            device.merge(other);
            let shown = |device: &Device| -> Vec<BTreeMap<String, Value>> {
                device
                    .text
                    .spans()
                    .iter()
                    .flat_map(|span| span.text.chars().map(|_| span.marks.clone()))
                    .collect()
            };
            match random.below(8) {
                0 => device.compact(),
                1 => {
                    device.replace(range.clone(), "");
                    model.drain(range);
                }
                2 | 3 => {
                    device.replace(range.start..range.start, "x");
                    model.insert(range.start, shown(device).remove(range.start));
                }
                _ => {
                    let (name, value) = (
                        ["bold", "link"][random.below(2)],
                        [Value::Null, 1.into(), 2.into()][random.below(3)].clone(),
                    );
                    device.mark(range.clone(), name, value.clone());
                    for marks in &mut model[range] {
                        if value == Value::Null {
                            marks.remove(name)
                        } else {
                            marks.insert(name.into(), value.clone())
                        };
                    }
                }
            }
            assert_eq!(shown(device), model, "seed {seed}");
            let part = random.range(model.len(), 4);
            let spans = device.text.spans_in(Unit::Chars, part.clone()).unwrap();
            assert!(
                spans.iter().flat_map(|span| span.text.chars().map(|_| &span.marks)).eq(&model[part]),
                "seed {seed}"
            );
        }
    }
}

/// The simulator found this: a word that is typed backwards has two runs, and those of its replacement alternated with them.
#[test]
fn a_mark_on_a_replaced_word_does_not_cover_a_part_of_the_new_one() {
    let type_backwards = |device: &mut Device, word: &str| {
        device.restart();
        word.chars().rev().for_each(|letter| device.replace(2..2, &letter.to_string()));
    };
    let [mut ada, mut bo] = Device::with("a ");
    type_backwards(&mut ada, "cat");
    bo.merge(&ada);
    bo.mark(2..5, "link", true);
    ada.replace(2..5, "");
    type_backwards(&mut ada, "dog");
    ada.merge(&bo);
    bo.merge(&ada);
    assert_eq!((ada.get(), ada.text.spans()), ("a dog".into(), bo.text.spans()));
    assert!(ada.text.spans().iter().all(|span| span.marks.is_empty()), "{:?}", ada.text.spans());
}
