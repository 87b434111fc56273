//! Creates, verifies and restores backups of spaces.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rejoin_core::SpaceId;
use rejoin_core::image::{About, Fact};
use rejoin_core::row::{Entry, Kind, RowKey, expiry};
use rejoin_core::store::StoreError;
use rejoin_net::backup::{self, Draft, Progress, Saved, Subject};
use rejoin_net::store::{FreshStore, OpenOptions};

use super::Node;
use crate::place::fact;
use crate::tasks::blocking;
use crate::{Error, Result, Space};

/// Selects the spaces to restore from a backup, and their local name.
#[derive(Clone, Debug, Default)]
pub struct Restore {
    /// The only space to restore: its name in the backup, or at least eight characters of its id. `None` restores all.
    pub only: Option<String>,
    /// A new local name for that space.
    pub name: Option<String>,
}

impl Space {
    /// Writes a backup of this space's saved data to a file. Reads, writes and sync continue.
    ///
    /// An older backup at that path is replaced once the new one is complete. Any other file is left unchanged. See
    /// [`Node::backup`].
    pub async fn backup(&self, path: impl AsRef<Path>) -> Result<Saved> {
        let mut saved = backup(std::slice::from_ref(self), path.as_ref(), false, |_| {}).await?;
        Ok(saved.remove(0))
    }
}

impl Node {
    /// Saves spaces to one file while the node keeps running, and returns a summary of each space.
    ///
    /// The spaces are saved one after another, each as a snapshot of its durable state with its root hash. An older
    /// backup at the path is replaced once the new one is complete. Any other file at the path is never replaced.
    ///
    /// The file contains all data of these spaces, unencrypted. It does not contain the secret of this device.
    ///
    /// # Errors
    /// [`Error::BackupShrinks`] if the older backup holds much more of any space: the new one would lack all of its
    /// rows, or more than half and at least ten.
    pub async fn backup(
        &self,
        spaces: &[Space],
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<Vec<Saved>> {
        self.check_open()?;
        backup(spaces, path.as_ref(), false, progress).await
    }

    /// Like [`Node::backup`], but also replaces a backup that holds much more.
    pub async fn backup_replacing(
        &self,
        spaces: &[Space],
        path: impl AsRef<Path>,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<Vec<Saved>> {
        self.check_open()?;
        backup(spaces, path.as_ref(), true, progress).await
    }

    /// Like [`Node::backup`] for all spaces. It wakes [sleeping](crate::Builder::awake) ones one at a time.
    ///
    /// With `may_shrink`, it also replaces a backup that holds much more.
    ///
    /// # Errors
    /// Also fails if a space cannot be opened, so that the backup never omits one.
    pub async fn backup_all(
        &self,
        path: impl AsRef<Path>,
        may_shrink: bool,
        mut progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<Vec<Saved>> {
        self.check_open()?;
        for space in self.open_spaces() {
            space.replica().ready_for_backup().await.map_err(|lost| Error::of_wait(lost, space.replica()))?;
        }
        let (node, path) = (self.for_task(), path.as_ref().to_owned());
        blocking(move || {
            node.unusable().first().map(|(id, _)| node.space_by_id(id)).transpose()?;
            let mut failed = None;
            let mut subjects = node.each_space().map(|(id, space)| {
                space
                    .and_then(|space| subject(&space))
                    .map_err(|error| (id, StoreError::Io(failed.insert(error).to_string())))
            });
            let draft = Draft::write(&path, &mut subjects, &mut progress);
            drop(subjects);
            failed.map_or_else(|| put_in_place(draft?, &path, may_shrink), Err)
        })
        .await
    }

    /// Restores spaces from a backup into new files.
    ///
    /// The whole backup is verified first. If a space already exists on this device, the call fails and leaves it
    /// unchanged.
    ///
    /// A space with a damaged file is replaced, and the file is quarantined: see [`Node::salvage`].
    ///
    /// A restored space writes under a new replica id, because the old one may still be in use elsewhere. It syncs like
    /// any replica: it loses no data of other devices, and does not revive what they removed. To recover deleted rows,
    /// use [`Space::restore_rows`].
    pub async fn restore(
        &self,
        path: impl AsRef<Path>,
        what: Restore,
        progress: impl FnMut(Progress) + Send + 'static,
    ) -> Result<Vec<(Space, Saved)>> {
        self.restore_each(path, what, progress, |space, saved| (space, saved)).await
    }

    /// Like [`Node::restore`], and passes each space through `each`. A space that it drops can [sleep](crate::Builder::awake).
    pub async fn restore_each<T>(
        &self,
        path: impl AsRef<Path>,
        what: Restore,
        progress: impl FnMut(Progress) + Send + 'static,
        mut each: impl FnMut(Space, Saved) -> T,
    ) -> Result<Vec<T>> {
        self.check_open()?;
        let path = path.as_ref().to_owned();
        let saved = verify_backup(&path, |_| {}).await?;
        let places = self.places(&saved, &what)?;
        let (made, places) = blocking(move || Ok((load(&path, &places, progress)?, places))).await?;
        let mut restored = Vec::new();
        for saved in self.add_restored(made, &places)? {
            let space = self.space_by_id(&saved.about.space)?;
            if self.sleeps() {
                // A space cannot sleep during its first commit. A failure of that commit loses no restored data.
                let _ = space.settled().await;
            }
            restored.push(each(space, saved));
        }
        Ok(restored)
    }

    /// Moves restored stores to their places, and adds their spaces to this node: asleep if it has sleeping spaces.
    fn add_restored(
        &self,
        made: Vec<(FreshStore, Saved)>,
        places: &BTreeMap<SpaceId, (PathBuf, String)>,
    ) -> Result<Vec<Saved>> {
        let mut restored = Vec::new();
        let _turn = self.opening();
        self.check_open()?;
        // A space may have been joined, or a name taken, while the backup was read.
        for (space, (path, name)) in places {
            if self.here(space).is_some() {
                return Err(Error::SpaceHere { space: *space, path: path.clone() });
            }
            self.check_name(space, name)?;
        }
        for (store, saved) in made {
            if let Some(directory) = self.0.directory.as_ref().filter(|_| self.is_damaged(&saved.about.space))
            {
                directory.set_aside(&saved.about.space)?;
            }
            store.put_in_place()?;
            restored.push(saved);
        }
        for id in restored.iter().map(|saved| saved.about.space) {
            // A damaged space is listed already.
            if self.sleeps() && self.0.stores.catalog().slot(&id).is_none() {
                self.0.stores.catalog().add(id, places[&id].1.as_str().into(), None);
            } else {
                self.make_room();
                self.open_file(id)?;
            }
        }
        Ok(restored)
    }

    /// Chooses the file path and the local name of each selected space.
    fn places(&self, saved: &[Saved], what: &Restore) -> Result<BTreeMap<SpaceId, (PathBuf, String)>> {
        let directory = self.0.directory.as_ref().ok_or(Error::InMemory)?;
        let mut wanted: Vec<&About> = saved.iter().map(|saved| &saved.about).collect();
        if let Some(asked) = &what.only {
            let is_asked = |about: &&About| {
                name(about) == *asked || asked.len() >= 8 && about.space.to_string().starts_with(asked)
            };
            let there = wanted.iter().map(|about| name(about)).collect();
            wanted.retain(is_asked);
            if wanted.is_empty() {
                return Err(Error::NotInBackup { asked: asked.clone(), there });
            }
        }
        if let Some(name) = &what.name {
            wanted.iter().try_for_each(|about| self.check_name(&about.space, name))?;
        }
        let mut places = BTreeMap::new();
        let mut names = BTreeSet::new();
        for about in wanted {
            let path = directory.file(&about.space);
            let is_here = path.exists() || self.here(&about.space).is_some();
            if is_here && !self.is_damaged(&about.space) {
                return Err(Error::SpaceHere { space: about.space, path });
            }
            let wanted = what.name.clone().unwrap_or_else(|| name(about));
            let name = self.free_name(&about.space, &wanted, &|name| names.contains(name));
            names.insert(name.clone());
            places.insert(about.space, (path, name));
        }
        Ok(places)
    }
}

/// Reads and verifies a whole backup, and returns a summary of each space in it. Needs no node.
pub async fn verify_backup(
    path: impl AsRef<Path>,
    mut progress: impl FnMut(Progress) + Send + 'static,
) -> Result<Vec<Saved>> {
    let path = path.as_ref().to_owned();
    blocking(move || Ok(backup::verify(&path, &mut progress)?)).await
}

async fn backup(
    spaces: &[Space],
    path: &Path,
    may_shrink: bool,
    mut progress: impl FnMut(Progress) + Send + 'static,
) -> Result<Vec<Saved>> {
    for space in spaces {
        space.replica().ready_for_backup().await.map_err(|lost| Error::of_wait(lost, space.replica()))?;
    }
    let subjects = spaces.iter().map(subject).collect::<Result<Vec<_>>>()?;
    let path = path.to_owned();
    blocking(move || {
        let draft = Draft::write(&path, &mut subjects.into_iter().map(Ok), &mut progress)?;
        put_in_place(draft, &path, may_shrink)
    })
    .await
}

fn subject(space: &Space) -> Result<Subject> {
    let kept = [fact::NAME, fact::GENESIS, fact::PEERS, fact::MEMBERS, fact::SALVAGED];
    let value = |name: &'static str| Ok(space.0.facts.get(name)?.map(|value| (name.to_owned(), value)));
    let facts = kept.into_iter().filter_map(|name| value(name).transpose());
    Ok(Subject { replica: space.replica().clone(), facts: facts.collect::<Result<Vec<Fact>>>()? })
}

/// Replaces the older backup. The check uses the finished draft, because rows may be deleted while it is written.
fn put_in_place(mut draft: Draft, path: &Path, may_shrink: bool) -> Result<Vec<Saved>> {
    if !may_shrink && path.is_file() {
        check_shrinking(path, &mut draft)?;
    }
    Ok(draft.put_in_place()?)
}

/// Fails if the backup at a path holds much more of a space than the new one.
fn check_shrinking(path: &Path, draft: &mut Draft) -> Result<()> {
    let (mut old, mut new) = (BTreeMap::new(), BTreeMap::new());
    // A damaged backup is compared as far as it can be read.
    let _ = backup::visit_rows(path, &mut count_lasting(&mut old));
    draft.visit_rows(&mut count_lasting(&mut new))?;
    for (space, before) in old {
        let (now, is_empty) = new.get(&space).map_or((0, true), |now| (*now, false));
        if now * 2 < before && (is_empty || before - now >= 10) {
            let saved = backup::verify(path, &mut |_| {}).unwrap_or_default();
            let name = saved.iter().find(|saved| saved.about.space == space).map(name_in);
            let name = name.unwrap_or_else(|| space.to_string()[..8].to_owned());
            return Err(Error::BackupShrinks { path: path.to_owned(), name, before, now });
        }
    }
    Ok(())
}

/// Counts the rows whose disappearance is a loss. Each space that has any row gets a count.
fn count_lasting(counts: &mut BTreeMap<SpaceId, u64>) -> impl FnMut(SpaceId, RowKey, Vec<Entry>) {
    let mut last = None;
    move |space, key, entries| {
        let is_lasting = match key.kind() {
            Kind::QUEUE | Kind::ONCE => false,
            // Their rows are compacted, so each object counts once.
            Kind::DOCUMENT | Kind::TEXT | Kind::PN_COUNTER => {
                last.replace((space, key.object())) != Some((space, key.object()))
            }
            kind => entries.iter().any(|entry| expiry(kind, &entry.payload).is_none()),
        };
        *counts.entry(space).or_default() += u64::from(is_lasting);
    }
}

fn load(
    path: &Path,
    places: &BTreeMap<SpaceId, (PathBuf, String)>,
    mut progress: impl FnMut(Progress),
) -> Result<Vec<(FreshStore, Saved)>> {
    let mut begin = |about: &About| {
        let Some((place, name)) = places.get(&about.space) else { return Ok(None) };
        let store = FreshStore::begin(place, &OpenOptions::default())?;
        let others = about.facts.iter().filter(|(kept, _)| kept != fact::NAME);
        let mut facts: Vec<_> =
            others.map(|(kept, value)| (kept.clone().into_bytes(), Some(value.clone()))).collect();
        facts.push((fact::NAME.into(), Some(name.clone().into_bytes())));
        Ok(Some((store, facts)))
    };
    Ok(backup::load(path, &mut begin, &mut progress)?)
}

/// Returns the name that a space had on the device that made the backup.
pub fn name_in(saved: &Saved) -> String {
    name(&saved.about)
}

fn name(about: &About) -> String {
    let name = about.facts.iter().find(|(kept, _)| kept == fact::NAME);
    let name = name.and_then(|(_, name)| String::from_utf8(name.clone()).ok());
    name.unwrap_or_else(|| about.space.to_string()[..8].to_owned())
}
