//! Tests of documents over rows in memory: concurrency, compaction, damaged rows and limits.

use alloc::collections::BTreeSet;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::assert_matches;
use core::ops::ControlFlow;

use automerge::transaction::Transactable;
use automerge::{ObjType, ROOT, ReadDoc};

use super::compact::is_boundary;
use super::pieces::Piece;
use super::*;
use crate::id::ReplicaId;
use crate::row::WriteRows;
use crate::value::Value;

const A: ReplicaId = ReplicaId::from_u128(1);
const B: ReplicaId = ReplicaId::from_u128(2);
const C: ReplicaId = ReplicaId::from_u128(3);

fn loaded(document: &Document) -> Loaded {
    document.load()
}

/// The number of stored changes that the document does not show.
fn hidden(document: &Document) -> usize {
    loaded(document).strays()
}

#[test]
fn concurrent_first_writes_share_one_text() {
    let (mut a, mut b) = (Document::new(A), Document::new(B));
    a.splice("note/body", 0, 0, "from a. ").unwrap();
    b.splice("note/body", 0, 0, "from b. ").unwrap();
    a.merge(&b);
    b.merge(&a);
    let both = a.text("note/body").unwrap();
    assert_eq!(Some(both.clone()), b.text("note/body"));
    assert!(both.contains("from a. ") && both.contains("from b. "), "{both}");
    assert_eq!(a, b);
    // Both devices wrote the changes that create the map and the text. Each appears once.
    assert_eq!(history(loaded(&a).doc()).iter().filter(|edit| edit.author.is_none()).count(), 2);
}

#[test]
fn a_removed_container_can_be_created_again() {
    let mut a = Document::new(A);
    a.splice("body", 0, 0, "old").unwrap();
    a.write(|view, rows| view.load(rows)?.remove(rows, "body")).unwrap();
    assert_eq!(a.text("body"), None);
    a.splice("body", 0, 0, "new").unwrap();
    assert_eq!(a.text("body"), Some("new".into()));
    let mut b = a.fork(B);
    b.splice("body", 3, 0, "er").unwrap();
    a.merge(&b);
    assert_eq!(a.text("body"), Some("newer".into()));
}

#[test]
fn values_round_trip_and_a_splice_does_not_overwrite_a_value() {
    let mut a = Document::new(A);
    let value = Value::Map(
        [
            ("done".to_string(), Value::Bool(false)),
            ("tags".to_string(), Value::List(alloc::vec!["x".into(), Value::Null, Value::Float(0.5)])),
            ("when".to_string(), Value::Time(7)),
            ("raw".to_string(), Value::Bytes(alloc::vec![0, 255])),
        ]
        .into(),
    );
    let mut document = Loaded::new(a.view().clone());
    a.write(|_, rows| document.put(rows, "tasks/first", &value)).unwrap();
    a.write(|_, rows| document.push(rows, "order", &"first".into())).unwrap();
    a.write(|_, rows| document.insert(rows, "order", 0, &Value::List(alloc::vec![1.into()]))).unwrap();
    a.write(|_, rows| document.put(rows, "tasks/first/tags/0", &"y".into())).unwrap();
    let get = |path: &str| super::value(loaded(&a).doc(), path).unwrap();
    assert_eq!(get("tasks/first/when"), Some(Value::Time(7)));
    assert_eq!(
        get("tasks/first/tags"),
        Some(Value::List(alloc::vec!["y".into(), Value::Null, Value::Float(0.5)]))
    );
    assert_eq!(get("order/0/0"), Some(1.into()));
    assert_eq!(get("order/9"), None);
    assert_eq!(get("tasks/first/done/deeper"), None);
    let error = a.splice("tasks/first/done", 0, 0, "text").unwrap_err();
    assert!(error.to_string().contains("there is a value at 'done', and no text"), "{error}");
    let error = a.write(|_, rows| document.insert(rows, "order", 5, &1.into())).unwrap_err();
    assert_eq!(error, DataError::OutOfList { index: 5, length: 2 });
    let error = a.splice("note", 1, 0, "x").unwrap_err();
    assert!(error.to_string().contains("the text ends at 0"), "{error}");
    assert_eq!(a.text("note"), None, "the failed edit left nothing behind");
    assert!(a.splice("a//b", 0, 0, "x").is_err() && a.splice("", 0, 0, "x").is_err());
}

/// Regression: reading such a document overflowed the stack, which the caller could not catch.
#[test]
fn a_document_that_is_nested_too_deep_is_an_error_and_its_parts_can_be_read() {
    let mut doc = automerge::Automerge::new();
    let mut tx = doc.transaction();
    let mut at = ROOT;
    for _ in 0..20_000 {
        at = tx.put_object(&at, "in", ObjType::Map).unwrap();
    }
    tx.put(ROOT, "beside", 1).unwrap();
    tx.commit();
    let error = super::value(&doc, "").unwrap_err();
    assert!(error.to_string().contains("nested deeper than 64"), "{error}");
    assert_eq!(super::value(&doc, "beside"), Ok(Some(1.into())));
}

/// Regression: when a large edit was a boundary, the edit and the saved document did not fit into one transaction.
#[test]
fn a_large_edit_at_a_boundary_fits_into_a_transaction() {
    let mut found = false;
    // Seed 104 gives the first such edit.
    for seed in rejoin_testkit::sample_or(102, 0)..1000_u32 {
        let (mut document, mut noise) = (Document::new(A), seed.wrapping_mul(0x9e37_79b9) | 1);
        let bytes = (0..150_000).flat_map(|_| {
            noise ^= noise << 13;
            noise ^= noise >> 17;
            noise ^= noise << 5;
            noise.to_le_bytes()
        });
        let bytes = Value::Bytes(bytes.collect());
        let mut loaded = Loaded::new(document.view().clone());
        document.write(|_, rows| loaded.put(rows, "raw", &bytes)).unwrap();
        let size: usize = document.rows().iter().flat_map(|(_, row)| row).map(|one| one.payload.len()).sum();
        assert!(size < crate::limits::DELTA_BYTES, "{size}");
        found |= is_boundary(&loaded.doc().get_heads()[0], loaded.doc().stats().num_changes);
        if found {
            break;
        }
    }
    assert!(found);
}

/// Types `count` letters, one change each. Returns how many of the changes were boundaries.
fn type_letters(document: &mut Document, loaded: &mut Loaded, count: usize) -> usize {
    let mut boundaries = 0;
    for n in 0..count {
        let letter = char::from(b'a' + u8::try_from(n % 26).unwrap());
        document.write(|_, rows| loaded.splice(rows, "body", 0, 0, letter.encode_utf8(&mut [0; 4]))).unwrap();
        let head = loaded.doc().get_heads()[0];
        boundaries += usize::from(is_boundary(&head, loaded.doc().stats().num_changes));
    }
    boundaries
}

#[test]
fn compaction_keeps_few_rows_and_the_same_content() {
    let mut a = Document::new(A);
    let mut kept = Loaded::new(a.view().clone());
    let boundaries = type_letters(&mut a, &mut kept, 500);
    assert!((5..40).contains(&boundaries), "{boundaries}");
    let rows = a.rows().iter().count();
    assert!(rows < 200, "{rows} rows of 500 changes");
    let fresh = loaded(&a);
    assert_eq!(version(fresh.doc()), version(kept.doc()));
    assert_eq!(history(fresh.doc()).len(), 501);
    assert_eq!(super::text(fresh.doc(), "body"), super::text(kept.doc(), "body"));
    assert_eq!(fresh.pieces, kept.pieces, "the writer tracks its pieces correctly");
    // A replica that follows a few changes at a time gets the same document.
    let mut b = Document::new(B);
    let mut follower = Loaded::new(b.view().clone());
    for _ in 0..20 {
        type_letters(&mut a, &mut kept, 10);
        b.merge(&a);
        assert!(follower.refresh(b.rows()).unwrap());
        assert_eq!(version(follower.doc()), version(kept.doc()));
    }
    assert!(!follower.refresh(b.rows()).unwrap());
}

#[test]
fn a_large_compaction_takes_several_transactions() {
    let mut a = Document::new(A);
    let mut kept = Loaded::new(a.view().clone());
    kept.refresh(a.rows()).unwrap();
    // Many uncompacted changes, as if no boundary had occurred for a long time.
    let mut other = kept.doc().as_ref().clone();
    for n in 0..3500_i64 {
        let mut tx = other.transaction();
        tx.put(ROOT, "n", n).unwrap();
        tx.commit();
    }
    let changes = other.get_changes(&[]);
    for part in changes.chunks(1000) {
        a.write(|view, rows| {
            let mut pieces = part.iter().map(|change| (Piece::Change(change.hash()), change.raw_bytes()));
            pieces.try_for_each(|(piece, bytes)| piece.put(view.object(), rows, bytes))
        })
        .unwrap();
    }
    let value = |document: &Document| super::value(loaded(document).doc(), "n").unwrap();
    assert!(a.write(|_, rows| kept.save(rows)).unwrap());
    assert_eq!((a.rows().iter().count(), value(&a)), (3500 - 3000 + 1, Some(3499.into())));
    a.edit(|tx| Ok(tx.put(ROOT, "n", 1)?)).unwrap();
    assert!(a.write(|_, rows| kept.save(rows)).unwrap());
    assert_eq!((a.rows().iter().count(), value(&a)), (2, Some(1.into())));
}

#[test]
fn changes_concurrent_with_a_compaction_survive() {
    let mut a = Document::new(A);
    a.splice("body", 0, 0, "start").unwrap();
    let mut b = a.fork(B);
    let mut c = a.fork(C);
    b.splice("body", 5, 0, " b").unwrap();
    assert!(a.write(|view, rows| view.load(rows)?.save(rows)).unwrap());
    assert_eq!(a.rows().iter().count(), 2, "the last change and the saved document");
    c.splice("body", 5, 0, " c").unwrap();
    assert!(c.write(|view, rows| view.load(rows)?.save(rows)).unwrap());
    a.merge(&b);
    assert_eq!(hidden(&a), 0);
    a.merge(&c);
    assert_eq!(hidden(&a), 0);
    let text = a.text("body").unwrap();
    assert!(text.contains(" b") && text.contains(" c"), "{text}");
    // With two heads, a new change that depends on both names the saved document.
    assert!(a.write(|view, rows| view.load(rows)?.save(rows)).unwrap());
    assert_eq!((a.rows().iter().count(), a.text("body")), (2, Some(text)));
    let before = a.version_vector().clone();
    assert!(a.write(|view, rows| view.load(rows)?.save(rows)).unwrap());
    assert_eq!(*a.version_vector(), before, "a second save writes nothing");
    assert!(!Document::new(A).write(|view, rows| view.load(rows)?.save(rows)).unwrap());
}

/// The bug that compaction must avoid: replacing all current rows with a stale document.
fn save_carelessly(document: &mut Document, stale: &Loaded) {
    let head = stale.doc().get_heads()[0];
    let bytes = stale.doc().save();
    document
        .write(|view, rows| {
            view.clear(rows)?;
            Piece::Saved(head).put(view.object(), rows, &bytes)
        })
        .unwrap();
}

#[test]
fn compaction_refreshes_a_stale_document_first() {
    let mut a = Document::new(A);
    a.splice("body", 0, 0, "start").unwrap();
    let stale = loaded(&a);
    let mut b = a.fork(B);
    b.splice("body", 5, 0, " b").unwrap();
    a.merge(&b);
    let mut careless = a.fork(C);
    save_carelessly(&mut careless, &stale);
    assert_eq!(careless.text("body"), Some("start".into()), "the change of b is lost");
    // The real compaction refreshes the document first.
    let mut stale = stale;
    assert!(a.write(|_, rows| stale.save(rows)).unwrap());
    assert_eq!(a.text("body"), Some("start b".into()));
}

#[test]
fn a_clear_empties_a_loaded_document_and_keeps_a_concurrent_edit() {
    let mut a = Document::new(A);
    let mut kept = Loaded::new(a.view().clone());
    type_letters(&mut a, &mut kept, 3);
    let mut b = a.fork(B);
    a.write(|view, rows| view.clear(rows)).unwrap();
    assert!(kept.refresh(a.rows()).unwrap());
    assert_eq!((super::text(kept.doc(), "body"), version(kept.doc())), (Ok(None), Version::default()));
    let before = b.fork(C);
    b.splice("body", 0, 0, "late ").unwrap();
    a.merge(&b);
    assert_eq!((a.text("body"), hidden(&a)), (None, 1));
    // The document restarts under a new actor. Changes that return become visible again.
    a.splice("body", 0, 0, "new").unwrap();
    assert_eq!(a.text("body"), Some("new".into()));
    let mut lost = before;
    lost.write(|view, rows| view.load(rows)?.save(rows).map(drop)).unwrap();
    a.merge(&lost);
    let text = a.text("body").unwrap();
    assert!(text.contains("late ") && text.contains("new") && hidden(&a) == 0, "{text}");
}

#[test]
fn changes_of_a_transaction_that_failed_are_not_in_memory_either() {
    let mut a = Document::new(A);
    let mut kept = Loaded::new(a.view().clone());
    type_letters(&mut a, &mut kept, 2);
    let failed: Result<(), DataError> = a.write(|_, rows| {
        kept.splice(rows, "body", 0, 0, "lost")?;
        Err(DataError::NoItem)
    });
    assert!(failed.is_err());
    let actors = |loaded: &Loaded| loaded.doc().stats().num_actors;
    let before = actors(&loaded(&a));
    a.write(|_, rows| kept.splice(rows, "body", 0, 0, "kept ")).unwrap();
    assert_eq!(a.text("body"), Some("kept ba".into()));
    assert_eq!(super::text(kept.doc(), "body"), Ok(Some("kept ba".into())));
    assert_eq!(actors(&loaded(&a)), before + 1, "a new actor avoids reusing a sequence number");
}

#[test]
fn the_larger_hash_wins_for_a_duplicate_sequence_number() {
    let mut a = Document::new(A);
    let mut kept = Loaded::new(a.view().clone());
    type_letters(&mut a, &mut kept, 2);
    // A machine image with the document in memory is resumed twice.
    let twins: Vec<(Document, String)> = ["left", "right"]
        .into_iter()
        .map(|word| {
            let mut twin = a.fork(A);
            let mut again = Loaded::new(a.view().clone());
            again.refresh(twin.rows()).unwrap();
            again.editor = kept.editor.clone();
            twin.write(|_, rows| again.splice(rows, "body", 0, 0, word)).unwrap();
            (twin, word.to_string())
        })
        .collect();
    let hashes: Vec<_> = twins.iter().map(|(twin, word)| (twin.load().doc().get_heads()[0], word)).collect();
    let (_, winner) = hashes.iter().max().unwrap();
    // The two changes have different row keys, and arrive in either order.
    let rows: Vec<_> = twins.iter().map(|(twin, _)| changes(twin)).collect();
    for order in [[0, 1], [1, 0]] {
        let mut reader = Document::new(B);
        let mut follower = Loaded::new(a.view().clone());
        for index in order {
            for (piece, bytes) in &rows[index] {
                reader.write(|view, rows| piece.put(view.object(), rows, bytes)).unwrap();
            }
            follower.refresh(reader.rows()).unwrap();
        }
        let text = super::text(follower.doc(), "body").unwrap().unwrap();
        assert!(text.starts_with(winner.as_str()), "{text}");
        assert_eq!((reader.text("body").unwrap(), follower.strays()), (text, 1));
        // Later edits build on the winning change.
        reader.splice("body", 0, 0, "and ").unwrap();
        assert!(reader.text("body").unwrap().starts_with("and "));
    }
}

/// Regression: resolving a duplicate sequence number dropped queued changes, so they stayed hidden when their dependency arrived.
#[test]
fn a_queued_change_survives_a_duplicate_sequence_number() {
    let [first, then] = <[_; 2]>::try_from(puts(1, &["first", "then"])).unwrap();
    let twins = ["left", "right"].into_iter().flat_map(|name| puts(2, &[name]));
    let (mut reader, mut follower) = (Document::new(B), Loaded::new(Document::new(B).view().clone()));
    for (piece, bytes) in [then].into_iter().chain(twins).chain([first]) {
        reader.write(|view, rows| piece.put(view.object(), rows, &bytes)).unwrap();
        follower.refresh(reader.rows()).unwrap();
    }
    assert_eq!(super::value(follower.doc(), "then"), Ok(Some(1.into())));
    assert_eq!(version(follower.doc()), version(loaded(&reader).doc()));
}

/// The changes of an actor that puts a value under each name.
fn puts(actor: u8, names: &[&str]) -> Vec<(Piece, Vec<u8>)> {
    let mut doc = automerge::Automerge::new().with_actor(automerge::ActorId::from([actor; 4]));
    for name in names {
        let mut tx = doc.transaction();
        tx.put(ROOT, *name, 1).unwrap();
        tx.commit();
    }
    doc.get_changes(&[])
        .iter()
        .map(|change| (Piece::Change(change.hash()), change.raw_bytes().to_vec()))
        .collect()
}

/// Regression: a forged change with the actor of the change that creates `body` blocked all writes to that path.
#[test]
fn a_forged_container_actor_does_not_block_a_text() {
    let maker = super::containers::change(&["body".to_string()], ObjType::Text);
    let mut doc = automerge::Automerge::new().with_actor(maker.actor_id().clone());
    let mut tx = doc.transaction();
    tx.put_object(ROOT, "other", ObjType::Text).unwrap();
    tx.commit();
    let made_up = doc.get_last_local_change().unwrap();
    let mut a = Document::new(A);
    a.write(|view, rows| Piece::Change(made_up.hash()).put(view.object(), rows, made_up.raw_bytes()))
        .unwrap();
    a.splice("body", 0, 0, "Hello").unwrap();
    a.splice("body", 5, 0, "!").unwrap();
    assert_eq!((a.text("body"), a.text("other")), (Some("Hello!".into()), Some(String::new())));
}

/// The pieces in the rows of a document.
fn changes(document: &Document) -> Vec<(Piece, Vec<u8>)> {
    super::pieces::Pieces::read(document.view().object(), document.rows(), &BTreeSet::new()).unwrap().fresh
}

#[test]
fn rows_that_do_not_match_their_hash_are_skipped() {
    let mut a = Document::new(A);
    a.splice("body", 0, 0, "sound").unwrap();
    let sound = changes(&a);
    let (piece, bytes) = sound.last().unwrap();
    let mut liar = Document::new(B);
    liar.write(|view, rows| {
        Piece::Change(automerge::ChangeHash([7; 32])).put(view.object(), rows, bytes)?;
        Piece::Saved(*piece.hash()).put(view.object(), rows, b"nonsense")?;
        Piece::Saved(automerge::ChangeHash([9; 32])).put(view.object(), rows, &loaded(&a).doc().save())?;
        Piece::Change(automerge::ChangeHash([8; 32])).put(view.object(), rows, &[])?;
        rows.put(view.object().row(&[5])?, crate::row::Payload::default())
    })
    .unwrap();
    a.merge(&liar);
    assert_eq!((a.text("body"), hidden(&a)), (Some("sound".into()), 3));
    a.splice("body", 0, 0, "still ").unwrap();
    assert_eq!(a.text("body"), Some("still sound".into()));
    a.write(|view, rows| view.load(rows)?.save(rows).map(drop)).unwrap();
    assert_eq!(a.text("body"), Some("still sound".into()));
}

#[test]
fn a_change_too_large_for_a_row_is_split() {
    let mut a = Document::new(A);
    // The text must be incompressible, or it would fit into one row.
    let mut seed = 1_u32;
    let long: String = (0..300_000)
        .map(|_| {
            seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            char::from(b' ' + u8::try_from((seed >> 24) % 94).unwrap())
        })
        .collect();
    a.splice("body", 0, 0, &long).unwrap();
    assert_eq!(a.rows().iter().count(), 3, "two parts of the text, and its container");
    assert_eq!(a.text("body"), Some(long.clone()));
    a.splice("body", 0, 0, "x").unwrap();
    a.write(|view, rows| view.load(rows)?.save(rows).map(drop)).unwrap();
    assert_eq!(a.text("body").map(|text| text.len()), Some(long.len() + 1));
    // A piece with a missing part is ignored.
    let mut parts = Vec::new();
    crate::row::ReadRows::scan(a.rows(), a.view().object(), &[], &mut |key, _| {
        parts.extend((key.element().len() > 33).then(|| key.clone()));
        ControlFlow::Continue(())
    })
    .unwrap();
    assert_eq!(parts.len(), 2);
    a.write(|_, rows| rows.remove(parts[0].clone())).unwrap();
    assert_eq!(a.text("body"), None);
}

#[test]
fn old_versions_are_readable_and_edits_have_authors() {
    let mut a = Document::new(A);
    a.splice("body", 0, 0, "one").unwrap();
    let first = version(loaded(&a).doc());
    let mut b = a.fork(B);
    a.splice("body", 3, 0, " two").unwrap();
    b.splice("body", 3, 0, " three").unwrap();
    a.merge(&b);
    let document = loaded(&a);
    let both = version(document.doc());
    assert_eq!(both.to_string().parse(), Ok(both.clone()));
    assert_eq!("0".parse(), Ok(Version::default()));
    assert!("zz".parse::<Version>().is_err());
    let text_at = |version: &Version| super::text(&at(document.doc(), version).unwrap(), "body").unwrap();
    assert_eq!(text_at(&first), Some("one".into()));
    assert_eq!(text_at(&both), a.text("body"));
    assert_eq!(text_at(&Version::default()), None);
    let error = at(loaded(&Document::new(C)).doc(), &first).unwrap_err();
    assert!(error.to_string().contains("is not on this device"), "{error}");
    let authors: Vec<_> = history(document.doc()).into_iter().map(|edit| edit.author).collect();
    assert_eq!(authors[..2], [None, Some(A)]);
    assert!(authors.contains(&Some(B)));
}

/// Loads a document whose text positions count UTF-16 units, as JavaScript strings do.
fn in_units(document: &Document) -> Loaded {
    let mut loaded = Loaded::counting(document.view().clone(), automerge::TextEncoding::Utf16CodeUnit);
    loaded.refresh(document.rows()).unwrap();
    loaded
}

#[test]
fn utf16_positions_cannot_split_a_character() {
    let mut a = Document::new(A);
    let mut kept = in_units(&a);
    a.write(|_, rows| kept.splice(rows, "body", 0, 0, "a😀b")).unwrap();
    for (at, delete) in [(2, 0), (1, 1), (2, 1), (5, 0), (0, 5)] {
        let wrong = a.write(|_, rows| kept.splice(rows, "body", at, delete, "x"));
        assert_matches!(wrong, Err(DataError::Document(_)), "{at} {delete}");
    }
    a.write(|_, rows| kept.splice(rows, "body", 3, 1, "👩‍🚀")).unwrap();
    a.write(|_, rows| kept.splice(rows, "body", 1, 2, "")).unwrap();
    assert_eq!(a.text("body"), Some("a👩‍🚀".into()), "a reader that counts characters agrees");
    // The units survive saving, clearing and reloading.
    a.write(|_, rows| kept.save(rows).map(drop)).unwrap();
    a.write(|view, rows| view.clear(rows)).unwrap();
    kept.refresh(a.rows()).unwrap();
    a.write(|_, rows| kept.splice(rows, "body", 0, 0, "🎈")).unwrap();
    a.write(|_, rows| kept.splice(rows, "body", 2, 0, "!")).unwrap();
    a.write(|_, rows| in_units(&Document::new(B)).splice(rows, "body", 3, 0, "?")).unwrap();
    assert_eq!(a.text("body"), Some("🎈!?".into()));
    let before = version(kept.doc());
    assert_eq!(super::at(in_units(&a).doc(), &before).unwrap().text_encoding(), kept.doc().text_encoding());
}

#[test]
fn the_steps_between_two_versions_lead_from_one_text_to_the_other() {
    let mut a = Document::new(A);
    let mut kept = in_units(&a);
    a.write(|_, rows| kept.splice(rows, "body", 0, 0, "one 🎈 two")).unwrap();
    let (then, mut b) = (version(kept.doc()), a.fork(B));
    b.splice("body", 6, 3, "2 😀").unwrap();
    a.write(|_, rows| kept.splice(rows, "body", 0, 3, "1")).unwrap();
    a.merge(&b);
    kept.refresh(a.rows()).unwrap();
    let now = version(kept.doc());
    let text = find_text(kept.doc(), "body").unwrap().unwrap();
    let lead = |from: &Version, to: &Version, text_then: &str| {
        let mut units: Vec<u16> = text_then.encode_utf16().collect();
        for step in splices(kept.doc(), &text, from, to).unwrap() {
            units.splice(step.at..step.at + step.delete, step.insert.encode_utf16());
        }
        String::from_utf16(&units).unwrap()
    };
    assert_eq!(lead(&then, &now, "one 🎈 two"), "1 🎈 2 😀");
    assert_eq!(lead(&now, &then, "1 🎈 2 😀"), "one 🎈 two");
    assert_eq!(lead(&Version::default(), &now, ""), "1 🎈 2 😀");
    assert_eq!(splices(loaded(&Document::new(C)).doc(), &text, &then, &Version::default()), None);
}

#[test]
fn container_changes_have_stable_hashes() {
    // If these hashes changed, old and new documents would create different containers.
    let path = ["note".to_string(), "body".to_string()];
    let hashes: Vec<String> =
        [(&path[..1], ObjType::Map), (&path[..], ObjType::Text), (&path[..1], ObjType::List)]
            .map(|(path, kind)| super::containers::change(path, kind).hash().to_string())
            .into();
    let before = [
        "a79a3247d08749f3628a130962b38157f3f02ec757a21ab7c7713884401f4f61",
        "1e6deada740181117ec4c33fb5b084ed618d9a0c7f34b7591542b13530271653",
        "82598f6b214946a50c227fe5d4addfbad41c0f4939517fbd93a6fde008e7ad03",
    ];
    assert_eq!(hashes, before);
}

/// Regression: creating a container adds a second head, and for one name in 32 that change is a boundary. The document was saved with two
/// heads, and could not be read again.
#[test]
fn a_container_at_a_boundary_loses_no_content() {
    let is_boundary = |name: &String| {
        let change = super::containers::change(core::slice::from_ref(name), ObjType::Text);
        is_boundary(&change.hash(), 3)
    };
    let names =
        ["subject".to_string(), "page".to_string()].into_iter().chain((0..50).map(|n| std::format!("n{n}")));
    let names: Vec<String> = names.filter(is_boundary).collect();
    assert!(names.len() > 1, "{names:?}");
    for name in names {
        let mut a = Document::new(A);
        let mut kept = Loaded::new(a.view().clone());
        a.write(|_, rows| kept.splice(rows, "body", 0, 0, "Hello")).unwrap();
        a.write(|_, rows| kept.splice(rows, &name, 0, 0, "Hi")).unwrap();
        let read = loaded(&a);
        let texts = ["body", name.as_str()].map(|path| text(read.doc(), path).unwrap());
        assert_eq!(texts, [Some("Hello".to_string()), Some("Hi".to_string())], "{name}");
    }
}

#[test]
fn a_document_that_is_cleared_is_empty_in_memory_too() {
    let mut a = Document::new(A);
    let mut open = loaded(&a);
    a.write(|_, tx| open.splice(tx, "body", 0, 0, "old")).unwrap();
    a.write(|_, tx| open.clear(tx)).unwrap();
    assert_eq!(text(open.doc(), "body").unwrap(), None);
    a.write(|_, tx| open.splice(tx, "body", 0, 0, "new")).unwrap();
    assert_eq!(text(loaded(&a).doc(), "body").unwrap(), Some("new".to_string()));
}

#[test]
fn marks_cursors_and_rollback_work() {
    let mut a = Document::new(A);
    a.splice("body", 0, 0, "bold words").unwrap();
    a.edit(|tx| {
        let (_, text) = tx.get(ROOT, "body")?.expect("the text exists");
        let mark = automerge::marks::Mark::new("bold".into(), true, 0, 4);
        Ok(tx.mark(&text, mark, automerge::marks::ExpandMark::None)?)
    })
    .unwrap();
    let document = loaded(&a);
    let (_, text) = document.doc().get(ROOT, "body").unwrap().unwrap();
    assert_eq!(document.doc().marks(&text).unwrap().len(), 1);
    let cursor = document.doc().get_cursor(&text, 5, None).unwrap();
    a.splice("body", 0, 0, "very ").unwrap();
    assert_eq!(loaded(&a).doc().get_cursor_position(&text, &cursor, None).unwrap(), 10);
    let failed: Result<(), DataError> = a.edit(|tx| {
        tx.put(ROOT, "k", 1)?;
        Err(DataError::NoItem)
    });
    assert!(failed.is_err() && super::value(loaded(&a).doc(), "k").unwrap().is_none());
    let before = a.version_vector().clone();
    a.edit(|_| Ok(())).unwrap();
    assert_eq!(*a.version_vector(), before, "an empty edit writes nothing");
}
