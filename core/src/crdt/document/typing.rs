//! Edits of text, at the newest version or at the older one that a widget shows.

use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;

use automerge::transaction::{CommitOptions, Transaction};
use automerge::{Automerge, ChangeHash, ObjId, ObjType, PatchLog, ROOT, ReadDoc, Value};

use super::content::splice_text;
use super::edit::seconds;
use super::update::update;
use super::version::check_known;
use super::{Loaded, Splice, Version, content, splices, version, wrong};
use crate::row::{DataError, WriteRows};
use crate::sort;

impl Loaded {
    /// Replaces `delete` characters of a text with `insert`. Creates the text if it is missing.
    pub fn splice<W: WriteRows>(
        &mut self,
        rows: &mut W,
        path: &str,
        at: usize,
        delete: usize,
        insert: &str,
    ) -> Result<(), W::Error> {
        self.splice_all(rows, path, &[Splice { at, delete, insert: insert.into() }])
    }

    /// Applies several splices to a text as one change. Creates the text if it is missing.
    pub fn splice_all<W: WriteRows>(
        &mut self,
        rows: &mut W,
        path: &str,
        steps: &[Splice],
    ) -> Result<(), W::Error> {
        let text = self.text_at(rows, path)?;
        self.edit_text(rows, &text, None, &|tx| {
            steps.iter().try_for_each(|step| splice_text(tx, &text, step)).map(|()| None)
        })?;
        Ok(())
    }

    /// Replaces the content of a text with `new`, and writes only what differs. Creates the text if it is missing.
    pub fn update_text<W: WriteRows>(&mut self, rows: &mut W, path: &str, new: &str) -> Result<(), W::Error> {
        let text = self.text_at(rows, path)?;
        self.edit_text(rows, &text, None, &|tx| update(tx, &text, new).map(|()| None))?;
        Ok(())
    }

    /// Changes a text as it was at version `shown`. Returns the version of that text with this edit and no other.
    pub fn splice_at<W: WriteRows>(
        &mut self,
        rows: &mut W,
        path: &str,
        shown: &Version,
        step: &Splice,
    ) -> Result<Version, W::Error> {
        self.refresh(rows)?;
        let mut heads = shown.0.clone();
        let text = match find_text_at(&self.doc, path, shown)? {
            Some(text) => text,
            None => {
                let text = self.text_at(rows, path)?;
                heads.extend(self.doc.hash_for_opid(&text));
                sort::ascending(&mut heads);
                heads.dedup();
                if self.doc.length_at(&text, &heads) > 0 {
                    let words =
                        "was put there after this version: show the edits since the version, then retry";
                    return Err(wrong(std::format!("the text at '{path}' {words}")).into());
                }
                text
            }
        };
        // Automerge has an index of positions for the newest version only.
        let older = (heads != self.doc.get_heads()).then_some(&heads[..]);
        let hash = self.edit_text(rows, &text, older, &|tx| splice_text(tx, &text, step).map(|()| None))?;
        Ok(hash.map_or_else(|| shown.clone(), |hash| Version(vec![hash])))
    }

    fn text_at<W: WriteRows>(&mut self, rows: &mut W, path: &str) -> Result<ObjId, W::Error> {
        self.refresh(rows)?;
        self.container(rows, &content::names(path)?, ObjType::Text)
    }

    /// Writes one change of one text, and reports it to the undo history. `act` returns the message of the change.
    pub(super) fn edit_text<W: WriteRows>(
        &mut self,
        rows: &mut W,
        text: &ObjId,
        older: Option<&[ChangeHash]>,
        act: &dyn Fn(&mut Transaction<'_>) -> Result<Option<String>, DataError>,
    ) -> Result<Option<ChangeHash>, W::Error> {
        self.begin(rows);
        self.edited();
        let mut tx = match older {
            Some(heads) => {
                self.doc_mut().transaction_at(PatchLog::inactive(), heads).expect("the patch log is new")
            }
            None => self.doc_mut().transaction(),
        };
        let mut options = CommitOptions::default().with_time(seconds(rows));
        // A transaction that is dropped rolls back.
        options.message = act(&mut tx)?;
        let (Some(hash), _) = tx.commit_with(options) else { return Ok(None) };
        self.keep_commit(rows, hash)?;
        let tag = blake3::hash(text.to_string().as_bytes());
        rows.note_edit(self.view.object().row(&[&tag.as_bytes()[..4], &hash.0].concat()).ok());
        Ok(Some(hash))
    }
}

/// The text that a path led to at a version. Fails if the version is unknown.
pub fn find_text_at(doc: &Automerge, path: &str, version: &Version) -> Result<Option<ObjId>, DataError> {
    check_known(doc, version)?;
    let (mut kind, mut at) = (ObjType::Map, ROOT);
    for name in content::names(path)? {
        let Ok(prop) = content::prop(doc, &at, &name) else { return Ok(None) };
        let Some((Value::Object(found), object)) = doc.get_at(&at, prop, &version.0)? else {
            return Ok(None);
        };
        (kind, at) = (found, object);
    }
    Ok((kind == ObjType::Text).then_some(at))
}

/// The length of the text at a path at a version; 0 if there was none.
pub fn length_at(doc: &Automerge, path: &str, version: &Version) -> Result<usize, DataError> {
    Ok(find_text_at(doc, path, version)?.map_or(0, |text| doc.length_at(text, &version.0)))
}

/// The steps from the text at a path at a version to the text that is there now. A missing text counts as empty.
pub fn splices_since(doc: &Automerge, path: &str, since: &Version) -> Result<Vec<Splice>, DataError> {
    let (before, text, now) = (find_text_at(doc, path, since)?, content::find_text(doc, path)?, version(doc));
    if *since == now {
        return Ok(Vec::new());
    }
    if before == text
        && let Some(steps) = text.and_then(|text| splices(doc, &text, since, &now))
    {
        return Ok(steps);
    }
    let (delete, insert) = (length_at(doc, path, since)?, content::text(doc, path)?.unwrap_or_default());
    Ok(if delete == 0 && insert.is_empty() { Vec::new() } else { vec![Splice { at: 0, delete, insert }] })
}
