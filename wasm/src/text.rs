//! A native text, or the text as one widget shows it.

use std::cell::RefCell;
use std::ops::Range;

use js_sys::{Array, Object};
use rejoin::core::crdt::TextView;
use rejoin::core::crdt::text::LoadedText;
use rejoin::core::row::DataError;
use rejoin::{Grow, Space, TextAnchor, TextEditor, TextSpan, TextWriter, Unit, Value};
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast, JsValue};

use crate::at::{self, At, count, whole};
use crate::error::{Result, fail, thrown};
use crate::value::{self, from_js, set, to_js};
use crate::written::Written;

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"
/** One edit of a text. `text` is the new text, or the name of a mark. */
export type TextOperation = [
  kind: "replace" | "set" | "mark" | "unmark" | "block" | "embed", from: number, to: number, text: string, value?: unknown, grow?: string | undefined,
];
"#;

/// A text that several people edit at once.
#[wasm_bindgen]
pub struct Text {
    at: At<TextView>,
    unit: Unit,
    state: RefCell<State>,
}

enum State {
    Current(rejoin::Text),
    Editor(TextEditor),
    Closed,
}

enum Operation {
    Replace(Range<usize>, String),
    Set(String),
    Mark(Range<usize>, String, Value, Option<Grow>),
    Unmark(Range<usize>, String),
    Block(usize, Value),
    Embed(usize, Value),
}

impl Operation {
    fn parse(js: &JsValue) -> Result<Self> {
        let parts: &Array = js.unchecked_ref();
        let (range, text) = (range(&parts.get(1), &parts.get(2))?, value::text(&parts.get(3))?);
        let value = || from_js(&parts.get(4));
        Ok(match parts.get(0).as_string().as_deref() {
            Some("replace") => Self::Replace(range, text),
            Some("set") => Self::Set(text),
            Some("mark") => Self::Mark(range, text, value()?, grow(&parts.get(5))?),
            Some("unmark") => Self::Unmark(range, text),
            Some("block") => Self::Block(range.start, value()?),
            Some("embed") => Self::Embed(range.start, value()?),
            _ => return Err(fail("VALUE", "this is no edit of a text")),
        })
    }

    fn apply(&self, writer: &mut TextWriter<'_, '_>) -> rejoin::Result<()> {
        match self {
            Self::Replace(range, text) => writer.replace(range.clone(), text),
            Self::Set(text) => writer.set(text),
            Self::Mark(range, name, value, None) => writer.mark(range.clone(), name, value),
            Self::Mark(range, name, value, Some(grow)) => {
                writer.mark_growing(range.clone(), name, value, *grow)
            }
            Self::Unmark(range, name) => writer.unmark(range.clone(), name),
            Self::Block(at, value) => writer.set_block(*at, value),
            Self::Embed(at, value) => writer.embed(*at, value),
        }
    }
}

fn position(js: &JsValue) -> Result<usize> {
    let number = js.as_f64().filter(|number| *number >= 0.0 && number.fract() == 0.0);
    number.map(whole).ok_or_else(|| fail("VALUE", "a position in a text is a whole number, and not negative"))
}

fn range(from: &JsValue, to: &JsValue) -> Result<Range<usize>> {
    let range = position(from)?..position(to)?;
    if range.start > range.end {
        return Err(fail("VALUE", "this range ends before it starts: give two positions, and no length"));
    }
    Ok(range)
}

fn grow(js: &JsValue) -> Result<Option<Grow>> {
    Ok(Some(match js.as_string().as_deref() {
        None if js.is_undefined() => return Ok(None),
        Some("none") => Grow::None,
        Some("before") => Grow::Before,
        Some("after") => Grow::After,
        Some("both") => Grow::Both,
        _ => return Err(fail("VALUE", "`grow` is one of none, before, after and both")),
    }))
}

fn span(span: &TextSpan) -> JsValue {
    let (object, marks) = (Object::new(), Object::new());
    for (name, value) in &span.marks {
        set(&marks, name, &to_js(value));
    }
    set(&object, "text", &JsValue::from_str(&span.text));
    set(&object, "marks", &marks);
    object.into()
}

fn closed() -> JsValue {
    fail("CLOSED", "this editor is closed: open another one with editor()")
}

impl Text {
    /// The text at a path.
    pub fn new(space: &Space, path: &str, unit: Unit) -> Result<Self> {
        let state = RefCell::new(State::Current(space.text(path).units(unit)));
        Ok(Self { at: At::new(space, path)?, unit, state })
    }

    fn with_state(&self, unit: Unit, state: State) -> Self {
        let at = At { space: self.at.space.clone(), view: self.at.view.clone() };
        Self { at, unit, state: RefCell::new(state) }
    }

    /// The library's handle, for calls outside a batch.
    fn handle(&self) -> Result<rejoin::Text> {
        at::outside(&self.at.space)?;
        match &*self.state.borrow() {
            State::Current(text) => Ok(text.clone()),
            State::Editor(editor) => Ok((**editor).clone()),
            State::Closed => Err(closed()),
        }
    }

    /// The library's handle, if a call belongs to the open batch. An editor takes no part in batches.
    fn in_batch(&self) -> Option<rejoin::Text> {
        match &*self.state.borrow() {
            State::Current(text) if self.at.is_open() => Some(text.clone()),
            _ => None,
        }
    }

    /// Reads the text: in the open batch with `loaded`, and otherwise with `current`.
    fn read<T>(
        &self,
        loaded: impl Fn(&LoadedText) -> std::result::Result<T, DataError>,
        current: impl FnOnce(&rejoin::Text) -> rejoin::Result<T>,
    ) -> Result<T> {
        let Some(text) = self.in_batch() else { return current(&self.handle()?).map_err(thrown) };
        let mut found = None;
        at::text(&text, self.at.view.object(), &mut |writer| {
            found = Some(loaded(writer.loaded()));
            Ok(())
        })?;
        found.expect("it was run, and did not fail").map_err(|error| thrown(error.into()))
    }
}

#[wasm_bindgen]
impl Text {
    /// The same text, with positions in another unit.
    pub fn units(&self, unit: &str) -> Result<Text> {
        let unit = match unit {
            "utf16" => Unit::Utf16,
            "chars" => Unit::Chars,
            "bytes" => Unit::Bytes,
            _ => return Err(fail("VALUE", "a unit is one of utf16, chars and bytes")),
        };
        let text = self.in_batch().map_or_else(|| self.handle(), Ok)?;
        Ok(self.with_state(unit, State::Current(text.units(unit))))
    }

    /// Opens the text for one widget.
    pub fn editor(&self) -> Result<Text> {
        Ok(self.with_state(self.unit, State::Editor(self.handle()?.editor().map_err(thrown)?)))
    }

    /// Takes the changes of other writers into an editor, and returns them.
    #[wasm_bindgen(
        js_name = catchUp,
        unchecked_return_type = "{ edits: [number, number, string][]; marks: boolean }"
    )]
    pub fn catch_up(&self) -> Result<Object> {
        at::outside(&self.at.space)?;
        let State::Editor(editor) = &*self.state.borrow() else { return Err(closed()) };
        let (changes, edits, object) = (editor.catch_up().map_err(thrown)?, Array::new(), Object::new());
        for edit in &changes.edits {
            edits.push(&Array::of3(&count(edit.at), &count(edit.delete), &JsValue::from_str(&edit.insert)));
        }
        set(&object, "edits", &edits);
        set(&object, "marks", &changes.marks.into());
        Ok(object)
    }

    /// Frees an editor.
    pub fn close(&self) {
        self.state.replace(State::Closed);
    }

    /// Reads the whole text.
    pub fn get(&self) -> Result<String> {
        self.read(|text| Ok(text.to_string()), rejoin::Text::get)
    }

    /// Returns the length.
    #[wasm_bindgen(unchecked_return_type = "number")]
    pub fn len(&self) -> Result<JsValue> {
        self.read(|text| Ok(text.len(self.unit)), rejoin::Text::len).map(count)
    }

    /// Reads a range.
    pub fn slice(&self, from: &JsValue, to: &JsValue) -> Result<String> {
        let range = range(from, to)?;
        self.read(|text| text.slice(self.unit, range.clone()), |text| text.slice(range.clone()))
    }

    /// Reads a range as runs of equal marks.
    pub fn spans(&self, from: &JsValue, to: &JsValue) -> Result<Array> {
        let range = range(from, to)?;
        let spans =
            self.read(|text| text.spans_in(self.unit, range.clone()), |text| text.spans_in(range.clone()))?;
        Ok(spans.iter().map(span).collect())
    }

    /// The text as Markdown.
    pub fn markdown(&self) -> Result<String> {
        self.handle()?.to_markdown().map_err(thrown)
    }

    /// The text as HTML.
    pub fn html(&self) -> Result<String> {
        self.handle()?.to_html().map_err(thrown)
    }

    /// A cursor that stays with the letter after a position, or with the one before it.
    pub fn cursor(&self, at: &JsValue, is_after: bool) -> Result<String> {
        let (text, at) = (self.handle()?, position(at)?);
        let anchor = if is_after { text.cursor_after(at) } else { text.cursor(at) };
        Ok(anchor.map_err(thrown)?.to_string())
    }

    /// The position of a cursor.
    #[wasm_bindgen(unchecked_return_type = "number")]
    pub fn position(&self, cursor: &JsValue) -> Result<JsValue> {
        let anchor = cursor.as_string().and_then(|cursor| cursor.parse::<TextAnchor>().ok());
        let anchor = anchor.ok_or_else(|| fail("VALUE", "this is no cursor: use what cursor() returned"))?;
        self.handle()?.position(&anchor).map(count).map_err(thrown)
    }

    /// Writes edits as one transaction. Outside a batch, a single large edit takes several.
    pub fn write(
        &self,
        #[wasm_bindgen(unchecked_param_type = "TextOperation[]")] operations: &Array,
    ) -> Result<Written> {
        let operations = operations.iter().map(|js| Operation::parse(&js)).collect::<Result<Vec<_>>>()?;
        let apply =
            &mut |writer: &mut TextWriter<'_, '_>| operations.iter().try_for_each(|it| it.apply(writer));
        if let Some(text) = self.in_batch() {
            return at::text(&text, self.at.view.object(), apply).map(|()| Written::later());
        }
        let text = self.handle()?;
        Written::of(match &operations[..] {
            [Operation::Replace(range, letters)] => text.replace(range.clone(), letters),
            [Operation::Set(letters)] => text.set(letters),
            _ => text.edit(apply),
        })
    }

    /// Stores the same text in fewer rows.
    pub fn compact(&self) -> Result<Written> {
        Written::of(self.handle()?.compact())
    }
}
