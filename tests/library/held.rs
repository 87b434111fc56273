//! A sync that would remove most of a space waits for the app.

use rejoin::core::engine::Event;
use rejoin::{Grant, Node, Result, What};

use crate::{equal, until};

#[tokio::test(flavor = "multi_thread")]
async fn a_mass_removal_waits_until_the_app_allows_it() -> Result<()> {
    // Without a log, each sync is a bulk sync.
    let builder = || Node::memory_builder().listen(["/ip4/127.0.0.1/tcp/0".parse().unwrap()]).log_bytes(0);
    let (ada, bo) = (builder().open().await?, builder().hold_removals(10).open().await?);
    let board = ada.create("board").await?;
    let tags = board.set::<u8>("tags");
    for tag in 0..50 {
        tags.insert(tag).await?;
    }
    let copy = bo.join(&board.ticket(Grant::Write).await?).await?;
    equal(&board, &copy).await;

    bo.pause().await?;
    tags.clear().await?;
    tags.insert(99).await?;
    bo.resume().await?;
    let is_held = |what: &What| matches!(what, What::Engine(Event::Held { removed: 50, .. }));
    until("the sync is held", || copy.incidents().get().unwrap().iter().any(|it| is_held(&it.what))).await;
    assert_eq!(copy.set::<u8>("tags").elements()?.len(), 50);
    copy.allow_removals()?;
    equal(&board, &copy).await;
    assert_eq!(copy.set::<u8>("tags").elements()?, [99]);
    Ok(())
}
