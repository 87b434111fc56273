//! Work queues and reactions on real nodes, connected and partitioned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rejoin::core::row::Kind;
use rejoin::testing::network;
use rejoin::{Claimed, Node, Queue, Scope, Space, Stage, Terms};

use crate::PATIENCE;

const MOMENT: Duration = Duration::from_millis(20);

/// The finished jobs as (job, device), in order.
type Done = Arc<Mutex<Vec<(u32, usize)>>>;

/// Runs a worker on a device until its node is closed.
fn work(space: &Space, device: usize, done: &Done) {
    let worker = space.queue::<u32>("jobs").worker().expect("a worker");
    let done = done.clone();
    tokio::spawn(worker.run(4, move |job: Arc<Claimed<u32>>| {
        let done = done.clone();
        async move {
            tokio::time::sleep(MOMENT).await;
            done.lock().expect("sound").push((job.value, device));
            Ok::<(), String>(())
        }
    }));
}

async fn drained(queue: &Queue<u32>) {
    let mut jobs = queue.watch();
    let empty = async { while jobs.next().await.is_some_and(|jobs| !jobs.is_empty()) {} };
    tokio::time::timeout(PATIENCE, empty).await.expect("the queue drains");
}

fn times(done: &Done) -> BTreeMap<u32, usize> {
    let mut times = BTreeMap::new();
    done.lock().expect("sound").iter().for_each(|(job, _)| *times.entry(*job).or_default() += 1);
    times
}

#[tokio::test(flavor = "multi_thread")]
async fn connected_devices_share_the_jobs_and_run_each_once() {
    let net = network(3).await.expect("a network");
    let offices = net.create("office").await.expect("created");
    let done = Done::default();
    (1..3).for_each(|device| work(&offices[device], device, &done));
    let queue = offices[0].queue("jobs");
    for job in 0..60 {
        queue.push(job).await.expect("pushed");
    }
    drained(&queue).await;
    assert!(times(&done).into_iter().eq((0..60).map(|job| (job, 1))), "{:?}", done.lock());
    let by = |device| done.lock().expect("sound").iter().filter(|(_, by)| *by == device).count();
    assert!(by(1) > 10 && by(2) > 10, "{} and {}", by(1), by(2));
    net.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn partitioned_devices_may_both_run_a_job_and_it_counts_once() {
    let net = network(2).await.expect("a network");
    let offices = net.create("office").await.expect("created");
    let job = offices[0].queue::<u32>("jobs").push(7).await.expect("pushed");
    net.settle(&offices).await.expect("equal");
    net.cut(0, 1);
    for office in &offices {
        let mut worker = office.queue::<u32>("jobs").worker().expect("a worker");
        let held = worker.next().await.expect("it works").expect("a job");
        assert_eq!((held.id, held.value, held.tries), (job, 7, 1));
        let sent = office.counter("sent");
        let end = office.batch(|batch| {
            if batch.once(&held.key())? {
                batch.add(&sent, 1);
            }
            batch.done(&held);
            Ok(())
        });
        end.await.expect("done");
        assert_eq!((sent.get().expect("read"), office.queue::<u32>("jobs").len().expect("read")), (1, 0));
    }
    net.heal(0, 1);
    net.settle(&offices).await.expect("equal");
    assert_eq!(offices.iter().map(|office| office.counter("sent").get().expect("read")).sum::<i64>(), 2);
    net.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn dropped_and_failed_jobs_are_retried_until_they_become_dead_letters() {
    let node = Node::memory().await.expect("a node");
    let office = node.create("office").await.expect("created");
    let queue = office.queue::<u32>("jobs");
    let mut worker = queue.worker().expect("a worker").lease(MOMENT).tries(3).pauses(MOMENT, 2 * MOMENT);
    let id = queue.push(1).await.expect("pushed");
    // The first attempt is dropped without a result.
    drop(worker.next().await.expect("it works").expect("the job"));
    for tries in 2..4 {
        let job = worker.next().await.expect("it works").expect("the job");
        assert_eq!((job.id, job.tries), (id, tries));
        assert!(job.failed("no route").await.expect("noted"));
    }
    let dead = queue.dead_letters().expect("read");
    assert_eq!(
        (dead.len(), dead[0].stage.clone(), dead[0].trouble.as_deref()),
        (1, Stage::Dead, Some("no route"))
    );
    assert!(queue.revive(&id).await.expect("written"));
    let job = worker.next().await.expect("it works").expect("the job");
    assert_eq!(job.tries, 1);

    // The job shows its worker. Later, the worker skips a job of the wrong type, which becomes a dead letter.
    assert_eq!(queue.get(&id).expect("read").expect("there").worker, office.author().expect("read"));
    assert!(job.done().await.expect("done") && queue.is_empty().expect("read"));
    office.queue::<String>("jobs").push("seven".into()).await.expect("pushed");
    queue.push(8).await.expect("pushed");
    assert_eq!(worker.next().await.expect("it works").expect("the next one").value, 8);
    let letters = office.queue::<String>("jobs").dead_letters().expect("read");
    assert_eq!((letters.len(), letters[0].value.as_str()), (1, "seven"));
    node.close().await.expect("closed");
    assert!(worker.next().await.is_err(), "closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn queue_operations_stay_out_of_the_undo_history() {
    let node = Node::memory().await.expect("a node");
    let office = node.create("office").await.expect("created");
    office.keep_undo(1).await.expect("kept");
    let title = office.register::<String>("title");
    title.put("Office".into()).await.expect("written");
    let queue = office.queue::<u32>("jobs");
    queue.push(1).await.expect("pushed");
    queue.take(PATIENCE).await.expect("taken").expect("the job").done().await.expect("done");
    queue.push(2).await.expect("pushed");
    office.undo().await.expect("undone");
    assert_eq!((title.get().expect("read"), queue.len().expect("read")), (None, 1));
    node.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_does_not_change_the_presence_of_the_app() {
    let net = network(2).await.expect("a network");
    let offices = net.create("office").await.expect("created");
    let mut others = offices[0].presence::<String>().watch();
    let worker = offices[1].queue::<u32>("jobs").worker().expect("a worker");
    offices[1].presence().set(&"Bo".to_owned()).expect("said");
    let mut wait_for = async |wanted: &[&str]| {
        let seen = async {
            while others
                .next()
                .await
                .expect("open")
                .iter()
                .map(|here| here.value.as_str())
                .ne(wanted.iter().copied())
            {}
        };
        tokio::time::timeout(PATIENCE, seen).await.expect("the presence arrives");
    };
    wait_for(&["Bo"]).await;
    // The user leaves, and the worker keeps running.
    offices[1].presence::<String>().clear().expect("said");
    wait_for(&[]).await;
    offices[1].presence().set(&"Bo again".to_owned()).expect("said");
    wait_for(&["Bo again"]).await;
    drop(worker);
    net.close().await.expect("closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_change_begins_happens_once_wherever_it_is_watched() {
    let net = network(2).await.expect("a network");
    let shops = net.create("shop").await.expect("created");
    let orders = shops[0].map::<String, u32>("orders");
    orders.put("o1".into(), 5).await.expect("written");
    let react = |shop: &Space| {
        let (shop, thanks, sold) = (shop.clone(), shop.queue::<String>("thanks"), shop.counter("sold"));
        tokio::spawn(async move {
            let orders = Scope::Object(Kind::LWW_MAP, "orders".into());
            let ordered = |change: &rejoin::Changed| {
                if change.before.is_none() { change.read_key().expect("text") } else { None }
            };
            let act = |change: &rejoin::Changed, batch: &mut rejoin::Batch<'_, '_>| {
                let count: u32 = change.after.as_ref().expect("it is new").read()?;
                batch.add(&sold, count.into());
                batch.enqueue(&thanks, change.read_key()?.expect("a key"), Terms::default());
                Ok(())
            };
            shop.react("thanks", orders, ordered, act).await
        })
    };
    let wait_for = async |shop: &Space, wanted: i64| {
        let mut sold = shop.counter("sold").watch();
        let seen = async { while sold.next().await.expect("open") != wanted {} };
        tokio::time::timeout(PATIENCE, seen).await.expect("it follows");
    };
    // Both devices run the reaction. The second starts later, during a partition.
    let first = react(&shops[0]);
    wait_for(&shops[0], 5).await;
    // Regression: a device that saw this second version first treated it as a new order.
    orders.put("o1".into(), 5).await.expect("written");
    net.settle(&shops).await.expect("equal");
    net.cut(0, 1);
    let second = react(&shops[1]);
    orders.put("o2".into(), 7).await.expect("written");
    shops[1].map::<String, u32>("orders").put("o3".into(), 11).await.expect("written");
    wait_for(&shops[0], 12).await;
    wait_for(&shops[1], 16).await;
    net.heal(0, 1);
    for shop in &shops {
        wait_for(shop, 23).await;
    }
    net.settle(&shops).await.expect("equal");
    let jobs = shops[0].queue::<String>("thanks").jobs().expect("read");
    let mut jobs: Vec<String> = jobs.into_iter().map(|job| job.value).collect();
    jobs.sort();
    assert_eq!(jobs, ["o1", "o2", "o3"]);
    assert_eq!(shops[1].counter("sold").get().expect("read"), 23);
    net.close().await.expect("closed");
    for reaction in [first, second] {
        reaction.await.expect("it ends").expect("with its node");
    }
}

/// Regression: `held` used the default of 20 attempts, whatever the worker allowed.
#[tokio::test]
async fn a_held_job_follows_the_retry_policy_of_its_worker() -> rejoin::Result<()> {
    let (_node, office) = crate::alone().await?;
    let queue = office.queue::<u32>("jobs");
    let id = queue.push(1).await?;
    let mut worker = queue.worker()?.tries(1);
    drop(worker.next().await?);
    assert!(queue.held(&id)?.expect("claimed here").failed("no paper").await?);
    assert_eq!(queue.get(&id)?.map(|job| job.stage), Some(Stage::Dead));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_kills_each_worker_becomes_a_dead_letter() -> rejoin::Result<()> {
    let (_node, office) = crate::alone().await?;
    let queue = office.queue::<u32>("jobs");
    let mut worker = queue.worker()?.lease(MOMENT).tries(2);
    queue.push(1).await?;
    for tries in 1..=2 {
        assert_eq!(worker.next().await?.expect("the job").tries, tries);
    }
    let is_buried =
        crate::until("the job is buried", || queue.dead_letters().is_ok_and(|dead| dead.len() == 1));
    tokio::select! {
        () = is_buried => {}
        job = worker.next() => panic!("a third attempt: {:?}", job?.map(|job| job.tries)),
    }
    assert!(queue.dead_letters()?[0].trouble.as_ref().is_some_and(|why| why.contains("begun 2 times")));
    Ok(())
}

/// Regression: these jobs all had one key, so only the first took effect.
#[tokio::test(flavor = "multi_thread")]
async fn jobs_under_one_key_differ_between_queues_and_spaces_and_not_between_devices() -> rejoin::Result<()> {
    let net = network(2).await?;
    let shops = [net.create("north").await?, net.create("south").await?];
    net.cut(0, 1);
    let mut keys = [BTreeSet::new(), BTreeSet::new()];
    for (device, shop) in shops.iter().flat_map(|shops| shops.iter().enumerate()) {
        let queues = ["mails", "invoices"].map(|path| shop.queue::<u32>(path));
        let order = shop.batch(|batch| {
            assert!(batch.once("order-17")?);
            queues.iter().for_each(|queue| batch.enqueue(queue, 17, Terms::default()));
            Ok(())
        });
        order.await?;
        for queue in queues {
            keys[device].insert(queue.take(PATIENCE).await?.expect("a job").key());
        }
    }
    assert_eq!((keys[0].len(), &keys[0]), (4, &keys[1]));
    let other = shops[0][0].queue::<u32>("other");
    let id = other.push(1).await?;
    assert_eq!(other.take(PATIENCE).await?.expect("a job").key(), format!("job/{id}"), "as in 0.1.0");
    net.close().await
}
