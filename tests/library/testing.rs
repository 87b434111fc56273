//! The in-process test network for apps: cuts, loss, delay and recovery.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use rejoin::testing::{Conditions, LinkState, Network, network};
use rejoin::{Grant, Result, Space};
use rejoin_sim::draw::Draw;
use tokio::time::{Instant, sleep, timeout};

use crate::PATIENCE;

async fn boards(nodes: usize) -> (Network, Vec<Space>) {
    let net = network(nodes).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    (net, boards)
}

fn likes(boards: &[Space]) -> Vec<i64> {
    boards.iter().map(|board| board.counter("likes").get().expect("read")).collect()
}

/// Returns the endpoints of all links in `state`.
fn links(net: &Network, state: LinkState) -> Vec<(usize, usize)> {
    let links = net.links().into_iter().filter(|link| link.state == state);
    links.map(|link| (link.a, link.b)).collect()
}

/// Regression: an idle device asked its hub for each private space every 15 s. Fifty of them cost 230 MB a day.
#[tokio::test(start_paused = true)]
async fn a_hub_is_rarely_asked_for_an_idle_space_that_it_lacks() -> Result<()> {
    let net = network(2).await?;
    let (device, hub) = (&net.nodes()[0], &net.nodes()[1]);
    net.cut_all();
    net.until(|links| links[0].state == LinkState::Cut).await;
    // A hub with this many spaces does not ask its devices.
    for number in 0..1025 {
        hub.create(&format!("other{number}")).await?;
    }
    let (mut spaces, mut tickets, mut copies) = (Vec::new(), Vec::new(), Vec::new());
    for number in 0..20 {
        let space = device.create(&format!("own{number}")).await?;
        space.counter("likes").add(1).await?;
        tickets.push(space.ticket(Grant::Write).await?);
        spaces.push(space);
    }
    net.heal_all();
    sleep(Duration::from_secs(450)).await;
    spaces[0].counter("likes").add(1).await?;
    spaces[1].ticket(Grant::Write).await?;
    for ticket in &tickets {
        copies.push(hub.join(ticket).await?);
    }
    sleep(Duration::from_secs(31)).await;
    assert_eq!(likes(&copies[..2]), [2, 1], "a change or a new ticket ends the long pause");
    assert!(likes(&copies).contains(&0), "the others are not asked for yet");
    sleep(Duration::from_secs(270)).await;
    assert_eq!(likes(&copies), likes(&spaces));
    net.close().await
}

#[tokio::test]
async fn partitioned_writes_converge_after_the_network_heals() {
    let (net, boards) = boards(3).await;
    boards[0].counter("likes").add(1).await.expect("kept");
    net.settle(&boards).await.expect("equal");
    assert_eq!(likes(&boards), [1, 1, 1]);
    net.isolate(0);
    net.cut(1, 2);
    for (board, by) in boards.iter().zip([2, 3, 4]) {
        board.counter("likes").add(by).await.expect("kept");
    }
    assert_eq!(likes(&boards), [3, 4, 5], "each node sees only its own write");
    assert_eq!(boards[0].missing(&boards[1].version().expect("read")).expect("read"), 1);
    net.heal_all();
    let root = net.settle(&boards).await.expect("equal");
    assert_eq!(likes(&boards), [10, 10, 10]);
    assert_eq!(root, boards[2].root().expect("read"));
    assert_eq!(boards[0].missing(&boards[1].version().expect("read")).expect("read"), 0);
    net.close().await.expect("closes");
    assert!(boards[0].counter("likes").get().is_err(), "closed");
}

#[tokio::test]
async fn links_are_cut_and_healed_by_node_index() {
    let (net, boards) = boards(4).await;
    assert_eq!(links(&net, LinkState::Up), [(0, 1), (0, 2), (1, 2), (0, 3), (1, 3), (2, 3)]);
    net.part(&[3, 0]);
    assert_eq!(links(&net, LinkState::Up), [(1, 2), (0, 3)]);
    boards[0].counter("likes").add(1).await.expect("kept");
    net.settle(&[boards[0].clone(), boards[3].clone()]).await.expect("the two of one side are equal");
    assert_eq!(likes(&boards), [1, 0, 0, 1]);
    net.heal(2, 0);
    net.settle(&boards).await.expect("one link is enough for four");
    net.isolate(2);
    assert_eq!(links(&net, LinkState::Up), [(0, 3)]);
    net.cut_all();
    assert_eq!(links(&net, LinkState::Cut).len(), 6);
    net.heal_all();
    assert_eq!(links(&net, LinkState::Up).len(), 6);

    let words = |call: &dyn Fn()| {
        let panic = catch_unwind(AssertUnwindSafe(call)).expect_err("it cannot be done");
        *panic.downcast::<String>().expect("in words")
    };
    assert_eq!(words(&|| net.cut(0, 4)), "there is no link between 0 and 4: there are 4 nodes");
    assert_eq!(words(&|| net.heal(1, 1)), "there is no link between 1 and 1: there are 4 nodes");
    assert_eq!(words(&|| net.isolate(9)), "there is no node 9: there are 4");
    let wrong = Conditions { loss: 2.0, ..Conditions::default() };
    assert!(words(&|| net.change(wrong)).starts_with("loss is a share from 0 to 1, not 2"));
}

/// Tokio's clock is paused and advances whenever all tasks are idle, so delays take no real time.
#[tokio::test(start_paused = true)]
async fn a_delay_applies_to_both_directions_of_its_link_only() {
    let (net, boards) = boards(3).await;
    net.settle(&boards).await.expect("equal");
    net.isolate(2);
    let delay = Duration::from_secs(1);
    net.change_link(0, 1, Conditions { delay, ..Conditions::default() });
    let start = Instant::now();
    boards[0].counter("likes").add(1).confirmed(1, PATIENCE).await.expect("the other has it");
    let took = start.elapsed();
    assert!(took >= 2 * delay, "there and back in {took:?}");
    net.heal(0, 2);
    let start = Instant::now();
    boards[2].counter("likes").add(1).confirmed(1, PATIENCE).await.expect("the first has it");
    let took = start.elapsed();
    assert!(took < delay, "{took:?} on a link without delay");
    // A write travels over the slow link, but does not reach the node that is cut off.
    net.cut(0, 2);
    boards[0].counter("likes").add(1).await.expect("kept");
    net.settle(&boards[..2]).await.expect("equal");
    assert_eq!(likes(&boards), [3, 3, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_message_breaks_its_link_and_the_nodes_reconnect() {
    let pause = Duration::from_millis(1);
    let bad = Conditions { loss: 0.1, pause, ..Conditions::default() };
    let net = network(3).seed(5).conditions(bad).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    let writing = async {
        while net.links().iter().any(|link| link.breaks < 3) {
            for board in &boards {
                board.counter("likes").add(1).await.expect("kept");
            }
        }
    };
    timeout(PATIENCE, writing).await.expect("one in ten is lost");
    net.change(Conditions { loss: 1.0, pause: Duration::from_secs(3600), ..bad });
    boards[0].counter("likes").add(1).await.expect("kept");
    let broken = net.until(|links| links.iter().filter(|link| link.state == LinkState::Broken).count() >= 2);
    timeout(PATIENCE, broken).await.expect("nothing gets through");
    // Healing ends the one-hour pause. An earlier loss may still break the third link.
    net.change(Conditions::default());
    net.heal_all();
    let all_up = net.until(|links| links.iter().all(|link| link.state == LinkState::Up));
    timeout(PATIENCE, all_up).await.expect("they come back");
    net.settle(&boards).await.expect("equal");
    let all = likes(&boards);
    assert!(all[0] > 0 && all.iter().all(|likes| *likes == all[0]), "{all:?}");
}

#[tokio::test(start_paused = true)]
async fn a_settle_timeout_names_the_lagging_nodes_and_the_cut_links() {
    let (net, boards) = boards(3).await;
    net.settle(&boards).await.expect("equal");
    net.isolate(2);
    for _ in 0..3 {
        boards[0].counter("likes").add(1).await.expect("kept");
    }
    net.settle(&boards[..2]).await.expect("two of them can");
    let error =
        net.settle_within(&boards, Duration::from_secs(60)).await.expect_err("one is away").to_string();
    let parts = [
        "not in sync with each other: after 60 s",
        "node 0 lacks 0 (root ",
        "node 2 lacks 3 (root ",
        "links that are down: 0-2, 1-2",
    ];
    assert!(parts.iter().all(|part| error.contains(part)), "{error}");
    net.nodes()[1].close().await.expect("closes");
    let error = net.settle(&boards).await.expect_err("one is closed").to_string();
    assert!(error.contains("the node is closed"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn five_nodes_converge_after_random_edits_on_a_bad_network() {
    let bad = Conditions { loss: 0.02, delay: Duration::from_millis(1), pause: Duration::from_millis(5) };
    let net = network(5).seed(11).conditions(bad).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    let (mut draw, mut sum) = (Draw::new(11, 0), 0);
    for edit in 0..1000 {
        let (board, other) = (&boards[draw.index(5)], draw.index(5));
        sum += random_edit(board, &mut draw).expect("it can be made");
        if edit % 50 == 0 {
            net.heal_all();
            net.isolate(other);
        }
        if edit % 10 == 0 {
            tokio::task::yield_now().await;
        }
    }
    let lacking = |board: &Space| board.missing(&boards[0].version().expect("read")).expect("read");
    assert!(boards[1..].iter().any(|board| lacking(board) > 0), "there is something to bring together");
    net.heal_all();
    net.settle(&boards).await.expect("equal");
    assert_eq!(likes(&boards), [sum; 5]);
    let shown = |board: &Space| {
        let entries = board.map::<u64, u64>("tasks").entries().expect("read");
        (
            entries,
            board.list::<u64>("steps").values().expect("read"),
            board.set::<u64>("tags").elements().expect("read"),
        )
    };
    let first = shown(&boards[0]);
    assert!(!first.0.is_empty() && !first.1.is_empty() && !first.2.is_empty());
    assert!(boards[1..].iter().all(|board| shown(board) == first));
    net.close().await.expect("closes");
}

/// Makes a random edit and returns the amount that it added to the counter.
fn random_edit(board: &Space, draw: &mut Draw) -> Result<i64> {
    let (value, steps) = (draw.below(20), board.list("steps"));
    match draw.below(6) {
        0 => {
            board.counter("likes").add(3).detach()?;
            return Ok(3);
        }
        1 => board.map("tasks").put(value, draw.below(1000)).detach()?,
        2 => board.map::<u64, u64>("tasks").remove(&value).detach()?,
        3 => board.set("tags").insert(value).detach()?,
        4 => board.set::<u64>("tags").remove(&value).detach()?,
        _ => steps.insert(draw.index(steps.len()? + 1), value).detach().map(drop)?,
    }
    Ok(0)
}
