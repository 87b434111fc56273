//! The rules of the state machine.

use std::assert_matches;

use openraft::storage::RaftStateMachine as _;
use openraft::{Entry, EntryPayload};
use rejoin::claims::wire::{Act, Id, Reply};
use rejoin_agree::claims::{CLAIM_BYTES, Claims, ROOM_BYTES, Stamp};
use rejoin_agree::store::{Machine, Store};
use rejoin_agree::types::{Batch, Types};

use crate::disk::TestDisk;
use crate::{claim, device};

const fn at(session: u64, seconds: u64) -> Stamp {
    Stamp { session, micros: seconds * 1_000_000 }
}

fn release(holder: Option<&str>, revision: Option<u64>) -> Act {
    Act::Release { key: "k".into(), holder: holder.map(Into::into), revision }
}

fn renew(holder: &str, token: u64) -> Act {
    Act::Claim { key: "k".into(), holder: holder.into(), ttl_ms: Some(10_000), token: Some(token) }
}

/// The holder of the key `k`.
fn holder(claims: &mut Claims) -> Option<String> {
    match claims.apply(None, Act::Read("k".into())) {
        Reply::Held(held) => Some(held.holder),
        _ => None,
    }
}

/// A table in which Ada has had the key `k` for no time of her ten seconds.
fn leased() -> Claims {
    let mut claims = Claims::default();
    claims.advance(Some(at(1, 100)));
    assert_eq!(claims.apply(None, claim("k", "ada", Some(10))), Reply::Granted(1));
    claims
}

#[test]
fn a_key_passes_on_only_after_its_lease_and_with_a_higher_token() {
    let mut claims = leased();
    claims.advance(Some(at(1, 105)));
    assert_eq!(claims.apply(None, renew("ada", 1)), Reply::Granted(1));
    assert_eq!(claims.apply(None, renew("ada", 2)), Reply::NotHeld);
    assert_eq!(claims.apply(None, renew("bo", 1)), Reply::NotHeld);
    claims.advance(Some(at(1, 115)));
    let refused = claims.apply(None, claim("k", "bo", None));
    assert_matches!(refused, Reply::Held(by) if by.holder == "ada" && by.token == 1);
    claims.advance(Some(at(1, 116)));
    assert_eq!(claims.apply(None, renew("ada", 1)), Reply::NotHeld, "a lease that has ended stays ended");
    assert_eq!(claims.apply(None, claim("k", "bo", None)), Reply::Granted(2));
    assert_eq!(claims.apply(None, Act::Skip(50)), Reply::Done);
    assert_eq!(claims.apply(None, Act::Skip(3)), Reply::Done);
    assert_eq!(claims.apply(None, claim("k", "bo", None)), Reply::Granted(2));
    assert_eq!(claims.apply(None, claim("other", "bo", None)), Reply::Granted(51));
}

#[test]
fn a_change_of_leader_never_shortens_a_lease() {
    let mut claims = leased();
    for stamp in [at(1, 104), at(2, 5000), at(2, 5006), at(1, 9000)] {
        claims.advance(Some(stamp));
    }
    assert_eq!(holder(&mut claims).as_deref(), Some("ada"), "ten seconds have been counted");
    claims.advance(Some(at(1, 9001)));
    assert_eq!(holder(&mut claims), None);
}

#[tokio::test]
async fn time_that_was_read_in_an_earlier_term_does_not_count() {
    let mut machine = Machine::open(Store::on_backend(TestDisk::new(Vec::new()), device()).unwrap()).unwrap();
    let entry = |index, [read_in, appended_in]: [u64; 2], stamp, holder| Entry {
        log_id: openraft::testing::log_id::<Types>(appended_in, 1, index),
        payload: EntryPayload::Normal(Batch {
            term: read_in,
            stamp,
            acts: vec![(None, claim("k", holder, Some(10)))],
        }),
    };
    // The leader of term 1 was paused for a minute before it appended its entry.
    let log = [
        entry(1, [2, 2], at(2, 0), "ada"),
        entry(2, [1, 3], at(1, 0), "bo"),
        entry(3, [1, 3], at(1, 60), "bo"),
    ];
    machine.apply(futures::stream::iter(log.map(|entry| Ok((entry, None))))).await.unwrap();
    assert_eq!(holder(&mut machine.read(Claims::clone)).as_deref(), Some("ada"));
}

#[test]
fn a_delayed_request_ends_no_later_lease() {
    let mut claims = leased();
    let Reply::Confirm(revision) = claims.apply(None, release(Some("ada"), None)) else {
        panic!("two steps")
    };
    // The second step is delayed. Ada gives up on it, and claims again.
    assert_eq!(claims.apply(None, claim("k", "ada", Some(60))), Reply::Granted(1));
    let Reply::Confirm(next) = claims.apply(None, release(Some("ada"), Some(revision))) else {
        panic!("too late")
    };
    assert_eq!(claims.apply(None, claim("k", "ada", Some(1))), Reply::Granted(1));
    claims.advance(Some(at(1, 160)));
    assert_eq!(holder(&mut claims).as_deref(), Some("ada"));
    assert_eq!(claims.apply(None, release(Some("ada"), Some(next + 1))), Reply::Done);
    assert!(holder(&mut claims).is_none() && !claims.has_leases());
}

#[test]
fn a_device_needs_permission_and_touches_only_its_own_claims() {
    let (mut claims, device) = (leased(), Some(Id(device())));
    let allow = |device, is_allowed| Act::Allow { device, is_allowed };
    for admitted in [device, None] {
        assert_eq!(claims.apply(device, Act::Read("k".into())), Reply::NotAllowed);
        claims.apply(None, allow(admitted, true));
        assert_matches!(claims.apply(device, claim("k", "ada", None)), Reply::Held(_), "another Ada");
        assert_eq!(claims.apply(device, release(Some("ada"), Some(1))), Reply::NotHeld);
        for act in [release(None, Some(1)), allow(None, true), Act::Skip(9)] {
            assert_eq!(claims.apply(device, act), Reply::NotAllowed);
        }
        claims.apply(None, allow(admitted, false));
    }
    assert_eq!(claims.apply(None, release(None, Some(1))), Reply::Done);
}

#[test]
fn a_full_table_still_renews_and_has_room_again_when_leases_end() {
    let (mut claims, long) = (leased(), "x".repeat(256));
    let take = |claims: &mut Claims, number: usize| {
        claims.apply(None, claim(&format!("{number:0256}"), &long, Some(5)))
    };
    let granted = (0..).take_while(|number| take(&mut claims, *number) != Reply::Full).count();
    assert_eq!(granted, (ROOM_BYTES - CLAIM_BYTES - "kada".len()) / (512 + CLAIM_BYTES));
    assert_eq!(take(&mut claims, 0), Reply::Granted(2));
    claims.advance(Some(at(1, 106)));
    assert_eq!(take(&mut claims, granted), Reply::Granted(granted as u64 + 2));
    assert_eq!(claims.counts().0, 2);
}
