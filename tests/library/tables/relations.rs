//! References and duplicates.

use rejoin::core::row::Kind;
use rejoin::{Result, Scope, Value};
use serde_json::json;

use super::Pair;
use crate::{alone, refused};

#[tokio::test]
async fn a_held_site_returns_and_a_plain_reference_is_reported_missing() -> Result<()> {
    let pair = Pair::new().await?;
    let ([sites, their_sites], [surveys, their_surveys]) =
        (pair.tables("sites"), pair.tables::<Value>("surveys"));
    let notes = pair.spaces[1].table::<Value>("notes");
    surveys.holds("site", &sites).await?;
    ["held", "plain"].into_iter().try_for_each(|key| sites.insert(key, json!({ "name": key })).detach())?;
    pair.meet().await?;
    sites.clear().await?;
    // The second device has not called `holds`. It has received the rule.
    their_surveys.upsert("r1", json!({ "site": "held" })).await?;
    notes.upsert("n1", json!({ "site": "plain" })).await?;
    refused(
        their_surveys.upsert("r2", json!({ "site": "moon" })).await,
        "`sites`, which has no `moon`; insert that record first",
    );
    pair.meet().await?;
    assert_eq!(sites.records()?, [("held".into(), json!({ "name": "held" }))]);
    assert_eq!(
        (notes.missing("site", &their_sites)?, surveys.missing("site", &sites)?),
        (vec!["n1".into()], vec![])
    );
    for sites in [&sites, &their_sites] {
        refused(sites.remove("held").await, "`r1` in `surveys` holds it by its field `site`");
        refused(sites.clear().await, "holds it");
    }
    surveys.drop_hold("site", &sites).await?;
    sites.remove("held").await?;
    assert!(surveys.patch("r1", json!({ "depth": 3 })).await?);
    pair.spaces[0].verify().await?;
    pair.net.close().await
}

#[tokio::test]
async fn a_batch_and_its_undo_see_their_own_references() -> Result<()> {
    let (node, board) = alone().await?;
    let [sites, surveys] = ["sites", "surveys"].map(|path| board.table::<serde_json::Value>(path));
    surveys.holds("site", &sites).await?;
    board.keep_undo(9).await?;
    let insert = |batch: &mut rejoin::Batch<'_, '_>| {
        batch.table(&sites).insert(1, json!({}));
        batch.table(&surveys).insert("r1", json!({ "site": "1" }));
    };
    let too_early = board.batch(|batch| {
        insert(batch);
        batch.table(&sites).remove(1);
        Ok(())
    });
    refused(too_early.await, "holds it");
    let inserted = board.batch(|batch| {
        insert(batch);
        Ok(())
    });
    inserted.await?;
    let both = board.batch(|batch| {
        batch.table(&surveys).remove("r1");
        batch.table(&sites).remove(1);
        Ok(())
    });
    both.await?;
    for wanted in [1, 0] {
        assert_eq!(board.undo().await?.map(|undone| (undone.rows, undone.left)), Some((2, 0)));
        assert_eq!([sites.len()?, surveys.len()?], [wanted; 2]);
    }
    node.close().await
}

/// An undo restored records one by one. In a circle each lacked its target, so none returned.
#[tokio::test]
async fn undo_restores_a_circle_of_records_unless_a_target_is_gone() -> Result<()> {
    let pair = Pair::new().await?;
    let ([people, theirs], board) = (pair.tables::<serde_json::Value>("people"), &pair.spaces[0]);
    let [teams, their_teams] = pair.tables::<serde_json::Value>("teams");
    teams.insert("red", json!({})).await?;
    for (name, partner, team) in
        [("a", "b", None), ("b", "a", None), ("c", "d", None), ("d", "c", Some("red"))]
    {
        people.insert(name, json!({ "partner": partner, "team": team })).await?;
    }
    people.holds("partner", &people).await?;
    people.holds("team", &teams).await?;
    board.keep_undo(9).await?;
    let all = people.records()?;
    people.clear().await?;
    pair.meet().await?;
    their_teams.remove("red").await?;
    pair.meet().await?;
    assert_eq!(board.undo().await?.map(|undone| (undone.rows, undone.left)), Some((2, 2)));
    assert_eq!(people.records()?, all[..2]);
    assert_eq!((board.redo().await?.map(|undone| undone.rows), people.len()?), (Some(2), 0));

    board.undo().await?;
    pair.meet().await?;
    theirs.insert("e", json!({ "partner": "b" })).await?;
    pair.meet().await?;
    assert_eq!((board.redo().await?.map(|undone| undone.left), people.len()?), (Some(2), 3));
    pair.net.close().await
}

/// The index of a hold must list the reference that lost, because a removal of the winner brings it back.
#[tokio::test]
async fn a_reference_that_lost_does_not_return_without_its_target() -> Result<()> {
    let net = rejoin::testing::network(3).await?;
    let spaces = net.create("field").await?;
    let tables = |path| [0, 1, 2].map(|device| spaces[device].table::<serde_json::Value>(path));
    let (sites, surveys) = (tables("sites"), tables("surveys"));
    surveys[2].holds("site", &sites[2]).await?;
    ["old", "new"].into_iter().try_for_each(|key| sites[2].insert(key, json!({})).detach())?;
    surveys[2].insert("r1", json!({ "site": "old" })).await?;
    net.settle(&spaces).await?;
    net.cut_all();
    surveys[1].patch("r1", json!({ "site": "new" })).await?;
    net.heal(1, 2);
    net.settle(&spaces[1..]).await?;
    net.cut_all();
    surveys[0].patch("r1", json!({ "depth": 3 })).await?;
    net.heal(0, 2);
    net.settle(&[spaces[0].clone(), spaces[2].clone()]).await?;
    sites[2].remove("old").await?;
    surveys[1].remove("r1").await?;
    net.heal_all();
    net.settle(&spaces).await?;
    assert_eq!(surveys[1].get("r1")?, Some(json!({ "site": "new", "depth": 3 })));
    assert!(surveys[1].missing("site", &sites[1])?.is_empty());
    net.close().await
}

#[tokio::test]
async fn all_devices_let_the_oldest_record_keep_a_value() -> Result<()> {
    let pair = Pair::new().await?;
    let [ada, bo] = pair.tables::<serde_json::Value>("users");
    ada.insert("z", json!({ "email": "a@example.org" })).await?;
    ada.insert("none", json!({})).await?;
    pair.meet().await?;
    let mut watch = ada.watch_duplicates("email");
    assert_eq!(watch.next().await, Some(Vec::new()));
    bo.insert("b", json!({ "email": "a@example.org" })).await?;
    bo.insert("null", json!({ "email": null })).await?;
    ada.patch("z", json!({ "name": "Ada" })).await?;
    pair.meet().await?;
    let found = watch.next().await.expect("open");
    assert_eq!((found.len(), &*found[0].keeper, &found[0].others[..]), (1, "z", &["b".to_owned()][..]));
    assert_eq!(bo.duplicates("email")?, found);
    pair.net.close().await
}

#[tokio::test]
async fn records_may_hold_themselves_and_each_other() -> Result<()> {
    let (node, board) = alone().await?;
    let people = board.table::<serde_json::Value>("people");
    people.holds("boss", &people).await?;
    people.insert("ada", json!({ "boss": "ada" })).await?;
    people.insert("bo", json!({ "boss": "ada" })).await?;
    people.patch("ada", json!({ "boss": "bo" })).await?;
    assert_eq!(people.get("ada")?, Some(json!({ "boss": "bo" })));
    refused(people.remove("bo").await, "holds it");
    people.patch("ada", json!({ "boss": "ada" })).await?;
    people.remove("bo").await?;
    people.remove("ada").await?;
    node.close().await
}

/// A reaction wrote unchanged values again. That revived a removed survey without its site, and a removed map entry.
#[tokio::test]
async fn a_reaction_that_changes_nothing_revives_nothing() -> Result<()> {
    let pair = Pair::new().await?;
    let ([sites, their_sites], [surveys, their_surveys]) =
        (pair.tables("sites"), pair.tables::<Value>("surveys"));
    let [states, their_states] = [0, 1].map(|device| pair.spaces[device].map::<u8, bool>("states"));
    surveys.holds("site", &sites).await?;
    sites.insert("s1", json!({})).await?;
    surveys.upsert("r1", json!({ "site": "s1" })).await?;
    states.put(1, true).await?;
    pair.meet().await?;
    their_surveys.clear().await?;
    their_sites.clear().await?;
    their_states.clear().await?;
    let runs = pair.spaces[0].counter("runs");
    let repeat = |_: &rejoin::Changed, batch: &mut rejoin::Batch<'_, '_>| {
        batch.table(&surveys).patch("r1", json!({ "site": "s1" }));
        batch.put(&states, 1, true);
        batch.add(&runs, 1);
        Ok(())
    };
    let mut watch = runs.watch();
    tokio::select! {
        ended = pair.spaces[0].react("repeat", Scope::Object(Kind::TABLE, "sites".into()), |_| Some("s1".into()), repeat) => panic!("{ended:?}"),
        () = async { while watch.next().await.expect("open") == 0 {} } => {}
    }
    let unchanged = surveys.patch("r1", json!({ "site": "s1" }));
    assert!(!unchanged.is_change() && unchanged.token().is_some());
    pair.meet().await?;
    assert_eq!((surveys.records()?, states.get(&1)?), (vec![], None));
    pair.net.close().await
}
