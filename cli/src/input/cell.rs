//! Values as cells of CSV. An apostrophe guards text that a spreadsheet or an import would take for something else.

use rejoin::Value;

use super::Place;
use super::json::Raw;

/// The name of the column that holds the keys.
pub(crate) const KEY: &str = "key";
/// The starts of formulas, also in their wide forms, and of JSON.
const SIGNS: [char; 10] = ['=', '+', '-', '@', '＝', '＋', '－', '＠', '{', '['];

/// The cell that shows a value. Null is an empty cell, and a nested value is JSON.
pub(crate) fn of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Text(text) if needs_guard(text) => format!("'{text}"),
        Value::Text(text) => text.clone(),
        other => serde_json::json!(other).to_string(),
    }
}

/// The text of a guarded cell. Another apostrophe, as in `'tis`, is no guard.
pub(super) fn guarded(cell: &str) -> Option<&str> {
    cell.strip_prefix('\'').filter(|text| needs_guard(text))
}

/// The value of a cell that holds a JSON object or array.
pub(super) fn nested(cell: &str) -> Option<Value> {
    cell.starts_with(['{', '[']).then(|| Raw { text: cell.into(), place: Place::START }.parse().ok())?
}

fn needs_guard(text: &str) -> bool {
    // Text that looks guarded needs one more guard.
    let text = text.trim_start_matches('\'');
    let is_number = || {
        text.starts_with(|first: char| first.is_ascii_digit() || first == '.')
            && text.replace(',', ".").parse::<f64>().is_ok()
    };
    text.is_empty()
        || text.starts_with(SIGNS)
        || text.trim() != text
        || ["true", "false"].iter().any(|word| text.eq_ignore_ascii_case(word))
        || text == KEY
        || is_number()
}
