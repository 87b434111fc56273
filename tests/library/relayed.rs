//! Devices that do not listen find each other through the relayed addresses in their space.

use std::time::Duration;

use rejoin::net::network::address::{is_public, is_relayed};
use rejoin::{Change, Grant, Multiaddr, Node, PeerId, Scope, Space, Step};

use crate::{PATIENCE, alone, equal};

fn address(text: &str) -> Multiaddr {
    text.parse().expect("an address")
}

async fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let wait = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(3 * PATIENCE, wait).await.expect(what);
}

async fn relay() -> Node {
    let builder = Node::memory_builder().relay(true).listen([address("/ip4/127.0.0.1/tcp/0")]);
    builder.open().await.expect("opens")
}

async fn behind(relay: &Node) -> Node {
    let node = Node::memory_builder().through_relay(relay.addresses().remove(0)).open().await.expect("opens");
    until("a reservation", || node.addresses().iter().any(is_relayed)).await;
    node
}

fn listed(space: &Space) -> Vec<PeerId> {
    space.relayed_peers().expect("read").into_iter().map(|(peer, _)| peer).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn invited_devices_find_each_other_and_apps_do_not_see_the_addresses() {
    let relay = relay().await;
    let (ada, bo, cy) = (behind(&relay).await, behind(&relay).await, behind(&relay).await);
    let board = ada.create("board").await.expect("created");
    let ticket = board.ticket(Grant::Write).await.expect("a ticket");
    let (writer, reader) = (bo.join(&ticket).await.expect("joined"), cy.join(&ticket).await.expect("joined"));
    let mut changes = reader.changes();
    writer.counter("likes").add(1).await.expect("written");
    until("the row of the writer", || listed(&reader) == [bo.id()]).await;
    ada.close().await.expect("closed");
    writer.counter("likes").add(1).await.expect("written");
    until("a write without the inviter", || reader.counter("likes").get().expect("read") == 2).await;
    let peers = reader.summary().expect("read").peers;
    assert!(peers.iter().any(|peer| peer.peer == bo.id() && peer.is_relayed()), "{peers:?}");

    assert_eq!(reader.status().expect("read").replicas, 1, "devices that have never written stay out");
    assert_eq!(reader.objects().expect("read").len(), 1);
    assert_eq!(reader.snapshot().expect("read").objects().expect("read").len(), 1);
    writer.flag("end").enable().await.expect("written");
    loop {
        match changes.next().await.expect("it is open") {
            Change::Row { path, .. } if path == "end" => break,
            Change::Row { path, .. } => assert_eq!(path, "likes"),
            _ => {}
        }
    }
    let mut feed = reader.feed(Scope::Space, None).await.expect("a feed");
    let Some(Step::Anew(start)) = feed.next().await.expect("read") else {
        panic!("a feed begins with a snapshot")
    };
    let mut paths = Vec::new();
    let mut note = |page: &[rejoin::Changed]| {
        paths.extend(page.iter().map(|row| row.path.clone()));
        Ok::<_, rejoin::Error>(())
    };
    start.visit(&mut note).expect("read");
    assert_eq!(paths, ["likes", "end"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_device_writes_its_addresses_once_and_only_where_they_are_of_use() {
    let relay = relay().await;
    let ada = behind(&relay).await;
    // The relay has a private address, and this device has not named it.
    let bo =
        Node::memory_builder().through(true).peer(relay.addresses().remove(0)).open().await.expect("opens");
    let (shared, diary) =
        (ada.create("shared").await.expect("created"), ada.create("diary").await.expect("created"));
    let copy = bo.join(&shared.ticket(Grant::Write).await.expect("a ticket")).await.expect("joined");
    for space in [&shared, &diary, &copy] {
        space.counter("likes").add(1).await.expect("written");
    }
    let rows = |space: &Space| space.map::<String, Vec<String>>("rejoin/relayed").entries().expect("read");
    until("the row", || !rows(&copy).is_empty()).await;
    equal(&shared, &copy).await;
    let root = shared.root().expect("read");
    // More than one round of the task that writes the rows.
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(rows(&copy), [(ada.id().to_string(), vec![ada.addresses()[0].to_string()])]);
    assert_eq!((shared.root().expect("read"), rows(&diary), bo.addresses()), (root, Vec::new(), Vec::new()));
}

#[tokio::test]
async fn a_writer_cannot_send_devices_to_private_or_direct_addresses() -> rejoin::Result<()> {
    let (_node, board) = alone().await?;
    let [relay, peer, other] = [(); 3].map(|()| PeerId::random());
    let through = |host: &str, peer| format!("{host}/tcp/7/p2p/{relay}/p2p-circuit/p2p/{peer}");
    let good = through("/ip4/198.51.100.1", peer);
    let all = vec![
        through("/ip4/192.168.1.1", peer),
        format!("/ip4/198.51.100.1/tcp/7/p2p/{peer}"),
        through("/ip4/198.51.100.1", other),
        good.clone(),
    ];
    board.map("rejoin/relayed").put(peer.to_string(), all).await?;
    board.map("rejoin/relayed").put(other.to_string(), 7).await?;
    board.map("rejoin/relayed").put("no id".to_owned(), vec![good.clone()]).await?;
    assert_eq!(board.relayed_peers()?, [(peer, vec![address(&good)])]);
    Ok(())
}

#[test]
fn only_hosts_that_other_networks_can_dial_are_public() {
    let public = "ip4/198.51.100.1 ip4/100.128.0.1 ip6/2001:db8::1 dns4/hub.example.org dnsaddr/example.org.";
    let private = "ip4/10.0.0.1 ip4/127.0.0.1 ip4/169.254.0.1 ip4/100.64.0.1 ip4/0.0.0.0 ip4/224.0.0.1 ip6/::1 ip6/fd00::1 \
                   ip6/fe80::1 ip6/::ffff:10.0.0.1 dns4/localhost dns4/nas.LOCAL dns4/nas dns4/10.0.0.1";
    for (hosts, expected) in [(public, true), (private, false)] {
        for host in hosts.split(' ') {
            assert_eq!(is_public(&address(&format!("/{host}/tcp/7"))), expected, "{host}");
        }
    }
}
