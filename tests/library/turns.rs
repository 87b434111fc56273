//! Only the device that opens a stream can show its invitation. These tests are about which device opens the next one.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rejoin::net::keys::Keys;
use rejoin::net::network::bridge::{Bridge, Carry};
use rejoin::testing::network;
use rejoin::{Node, PeerId, Role};
use tokio::time::sleep;

use crate::PATIENCE;

/// Regression: a removed device with a new invitation could open a stream only if its pause was shorter than the admin's.
/// Both pauses are random and double with each refusal, so it sometimes stayed outside for more than 20 seconds.
#[tokio::test(start_paused = true)]
async fn a_removed_device_shows_its_invitation_at_once_to_an_admin_that_opens_first() {
    let net = network(2).await.expect("opens");
    let boards = net.create_closed("board").await.expect("begun");
    let members = boards[0].members().get().expect("known");
    let bo = members.iter().find(|member| member.name == "1").expect("a member").device;
    boards[0].remove_member(&bo).await.expect("the owner is above");
    sleep(Duration::from_secs(1)).await;
    net.cut_all();
    let ticket = boards[0].invite(Role::Write, PATIENCE).await.expect("the owner invites");
    net.nodes()[1].join(&ticket).await.expect("a ticket");
    sleep(Duration::from_secs(1)).await;
    // The first node dials, so it opens the stream.
    net.heal_all();
    boards[1].let_in(Duration::from_millis(100)).await.expect("admitted before the shortest pause ends");
    net.close().await.expect("closed");
}

/// Delivers the messages of a node to one other node, and counts them.
#[derive(Default)]
struct Line {
    to: OnceLock<(PeerId, Bridge)>,
    messages: AtomicUsize,
}

struct Counted(Arc<Line>);

impl Carry for Counted {
    fn carry(&self, _: PeerId, message: Vec<u8>) {
        let (from, there) = self.0.to.get().expect("both nodes are open");
        self.0.messages.fetch_add(1, Relaxed);
        // A closed node rejects messages.
        let _ = there.arrived(*from, &message);
    }
}

/// Regression: two invited devices that met without an admin refused each other in turn, as fast as their rate limits allowed.
#[tokio::test(start_paused = true)]
async fn two_invited_devices_pause_between_their_refusals() {
    let owner = Node::memory_builder().offline(true).open().await.expect("opens");
    let board = owner.create_closed("board").await.expect("begun");
    let mut guests = Vec::new();
    for _ in 0..2 {
        let (keys, line) = (Keys::random().expect("random bytes"), Arc::<Line>::default());
        let (network, bridge) = Bridge::join(keys.peer(), Counted(line.clone()));
        let node = Node::memory_builder().keys(keys).carried(network).open().await.expect("opens");
        node.join(&board.invite(Role::Write, PATIENCE).await.expect("invites")).await.expect("a ticket");
        guests.push((node, bridge, line));
    }
    for (own, other) in [(0, 1), (1, 0)] {
        let _ = guests[own].2.to.set((guests[own].0.id(), guests[other].1.clone()));
    }
    guests[1].1.here(guests[0].0.id(), false);
    guests[0].1.here(guests[1].0.id(), true);
    sleep(Duration::from_secs(10)).await;
    // The shortest pause allows 40 streams, each with a few messages.
    let messages = guests[0].2.messages.load(Relaxed);
    assert!((2..200).contains(&messages), "{messages} messages in ten seconds");
}
