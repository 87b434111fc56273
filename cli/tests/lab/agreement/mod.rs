//! Three agreeing hubs under cuts and SIGKILLs, and their speed.

mod checker;
mod group;
mod speed;
mod workers;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rejoin_testkit::setting;
use tokio::time::sleep;

use crate::PATIENCE;
use crate::node::random;
use group::Group;
use workers::{Shared, Worker};

/// The hubs to kill, and the links to cut. 0 is the leader.
type Fault = (&'static [usize], &'static [[usize; 2]]);

const FAULTS: [Fault; 8] = [
    (&[], &[[0, 1], [0, 2]]),
    (&[0], &[]),
    (&[], &[[0, 1]]),
    (&[0, 1, 2], &[]),
    (&[], &[[1, 0], [1, 2]]),
    (&[1], &[]),
    (&[], &[[0, 1], [0, 2], [1, 2]]),
    (&[0], &[[1, 2]]),
];

/// Causes a fault, and ends it after up to three seconds. With `must_go_on`, a majority must grant a claim before that.
async fn suffer(group: &mut Group, (killed, cut): Fault, leader: usize, must_go_on: bool) {
    let step = 1 + usize::from(random().is_multiple_of(2));
    let hub = |role: usize| (leader + role * step) % 3;
    let cuts = || cut.iter().map(|[one, other]| (hub(*one), hub(*other)));
    killed.iter().for_each(|role| group.kill(hub(*role)));
    cuts().flat_map(|(one, other)| group.link(one, other)).for_each(|link| link.cut());
    if must_go_on && 2 * killed.len() + cut.len() <= 2 {
        let claims = group.client(0..3).within(PATIENCE);
        claims.claim("alive", "the test", None).await.expect("two hubs are a majority");
    }
    sleep(Duration::from_millis(random() % 3000)).await;
    cuts().flat_map(|(one, other)| group.link(one, other)).for_each(|link| link.heal());
    killed.iter().for_each(|role| group.serve(hub(*role)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_key_has_two_holders_and_tokens_only_rise_under_cuts_and_kills() {
    let faults = setting("REJOIN_LAB_FAULTS", FAULTS.len());
    let (mut group, shared, begun) = (Group::start(true).await, Arc::new(Shared::default()), Instant::now());
    let workers = [0, 1, 2, 3].map(|number| {
        // Three stay with one hub, also while that hub is cut off.
        let claims = if number < 3 { group.client([number]) } else { group.client(0..3) };
        let (claims, name) = (claims.within(Duration::from_secs(1)), format!("worker {number}"));
        tokio::spawn(Worker { claims, name, shared: shared.clone(), answers: Vec::new() }.run())
    });
    let (mut leader, mut changes) = (group.leader(&[0, 1, 2]).await, 0);
    for number in 0..faults {
        // One fault in three strikes while the hubs still recover from the last.
        if !random().is_multiple_of(3) {
            let now = group.leader(&[0, 1, 2]).await;
            changes += usize::from(std::mem::replace(&mut leader, now) != now);
            sleep(Duration::from_millis(random() % 600)).await;
        }
        shared.name.fetch_add(1, Ordering::Relaxed);
        suffer(&mut group, FAULTS[number % FAULTS.len()], leader, number < 2 || random().is_multiple_of(8))
            .await;
        if (number + 1) % 100 == 0 {
            println!("{} faults after {} s", number + 1, begun.elapsed().as_secs());
        }
    }
    group.leader(&[0, 1, 2]).await;
    shared.is_over.store(true, Ordering::Relaxed);
    let mut answers = Vec::new();
    for worker in workers {
        answers.extend(worker.await.expect("it got only expected answers"));
    }
    let handovers = checker::check(&answers).unwrap_or_else(|violation| panic!("{violation}"));
    let (claims, mut names) = (group.client(0..3).within(PATIENCE), 0);
    for granted in answers.iter().filter(|answer| answer.key.starts_with("names/") && answer.until.is_some())
    {
        let now = claims.read(&granted.key).await.expect("all hubs run").expect("a granted name stays");
        assert_eq!((&now.holder, now.token), (&granted.holder, granted.token));
        names += 1;
    }
    let grants = answers.iter().filter(|answer| answer.until.is_some()).count();
    assert!(grants > 0, "no claim was granted, so nothing was checked");
    println!(
        "{faults} faults in {} s, at least {changes} changes of leader: {} answers, {grants} grants, {handovers} handovers, {names} names \
         kept, {} requests without a majority; no violation",
        begun.elapsed().as_secs(),
        answers.len(),
        shared.unanswered.load(Ordering::Relaxed),
    );
}
