//! Peer health as other peers report it, service discovery, and single-flight fetches.

use std::assert_matches;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rejoin::testing::network;
use rejoin::{Error, Service, Space, Watch};
use tokio::time::{Instant, timeout};

use crate::PATIENCE;

/// Waits until the watched value satisfies `wanted`. With a paused clock, this takes no real time.
async fn until<T: std::fmt::Debug>(mut watch: Watch<T>, wanted: impl Fn(&T) -> bool) -> T {
    let look = async {
        loop {
            let now = watch.next().await.expect("open");
            if wanted(&now) {
                return now;
            }
        }
    };
    timeout(20 * PATIENCE, look).await.expect("in time")
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_peer_shows_how_many_others_see_it() {
    let net = network(4).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    net.settle(&boards).await.expect("equal");
    let far = net.nodes()[3].id();
    let seen_by =
        |peers: &Vec<rejoin::Peer>| peers.iter().find(|peer| peer.peer == far).map(|peer| peer.seen_by);
    for board in &boards[..3] {
        let is_met = |peers: &Vec<rejoin::Peer>| peers.iter().any(|peer| peer.peer == far && peer.in_sync);
        let peers = until(board.peers(), is_met).await;
        assert_eq!(seen_by(&peers), Some(0), "others are not asked about a connected peer");
    }

    net.cut(0, 3);
    let peers = until(boards[0].peers(), |peers| seen_by(peers) == Some(2)).await;
    let peer = peers.iter().find(|peer| peer.peer == far).expect("it was met");
    assert!(!peer.online && peer.seen_at >= peer.since, "{peer:?}");
    // The node loses all links, so the other peers stop seeing it too.
    net.isolate(3);
    until(boards[0].peers(), |peers| seen_by(peers) == Some(0)).await;
    net.close().await.expect("closed");
}

fn printers(space: &Space) -> Watch<Vec<Service>> {
    space.services().discover("printer")
}

#[tokio::test(start_paused = true)]
async fn a_service_is_listed_while_it_is_healthy_and_its_device_is_reachable() {
    let net = network(3).await.expect("opens");
    let boards = net.create("board").await.expect("created");
    net.settle(&boards).await.expect("equal");
    let is_well = Arc::new(AtomicBool::new(true));
    let check = is_well.clone();
    let services = boards[0].services();
    let service = services.register("printer", "10.0.0.7:631", move || {
        let answer = check.load(Ordering::Relaxed);
        async move { answer }
    });
    let service = service.await.expect("registered");
    let found = until(printers(&boards[1]), |found| found.len() == 1).await;
    assert_eq!(found, [Service { address: "10.0.0.7:631".into(), peer: net.nodes()[0].id() }]);
    assert!(boards[1].services().discover("scanner").get().expect("read").is_empty());

    is_well.store(false, Ordering::Relaxed);
    until(printers(&boards[1]), Vec::is_empty).await;
    is_well.store(true, Ordering::Relaxed);
    until(printers(&boards[1]), |found| found.len() == 1).await;

    // The device sends no notice. Its service disappears after a timeout.
    net.isolate(0);
    let start = Instant::now();
    until(printers(&boards[1]), Vec::is_empty).await;
    assert!(start.elapsed() > Duration::from_secs(5), "one that is late is not gone");
    assert_eq!(printers(&boards[0]).get().expect("read").len(), 1, "it is well where it runs");
    net.heal_all();
    until(printers(&boards[2]), |found| found.len() == 1).await;
    drop(service);
    until(printers(&boards[2]), Vec::is_empty).await;
    net.settle(&boards).await.expect("equal");
    assert!(boards[2].objects().expect("read").is_empty(), "nor is its row left");
    net.close().await.expect("closed");
}

/// On one thread, the other requests always begin while the first one fetches.
#[tokio::test]
async fn concurrent_requests_for_a_key_fetch_it_once() {
    let net = network(1).await.expect("opens");
    let cache = net.create("board").await.expect("created")[0].map::<String, u32>("rates");
    let fetched = Arc::new(AtomicU32::new(0));
    let hour = Duration::from_secs(3600);
    let ask = |key: &str, works: bool| {
        let (cache, key, fetched) = (cache.clone(), key.to_owned(), fetched.clone());
        tokio::spawn(async move {
            let fetch = || async {
                let count = fetched.fetch_add(1, Ordering::Relaxed) + 1;
                tokio::task::yield_now().await;
                if works { Ok(count) } else { Err(Error::Offline) }
            };
            cache.get_or_insert_with(key, hour, fetch).await
        })
    };
    let failing = ask("a", false).await.expect("no panic");
    assert_matches!(failing, Err(Error::Offline));
    assert_eq!(cache.get("a").expect("read"), None, "nothing is kept of a failure");
    let all: Vec<_> = (0..50).map(|_| ask("a", true)).collect();
    for asked in all {
        assert_eq!(asked.await.expect("no panic").expect("fetched"), 2);
    }
    let nested =
        cache.get_or_insert_with("b".into(), hour, || async { ask("c", true).await.expect("no panic") });
    let nested = tokio::time::timeout(crate::PATIENCE, nested).await.expect("another key does not wait");
    assert_eq!(nested.expect("fetched"), 3);
    assert!(cache.expires("a").expect("read").is_some());
    net.close().await.expect("closed");
}

/// Regression: dropping an old registration removed the row of the new one, and one bad row hid all services.
#[tokio::test(start_paused = true)]
async fn a_service_that_is_registered_again_is_found() {
    let net = network(1).await.expect("opens");
    let home = net.create("home").await.expect("created").remove(0);
    home.map("rejoin/services/printer").put("bad".to_owned(), 1).await.expect("written");
    let services = home.services();
    let register = || services.register("printer", "10.0.0.7:631", || async { true });
    let before = register().await.expect("registered");
    let _now = register().await.expect("registered");
    drop(before);
    assert!(printers(&home).get().expect("read").is_empty(), "until it is checked next");
    let start = Instant::now();
    until(printers(&home), |found| found.len() == 1).await;
    assert!(start.elapsed() < Duration::from_secs(60), "{:?}", start.elapsed());
    net.close().await.expect("closed");
}

/// Regression: a check that ended after the drop announced the service again. It was then listed for an hour.
#[tokio::test(start_paused = true)]
async fn a_service_that_is_dropped_during_its_check_stays_gone() {
    let net = network(1).await.expect("opens");
    let home = net.create("home").await.expect("created").remove(0);
    let held = Arc::new(Mutex::new(None));
    let in_check = Arc::clone(&held);
    let check = move || {
        // In an app, another thread would drop the registration at this moment.
        drop(in_check.lock().expect("no panic").take());
        async { true }
    };
    let service = home.services().register("printer", "10.0.0.7:631", check).await.expect("registered");
    *held.lock().expect("no panic") = Some(service);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(printers(&home).get().expect("read"), []);
    assert!(home.objects().expect("read").is_empty(), "its row is removed");
    net.close().await.expect("closed");
}
