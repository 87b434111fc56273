//! The API for undo and redo. `derived/undo.rs` keeps the stack, and `crdt/undo.rs` says what an undo writes.

use alloc::vec::Vec;

use crate::boundary::Now;
use crate::crdt::take_back;
use crate::derived::undo::Direction;
use crate::engine::machine::Engine;
use crate::id::Dot;
use crate::replica::{Transaction, WriteError};
use crate::row::RowKey;
use crate::row::Undone;
use crate::store::{Store, StoreError};

/// Reverts the edits of text in one undo step, and adds the outcome to the counts.
///
/// The engine never loads a document, so its host passes the edits to `Loaded::revert`.
pub type RevertText<'a, S> =
    &'a dyn Fn(&mut Transaction<'_, S>, &[RowKey], &mut Undone) -> Result<(), WriteError>;

impl<S: Store> Engine<S> {
    /// Keeps up to `limit` local transactions for undo, also across restarts. 0, the default, drops those that are kept.
    /// They take at most [`crate::limits::UNDO_BYTES`], and the oldest are dropped first. Durable with the next commit.
    pub fn keep_undo(&mut self, limit: u32) -> Result<(), StoreError> {
        self.health()?;
        self.space.undo.set_limit(&mut self.space.overlay, limit);
        Ok(())
    }

    /// The limit that [`Engine::keep_undo`] has set.
    pub const fn undo_limit(&self) -> u32 {
        self.space.undo.limit
    }

    /// The number of transactions that can be undone, and of those that can be redone.
    pub fn undo_depth(&self) -> (usize, usize) {
        self.space.undo.depth()
    }

    /// Reverts the newest local transaction with a new one, which only [`Engine::redo`] can revert. `None` if none is kept.
    ///
    /// If no row can be reverted, [`Undone::rows`] is 0, and the next undo goes on with the transaction before.
    pub fn undo(&mut self, now: Now) -> Result<(Option<Undone>, Option<Dot>), WriteError> {
        self.revert(now, Direction::Undo, None)
    }

    /// Repeats what the last [`Engine::undo`] has reverted, in rows that have not changed since. Any other local transaction
    /// drops what could be redone.
    pub fn redo(&mut self, now: Now) -> Result<(Option<Undone>, Option<Dot>), WriteError> {
        self.revert(now, Direction::Redo, None)
    }

    /// Like [`Engine::undo`], and reverts edits of text too.
    pub fn undo_with(
        &mut self,
        now: Now,
        text: RevertText<'_, S>,
    ) -> Result<(Option<Undone>, Option<Dot>), WriteError> {
        self.revert(now, Direction::Undo, Some(text))
    }

    /// Like [`Engine::redo`], and repeats edits of text too.
    pub fn redo_with(
        &mut self,
        now: Now,
        text: RevertText<'_, S>,
    ) -> Result<(Option<Undone>, Option<Dot>), WriteError> {
        self.revert(now, Direction::Redo, Some(text))
    }

    /// Makes the next edit of text begin a new undo step, even without a pause.
    pub const fn end_undo_step(&mut self) {
        self.space.undo.end_step();
    }

    /// Like [`Engine::write`] for automatic work. Undo and redo ignore the transaction.
    pub fn write_unnoted<T, E: From<WriteError>>(
        &mut self,
        now: Now,
        write: impl FnOnce(&mut Transaction<'_, S>) -> Result<T, E>,
    ) -> Result<(T, Option<Dot>), E> {
        self.write_by(now, |space| space.without_undo(|space| space.transact(now, write)))
    }

    fn revert(
        &mut self,
        now: Now,
        direction: Direction,
        text: Option<RevertText<'_, S>>,
    ) -> Result<(Option<Undone>, Option<Dot>), WriteError> {
        self.tell_time(now);
        self.health()?;
        let space = &mut self.space;
        let Some(act) = space.undo.begin_revert(&space.overlay, direction)? else { return Ok((None, None)) };
        let result = space.transact(now, |transaction| {
            let mut undone = take_back(transaction, &act)?;
            let edits: Vec<RowKey> = act
                .rows
                .iter()
                .filter(|did| did.is_typing() && !did.is_letters())
                .map(|did| did.key.clone())
                .collect();
            match text {
                Some(revert) => revert(transaction, &edits, &mut undone)?,
                None => undone.fixed += edits.len() as u64,
            }
            Ok(Some(undone))
        });
        space.undo.end_revert(&mut space.overlay, result.is_err());
        result
    }
}
