//! Requests and answers of further protocols.

use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use libp2p::identity::Keypair;
use rejoin_net::Multiaddr;
use rejoin_net::network::calls::{CallError, Protocol};
use rejoin_net::network::{Network, Settings};

use crate::support::PATIENCE;

const ECHO: Protocol = Protocol::new("/test/echo/1", 100_000);

/// A listening node, its address, and a node that can dial it.
async fn pair() -> (Network, Multiaddr, Network) {
    let listen = vec!["/ip4/127.0.0.1/tcp/0".parse().expect("an address")];
    let join = |settings| Network::join(Keypair::generate_ed25519(), settings);
    let hub = join(Settings { listen, ..Settings::quiet() }).await.expect("it listens");
    let address = hub.listening().borrow()[0].clone();
    (hub, address, join(Settings::quiet()).await.expect("it starts"))
}

#[tokio::test]
async fn each_of_many_calls_gets_its_own_answer_and_names_its_caller() {
    let (hub, address, device) = pair().await;
    let _serving =
        hub.serve(ECHO, |_| true, |peer, request| async move { [peer.to_bytes(), request].concat() });
    device.call_at(&address, ECHO, b"", PATIENCE).await.expect("it dials");
    let calls = (0..200_u8).map(async |number| {
        let request = vec![number; usize::from(number) * 100];
        let answer = device.call(hub.local(), ECHO, &request, PATIENCE).await;
        assert_eq!(answer, Ok([device.local().to_bytes(), request].concat()));
    });
    futures::future::join_all(calls).await;
    let _back = device.serve(ECHO, |_| true, |_, request| async move { request });
    assert_eq!(hub.call(device.local(), ECHO, b"back", PATIENCE).await, Ok(b"back".to_vec()));
    assert_eq!(device.call(device.local(), ECHO, b"own", PATIENCE).await, Ok(b"own".to_vec()));
}

#[tokio::test]
async fn a_refused_call_says_why_and_runs_no_handler() {
    let (hub, address, device) = pair().await;
    let call = async |request: &[u8]| device.call_at(&address, ECHO, request, PATIENCE).await;
    assert_matches!(device.call(hub.local(), ECHO, b"", PATIENCE).await, Err(CallError::Unreachable(_)));
    assert_eq!(call(b"a").await, Err(CallError::NotServed));
    let runs = Arc::new(AtomicUsize::new(0));
    let serve = |admits: bool| {
        let runs = runs.clone();
        hub.serve(
            ECHO,
            move |_| admits,
            move |_, request| {
                runs.fetch_add(1, Ordering::SeqCst);
                async move { request }
            },
        )
    };
    let serving = serve(true);
    assert_eq!(call(b"a").await, Ok(b"a".to_vec()));
    assert_eq!(call(&vec![0; 100_001]).await, Err(CallError::TooLarge { bytes: 100_001, most: 100_000 }));
    let wider = Protocol::new("/test/echo/1", 200_000);
    assert!(device.call(hub.local(), wider, &vec![0; 100_001], PATIENCE).await.is_err());
    assert_eq!(call(b"a").await, Ok(b"a".to_vec()));
    drop(serving);
    assert_eq!(call(b"a").await, Err(CallError::NotServed), "also on a stream that was in use");
    let _serving = serve(false);
    assert_eq!(call(&vec![0; 100_000]).await, Err(CallError::Denied));
    assert_eq!(runs.load(Ordering::SeqCst), 2);
}

/// Regression: while one request was being read, which may take a minute, a dropped handler still took new ones.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_handler_answers_only_the_requests_that_have_begun() {
    let (hub, address, device) = pair().await;
    let (local, begun) = (hub.local(), Arc::new(tokio::sync::Notify::new()));
    let (release, released) = mpsc::sync_channel(1);
    let (has_begun, released) = (begun.clone(), Mutex::new(released));
    let admits = move |peer: &_| {
        has_begun.notify_one();
        *peer == local || tokio::task::block_in_place(|| released.lock().unwrap().recv().is_ok())
    };
    let serving = hub.serve(ECHO, admits, |_, request| async move { request });
    let (early, late) = tokio::join!(device.call_at(&address, ECHO, b"early", PATIENCE), async {
        begun.notified().await;
        drop(serving);
        let late = hub.call(local, ECHO, b"late", PATIENCE).await;
        release.send(()).unwrap();
        late
    });
    assert_eq!((early, late), (Ok(b"early".to_vec()), Err(CallError::NotServed)));
}

#[tokio::test]
async fn a_late_answer_is_not_taken_for_that_of_the_next_call() {
    let (hub, address, device) = pair().await;
    let _serving = hub.serve(
        ECHO,
        |_| true,
        |_, request| async move {
            if request == b"slow" {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            request
        },
    );
    device.call_at(&address, ECHO, b"", PATIENCE).await.expect("it dials");
    let late = device.call(hub.local(), ECHO, b"slow", Duration::from_millis(20)).await;
    assert_matches!(late, Err(CallError::NoAnswer(_)));
    assert_eq!(device.call(hub.local(), ECHO, b"next", PATIENCE).await, Ok(b"next".to_vec()));
}

#[tokio::test]
async fn an_answer_that_is_too_large_is_not_sent() {
    let (hub, address, device) = pair().await;
    let _serving = hub.serve(ECHO, |_| true, |_, request| async move { request.repeat(2) });
    let wider = Protocol::new("/test/echo/1", 200_000);
    let call =
        async |bytes| device.call_at(&address, wider, &vec![0; bytes], PATIENCE).await.map(|it| it.len());
    assert_eq!(call(50_000).await, Ok(100_000));
    assert_matches!(call(50_001).await, Err(CallError::NoAnswer(_)));
}
