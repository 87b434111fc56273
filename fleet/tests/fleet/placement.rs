//! The placement function alone.

use std::collections::BTreeSet;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rejoin::DeviceKey;
use rejoin::core::SpaceId;
use rejoin_fleet::{Place, Placement};
use rejoin_testkit::sample_or;

const ZONES: [&str; 12] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];

/// Hubs as (zone, weight). The first byte of a hub's key is its position.
fn fleet(hubs: &[(usize, u8)], copies: usize) -> Placement {
    let hub = |(number, (zone, weight)): (u8, &(usize, u8))| (DeviceKey([number; 32]), ZONES[*zone], *weight);
    Placement::new((0..).zip(hubs).map(hub), copies)
}

fn holders(fleet: &Placement, space: u32) -> Vec<usize> {
    let place = Place::of(&SpaceId(*blake3::hash(&space.to_le_bytes()).as_bytes()));
    fleet.holders(&place).iter().map(|hub| hub.0[0].into()).collect()
}

/// The part of all spaces that each hub holds.
fn loads(hubs: &[(usize, u8)], spaces: u32) -> Vec<f64> {
    let (fleet, mut loads) = (fleet(hubs, 3), vec![0.0; hubs.len()]);
    (0..spaces)
        .flat_map(|space| holders(&fleet, space))
        .for_each(|hub| loads[hub] += 1.0 / f64::from(spaces));
    loads
}

/// The largest relative difference between a hub's load and its weight.
fn imbalance(hubs: &[(usize, u8)], spaces: u32) -> f64 {
    let total: f64 = hubs.iter().map(|(_, weight)| f64::from(*weight)).sum();
    let off =
        |(load, (_, weight)): (f64, &(usize, u8))| (load * total / 3.0 / f64::from(*weight) - 1.0).abs();
    loads(hubs, spaces).into_iter().zip(hubs).map(off).fold(0.0, f64::max)
}

#[test]
fn holders_are_distinct_and_in_as_many_zones_as_possible() {
    let mut random = SmallRng::seed_from_u64(1);
    for _ in 0..sample_or(300, 20_000) {
        let (zones, copies) = (random.random_range(1..6), random.random_range(1..=7));
        let hubs: Vec<_> = (0..random.random_range(0..10))
            .map(|_| (random.random_range(0..zones), random.random_range(1..=16)))
            .collect();
        let (fleet, zones) = (fleet(&hubs, copies), hubs.iter().map(|hub| hub.0).collect::<BTreeSet<_>>());
        for holders in (0..5).map(|space| holders(&fleet, space)) {
            assert_eq!(holders.len(), copies.min(hubs.len()), "{hubs:?}");
            assert_eq!(holders.iter().collect::<BTreeSet<_>>().len(), holders.len(), "{hubs:?}");
            let used: BTreeSet<_> = holders.iter().map(|hub| hubs[*hub].0).collect();
            assert_eq!(used.len(), copies.min(zones.len()), "{hubs:?}");
        }
    }
}

#[test]
fn loads_follow_the_weights() {
    let fleets: [&[(usize, u8)]; 5] = [
        &[(0, 1), (1, 1), (2, 1), (3, 2), (4, 2)],
        &[(0, 1), (0, 2), (0, 3), (0, 4), (0, 4)],
        &[(0, 4), (1, 2), (1, 2), (2, 1), (2, 3)],
        &[(0, 2), (0, 2), (1, 2), (1, 2), (1, 2)],
        &[(0, 2), (0, 2), (1, 2), (1, 4), (2, 2), (2, 3), (3, 4), (3, 4), (4, 2), (4, 3)],
    ];
    for hubs in fleets {
        let imbalance = imbalance(hubs, sample_or(3_000, 200_000));
        println!("{hubs:?}: {:.1} %", 100.0 * imbalance);
        assert!(imbalance < sample_or(0.1, 0.05), "{hubs:?}: {imbalance}");
    }
}

#[test]
fn a_hub_with_more_than_a_third_of_the_weight_holds_every_space() {
    let hubs = [(0, 16), (1, 1), (2, 1), (3, 1), (4, 1)];
    let shares: Vec<f64> = (0..5).map(|hub| fleet(&hubs, 3).share(&DeviceKey([hub; 32]))).collect();
    assert_eq!(shares, [1.0, 0.5, 0.5, 0.5, 0.5]);
    let loads = loads(&hubs, 2_000);
    assert!(loads.iter().zip(shares).all(|(load, share)| (load - share).abs() < 0.04), "{loads:?}");
}

#[test]
fn a_new_hub_takes_its_share_and_little_else_moves() {
    let spaces = sample_or(1_500, 60_000);
    let equal: Vec<_> = (0..11).map(|zone| (zone, 1)).collect();
    let mixed: Vec<_> = (0..11).map(|hub| (hub % 5, [1, 2, 4][hub % 3])).collect();
    let small = [(0, 4), (1, 4), (2, 5), (3, 6), (4, 6)];
    for (hubs, most) in [(&equal[..], 0.0), (&mixed[..], 0.05), (&small[..], 0.05)] {
        let new = hubs.len() - 1;
        let (before, after) = (fleet(&hubs[..new], 3), fleet(hubs, 3));
        let between_old = |space| {
            let before = holders(&before, space);
            holders(&after, space).iter().filter(|hub| **hub != new && !before.contains(hub)).count()
        };
        let moved = (0..spaces).map(between_old).sum::<usize>() as f64 / f64::from(3 * spaces);
        println!("{hubs:?}: {:.1} % of the copies move between the old hubs", 100.0 * moved);
        assert!(moved <= most, "{hubs:?}: {moved}");
    }
}

/// Hubs and devices of all releases must agree. Another function would also move most spaces.
#[test]
fn the_function_never_changes() {
    let fleet = fleet(&[(0, 1), (0, 2), (1, 3), (2, 4), (3, 2), (3, 3)], 3);
    let all: Vec<u8> = (0..200).flat_map(|space| holders(&fleet, space)).map(|hub| b"012345"[hub]).collect();
    assert_eq!(&blake3::hash(&all).to_hex()[..16], "6cd0a2297de00d70");
}
