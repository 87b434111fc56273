//! Undo of text: a new change deletes the letters that some edits inserted, and restores those that they deleted.
//!
//! Letters are found by their [original](super::origins), so edits of other devices stay. A restored letter follows the
//! nearest letter that stood before it and is still there. An undo reads the whole text and the list of its changes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use automerge::legacy::{ObjectId, OpId, OpType};
use automerge::transaction::{Transactable, Transaction};
use automerge::{Automerge, Change, ChangeHash, ObjId, ReadDoc, TextEncoding, Value};

use super::Loaded;
use super::origins::{Copies, LetterId, Origins};
use crate::limits::DELTA_BYTES;
use crate::row::{DataError, RowKey, Undone, WriteRows};
use crate::sort;

/// Maximum bytes that one undo restores in a text. Its change must fit in a transaction.
const RESTORED_BYTES: usize = DELTA_BYTES / 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Keep,
    Delete,
    Restore,
}

struct Letter {
    id: LetterId,
    content: String,
    action: Action,
}

/// Edits with no other change between them.
struct Stretch {
    before: Vec<ChangeHash>,
    last: ChangeHash,
    deleted: BTreeSet<LetterId>,
}

/// What one undo step did to one text. Letters that it both inserted and deleted are left out.
#[derive(Default)]
struct Step {
    inserted: BTreeSet<LetterId>,
    stretches: Vec<Stretch>,
}

impl Loaded {
    /// Reverts those of `edits` that belong to this document, and counts each text in `undone`.
    ///
    /// See [`Engine::undo_with`](crate::engine::Engine::undo_with). The document must count characters, as [`Loaded::new`] does.
    pub fn revert<W: WriteRows>(
        &mut self,
        rows: &mut W,
        edits: &[RowKey],
        undone: &mut Undone,
    ) -> Result<(), W::Error> {
        if self.doc.text_encoding() != TextEncoding::UnicodeCodePoint {
            return Err(
                super::wrong("undo needs a document that counts characters: use `Loaded::new`").into()
            );
        }
        self.refresh(rows)?;
        let (origins, mut steps) = (Origins::of(&self.doc), BTreeMap::new());
        let own = edits.iter().filter(|edit| edit.object() == *self.view.object());
        own.filter_map(|edit| self.doc.get_change_by_hash(&ChangeHash(*edit.element().last_chunk()?)))
            .for_each(|change| add_change(&mut steps, &change, &origins));
        // The edits are missing if the document was cleared.
        undone.left += u64::from(steps.is_empty());
        for ((actor, counter), step) in steps.into_iter().filter(|(_, step)| !step.is_empty()) {
            let text = ObjId::Id(counter, actor, 0);
            let plan = step.plan(&self.doc, &text, &origins);
            let restored = plan.iter().filter(|letter| letter.action == Action::Restore);
            if restored.map(|letter| letter.content.len()).sum::<usize>() > RESTORED_BYTES {
                undone.fixed += 1;
            } else if self.edit_text(rows, &text, None, &|tx| carry_out(tx, &text, &plan))?.is_some() {
                undone.rows += 1;
            } else {
                undone.left += 1;
            }
        }
        Ok(())
    }
}

/// Adds a change to the step of the text that it edits.
fn add_change(steps: &mut BTreeMap<LetterId, Step>, change: &Change, origins: &Origins) {
    let operations = change.decode().operations;
    let Some(ObjectId::Id(OpId(counter, actor))) = operations.first().map(|first| &first.obj) else { return };
    let step = steps.entry((actor.clone(), *counter)).or_default();
    let (before, mut deleted) = match step.stretches.pop_if(|stretch| change.deps() == [stretch.last]) {
        Some(stretch) => (stretch.before, stretch.deleted),
        None => (change.deps().to_vec(), BTreeSet::new()),
    };
    for (operation, counter) in operations.iter().zip(change.start_op().get()..) {
        if operation.insert {
            step.inserted.insert(origins.original((change.actor_id().clone(), counter)));
        } else if operation.action == OpType::Delete {
            let letters =
                operation.pred.iter().map(|OpId(counter, actor)| origins.original((actor.clone(), *counter)));
            deleted.extend(letters.filter(|letter| !step.inserted.remove(letter)));
        }
    }
    step.stretches.push(Stretch { before, last: change.hash(), deleted });
}

impl Step {
    fn is_empty(&self) -> bool {
        self.inserted.is_empty() && self.stretches.iter().all(|stretch| stretch.deleted.is_empty())
    }

    /// The letters of the text and those to restore, in order, each with its action.
    fn plan(&self, doc: &Automerge, text: &ObjId, origins: &Origins) -> Vec<Letter> {
        let letter = |(value, id): (Value<'_>, ObjId)| {
            let ObjId::Id(counter, actor, _) = id else { return None };
            let id = origins.original((actor, counter));
            let action = if self.inserted.contains(&id) { Action::Delete } else { Action::Keep };
            // Automerge shows an embedded object as the object replacement character.
            Some(Letter { id, content: value.as_str().unwrap_or("\u{fffc}").into(), action })
        };
        let mut plan = doc.values(text).filter_map(letter).collect();
        for stretch in self.stretches.iter().rev().filter(|stretch| !stretch.deleted.is_empty()) {
            plan = restore(plan, doc.values_at(text, &stretch.before).filter_map(letter), &stretch.deleted);
        }
        plan
    }
}

/// Adds the `deleted` letters of the text `before` to a plan, unless it has them.
fn restore(
    plan: Vec<Letter>,
    before: impl Iterator<Item = Letter>,
    deleted: &BTreeSet<LetterId>,
) -> Vec<Letter> {
    let places: BTreeMap<&LetterId, usize> = plan.iter().map(|letter| &letter.id).zip(1..).collect();
    let (mut after, mut restored) = (0, Vec::new());
    for letter in before {
        if let Some(place) = places.get(&letter.id) {
            after = *place;
        } else if deleted.contains(&letter.id) {
            restored.push((after, Letter { action: Action::Restore, ..letter }));
        }
    }
    let mut all: Vec<(usize, Letter)> = (1..).zip(plan).chain(restored).collect();
    sort::by_key(&mut all, |(place, _)| *place);
    all.into_iter().map(|(_, letter)| letter).collect()
}

/// Edits the text by a plan, and returns the message of the change.
fn carry_out(tx: &mut Transaction<'_>, text: &ObjId, plan: &[Letter]) -> Result<Option<String>, DataError> {
    let (mut at, mut copies) = (0, Copies::default());
    for run in plan.chunk_by(|one, next| one.action == next.action) {
        let content: String = run.iter().map(|letter| letter.content.as_str()).collect();
        let length = content.chars().count();
        match run[0].action {
            Action::Keep => at += length,
            Action::Delete => tx.splice_text(text, at, length.cast_signed(), "")?,
            Action::Restore => {
                let originals = run.iter().flat_map(|letter| letter.content.chars().map(|_| &letter.id));
                originals.zip(tx.pending_ops() as u64..).for_each(|(id, offset)| copies.push(offset, id));
                tx.splice_text(text, at, 0, &content)?;
                at += length;
            }
        }
    }
    Ok(copies.message())
}
