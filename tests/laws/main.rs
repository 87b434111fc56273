//! The laws of all views. `rejoin_core::laws` states them.
//!
//! These tests are outside of core because that package is optimised, and they take longer to optimise than to run.

mod planted;
mod tables;
mod texts;

use rejoin_core::crdt::{
    BoundedCounterView, FencedView, FlagView, GCounterView, ListView, LogView, LwwMapView, LwwRegisterView,
    MvRegisterView, OrSetView, PnCounterView, QueueView,
};
use rejoin_core::laws::{CASES, Lawful, check_laws, violation};
use rejoin_testkit::sample_or;

/// The sample is the first `CASES` histories. [`planted`] proves that they catch every planted fault.
fn check<V: Lawful>() {
    assert_eq!(check_laws::<V>().cases, CASES);
    violation::<V>(CASES..sample_or(1, 4) * CASES).unwrap_or_else(|report| panic!("{report}"));
}

#[test]
fn g_counter() {
    check::<GCounterView>();
}

#[test]
fn pn_counter() {
    check::<PnCounterView>();
}

#[test]
fn bounded_counter() {
    check::<BoundedCounterView>();
}

#[test]
fn or_set() {
    check::<OrSetView>();
}

#[test]
fn lww_map() {
    check::<LwwMapView>();
}

#[test]
fn lww_register() {
    check::<LwwRegisterView>();
}

#[test]
fn mv_register() {
    check::<MvRegisterView>();
}

#[test]
fn queue() {
    check::<QueueView>();
}

#[test]
fn fenced() {
    check::<FencedView>();
}

#[test]
fn flag() {
    check::<FlagView>();
}

#[test]
fn list() {
    check::<ListView>();
}

/// Each read loads the document, so this test checks fewer histories than the others.
#[cfg(feature = "document")]
#[test]
fn document() {
    let checked = violation::<rejoin_core::crdt::DocumentView>(0..CASES / sample_or(10, 4))
        .unwrap_or_else(|report| panic!("{report}"));
    assert!(checked.concurrent * 2 > checked.cases, "{checked:?}");
}

#[test]
fn log() {
    check::<LogView>();
}
