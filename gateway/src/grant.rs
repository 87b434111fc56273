//! What one bearer token may do.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use rejoin::Space;
use rejoin::core::SpaceId;
use serde::{Deserialize, Serialize};

/// The longest name of a token.
const NAME_BYTES: usize = 64;
/// The highest rate, and the most streams.
const MOST: u32 = 1_000_000;

/// What a token may do. Each right includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Read its spaces and claims.
    Read,
    /// Change them.
    Write,
    /// Create and join spaces. It needs [`Grant::all_spaces`].
    Admin,
}

/// The rights and limits of one token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// A name that passes [`is_name`]. The token starts with it.
    pub name: String,
    /// The BLAKE3 hash of the token, in hex.
    pub(crate) hash: String,
    /// Its right.
    pub may: Right,
    /// The spaces, by their names in URLs. `None` means all spaces.
    pub spaces: Option<BTreeMap<String, SpaceId>>,
    /// The start of the keys that it may claim. `None` means no claims.
    pub claims: Option<String>,
    /// When it ends, in milliseconds since 1970.
    pub expires: Option<u64>,
    /// Requests in a second, from 1 to 1,000,000.
    pub rate: u32,
    /// Event streams at a time, at most 1,000,000.
    pub streams: u32,
    /// Whether all hubs of a fleet know it.
    #[serde(skip)]
    pub(crate) is_shared: bool,
}

impl Grant {
    /// A grant for no space and no claim. It never expires, and allows 100 requests a second and 100 streams.
    pub fn new(name: &str, may: Right) -> Self {
        Self {
            name: name.into(),
            hash: String::new(),
            may,
            spaces: Some(BTreeMap::new()),
            claims: None,
            expires: None,
            rate: 100,
            streams: 100,
            is_shared: false,
        }
    }

    /// Adds a space. In URLs it keeps the name that it has now.
    #[must_use]
    pub fn space(mut self, space: &Space) -> Self {
        if let Some(spaces) = &mut self.spaces {
            spaces.insert(space.name().to_owned(), space.id());
        }
        self
    }

    /// Adds every space, also later ones.
    #[must_use]
    pub fn all_spaces(self) -> Self {
        Self { spaces: None, ..self }
    }

    /// Ends the token this long from now.
    #[must_use]
    pub fn expires_in(self, time: Duration) -> Self {
        Self { expires: Some(now_millis().saturating_add(millis(time))), ..self }
    }

    /// Why no token can have this grant.
    pub(crate) fn flaw(&self) -> Option<&'static str> {
        if !is_name(&self.name) {
            Some("a token's name has 1 to 64 letters, digits, dashes and underscores")
        } else if self.may == Right::Admin && self.spaces.is_some() {
            Some("an admin creates spaces, so it needs all spaces")
        } else if !(1..=MOST).contains(&self.rate) || self.streams > MOST {
            Some("a token has 1 to 1,000,000 requests a second, and at most as many streams")
        } else {
            None
        }
    }

    /// Compares in constant time.
    pub(crate) fn belongs_to(&self, token: &str) -> bool {
        blake3::Hash::from_hex(&self.hash).is_ok_and(|hash| hash == blake3::hash(token.as_bytes()))
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.expires.is_some_and(|expires| expires <= now_millis())
    }
}

fn now_millis() -> u64 {
    millis(UNIX_EPOCH.elapsed().unwrap_or_default())
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Whether a text may name a token: 1 to 64 letters, digits, dashes and underscores.
pub fn is_name(text: &str) -> bool {
    // Names come from the network and become file names, so they hold no dot or slash.
    (1..=NAME_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}
