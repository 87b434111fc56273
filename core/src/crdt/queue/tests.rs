//! Tests of queues with concurrent workers.

use alloc::format;
use alloc::string::ToString;
use core::assert_matches;

use super::*;

const A: ReplicaId = ReplicaId::from_u128(1);
const B: ReplicaId = ReplicaId::from_u128(2);
const LEASE: Duration = Duration::from_secs(30);
const NOW: Terms = Terms { priority: 0, delay: Duration::ZERO, time_to_live: None };

fn texts(queue: &Queue) -> Vec<Value> {
    queue.jobs().into_iter().map(|job| job.value).collect()
}

/// Merges both ways and asserts equality. Returns the number of remaining rows.
fn meet(a: &mut Queue, b: &mut Queue) -> usize {
    a.merge(b);
    b.merge(a);
    assert_eq!(a, b);
    let mut rows = 0;
    let count = &mut |_: &RowKey, _: &[Entry]| {
        rows += 1;
        ControlFlow::Continue(())
    };
    a.rows().scan(a.view().object(), &[], count).unwrap();
    rows
}

#[test]
fn jobs_and_ids_sort_by_priority_then_age() {
    let mut queue = Queue::new(A);
    for (text, priority) in [("one", 0), ("late", -128), ("two", 0), ("soon", 1), ("now", 127), ("later", -1)]
    {
        let id = queue.push(text, &Terms { priority, ..NOW }).unwrap();
        assert_eq!((id.priority(), id.to_string().parse()), (priority, Ok(id)));
    }
    assert_eq!(texts(&queue), ["now", "soon", "one", "two", "later", "late"].map(Value::from));
    assert!(queue.jobs().is_sorted_by_key(|job| job.id));
    assert_eq!("12".parse::<JobId>(), Err(CodecError::Malformed));
}

#[test]
fn completion_beats_a_concurrent_claim_and_leaves_no_rows() {
    let mut a = Queue::new(A);
    let id = a.push("mail", &NOW).unwrap();
    let mut b = a.fork(B);
    let (own, other) = (a.claim(&id, LEASE).unwrap().unwrap(), b.claim(&id, LEASE).unwrap().unwrap());
    assert_ne!(own.name, other.name);
    assert_eq!(a.ack(&id), Ok(true));
    // The claim of b is left over until b also acks. That ack returns `false`.
    assert_eq!((meet(&mut a, &mut b), texts(&b).len()), (1, 0));
    assert_eq!(b.claim(&id, LEASE), Ok(None));
    assert_eq!(b.ack(&id), Ok(false));
    assert_eq!(meet(&mut a, &mut b), 0);
}

#[test]
fn leftover_claims_are_swept() {
    let mut a = Queue::new(A);
    let ids: Vec<JobId> = (0..5).map(|n| a.push(n, &NOW).unwrap()).collect();
    let mut b = a.fork(B);
    for id in &ids[1..4] {
        a.ack(id).unwrap();
    }
    for id in &ids {
        b.claim(id, LEASE).unwrap();
    }
    assert_eq!(meet(&mut a, &mut b), 2 * 2 + 3);
    assert_eq!(texts(&a), [Value::Int(0), Value::Int(4)]);
    assert_eq!(a.write(|view, rows| view.sweep(rows, 2)), Ok(2));
    assert_eq!(a.write(|view, rows| view.sweep(rows, 2)), Ok(1));
    assert_eq!(a.write(|view, rows| view.sweep(rows, 2)), Ok(0));
    assert_eq!(meet(&mut a, &mut b), 4);
}

#[test]
fn the_newer_of_two_claims_wins() {
    let mut a = Queue::new(A);
    let id = a.push("mail", &NOW).unwrap();
    let mut b = a.fork(B);
    let first = a.claim(&id, LEASE).unwrap().unwrap();
    b.push("later by the clock", &NOW).unwrap();
    let second = b.claim(&id, LEASE).unwrap().unwrap();
    meet(&mut a, &mut b);
    let job = a.jobs().remove(0);
    assert_eq!((job.claim(), job.tries), (Some(&second), 1));
    assert_eq!(job.since.map(|(_, by)| by), Some(B));
    assert_eq!(a.write(|view, rows| view.renew(rows, &id, &first)), Ok(false));
    assert_eq!(a.write(|view, rows| view.nack(rows, &id, Some(&first), LEASE, "no")), Ok(false));
    assert_eq!(b.write(|view, rows| view.renew(rows, &id, &second)), Ok(true));
    assert_eq!(b.write(|view, rows| view.nack(rows, &id, Some(&second), LEASE, "no")), Ok(true));
    let job = b.jobs().remove(0);
    assert_matches!(job.stage, Stage::Open(until) if until >= 30_000, "{job:?}");
    assert_eq!(job.trouble.as_deref(), Some("no"));
}

#[test]
fn a_dead_letter_stays_and_a_concurrent_claim_beats_it() {
    let mut a = Queue::new(A);
    let id = a.push("mail", &NOW).unwrap();
    let mut b = a.fork(B);
    a.claim(&id, LEASE).unwrap();
    let long = "ä".repeat(9999);
    assert_eq!(a.write(|view, rows| view.bury(rows, &id, None, &long)), Ok(true));
    let job = a.jobs().remove(0);
    assert_eq!((job.stage, job.tries, job.trouble), (Stage::Dead, 1, Some("ä".repeat(TROUBLE))));
    b.claim(&id, LEASE).unwrap();
    meet(&mut a, &mut b);
    assert!(a.jobs()[0].claim().is_some());
    assert_eq!(a.write(|view, rows| view.revive(rows, &id)), Ok(true));
    let job = a.jobs().remove(0);
    assert_eq!((job.stage, job.tries, job.trouble), (Stage::Open(0), 0, None));
    a.ack(&id).unwrap();
    assert_eq!(a.write(|view, rows| view.revive(rows, &id)), Ok(false));
    assert_eq!(a.write(|view, rows| view.bury(rows, &id, None, "")), Ok(false));
}

#[test]
fn pushes_under_one_key_are_one_job() {
    let push = |queue: &mut Queue, delay| {
        let terms = Terms { delay, ..NOW };
        queue.write(|view, rows| view.push_once(rows, &OnceKey::new("order-17"), "mail", &terms)).unwrap()
    };
    let (mut a, mut b) = (Queue::new(A), Queue::new(B));
    let id = push(&mut a, LEASE);
    assert_eq!(id, push(&mut b, Duration::ZERO));
    meet(&mut a, &mut b);
    assert_eq!((texts(&a).len(), push(&mut a, Duration::ZERO)), (1, id));
    assert_matches!(a.jobs()[0].stage, Stage::Open(30_000..), "the delay of the first push applies");
}

#[test]
fn a_job_and_its_state_expire_together() {
    let mut queue = Queue::new(A);
    let terms = Terms { time_to_live: Some(LEASE), delay: LEASE, ..NOW };
    queue.push("code", &terms).unwrap();
    let mut expiries = Vec::new();
    let note = &mut |key: &RowKey, entries: &[Entry]| {
        expiries.push(expiry(key.kind(), &entries[0].payload));
        ControlFlow::Continue(())
    };
    queue.rows().scan(queue.view().object(), &[], note).unwrap();
    assert!(expiries.len() == 2 && expiries[0].is_some() && expiries[0] == expiries[1], "{expiries:?}");
    assert_eq!(queue.jobs()[0].expires, expiries[0]);
}

#[test]
fn an_undecodable_job_is_hidden_and_keeps_its_state() {
    let mut queue = Queue::new(A);
    let ids = [queue.push(1, &NOW).unwrap(), queue.push(2, &NOW).unwrap()];
    for id in &ids {
        queue.claim(id, LEASE).unwrap();
    }
    let odd = Payload::new(&[255; 9][..]).unwrap();
    queue
        .write(|view, rows| {
            rows.put(view.job_row(&ids[0])?, odd.clone())?;
            rows.put(view.state_row(&ids[1])?, odd.clone())?;
            rows.put(view.object().row(&[7; 40])?, odd)
        })
        .unwrap();
    let jobs = queue.jobs();
    assert_eq!((jobs.len(), &jobs[0].stage, jobs[0].tries), (1, &Stage::Open(0), 0));
    assert_eq!(queue.write(|view, rows| view.sweep(rows, 9)), Ok(0), "a future version may read these rows");
}

#[test]
fn jobs_are_assigned_evenly_and_few_move() {
    let workers: Vec<DeviceKey> = (1..=4).map(|n| DeviceKey([n; 32])).collect();
    let mut queue = Queue::new(A);
    let ids: Vec<JobId> = (0..400).map(|n| queue.push(n, &NOW).unwrap()).collect();
    let mut counts = alloc::collections::BTreeMap::new();
    for id in &ids {
        let all = worker_for(id, &workers).unwrap();
        assert_eq!(worker_for(id, workers.iter().rev()), Some(all), "in any order");
        let fewer = worker_for(id, &workers[..3]).unwrap();
        assert!(all == fewer || *all == workers[3], "only the jobs of the missing worker move");
        *counts.entry(all.0[0]).or_insert(0) += 1;
    }
    assert!(
        counts.len() == 4 && counts.values().all(|count| (60..140).contains(count)),
        "{}",
        format!("{counts:?}")
    );
    assert_eq!(worker_for(&ids[0], []), None);
}

#[test]
fn a_leftover_claim_does_not_hold_a_new_job_with_the_same_key() {
    let push = |queue: &mut Queue| {
        queue.write(|view, rows| view.push_once(rows, &OnceKey::new("order-17"), "mail", &NOW)).unwrap()
    };
    let mut a = Queue::new(A);
    let id = push(&mut a);
    let mut b = a.fork(B);
    b.claim(&id, LEASE).unwrap();
    a.ack(&id).unwrap();
    assert_eq!((meet(&mut a, &mut b), a.view().is_empty(a.rows())), (1, Ok(true)));
    assert_eq!((push(&mut a), a.view().is_empty(a.rows()), a.jobs()[0].tries), (id, Ok(false), 0));
}
