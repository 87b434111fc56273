//! Nodes whose messages a host carries over a bridge, as a page does for its tabs.

use rejoin::PeerId;
use rejoin::net::network::bridge::MESSAGE_BYTES;
use rejoin::testing::{Conditions, network};
use tokio::time::timeout;

use crate::PATIENCE;

#[tokio::test(flavor = "multi_thread")]
async fn nodes_in_a_line_converge_and_relay_presence() {
    let net = network(3).await.expect("opens");
    net.cut(0, 2);
    let spaces = net.create("board").await.expect("created");
    spaces[0].counter("n").add(1).await.expect("kept");
    net.settle(&spaces).await.expect("equal");
    spaces[0].presence().set(&"here".to_owned()).expect("said");
    let mut watch = spaces[2].presence::<String>().watch();
    let heard =
        async { while watch.next().await.expect("open").first().is_none_or(|one| one.value != "here") {} };
    timeout(PATIENCE, heard).await.expect("the middle passes it on");
    // A large bulk transfer, in messages of many sizes, is interrupted several times and resumes.
    let map = spaces[2].map::<u32, Vec<u8>>("m");
    net.cut(1, 2);
    // The bytes are random, so they do not compress. A shorter transfer could end before the third lost message.
    let text = |n: u32| {
        let mut bytes = vec![0; 4 * n as usize];
        blake3::Hasher::new().update(&n.to_le_bytes()).finalize_xof().fill(&mut bytes);
        bytes
    };
    for part in 0..20 {
        let batch = spaces[2].batch(|batch| {
            (part * 50..part * 50 + 50).for_each(|n| batch.put(&map, n, text(n)));
            Ok(())
        });
        batch.await.expect("kept");
    }
    net.change_link(1, 2, Conditions { loss: 0.2, ..Conditions::default() });
    net.heal(1, 2);
    let broken = net.until(|links| links.iter().any(|link| link.breaks >= 3));
    timeout(PATIENCE, broken).await.expect("it has begun, and breaks off");
    spaces[0].counter("n").add(1).await.expect("kept");
    net.change(Conditions::default());
    net.settle(&spaces).await.expect("equal");
    let there = spaces[0].map::<u32, Vec<u8>>("m");
    assert_eq!(there.len().expect("read"), 1000);
    assert_eq!(there.get(&999).expect("read"), Some(text(999)));
    assert_eq!(spaces[2].counter("n").get().expect("read"), 2);
    net.close().await.expect("closes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bridge_rejects_malformed_messages_and_unknown_peers() {
    let net = network(2).await.expect("opens");
    let spaces = net.create("board").await.expect("created");
    let (bridge, peer, bad) = (net.bridge(0), net.nodes()[1].id(), PeerId::random());
    assert!(bridge.arrived(bad, &[]).is_err(), "the peer was never announced");
    for wrong in [&[][..], &[9, 9, 9], &[0; 3], &vec![0; MESSAGE_BYTES + 1]] {
        assert!(bridge.arrived(peer, wrong).is_err(), "{} bytes", wrong.len());
    }
    // One peer opens too many streams and sends no handshake. The streams of other peers keep working.
    bridge.here(bad, false);
    for number in 0..500_u16 {
        let [low, high] = number.to_le_bytes();
        // A data message: a stream number above the real ones, opened by the sender, with four bytes.
        let varint = [low | 0x80, high | 0x80, 0x7f];
        let message = [&[0][..], &varint, &[1, 4, 1, 2, 3, 4]].concat();
        bridge.arrived(bad, &message).expect("it has the form of a message");
    }
    spaces[1].counter("n").add(1).await.expect("kept");
    net.settle(&spaces).await.expect("equal");
}
