//! The laws of all views, with a model of which letters are live.

use quickcheck::{Arbitrary, Gen};
use rejoin_core::crdt::text::Unit;
use rejoin_core::laws::{Lawful, Record};
use rejoin_core::row::{Rows, WriteRows};

use super::view;

struct Letters;

#[derive(Clone, Debug)]
enum Update {
    /// Inserts letters near a position.
    Type(u8, [u8; 2]),
    /// Deletes every visible occurrence of a letter.
    Erase(u8),
    Compact,
}

impl Arbitrary for Update {
    fn arbitrary(g: &mut Gen) -> Self {
        let [kind, at, letters @ ..] = [(); 4].map(|()| u8::arbitrary(g));
        match kind % 4 {
            0 | 1 => Self::Type(at, letters.map(|letter| b'a' + letter % 3)),
            2 => Self::Erase(b'a' + at % 3),
            _ => Self::Compact,
        }
    }
}

impl Lawful for Letters {
    type Update = Update;
    type Read = Vec<u8>;

    fn update<W: WriteRows>(rows: &mut W, update: &Update) -> Result<(), W::Error> {
        let mut text = view().load(rows)?;
        let shown = text.to_string();
        match update {
            Update::Type(at, letters) => {
                let at = usize::from(*at) % (shown.len() + 1);
                text.replace(rows, Unit::Bytes, at..at, std::str::from_utf8(letters).unwrap())
            }
            Update::Erase(letter) => text.replace_all(
                rows,
                Unit::Bytes,
                shown.rmatch_indices(char::from(*letter)).map(|(at, _)| (at..at + 1, "")),
            ),
            Update::Compact => text.compact(rows).map(drop),
        }
    }

    fn read(rows: &Rows) -> Vec<u8> {
        let mut letters = view().load(rows).unwrap().to_string().into_bytes();
        letters.sort_unstable();
        letters
    }

    fn expected(record: &Record<'_, Update>) -> Vec<u8> {
        let mut live = Vec::new();
        for write in record.iter() {
            let Update::Type(_, letters) = write.update else { continue };
            let is_erased = |letter| {
                record.is_seen_by(write, |later| matches!(later, Update::Erase(it) if *it == letter))
            };
            live.extend(letters.into_iter().filter(|letter| !is_erased(*letter)));
        }
        live.sort_unstable();
        live
    }
}

#[test]
fn a_text_obeys_the_laws() {
    crate::check::<Letters>();
}
