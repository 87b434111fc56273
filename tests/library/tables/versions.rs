//! Old and new versions of an app on one table, and maps that become tables.

use std::time::Duration;

use rejoin::{Result, Run, Space, Table, Value};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::{Pair, Task, task};
use crate::{alone, refused};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Old {
    name: String,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Person {
    first: String,
    last: String,
}

fn people(space: &Space) -> Result<Table<Person>> {
    let split = |name: String| name.split_once(' ').map(|(first, last)| (first.to_owned(), last.to_owned()));
    let join = |names: Option<(String, String)>| {
        names.map(|(first, last)| format!("{first} {last}")).unwrap_or_default()
    };
    space.table("people").step(&["name"], &["first", "last"], split, join)
}

fn person(first: &str, last: &str) -> Person {
    Person { first: first.into(), last: last.into() }
}

#[tokio::test]
async fn fields_that_an_old_app_does_not_know_survive_its_writes() -> Result<()> {
    let pair = Pair::new().await?;
    let (new, old) = (pair.spaces[0].table::<Json>("people"), pair.spaces[1].table::<Old>("people"));
    new.insert("p", json!({ "name": "Ada", "colour": "red" })).await?;
    pair.meet().await?;
    new.patch("p", json!({ "colour": "blue" })).await?;
    old.update("p", |it| it.name = "Ada B".into()).await?;
    old.insert("p", Old { name: "Ada L".into() }).await?;
    pair.meet().await?;
    assert_eq!(new.get("p")?, Some(json!({ "name": "Ada L", "colour": "blue" })));
    pair.net.close().await
}

/// Regression: an insert without a type dropped every field that it did not name.
#[tokio::test]
async fn an_untyped_insert_keeps_other_fields_and_only_replace_drops_them() -> Result<()> {
    let pair = Pair::new().await?;
    let [ada, bo] = [0, 1].map(|device| pair.spaces[device].table::<Json>("people"));
    ada.insert("p", json!({ "name": "Ada", "colour": "red", "at": { "x": 1, "y": 1 } })).await?;
    pair.meet().await?;
    ada.patch("p", json!({ "colour": "blue" })).await?;
    bo.insert("p", json!({ "name": "Ada L", "at": { "x": 2 } })).await?;
    pair.meet().await?;
    assert_eq!(ada.get("p")?, Some(json!({ "name": "Ada L", "colour": "blue", "at": { "x": 2, "y": 1 } })));

    // A map of texts is a type: it knows each of its entries.
    let texts = pair.spaces[0].table::<std::collections::BTreeMap<String, String>>("people");
    texts.insert("q", [("a".into(), "1".into())].into()).await?;
    texts.insert("q", [("b".into(), "2".into())].into()).await?;
    pair.spaces[0].table::<Old>("people").replace("p", Old { name: "Cy".into() }).await?;
    assert_eq!([ada.get("p")?, ada.get("q")?], [Some(json!({ "name": "Cy" })), Some(json!({ "b": "2" }))]);
    pair.net.close().await
}

/// The former name stayed in the record, and won. So these edits succeeded and never showed.
#[tokio::test]
async fn an_edit_of_a_field_that_is_stored_under_an_alias_shows() -> Result<()> {
    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct Card {
        #[serde(alias = "name")]
        title: String,
        #[serde(alias = "above")]
        parent: Option<Box<Card>>,
    }
    let (node, board) = alone().await?;
    let (old, new) = (board.table::<Json>("cards"), board.table::<Card>("cards"));
    let above = json!({ "name": "Plan", "size": 3 });
    for key in ["update", "patch", "unset", "nested"] {
        old.insert(key, json!({ "name": "Ship", "above": above, "colour": "red" })).await?;
    }
    new.update("update", |card| card.title = "Sail".into()).await?;
    new.patch("patch", json!({ "title": "Sail" })).await?;
    for key in ["update", "patch"] {
        assert_eq!(new.get(key)?.expect("a card").title, "Sail");
        assert_eq!(old.get(key)?, Some(json!({ "title": "Sail", "above": above, "colour": "red" })));
    }
    new.unset("unset", &["parent"]).await?;
    assert_eq!(old.get("unset")?, Some(json!({ "name": "Ship", "colour": "red" })));
    new.patch_at("nested", &["parent"], json!({ "title": "Goal" })).await?;
    let parent = json!({ "title": "Goal", "size": 3 });
    assert_eq!(old.get("nested")?, Some(json!({ "name": "Ship", "parent": parent, "colour": "red" })));

    old.patch("patch", json!({ "name": "Row" })).await?;
    assert_eq!(new.get("patch")?.expect("a card").title, "Row");
    new.update("patch", |card| card.title = "Sail".into()).await?;
    assert_eq!(new.get("patch")?.expect("a card").title, "Sail");
    node.close().await
}

/// The former name was kept as an unknown field, so the cleared value returned.
#[tokio::test]
async fn an_optional_field_under_an_alias_can_be_cleared() -> Result<()> {
    #[derive(Serialize, Deserialize)]
    struct Card {
        #[serde(alias = "deadline", skip_serializing_if = "Option::is_none")]
        due: Option<u8>,
    }
    let (node, board) = alone().await?;
    let (old, cleared) = (json!({ "deadline": 7, "colour": "red" }), Some(json!({ "colour": "red" })));
    board.map("map").put(1, old.clone()).await?;
    board.map("map").put(1, Card { due: None }).await?;
    assert_eq!(board.map::<i32, Json>("map").get(&1)?, cleared);
    board.table("table").insert("c", old).await?;
    board.table("table").insert("c", Card { due: None }).await?;
    assert_eq!(board.table("table").get("c")?, cleared);
    node.close().await
}

#[tokio::test]
async fn a_step_follows_the_old_app_in_reads_queries_and_undo() -> Result<()> {
    let (node, club) = alone().await?;
    let (old, new) = (club.table::<Old>("people"), people(&club)?);
    club.keep_undo(9).await?;
    new.index(&["last"]).await?;
    new.insert("p", person("Ada", "Byron")).await?;
    // The old app keeps `first` and `last`, and must not make them look as new as its `name`.
    old.insert("p", Old { name: "Bo King".into() }).await?;
    assert_eq!(new.query().equal("last", "King").records()?, [("p".into(), person("Bo", "King"))]);
    new.patch("p", json!({ "first": "Cy" })).await?;
    assert_eq!(old.get("p")?, Some(Old { name: "Cy King".into() }));
    club.undo().await?;
    assert_eq!(
        (new.get("p")?, old.get("p")?),
        (Some(person("Bo", "King")), Some(Old { name: "Bo King".into() }))
    );

    assert_eq!(new.settle().await?, 0, "the undo has stored the computed fields");
    old.insert("p", Old { name: "Di King".into() }).await?;
    old.insert("q", Old { name: "Plato".into() }).await?;
    assert_eq!(new.unreadable()?.len(), 1, "`up` has no result for one word");
    assert_eq!([new.settle().await?, new.settle().await?], [1, 0]);
    let settled = club.table::<Person>("people").query().equal("last", "King");
    assert_eq!((settled.keys()?, settled.plan()?.index.is_some()), (vec!["p".into()], true));
    refused(old.step(&["name"], &["name"], |name: String| name, |name: String| name), "a new name");
    node.close().await
}

/// The patch stored the computed fields too. Its undo removed them with a new stamp, and the new app could not read the record.
#[tokio::test]
async fn undoing_another_field_keeps_the_computed_ones() -> Result<()> {
    let (node, club) = alone().await?;
    let copy = |name: String| name;
    let new = club.table::<Json>("people").step(&["name"], &["title"], copy, copy)?;
    club.table::<Old>("people").insert("p", Old { name: "Ada".into() }).await?;
    club.keep_undo(9).await?;
    new.patch("p", json!({ "paid": true })).await?;
    club.undo().await?;
    assert_eq!(new.get("p")?, Some(json!({ "name": "Ada", "title": "Ada" })));
    node.close().await
}

/// The undo made `name` the newest field, so the step split it again at another place.
#[tokio::test]
async fn an_undo_does_not_run_a_step_again() -> Result<()> {
    let (node, club) = alone().await?;
    let new = people(&club)?;
    club.keep_undo(9).await?;
    new.insert("p", person("Mary Ann", "Lee")).await?;
    new.patch("p", json!({ "last": "King" })).await?;
    new.patch("p", json!({ "first": "Oops" })).await?;
    for last in ["King", "Lee"] {
        club.undo().await?;
        assert_eq!(new.get("p")?, Some(person("Mary Ann", last)));
    }
    node.close().await
}

/// The old app saved the record with an unchanged `done`. The step ran again, and a started task became open.
#[tokio::test]
async fn an_old_app_that_saves_another_field_keeps_what_it_cannot_express() -> Result<()> {
    #[derive(Serialize, Deserialize)]
    struct Task {
        title: String,
        done: bool,
    }
    let (node, board) = alone().await?;
    let up = |done: bool| if done { "done" } else { "open" }.to_owned();
    let new = board.table::<Json>("tasks").step(&["done"], &["status"], up, |status| status == "done")?;
    new.insert("t", json!({ "title": "Piant", "status": "started" })).await?;
    for (done, status) in [(false, "started"), (true, "done")] {
        board.table("tasks").insert("t", Task { title: "Paint".into(), done }).await?;
        assert_eq!(new.get("t")?, Some(json!({ "title": "Paint", "done": done, "status": status })));
    }
    node.close().await
}

/// The undo skipped `name`, which the old app had written since. But it restored `first` with a newer stamp, which hid that name.
#[tokio::test]
async fn an_undo_does_not_hide_a_later_edit_of_an_old_app() -> Result<()> {
    let pair = Pair::new().await?;
    let (new, old) = (people(&pair.spaces[0])?, pair.spaces[1].table::<Old>("people"));
    pair.spaces[0].keep_undo(9).await?;
    new.insert("p", person("Ada", "Byron")).await?;
    new.patch("p", json!({ "first": "Oops" })).await?;
    pair.meet().await?;
    old.patch("p", json!({ "name": "Bo King" })).await?;
    pair.meet().await?;
    pair.spaces[0].undo().await?;
    assert_eq!(new.get("p")?, Some(person("Bo", "King")));
    pair.net.close().await
}

/// The insert gave all fields one stamp. So the new app never saw the new name, and its next write replaced it.
#[tokio::test]
async fn an_old_app_without_a_type_may_write_back_all_that_it_has_read() -> Result<()> {
    let (node, club) = alone().await?;
    let (old, new) = (club.table::<Json>("people"), people(&club)?);
    new.insert("p", person("Ada", "Byron")).await?;
    for (field, value) in [("name", "Bo King"), ("colour", "red")] {
        let mut record = old.get("p")?.expect("a record");
        record[field] = value.into();
        old.insert("p", record).await?;
        assert_eq!(new.get("p")?, Some(person("Bo", "King")));
    }
    node.close().await
}

/// The same fault, with a type that collects the fields that it does not know.
#[tokio::test]
async fn an_old_app_with_flattened_fields_may_write_them_back() -> Result<()> {
    #[derive(Serialize, Deserialize)]
    struct Open {
        name: String,
        #[serde(flatten)]
        rest: Json,
    }
    let (node, club) = alone().await?;
    let (old, new) = (club.table::<Open>("people"), people(&club)?);
    new.insert("p", person("Ada", "Byron")).await?;
    old.insert("p", Open { name: "Bo King".into(), ..old.get("p")?.expect("a record") }).await?;
    assert_eq!(new.get("p")?, Some(person("Bo", "King")));

    for rest in [json!({ "tags": { "red": true } }), json!({ "tags": {} })] {
        old.insert("p", Open { name: "Cy".into(), rest: rest.clone() }).await?;
        assert_eq!(old.get("p")?.expect("a record").rest, rest, "what the type leaves out is dropped");
    }
    node.close().await
}

/// The tick stored the computed name with the time of `first`. So new apps never saw the earlier edit of `last`.
#[tokio::test]
async fn an_edit_of_another_field_does_not_hide_an_offline_edit_of_an_old_app() -> Result<()> {
    let pair = Pair::new().await?;
    let [ada, bo] = pair.tables::<Json>("people");
    let same = |names: (String, String)| names;
    let new = ada.clone().step(&["first", "last"], &["name"], same, same)?;
    ada.insert("p", json!({ "first": "Ada", "last": "Byron" })).await?;
    pair.meet().await?;
    bo.patch("p", json!({ "last": "King" })).await?;
    tokio::time::sleep(Duration::from_millis(2)).await;
    ada.patch("p", json!({ "first": "Augusta" })).await?;
    new.patch("p", json!({ "paid": true })).await?;
    pair.meet().await?;
    assert_eq!(new.get("p")?.expect("a record")["name"], json!(["Augusta", "King"]));
    pair.net.close().await
}

#[tokio::test]
async fn a_table_adopts_a_map_and_later_only_what_old_apps_wrote_since() -> Result<()> {
    let (node, board) = alone().await?;
    let (map, tasks) = (board.map::<String, Task>("tasks"), board.table::<Task>("tasks"));
    (0..1_100).try_for_each(|number| map.put(format!("t{number}"), task("Old")).detach())?;
    map.put_for("brief".into(), task("Soon gone"), Duration::from_secs(600)).await?;
    board.map::<String, u8>("tasks").put("number".into(), 5).await?;
    refused(tasks.insert("t", task("New")).await, "`adopt` copies a map");
    let adopted = tasks.adopt(&map).await?;
    assert_eq!((adopted.copied, adopted.skipped), (1_100, ["brief", "number"].map(Value::from).into()));

    tasks.remove("t0").await?;
    map.put("t1".into(), task("By an old app")).await?;
    map.put("t2".into(), task("Overtaken")).await?;
    tasks.patch("t2", json!({ "title": "By a new app" })).await?;
    map.remove("t3").await?;
    assert_eq!(tasks.adopt(&map).await?.copied, 2);
    let titles = ["t0", "t1", "t2", "t3"].map(|key| tasks.get(key).expect("read").map(|task| task.title));
    assert_eq!(
        titles.each_ref().map(Option::as_deref),
        [None, Some("By an old app"), Some("By a new app"), Some("Old")]
    );
    let root = board.root()?;
    assert_eq!((tasks.adopt(&map).await?.copied, board.root()?), (0, root));

    tasks.clear().await?;
    tasks.insert("t", task("The emptied table stays writable beside the map")).await?;
    node.close().await
}

#[tokio::test]
async fn a_step_needs_an_old_and_a_new_field() -> Result<()> {
    let (node, board) = alone().await?;
    for (from, to) in [(&[][..], &["new"][..]), (&["old"], &[])] {
        refused(board.table::<Task>("tasks").step(from, to, |old: u8| old, |new| new), "at least one old");
    }
    node.close().await
}

#[tokio::test]
async fn a_table_adopts_more_than_a_transaction_holds_and_a_merge_keeps_both() -> Result<()> {
    let (node, board) = alone().await?;
    let (map, tasks) = (board.map::<String, Task>("tasks"), board.table::<Task>("tasks"));
    (0..12).try_for_each(|number| map.put(format!("t{number}"), task(&"x".repeat(100_000))).detach())?;
    assert_eq!(tasks.adopt(&map).await?.copied, 12);
    let copy = node.create("copy").await?;
    copy.merge_from(&board, Run::Write).await?;
    assert!(copy.map("tasks").entries()? == map.entries()?, "old apps still find the map");
    assert!(copy.table("tasks").records()? == tasks.records()?);
    node.close().await
}

/// Each call sized its transactions by its small input, and failed with `TooLarge` however often it ran.
#[tokio::test]
async fn small_bulk_changes_of_large_records_take_several_transactions() -> Result<()> {
    let (node, board) = alone().await?;
    let other = node.create("other").await?;
    let (map, [sites, visits]) =
        (board.map("towns"), ["sites", "visits"].map(|path| board.table::<Json>(path)));
    visits.holds("site", &sites).await?;
    let keys = || (0..12).map(|number| format!("s{number}"));
    keys().try_for_each(|key| map.put(key, json!({ "town": "Ulm" })).detach())?;
    tokio::time::sleep(Duration::from_millis(2)).await;
    for key in keys() {
        sites.upsert(&key, json!({ "notes": "x".repeat(100_000) })).await?;
        other.table::<Json>("sites").upsert(&key, json!({ "open": true })).await?;
        visits.insert(&key, json!({ "site": key, "day": 1 })).await?;
    }
    assert_eq!(sites.adopt(&map).await?.copied, 12);
    assert_eq!(board.merge_from(&other, Run::Write).await?[0].changed, 12);
    assert_eq!(sites.query().equal("town", "Ulm").equal("open", true).starting("notes", "x").count()?, 12);
    assert_eq!(visits.step(&["day"], &["date"], |day: u8| day, |date| date)?.settle().await?, 12);
    node.close().await
}

#[tokio::test]
async fn a_step_leaves_the_old_field_alone_when_another_field_changes() -> Result<()> {
    let (node, club) = alone().await?;
    let old = club.table::<Json>("prices");
    let new = old.clone().step(&["cents"], &["euros"], |cents: u32| cents / 100, |euros: u32| euros * 100)?;
    old.insert("tea", json!({ "cents": 250 })).await?;
    new.patch("tea", json!({ "hot": true })).await?;
    assert_eq!(old.get("tea")?.expect("a record")["cents"], 250, "`down` would round it");
    node.close().await
}
