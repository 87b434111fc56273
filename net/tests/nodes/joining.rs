//! Replicas that wait for their first data, and the peers that may end the wait.

use std::time::Duration;

use rejoin_core::SpaceId;
use rejoin_core::clock::Token;
use rejoin_core::identity::{Genesis, Identity as _};
use rejoin_core::members::{Members, Role};
use rejoin_net::keys::Keys;

use crate::hostile::{Attacker, Words, frame, is_cut_off};
use crate::support::{Setup, eventually, in_sync, space};

/// The mesh frames of docs/format.md.
const JOINING: [u8; 2] = [0xfe, 4];
const JOINED: [u8; 2] = [0xfe, 5];

/// A closed space of three members. The first is its owner.
fn team() -> ([Keys; 3], Members) {
    let keys = [(); 3].map(|()| Keys::random().expect("random bytes"));
    let owner = keys[0].device();
    let mut members = Members::begin(Genesis::closed(owner.device(), [7; 32]), "ada", &owner).expect("begun");
    for other in &keys[1..] {
        members.grant(other.device().device(), Role::Write, "a member", &owner).expect("the owner may");
    }
    (keys, members)
}

fn joining() -> Setup {
    Setup { is_joining: true, ..Setup::new() }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_joining_members_wait_for_a_member_with_data() {
    let (keys, members) = team();
    let bo = joining().member(&keys[1], &members).start().await;
    let cy = joining().member(&keys[2], &members).peer(bo.address()).start().await;
    for node in [&bo, &cy] {
        node.until("equal empty copies", |status| in_sync(status) == 1).await;
        assert!(node.replica.is_joining() && node.replica.has_joining_peer());
    }
    let ada = Setup::new().member(&keys[0], &members).start().await;
    ada.replica.all_saved(Some(ada.add(3))).await.expect("in memory");
    ada.network.dial(bo.address()).await.expect("it listens");
    eventually("the end of the wait", || !cy.replica.is_joining()).await;
    assert_eq!(cy.counter(), 3);
    for node in [ada, bo, cy] {
        node.close().await;
    }
}

/// A greeting, and the report that the sender has its data and that this data is empty.
fn empty_report(space: SpaceId) -> Vec<u8> {
    let report = [&JOINED, Token::default().to_string().as_bytes()].concat();
    [frame(&JOINING), Words::about(space).hello(), frame(&report)].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_cannot_end_the_wait_of_a_member() {
    // An open space has no strangers, so there the same frames end the wait.
    let open = joining().start().await;
    let mut peer = Attacker::dial(&open).await;
    let _stream = peer.say(&empty_report(space())).await;
    eventually("the end of the wait", || !open.replica.is_joining()).await;
    open.close().await;

    let (keys, members) = team();
    let mut setup = joining().member(&keys[1], &members);
    // The node then closes a silent stream after about a second.
    (setup.settings.patience, setup.config.sweep_after_ms) = (Some(Duration::from_secs(1)), 60_000);
    let member = setup.start().await;
    let mut stranger = Attacker::dial(&member).await;
    assert!(is_cut_off(&mut stranger.say(&empty_report(members.space())).await).await);
    assert!(member.replica.is_joining());
    member.close().await;
}
