//! The features that not every version of rejoin knows, and the notice that a device lacks one.
//!
//! Each release that adds features has the next *edition*, and knows the features of all editions up to its own. Two devices
//! negotiate the protocol `/rejoin/sync/N` of the lower edition, so they exchange no list of features.

use std::fmt;
use std::ops::{ControlFlow, RangeInclusive};

use rejoin_core::crdt::LwwMapView;
use rejoin_core::engine::{ReadError, Reader};
use rejoin_core::row::{DataError, Kind, ReadRows as _};
use rejoin_core::store::StoreError;
use rejoin_core::value::decode_element;
use rejoin_core::{DeviceKey, Dot, Value};

use crate::PeerId;
use crate::replica::Storage;

/// The edition of this version. Release 0.1.0 has edition 1.
pub(crate) const EDITION: u8 = 2;

/// The features of this version: name, kind of rows, and the edition that added it.
static KNOWN: [(Feature, &str, Option<Kind>, u8); 3] = [
    (Feature::Table, "table", Some(Kind::TABLE), 2),
    (Feature::Fenced, "fenced", Some(Kind::FENCED), 2),
    (Feature::Text, "text", Some(Kind::TEXT), 2),
];

/// The kinds that are features. Every release knows the lower ones, and the higher ones belong to apps.
const KINDS: RangeInclusive<u8> = 14..=63;

/// The path of the map in which a space declares features. The value is `false` for a feature that is used, and not required.
pub const DECLARED: &str = "rejoin/features";
/// Rows of that map that are read, and names in a refusal.
pub(crate) const MOST: usize = 32;
const NAME_BYTES: usize = 32;

/// A part of rejoin that older versions lack.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Feature {
    /// Tables of records.
    Table,
    /// Fenced values.
    Fenced,
    /// Native texts.
    Text,
    /// A feature of a later version, by its name. Rows of an unknown kind have the name `kind-N`.
    Later(String),
}

impl Feature {
    /// The features that this version knows.
    pub fn known() -> impl Iterator<Item = &'static Self> {
        KNOWN.iter().map(|(feature, ..)| feature)
    }

    /// The feature with a name from a peer. Returns `None` unless the name has 1 to 32 small letters, digits or hyphens.
    pub(crate) fn named(name: &str) -> Option<Self> {
        let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        (is_plain && (1..=NAME_BYTES).contains(&name.len())).then(|| name.into())
    }

    /// The feature that rows of a kind need. Returns `None` for the kinds of release 0.1.0, and for those of apps.
    pub fn of_kind(kind: Kind) -> Option<Self> {
        let known = KNOWN.iter().find(|(_, _, known, _)| *known == Some(kind));
        Self::has_kind(kind)
            .then(|| known.map_or_else(|| Self::Later(kind.to_string()), |(feature, ..)| feature.clone()))
    }

    pub(crate) fn has_kind(kind: Kind) -> bool {
        KINDS.contains(&kind.0)
    }

    /// Its name in commands and in the space.
    pub fn name(&self) -> &str {
        match self {
            Self::Later(name) => name,
            _ => KNOWN.iter().find(|(feature, ..)| feature == self).map_or("", |(_, name, ..)| name),
        }
    }

    /// Whether the devices of an edition know it.
    pub(crate) fn is_in(&self, edition: u8) -> bool {
        KNOWN.iter().find(|(feature, ..)| feature == self).map_or(EDITION + 1, |(.., since)| *since)
            <= edition
    }
}

impl From<&str> for Feature {
    fn from(name: &str) -> Self {
        Self::known().find(|known| known.name() == name).cloned().unwrap_or_else(|| Self::Later(name.into()))
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A device that needs an update, because it lacks a feature of a space.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outdated {
    /// The peer to update, or `None` for this device.
    pub peer: Option<PeerId>,
    /// The device key of that peer, in a closed space.
    pub device: Option<DeviceKey>,
    /// The name of that member, if it has one.
    pub name: Option<String>,
    /// What the device lacks.
    pub feature: Feature,
    /// Whether the space requires the feature, so that the device does not sync it. Otherwise the device stores and passes on
    /// the feature's data, and cannot show it.
    pub is_required: bool,
}

impl Outdated {
    /// A sentence for the user, about the space with this name.
    pub fn describe(&self, space: &str) -> String {
        let (device, which) = match (&self.peer, &self.name) {
            (None, _) => ("this device".into(), "this"),
            (Some(peer), None) => (format!("the device {peer}"), "that"),
            (Some(peer), Some(name)) => (format!("{name} ({peer})"), "that"),
        };
        let (verb, link, result) = match self.is_required {
            true => ("sync", ", which requires", "No change is lost"),
            false => ("show the part of", " that uses", "It still syncs and keeps all data"),
        };
        let feature = &self.feature;
        format!(
            "{device} cannot {verb} {space}{link} the feature `{feature}`: update rejoin on {which} device. {result}"
        )
    }
}

/// The features that a space declares, each with the live writes that require it.
pub fn declared(rows: &Reader<'_, Storage>) -> Result<Vec<(Feature, Vec<Dot>)>, ReadError> {
    let (mut found, mut read) = (Vec::new(), 0);
    rows.scan(LwwMapView::at(DECLARED).map_err(DataError::from)?.object(), &[], &mut |row, entries| {
        if let Ok(Value::Text(name)) = decode_element(row.element()) {
            // Of concurrent writes, the stricter one counts. So does a value of a later version.
            let requiring =
                entries.iter().filter(|it| !matches!(Value::decode(&it.payload), Ok(Value::Bool(false))));
            found
                .extend(Feature::named(&name).map(|feature| (feature, requiring.map(|it| it.dot).collect())));
        }
        read += 1;
        if read < MOST { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(found)
}

/// The features of which a space has rows. It costs one seek, and another for each that is found.
pub(crate) fn with_rows(rows: &Reader<'_, Storage>) -> Result<Vec<Feature>, StoreError> {
    let (mut found, mut from) = (Vec::new(), Kind(*KINDS.start()));
    while let Some(kind) = rows.first_kind(from)?
        && let Some(feature) = Feature::of_kind(kind)
    {
        found.push(feature);
        from = Kind(kind.0 + 1);
    }
    Ok(found)
}
