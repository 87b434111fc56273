//! The index spares a start the stores, and is never believed over a store.

use std::assert_matches;
use std::fs;

use rejoin::{Listed, Node, What};
use tempfile::TempDir;

use super::{all_asleep, builder, fill, hub, likes, listed, until, wakes};
use crate::folder;

type Damage<'a> = &'a dyn Fn(String) -> Vec<u8>;

/// A closed hub with three spaces.
async fn stopped() -> (TempDir, Vec<Listed>) {
    let home = folder();
    let hub = hub(&home).await;
    fill(&hub, 3).await;
    all_asleep(&hub).await;
    let spaces = hub.list_spaces();
    // This one is recorded by `close`.
    let _awake = hub.space_named("s0").expect("wakes");
    hub.close().await.expect("closed");
    (home, spaces)
}

/// A node that does not rebuild its index yet.
async fn dormant(home: &TempDir) -> Node {
    builder(home).dormant(true).open().await.expect("opens")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_opens_no_store() {
    let (home, spaces) = stopped().await;
    let hub = hub(&home).await;
    assert_eq!(hub.list_spaces(), spaces);
    assert_eq!((hub.space_ids().len(), hub.asleep().rows, hub.asleep().unsynced), (3, 3, 3));
    assert!(hub.metrics().contains(&format!("rejoin_rows{{space=\"{:?}\"}} 1\n", spaces[0].id)));
    assert_eq!((wakes(&hub), hub.open_spaces().len()), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_or_damaged_index_is_rebuilt() {
    let (home, spaces) = stopped().await;
    let path = home.path().join("spaces.index");
    let root = spaces[1].root.expect("known").to_string();
    let damages: [(Damage<'_>, usize); 4] = [
        (&|text| text.replace(&root, &"0".repeat(64)).into(), 1),
        (&|text| text[..text.find('\n').expect("a line") - 1].into(), 3),
        (&|_| vec![0xff; 200_000], 3),
        (&|_| Vec::new(), 3),
    ];
    for (damage, lost) in damages {
        fs::write(&path, damage(fs::read_to_string(&path).expect("sound again"))).expect("written");
        let hub = dormant(&home).await;
        assert_eq!((hub.asleep().unindexed, hub.space_count()), (lost, 3));
        assert_eq!(listed(&hub, "s1").root, None);
        hub.wake().expect("woken");
        all_asleep(&hub).await;
        assert_eq!((hub.list_spaces(), wakes(&hub)), (spaces.clone(), lost as u64));
        hub.close().await.expect("closed");
    }
}

/// Release 0.1.0 changes stores, and knows neither the index nor the labels.
#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_changed_behind_the_index_wins() {
    let (home, spaces) = stopped().await;
    let caches = [home.path().join("spaces.index"), home.path().join(format!("labels/{}", spaces[0].id))];
    let old = caches.each_ref().map(|path| fs::read(path).expect("read"));
    let plain = Node::builder(home.path()).offline(true).open().await.expect("opens");
    let space = plain.space_named("s0").expect("here");
    space.counter("likes").add(1).await.expect("saved");
    plain.rename(&space, "new").await.expect("renamed");
    plain.forget(&plain.space_named("s2").expect("here"), true).await.expect("forgotten");
    let root = space.root().expect("read");
    plain.close().await.expect("closed");
    assert!(!Node::has_index(home.path()));
    caches.iter().zip(old).for_each(|(path, bytes)| fs::write(path, bytes).expect("written"));

    let hub = dormant(&home).await;
    assert_eq!((hub.space_count(), listed(&hub, "s0").root), (2, None));
    crate::refused(hub.space_named("s0"), "no space `s0`");
    assert_eq!((listed(&hub, "new").root, likes(&hub.space_named("new").expect("here"))), (Some(root), 2));
}

/// After a power cut, a changed file may have its old modification time.
#[tokio::test(flavor = "multi_thread")]
async fn a_space_that_was_awake_at_a_crash_has_no_record() {
    let (home, spaces) = stopped().await;
    let path = home.path().join(format!("spaces/{}.redb", spaces[0].id));
    let (bytes, time) = (fs::read(&path).expect("read"), fs::metadata(&path).and_then(|it| it.modified()));
    let hub = dormant(&home).await;
    hub.space_named("s0").expect("wakes");
    drop(hub);
    let waited = dormant(&home).await;
    waited.close().await.expect("closed");
    fs::write(&path, bytes).expect("written");
    fs::File::options().write(true).open(&path).and_then(|file| file.set_modified(time?)).expect("set");
    assert_eq!(listed(&dormant(&home).await, "s0").root, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_was_damaged_in_its_sleep_is_quarantined_when_it_wakes() {
    let (home, spaces) = stopped().await;
    let hub = hub(&home).await;
    fs::write(home.path().join(format!("spaces/{}.redb", spaces[0].id)), [7; 5000]).expect("written");
    let space = hub.space_named("s0").expect("wakes");
    assert_matches!(space.incidents().get().expect("read")[0].what, What::Quarantined(_));
    assert_eq!((likes(&space), hub.quarantined().len()), (0, 1));
    drop(space);
    all_asleep(&hub).await;
    assert_eq!(listed(&hub, "s0").rows, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_does_not_open_is_tried_again() {
    let (home, spaces) = stopped().await;
    let hub = hub(&home).await;
    let (path, aside) =
        (home.path().join(format!("spaces/{}.redb", spaces[0].id)), home.path().join("aside"));
    fs::rename(&path, &aside).and_then(|()| fs::create_dir(&path)).expect("replaced");
    assert!(hub.space_named("s0").is_err() && hub.unusable().len() == 1 && hub.list_spaces().len() == 2);
    assert!(hub.backup_all(home.path().join("backup"), false, |_| {}).await.is_err());
    fs::remove_dir(&path).and_then(|()| fs::rename(&aside, &path)).expect("put back");
    until("it opens", || hub.space_named("s0").is_ok_and(|space| likes(&space) == 1)).await;
    assert!(hub.unusable().is_empty());
}
