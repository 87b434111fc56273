//! Features that a space requires of its devices.

use rejoin_core::crdt::LwwMapView;
use rejoin_core::members::Members;
use rejoin_core::value::ValueError;
use rejoin_net::features::{DECLARED, declared};

use crate::members::renamed;
use crate::{Commit, Feature, Outdated, Result, Space};

impl Space {
    /// Stops syncing this space with devices that lack a feature, until they are updated. No change is lost.
    ///
    /// Without this, such devices store and pass on the feature's data, and cannot show it. The requirement syncs like any
    /// write. An old hub is cut off too, so update it first: [`Space::outdated`] lists the devices.
    ///
    /// # Errors
    /// Fails for a feature that this version does not know.
    pub fn require(&self, feature: Feature) -> Commit<()> {
        self.work(|batch| Ok(LwwMapView::at(DECLARED)?.put(batch.rows(), known(&feature)?, true)?))
    }

    /// Takes back [`Space::require`], so that older devices sync again. A concurrent `require` wins.
    ///
    /// # Errors
    /// Fails for a feature that this version does not know, because it cannot tell whether syncing without it is safe.
    pub fn stop_requiring(&self, feature: Feature) -> Commit<()> {
        self.work(|batch| Ok(LwwMapView::at(DECLARED)?.remove(batch.rows(), known(&feature)?)?))
    }

    /// Returns the features that the space requires, by name.
    pub fn required(&self) -> Result<Vec<Feature>> {
        let required = self.read(declared)?.into_iter().filter(|(_, writes)| !writes.is_empty());
        Ok(required.map(|(feature, _)| feature).collect())
    }

    /// Returns the features of the space that this device lacks, or a peer that it has met since the space was opened.
    pub fn outdated(&self) -> Vec<Outdated> {
        let mut outdated = self.replica().outdated();
        self.name_outdated(&mut outdated);
        outdated
    }

    /// Adds the current names of members.
    pub(crate) fn name_outdated(&self, outdated: &mut [Outdated]) {
        if outdated.iter().all(|it| it.device.is_none()) {
            return;
        }
        let members = renamed(self.replica(), Members::members);
        for it in outdated {
            let member =
                members.iter().find(|member| Some(member.device) == it.device && !member.name.is_empty());
            it.name = member.map(|member| member.name.replace(char::is_control, " "));
        }
    }
}

/// The name of a feature that this version knows.
fn known(feature: &Feature) -> Result<&str> {
    if Feature::known().any(|known| known == feature) {
        return Ok(feature.name());
    }
    let known = Feature::known().map(Feature::name).collect::<Vec<_>>().join(", ");
    let words = format!("this version of rejoin has no feature `{feature}`: it has {known}");
    Err(ValueError::Custom(words).into())
}
