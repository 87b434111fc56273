//! Peers that follow the protocol but use too much time, too many replica ids or too much disk. Only they are delayed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::io::{AsyncReadExt, AsyncWriteExt};
use rejoin_core::engine::Push;
use rejoin_core::identity::{Genesis, Identity as _};
use rejoin_core::members::{Members, Role};
use rejoin_core::resilience::Bucket;
use rejoin_net::keys::Keys;
use rejoin_net::replica::{DelayReason, Disk, Status};

use crate::hostile::{Attacker, Words, random};
use crate::support::{Node, Setup, equal, space};

fn waits(why: DelayReason) -> impl Fn(&Status) -> bool {
    move |status| status.peers.iter().any(|peer| peer.delay.is_some_and(|delay| delay.why == why))
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_peer_that_repeats_requests_is_delayed() {
    let mut setup = Setup::new();
    // A tenth of the time. With less, a slow machine takes minutes for the requests that are buffered when the flood ends.
    setup.allowance.work = Bucket::new(1_000, Duration::from_micros(100));
    let victim = setup.start().await;
    victim.add(7);
    let hello = Words::about(space()).hello();
    let mut attacker = Attacker::dial(&victim).await;
    let (mut answers, mut questions) = attacker.say(&hello).await.split();
    let flood = tokio::spawn(async move {
        let all = hello.repeat(100);
        while questions.write_all(&all).await.is_ok() && questions.flush().await.is_ok() {}
    });
    let reads = tokio::spawn(async move {
        let mut bytes = vec![0; 64 * 1024];
        while answers.read(&mut bytes).await.is_ok_and(|count| count > 0) {}
    });
    victim.until("it has to wait", waits(DelayReason::Work)).await;
    let honest = Setup::new().peer(victim.address()).start().await;
    equal(&[&victim, &honest]).await;
    assert!(waits(DelayReason::Work)(&victim.status()), "it goes on");
    flood.abort();
    victim.until("it is heard again", |status| !waits(DelayReason::Work)(status)).await;
    reads.abort();
    for node in [victim, honest] {
        node.close().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_member_with_too_many_ids_is_delayed() {
    let [own, restless, calm] = [(); 3].map(|()| Keys::random().expect("random bytes"));
    let genesis = Genesis::closed(own.device().device(), [7; 32]);
    let mut members = Members::begin(genesis, "victim", &own.device()).expect("an owner may begin");
    for keys in [&restless, &calm] {
        let device = keys.device().device();
        members.grant(device, Role::Write, "member", &own.device()).expect("the owner may");
    }
    let mut setup = Setup::new().member(&own, &members);
    setup.allowance.ids = Bucket::new(3, Duration::from_secs(3600));
    let victim = setup.start().await;
    let join = |keys| Setup::new().peer(victim.address()).member(keys, &members).start();
    // Each node loses its data when it closes, so the next one writes under a new id. An excess id is detected after it
    // arrives.
    for count in 1..=4 {
        let node = join(&restless).await;
        node.add(1);
        victim.until("it has come", |_| victim.counter() == count).await;
        node.close().await;
    }
    let late = join(&restless).await;
    late.add(1);
    victim.until("it has to wait", waits(DelayReason::Ids)).await;
    let calm = join(&calm).await;
    calm.add(10);
    equal(&[&victim, &calm]).await;
    assert_eq!(victim.counter(), 14, "nothing comes from who has to wait");
    for node in [victim, late, calm] {
        node.close().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_exceeds_its_quota_is_held_back_and_the_others_are_not() {
    let [own, greedy, calm] = [(); 3].map(|()| Keys::random().expect("random bytes"));
    let genesis = Genesis::closed(own.device().device(), [7; 32]);
    let mut members = Members::begin(genesis, "victim", &own.device()).expect("an owner may begin");
    for keys in [&greedy, &calm] {
        members.grant(keys.device().device(), Role::Write, "member", &own.device()).expect("the owner may");
    }
    members.limit(&greedy.device().device(), Some(20_000), &own.device()).expect("the owner may");
    let victim = Setup::new().member(&own, &members).start().await;
    let join = |keys| Setup::new().peer(victim.address()).member(keys, &members).start();
    let (flood, calm) = (join(&greedy).await, join(&calm).await);
    let rows = |node: &Node| node.status().rows;
    let text = "x".repeat(10_000);
    flood.put("fits", &text);
    victim.until("the first text arrives", |status| status.rows == 1).await;
    let mut written = 1;
    while !waits(DelayReason::Quota)(&victim.status()) {
        flood.put(&written.to_string(), &text);
        written += 1;
        assert!(written < 1_000, "it has to wait some time: {:?}", victim.status());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    calm.add(10);
    equal(&[&victim, &calm]).await;
    let taken = rows(&victim);
    assert!(taken == 2, "one text and the counter fit, however well the rest packs: {taken} of {written}");
    let greedy = greedy.device().device();
    let raised = victim.replica.change_members(|members, _, identity| members.limit(&greedy, None, identity));
    raised.expect("it is closed").expect("the owner may");
    equal(&[&victim, &calm, &flood]).await;
    for node in [victim, flood, calm] {
        node.close().await;
    }
}

/// Starts a node whose free disk space the test controls.
async fn with_disk(free: u64) -> (Node, Arc<AtomicU64>) {
    let free = Arc::new(AtomicU64::new(free));
    let left = Arc::clone(&free);
    let mut setup = Setup::new();
    setup.disk = Some(Arc::new(move || Some(Disk { free: left.load(Ordering::SeqCst), size: u64::MAX })));
    (setup.start().await, free)
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_do_not_fill_the_disk_reserve() {
    let (small, free) = with_disk(u64::MAX).await;
    let other = Setup::new().peer(small.address()).start().await;
    other.add(1);
    equal(&[&small, &other]).await;
    free.store(1_000_000, Ordering::SeqCst);
    other.add(1);
    small.until("it is full", waits(DelayReason::Disk)).await;
    other.add(1);
    small.add(10);
    other.until("it has what is written there", |_| other.counter() == 13).await;
    assert_eq!(small.counter(), 12, "what came first, and its own");
    free.store(u64::MAX, Ordering::SeqCst);
    equal(&[&small, &other]).await;
    assert!(!waits(DelayReason::Disk)(&small.status()));
    for node in [small, other] {
        node.close().await;
    }
}

/// Regression: after a peer sent data to a full disk, its acknowledgements were not read either. The full device then
/// stopped sending its own writes once the window was used up.
#[tokio::test(flavor = "multi_thread")]
async fn a_device_with_a_full_disk_still_sends_its_writes() {
    const ROWS: u64 = 200;
    let (small, free) = with_disk(1_000_000).await;
    let other = Setup::new().peer(small.address()).start().await;
    other.add(1);
    small.until("it is full", waits(DelayReason::Disk)).await;
    other.add(1);
    // Several windows of data that compresses badly.
    for row in 0..ROWS {
        let text: String = random(24 * 1024).into_iter().map(|byte| char::from(b' ' + byte % 95)).collect();
        let dot = small.put(&row.to_string(), &text);
        small.replica.all_saved(Some(dot)).await.expect("in memory");
    }
    other.until("it has all that is written there", |status| status.rows > ROWS).await;
    assert_eq!(small.counter(), 1, "what came first");
    free.store(u64::MAX, Ordering::SeqCst);
    equal(&[&small, &other]).await;
    assert_eq!(small.counter(), 2);
    for node in [small, other] {
        node.close().await;
    }
}

/// Regression: gossip filled the part of the disk that is reserved for local writes.
#[tokio::test(flavor = "multi_thread")]
async fn gossip_does_not_fill_the_disk_reserve() {
    let (small, free) = with_disk(u64::MAX).await;
    let mut setup = Setup::new().peer(small.address());
    setup.config.push = Push::Gossip;
    // Only anti-entropy brings the deltas that were dropped for lack of room.
    setup.config.anti_entropy_ms = 1000;
    let other = setup.start().await;
    let gossip = |more_than: u64| {
        let other = &other;
        move |status: &Status| {
            other.add(1);
            status.gossip_in > more_than
        }
    };
    small.until("gossip comes", gossip(0)).await;
    free.store(1_000_000, Ordering::SeqCst);
    // Let the messages in flight arrive.
    tokio::time::sleep(Duration::from_millis(500)).await;
    let before = small.status().gossip_in;
    for _ in 0..10 {
        other.add(1);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(small.status().gossip_in, before, "there is no room for it");
    free.store(u64::MAX, Ordering::SeqCst);
    small.until("it comes again", gossip(before)).await;
    equal(&[&small, &other]).await;
    for node in [small, other] {
        node.close().await;
    }
}
