//! Sagas under partitions, with failed compensations or unreadable rows, and together with undo.

use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use rejoin::testing::{Network, network};
use rejoin::{Error, Runner, SagaState, Space, Trouble, Value};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::{PATIENCE, alone};

/// A booking service that is idempotent per key.
#[derive(Clone, Default)]
struct Seats(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    asked: usize,
    booked: BTreeSet<String>,
    cancelled: BTreeSet<String>,
}

impl Seats {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().expect("sound")
    }

    /// Cancels a booking. Without the booking number, the call has no effect on it.
    fn cancel(&self, key: &str, step_key: &str, number: Option<u32>) {
        let known = &mut *self.known();
        if known.cancelled.insert(key.to_owned()) && number == Some(17) {
            known.booked.remove(step_key);
        }
    }
}

/// Books a seat when `may` has a permit. Without `may`, the step fails with "no internet".
fn runner(space: &Space, seats: &Seats, may: Option<&Arc<Semaphore>>) -> Runner<String> {
    let (book, cancel, may) = (seats.clone(), seats.clone(), may.cloned());
    let runner = space.sagas::<String>("trips").runner().tries(1);
    runner.pauses(Duration::from_millis(10), Duration::from_millis(10)).step(
        "seat",
        move |trip| {
            let (seats, may) = (book.clone(), may.clone());
            async move {
                let may = may.ok_or_else(|| Trouble::for_now("no internet"))?;
                seats.known().asked += 1;
                may.acquire().await?.forget();
                seats.known().booked.insert(trip.key.clone());
                Ok(17)
            }
        },
        move |trip| {
            cancel.cancel(&trip.key, &trip.step_key, trip.output("seat"));
            async { Ok(()) }
        },
    )
}

async fn until(what: &str, is_so: impl Fn() -> bool) {
    let wait = async {
        while !is_so() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(20 * PATIENCE, wait).await.unwrap_or_else(|_| panic!("waited for {what}"));
}

fn state(space: &Space) -> SagaState {
    space.sagas::<String>("trips").state("trip").expect("read").expect("it was begun")
}

/// Regression: a step was never compensated if another device had already compensated it without seeing its result.
#[tokio::test(start_paused = true)]
async fn a_completed_step_is_compensated_after_another_device_gave_up() {
    for is_late in [false, true] {
        let net = network(2).await.expect("opens");
        let offices = net.create("office").await.expect("created");
        offices[0].sagas("trips").start("trip", "Ada".to_owned()).await.expect("begun");
        net.settle(&offices).await.expect("equal");
        net.cut(0, 1);
        let (seats, may) = (Seats::default(), Arc::new(Semaphore::new(usize::from(!is_late))));
        let ada = tokio::spawn(runner(&offices[0], &seats, Some(&may)).run(1));
        let bo = tokio::spawn(runner(&offices[1], &seats, None).run(1));
        let undone = SagaState::Undone("seat: no internet".into());
        until("Bo to give up", || state(&offices[1]) == undone).await;
        until("Ada to ask for a seat", || seats.known().asked == 1).await;
        if !is_late {
            until("Ada to have a seat", || state(&offices[0]) == SagaState::Done).await;
        }
        net.heal(0, 1);
        if is_late {
            until("Ada to hear of it", || state(&offices[0]) == undone).await;
            may.add_permits(1);
        }
        // Bo's cancellation had no booking number, so a second one is needed.
        until("the seat to be given back", || seats.known().cancelled.len() == 2).await;
        assert!(seats.known().booked.is_empty());
        until("all to know", || offices.iter().all(|office| state(office) == undone)).await;
        net.close().await.expect("closed");
        for running in [ada, bo] {
            running.await.expect("no panic").expect("with its node");
        }
    }
}

/// Bo is offline and retries a step, while Ada completes the saga. Returns Bo's record as it is stored.
async fn complete_while_bo_retries(net: &Network, offices: &[Space]) -> rejoin::Result<Value> {
    offices[0].sagas("trips").start("trip", "Ada".to_owned()).await?;
    net.settle(offices).await?;
    net.cut(0, 1);
    let (seats, hour) = (Seats::default(), Duration::from_secs(3600));
    tokio::spawn(runner(&offices[0], &seats, Some(&Arc::new(Semaphore::new(1)))).run(1));
    tokio::spawn(runner(&offices[1], &seats, None).tries(8).pauses(hour, hour).run(1));
    let jobs = offices[1].queue::<String>("trips/jobs");
    until("Bo to fail", || jobs.jobs().expect("read")[0].trouble.is_some()).await;
    until("Ada to have a seat", || state(&offices[0]) == SagaState::Done).await;
    Ok(offices[1].map::<String, Value>("trips").get("trip")?.expect("it was begun"))
}

/// Regression: only Ada's record expired. After a week, Bo's record showed again, and the saga was running for ever.
#[tokio::test(start_paused = true)]
async fn all_records_of_a_finished_saga_expire() -> rejoin::Result<()> {
    let net = network(2).await?;
    let offices = net.create("office").await?;
    let unfinished = complete_while_bo_retries(&net, &offices).await?;
    net.heal(0, 1);
    net.settle(&offices).await?;
    let records = offices[0].map::<String, Value>("trips");
    let all =
        || records.conflicts("trip").expect("read").into_iter().chain(records.get("trip").expect("read"));
    until("Bo's record to be replaced", || all().all(|record| record != unfinished)).await;
    assert!(records.expires("trip")?.is_some() && state(&offices[0]) == SagaState::Done);
    net.close().await
}

/// Regression: the saga was running for ever, and could not be closed.
#[tokio::test(start_paused = true)]
async fn a_saga_is_stuck_if_a_device_returns_after_the_outcome_has_expired() -> rejoin::Result<()> {
    let net = network(2).await?;
    let offices = net.create("office").await?;
    complete_while_bo_retries(&net, &offices).await?;
    // A week later, Ada's device removes its record.
    offices[0].map::<String, Value>("trips").remove("trip").await?;
    net.heal(0, 1);
    net.settle(&offices).await?;
    let is_stuck = |office| matches!(state(office), SagaState::Stuck(why) if why.contains("has expired"));
    until("both to ask for an operator", || offices.iter().all(is_stuck)).await;
    assert!(offices[0].sagas::<String>("trips").close("trip").await?);
    until("both to be closed", || offices.iter().all(|office| state(office) == SagaState::Closed)).await;
    net.close().await
}

/// Regression: the second step was skipped, and the saga was reported as done.
#[tokio::test(start_paused = true)]
async fn two_steps_with_one_name_are_refused() -> rejoin::Result<()> {
    let (_node, office) = alone().await?;
    let twice =
        runner(&office, &Seats::default(), None).step("seat", |_| async { Ok(()) }, |_| async { Ok(()) });
    let refused = timeout(PATIENCE, twice.run(1)).await.expect("at once");
    assert_matches!(&refused, Err(Error::StepTwice(name)) if name == "seat");
    Ok(())
}

/// Regression: one bad row stopped all runners, and an undo reverted a saga to a state that no runner resumed.
#[tokio::test(start_paused = true)]
async fn bad_rows_and_undo_do_not_affect_sagas() {
    let net = network(1).await.expect("opens");
    let office = net.create("office").await.expect("created").remove(0);
    office.map("trips").put("bad".to_owned(), 1).await.expect("written");
    office.keep_undo(100).await.expect("on");
    let title = office.register::<String>("title");
    title.put("Trips".into()).await.expect("written");
    let (trips, seats) = (office.sagas::<String>("trips"), Seats::default());
    let running = tokio::spawn(runner(&office, &seats, Some(&Arc::new(Semaphore::new(1)))).run(1));
    trips.start("trip", "Ada".into()).await.expect("begun");
    until("the saga to end", || state(&office) == SagaState::Done).await;
    office.undo().await.expect("written").expect("something");
    assert_eq!(title.get().expect("read"), None, "the user's last write is undone");
    assert_eq!(trips.states().expect("read"), [("trip".to_owned(), SagaState::Done)]);
    net.close().await.expect("closed");
    running.await.expect("no panic").expect("with its node");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_saga_is_resumed_or_closed() -> rejoin::Result<()> {
    let (_node, office) = alone().await?;
    let (trips, attempts) = (office.sagas::<String>("trips"), Arc::new(AtomicU32::new(0)));
    let counted = Arc::clone(&attempts);
    let cancel = move |_| {
        let attempt = counted.fetch_add(1, Ordering::Relaxed) + 1;
        async move { if attempt == 4 { Ok(()) } else { Err(Trouble::for_now("busy")) } }
    };
    let no_room = |_| async { Err::<(), _>(Trouble::for_good("full")) };
    let steps =
        trips.runner().step("seat", |_| async { Ok(()) }, cancel).step("room", no_room, |_| async { Ok(()) });
    tokio::spawn(steps.tries(2).pauses(Duration::from_millis(1), Duration::from_millis(1)).run(1));
    let reaches = async |id, wanted: SagaState| {
        let mut states = trips.watch(id);
        let waiting =
            async { while states.next().await.expect("the node is open").as_ref() != Some(&wanted) {} };
        timeout(PATIENCE, waiting).await.unwrap_or_else(|_| panic!("{:?}", trips.state(id)));
    };
    let stuck = SagaState::Stuck("seat: busy".into());

    trips.start("first", "Ada".into()).await?;
    reaches("first", stuck.clone()).await;
    assert_eq!((attempts.load(Ordering::Relaxed), trips.input("first")?), (2, Some("Ada".into())));
    // The compensation gets two new attempts, and needs both.
    assert!(trips.resume("first").await?);
    reaches("first", SagaState::Undone("room: full".into())).await;
    assert!(!trips.resume("first").await? && !trips.close("first").await?, "it is not stuck");

    trips.start("second", "Bo".into()).await?;
    reaches("second", stuck).await;
    assert!(trips.close("second").await? && !trips.resume("second").await?);
    assert_eq!((trips.state("second")?, attempts.load(Ordering::Relaxed)), (Some(SagaState::Closed), 6));
    Ok(())
}

/// Starts a runner whose step and compensation never return, and stops it inside one of them, like a crash.
async fn crash_within(space: &Space, step: &str) -> &'static str {
    let (began, mut calls) = tokio::sync::mpsc::channel(1);
    let hang = |what| {
        let began = began.clone();
        move |_| {
            began.try_send(what).expect("the test waits");
            std::future::pending::<Result<(), Trouble>>()
        }
    };
    let runner = space.sagas::<String>("trips").runner().tries(1).lease(Duration::from_millis(50));
    tokio::select! {
        ended = runner.step(step, hang("step"), hang("compensation")).run(1) => panic!("{ended:?}"),
        call = calls.recv() => call.expect("the sender lives"),
        () = until("a call, or a stuck saga", || matches!(state(space), SagaState::Stuck(_))) => "stuck",
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_that_crashes_its_app_is_compensated_and_a_crashing_compensation_is_stuck()
-> rejoin::Result<()> {
    for (last, why) in [("seat", "seat: begun 1 times"), ("room", "knows no step seat")] {
        let (_node, office) = alone().await?;
        office.sagas::<String>("trips").start("trip", "Ada".into()).await?;
        for (step, call) in [("seat", "step"), ("seat", "compensation"), (last, "stuck")] {
            assert_eq!(crash_within(&office, step).await, call);
        }
        assert_matches!(state(&office), SagaState::Stuck(found) if found.contains(why));
    }
    Ok(())
}

/// An old runner used up all attempts without a call. It then rolled the saga back, because "no worker reported an outcome".
#[tokio::test(start_paused = true)]
async fn a_saga_that_a_runner_cannot_read_waits_for_an_update() -> rejoin::Result<()> {
    let (_node, office) = alone().await?;
    let trips = office.sagas::<[u8; 2]>("trips");
    trips.start("trip", [1, 2]).await?;
    tokio::select! {
        ended = runner(&office, &Seats::default(), None).run(1) => panic!("{ended:?}"),
        () = until("a stuck saga", || matches!(state(&office), SagaState::Stuck(_))) => {}
    }
    let stuck = format!("{:?}", state(&office));
    assert!(stuck.contains("cannot read the input") && stuck.contains("expected a string"), "{stuck}");

    tokio::spawn(trips.runner().step("seat", |_| async { Ok(()) }, |_| async { Ok(()) }).run(1));
    trips.resume("trip").await?;
    until("the saga to complete", || state(&office) == SagaState::Done).await;
    Ok(())
}

/// Both were reported as crashes of the runner, and the permanent error was retried.
#[tokio::test(start_paused = true)]
async fn an_output_or_an_error_that_is_too_large_is_named() -> rejoin::Result<()> {
    let page = "<html>".repeat(100_000);
    for (outcome, why) in
        [(Err(Trouble::for_good(&page)), "seat: <html>"), (Ok(page), "seat: its output cannot be stored")]
    {
        let (_node, office) = alone().await?;
        let trips = office.sagas::<String>("trips");
        let book = move |_| std::future::ready(outcome.clone());
        tokio::spawn(trips.runner().tries(1).step("seat", book, |_| async { Ok(()) }).run(1));
        trips.start("trip", "Ada".into()).await?;
        until("the rollback", || matches!(state(&office), SagaState::Undone(_))).await;
        let undone = format!("{:?}", state(&office));
        assert!(undone.contains(why), "{undone}");
    }
    Ok(())
}
