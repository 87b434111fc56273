//! Two hubs converge, although their spaces sleep.

use rejoin::{Node, Role, Ticket};
use tempfile::TempDir;
use tokio::time::sleep;

use super::{A_WHILE, PATIENCE, all_asleep, builder, fill, hub, likes, listed, until, wakes};
use crate::folder;

async fn like(node: &Node, name: &str) {
    node.space_named(name).expect("wakes").counter("likes").add(1).await.expect("saved");
}

async fn equal_and_asleep(hubs: [&Node; 2]) {
    let state =
        |hub: &Node| hub.list_spaces().into_iter().map(|it| (it.root, it.is_awake)).collect::<Vec<_>>();
    until("equal and asleep", || {
        state(hubs[0]) == state(hubs[1]) && state(hubs[0]).iter().all(|(_, awake)| !awake)
    })
    .await;
}

/// Two hubs with four spaces. The second has the address of the first from the tickets.
async fn pair(homes: &[TempDir; 2]) -> (Node, Node) {
    let (first, second) = (hub(&homes[0]).await, hub(&homes[1]).await);
    for ticket in fill(&first, 4).await {
        second.join(&ticket).await.expect("joins");
    }
    equal_and_asleep([&first, &second]).await;
    (first, second)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_on_either_hub_wakes_the_other_and_both_sleep_again() {
    let homes = [folder(), folder()];
    let (first, second) = pair(&homes).await;
    for (here, there, name) in [(&first, &second, "s0"), (&second, &first, "s1")] {
        let held = here.space_named(name).expect("wakes");
        for _ in 0..2 {
            held.counter("likes").add(1).confirmed(1, PATIENCE).await.expect("the other hub has it");
            all_asleep(there).await;
        }
        let before = wakes(there);
        sleep(4 * A_WHILE).await;
        assert!(wakes(there) <= before + 1, "a space that is awake on one hub lets the other sleep");
        assert_eq!(listed(there, name).root, Some(held.root().expect("read")));
    }
    equal_and_asleep([&first, &second]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_restart_only_the_spaces_that_differ_wake() {
    let homes = [folder(), folder()];
    let (first, second) = pair(&homes).await;
    second.close().await.expect("closed");
    like(&first, "s0").await;
    let alone = builder(&homes[1]).offline(true).open().await.expect("opens");
    like(&alone, "s1").await;
    alone.close().await.expect("closed");
    all_asleep(&first).await;

    let second = hub(&homes[1]).await;
    let store = |name| homes[1].path().join(format!("spaces/{}.redb", listed(&second, name).id));
    let touched = |name| std::fs::metadata(store(name)).and_then(|it| it.modified()).expect("a time");
    let before = ["s2", "s3"].map(touched);
    equal_and_asleep([&first, &second]).await;
    assert_eq!(["s2", "s3"].map(touched), before);
    assert_eq!(second.spaces().iter().map(likes).collect::<Vec<_>>(), [2, 2, 1, 1]);
}

/// A removal changes no row, so the roots stay equal.
#[tokio::test(flavor = "multi_thread")]
async fn a_hub_that_was_away_learns_of_a_change_of_members() {
    let homes = [folder(), folder()];
    let (first, second) = (hub(&homes[0]).await, hub(&homes[1]).await);
    let invite = async || {
        first.space_named("team").expect("here").invite(Role::Write, PATIENCE).await.expect("a ticket")
    };
    first.create_closed("team").await.expect("created");
    second.join(&invite().await).await.expect("joins").let_in(PATIENCE).await.expect("admitted");
    equal_and_asleep([&first, &second]).await;
    second.pause().await.expect("paused");
    first.space_named("team").expect("wakes").remove_member(&second.device()).await.expect("removed");
    all_asleep(&first).await;
    all_asleep(&second).await;
    let before = wakes(&second);
    second.resume().await.expect("resumed");
    until("the other hub asks", || wakes(&second) > before).await;
    let team = second.space_named("team").expect("wakes");
    until("it is told", || team.was_removed()).await;
}

/// A node with over a thousand spaces does not ask a peer that dialled in. It needs the hub's list.
#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_hub_dials_the_node_of_a_ticket() {
    for others in [0, 1025] {
        let (home, listen) = (folder(), "/ip4/127.0.0.1/tcp/0".parse().expect("an address"));
        let (first, node) =
            (hub(&home).await, Node::memory_builder().listen([listen]).open().await.expect("opens"));
        let ticket: Ticket = fill(&node, 1).await.remove(0);
        first.join(&ticket).await.expect("joins").joined(PATIENCE).await.expect("the data arrives");
        first.close().await.expect("closed");
        for number in 0..others {
            node.create(&format!("other{number}")).await.expect("created");
        }
        like(&node, "s0").await;
        let again = builder(&home).listen([]).open().await.expect("opens");
        let root = node.space_named("s0").and_then(|space| space.root()).expect("read");
        until("the change arrives", || listed(&again, "s0").root == Some(root)).await;
    }
}
