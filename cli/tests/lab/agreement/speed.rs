//! Measures claims and elections. It asserts no time.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use rejoin_testkit::setting;

use super::group::Group;
use crate::PATIENCE;

fn spread(mut times: Vec<Duration>) -> String {
    times.sort();
    let [median, high, highest] = [50, 99, 100].map(|percent| times[(times.len() - 1) * percent / 100]);
    format!("p50 {median:.1?}, p99 {high:.1?}, highest {highest:.1?} of {}", times.len())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_claims_get_tokens_of_their_own_and_outlast_their_leader() {
    let count = setting("REJOIN_LAB_CLAIMS", 10);
    let mut group = Group::start(false).await;
    let (leader, mut tokens) = (group.leader(&[0, 1, 2]).await, BTreeSet::new());
    for (hub, role) in [(leader, "the leader"), (leader + 1, "a follower")] {
        let claims = group.client([hub]).within(PATIENCE);
        for (at_once, count) in [(1, count), (32, 10 * count)] {
            let claim = async |number| {
                let asked = Instant::now();
                let granted =
                    claims.claim(&format!("names/{hub}-{at_once}-{number}"), "the test", None).await;
                (granted.expect("it is free").token(), asked.elapsed())
            };
            let begun = Instant::now();
            let (new, times): (Vec<_>, Vec<_>) =
                stream::iter(0..count).map(claim).buffer_unordered(at_once).unzip().await;
            let rate = f64::from(count) / begun.elapsed().as_secs_f64();
            println!("at {role}, {at_once} at a time: {rate:.0} claims/s, {}", spread(times));
            assert!(new.into_iter().all(|token| tokens.insert(token)), "a token was granted twice");
        }
    }
    let mut pauses = Vec::new();
    for number in 0..setting("REJOIN_LAB_ELECTIONS", 1) {
        let leader = group.leader(&[0, 1, 2]).await;
        let (claims, killed) = (group.client(leader..leader + 3).within(PATIENCE), Instant::now());
        group.kill(leader);
        let token =
            claims.claim(&format!("after/{number}"), "the test", None).await.expect("two are left").token();
        pauses.push(killed.elapsed());
        assert!(
            tokens.last() < Some(&token) && tokens.insert(token),
            "the new leader goes on with higher tokens"
        );
        group.serve(leader);
    }
    println!("from the SIGKILL of the leader to the next grant: {}", spread(pauses));
}
