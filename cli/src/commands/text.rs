//! Texts.

use std::borrow::Cow;

use rejoin::core::row::Kind;
use rejoin::{Error, Node, Space, spans_to_html, spans_to_markdown, spans_to_plain};
use serde_json::{Value, json};

use super::confirm::{confirm_all, settle};
use super::export::kinds_at;
use super::resolve::{target, value};
use crate::answer::Answer;
use crate::arguments::Receipt;
use crate::arguments::text::{Conversion, Counted, Format, Positions, Text};
use crate::failure::Failure;
use crate::request::Request;

pub(super) async fn text(
    node: &Node,
    (command, request): (&Text, &Request),
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let Counted { target: at, unit } = command.of();
    let (space, path) = target(node, at)?;
    // The positions of an editor stay valid while remote edits arrive.
    let text = space.text(path).units(*unit).editor()?;
    let length = text.len()?;
    if length == 0 {
        check_kind(&space, path)?;
    }
    let (new, mut written) = (new_text(command, request, answer)?, space.clone());
    let commit = match command {
        Text::Get { range, format, .. } => {
            answer.say(json!({ "value": get(&text, *range, *format)? }));
            return Ok(());
        }
        Text::Len { .. } => {
            answer.say(json!({ "length": length }));
            return Ok(());
        }
        Text::Set { .. } => text.set(&new),
        Text::Insert { at, .. } => text.replace(at.within(length), &new),
        Text::Delete { within } => text.delete(within.range.within(length)),
        Text::Replace { within, .. } => text.replace(within.range.within(length), &new),
        Text::Mark { within, name, value: word } => {
            let value = value(word)?;
            if name == "link" && value.as_str().is_none() {
                return Err(Failure::usage("a link needs its URL: write it after `link`".into()));
            }
            text.mark(within.range.within(length), name, &value)
        }
        Text::Unmark { within, name } => text.unmark(within.range.within(length), name),
        Text::FromDoc(Conversion { document, path, .. }) => {
            let (source, document) = target(node, document)?;
            text.copy_from(&source.document(document), path)
        }
        Text::ToDoc(_) if length == 0 => return Err(super::data::nothing(at)),
        Text::ToDoc(Conversion { document, path, .. }) => {
            let (destination, document) = target(node, document)?;
            written = destination;
            text.copy_to(&written.document(document), path)
        }
    };
    settle(commit, None, answer).await?;
    confirm_all(&written, receipt).await?;
    answer.say(json!({ "length": space.text(path).units(*unit).len()? }));
    Ok(())
}

/// An empty answer would hide that the path holds another kind.
fn check_kind(space: &Space, path: &str) -> Result<(), Error> {
    let kinds = kinds_at(&space.snapshot()?, path)?;
    match kinds.first().filter(|_| !kinds.contains(&Kind::TEXT)) {
        Some(kind) => Err(Error::WrongKind { path: path.to_owned(), is: *kind, asked: Kind::TEXT }),
        None => Ok(()),
    }
}

/// The text to write: the argument, or what was read from a file or from standard input.
fn new_text<'a>(
    command: &'a Text,
    request: &'a Request,
    answer: &mut Answer<'_>,
) -> Result<Cow<'a, str>, Failure> {
    let Some(input) = command.input() else { return Ok("".into()) };
    let is_option = input.text.strip_prefix("--").is_some_and(|name| name.starts_with(char::is_alphabetic));
    match request.input.as_deref() {
        // A misspelt option must not replace a whole text.
        None if is_option && !request.arguments.as_text => Err(Failure::usage(format!(
            "`{}` is not an option: to write it as text, pass --text",
            input.text
        ))),
        None => Ok(input.text.as_str().into()),
        // The command before the pipe may have failed.
        Some("") if !matches!(command, Text::Insert { .. }) => Err(Failure::other(
            "the input is empty, so nothing was changed; `rejoin text delete SPACE/PATH ..` empties a text"
                .into(),
        )),
        Some(read) if read.contains('\0') => Err(Failure::other(
            "the input has zero bytes, so it is not a text file; nothing was changed".into(),
        )),
        Some(read) if read.contains('\r') && !input.keep_cr => {
            answer.note("each line now ends with a line feed alone; --keep-cr keeps carriage returns");
            Ok(read.replace("\r\n", "\n").replace('\r', "\n").into())
        }
        Some(read) => Ok(read.into()),
    }
}

fn get(text: &rejoin::Text, range: Option<Positions>, format: Format) -> Result<Value, Error> {
    let length = text.len()?;
    let range = range.map_or(0..length, |range| range.within(length));
    let spans = || text.spans_in(range.clone());
    Ok(match format {
        Format::Raw => text.slice(range.clone())?.into(),
        Format::Plain => spans_to_plain(&spans()?).into(),
        Format::Markdown => spans_to_markdown(&spans()?).into(),
        Format::Html => spans_to_html(&spans()?).into(),
        Format::Spans => json!(spans()?),
    })
}
