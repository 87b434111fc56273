//! The editing trace of a real paper: the position of each edit, and the number of characters deleted and inserted.
//!
//! The trace is `automerge-paper` (Martin Kleppmann, automerge-perf; from josephg/editing-traces). It inserts 182,315
//! characters and deletes 77,463, nearly all one by one, and ends with 104,852. The file holds only the numbers, so the
//! benchmarks insert substitute characters.
//!
//! The file is a sequence of runs, each four varints (LEB128): the repeat count, the offset from the end of the previous
//! edit (zigzag), the characters deleted, and the characters inserted.

/// One edit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Edit {
    /// The position, in characters.
    pub at: usize,
    /// The number of characters deleted.
    pub delete: usize,
    /// The number of characters inserted.
    pub insert: usize,
}

/// How long the text is in the end.
pub const END: usize = 104_852;

const FILE: &[u8] = include_bytes!("../data/automerge-paper.trace");

/// Returns the substitute characters for some edits: English words, drawn as often as they occur in the Apache licence.
pub fn letters(edits: &[Edit]) -> String {
    let words: Vec<&str> = include_str!("../../LICENSE-APACHE").split_ascii_whitespace().collect();
    let word = |number: u64| words[usize::try_from(number % words.len() as u64).expect("small")];
    let letters = crate::rows::Numbers::stream(9).flat_map(|number| word(number).chars().chain([' ']));
    letters.take(edits.iter().map(|edit| edit.insert).sum()).collect()
}

/// All edits, in their order.
pub fn edits() -> Vec<Edit> {
    let (mut rest, mut edits, mut end) = (FILE, Vec::new(), 0_usize);
    while !rest.is_empty() {
        let [count, place, delete, insert] = [(); 4].map(|()| varint(&mut rest));
        let back = usize::try_from(place >> 1).expect("a place in a paper");
        for _ in 0..count {
            let at = if place & 1 == 0 { end + back } else { end - back - 1 };
            let edit = [delete, insert].map(|number| usize::try_from(number).expect("a part of a paper"));
            edits.push(Edit { at, delete: edit[0], insert: edit[1] });
            end = at + edit[1];
        }
    }
    edits
}

fn varint(bytes: &mut &[u8]) -> u64 {
    let mut number = 0;
    for shift in (0..).step_by(7) {
        let (first, rest) = bytes.split_first().expect("the file is whole");
        *bytes = rest;
        number |= u64::from(first & 0x7f) << shift;
        if first & 0x80 == 0 {
            break;
        }
    }
    number
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_edits_are_those_of_the_paper() {
        let edits = edits();
        assert_eq!(edits.len(), 259_778);
        let (mut length, mut inserted, mut deleted) = (0, 0, 0);
        for edit in &edits {
            assert!(edit.at + edit.delete <= length, "{edit:?} of {length}");
            length = length + edit.insert - edit.delete;
            inserted += edit.insert;
            deleted += edit.delete;
        }
        assert_eq!((length, inserted, deleted), (END, 182_315, 77_463));
    }
}
