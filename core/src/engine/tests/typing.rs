//! Texts that stay loaded between transactions, and follow the rows without reading them all.

use alloc::string::ToString;

use rejoin_testkit::properties;

use super::*;
use crate::crdt::TextView;
use crate::crdt::text::{LoadedText, Unit};

/// Refreshes a text, and returns whether it then shows what the rows hold.
fn follows(text: &mut LoadedText, rows: &impl ReadRows<Error: core::fmt::Debug>) -> bool {
    text.refresh(rows).unwrap();
    text.to_string() == text.view().load(rows).unwrap().to_string()
}

properties! {
    /// A step is a transaction, in which two editors may each type a key, and which may fail or be committed.
    fn two_editors_see_each_others_keys_and_lose_those_of_failed_transactions(steps: Vec<(u8, u8)>) -> bool {
        let mut pair = apart(1 << 20);
        pair.engines[0].track_rows();
        let mut texts = [1, 2].map(|salt| LoadedText::new(TextView::at("body").unwrap(), salt));
        let mut all_follow = true;
        for (who, what) in steps {
            let typists: &[usize] = match who % 8 {
                0 => &[1],
                1 => &[0, 1],
                2 => &[1, 0],
                _ => &[0],
            };
            let _ = pair.engines[0].write(NOW, |tx| {
                for typist in typists {
                    let text = &mut texts[*typist];
                    all_follow &= follows(text, tx);
                    let end = text.len(Unit::Chars);
                    text.replace(tx, Unit::Chars, end..end, "x")?;
                }
                if what % 8 == 0 { Err(WriteError::TooLarge) } else { Ok(()) }
            });
            match what % 8 {
                1 => pair.save(),
                2 => all_follow &= follows(&mut texts[0], &pair.engines[0].reader()),
                _ => {}
            }
        }
        all_follow
    }
}

/// A session took its id from a dot. Its transaction failed, so the dot stayed unused. A later session began at the same dot and got
/// the same id. It then overwrote letters that the first session had saved.
#[test]
fn a_session_that_began_in_a_failed_transaction_is_not_repeated() {
    let mut pair = apart(1 << 20);
    let mut text = LoadedText::new(TextView::at("body").unwrap(), 1);
    let mut key = |letter: &str, skipped_dots: u8, succeeds: bool| {
        let _ = pair.engines[0].write(NOW, |tx| {
            (0..skipped_dots).for_each(|_| _ = tx.fresh());
            assert!(follows(&mut text, tx), "before {letter}");
            text.replace(tx, Unit::Chars, 0..0, letter)?;
            if succeeds { Ok(()) } else { Err(WriteError::TooLarge) }
        });
    };
    key("-", 1, false);
    key("a", 0, true);
    // The next failure ends the first session. The second session then begins at the unused dot.
    key("-", 0, false);
    key("-", 0, false);
    key("b", 0, true);
    assert_eq!(text.view().load(&pair.engines[0].reader()).unwrap().to_string(), "ba");
}
