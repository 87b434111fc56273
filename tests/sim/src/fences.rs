//! A workload for fenced values: any machine writes with any token, so most writes are those of deposed leaders.

use rejoin_core::Value;
use rejoin_core::crdt::FencedView;
use rejoin_core::engine::WriteError;
use rejoin_core::row::{ReadRows, WriteRows};

use crate::draw::Draw;

fn view() -> FencedView {
    FencedView::at("views/x").expect("a path")
}

/// Writes with a token near the highest one that the machine has seen. The value repeats the token.
pub(crate) fn write<W: WriteRows<Error = WriteError>>(tx: &mut W, draw: &mut Draw) -> Result<(), WriteError> {
    let token = (token(tx)? + draw.below(5)).saturating_sub(2) % (1 << 40);
    view().put(tx, token, Value::Int(token.cast_signed())).map(drop)
}

/// Returns the token that a machine shows. No local write and no undo may lower it.
pub(crate) fn token<R: ReadRows>(rows: &R) -> Result<u64, R::Error> {
    Ok(view().get(rows)?.map_or(0, |(token, _)| token))
}
