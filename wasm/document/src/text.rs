//! Texts in a document. Positions count UTF-16 units, as JavaScript's strings do.

use js_sys::{Array, Object};
use rejoin_core::crdt::document::automerge::marks::{ExpandMark, Mark};
use rejoin_core::crdt::document::automerge::transaction::Transactable;
use rejoin_core::crdt::document::automerge::{Automerge, Cursor, CursorPosition, ObjId, ObjType, ReadDoc};
use rejoin_core::crdt::document::{self, Splice, check_place, find_text, find_text_at, plain, splices};
use rejoin_core::row::DataError;
use rejoin_js::value::{from_js, set, text, to_js};
use rejoin_js::{Result, fail};
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast, JsValue};

use crate::document::{Document, parse, place, thrown};
use crate::rows::Thrown;

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"
/** One edit of a text: at position `at`, remove `remove` units and insert `insert`. */
export type Step = [at: number, remove: number, insert: string];
"#;

#[wasm_bindgen]
extern "C" {
    /// See the TypeScript above.
    #[wasm_bindgen(typescript_type = "Step")]
    pub type Step;
}

fn wrong(what: impl std::fmt::Display) -> DataError {
    DataError::Document(what.to_string().into())
}

#[wasm_bindgen]
impl Document {
    /// The text at a path; undefined when there is none.
    pub fn text(&mut self, path: &str) -> Result<Option<String>> {
        document::text(self.now()?, path).map_err(thrown)
    }

    /// Applies steps to a text in order, as one change.
    pub fn splice(&mut self, path: &str, steps: Vec<Step>) -> Result<()> {
        let step = |step: &Step| {
            let part = |index| step.unchecked_ref::<Array>().get(index);
            Ok(Splice { at: place(&part(0))?, delete: place(&part(1))?, insert: text(&part(2))? })
        };
        let steps = steps.iter().map(step).collect::<Result<Vec<_>>>()?;
        self.write(|loaded, tx| loaded.splice_all(tx, path, &steps))
    }

    /// Replaces the content of a text, and writes only what differs.
    #[wasm_bindgen(js_name = updateText)]
    pub fn update_text(&mut self, path: &str, new: &JsValue) -> Result<()> {
        let new = text(new)?;
        self.write(|loaded, tx| loaded.update_text(tx, path, &new))
    }

    /// Creates a text with a starter content, unless something is at the path.
    #[wasm_bindgen(js_name = seedText)]
    pub fn seed_text(&mut self, path: &str, starter: &JsValue) -> Result<()> {
        let starter = text(starter)?;
        self.write(|loaded, tx| loaded.seed_text(tx, path, &starter))
    }

    /// Marks a range of a text. `grows` sets the edges at which new text is marked too.
    pub fn mark(
        &mut self,
        path: &str,
        from: f64,
        to: f64,
        name: &str,
        value: &JsValue,
        grows: &str,
    ) -> Result<()> {
        let (from, to) = (place(&from.into())?, place(&to.into())?);
        let scalar = document::scalar(&from_js(value)?);
        let scalar = scalar.ok_or_else(|| fail("DATA", "a mark is no list and no object"))?;
        let grows = match grows {
            "before" => ExpandMark::Before,
            "after" => ExpandMark::After,
            "both" => ExpandMark::Both,
            _ => ExpandMark::None,
        };
        self.write(|loaded, tx| {
            loaded.edit_at(tx, path, ObjType::Text, |tx, text| {
                let length = tx.length(text);
                if from >= to || to > length {
                    let what =
                        format_args!("there is nothing between {from} and {to}: the text ends at {length}");
                    return Err(Thrown::from(wrong(what)));
                }
                check_place(tx, text, from)?;
                check_place(tx, text, to)?;
                let mark = Mark::new(name.to_owned(), scalar, from, to);
                tx.mark(text, mark, grows).map_err(|error| DataError::from(error).into())
            })
        })
    }

    /// The marks of a text.
    pub fn marks(&mut self, path: &str) -> Result<Array> {
        let doc = self.now()?;
        let Some(text) = find_text(doc, path).map_err(thrown)? else { return Ok(Array::new()) };
        let mark = |mark: Mark| {
            let object = Object::new();
            set(&object, "from", &JsValue::from_f64(mark.start as f64));
            set(&object, "to", &JsValue::from_f64(mark.end as f64));
            set(&object, "name", &mark.name().into());
            set(&object, "value", &to_js(&plain(mark.value())));
            JsValue::from(object)
        };
        Ok(doc.marks(text).map_err(thrown)?.into_iter().map(mark).collect())
    }

    /// Creates a cursor that stays before the character at a position, or at the end.
    pub fn cursor(&mut self, path: &str, at: f64) -> Result<String> {
        let at = place(&at.into())?;
        let (doc, text) = self.there(path)?;
        let length = doc.length(&text);
        if at > length {
            return Err(thrown(wrong(format_args!("the text ends at {length}: there is no place {at}"))));
        }
        check_place(doc, &text, at).map_err(thrown)?;
        let position = if at == length { CursorPosition::End } else { CursorPosition::Index(at) };
        doc.get_cursor(&text, position, None).map(|cursor| cursor.to_string()).map_err(thrown)
    }

    /// Returns the current position of a cursor.
    pub fn position(&mut self, path: &str, cursor: &str) -> Result<usize> {
        // Cursors come from other devices, and Automerge panics on some malformed ones.
        let cursor = Some(cursor).filter(|text| is_cursor(text)).and_then(|text| Cursor::try_from(text).ok());
        let cursor = cursor.ok_or_else(|| fail("DATA", "this is no cursor: use what `cursor` gave"))?;
        let (doc, text) = self.there(path)?;
        doc.get_cursor_position(&text, &cursor, None).map_err(thrown)
    }

    /// Returns the steps from a text at one version to the current text. Undefined if they cannot be computed.
    pub fn splices(&mut self, path: &str, from: &str) -> Result<Option<Vec<Step>>> {
        let from = parse(from)?;
        let doc = self.now()?;
        let Some(text) = find_text(doc, path).map_err(thrown)? else { return Ok(None) };
        // If another text was at this path, its positions do not apply to this one.
        if find_text_at(doc, path, &from).ok().flatten().is_some_and(|before| before != text) {
            return Ok(None);
        }
        let steps = splices(doc, &text, &from, &document::version(doc));
        let step = |step: Splice| {
            let number = |number: usize| JsValue::from_f64(number as f64);
            Array::of3(&number(step.at), &number(step.delete), &step.insert.into()).unchecked_into()
        };
        Ok(steps.map(|steps| steps.into_iter().map(step).collect()))
    }
}

/// Whether a string has the form of a cursor: start, end, or an operation number and its actor.
fn is_cursor(text: &str) -> bool {
    let is_of = |part: &str, radix| !part.is_empty() && part.chars().all(|digit| digit.is_digit(radix));
    let id = text.trim_prefix('-').split_once('@');
    matches!(text, "s" | "e") || id.is_some_and(|(number, actor)| is_of(number, 10) && is_of(actor, 16))
}

impl Document {
    /// Returns the text at a path. Fails if there is none.
    fn there(&mut self, path: &str) -> Result<(&Automerge, ObjId)> {
        let doc = self.now()?;
        let text = find_text(doc, path).map_err(thrown)?;
        let text = text.ok_or_else(|| fail("DATA", "there is no text yet: write one first"))?;
        Ok((doc, text))
    }
}
