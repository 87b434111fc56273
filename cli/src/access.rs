//! The bearer tokens of the gateway. A single hub has a file for each. A fleet has them in its directory, for all hubs.
//!
//! A token is `NAME.SECRET`, and only its hash is stored. The gateway reads the grant for each request, so a change takes
//! effect at once.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use data_encoding::HEXLOWER;
use rejoin::core::SpaceId;
use rejoin::net::store::sync_folder;
use rejoin::{Error, Map, Node};
use rejoin_fleet::Fleet;
use serde::{Deserialize, Serialize};

/// The folder in the data directory, and the map in the directory of a fleet.
const FOLDER: &str = "access";
/// The longest name of a token.
const NAME_BYTES: usize = 64;

/// What a token may do. Each right includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Right {
    Read,
    Write,
    Admin,
}

/// The rights and limits of one token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grant {
    pub(crate) name: String,
    /// The BLAKE3 hash of the token, in hex.
    pub(crate) hash: String,
    pub(crate) may: Right,
    /// The spaces, by their names in URLs. `None` means all spaces.
    pub(crate) spaces: Option<BTreeMap<String, SpaceId>>,
    /// The start of the keys that it may claim. `None` means no claims.
    pub(crate) claims: Option<String>,
    /// Milliseconds since 1970.
    pub(crate) expires: Option<u64>,
    /// Requests in a second.
    pub(crate) rate: u32,
    /// Event streams at a time.
    pub(crate) streams: u32,
    /// Whether all hubs of a fleet know it.
    #[serde(skip)]
    pub(crate) is_shared: bool,
}

impl Grant {
    /// Gives this grant a new secret, and returns the token.
    pub(crate) fn issue(&mut self) -> io::Result<String> {
        let secret: [u8; 20] =
            rejoin::net::keys::random().map_err(|error| io::Error::other(error.to_string()))?;
        let token = format!("{}.{}", self.name, HEXLOWER.encode(&secret));
        self.hash = blake3::hash(token.as_bytes()).to_string();
        Ok(token)
    }

    /// Compares in constant time.
    pub(crate) fn belongs_to(&self, token: &str) -> bool {
        blake3::Hash::from_hex(&self.hash).is_ok_and(|hash| hash == blake3::hash(token.as_bytes()))
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.expires.is_some_and(|expires| expires <= now_millis())
    }
}

pub(crate) fn now_millis() -> u64 {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

/// Whether a text may name a token. Names come from the network and become file names, so they hold no dot or slash.
pub(crate) fn is_name(text: &str) -> bool {
    (1..=NAME_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// The grants that a node knows.
#[derive(Clone)]
pub(crate) struct Grants {
    node: Node,
}

impl Grants {
    pub(crate) fn of(node: &Node) -> Self {
        Self { node: node.clone() }
    }

    fn folder(&self) -> io::Result<PathBuf> {
        Ok(self.node.directory().ok_or_else(|| io::Error::other(Error::InMemory))?.join(FOLDER))
    }

    fn file(&self, name: &str) -> io::Result<PathBuf> {
        if is_name(name) {
            Ok(self.folder()?.join(format!("{name}.json")))
        } else {
            Err(io::ErrorKind::NotFound.into())
        }
    }

    fn shared(&self) -> Option<Map<String, Grant>> {
        Fleet::of(&self.node).map(|fleet| fleet.directory().map(FOLDER))
    }

    pub(crate) fn get(&self, name: &str) -> io::Result<Option<Grant>> {
        if let Some(bytes) = if_found(self.file(name).and_then(std::fs::read))? {
            let damaged = |error| {
                io::Error::other(format!("the file of `{name}` is damaged ({error}): remove that token"))
            };
            return serde_json::from_slice(&bytes).map(Some).map_err(damaged);
        }
        let Some(shared) = self.shared().filter(|_| is_name(name)) else { return Ok(None) };
        Ok(shared.get(name).map_err(io::Error::other)?.map(|grant| Grant { is_shared: true, ..grant }))
    }

    /// All grants, ordered by name.
    pub(crate) fn list(&self) -> io::Result<Vec<Grant>> {
        let shared =
            self.shared().map_or(Ok(Vec::new()), |shared| shared.entries()).map_err(io::Error::other)?;
        let mut grants: Vec<Grant> = shared.into_iter().map(|(_, grant)| grant).collect();
        for entry in if_found(self.folder()?.read_dir())?.into_iter().flatten() {
            if let Some(name) = entry?.file_name().to_str().and_then(|file| file.strip_suffix(".json")) {
                grants.extend(self.get(name)?);
            }
        }
        grants.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(grants)
    }

    /// Stores a grant durably. Fails with [`io::ErrorKind::AlreadyExists`] if its name is taken.
    pub(crate) async fn add(&self, grant: &Grant) -> io::Result<()> {
        if self.get(&grant.name)?.is_some() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        if let Some(shared) = self.shared() {
            return shared.put(grant.name.clone(), grant.clone()).await.map_err(io::Error::other);
        }
        let (mut builder, folder) = (std::fs::DirBuilder::new(), self.folder()?);
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        builder.recursive(true).create(&folder)?;
        let mut file = tempfile::NamedTempFile::new_in(&folder)?;
        file.write_all(&serde_json::to_vec(grant)?)?;
        file.as_file().sync_all()?;
        file.persist_noclobber(self.file(&grant.name)?)?;
        folder.ancestors().take(2).try_for_each(sync_folder)
    }

    /// Returns whether the grant was there.
    pub(crate) async fn remove(&self, name: &str) -> io::Result<bool> {
        let removed =
            self.file(name).and_then(std::fs::remove_file).and_then(|()| sync_folder(&self.folder()?));
        let had_file = if_found(removed)?.is_some();
        match self.shared() {
            Some(shared) if self.get(name)?.is_some() => {
                shared.remove(name).await.map(|()| true).map_err(io::Error::other)
            }
            _ => Ok(had_file),
        }
    }
}

fn if_found<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}
