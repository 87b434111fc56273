//! Edits of a document. Each is one Automerge change, written to the rows in the same transaction.

use alloc::string::String;

use automerge::transaction::{CommitOptions, Transactable, Transaction};
use automerge::{ActorId, Change, ChangeHash, ObjId, ObjType, ROOT, ReadDoc};

use super::containers::{self, Step};
use super::content::{self, insert_value, put_value};
use super::{Loaded, wrong};
use crate::row::{DataError, WriteRows};
use crate::value::Value;

impl Loaded {
    /// Refreshes the document from the rows, and edits it as one change. If `act` fails or changes nothing, nothing is written.
    pub fn edit<W: WriteRows, T, E: From<W::Error>>(
        &mut self,
        rows: &mut W,
        act: impl FnOnce(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.refresh(rows)?;
        self.edit_shown(rows, act)
    }

    /// Edits the container at a path as one change. Creates a container of `kind` if nothing is there.
    pub fn edit_at<W: WriteRows, T, E: From<W::Error>>(
        &mut self,
        rows: &mut W,
        path: &str,
        kind: ObjType,
        act: impl FnOnce(&mut Transaction<'_>, &ObjId) -> Result<T, E>,
    ) -> Result<T, E> {
        self.refresh(rows)?;
        let names = content::names(path).map_err(W::Error::from)?;
        self.edit_within(rows, &names, kind, act)
    }

    fn edit_within<W: WriteRows, T, E: From<W::Error>>(
        &mut self,
        rows: &mut W,
        names: &[String],
        kind: ObjType,
        act: impl FnOnce(&mut Transaction<'_>, &ObjId) -> Result<T, E>,
    ) -> Result<T, E> {
        let at = self.container(rows, names, kind)?;
        self.edit_shown(rows, |tx| act(tx, &at))
    }

    /// The container at a path. Creates it, and the maps around it, if they are missing.
    pub(super) fn container<W: WriteRows>(
        &mut self,
        rows: &mut W,
        names: &[String],
        kind: ObjType,
    ) -> Result<ObjId, W::Error> {
        let mut at = ROOT;
        for (depth, name) in names.iter().enumerate() {
            let path = &names[..=depth];
            let kind = if path.len() == names.len() { kind } else { ObjType::Map };
            at = match containers::step(&self.doc, &at, name, kind).map_err(W::Error::from)? {
                Step::There(object) => object,
                Step::Missing => match self.make(rows, path, &at, kind)? {
                    Some(object) => object,
                    None => self.edit_shown(rows, |tx| {
                        let key = content::prop(tx, &at, name).map_err(W::Error::from)?;
                        tx.put_object(&at, key, kind).map_err(|error| W::Error::from(DataError::from(error)))
                    })?,
                },
            };
        }
        Ok(at)
    }

    /// Whether the deterministic change can create the container. The parent must be deterministic too, and the path must never have been
    /// used.
    fn can_make(&self, path: &[String], within: &ObjId) -> bool {
        let (_, above) = path.split_last().expect("a path is not empty");
        let of_all = above.is_empty() || *within == containers::object(above, ObjType::Map);
        of_all
            && containers::kinds().into_iter().all(|kind| !self.shows(&containers::change(path, kind).hash()))
    }

    /// Creates a container with the deterministic change, if possible.
    fn make<W: WriteRows>(
        &mut self,
        rows: &mut W,
        path: &[String],
        within: &ObjId,
        kind: ObjType,
    ) -> Result<Option<ObjId>, W::Error> {
        if !self.can_make(path, within) {
            return Ok(None);
        }
        let change = containers::change(path, kind);
        self.edited();
        // A forged change may already use the actor and sequence number of this change.
        if self.doc_mut().apply_changes([change.clone()]).is_err() {
            return Ok(None);
        }
        self.keep_or_forget(rows, change)?;
        let made = containers::find(&self.doc, path);
        made.map(Some).ok_or_else(|| wrong("a container that was made is hidden").into())
    }

    /// Writes the change that a transaction has just made. Automerge rebuilds it from the operations of the document.
    pub(super) fn keep_commit<W: WriteRows>(
        &mut self,
        rows: &mut W,
        hash: ChangeHash,
    ) -> Result<(), W::Error> {
        let change = self.doc.get_change_by_hash(&hash).expect("the change was just made");
        self.keep_or_forget(rows, change)
    }

    fn keep_or_forget<W: WriteRows>(&mut self, rows: &mut W, change: Change) -> Result<(), W::Error> {
        let kept = self.keep(rows, change);
        if kept.is_err() {
            self.forget();
        }
        kept
    }

    fn edit_shown<W: WriteRows, T, E: From<W::Error>>(
        &mut self,
        rows: &mut W,
        act: impl FnOnce(&mut Transaction<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        self.begin(rows);
        self.edited();
        let mut tx = self.doc_mut().transaction();
        let done = match act(&mut tx) {
            Ok(done) => done,
            Err(error) => {
                tx.rollback();
                return Err(error);
            }
        };
        let (hash, _) = tx.commit_with(CommitOptions::default().with_time(seconds(rows)));
        if let Some(hash) = hash {
            self.keep_commit(rows, hash)?;
            rows.note_edit(None);
        }
        Ok(done)
    }

    /// Sets an actor that belongs to the writing replica and has no sequence numbers in use elsewhere.
    pub(super) fn begin<W: WriteRows>(&mut self, rows: &W) {
        let author = rows.author();
        let current = self.editor.take().filter(|(editor, _)| *editor == author).map(|(_, actor)| actor);
        let times = (0..).map(|later| rows.time().0.wrapping_add(later).to_be_bytes());
        let new = times.map(|time| ActorId::from([&author.as_bytes()[..], &time].concat()));
        let actor = current.into_iter().chain(new).find(|actor| !self.stray_actors.contains(actor));
        let actor = actor.expect("there are more times than strays");
        if self.doc.get_actor() != &actor {
            self.doc_mut().set_actor(actor.clone());
        }
        self.editor = Some((author, actor));
    }

    /// Adds an empty change that depends on all heads.
    pub(super) fn merge_heads<W: WriteRows>(&mut self, rows: &mut W) -> Result<ChangeHash, W::Error> {
        self.begin(rows);
        self.edited();
        let hash = self.doc_mut().empty_commit(CommitOptions::default().with_time(seconds(rows)));
        self.keep_commit(rows, hash)?;
        Ok(hash)
    }

    /// Creates a text with a starter content, unless something is at the path.
    ///
    /// Devices that seed the same text while apart write the same change, so the text appears once. That needs a path of
    /// names whose containers were never removed or replaced; elsewhere one of the two texts shows.
    pub fn seed_text<W: WriteRows>(&mut self, rows: &mut W, path: &str, text: &str) -> Result<(), W::Error> {
        self.refresh(rows)?;
        if content::find(&self.doc, path)?.is_some() {
            return Ok(());
        }
        let names = content::names(path)?;
        let made = self.container(rows, &names, ObjType::Text)?;
        if text.is_empty() || made != containers::object(&names, ObjType::Text) {
            return self.update_text(rows, path, text);
        }
        let change = containers::seed(&names, text);
        self.edited();
        self.doc_mut().apply_changes([change.clone()]).map_err(DataError::from)?;
        self.keep_or_forget(rows, change)
    }

    /// Puts a value at a path, replacing the old value and creating missing maps. Text put on an existing text is applied with
    /// [`Loaded::update_text`].
    pub fn put<W: WriteRows>(&mut self, rows: &mut W, path: &str, value: &Value) -> Result<(), W::Error> {
        self.refresh(rows)?;
        if let (Value::Text(new), Ok(Some(_))) = (value, content::text(&self.doc, path)) {
            return self.update_text(rows, path, new);
        }
        // Automerge skips an equal scalar by itself. An equal container would replace the one that others are editing.
        let is_container = matches!(value, Value::Map(_) | Value::List(_));
        if is_container && content::value(&self.doc, path).is_ok_and(|old| old.as_ref() == Some(value)) {
            return Ok(());
        }
        self.edit_parent(rows, path, |tx, within, name| {
            let key = content::prop(tx, within, name)?;
            put_value(tx, within, key, value)
        })
    }

    /// Inserts a value into a list at `index`, which may equal the length. Creates the list if it is missing.
    pub fn insert<W: WriteRows>(
        &mut self,
        rows: &mut W,
        list: &str,
        index: usize,
        value: &Value,
    ) -> Result<(), W::Error> {
        self.edit_at(rows, list, ObjType::List, |tx, list| {
            let length = tx.length(list);
            if index > length {
                return Err(DataError::OutOfList { index, length }.into());
            }
            Ok(insert_value(tx, list, index, value)?)
        })
    }

    /// Appends a value to a list. Creates the list if it is missing.
    pub fn push<W: WriteRows>(&mut self, rows: &mut W, list: &str, value: &Value) -> Result<(), W::Error> {
        self.edit_at(rows, list, ObjType::List, |tx, list| {
            let end = tx.length(list);
            Ok(insert_value(tx, list, end, value)?)
        })
    }

    /// Removes the value at a path. Writes nothing if there is none.
    pub fn remove<W: WriteRows>(&mut self, rows: &mut W, path: &str) -> Result<(), W::Error> {
        self.refresh(rows)?;
        if content::find(&self.doc, path).map_err(W::Error::from)?.is_none() {
            return Ok(());
        }
        self.edit_parent(rows, path, |tx, within, name| {
            let key = content::prop(tx, within, name)?;
            Ok(tx.delete(within, key)?)
        })
    }

    fn edit_parent<W: WriteRows>(
        &mut self,
        rows: &mut W,
        path: &str,
        act: impl FnOnce(&mut Transaction<'_>, &ObjId, &str) -> Result<(), DataError>,
    ) -> Result<(), W::Error> {
        let names = content::names(path)?;
        let (last, above) = names.split_last().expect("a path is not empty");
        self.edit_within(rows, above, ObjType::Map, |tx, within| Ok(act(tx, within, last)?))
    }
}

/// The time of a change in seconds, as Automerge expects it.
pub(super) fn seconds<W: WriteRows>(rows: &W) -> i64 {
    i64::try_from(rows.time().millis() / 1000).unwrap_or(i64::MAX)
}
