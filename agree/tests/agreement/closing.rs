//! Closing a hub's file.

use std::time::Duration;

use openraft::storage::RaftLogStorage as _;
use openraft::{RaftLogReader as _, Vote};
use rejoin_agree::store::Store;

use crate::device;

/// Regression: a message arrived while Raft stopped, and was never answered. Its request held a clone of the store, so the
/// file stayed locked, and the hub could not start again in that process.
#[tokio::test]
async fn a_clone_does_not_keep_the_file_open() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("agree.redb");
    let store = Store::open(&file, device()).unwrap();
    let mut clone = store.clone();
    clone.save_vote(&Vote::new(1, 7)).await.unwrap();
    tokio::time::timeout(Duration::from_secs(60), store.close()).await.expect("it waits for no clone");

    let mut reopened = Store::open(&file, device()).unwrap();
    assert!(clone.save_vote(&Vote::new(2, 8)).await.is_err() && clone.read_vote().await.is_err());
    assert_eq!(reopened.read_vote().await.unwrap(), Some(Vote::new(1, 7)));
}
