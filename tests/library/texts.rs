//! Texts through the library: editors, undo, failed and large writes.

use rejoin::{Error, Grant, Result, Space, TextEdit, Unit, Value};
use rejoin_core::planted::TextRule;

use crate::{alone, equal, folder, node, refused};

fn step(space: &Space, at: usize, delete: usize, insert: &str) -> Result<()> {
    space.end_undo_step()?;
    space.text("body").replace(at..at + delete, insert).detach()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_editor_that_lags_types_where_its_user_sees_it() -> Result<()> {
    let (home, away) = (folder(), folder());
    let (ada, bo) = (node(&home).await, node(&away).await);
    let board = ada.create("board").await?;
    board.text("body").set("😀 world").await?;
    let copy = bo.join(&board.ticket(Grant::Write).await?).await?;
    equal(&board, &copy).await;
    let mut editor = copy.text("body").units(Unit::Utf16).editor()?;
    let cursor = editor.cursor(3)?.to_string();
    board.text("body").insert(2, "big ").await?;
    equal(&board, &copy).await;
    editor.insert(8, "!").await?;
    assert_eq!([editor.get()?, copy.text("body").get()?], ["😀 world!", "😀 big world!"]);
    let changes = editor.next().await.expect("open")?;
    assert_eq!(changes.edits, [TextEdit { at: 3, delete: 0, insert: "big ".into() }]);
    board.text("body").mark(2..5, "bold", &true.into()).await?;
    assert!(editor.next().await.expect("open")?.marks);
    assert_eq!(editor.spans()?[1].text, "big");
    assert_eq!(board.text("body").units(Unit::Bytes).position(&cursor.parse()?)?, 9);
    refused(editor.delete(1..2).await, "inside of a character");
    Ok(())
}

/// An editor that was opened right after an edit lost that edit's row, and so never saw its letters deleted.
#[tokio::test]
async fn an_editor_follows_letters_that_were_typed_just_before_it_was_opened() -> Result<()> {
    let (_node, board) = alone().await?;
    let body = board.text("body");
    body.push("abc").await?;
    let editor = body.editor()?;
    body.delete(1..2).await?;
    assert_eq!(editor.catch_up()?.edits, [TextEdit { at: 1, delete: 1, insert: String::new() }]);
    Ok(())
}

#[tokio::test]
async fn a_failed_batch_leaves_no_letter_and_an_editor_is_told() -> Result<()> {
    let (_node, board) = alone().await?;
    let (body, editor) = (board.text("body"), board.text("body").editor()?);
    body.push("kept").await?;
    editor.catch_up()?;
    for text in [&body, &*editor] {
        let failed = board.batch(|batch| {
            batch.text(text, |text| text.replace(0..2, "lost"));
            batch.text(&body, |text| text.mark(0..2, "bold", &true.into()));
            Err::<(), _>(Error::OtherSpace)
        });
        assert!(failed.await.is_err());
        assert_eq!(body.spans()?, [rejoin::TextSpan { text: "kept".into(), ..Default::default() }]);
    }
    assert_eq!(editor.get()?, "lostpt");
    editor.catch_up()?;
    editor.push("!").await?;
    assert_eq!([editor.get()?, body.get()?], ["kept!", "kept!"]);
    board.counter("likes").add(1).await?;
    refused(board.text("likes").push("x").await, "counter");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_survives_a_restart_and_brings_back_marks_and_cursors() -> Result<()> {
    let home = folder();
    let ada = node(&home).await;
    let board = ada.create("board").await?;
    board.keep_undo(100).await?;
    step(&board, 0, 0, "the fox ran")?;
    board.text("body").mark(4..7, "bold", &true.into()).await?;
    let (marked, cursor) = (board.text("body").spans()?, board.text("body").cursor(5)?);
    step(&board, 2, 7, "")?;
    step(&board, 0, 0, "Oh ")?;
    ada.close().await?;

    let ada = node(&home).await;
    let board = ada.space_named("board")?;
    let body = board.text("body");
    board.undo().await?;
    assert_eq!(body.get()?, "than");
    board.undo().await?;
    assert_eq!((body.spans()?, body.position(&cursor)?), (marked, 5));
    board.undo().await?;
    assert_eq!(body.spans()?.len(), 1);
    board.undo().await?;
    assert_eq!(body.get()?, "");
    for _ in 0..4 {
        board.redo().await?;
    }
    assert_eq!(body.get()?, "Oh than");
    ada.close().await
}

/// Regression: a compaction that was no undo step of its own removed the marks of deleted letters, so the letters came back plain.
#[tokio::test]
async fn undo_brings_back_marks_after_a_compaction() -> Result<()> {
    for is_explicit in [true, false] {
        let (_node, board) = alone().await?;
        let body = board.text("body");
        body.push("the fox ran").await?;
        body.mark(4..7, "bold", &true.into()).await?;
        let marked = body.spans()?;
        board.keep_undo(100).await?;
        step(&board, 2, 7, "")?;
        if is_explicit {
            body.compact().await?;
        } else {
            // Undoing this deletes enough to make a compaction due.
            step(&board, 0, 0, &"pasted ".repeat(100))?;
            board.undo().await?;
        }
        board.undo().await?;
        assert_eq!(body.spans()?, marked, "explicit: {is_explicit}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_leaves_the_letters_of_others_and_restores_a_shared_deletion_once() -> Result<()> {
    let net = rejoin::testing::network(2).await?;
    let spaces = net.create("board").await?;
    let (board, copy) = (spaces[0].clone(), spaces[1].clone());
    for space in [&board, &copy] {
        space.keep_undo(10).await?;
    }
    board.text("body").push("one two three").await?;
    equal(&board, &copy).await;
    copy.text("body").insert(3, " and").await?;
    equal(&board, &copy).await;
    // Editors do not see each other's deletion.
    let editors = [board.text("body").editor()?, copy.text("body").editor()?];
    for (space, editor) in [&board, &copy].into_iter().zip(&editors) {
        space.end_undo_step()?;
        editor.delete(11..17).await?;
    }
    equal(&board, &copy).await;
    let undos = [board.undo(), copy.undo()];
    for undo in undos {
        undo.await?;
    }
    equal(&board, &copy).await;
    assert_eq!(board.text("body").get()?, "one and two three");
    board.undo().await?;
    assert_eq!(board.text("body").get()?, " and");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_text_larger_than_a_transaction_is_written_changed_and_cleared() -> Result<()> {
    let (_node, board) = alone().await?;
    let (body, large) =
        (board.text("body"), (0..120_000).map(|line| format!("Zeile {line} ü\n")).collect::<String>());
    body.set(&large).await?;
    assert!(body.get()? == large);
    let changed = large.replace("000 ü", "000 ö");
    body.set(&changed).await?;
    body.insert(0, &large).await?;
    assert!(body.get()? == format!("{large}{changed}"));
    body.clear().await?;
    let mut bytes = 0;
    let rows = board.snapshot()?.rows().visit_rows(&mut |_, entries| bytes += entries[0].payload.len());
    rows.expect("read");
    assert!(body.is_empty()? && bytes < 1000, "{bytes} bytes are left");
    Ok(())
}

/// Ada removes Bo, who does not know and edits all over her text. Returns whether Cy, who had his edits, has her text again.
fn revoked_edits_leave_the_text_whole() -> Result<bool> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let net = rejoin::testing::network(3).await?;
        let boards = net.create_closed("board").await?;
        let (ada, bo, cy) = (&boards[0], &boards[1], &boards[2]);
        let large: String = (0..50_000).map(|line| format!("line {line:06}\n")).collect();
        ada.text("body").set(&large).await?;
        ada.text("body").compact().await?;
        net.settle(&boards).await?;
        net.isolate(0);
        let members = ada.members().get()?;
        ada.remove_member(&members.iter().find(|member| member.name == "1").expect("Bo").device).await?;
        let edits = (0..1000).rev().map(|part| (part * 600..part * 600 + 150, "Bo"));
        bo.text("body").edit(|text| text.replace_all(edits).and_then(|()| text.replace(0..0, "!"))).await?;
        bo.text("body").compact().await?;
        equal(bo, cy).await;
        assert!(cy.text("body").get()?.starts_with("!Bo"));
        net.heal(0, 2);
        equal(ada, cy).await;
        let is_whole = cy.text("body").get()? == large;
        net.close().await.map(|()| is_whole)
    })
}

/// A compaction replaced more pages than the log keeps for one delta. Its revocation then removed the letters of all users.
#[test]
fn a_revoked_compaction_of_a_large_text_loses_no_letter() -> Result<()> {
    assert!(revoked_edits_leave_the_text_whole()?);
    let without = TextRule::CompactionIsRestorable.without(revoked_edits_leave_the_text_whole);
    assert!(!without.expect("no panic")?, "the test is too weak for its fault");
    Ok(())
}

#[tokio::test]
async fn a_block_formats_only_its_paragraph_and_cursors_keep_their_side() -> Result<()> {
    let (_node, board) = alone().await?;
    let (note, quote) = (board.text("note"), Value::from("quote"));
    assert!(!note.exists()?);
    note.push("één\ntwo").await?;
    // The line break is in a later piece than the position.
    note.insert(1, "-").await?;
    note.set_block(0, &quote).await?;
    note.set_block(6, &Value::Null).await?;
    note.embed(5, &"cat".into()).await?;
    let spans = note.spans()?.into_iter().map(|span| (span.text, span.marks.into_keys().collect::<String>()));
    let expected = [("é-én", ""), ("\n", "block"), ("\u{fffc}", "embed"), ("two", "")];
    assert_eq!(Vec::from_iter(spans), expected.map(|(text, mark)| (text.to_owned(), mark.to_owned())));

    let cursors = [note.cursor_after(2)?, note.cursor(2)?];
    note.insert(2, "new").await?;
    assert_eq!([note.position(&cursors[0])?, note.position(&cursors[1])?], [2, 5]);
    note.set("").await?;
    assert!(note.exists()? && note.is_empty()?);
    Ok(())
}

#[tokio::test]
async fn a_mark_needs_a_short_name() -> Result<()> {
    let (node, board) = alone().await?;
    let text = board.text("note");
    text.set("word").await?;
    for name in [String::new(), "a".repeat(257)] {
        refused(text.mark(0..4, &name, &Value::Bool(true)).await, "1 to 256 bytes");
    }
    node.close().await
}
