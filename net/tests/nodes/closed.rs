//! Devices that do not follow the rules of a closed space.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use futures::io::{AsyncReadExt as _, AsyncWriteExt as _};
use libp2p::Stream;
use rejoin_core::engine::Role as End;
use rejoin_core::identity::{Ed25519, Genesis, Identity as _};
use rejoin_core::members::gate::{self, Gate, Here, Refusal};
use rejoin_core::members::{Members, Role};
use rejoin_core::store::StoreError;
use rejoin_net::keys::Keys;
use tokio::time::timeout;

use crate::hostile::{Attacker, Words, frame, is_cut_off, read_frame};
use crate::support::{PATIENCE, Setup, eventually};

/// The keys of an owner and of another device, and a space with only the owner.
fn space() -> (Keys, Keys, Members) {
    let [owner, other] = [(); 2].map(|()| Keys::random().expect("random bytes"));
    let genesis = Genesis::closed(owner.device().device(), [7; 32]);
    let members = Members::begin(genesis, "owner", &owner.device()).expect("an owner may begin");
    (owner, other, members)
}

/// Opens a stream, proves a device on it, and reads the answer.
async fn greet(attacker: &mut Attacker, identity: &Ed25519, members: &mut Members) -> Stream {
    let ends = [attacker.own, attacker.victim].map(|peer| peer.to_bytes());
    let mut gate = Gate::new(End::Initiator, [&ends[0], &ends[1]], [1; 8], None);
    let open = gate.open(&Here { members, identity, invitation: None, name: "", now_ms: 0 });
    let mut stream = attacker.say(&frame(&open)).await;
    read_frame(&mut stream).await;
    stream
}

/// An honest device closes the stream when it reads its own removal. This one keeps listening.
#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_is_disconnected_without_its_help() {
    let (owner, member, mut members) = space();
    let device = member.device().device();
    members.grant(device, Role::Write, "member", &owner.device()).expect("the owner may");
    let owner = Setup::new().member(&owner, &members).start().await;
    let mut attacker = Attacker::dial(&owner).await;
    let mut stream = greet(&mut attacker, &member.device(), &mut members).await;
    stream.write_all(&Words::about(members.space()).hello()).await.expect("it listens");
    stream.flush().await.expect("it listens");
    eventually("it has passed", || owner.replica.device_at(&attacker.own) == Some(device)).await;

    let removed = owner.replica.change_members(|members, written, own| members.remove(&device, written, own));
    removed.expect("it is closed").expect("the owner may");
    let mut heard = Vec::new();
    timeout(PATIENCE / 4, stream.read_to_end(&mut heard)).await.expect("the stream ends").expect("read");
    assert!(heard.ends_with(&frame(&gate::refusal(Refusal::Removed))), "{heard:?}");
    owner.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_gets_few_streams_and_its_gossip_is_not_read() {
    let (owner, stranger, members) = space();
    let owner = Setup::new().member(&owner, &members).start().await;
    let (mut attacker, mut none) = (Attacker::dial(&owner).await, Members::none(members.space()));
    let mut stream = greet(&mut attacker, &stranger.device(), &mut none).await;
    // A mesh frame with a message of one byte, and a frame that makes the owner end the stream.
    let said = [frame(&[0xfe, 2, 1, 0]), frame(&gate::refusal(Refusal::Stranger))].concat();
    stream.write_all(&said).await.expect("it listens");
    stream.flush().await.expect("it listens");
    assert!(is_cut_off(&mut stream).await);
    assert_eq!(owner.status().gossip_in, 0);

    let (hello, mut answered) = (Words::about(members.space()).hello(), Vec::new());
    for _ in 0..6 {
        let mut stream = attacker.say(&hello).await;
        if matches!(timeout(PATIENCE, stream.read(&mut [0])).await.expect("in time"), Ok(1)) {
            answered.push(stream);
        }
    }
    assert!((3..=4).contains(&answered.len()), "{}; the owner may have opened one", answered.len());
    owner.close().await;
}

/// Regression: the guest was refused once and admitted at its next try. After a restart, the owner would have accepted
/// the same invitation from another device.
#[tokio::test(flavor = "multi_thread")]
async fn a_guest_waits_until_its_record_is_stored() {
    let ((owner, guest, mut members), secret) = (space(), [9; 32]);
    let invitation = Ed25519::from_seed(secret).device();
    members.invite(invitation, Role::Write, u64::MAX, &owner.device()).expect("the owner may");
    let mut setup = Setup::new().member(&owner, &members);
    let (tries, is_full) = (Arc::new(AtomicU32::new(0)), Arc::new(AtomicBool::new(true)));
    let disk = (Arc::clone(&tries), Arc::clone(&is_full));
    setup.keep = Arc::new(move |_| {
        disk.0.fetch_add(1, Ordering::SeqCst);
        if disk.1.load(Ordering::SeqCst) { Err(StoreError::Io("the disk is full".into())) } else { Ok(()) }
    });
    let owner = setup.start().await;
    let mut setup = Setup::new().peer(owner.address()).member(&guest, &Members::none(members.space()));
    setup.invitation = Some(secret);
    let guest = setup.start().await;
    let is_in = || guest.replica.members(|members, own| members.role(&own.device())).flatten().is_some();
    // The first try stores twice: for the new records, and for the welcome.
    eventually("a second try", || is_in() || tries.load(Ordering::SeqCst) > 2).await;
    eventually("its answer", || is_in() || guest.replica.refused() == Some(Refusal::Later)).await;
    assert!(!is_in());
    is_full.store(false, Ordering::SeqCst);
    assert_eq!(guest.replica.let_in(PATIENCE).await, Ok(Role::Write));
    for node in [guest, owner] {
        node.close().await;
    }
}
