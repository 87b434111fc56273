//! A data directory.
//!
//! | in the directory | what it is |
//! |---|---|
//! | `lock` | locked while a process uses the directory |
//! | `device.key` | the secret of this device |
//! | `device.check` | its checksum: the public key |
//! | `webrtc.pem` | the WebRTC certificate and its key, in builds with WebRTC |
//! | `spaces/ID.redb` | the data and the local name of one space |
//! | `spaces/ID.redb.wal` | its newest writes, while it is open and after a crash |
//! | `spaces/ID.redb.side` | its newest writes, while a large sync is being saved |
//! | `labels/ID` | a copy of its name and its peers, in case that file is destroyed |
//! | `spaces.index` | a cache of names and roots, if spaces sleep |
//! | `quarantine/ID-N.redb` | damaged files of spaces, unchanged |
//! | `dropped/ID-TIME.redb` | copies that a hub has handed to other hubs of its fleet |
//! | `rejoin.sock` | the command socket of a running node |

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use rejoin_core::SpaceId;
use rejoin_core::id::parse_hex;
use rejoin_core::identity::Identity as _;
use rejoin_core::store::Commit;
use rejoin_net::keys::{Keys, Passphrase};
use rejoin_net::network::Network;
use rejoin_net::replica::{Committer, Storage};
use rejoin_net::store::{
    FreshStore, OpenOptions, RedbStore, Remains, Writer, checksum_file, lineage, side_file, sync_folder,
    wal_file,
};

use super::label::{self, Label};
use super::lock::NodeLock;
use super::{Facts, Opened, fact, private};
use crate::{Error, Result};

const KEY: &str = "device.key";
const CHECK: &str = "device.check";
#[cfg(any(unix, feature = "webrtc"))]
const WEBRTC: &str = "webrtc.pem";
const SPACES: &str = "spaces";
const INDEX: &str = "spaces.index";
const LABELS: &str = "labels";
const QUARANTINE: &str = "quarantine";
const DROPPED: &str = "dropped";
const EXTENSION: &str = "redb";

/// A data directory that this process has locked.
pub(crate) struct Directory {
    path: PathBuf,
    lock: Mutex<Option<NodeLock>>,
    /// The hash of the key file as this process last read or wrote it.
    key_file: Mutex<Option<blake3::Hash>>,
}

impl Directory {
    /// Creates the directory if needed, and locks it.
    pub(crate) async fn open(path: &Path) -> Result<Self> {
        let spaces = path.join(SPACES);
        private::create_folder(&spaces).map_err(|error| Error::Io { path: spaces, error })?;
        let lock = NodeLock::take(path).await?;
        #[cfg(unix)]
        private::tighten(
            path,
            &["lock", "rejoin.sock", KEY, CHECK, WEBRTC, SPACES, INDEX, LABELS, QUARANTINE, DROPPED],
        );
        Ok(Self { path: path.to_owned(), lock: Mutex::new(Some(lock)), key_file: Mutex::default() })
    }

    /// Reads the device key. A new or different key is accepted only while there is no space, or with `accepts`.
    pub(crate) fn keys(&self, passphrase: Option<&Passphrase>, accepts: bool) -> Result<Keys> {
        let (path, check) = (self.path.join(KEY), self.path.join(CHECK));
        let accepts = || Ok::<_, Error>(accepts || self.spaces()?.is_empty());
        if path.try_exists().is_ok_and(|exists| !exists) && !accepts()? {
            return Err(Error::KeyLost { path, is_missing: true });
        }
        let keys = Keys::open(&path, passphrase)?;
        let public = keys.device().device();
        match fs::read_to_string(&check).ok().and_then(|text| parse_hex(text.trim())) {
            Some(stored) if stored == public.0 => {}
            Some(_) if !accepts()? => return Err(Error::KeyLost { path, is_missing: false }),
            // Release 0.1.0 wrote no checksum. After a full disk or a power cut, the next opening writes it.
            _ => drop(private::write(&check, &format!("{public}\n"))),
        }
        self.note_key_file();
        Ok(keys)
    }

    fn hash_key_file(&self) -> Option<blake3::Hash> {
        fs::read(self.path.join(KEY)).ok().map(|bytes| blake3::hash(&bytes))
    }

    fn note_key_file(&self) {
        *self.key_file.lock().unwrap_or_else(PoisonError::into_inner) = self.hash_key_file();
    }

    pub(crate) fn is_key_intact(&self) -> bool {
        *self.key_file.lock().unwrap_or_else(PoisonError::into_inner) == self.hash_key_file()
    }

    /// Rewrites the key file with a new passphrase, or without one.
    pub(crate) fn protect(&self, keys: &Keys, passphrase: Option<&Passphrase>) -> Result<()> {
        keys.keep(&self.path.join(KEY), passphrase)?;
        self.note_key_file();
        Ok(())
    }

    #[cfg(feature = "webrtc")]
    pub(crate) fn webrtc(&self) -> PathBuf {
        self.path.join(WEBRTC)
    }

    /// Prepares an empty store with its facts. A crash leaves no space that lacks its name or its owner.
    pub(crate) fn prepare<'a>(
        &self,
        space: &SpaceId,
        facts: impl Iterator<Item = (&'a str, Vec<u8>)>,
    ) -> Result<FreshStore> {
        let mut fresh = FreshStore::begin(&self.file(space), &OpenOptions::default())?;
        write_facts(fresh.store().1, facts)?;
        Ok(fresh)
    }

    /// Opens or creates the file of a space.
    pub(crate) fn open_space(&self, space: &SpaceId) -> Result<Opened> {
        let path = self.file(space);
        let (store, writer) = RedbStore::open(&path, &OpenOptions::default())?;
        if let Some(lock) = &*self.lock.lock().unwrap_or_else(PoisonError::into_inner) {
            store.hold(lock.shared.clone());
        }
        let label = self.label(space);
        if writer.host(fact::NAME.as_bytes())?.is_none() && label.get(fact::NAME).is_some() {
            write_facts(&writer, label::FACTS.into_iter().filter_map(|name| Some((name, label.get(name)?))))?;
        }
        let lineage = lineage(&path).map_err(|error| Error::Io { path, error })?;
        Ok(Opened {
            was_closed: store.was_closed(),
            derived_is_sound: true,
            storage: Storage::Disk(store),
            committer: Committer::Disk(writer.clone()),
            facts: Facts::Disk(writer, label),
            lineage,
            lease: None,
        })
    }

    /// The spaces that have a file here.
    pub(crate) fn spaces(&self) -> Result<Vec<SpaceId>> {
        let folder = self.path.join(SPACES);
        let cannot = |error: io::Error| Error::Io { path: folder.clone(), error };
        let mut spaces = Vec::new();
        for entry in fs::read_dir(&folder).map_err(cannot)? {
            let path = entry.map_err(cannot)?.path();
            let named = path.file_stem().and_then(|stem| stem.to_str()).and_then(parse_hex::<32>);
            if path.extension().is_some_and(|end| end == EXTENSION) {
                spaces.extend(named.map(SpaceId));
            }
        }
        spaces.sort_unstable();
        Ok(spaces)
    }

    /// The name of a space, read without a write to its file.
    pub(crate) fn name_of(&self, space: &SpaceId) -> Option<String> {
        String::from_utf8(Remains::open(&self.file(space)).ok()?.host(fact::NAME.as_bytes())?).ok()
    }

    /// The name in the label of a space. It is much faster to read than the store, and may be outdated.
    pub(crate) fn labelled_name(&self, space: &SpaceId) -> Option<String> {
        String::from_utf8(self.label(space).get(fact::NAME)?).ok()
    }

    pub(crate) fn index(&self) -> PathBuf {
        Self::index_in(&self.path)
    }

    pub(crate) fn index_in(directory: &Path) -> PathBuf {
        directory.join(INDEX)
    }

    /// A fact of a space whose store cannot be opened. The label comes first, because a damaged store may return wrong bytes.
    pub(crate) fn recover_fact(&self, space: &SpaceId, name: &str) -> Option<Vec<u8>> {
        self.label(space).get(name).or_else(|| Remains::open(&self.file(space)).ok()?.host(name.as_bytes()))
    }

    fn label(&self, space: &SpaceId) -> Label {
        Label::at(self.path.join(LABELS).join(space.to_string()))
    }

    /// Deletes the files of a space.
    pub(crate) fn remove(&self, space: &SpaceId) -> Result<()> {
        let path = self.file(space);
        let wal = wal_file(&path);
        // A crash during a large sync leaves the first file behind, and one during a purge the second.
        let _ = fs::remove_file(side_file(&path));
        let _ = fs::remove_file(path.with_extension(format!("{EXTENSION}.new")));
        let _ = fs::remove_file(checksum_file(&path));
        fs::remove_file(&path).map_err(|error| Error::Io { path, error })?;
        let _ = fs::remove_file(wal);
        self.label(space).remove();
        Ok(())
    }

    pub(crate) fn file(&self, space: &SpaceId) -> PathBuf {
        self.path.join(SPACES).join(format!("{space}.{EXTENSION}"))
    }

    /// Links the file of a space into the quarantine folder. The original name stays until a new store replaces it.
    /// With hard links, the space has a file at all times.
    pub(crate) fn set_aside(&self, space: &SpaceId) -> Result<PathBuf> {
        let folder = self.path.join(QUARANTINE);
        let cannot = |error: io::Error| Error::Io { path: folder.clone(), error };
        private::create_folder(&folder).map_err(cannot)?;
        let mut names = (1_u32..).map(|number| folder.join(format!("{space}-{number}.{EXTENSION}")));
        let aside = names.find(|name| fs::symlink_metadata(name).is_err());
        let aside = aside.expect("one of four thousand million names is free");
        // Without hard links, the space briefly has no file.
        let link = |from: &Path, to: &Path| fs::hard_link(from, to).or_else(|_| fs::rename(from, to));
        with_wal(&self.file(space), &aside, link).and_then(|()| sync_folder(&folder)).map_err(cannot)?;
        Ok(aside)
    }

    /// Moves the closed file of a space to the folder of dropped copies.
    pub(crate) fn move_to_dropped(&self, space: &SpaceId) -> Result<()> {
        let (folder, now) = (self.path.join(DROPPED), UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
        let cannot = |error: io::Error| Error::Io { path: folder.clone(), error };
        private::create_folder(&folder).map_err(cannot)?;
        // After a power cut the file may be back in its place, and is then dropped again.
        let dropped = folder.join(format!("{space}-{now}.{EXTENSION}"));
        with_wal(&self.file(space), &dropped, |from, to| fs::rename(from, to)).map_err(cannot)?;
        let _ = fs::remove_file(checksum_file(&self.file(space)));
        self.label(space).remove();
        Ok(())
    }

    pub(crate) fn delete_dropped(&self, age: Duration) -> Result<()> {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        let dropped_at = |path: &Path| path.file_prefix()?.to_str()?.split_once('-')?.1.parse().ok();
        let files =
            fs::read_dir(self.path.join(DROPPED)).into_iter().flatten().flatten().map(|entry| entry.path());
        files
            .filter(|path| {
                dropped_at(path).is_some_and(|at| now.saturating_sub(Duration::from_secs(at)) >= age)
            })
            .map(|path| fs::remove_file(&path).map_err(|error| Error::Io { path, error }))
            .fold(Ok(()), Result::and)
    }

    /// Returns the quarantined files.
    pub(crate) fn quarantined(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path.join(QUARANTINE)).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.retain(|file| file.extension().is_none_or(|end| end != "wal"));
        files.sort();
        files
    }

    /// If this node is dropped, the next one waits until this network has freed its ports.
    pub(crate) fn watch_ports(&self, network: &Network) {
        if let Some(lock) = &mut *self.lock.lock().unwrap_or_else(PoisonError::into_inner) {
            lock.ports = Some(network.listening());
        }
    }

    /// Makes the next node of this process wait until the directory is unlocked.
    pub(crate) fn announce_release(&self) {
        self.lock.lock().unwrap_or_else(PoisonError::into_inner).iter().for_each(NodeLock::announce_release);
    }

    /// Unlocks the directory as soon as all its files are closed.
    pub(crate) fn release(&self) {
        self.lock.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

fn write_facts<'a>(store: &Writer, facts: impl Iterator<Item = (&'a str, Vec<u8>)>) -> Result<()> {
    let facts: Vec<_> = facts.map(|(name, value)| (name.into(), Some(value))).collect();
    store.commit_with(&Commit::new(0, Vec::new()), &facts)?;
    Ok(())
}

/// Gives a store another name with `rename`, and also the write-ahead log that a crash has left.
fn with_wal(from: &Path, to: &Path, rename: impl Fn(&Path, &Path) -> io::Result<()>) -> io::Result<()> {
    let wal = wal_file(from);
    rename(from, to)?;
    // If the store is a symbolic link, both names have the same log.
    let to = wal_file(to);
    if wal.exists() && wal != to {
        // The user may have deleted an earlier store of this name without its log.
        let _ = fs::remove_file(&to);
        rename(&wal, &to)?;
    }
    Ok(())
}
