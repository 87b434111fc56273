//! Five hubs: one is killed, one is added and one is drained, while devices write.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use rejoin::Ticket;
use rejoin::core::SpaceId;
use rejoin_fleet::Timing;
use rejoin_testkit::{sample_or, setting};

use crate::support::{Device, Hubs, PATIENCE, put, quick, runtime, wait_for};

/// No hub has more than a third of the weight, in any phase.
const WEIGHTS: [u8; 5] = [5, 6, 5, 5, 4];
const NEW_WEIGHT: u8 = 6;
const DEVICES: usize = 3;

/// Writes to each space in turn. At the end it waits until two hubs have all its writes, and its memory is gone.
async fn write(name: String, tickets: Vec<Ticket>, stop: Arc<AtomicBool>) -> Vec<(SpaceId, String)> {
    let (device, mut spaces, mut written) = (Device::new().await, Vec::new(), Vec::new());
    for ticket in &tickets {
        spaces.push(device.node.join(ticket).await.expect("it joins"));
    }
    for (number, space) in spaces.iter().cycle().enumerate() {
        if number >= spaces.len() && stop.load(Ordering::Relaxed) {
            break;
        }
        written.push((space.id(), format!("{name}-{number}")));
        put(space, &written[number].1).await;
        tokio::time::sleep(Duration::from_millis(sample_or(400, 100))).await;
    }
    for space in &spaces {
        let held = tokio::time::timeout(PATIENCE, space.held(2)).await;
        held.unwrap_or_else(|_| panic!("two hubs do not confirm: {:#?}", space.summary()))
            .expect("a receipt");
    }
    device.close().await;
    written
}

struct Run {
    hubs: Hubs,
    rows: BTreeMap<SpaceId, BTreeSet<String>>,
    phases: usize,
}

impl Run {
    /// Runs `change` while new devices write, and waits until the fleet has settled.
    fn phase(&mut self, name: &str, change: impl FnOnce(&mut Hubs)) {
        let (devices, stop, each) = (runtime(), Arc::new(AtomicBool::new(false)), sample_or(2, 20));
        let mut spaces = self.rows.keys().cycle().skip(self.phases * DEVICES * each);
        let device = |number: usize| {
            // Hubs 0 and 1 stay. They are the only ones that tickets name, and they lack many of the spaces.
            let tickets =
                spaces.by_ref().take(each).map(|space| self.hubs[number % 2].ticket(*space)).collect();
            devices.spawn(write(format!("{}-{number}", self.phases), tickets, Arc::clone(&stop)))
        };
        let writers: Vec<_> = (0..DEVICES).map(device).collect();
        std::thread::sleep(Duration::from_secs(sample_or(1, 3)));
        let copies = |hubs: &Hubs| -> BTreeSet<(usize, SpaceId)> {
            let running = hubs.0.iter().enumerate().filter(|(_, hub)| hub.is_running());
            running
                .flat_map(|(number, hub)| hub.spaces().into_iter().map(move |space| (number, space)))
                .collect()
        };
        let (before, begun) = (copies(&self.hubs), Instant::now());
        change(&mut self.hubs);
        self.hubs.settle();
        let (time, made) = (begun.elapsed().as_secs_f64(), copies(&self.hubs).difference(&before).count());
        stop.store(true, Ordering::Relaxed);
        let written: Vec<_> =
            devices.block_on(join_all(writers)).into_iter().flat_map(|it| it.expect("a writer")).collect();
        println!("{name}: settled in {time:.1} s, {made} new copies, {} writes", written.len());
        for (space, key) in written {
            self.rows.entry(space).or_default().insert(key);
        }
        self.phases += 1;
        self.check_loads();
    }

    fn check_loads(&self) {
        let status = self.hubs.status();
        let active: Vec<_> = status.hubs.iter().filter(|hub| hub.share > 0.0).collect();
        let total: f64 = active.iter().map(|hub| f64::from(hub.hub.weight)).sum();
        for hub in active {
            let spaces = self.hubs[hub.hub.name[1..].parse().expect("a number")].spaces().len();
            let wanted = 3.0 * self.rows.len() as f64 * f64::from(hub.hub.weight) / total;
            let off = 100.0 * (spaces as f64 / wanted - 1.0);
            println!("  {}: weight {}, {spaces} spaces, {off:+.1} %", hub.hub.name, hub.hub.weight);
            // Fewer spaces scatter more. The placement function has tests of its own.
            assert!(off.abs() < 10.0 || self.rows.len() < 1_000);
        }
    }
}

#[test]
fn nothing_is_lost_while_hubs_are_killed_added_and_drained() {
    rejoin::net::machine::raise_open_files();
    let timing = sample_or(quick(), Timing { linger: quick().linger, ..Timing::default() });
    let (hubs, begun) = (Hubs::new(3, &WEIGHTS, timing), Instant::now());
    let create =
        |number: usize| (hubs[number % 5].create(&format!("s{number}")), BTreeSet::from(["first".into()]));
    let rows: BTreeMap<_, _> = (0..setting("REJOIN_SPACES", sample_or(12, 1_000))).map(create).collect();
    hubs.settle();
    println!("{} spaces created and placed in {:.1} s", rows.len(), begun.elapsed().as_secs_f64());
    let mut run = Run { hubs, rows, phases: 0 };
    run.check_loads();
    run.phase("h2 killed and removed", |hubs| {
        let lost = hubs[2].spaces().len() as u64;
        hubs.0[2].kill();
        wait_for("the missing copies to be counted", || hubs.status().missing() == lost);
        hubs[0].wait(hubs[0].fleet().remove(&hubs.entry(2))).expect("it is removed");
    });
    run.phase("h5 added", |hubs| hubs.add(NEW_WEIGHT));
    run.phase("h3 drained", |hubs| {
        drop(hubs[0].wait(hubs[0].fleet().drain(&hubs.entry(3))).expect("it drains"))
    });
    assert!(run.hubs[3].spaces().is_empty());
    run.hubs.0[3].kill();
    for (space, rows) in &run.rows {
        let holders = run.hubs.holders(space);
        assert_eq!(holders.len(), 3);
        wait_for("all rows on all holders", || holders.iter().all(|hub| run.hubs[*hub].rows(space) == *rows));
    }
    println!("all {} rows are on their three holders", run.rows.values().map(BTreeSet::len).sum::<usize>());
}
