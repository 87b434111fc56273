//! Apps pass `Duration::MAX` for "never" or "no limit". No sum of times may overflow.

use std::time::Duration;

use rejoin::{Node, Result, Role};

use crate::{PATIENCE, alone, equal, folder, until};

const NEVER: Duration = Duration::MAX;

#[tokio::test(flavor = "multi_thread")]
async fn nodes_sync_with_endless_settings_and_waits() -> Result<()> {
    let home = folder();
    let open = |name: &str| {
        let builder = Node::builder(home.path().join(name))
            .mdns(false)
            .listen(["/ip4/127.0.0.1/tcp/0".parse().expect("an address")]);
        builder.anti_entropy(NEVER).remove_expired_after(NEVER).awake(1).sleep_after(NEVER).open()
    };
    let (ada, bo) = (open("ada").await?, open("bo").await?);
    let waits = async {
        let board = ada.create_closed("board").await?;
        board.keep_feed(u64::MAX, Some(NEVER)).await?;
        let copy = bo.join(&board.invite(Role::Write, NEVER).await?).await?;
        copy.let_in(NEVER).await?;
        copy.joined(NEVER).await?;
        board.map::<u8, u8>("m").put_for(1, 7, NEVER).confirmed(1, NEVER).await?;
        copy.read_after(&board.token()?, NEVER).await?;
        copy.read_from(1, NEVER).await?;
        board.presence::<u8>().set_for(&1, NEVER)?;
        until("the presence arrives", || {
            copy.presence::<u8>().others().is_ok_and(|others| others.len() == 1)
        })
        .await;
        equal(&board, &copy).await;
        copy.map::<u8, u8>("m").get(&1)
    };
    assert_eq!(tokio::time::timeout(3 * PATIENCE, waits).await.expect("all waits end")?, Some(7));
    ada.close().await.and(bo.close().await)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_waits_beside_jobs_with_endless_times() -> Result<()> {
    let (node, board) = alone().await?;
    let queue = board.queue::<u8>("jobs");
    let mut worker = queue.worker()?.lease(NEVER).pauses(NEVER, NEVER);
    queue
        .push_with(0, rejoin::Terms { delay: NEVER, time_to_live: Some(NEVER), ..Default::default() })
        .await?;
    queue.push(1).await?;
    worker.next().await?.expect("it is open").failed("later").await?;
    queue.push(2).await?;
    let held = worker.next().await?.expect("it is open");
    let (next, pushed) = tokio::join!(biased; worker.next(), async { queue.push(3).await });
    assert_eq!((held.value, next?.map(|job| job.id)), (2, Some(pushed?)));
    node.close().await
}
