//! A name belongs to one space: beside ids, under concurrent calls, after a rename, and when a store is destroyed.

use std::assert_matches;
use std::fs;
use std::path::PathBuf;

use rejoin::net::store::{OpenOptions, RedbStore};
use rejoin::{Error, Grant, Node, Restore, Result, Space};
use tempfile::TempDir;

use crate::reopening::offline;
use crate::{equal, folder, node};

fn file(home: &TempDir, space: &Space) -> PathBuf {
    home.path().join(format!("node/spaces/{}.redb", space.id()))
}

#[tokio::test]
async fn a_path_segment_never_selects_another_users_space() -> Result<()> {
    let node = Node::memory().await?;
    let alice = node.create("alice").await?;
    let id = alice.id().to_string();
    for segment in [&id[..8], &id, "Alice"] {
        let error = node.space_named(segment).expect_err("not a name");
        assert!(!format!("{error} {error:?}").contains("alice"), "{error}");
    }
    #[expect(deprecated, reason = "released programs rely on it")]
    let (by_prefix, too_short) = (node.space(&id[..8])?, node.space(&id[..7]));
    assert_eq!((by_prefix.id(), too_short.is_err()), (alice.id(), true));
    assert_ne!(node.space_or_create(&id).await?.id(), alice.id());
    assert_eq!(node.space_by_id(&alice.id())?.name(), "alice");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_requests_get_one_space() -> Result<()> {
    let home = folder();
    let node = offline(&home).await?;
    let request = |node: Node| tokio::spawn(async move { node.space_or_create("board").await });
    for answer in futures::future::join_all(vec![node.clone(); 8].into_iter().map(request)).await {
        assert_eq!(node.space_ids(), [answer.expect("no panic")?.id()]);
    }
    assert!(node.metrics().contains("\nrejoin_spaces 1\n"));
    Ok(())
}

#[tokio::test]
async fn a_rename_keeps_handles_and_frees_the_old_name() -> Result<()> {
    let home = folder();
    let node = offline(&home).await?;
    let board = node.create("board").await?;
    node.rename(&board, "plans").await?;
    node.rename(&board, "plans").await?;
    assert_ne!(node.space_or_create("board").await?.id(), board.id());
    assert_matches!(node.rename(&board, "board").await, Err(Error::NameTaken(_)));
    assert_matches!(node.rename(&board, "a/b").await, Err(Error::Name(_)));
    assert_eq!((board.name(), node.space_named("plans")?.id()), ("plans", board.id()));
    board.counter("n").add(1).await?;
    node.close().await?;
    assert_eq!(offline(&home).await?.space_named("plans")?.counter("n").get()?, 1);
    Ok(())
}

#[tokio::test]
async fn an_unusable_space_is_not_replaced_by_an_empty_one() -> Result<()> {
    let home = folder();
    let first = offline(&home).await?;
    let board = first.create("board").await?;
    first.close().await?;
    let held = RedbStore::open(&file(&home, &board), &OpenOptions::default())?;
    assert!(offline(&home).await?.space_or_create("board").await.is_err_and(|error| error.is_in_use()));
    drop(held);

    fs::write(file(&home, &board), "not a store").expect("written");
    let node = offline(&home).await?;
    for outcome in [node.space_or_create("board").await, node.create("board").await] {
        let words = outcome.expect_err("unusable").to_string();
        assert!(
            words.contains("`board` cannot be used") && !words.contains(&board.id().to_string()),
            "{words}"
        );
    }
    node.space_or_create("other").await?;
    node.close().await?;

    // Release 0.1.0 wrote no labels.
    fs::remove_dir_all(home.path().join("node/labels")).expect("removed");
    let outcome = offline(&home).await?.space_or_create("board").await;
    assert_matches!(outcome, Err(Error::Unusable { name: None, .. }));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_replaced_under_a_running_node_keeps_its_name_and_peers() -> Result<()> {
    let (home, away) = (folder(), folder());
    let (mut ada, bo) = (node(&home).await, node(&away).await);
    let board = bo.create("board").await?;
    board.counter("n").add(7).await?;
    let ticket = board.ticket(Grant::Write).await?;
    ada.rename(&ada.join(&ticket).await?, "ours").await?;
    let left = ada.leave(&ada.create("left").await?).await?;
    let [garbage, empty, blank] = ["garbage", "empty", "blank"].map(|name| home.path().join(name));
    fs::write(&garbage, [7; 9000]).and(fs::write(&empty, "")).expect("written");
    RedbStore::open(&blank, &OpenOptions::default())?.0.close()?;
    fs::remove_file(file(&home, &left)).and(fs::copy(&garbage, file(&home, &left))).expect("replaced");
    for replacement in [garbage, empty, blank] {
        fs::rename(replacement, file(&home, &board)).expect("replaced");
        ada.close().await?;
        ada = node(&home).await;
        let ours = ada.space_or_create("ours").await?;
        assert_eq!((ours.id(), &ours.known_peers()?[..]), (board.id(), ticket.addresses()));
        equal(&ours, &board).await;
    }
    assert_matches!(ada.space_named("left"), Err(Error::Unusable { .. }), "a left space must not sync again");
    Ok(())
}

/// Regression: the number made the longest names too long, so joining failed.
#[tokio::test]
async fn a_taken_name_gets_a_number_even_if_it_is_the_longest() -> Result<()> {
    let (name, (bo, _)) = ("n".repeat(64), crate::alone().await?);
    bo.create(&name).await?;
    for number in [2, 3] {
        let (ada, _) = crate::alone().await?;
        let ticket = ada.create(&name).await?.ticket(Grant::Write).await?;
        assert_eq!(bo.join(&ticket).await?.name(), format!("{}-{number}", &name[..62]));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_spaces_get_different_names_when_a_number_is_taken_too() -> Result<()> {
    let (home, (old, _)) = (folder(), crate::alone().await?);
    old.create("board-2").await?;
    let (backup, node) = (home.path().join("backup"), offline(&home).await?);
    old.backup_all(&backup, false, |_| {}).await?;
    node.create("board").await?;
    let restored = node.restore(&backup, Restore::default(), |_| {}).await?;
    assert_eq!(restored.len(), 2);
    for (space, _) in restored {
        assert_eq!(node.space_named(space.name())?.id(), space.id());
    }
    Ok(())
}
