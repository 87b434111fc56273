//! The bearer tokens of the gateway. A single hub has a file for each. A fleet has them in its directory, for all hubs.
//!
//! A token is `NAME.SECRET`, and only its hash is stored. The gateway reads the grant for each request, so a change takes
//! effect at once.

use std::io::{self, Write};
use std::path::PathBuf;

use data_encoding::HEXLOWER;
use rejoin::net::store::sync_folder;
use rejoin::{Error, Map, Node};
use rejoin_fleet::Fleet;

use crate::grant::{Grant, is_name};

/// The folder in the data directory, and the map in the directory of a fleet.
const FOLDER: &str = "access";

/// A token was not created, listed or revoked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The grant breaks a rule of [`Grant`].
    #[error("{0}")]
    Invalid(&'static str),
    /// A token has this name.
    #[error("there is a token `{0}` already: choose another name, or revoke that token first")]
    NameTaken(String),
    /// The disk or the fleet's directory has failed, or the node has no data directory.
    #[error("cannot read or store the tokens: {0}")]
    Io(#[from] io::Error),
}

/// The bearer tokens of a node. They are those of `rejoin access`, and a running gateway follows each change at once.
#[derive(Clone)]
pub struct Tokens {
    node: Node,
}

impl Tokens {
    /// The tokens of this node. On a hub of a fleet, they apply to all hubs.
    pub fn of(node: &Node) -> Self {
        Self { node: node.clone() }
    }

    /// Creates a token, and returns its text. Only a hash is stored, so no later call can return it.
    pub async fn create(&self, grant: &Grant) -> Result<String, TokenError> {
        if let Some(flaw) = grant.flaw() {
            return Err(TokenError::Invalid(flaw));
        }
        let secret: [u8; 20] =
            rejoin::net::keys::random().map_err(|error| io::Error::other(error.to_string()))?;
        let token = format!("{}.{}", grant.name, HEXLOWER.encode(&secret));
        let hash = blake3::hash(token.as_bytes()).to_string();
        match self.add(&Grant { hash, ..grant.clone() }).await {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                Err(TokenError::NameTaken(grant.name.clone()))
            }
            added => Ok(added.map(|()| token)?),
        }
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
    pub fn list(&self) -> Result<Vec<Grant>, TokenError> {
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
    async fn add(&self, grant: &Grant) -> io::Result<()> {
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

    /// Removes a token, which also ends its event streams. Returns whether there was one with this name.
    pub async fn revoke(&self, name: &str) -> Result<bool, TokenError> {
        let removed =
            self.file(name).and_then(std::fs::remove_file).and_then(|()| sync_folder(&self.folder()?));
        let had_file = if_found(removed)?.is_some();
        match self.shared() {
            Some(shared) if self.get(name)?.is_some() => {
                Ok(shared.remove(name).await.map(|()| true).map_err(io::Error::other)?)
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
