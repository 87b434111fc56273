//! The table of the workload of data types: inserts, patches and removals of a few records.

use std::ops::ControlFlow;

use rejoin_core::Value;
use rejoin_core::crdt::{Keys, TableView};
use rejoin_core::engine::WriteError;
use rejoin_core::row::{FieldEdit, Fields, ReadRows};

use crate::draw::Draw;
use crate::rows::Rows;

fn table() -> TableView {
    TableView::at("views/x").expect("a path")
}

/// Changes one record. Each write has a new value, so it is a visible change that undo must take back.
pub(crate) fn write(tx: &mut Rows<'_, '_>, draw: &mut Draw) -> Result<(), WriteError> {
    let [key, value] = [3, 1 << 40].map(|end| Value::Int(draw.below(end).cast_signed()));
    let name = ["a", "b", "c"][draw.index(3)];
    match draw.below(6) {
        0 => table().remove(tx, &key),
        1 => table().insert(tx, &key, [(name.into(), value)].into()),
        2 => table().upsert(tx, &key, vec![FieldEdit::of(name, Some(value))]),
        _ => table().patch(tx, &key, vec![FieldEdit::of(name, Some(value))]).map(drop),
    }
}

/// All keys and records.
pub(crate) fn shown<R: ReadRows>(rows: &R) -> Result<Vec<(Value, Fields)>, R::Error> {
    let mut records = Vec::new();
    table().visit(rows, &Keys::All, |key, record| {
        records.push((key, record.into_fields()));
        ControlFlow::Continue(())
    })?;
    Ok(records)
}
