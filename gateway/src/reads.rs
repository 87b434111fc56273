//! The routes that read maps and counters. Long answers come in pages, so that no response holds much memory.

use std::ops::ControlFlow;

use data_encoding::BASE64URL_NOPAD;
use rejoin::core::crdt::{Keys, LwwMapView};
use rejoin::core::value::{decode_element, encode_element};
use rejoin::{Error, Query, Space, Value};
use rejoin_forms::{Pair, words};
use serde_json::json;

use crate::call::{Call, PAGE_ROOM, long_read, token_of_read};
use crate::clients::Room;
use crate::grant::Right;
use crate::parameters::Parameters;
use crate::problem::{Kind, Problem};
use crate::reply::{self, Reply};
use crate::routes::Names;

/// A page ends when its JSON is this long.
pub(crate) const PAGE_BYTES: usize = 256 * 1024;
/// Entries of an index that are read at a time.
const STEP: usize = 16;

pub(crate) async fn get(space: &Space, call: Call) -> Result<Reply, Problem> {
    let (path, room) = (&call.names.path, call.client.room(PAGE_ROOM).await);
    let key = words::map_key(space, path, &call.names.key)?;
    match space.map::<Value, Value>(path).get(&key)? {
        Some(value) => answer(space, room, reply::line(&Pair { key, value })).await,
        None => missing(space, &call).await,
    }
}

pub(crate) async fn fenced(space: &Space, call: Call) -> Result<Reply, Problem> {
    let room = call.client.room(PAGE_ROOM).await;
    match space.fenced::<Value>(&call.names.path).get()? {
        Some((token, value)) => {
            answer(space, room, reply::line(&json!({ "token": token, "value": value }))).await
        }
        None => missing(space, &call).await,
    }
}

/// That a key is missing is a result too, so it has a consistency token.
pub(crate) async fn missing(space: &Space, call: &Call) -> Result<Reply, Problem> {
    let words = match &call.names {
        Names { path, key, .. } if key.is_empty() => format!("`{path}` has no value"),
        Names { path, key, .. } => format!("`{path}` has no key `{key}`"),
    };
    Ok(reply::with_token(Problem::new(Kind::NoSuchKey, words).into(), &token_of_read(space).await?))
}

pub(crate) async fn count(space: &Space, call: Call) -> Result<Reply, Problem> {
    let value = space.counter(&call.names.path).get()?;
    Ok(reply::with_token(reply::json(&json!({ "value": value })), &token_of_read(space).await?))
}

pub(crate) async fn list(space: &Space, call: Call) -> Result<Reply, Problem> {
    let mut page = Page::new(call.parameters.limit()?);
    let after = position(&call.parameters, |bytes| decode_element(&bytes).ok())?;
    let starting = call.parameters.text("starting").filter(|text| !text.is_empty());
    let keys = match &after {
        Some(after) => Keys::From(after.clone()),
        None => starting.map_or(Keys::All, |text| Keys::Prefix(text.to_owned())),
    };
    let visit = |key: Value, value| match starting {
        Some(text) if !key.as_str().is_some_and(|key| key.starts_with(text)) => ControlFlow::Break(()),
        _ if after.as_ref() == Some(&key) => ControlFlow::Continue(()),
        _ => page.push(key, value),
    };
    let (path, room) = (&call.names.path, call.client.room(PAGE_ROOM).await);
    long_read(|| Ok::<_, Error>(LwwMapView::at(path)?.visit(&space.snapshot()?.rows(), &keys, visit)?))
        .await?;
    answer(space, room, page.finish(|last| Ok(encode_element(&last.key)?))?).await
}

pub(crate) async fn query(space: &Space, call: Call) -> Result<Reply, Problem> {
    let (parameters, map) = (&call.parameters, space.map::<Value, Value>(&call.names.path));
    let fields = parameters.all("by");
    if fields.is_empty() {
        return Err(Problem::new(Kind::BadRequest, "`by` is missing: name a field to sort and filter by"));
    }
    let (mut page, after) = (Page::new(parameters.limit()?), position(parameters, Some)?);
    if !map.has_index(&fields)? {
        // An index stays, and slows every later write of the map.
        if call.client.grant.may < Right::Write {
            let words = "these fields have no index yet, and this token may not build one: send the query once with a \
                         token that may write, or run `rejoin query`";
            return Err(Problem::new(Kind::NotAllowed, words));
        }
        long_read(|| map.check_fields(&fields)).await?;
    }
    let mut query = narrowed(map.index(&fields).await?.query(), parameters)?.limit(STEP);
    if let Some(position) = after {
        query = query.after_position(position);
    }
    let room = call.client.room(PAGE_ROOM).await;
    let text = long_read(|| {
        let snapshot = space.snapshot()?;
        loop {
            let found = snapshot.query(&query)?;
            let Some((key, value)) = found.last() else { break };
            query = query.after(key, value);
            if found.into_iter().try_for_each(|(key, value)| page.push(key, value)).is_break() {
                break;
            }
        }
        page.finish(|last| query.position(&last.key, &last.value))
    })
    .await?;
    answer(space, room, text).await
}

fn narrowed(mut query: Query<Value, Value>, parameters: &Parameters) -> Result<Query<Value, Value>, Problem> {
    let operand = |word: &str| {
        let words =
            || format!("`{word}` starts as JSON, and is none: correct it, or send text in double quotes");
        words::value(word, false).map_err(|_| Problem::new(Kind::InvalidData, words()))
    };
    for word in parameters.all("equal") {
        query = query.equal(operand(word)?);
    }
    query = match ["from", "to", "starting"].map(|name| parameters.text(name)) {
        [None, None, None] => query,
        [None, None, Some(text)] => query.starting(text),
        [Some(from), None, None] => query.from(operand(from)?),
        [None, Some(to), None] => query.to(operand(to)?),
        [Some(from), Some(to), None] => query.from(operand(from)?).to(operand(to)?),
        [.., Some(_)] => {
            return Err(Problem::new(Kind::InvalidData, "give either `starting`, or `from` and `to`"));
        }
    };
    Ok(if parameters.flag("back")? { query.backwards() } else { query })
}

pub(crate) async fn answer(space: &Space, room: Room, text: String) -> Result<Reply, Problem> {
    let reply = reply::whole(reply::JSON, room.fill(text));
    Ok(reply::with_token(reply, &token_of_read(space).await?))
}

/// Collects entries as JSON until a limit is reached.
struct Page {
    text: String,
    left: usize,
    last: Option<Pair>,
    has_more: bool,
}

impl Page {
    const fn new(limit: usize) -> Self {
        Self { text: String::new(), left: limit, last: None, has_more: false }
    }

    fn push(&mut self, key: Value, value: Value) -> ControlFlow<()> {
        if self.left == 0 || self.text.len() >= PAGE_BYTES {
            self.has_more = true;
            return ControlFlow::Break(());
        }
        self.text += if self.last.is_some() { "," } else { "" };
        self.text += reply::line(self.last.insert(Pair { key, value })).trim_end();
        self.left -= 1;
        ControlFlow::Continue(())
    }

    /// `position` says where the next page continues. That works even if the last entry changes before then.
    fn finish(self, position: impl FnOnce(&Pair) -> Result<Vec<u8>, Error>) -> Result<String, Error> {
        let next = self.last.as_ref().filter(|_| self.has_more).map(position).transpose()?;
        let next = json!(next.map(|position| BASE64URL_NOPAD.encode(&position)));
        Ok(format!("{{\"entries\":[{}],\"next\":{next}}}\n", self.text))
    }
}

/// The position in the parameter `page`.
fn position<T>(
    parameters: &Parameters,
    read: impl FnOnce(Vec<u8>) -> Option<T>,
) -> Result<Option<T>, Problem> {
    let wrong = || Problem::new(Kind::InvalidData, "`page` must be the `next` of an earlier page");
    let decode = |text: &str| BASE64URL_NOPAD.decode(text.as_bytes()).ok().and_then(read).ok_or_else(wrong);
    parameters.text("page").map(decode).transpose()
}
