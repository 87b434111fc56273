//! Writes of a removed device are revoked, unless a member adopts them or the device is admitted again.

use std::time::Duration;

use rejoin::testing::{Network, network};
use rejoin::{DeviceKey, Role, Space};

use crate::{PATIENCE, equal};

/// Returns the title and the likes of a board.
fn shown(board: &Space) -> (String, i64) {
    let title = board.register::<String>("title").get().expect("read").unwrap_or_default();
    (title, board.counter("likes").get().expect("read"))
}

/// Waits until all boards show this title and these likes.
async fn show(boards: &[&Space], title: &str, likes: i64) {
    let wanted = (title.to_owned(), likes);
    let shows = async {
        while boards.iter().any(|board| shown(board) != wanted) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let in_time = tokio::time::timeout(PATIENCE, shows).await;
    assert!(in_time.is_ok(), "{:?}", boards.iter().map(|board| shown(board)).collect::<Vec<_>>());
}

/// Ada removes Bo during a partition, while Bo keeps writing and syncing with Cy.
async fn parted() -> (Network, Vec<Space>, DeviceKey) {
    let net = network(3).await.expect("opens");
    let boards = net.create_closed("board").await.expect("begun");
    boards[0].register("title").put("Ada's".to_owned()).await.expect("kept");
    boards[1].counter("likes").add(1).await.expect("kept");
    show(&boards.iter().collect::<Vec<_>>(), "Ada's", 1).await;
    net.isolate(0);
    let members = boards[0].members().get().expect("known");
    let bo = members.iter().find(|member| member.name == "1").expect("a member").device;
    boards[0].remove_member(&bo).await.expect("the owner is above");
    boards[1].register("title").put("Bo's".to_owned()).await.expect("he does not know");
    boards[1].counter("likes").add(100).await.expect("he does not know");
    show(&[&boards[2]], "Bo's", 101).await;
    boards[2].counter("likes").add(10).await.expect("kept");
    // Cy sends nothing to Bo once the removal has arrived.
    show(&[&boards[1]], "Bo's", 111).await;
    net.heal(0, 2);
    (net, boards, bo)
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_of_a_removed_device_are_revoked_and_can_be_adopted() {
    let (net, boards, bo) = parted().await;
    show(&[&boards[0], &boards[2]], "Ada's", 11).await;
    assert_eq!(shown(&boards[1]), ("Bo's".into(), 111), "the removed device keeps its local data");
    assert_eq!(boards[0].former_members()[0].device, bo);

    boards[2].adopt(&bo).await.expect("a member may");
    show(&[&boards[0], &boards[2]], "Bo's", 111).await;
    equal(&boards[0], &boards[2]).await;
    net.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_readmitted_device_syncs_the_writes_it_made_while_removed() {
    let (net, boards, _) = parted().await;
    show(&[&boards[0], &boards[2]], "Ada's", 11).await;
    net.isolate(1);
    boards[1].counter("likes").add(1000).await.expect("it may, for itself");
    let ticket = boards[0].invite(Role::Write, PATIENCE).await.expect("the owner invites");
    net.nodes()[1].join(&ticket).await.expect("a ticket");
    net.heal_all();
    show(&boards.iter().collect::<Vec<_>>(), "Bo's", 1111).await;
    net.settle(&boards).await.expect("equal");
    net.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_adoption_may_be_larger_than_a_transaction() -> rejoin::Result<()> {
    let net = network(2).await?;
    let (boards, bo) = (net.create_closed("board").await?, net.nodes()[1].device());
    let trusted = boards[0].version()?;
    for part in 0..5 {
        let written = boards[1].batch(|batch| {
            (0..1000).for_each(|key| batch.insert(&boards[1].set("many"), part * 1000 + key));
            batch.put(&boards[1].map("large"), part, "a".repeat(250_000));
            Ok(())
        });
        written.await?;
    }
    net.settle(&boards).await?;
    boards[0].remove_member_as_of(&bo, &trusted).await?;
    let sizes = || {
        Ok::<_, rejoin::Error>([
            boards[0].set::<u32>("many").len()?,
            boards[0].map::<u32, String>("large").len()?,
        ])
    };
    assert_eq!(sizes()?, [0, 0]);
    boards[0].adopt(&bo).await?;
    assert_eq!(sizes()?, [5000, 5]);
    net.close().await
}
