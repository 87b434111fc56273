//! Reads and writes one object of a space: in the open batch if there is one, otherwise in its own transaction.

use std::cell::Cell;

use rejoin::core::crdt::View;
use rejoin::core::engine::{Transaction, WriteError};
use rejoin::core::row::{Kind, Object};
use rejoin::core::{SpaceId, error::KeyError};
use rejoin::net::replica::Storage;
use rejoin::{Batch, Commit, Error, Space, Text, TextWriter};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

use crate::error::{Result, described, fail, thrown};
use crate::shown::Shown;
use crate::written::Written;

type Act<'a> = &'a mut dyn FnMut(&mut Transaction<'_, Storage>) -> std::result::Result<(), WriteError>;
type Run<'a> = &'a mut dyn FnMut(&mut Within<'_, '_, '_>) -> std::result::Result<(), Error>;
type EditText<'a> = &'a mut dyn FnMut(&mut TextWriter<'_, '_>) -> std::result::Result<(), Error>;
type Look<'a> = &'a mut dyn FnMut(&Shown<'_, '_>) -> std::result::Result<(), WriteError>;

/// A transaction that is open while the app's function runs.
pub trait Open {
    /// Returns the id of the transaction's space.
    fn space(&self) -> SpaceId;
    /// Runs `act` in the transaction. `object` is the object to be written, if any.
    fn act(&mut self, object: Option<&Object>, act: Act<'_>) -> std::result::Result<(), Error>;
    /// Edits a text in the transaction. A failed edit fails the whole batch, and later edits do not run.
    fn text(&mut self, text: &Text, edit: EditText<'_>);
}

environmental::environmental!(open: trait Open);

struct Within<'a, 'b, 'tx> {
    space: SpaceId,
    batch: &'a mut Batch<'b, 'tx>,
}

impl Open for Within<'_, '_, '_> {
    fn space(&self) -> SpaceId {
        self.space
    }

    fn act(&mut self, object: Option<&Object>, act: Act<'_>) -> std::result::Result<(), Error> {
        object.map_or(Ok(()), |object| self.batch.check(object))?;
        act(self.batch.rows()).map_err(Error::from)
    }

    fn text(&mut self, text: &Text, edit: EditText<'_>) {
        self.batch.text(text, edit);
    }
}

thread_local! {
    static IS_IN_STEP: Cell<bool> = const { Cell::new(false) };
}

/// Runs a function of a schema step. Its space is locked, so it may not call the database.
pub fn in_step<T>(run: impl FnOnce() -> T) -> T {
    IS_IN_STEP.set(true);
    let outcome = run();
    IS_IN_STEP.set(false);
    outcome
}

fn outside_step() -> Result<()> {
    if IS_IN_STEP.get() {
        return Err(fail(
            "BATCH",
            "a schema step cannot use the database: compute from the fields that it gets",
        ));
    }
    Ok(())
}

/// Whether a batch of a space is open.
fn is_open(space: &Space) -> bool {
    open::with(|open| open.space() == space.id()) == Some(true)
}

/// Fails if a batch of the space is open. Calls that would deadlock inside a batch check this first.
pub fn outside(space: &Space) -> Result<()> {
    outside_step()?;
    if is_open(space) {
        return Err(fail("BATCH", "this cannot be asked within a batch: do it before or after"));
    }
    Ok(())
}

/// Runs a function in a new transaction, which covers all its reads and writes of the space.
pub fn batch(space: &Space, run: &mut dyn FnMut() -> Result<()>) -> Result<Written> {
    outside_step()?;
    if is_open(space) {
        return Err(fail("BATCH", "a batch is open already: write in it"));
    }
    let mut failed = None;
    let commit = commit(space, &mut |within| {
        open::using(within, &mut *run).map_err(|error| {
            failed = Some(error);
            // Any error rolls the batch back. The caller gets the app's own error instead.
            Error::OtherSpace
        })
    });
    match failed {
        Some(error) => Err(error),
        None => Written::of(commit),
    }
}

/// Runs a function in the open batch, or in a new one.
pub fn transact(space: &Space, run: &mut dyn FnMut() -> Result<()>) -> Result<Written> {
    if is_open(space) {
        return run().map(|()| Written::later());
    }
    batch(space, run)
}

// The next functions are not generic, so that they are compiled only once.

fn commit(space: &Space, run: Run<'_>) -> Commit<()> {
    space.batch(|batch| run(&mut Within { space: space.id(), batch }))
}

fn write(space: &Space, object: &Object, act: Act<'_>) -> Result<Written> {
    outside_step()?;
    if is_open(space) {
        open::with(|open| open.act(Some(object), act)).unwrap_or(Ok(())).map_err(thrown)?;
        return Ok(Written::later());
    }
    Written::of(commit(space, &mut |within| within.act(Some(object), &mut *act)))
}

/// Reads or edits a text in the open batch. `object` is that of the text.
pub(crate) fn text(text: &Text, object: &Object, edit: EditText<'_>) -> Result<()> {
    outside_step()?;
    let mut outcome = None;
    open::with(|open| match open.act(Some(object), &mut |_| Ok(())) {
        Ok(()) => open.text(text, &mut |writer| {
            let edited = edit(writer);
            outcome = Some(edited.as_ref().copied().map_err(described));
            edited
        }),
        Err(error) => outcome = Some(Err(thrown(error))),
    });
    outcome
        .unwrap_or_else(|| Err(fail("BATCH", "an earlier edit of a text has failed, and so has this batch")))
}

/// Reads the current rows, including the writes of an open batch.
pub(crate) fn read(space: &Space, look: Look<'_>) -> Result<()> {
    outside_step()?;
    let looked = if is_open(space) {
        open::with(|open| open.act(None, &mut |tx| look(&Shown::Open(tx)))).unwrap_or(Ok(()))
    } else {
        space.read(|rows| Ok(look(&Shown::Kept(rows)))).and_then(|looked| looked.map_err(Error::from))
    };
    looked.map_err(thrown)
}

/// One object of a space, with the view that reads and writes it.
pub struct At<V> {
    /// The space.
    pub space: Space,
    /// The view.
    pub view: V,
}

/// Throws if no object can have this path.
#[wasm_bindgen(js_name = checkPath)]
pub fn check_path(path: &str) -> Result<()> {
    Object::new(Kind::LWW_MAP, path).map(drop).map_err(|error| thrown(error.into()))
}

impl<V: View> At<V> {
    /// The object at a path.
    pub fn new(space: &Space, path: &str) -> Result<Self> {
        let view = V::at(path).map_err(|error: KeyError| thrown(error.into()))?;
        Ok(Self { space: space.clone(), view })
    }

    /// Whether a batch of its space is open.
    pub fn is_open(&self) -> bool {
        is_open(&self.space)
    }

    /// Runs a write. Returns its result at once, together with the change.
    pub fn write<T>(
        &self,
        mut act: impl FnMut(&V, &mut Transaction<'_, Storage>) -> std::result::Result<T, WriteError>,
    ) -> Result<(T, Written)> {
        let mut value = None;
        let written = write(&self.space, self.view.object(), &mut |tx| {
            value = Some(act(&self.view, tx)?);
            Ok(())
        })?;
        Ok((value.expect("it was run, and did not fail"), written))
    }

    /// Writes a value. With `force`, that counts even if the value is already there.
    pub fn put(
        &self,
        force: bool,
        mut act: impl FnMut(&V, &mut Transaction<'_, Storage>) -> std::result::Result<(), WriteError>,
    ) -> Result<Written> {
        write(&self.space, self.view.object(), &mut |tx| {
            tx.force(force);
            let outcome = act(&self.view, tx);
            tx.force(false);
            outcome
        })
    }

    /// Runs a read, in the open transaction if there is one.
    pub fn read<T>(
        &self,
        mut look: impl FnMut(&V, &Shown<'_, '_>) -> std::result::Result<T, WriteError>,
    ) -> Result<T> {
        let mut value = None;
        read(&self.space, &mut |rows| {
            value = Some(look(&self.view, rows)?);
            Ok(())
        })?;
        Ok(value.expect("it was run, and did not fail"))
    }
}

/// Converts a count to a JavaScript number.
pub fn count(count: usize) -> JsValue {
    JsValue::from_f64(count as f64)
}

/// Converts a JavaScript number to a count. NaN and negative numbers give 0, and Infinity gives the maximum.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it ends at the ends")]
pub const fn whole(number: f64) -> usize {
    number as usize
}

/// Like [`whole`], but rounds up, and refuses NaN and negative numbers. Use it where a count of 0 would hide a mistake.
pub fn amount(number: f64, refusal: &str) -> Result<usize> {
    if number >= 0.0 { Ok(whole(number.ceil())) } else { Err(fail("VALUE", refusal)) }
}
