//! Devices that join at the same time, and meet each other before they meet the data.

use std::time::Duration;

use rejoin::{Node, Space, Ticket};

use crate::{PATIENCE, folder, node, refused};

async fn device() -> Node {
    let listen = "/ip4/127.0.0.1/tcp/0".parse().expect("an address");
    Node::memory_builder().mdns(false).listen([listen]).open().await.expect("opens")
}

/// Joins without an address, so the test decides who meets.
async fn join(node: &Node, space: &Space) -> rejoin::Result<Space> {
    node.join(&Ticket::new(space.id(), "board", [])).await
}

async fn meet(node: &Node, space: &Space, other: &Node) -> rejoin::Result<()> {
    node.sync(space, &other.addresses()[0]).await.map(drop)
}

/// Regression: two devices with the same ticket found their empty copies equal, and `joined` returned without data.
#[tokio::test(flavor = "multi_thread")]
async fn a_device_that_is_still_joining_does_not_end_the_wait() -> rejoin::Result<()> {
    for (likes, early_likes) in [(0, 0), (3, 0), (3, 1)] {
        let (ada, bo, cy) = (device().await, device().await, device().await);
        let board = ada.create("board").await?;
        let (first, second) = (join(&bo, &board).await?, join(&cy, &board).await?);
        for (space, count) in [(&board, likes), (&first, early_likes), (&second, early_likes)] {
            if count > 0 {
                space.counter("likes").add(count).await?;
            }
        }
        meet(&bo, &first, &cy).await?;
        for space in [&first, &second] {
            refused(space.joined(Duration::from_millis(50)).await, "are waiting for it too");
        }
        // The second device never meets the creator, and its stream stays open.
        meet(&bo, &first, &ada).await?;
        assert!(!first.is_joining()?);
        second.joined(PATIENCE).await?;
        assert_eq!(second.counter("likes").get()?, likes + 2 * early_likes);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wait_and_its_end_survive_a_restart() -> rejoin::Result<()> {
    let (ada, cy, home) = (device().await, device().await, folder());
    let board = ada.create("board").await?;
    join(&cy, &board).await?;
    for (peer, is_joining) in [(&cy, true), (&ada, false)] {
        let bo = node(&home).await;
        let copy = join(&bo, &board).await?;
        assert!(copy.is_joining()?);
        meet(&bo, &copy, peer).await?;
        bo.close().await?;
        let bo = node(&home).await;
        assert_eq!(bo.space_named("board")?.is_joining()?, is_joining);
        bo.close().await?;
    }
    Ok(())
}
