//! Writes a table as CSV. One pass over a snapshot finds the columns, and a second one writes the rows.

use std::collections::BTreeSet;
use std::iter::once;
use std::ops::ControlFlow;

use rejoin::{Node, Value};

use super::Named;
use crate::answer::{Answer, CHUNK_BYTES, Part};
use crate::commands::data;
use crate::failure::Failure;
use crate::input::cell;

/// As many as a spreadsheet has.
const COLUMNS: usize = 16_384;

pub(in crate::commands) fn export(node: &Node, target: &str, answer: &mut Answer<'_>) -> Result<(), Failure> {
    let named = Named::resolve(node, target)?;
    if named.table.is_empty()? {
        let only_tables = |words| Failure::other(format!("only a table has a CSV form, and {words}"));
        return Err(named.other_kind()?.map_or_else(|| data::nothing(target), only_tables));
    }
    let all = named.table.query();
    let (scan, mut names) = (all.scan(None)?, BTreeSet::new());
    scan.visit(|_, _, record| {
        if let Value::Map(fields) = record {
            names.extend(fields.into_keys());
        }
        if names.len() < COLUMNS { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    if names.len() >= COLUMNS {
        return Err(Failure::other(format!("{target} needs more than {COLUMNS} columns; export it as JSON")));
    }
    let mut text = String::new();
    push_row(
        &mut text,
        once(cell::KEY.to_owned()).chain(names.iter().map(|name| cell::of(&name.as_str().into()))),
    );
    scan.visit(|_, key, record| {
        let cells = names.iter().map(|name| record.as_map().and_then(|it| it.get(name)).map(cell::of));
        // The end of the answer ends the last line.
        text.push('\n');
        push_row(&mut text, once(key_cell(&key)).chain(cells.map(Option::unwrap_or_default)));
        if text.len() < CHUNK_BYTES {
            return ControlFlow::Continue(());
        }
        answer.part(Part::Json(std::mem::take(&mut text)))
    })?;
    let _ = answer.part(Part::Json(text));
    let _ = answer.part(Part::End);
    Ok(())
}

/// `17` and `"17"` are one key, so it needs no guard while a spreadsheet keeps all its digits.
fn key_cell(key: &Value) -> String {
    match key.spellings() {
        Some([Value::Int(number), ..]) if number.unsigned_abs() < 10_u64.pow(15) => number.to_string(),
        Some([.., text]) => cell::of(&text),
        None => cell::of(key),
    }
}

fn push_row(text: &mut String, cells: impl Iterator<Item = String>) {
    for (at, cell) in cells.enumerate() {
        if at > 0 {
            text.push(',');
        }
        // Some spreadsheets split at the other separators too.
        if cell.contains([',', ';', '\t', '|', '"', '\r', '\n']) {
            text.extend(["\"", &cell.replace('"', "\"\""), "\""]);
        } else {
            text.push_str(&cell);
        }
    }
}
