//! Sagas end completely or not at all, whatever partitions, crashes and lost replies happen on the way.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rejoin::core::crdt::LwwMapView;
use rejoin::core::row::{Kind, ReadRows, expiry};
use rejoin::testing::{Network, network};
use rejoin::{Result, SagaState, Space, Trouble};
use rejoin_testkit::{sample_or, setting};
use tokio::task::JoinHandle;
use tokio::time::sleep;

const STEPS: [&str; 3] = ["seat", "room", "payment"];
const TRIPS: [&str; 4] = ["a", "b", "c", "d"];
const DEVICES: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Booking {
    Made,
    Cancelled,
    /// Refused, or cancelled before it was asked for.
    Never,
}

/// A service that remembers its answer to each key.
struct Service {
    bookings: BTreeMap<String, Booking>,
    random: StdRng,
    /// The chance that a request is lost, and that its reply is.
    loss: f64,
}

type Shared = Arc<Mutex<Service>>;

async fn call(service: Shared, key: String, cancels: bool) -> Result<(), Trouble> {
    let delay = service.lock().expect("sound").random.random_range(0..2000);
    sleep(Duration::from_millis(delay)).await;
    let Service { bookings, random, loss } = &mut *service.lock().expect("sound");
    if random.random_bool(*loss) {
        return Err(Trouble::for_now("the request is lost"));
    }
    let first = if cancels || random.random_bool(0.1) { Booking::Never } else { Booking::Made };
    let booking = bookings.entry(key).or_insert(first);
    if cancels && *booking == Booking::Made {
        *booking = Booking::Cancelled;
    }
    match booking {
        _ if random.random_bool(*loss) => Err(Trouble::for_now("the reply is lost")),
        Booking::Never if !cancels => Err(Trouble::for_good("refused")),
        _ => Ok(()),
    }
}

fn start_runner(space: &Space, service: &Shared) -> JoinHandle<Result<()>> {
    let second = Duration::from_secs(1);
    let mut runner =
        space.sagas::<()>("trips").runner().tries(3).lease(3 * second).pauses(second, 4 * second);
    for step in STEPS {
        let (books, cancels) = (service.clone(), service.clone());
        runner = runner.step(
            step,
            move |trip| call(books.clone(), format!("{}/{step}", trip.id), false),
            move |trip| call(cancels.clone(), format!("{}/{step}", trip.id), true),
        );
    }
    tokio::spawn(runner.run(2))
}

/// Starts and resumes sagas on random devices, while links break and runners crash. All runners run at the end.
async fn disturb(net: &Network, offices: &[Space], service: &Shared, mut random: StdRng) -> Result<()> {
    let mut runners: Vec<_> = offices.iter().map(|office| start_runner(office, service)).collect();
    for _ in 0..40 {
        let (device, trip) = (random.random_range(0..DEVICES), TRIPS[random.random_range(0..TRIPS.len())]);
        let trips = offices[device].sagas("trips");
        match random.random_range(0..8) {
            0 | 1 => _ = trips.start(trip, ()).await?,
            2 => _ = trips.resume(trip).await?,
            3 | 4 => net.isolate(device),
            5 => net.heal(device, (device + 1) % DEVICES),
            6 => net.heal_all(),
            _ => {
                assert!(!runners[device].is_finished());
                runners[device].abort();
                runners[device] = start_runner(&offices[device], service);
            }
        }
        sleep(Duration::from_millis(random.random_range(0..3000))).await;
    }
    Ok(())
}

/// Resumes stuck sagas until all have ended, no job is left, and every stored record expires.
async fn finish(net: &Network, offices: &[Space]) -> Result<Vec<(String, SagaState)>> {
    let (trips, records) = (offices[0].sagas::<()>("trips"), LwwMapView::at("trips")?);
    for _ in 0..20 {
        sleep(Duration::from_secs(10)).await;
        net.settle(offices).await?;
        let (states, mut all_expire) = (trips.states()?, true);
        offices[0].read(|rows| {
            rows.scan(records.object(), &[], &mut |_, entries| {
                all_expire &= entries.iter().all(|entry| expiry(Kind::LWW_MAP, &entry.payload).is_some());
                std::ops::ControlFlow::Continue(())
            })
        })?;
        if all_expire && offices[0].queue::<String>("trips/jobs").is_empty()? {
            return Ok(states);
        }
        for (trip, state) in states {
            assert!(
                !matches!(&state, SagaState::Stuck(why) if why.contains("expired")),
                "{trip} lost its job"
            );
            trips.resume(&trip).await?;
        }
    }
    panic!("{:?}\n{:?}", trips.states(), offices[0].queue::<String>("trips/jobs").jobs());
}

#[tokio::test(start_paused = true)]
async fn every_saga_ends_with_all_its_bookings_or_none() -> Result<()> {
    let (first, mut outcomes) = (setting("REJOIN_SEED", 0), [0; 2]);
    for seed in first..first + sample_or(8, 300) {
        println!("seed {seed}");
        let (net, mut random) = (network(DEVICES).await?, StdRng::seed_from_u64(seed));
        let offices = net.create("office").await?;
        let service = Service { bookings: BTreeMap::new(), random: StdRng::from_rng(&mut random), loss: 0.3 };
        let service = Arc::new(Mutex::new(service));
        disturb(&net, &offices, &service, random).await?;
        service.lock().expect("sound").loss = 0.0;
        net.heal_all();
        for (trip, state) in finish(&net, &offices).await? {
            let bookings = &service.lock().expect("sound").bookings;
            let made = STEPS.map(|step| bookings.get(&format!("{trip}/{step}")) == Some(&Booking::Made));
            assert_matches!(state, SagaState::Done | SagaState::Undone(_), "{trip}: {state:?}");
            assert_eq!(made, [state == SagaState::Done; 3], "{trip}: {state:?}");
            outcomes[usize::from(made[0])] += 1;
        }
        net.close().await?;
    }
    assert!(outcomes.iter().all(|count| *count > 0), "{outcomes:?}");
    Ok(())
}
