//! Builds responses.

use std::io;

use futures::{Stream, StreamExt, TryStreamExt};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::Response;
use hyper::body::{Bytes, Frame};
use hyper::header::{CACHE_CONTROL, CONNECTION, CONTENT_TYPE, HeaderValue};
use rejoin::Token;
use serde::Serialize;

pub(crate) const JSON: &str = "application/json";
pub(crate) const EVENTS: &str = "text/event-stream";

pub(crate) type Reply = Response<Body>;
type Body = UnsyncBoxBody<Bytes, io::Error>;

/// JSON with a line break, so that the shell's prompt starts a new line after `curl`.
pub(crate) fn line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("stored values have a JSON form") + "\n"
}

pub(crate) fn json(value: &impl Serialize) -> Reply {
    whole(JSON, line(value).into())
}

pub(crate) fn whole(kind: &'static str, bytes: Bytes) -> Reply {
    with_headers(kind, Response::new(Full::new(bytes).map_err(|never| match never {}).boxed_unsync()))
}

/// A response that is made while the client reads it. An error cuts it off.
pub(crate) fn streamed(
    kind: &'static str,
    pieces: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
) -> Reply {
    let mut reply = with_headers(kind, Response::new(body_of(pieces)));
    // nginx would otherwise hold events back.
    reply.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    reply
}

pub(crate) fn body_of(pieces: impl Stream<Item = io::Result<Bytes>> + Send + 'static) -> Body {
    StreamBody::new(pieces.map_ok(Frame::data)).boxed_unsync()
}

fn with_headers(kind: &'static str, mut reply: Reply) -> Reply {
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    reply.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    reply
}

pub(crate) fn with_token(mut reply: Reply, token: &Token) -> Reply {
    reply.headers_mut().insert("rejoin-token", token.to_string().try_into().expect("a token is ASCII"));
    reply
}

/// Ends an event stream at `end`, also one of another hub. Other responses stay as they are.
pub(crate) fn events_until(reply: Reply, end: impl Future<Output = ()> + Send + 'static) -> Reply {
    if reply.headers().get(CONTENT_TYPE).is_none_or(|kind| kind != EVENTS) {
        return reply;
    }
    reply.map(|body| body_of(body.into_data_stream().take_until(end)))
}

/// Ends the connection after this response.
pub(crate) fn closing(mut reply: Reply) -> Reply {
    reply.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    reply
}
