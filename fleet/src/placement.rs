//! Chooses the holders of a space: rendezvous hashing with zones and weights.
//!
//! Each hub draws the largest of `weight` hashes of the space and its own key. With one copy the best draw wins, and the
//! loads follow the weights exactly. With more copies, the best draws would favour light hubs, because no hub can win twice.
//! So a draw is compared with the share that the hub should get: Pareto sampling (Rosén, 1997), with the adjustment of
//! Bondesson, Traat and Lundqvist (2006). Equal weights leave the order of the draws as it is.
//!
//! The copies are dealt to the zones first, and then to the hubs of each zone. Any change to this file moves data.

use std::collections::BTreeMap;

use rejoin::DeviceKey;
use rejoin::core::SpaceId;
use serde::{Deserialize, Serialize};

/// A hash of a space's id. It is enough to find the holders, and not enough to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place(pub [u8; 32]);

impl Place {
    /// Returns the place of a space.
    pub fn of(space: &SpaceId) -> Self {
        Self(blake3::derive_key("rejoin 2026 fleet place", &space.0))
    }

    /// The logarithm of the largest of `weight` numbers between 0 and 1.
    fn draw(&self, hub: &DeviceKey, weight: u8) -> f64 {
        let mut stream = blake3::Hasher::new_keyed(&self.0).update(&hub.0).finalize_xof();
        let mut bytes = [0; 4 * u8::MAX as usize];
        let bytes = &mut bytes[..4 * usize::from(weight)];
        stream.fill(bytes);
        let largest = bytes.as_chunks().0.iter().map(|number| u32::from_le_bytes(*number)).max();
        ((f64::from(largest.unwrap_or(0)) + 0.5) / 2_f64.powi(32)).ln()
    }
}

/// A zone or a hub, with the copies that it should get of each space.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Quota {
    weight: f64,
    /// The copies that it always gets.
    whole: usize,
    /// The chance of one more.
    chance: f64,
}

#[derive(Clone, Debug, PartialEq)]
struct Zone {
    hubs: Vec<(DeviceKey, u8)>,
    /// The quotas of its hubs, for each number of copies that the zone may get.
    quotas: Vec<Vec<Quota>>,
}

/// The placement function of one directory.
#[derive(Clone, Debug, PartialEq)]
pub struct Placement {
    copies: usize,
    zones: Vec<Zone>,
    quotas: Vec<Quota>,
}

impl Placement {
    /// Prepares the placement of `copies` copies on hubs, each with its zone and a weight of at least 1.
    pub fn new<'a>(hubs: impl IntoIterator<Item = (DeviceKey, &'a str, u8)>, copies: usize) -> Self {
        let mut by_zone: BTreeMap<&str, BTreeMap<DeviceKey, u8>> = BTreeMap::new();
        for (hub, zone, weight) in hubs {
            by_zone.entry(zone).or_default().insert(hub, weight.max(1));
        }
        let copies = copies.min(by_zone.values().map(BTreeMap::len).sum());
        // No zone gets a second copy while another has none.
        let bounds = |hubs: usize| if by_zone.len() >= copies { (0, 1) } else { (1, hubs) };
        let of_zone =
            |hubs: &BTreeMap<_, u8>| (hubs.values().copied().map(f64::from).sum(), bounds(hubs.len()));
        let zone = |hubs: &BTreeMap<DeviceKey, u8>| {
            let weights: Vec<_> = hubs.values().map(|weight| (f64::from(*weight), (0, 1))).collect();
            let quotas = (0..=copies.min(hubs.len())).map(|copies| quotas(&weights, copies)).collect();
            Zone { hubs: hubs.clone().into_iter().collect(), quotas }
        };
        let quotas = quotas(&by_zone.values().map(of_zone).collect::<Vec<_>>(), copies);
        Self { copies, zones: by_zone.values().map(zone).collect(), quotas }
    }

    /// Returns the holders of a space, the best draw first.
    pub fn holders(&self, place: &Place) -> Vec<DeviceKey> {
        let draws = |zone: &Zone| zone.hubs.iter().map(|(hub, weight)| place.draw(hub, *weight)).collect();
        let draws: Vec<Vec<f64>> = self.zones.iter().map(draws).collect();
        let best: Vec<f64> = draws.iter().map(|zone| zone.iter().copied().fold(f64::MIN, f64::max)).collect();
        let mut holders = Vec::new();
        for ((zone, draws), copies) in
            self.zones.iter().zip(&draws).zip(deal(&self.quotas, &best, self.copies))
        {
            let dealt = zone.hubs.iter().zip(draws).zip(deal(&zone.quotas[copies], draws, copies));
            holders
                .extend(dealt.filter(|(_, copies)| *copies > 0).map(|(((hub, _), draw), _)| (*draw, *hub)));
        }
        holders.sort_by(|a, b| b.0.total_cmp(&a.0));
        holders.into_iter().map(|(_, hub)| hub).collect()
    }

    /// Returns the part of all spaces that a hub should hold, from 0 to 1.
    pub fn share(&self, hub: &DeviceKey) -> f64 {
        let in_zone = |(zone, quota): (&Zone, &Quota)| {
            let at = zone.hubs.iter().position(|(other, _)| other == hub)?;
            let with = |copies: usize| {
                zone.quotas.get(copies).map_or(0.0, |all| all[at].whole as f64 + all[at].chance)
            };
            Some(with(quota.whole) * (1.0 - quota.chance) + with(quota.whole + 1) * quota.chance)
        };
        self.zones.iter().zip(&self.quotas).find_map(in_zone).unwrap_or(0.0)
    }
}

/// Divides `copies` in proportion to the weights, as far as each part stays within its bounds.
fn quotas(weights: &[(f64, (usize, usize))], copies: usize) -> Vec<Quota> {
    let part = |scale: f64, (weight, (least, most)): &(f64, (usize, usize))| {
        (scale * weight).clamp(*least as f64, *most as f64)
    };
    let (mut low, mut high) = (0.0, copies as f64 + 1.0);
    for _ in 0..64 {
        let scale = f64::midpoint(low, high);
        let sum: f64 = weights.iter().map(|it| part(scale, it)).sum();
        *if sum <= copies as f64 { &mut low } else { &mut high } = scale;
    }
    let quota = |it: &(f64, (usize, usize))| {
        // Rounding must not turn a whole copy into a chance.
        let part = (part(low, it) * 1e9).round() / 1e9;
        let whole = (0..=copies).rfind(|whole| *whole as f64 <= part).unwrap_or(0);
        Quota { weight: it.0, whole, chance: part.fract() }
    };
    weights.iter().map(quota).collect()
}

/// Returns how many of `copies` each quota gets with these draws.
fn deal(quotas: &[Quota], draws: &[f64], copies: usize) -> Vec<usize> {
    let mut dealt: Vec<usize> = quotas.iter().map(|quota| quota.whole).collect();
    let left = copies - dealt.iter().sum::<usize>();
    let spread = quotas.iter().map(|quota| quota.chance * (1.0 - quota.chance)).sum::<f64>().max(0.5);
    let score = |at: usize| {
        let Quota { weight, chance, .. } = quotas[at];
        // The logarithm of a number that is uniform between 0 and 1, whatever the weight is.
        let uniform = draws[at] * weight;
        if left == 1 {
            return uniform / chance;
        }
        let odds = uniform - (-uniform.exp_m1()).ln() + (chance / (1.0 - chance)).ln();
        odds - chance * (1.0 - chance) * (chance - 0.5) / (spread * spread)
    };
    let open = (0..quotas.len()).filter(|at| quotas[*at].chance > 0.0);
    let mut scores: Vec<(f64, usize)> = open.map(|at| (score(at), at)).collect();
    scores.sort_by(|a, b| b.0.total_cmp(&a.0));
    scores.into_iter().take(left).for_each(|(_, at)| dealt[at] += 1);
    dealt
}
