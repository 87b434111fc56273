//! Fuzzes two replicas of a text. The input chooses their edits and merges, and rows that a hostile member writes.

use std::ops::ControlFlow;

use rejoin::core::ReplicaId;
use rejoin::core::crdt::text::{Grow, LoadedText, Text, Unit};
use rejoin::core::row::{DataError, Payload, WriteRows};

use crate::draw::Draw;

const WORKS: &str = "rows in memory accept a small edit";
/// Each step loads the text again, so long inputs would be slow.
const STEPS: usize = 100;

/// Each edit must do to the text what it does to a string. A widget that follows the changes must show what a new load shows.
pub fn texts(data: &[u8]) {
    let mut draw = Draw::new(data);
    let mut sides = [1, 2].map(|id| {
        let text = Text::new(ReplicaId::from_u128(id));
        (text.load(), text, Vec::<char>::new())
    });
    for _ in 0..STEPS {
        if draw.is_empty() {
            break;
        }
        sides.swap(0, draw.below(2));
        let [(loaded, text, shown), (_, other, _)] = &mut sides;
        let start = draw.below(shown.len() + 1);
        let range = start..start + draw.below((shown.len() - start).min(8) + 1);
        let (kind, new) = (draw.below(8), ["", "a", "bc", "é😀", "\n"][draw.below(5)]);
        if kind < 4 {
            shown.splice(range.clone(), new.chars());
        }
        let written = text.write(|_, rows| match kind {
            0..=2 => loaded.replace(rows, Unit::Chars, range, new),
            3 => loaded.set(rows, &String::from_iter(&*shown)),
            4 => loaded.mark(
                rows,
                Unit::Chars,
                range,
                "m",
                &new.into(),
                draw.pick([Grow::None, Grow::After, Grow::Both]),
            ),
            5 => loaded.compact(rows).map(drop),
            6 => forge(loaded, rows, &mut draw),
            _ => Ok(()),
        });
        written.expect(WORKS);
        if kind == 7 {
            text.merge(other);
        }
        let changes = loaded.catch_up(text.rows(), Unit::Chars).expect(WORKS);
        assert!(kind >= 6 || changes.edits.is_empty(), "an edit is not reported to its writer");
        for edit in changes.edits {
            shown.splice(edit.at..edit.at + edit.delete, edit.insert.chars());
        }
        assert_eq!(loaded.to_string(), String::from_iter(&*shown));
        assert_eq!(loaded.spans(), text.load().spans());
    }
}

/// Writes a changed copy of a row beside it.
fn forge<W: WriteRows<Error = DataError>>(
    text: &LoadedText,
    rows: &mut W,
    draw: &mut Draw<'_>,
) -> Result<(), DataError> {
    let (object, mut all) = (text.view().object(), Vec::new());
    rows.scan(object, &[], &mut |key, entries| {
        all.push((key.element()[0], entries[0].payload.to_vec()));
        ControlFlow::Continue(())
    })?;
    let Some((class, mut bytes)) = all.get(draw.below(all.len() + 1)).cloned() else { return Ok(()) };
    let from = draw.below(bytes.len() + 1);
    let end = bytes.len().min(from + draw.below(3));
    bytes.splice(from..end, (0..draw.below(4)).map(|_| draw.byte()));
    rows.put(object.row(&[class, draw.byte()])?, Payload::new(bytes).expect(WORKS))
}

/// Inputs in which every kind of step occurs.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let seed =
        |number: u8| (0..6).flat_map(|part| <sha2::Sha256 as sha2::Digest>::digest([number, part])).collect();
    (0..16).map(seed).collect()
}
