//! Finds the spaces of a node by name or by id, and keeps their names unique.

use std::sync::Arc;

use rejoin_core::SpaceId;

use super::Node;
use crate::name::{check_form, numbered};
use crate::place::fact;
use crate::tasks::blocking;
use crate::{Error, Result, Space};

/// A space that could not be opened. It keeps its name, so that no empty space takes its place.
#[derive(Clone)]
pub(super) struct Unusable {
    name: Option<String>,
    pub(super) cause: Arc<Error>,
}

impl Node {
    /// Returns the space of this name, and creates it if this device has none. Concurrent calls get the same space.
    ///
    /// Names are local: two devices that both call this get two spaces. The second device has to [join](Node::join).
    ///
    /// # Errors
    /// [`Error::Unusable`] if the space exists and cannot be opened. Nothing is created then.
    pub async fn space_or_create(&self, name: &str) -> Result<Space> {
        match self.space_named(name) {
            Err(Error::NoSuchSpace(_)) => match self.create(name).await {
                Err(Error::NameTaken(_)) => self.space_named(name),
                created => created,
            },
            found => found,
        }
    }

    /// Returns the space with exactly this name. It never matches an id.
    ///
    /// # Errors
    /// [`Error::NoSuchSpace`], which lists no other space. [`Error::Unusable`] if the space cannot be opened, or if it may
    /// be one whose name is unreadable.
    pub fn space_named(&self, name: &str) -> Result<Space> {
        match self.id_named(name).or_else(|| self.unusable_named(None)) {
            Some(id) => match self.space_by_id(&id)? {
                // The label of a sleeping space was outdated. Opening has corrected its name.
                space if space.name() != name && self.id_named(name) != Some(id) => self.space_named(name),
                space => Ok(space),
            },
            None => self.check_open().and(Err(Error::NoSuchSpace(name.to_owned()))),
        }
    }

    /// Returns the space with this id.
    ///
    /// # Errors
    /// [`Error::NoSuchSpace`], or [`Error::Unusable`] if the space cannot be opened.
    pub fn space_by_id(&self, id: &SpaceId) -> Result<Space> {
        let found = self.find(id);
        self.check_open()?;
        let found = found.ok_or_else(|| Error::NoSuchSpace(format!("{id:?}")))?;
        found.map_err(|Unusable { name, cause }| Error::Unusable { space: *id, name, cause })
    }

    /// Looks an id up without building an error message. In a page, formatting one can load more of the module.
    pub(super) fn find(&self, id: &SpaceId) -> Option<std::result::Result<Space, Unusable>> {
        #[cfg(not(target_family = "wasm"))]
        return self.wake_space(id);
        #[cfg(target_family = "wasm")]
        self.spaces_lock().get(id).cloned()
    }

    /// Returns the ids of all spaces of this device, including unusable ones. Opens none of them.
    pub fn space_ids(&self) -> Vec<SpaceId> {
        let ids: Vec<SpaceId> = self.spaces_lock().keys().copied().collect();
        #[cfg(not(target_family = "wasm"))]
        let ids = {
            let mut ids = [&ids[..], &self.0.stores.catalog().ids()].concat();
            ids.sort_unstable();
            ids.dedup();
            ids
        };
        ids
    }

    /// Finds a space by its name, or by at least eight characters of its id.
    #[deprecated(
        note = "also matches ids, and its error lists all spaces: use `space_named`, `space_by_id` or `space_or_create`"
    )]
    pub fn space(&self, name: &str) -> Result<Space> {
        self.check_open()?;
        let is_meant = |id: &SpaceId| name.len() >= 8 && id.to_string().starts_with(name);
        let by_id = || self.space_ids().into_iter().filter(is_meant).find_map(|id| self.here(&id));
        self.space_named(name)
            .ok()
            .or_else(by_id)
            .ok_or_else(|| Error::UnknownSpace { asked: name.to_owned(), here: self.names() })
    }

    /// Renames a space on this device. Its handles stay valid and show the new name. Other devices keep their names.
    ///
    /// # Errors
    /// [`Error::NameTaken`], or [`Error::Name`] for an invalid name.
    pub async fn rename(&self, space: &Space, name: &str) -> Result<()> {
        let (node, id, name) = (self.for_task(), space.id(), name.to_owned());
        blocking(move || {
            let _turn = node.opening();
            let space = node.space_by_id(&id)?;
            if space.name() != name {
                node.check_name(&id, &name)?;
                space.0.facts.set(fact::NAME, name.as_bytes())?;
                #[cfg(not(target_family = "wasm"))]
                node.0.stores.catalog().rename(id, &name);
                space.0.name.set(name);
            }
            Ok(())
        })
        .await
    }

    /// The names of the usable spaces, for an error message.
    pub(super) fn names(&self) -> Vec<String> {
        #[cfg(not(target_family = "wasm"))]
        return self.list_spaces().into_iter().map(|listed| listed.name).collect();
        #[cfg(target_family = "wasm")]
        self.spaces().iter().map(|space| space.name().to_owned()).collect()
    }

    pub(super) fn mark_unusable(&self, id: SpaceId, name: Option<Vec<u8>>, cause: Error) {
        let name = name.and_then(|name| String::from_utf8(name).ok());
        self.spaces_lock().insert(id, Err(Unusable { name, cause: Arc::new(cause) }));
    }

    /// Fails unless a space may take this name.
    pub(super) fn check_name(&self, space: &SpaceId, name: &str) -> Result<()> {
        check_form(name)?;
        match self.id_named(name).filter(|other| other != space) {
            Some(other) if self.unusable_named(Some(name)) == Some(other) => {
                self.space_by_id(&other).map(drop)
            }
            Some(_) => Err(Error::NameTaken(name.to_owned())),
            None => Ok(()),
        }
    }

    /// The wanted name, with a number if it is taken or reserved.
    pub(super) fn free_name(
        &self,
        space: &SpaceId,
        wanted: &str,
        is_reserved: &dyn Fn(&str) -> bool,
    ) -> String {
        let base = if check_form(wanted).is_ok() { wanted.to_owned() } else { format!("{space:?}") };
        let (mut name, mut number) = (base.clone(), 2);
        while self.id_named(&name).is_some_and(|id| id != *space) || is_reserved(&name) {
            name = numbered(&base, number);
            number += 1;
        }
        name
    }

    fn id_named(&self, name: &str) -> Option<SpaceId> {
        #[cfg(not(target_family = "wasm"))]
        if let found @ Some(_) = self.0.stores.catalog().named(name) {
            return found;
        }
        let open = self.spaces_lock().values().flatten().find(|space| space.name() == name).map(Space::id);
        open.or_else(|| self.unusable_named(Some(name)))
    }

    fn unusable_named(&self, name: Option<&str>) -> Option<SpaceId> {
        let has_name = |space: &Unusable| space.name.as_deref() == name;
        self.spaces_lock().iter().find(|(_, space)| space.as_ref().is_err_and(has_name)).map(|(id, _)| *id)
    }
}
