//! Writes a space or an object as JSON, row by row, from one snapshot.

use std::ops::ControlFlow;

use rejoin::core::crdt::document::{self, Loaded};
use rejoin::core::crdt::{
    BoundedCounterView, DocumentView, FencedView, FlagView, GCounterView, Keys, ListView, LogView,
    LwwMapView, LwwRegisterView, MvRegisterView, OrSetView, PnCounterView, QueueView, TableView, TextView,
};
use rejoin::core::row::{Kind, Object, ReadRows};
use rejoin::core::value::decode_element;
use rejoin::{Node, Result, Snapshot, Value};
use rejoin_forms::Keyed;
use rejoin_forms::Pair;
use rejoin_forms::text::Whole;
use serde::Serialize;
use serde_json::json;

use super::resolve;
use super::{data, documents, queue, sequences};
use crate::answer::{Answer, CHUNK_BYTES, Part};
use crate::failure::Failure;

pub(super) fn export(
    node: &Node,
    target: &str,
    is_pretty: bool,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (space, path) = resolve::space_or_object(node, target)?;
    let snapshot = space.snapshot()?;
    let objects = match path {
        Some(path) => kinds_at(&snapshot, path)?.into_iter().map(|kind| (path.to_owned(), kind)).collect(),
        None => snapshot.objects()?,
    };
    let mut out = Out { answer, text: String::new(), is_pretty, depth: 0, is_first: true };
    match (path, &objects[..]) {
        (Some(_), []) => return Err(data::nothing(target)),
        (Some(path), [(_, kind)]) => out.object(&snapshot, path, *kind)?,
        // A whole space, or several kinds at one path.
        _ => out.within(['[', ']'], |out| {
            objects.iter().try_for_each(|(path, kind)| out.described(&snapshot, path, *kind))
        })?,
    }
    let _ = out.answer.part(Part::Json(out.text));
    let _ = answer.part(Part::End);
    Ok(())
}

/// The kinds that have rows at a path.
pub(super) fn kinds_at(snapshot: &Snapshot, path: &str) -> Result<Vec<Kind>> {
    let mut kinds = Vec::new();
    for kind in (0..=u8::MAX).map(Kind) {
        snapshot.rows().scan(&Object::new(kind, path)?, &[], &mut |_, _| {
            kinds.push(kind);
            ControlFlow::Break(())
        })?;
    }
    Ok(kinds)
}

struct Out<'a, 'b> {
    answer: &'a mut Answer<'b>,
    text: String,
    is_pretty: bool,
    depth: usize,
    /// The open array or object is still empty.
    is_first: bool,
}

impl Out<'_, '_> {
    fn described(&mut self, snapshot: &Snapshot, path: &str, kind: Kind) -> Result<()> {
        if !self.answer.is_heard() {
            return Ok(());
        }
        self.next().within(['{', '}'], |out| {
            let _ = out.field("kind").value(&kind.to_string());
            let _ = out.field("path").value(&path);
            if kind == Kind::DOCUMENT {
                let _ = out.field("texts").value(&documents::texts(load(snapshot, path)?.doc())?);
            }
            out.field("value").object(snapshot, path, kind)
        })
    }

    fn object(&mut self, snapshot: &Snapshot, path: &str, kind: Kind) -> Result<()> {
        let rows = &snapshot.rows();
        let whole = match kind {
            Kind::LWW_MAP if is_object(snapshot, path)? => {
                let field = |out: &mut Self, key: Value, value| {
                    out.field(key.as_str().unwrap_or_default()).value(&value)
                };
                return self.within(['{', '}'], |out| {
                    Ok(LwwMapView::at(path)?.visit(rows, &Keys::All, |key, value| field(out, key, value))?)
                });
            }
            Kind::LWW_MAP | Kind::TABLE | Kind::OR_SET | Kind::LIST | Kind::LOG | Kind::QUEUE => {
                return self.within(['[', ']'], |out| out.items(snapshot, path, kind));
            }
            Kind::PN_COUNTER => json!(PnCounterView::at(path)?.value(rows)?),
            Kind::G_COUNTER => json!(GCounterView::at(path)?.value(rows)?),
            Kind::BOUNDED_COUNTER => json!(BoundedCounterView::at(path)?.value(rows)?),
            Kind::LWW_REGISTER => json!(LwwRegisterView::at(path)?.get(rows)?),
            Kind::MV_REGISTER => json!(Value::distinct(MvRegisterView::at(path)?.values(rows)?)),
            Kind::FENCED => json!(
                FencedView::at(path)?
                    .get(rows)?
                    .map(|(token, value)| json!({ "token": token, "value": value }))
            ),
            Kind::FLAG => json!(FlagView::at(path)?.is_enabled(rows)?),
            Kind::TEXT => json!(Whole::from(TextView::at(path)?.load(rows)?.spans())),
            Kind::DOCUMENT => {
                json!(document::value(load(snapshot, path)?.doc(), "")?.as_ref().map(documents::as_json))
            }
            _ => {
                let mut count = 0;
                rows.scan(&Object::new(kind, path)?, &[], &mut |_, _| {
                    count += 1_u64;
                    ControlFlow::Continue(())
                })?;
                json!({ "rows": count })
            }
        };
        let _ = self.value(&whole);
        Ok(())
    }

    fn items(&mut self, snapshot: &Snapshot, path: &str, kind: Kind) -> Result<()> {
        let rows = &snapshot.rows();
        match kind {
            Kind::LWW_MAP => LwwMapView::at(path)?
                .visit(rows, &Keys::All, |key, value| self.next().value(&Pair { key, value }))?,
            Kind::TABLE => TableView::at(path)?.visit(rows, &Keys::All, |key, record| {
                self.next().value(&Keyed { key, record: Value::Map(record.into_fields()) })
            })?,
            Kind::OR_SET => {
                OrSetView::at(path)?.visit(rows, &Keys::All, |element| self.next().value(&element))?
            }
            Kind::LOG => {
                LogView::at(path)?.visit(rows, None, |entry| self.next().value(&sequences::line(&entry)))?
            }
            Kind::QUEUE => QueueView::at(path)?.visit(rows, |job| self.next().value(&queue::job(&job)))?,
            _ => {
                _ = ListView::at(path)?
                    .items(rows)?
                    .iter()
                    .try_for_each(|item| self.next().value(&item.value))
            }
        }
        Ok(())
    }

    fn within(&mut self, [open, close]: [char; 2], fill: impl FnOnce(&mut Self) -> Result<()>) -> Result<()> {
        self.text.push(open);
        (self.depth, self.is_first) = (self.depth + 1, true);
        fill(self)?;
        self.depth -= 1;
        if !std::mem::take(&mut self.is_first) {
            self.text += &self.line_break();
        }
        self.text.push(close);
        Ok(())
    }

    fn line_break(&self) -> String {
        if self.is_pretty { format!("\n{}", "  ".repeat(self.depth)) } else { String::new() }
    }

    fn next(&mut self) -> &mut Self {
        if !std::mem::take(&mut self.is_first) {
            self.text.push(',');
        }
        self.text += &self.line_break();
        self
    }

    fn field(&mut self, name: &str) -> &mut Self {
        let _ = self.next().value(&name);
        self.text += if self.is_pretty { ": " } else { ":" };
        self
    }

    /// Breaks when the reader has gone.
    fn value(&mut self, value: &impl Serialize) -> ControlFlow<()> {
        let text = match self.is_pretty {
            true => serde_json::to_string_pretty(value).map(|text| text.replace('\n', &self.line_break())),
            false => serde_json::to_string(value),
        };
        self.text += &text.expect("stored values have a JSON form");
        if self.text.len() < CHUNK_BYTES && self.answer.is_heard() {
            return ControlFlow::Continue(());
        }
        self.answer.part(Part::Json(std::mem::take(&mut self.text)))
    }
}

fn load(snapshot: &Snapshot, path: &str) -> Result<Loaded> {
    let mut loaded = Loaded::new(DocumentView::at(path)?);
    loaded.refresh(&snapshot.rows())?;
    Ok(loaded)
}

/// Whether a map is written as a JSON object: all keys are text, and `import` would not take it for one pair.
fn is_object(snapshot: &Snapshot, path: &str) -> Result<bool> {
    let (map, mut first, mut last) = (LwwMapView::at(path)?, Vec::new(), None);
    map.visit(&snapshot.rows(), &Keys::All, |key, _| {
        first.push(key);
        if first.len() < 3 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    // Keys are ordered by type, so checking both ends is enough.
    snapshot.rows().scan_back(map.object(), None, &mut |row, _| {
        last = decode_element(row.element()).ok();
        if last.is_none() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(first != ["key".into(), "value".into()] && first.iter().chain(&last).all(|key| key.as_str().is_some()))
}
