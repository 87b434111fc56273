//! Changes a text to a given content.
//!
//! Automerge's own search keeps visible characters whole, but its time grows with the square of the difference. So a large
//! difference uses the faster search of the [text type](crate::crdt::text).

use automerge::transaction::{Transactable, Transaction};
use automerge::{ObjId, ReadDoc, TextEncoding};

use super::Splice;
use super::content::splice_text;
use crate::crdt::text::{EDITS, Unit, hunks};
use crate::row::DataError;

pub(super) fn update(tx: &mut Transaction<'_>, text: &ObjId, new: &str) -> Result<(), DataError> {
    let old = tx.text(text)?;
    // The Unicode tables of `char::is_alphanumeric` would enlarge the module that a page loads.
    let hunks = hunks(&old, new, |letter| !letter.is_ascii() || letter.is_ascii_alphanumeric());
    let is_large =
        hunks.iter().map(|(gone, insert)| gone.len() + insert.chars().count()).sum::<usize>() > EDITS;
    let unit = match tx.text_encoding() {
        TextEncoding::UnicodeCodePoint if is_large => Unit::Chars,
        TextEncoding::Utf16CodeUnit if is_large => Unit::Utf16,
        TextEncoding::Utf8CodeUnit if is_large => Unit::Bytes,
        _ => return Ok(tx.update_text(text, new)?),
    };
    let (mut widths, mut done, mut at) = (old.chars().map(|letter| unit.width(letter)), 0, 0);
    for (gone, insert) in hunks {
        at += widths.by_ref().take(gone.start - done).sum::<usize>();
        let delete = widths.by_ref().take(gone.len()).sum();
        splice_text(tx, text, &Splice { at, delete, insert: insert.into() })?;
        at += insert.chars().map(|letter| unit.width(letter)).sum::<usize>();
        done = gone.end;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::String;

    use super::*;
    use crate::crdt::document::{Document, Loaded};
    use crate::id::ReplicaId;

    fn lines(word: impl Fn(usize) -> &'static str) -> String {
        (0..300).map(|number| format!("line{number} ä😀 {}\n", word(number))).collect()
    }

    #[test]
    fn a_large_change_counts_in_the_units_of_the_document_and_keeps_a_concurrent_edit() {
        let (old, new) =
            (lines(|_| "old🌱"), lines(|number| if number % 4 == 0 { "old🌱" } else { "🌳new" }));
        for units in [TextEncoding::UnicodeCodePoint, TextEncoding::Utf16CodeUnit, TextEncoding::Utf8CodeUnit]
        {
            let [mut ada, mut bo] = [1, 2].map(|id| Document::new(ReplicaId::from_u128(id)));
            ada.splice("t", 0, 0, &old).unwrap();
            bo.merge(&ada);
            let at = old[..old.find("line200").unwrap()].chars().count();
            bo.splice("t", at + 2, 0, "!").unwrap();
            let mut loaded = Loaded::counting(ada.view().clone(), units);
            ada.write(|_, rows| loaded.update_text(rows, "t", &new)).unwrap();
            ada.merge(&bo);
            assert_eq!(ada.text("t"), Some(new.replace("line200", "li!ne200")), "{units:?}");
        }
    }
}
