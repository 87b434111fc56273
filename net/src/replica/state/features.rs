//! Which [features](crate::features) a space has, and which devices lack one.

use rejoin_core::engine::Reader;
use rejoin_core::row::ReadRows as _;
use rejoin_core::{Dot, VersionVector};

use crate::PeerId;
use crate::features::{Feature, Outdated, declared, with_rows};
use crate::replica::storage::Storage;

/// Peers of another edition that are remembered. Peer ids are free to create, so the number needs a bound.
const REMEMBERED: usize = 256;

/// A peer that holds the space, and has an older edition or has refused to sync.
struct Met {
    peer: PeerId,
    /// The lower of its edition and this device's.
    edition: u8,
    /// The features that it has named in a refusal. This device may not have received their rows.
    required: Vec<Feature>,
}

pub(crate) struct Features {
    /// The edition of this device.
    own: u8,
    /// This replica is a tab beside the node that stores its writes. Only that node refuses peers.
    is_tab: bool,
    /// The declared features, each with the writes that require it, and the state of the rows when they were read.
    declared: Vec<(Feature, Vec<Dot>)>,
    declared_at: Option<u64>,
    /// The features that have rows, and whether they must be looked up again.
    with_rows: Vec<Feature>,
    pub(crate) are_rows_stale: bool,
    /// Oldest first.
    met: Vec<Met>,
    /// The writes that require a feature that this device lacks, each with a peer that is known to hold it.
    replayed: Vec<(PeerId, Dot)>,
}

impl Features {
    pub(crate) fn new(own: u8, is_tab: bool) -> Self {
        let (declared, with_rows, met, replayed) = Default::default();
        Self { own, is_tab, declared, declared_at: None, with_rows, are_rows_stale: true, met, replayed }
    }

    /// Reads the features if rows have changed, and returns whether the features have. A failed read is repeated by the next call.
    pub(crate) fn read(&mut self, rows: &Reader<'_, Storage>) -> bool {
        let mut has_changed = false;
        if self.declared_at != rows.state()
            && let Ok(now) = declared(rows)
        {
            has_changed = now != self.declared;
            self.replayed.retain(|(_, write)| now.iter().any(|(_, writes)| writes.contains(write)));
            (self.declared, self.declared_at) = (now, rows.state());
        }
        if self.are_rows_stale
            && let Ok(now) = with_rows(rows)
        {
            has_changed |= now != self.with_rows;
            (self.with_rows, self.are_rows_stale) = (now, false);
        }
        has_changed
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.declared.is_empty() && self.with_rows.is_empty() && self.met.is_empty()
    }

    pub(crate) fn has_requirement(&self) -> bool {
        self.declared.iter().any(|(_, writes)| !writes.is_empty())
    }

    /// The required features that this device lacks, or a peer of this edition.
    ///
    /// A requirement does not count if the peer has it already, by `held`. That peer has sent it in a replay of its log, and the
    /// write that takes it back follows. Otherwise the peer could not hold it, or would have refused this device.
    pub(crate) fn lacking(&self, peer: PeerId, edition: u8, held: Option<&VersionVector>) -> Vec<Feature> {
        // A peer of a lower edition may not refuse by itself.
        let was_held = |write: &Dot| edition >= self.own && self.replayed.contains(&(peer, *write));
        let counts =
            |write: &Dot| !self.is_tab && !was_held(write) && held.is_none_or(|held| !held.contains(write));
        let required = self.declared.iter().filter(|(_, writes)| writes.iter().any(counts));
        required.map(|(feature, _)| feature).filter(|it| !it.is_in(edition.min(self.own))).cloned().collect()
    }

    /// Remembers which requirements a peer holds. A new stream is checked before its hello shows that, and must continue the replay.
    pub(crate) fn note_held(&mut self, rows: &Reader<'_, Storage>, peer: PeerId, held: &VersionVector) {
        let Ok(declared) = declared(rows) else { return };
        for (feature, writes) in declared {
            for write in writes {
                if !self.knows(&feature) && held.contains(&write) && !self.replayed.contains(&(peer, write)) {
                    self.replayed.push((peer, write));
                }
            }
        }
    }

    pub(crate) fn knows(&self, feature: &Feature) -> bool {
        feature.is_in(self.own)
    }

    /// Records the edition of a peer that holds the space. `required` replaces what it has named in refusals. Returns whether
    /// anything has changed.
    pub(crate) fn note(&mut self, peer: PeerId, edition: u8, required: Option<Vec<Feature>>) -> bool {
        let before = self.met.iter().position(|met| met.peer == peer).map(|at| self.met.remove(at));
        let before = before.map_or((self.own, Vec::new()), |met| (met.edition, met.required));
        let required = required.unwrap_or_else(|| before.1.clone());
        let has_changed = edition != before.0 || required != before.1;
        if edition < self.own || !required.is_empty() {
            if self.met.len() == REMEMBERED {
                self.met.remove(0);
            }
            self.met.push(Met { peer, edition, required });
        }
        has_changed
    }

    /// Each feature that this device or a peer lacks, once. Of a device that cannot sync, only the required ones are listed.
    pub(crate) fn outdated(&self) -> Vec<Outdated> {
        let mut all: Vec<(&Feature, bool)> = Vec::new();
        let named = self.met.iter().flat_map(|met| &met.required).map(|feature| (feature, true));
        let declared = self.declared.iter().map(|(feature, writes)| (feature, !writes.is_empty()));
        for (feature, is_required) in declared.chain(self.with_rows.iter().map(|it| (it, false))).chain(named)
        {
            match all.iter_mut().find(|(other, _)| *other == feature) {
                Some((_, is_other_required)) => *is_other_required |= is_required,
                None => all.push((feature, is_required)),
            }
        }
        let mut found = Vec::new();
        for (peer, edition) in
            [(None, self.own)].into_iter().chain(self.met.iter().map(|it| (Some(it.peer), it.edition)))
        {
            // The negotiation does not show whether a peer knows more than this device.
            let lacks =
                |feature: &Feature| !feature.is_in(edition) && (peer.is_none() || self.knows(feature));
            let is_required = all.iter().any(|(feature, is_required)| *is_required && lacks(feature));
            for &(feature, _) in all.iter().filter(|it| it.1 == is_required && lacks(it.0)) {
                found.push(Outdated {
                    peer,
                    device: None,
                    name: None,
                    feature: feature.clone(),
                    is_required,
                });
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use rejoin_core::ReplicaId;

    use super::*;
    use crate::features::EDITION;

    #[test]
    fn a_replay_continues_only_with_its_peer_and_not_with_a_lower_edition() {
        let (peer, write, moves) =
            (PeerId::random(), Dot::new(ReplicaId::from_u128(1), 1), Feature::from("moves"));
        let mut features = Features::new(EDITION, false);
        (features.declared, features.replayed) = (vec![(moves.clone(), vec![write])], vec![(peer, write)]);
        assert_eq!(features.lacking(peer, EDITION, None), []);
        for (peer, edition) in [(PeerId::random(), EDITION), (peer, EDITION - 1)] {
            assert_eq!(features.lacking(peer, edition, None), std::slice::from_ref(&moves));
        }
    }
}
