//! Writes, merges and undo.

use std::assert_matches;

use rejoin::{Change, Error, Result, Run, Scope, Step, Value};
use serde_json::json;

use super::{Pair, Task, task};
use crate::{alone, folder, node, refused};

#[tokio::test]
async fn edits_of_different_fields_and_tags_all_stay() -> Result<()> {
    let pair = Pair::new().await?;
    let [ada, bo] = pair.tables::<Task>("tasks");
    ada.insert("t1", task("Ship")).await?;
    pair.meet().await?;
    let (mut changes, mut one) = (pair.spaces[1].changes(), bo.watch_one("t1")?);
    ada.update("t1", |task| task.done = true).await?;
    ada.patch_at("t1", &["tags"], json!({ "red": true })).await?;
    bo.patch("t1", json!({ "title": "Ship it" })).await?;
    bo.patch_at("t1", &["tags"], json!({ "blue": true })).await?;
    let mut feed = pair.spaces[1].feed(Scope::Space, None).await?;
    assert_matches!(feed.next().await?, Some(Step::Anew(_)));
    pair.meet().await?;
    let tags = [("blue".into(), true), ("red".into(), true)].into();
    let merged = Task { title: "Ship it".into(), done: true, due: None, tags };
    assert_eq!(
        [ada.get("t1")?, bo.get("t1")?, one.next().await.flatten()],
        [(); 3].map(|()| Some(merged.clone()))
    );

    // The row has two live entries now. Readers of changes get their union.
    let Some(Change::Row { key, value: Some(value), .. }) = changes.next().await else { panic!("a row") };
    assert_eq!((key, rejoin::core::value::from_value(value)?), (Some("t1".into()), merged.clone()));
    let Some(Step::Changes(page)) = feed.next().await? else { panic!("changes") };
    let after = page.changes.last().and_then(|change| change.after.as_ref()).expect("a record");
    assert_eq!((after.read::<Task>()?, after.others.len()), (merged, 0));
    assert_eq!(pair.spaces[1].explain("tasks", Some(&"t1".into()), 9)?[0].rows[0].live.len(), 2);
    pair.net.close().await
}

#[tokio::test]
async fn an_edit_revives_the_whole_record_and_a_stale_one_creates_nothing() -> Result<()> {
    let pair = Pair::new().await?;
    let [ada, bo] = pair.tables::<Task>("tasks");
    for key in ["edited", "unchanged", "forced"] {
        ada.insert(key, task("Ship")).await?;
    }
    pair.meet().await?;
    bo.update("edited", |task| task.done = true).await?;
    assert!(!bo.patch("unchanged", json!({ "done": false })).is_change());
    assert!(!bo.insert("unchanged", task("Ship")).is_change());
    pair.spaces[1]
        .batch(|batch| Ok(batch.force().table(&bo).patch("forced", json!({ "done": false }))))
        .await?;
    ada.clear().await?;
    assert!(
        !ada.update("edited", |task| task.due = Some(1)).await?
            && !ada.patch("edited", json!({ "due": 1 })).await?
    );
    assert!(ada.is_empty()?);
    pair.meet().await?;
    assert_eq!(
        ada.records()?,
        [("edited".into(), Task { done: true, ..task("Ship") }), ("forced".into(), task("Ship"))]
    );

    ada.upsert("new", json!({ "title": "Plan" })).await?;
    bo.upsert("new", json!({ "due": 3 })).await?;
    pair.meet().await?;
    assert_eq!(bo.get("new")?, Some(Task { due: Some(3), ..task("Plan") }));
    pair.net.close().await
}

#[tokio::test]
async fn a_wrong_write_names_its_cause_and_changes_nothing() -> Result<()> {
    let (node, board) = alone().await?;
    let tasks = board.table::<Task>("tasks");
    tasks.insert("t1", task("Ship")).await?;
    let root = board.root()?;
    refused(
        tasks.patch("t1", json!({ "dnoe": true })).await,
        "no field `dnoe`; choose from title, done, due, tags",
    );
    refused(tasks.patch("t1", json!({ "done": "yes" })).await, "would not fit its type");
    refused(tasks.patch("t1", 5).await, "a record has named fields");
    refused(tasks.unset("t1", &[]).await, "name the field");
    refused(tasks.clone().keyed::<u64>().insert("five", task("x")).await, "type of keys");
    refused(tasks.clone().keyed::<u64>().replace("five", task("x")).await, "type of keys");
    refused(board.map::<String, u8>("tasks").put("a".into(), 1).await, "is a table");
    let failed = board.batch(|batch| {
        batch.table(&tasks).remove("t1");
        batch.table(&tasks).upsert("t2", json!({ "due": "soon" }));
        Ok(())
    });
    refused(failed.await, "would not fit");
    assert_eq!(board.root()?, root);

    let numbered = tasks.clone().keyed::<u64>();
    numbered.insert(17, task("Count")).await?;
    assert!(
        tasks.update("17", |task| task.done = true).await?
            && numbered.get(17.0)?.is_some_and(|task| task.done)
    );
    assert_eq!(
        [tasks.path_of("a/b", "votes")?, numbered.path_of(17, "votes")?],
        ["tasks/a%2Fb/votes", "tasks/17/votes"]
    );
    node.close().await
}

#[tokio::test]
async fn undo_takes_back_own_fields_and_leaves_those_of_others() -> Result<()> {
    let pair = Pair::new().await?;
    let ([ada, bo], board) = (pair.tables::<Task>("tasks"), &pair.spaces[0]);
    board.keep_undo(20).await?;
    ada.insert("t1", task("Ship")).await?;
    ada.patch("t1", json!({ "due": 1 })).await?;
    ada.patch("t1", json!({ "due": 2, "title": "Mine", "done": true })).await?;
    pair.meet().await?;
    bo.patch("t1", json!({ "title": "Theirs" })).await?;
    pair.meet().await?;
    let undo = async || Ok::<_, Error>((board.undo().await?.expect("a step").rows, ada.get("t1")?));
    assert_eq!(undo().await?, (1, Some(Task { due: Some(1), ..task("Theirs") })));
    assert_eq!(undo().await?, (1, Some(task("Theirs"))));
    board.redo().await?;
    assert_eq!(ada.get("t1")?.and_then(|task| task.due), Some(1));
    undo().await?;
    assert_eq!(
        undo().await?,
        (0, Some(task("Theirs"))),
        "the insert stays, because the other device has edited the record"
    );

    ada.insert("t2", task("Own")).await?;
    ada.insert("t2", Task { done: true, ..task("Replaced") }).await?;
    ada.remove("t2").await?;
    for wanted in [Some(Task { done: true, ..task("Replaced") }), Some(task("Own")), None] {
        undo().await?;
        assert_eq!(ada.get("t2")?, wanted);
    }
    pair.net.close().await
}

/// An undo left `{}` where a patch had made a map. The earlier value was lost, and a typed app could not read the record.
#[tokio::test]
async fn undo_of_a_first_entry_restores_the_field_and_keeps_entries_of_others() -> Result<()> {
    let pair = Pair::new().await?;
    let ([ada, bo], board) = (pair.tables::<serde_json::Value>("tasks"), &pair.spaces[0]);
    board.keep_undo(20).await?;
    for record in [json!({}), json!({ "tags": null }), json!({ "tags": ["old"] })] {
        for (meets, redoes) in [(false, false), (false, true), (true, false)] {
            ada.replace("t1", record.clone()).await?;
            pair.meet().await?;
            bo.patch_at("t1", &["tags"], json!({ "blue": 1 })).await?;
            ada.patch_at("t1", &["tags"], json!({ "red": 1 })).await?;
            let mut merged = json!({ "tags": { "blue": 1 } });
            if meets {
                pair.meet().await?;
            }
            board.undo().await?;
            assert_eq!(ada.get("t1")?.as_ref(), Some(if meets { &merged } else { &record }));
            if redoes {
                board.redo().await?;
                merged["tags"]["red"] = json!(1);
            }
            pair.meet().await?;
            assert_eq!(bo.get("t1")?, Some(merged));
        }
    }
    pair.net.close().await
}

/// An undo looked only at the fields that the batch had written, so those that it had removed stayed lost.
#[tokio::test]
async fn undo_restores_a_record_that_one_batch_removed_and_created_again() -> Result<()> {
    let (node, board) = alone().await?;
    let tasks = board.table::<serde_json::Value>("tasks");
    let votes: serde_json::Map<_, _> = (0..2000).map(|voter| (voter.to_string(), json!(1))).collect();
    let record = json!({ "title": "Ship", "votes": votes });
    board.keep_undo(9).await?;
    tasks.insert("t1", record.clone()).await?;
    let again = board.batch(|batch| {
        batch.table(&tasks).remove("t1");
        batch.table(&tasks).upsert("t1", json!({ "done": true }));
        Ok(())
    });
    again.await?;
    board.undo().await?;
    assert_eq!(tasks.get("t1")?, Some(record));
    node.close().await
}

#[tokio::test(flavor = "multi_thread")]
async fn merging_two_spaces_unites_the_fields_and_a_restart_keeps_the_index() -> Result<()> {
    let home = folder();
    let ada = node(&home).await;
    let (one, other) = (ada.create("one").await?, ada.create("other").await?);
    one.table::<Value>("tasks").upsert("t1", json!({ "title": "Ship" })).await?;
    other.table::<Value>("tasks").upsert("t1", json!({ "done": true })).await?;
    other.table::<Task>("tasks").index(&["-title"]).await?;
    assert_eq!(other.merge_from(&one, Run::Write).await?[0].changed, 1);
    assert_eq!(other.merge_from(&one, Run::Write).await?[0].changed, 0);
    ada.close().await?;
    let ada = node(&home).await;
    let other = ada.space_named("other")?;
    let found = other.table::<Task>("tasks").query().starting("title", "Sh");
    assert_eq!(found.records()?, [("t1".into(), Task { done: true, ..task("Ship") })]);
    assert_eq!(found.plan()?.index, Some(vec!["-title".into()]));
    other.verify().await?;
    ada.close().await
}

/// Adopting put the removed member's whole record back, or skipped it if the row was newer. Either way, one side lost its field.
#[tokio::test(flavor = "multi_thread")]
async fn adopting_a_removed_members_edits_keeps_the_fields_of_others() -> Result<()> {
    let net = rejoin::testing::network(3).await?;
    let boards = net.create_closed("board").await?;
    let [ada, bo, cy] = [0, 1, 2].map(|device| boards[device].table::<Task>("tasks"));
    let keys = ["earlier", "later"];
    keys.into_iter().try_for_each(|key| ada.insert(key, task("Ship")).detach())?;
    net.settle(&boards).await?;
    net.isolate(0);
    let removed =
        boards[0].members().get()?.into_iter().find(|member| member.name == "1").expect("Bo").device;
    boards[0].remove_member(&removed).await?;
    ada.patch("earlier", json!({ "due": 1 })).await?;
    keys.into_iter().try_for_each(|key| bo.patch(key, json!({ "done": true })).detach().map(drop))?;
    net.settle(&boards[1..]).await?;
    ada.patch("later", json!({ "due": 1 })).await?;
    net.heal(0, 2);
    net.settle(&[boards[0].clone(), boards[2].clone()]).await?;
    assert_eq!(cy.query().equal("done", true).count()?, 0);
    assert_eq!(boards[2].adopt(&removed).await?, 2);
    assert_eq!(cy.query().equal("done", true).equal("due", 1).keys()?, keys);
    net.close().await
}

/// Two equal attempts were listed as different, because one device had also changed another field.
#[tokio::test]
async fn an_attempt_is_lost_only_if_its_own_fields_are() -> Result<()> {
    let pair = Pair::new().await?;
    let tables = pair.tables::<Task>("tasks");
    tables[0].insert("t", task("Ship")).await?;
    pair.meet().await?;
    for (key, days, lost) in [("equal", [1, 1], 0), ("different", [2, 3], 1)] {
        tables[0].patch("t", json!({ "title": key })).await?;
        for ((space, table), due) in pair.spaces.iter().zip(&tables).zip(days) {
            space
                .batch(|batch| Ok(batch.once(key)? && batch.table(table).patch("t", json!({ "due": due }))))
                .await?;
        }
        pair.meet().await?;
        assert_eq!(pair.spaces[0].lost_tries()?.len(), lost, "{key}");
    }
    pair.net.close().await
}
