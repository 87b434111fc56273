//! A request whose token and route have been checked, and what all routes do with one.

use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::Request;
use hyper::body::{Body, Incoming};
use hyper::http::request::Parts;
use rejoin::core::clock::Frontier;
use rejoin::{Space, Token};
use rejoin_forms::json::Raw;
use rejoin_forms::{Mistake, Place};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Map, Value};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;
use tokio::task::block_in_place;
use tokio::time::{Instant, timeout, timeout_at};

use crate::clients::{Client, Room};
use crate::parameters::Parameters;
use crate::problem::{Kind, Problem};
use crate::routes::{Names, Route};

/// How long a client may take to send a head, to send more of a body, or to read more of a response.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);
/// Bytes a second. A body ends once it has fallen [`PATIENCE`] behind this speed.
const SLOWEST: u32 = 4000;
/// The longest body. A transaction holds 1 MiB, and its JSON is longer.
const BODY_BYTES: u32 = 2 * 1024 * 1024;
/// The memory that is set aside before a page of a response is made.
pub(crate) const PAGE_ROOM: u32 = 512 * 1024;
/// The default and the maximum of the parameter `within`, in seconds.
const WITHIN: [u32; 2] = [10, 60];
/// How long a read waits for the disk, so that its consistency token names only saved changes.
const SETTLE: Duration = Duration::from_secs(1);

/// Long reads that run at a time. Each takes a thread from the pool that the commits of all spaces need too.
static LONG_READS: Semaphore = Semaphore::const_new(4);

pub(crate) struct Call {
    pub(crate) client: Arc<Client>,
    pub(crate) names: Names,
    pub(crate) parameters: Parameters,
    pub(crate) head: Parts,
    body: Incoming,
    /// The body, if it was received in order to forward it.
    received: Option<Text>,
}

/// The body of a request.
pub(crate) struct Text {
    pub(crate) text: String,
    _room: Room,
}

impl Call {
    pub(crate) fn new(
        client: Arc<Client>,
        route: &Route,
        request: Request<Incoming>,
    ) -> Result<Self, Problem> {
        if Some(client.grant.may) < route.needs {
            let words = "this token lacks the right: `rejoin access add --may` sets the rights of a new one";
            return Err(Problem::new(Kind::NotAllowed, words));
        }
        let (head, body) = request.into_parts();
        let parameters = Parameters::parse(head.uri.query().unwrap_or_default(), route.parameters)?;
        let names = route.names(head.uri.path())?;
        check_path(&names.path)?;
        Ok(Self { client, names, parameters, head, body, received: None })
    }

    pub(crate) fn within(&self) -> Result<Duration, Problem> {
        let [usual, most] = WITHIN;
        Ok(Duration::from_secs(self.parameters.number("within", 0..=most)?.unwrap_or(usual).into()))
    }

    /// Waits for the changes that `after` and `read_from` ask for.
    pub(crate) async fn catch_up(&mut self, space: &Space) -> Result<(), Problem> {
        let within = self.within()?;
        let devices = self.parameters.number("read_from", 0..=1000)?;
        let form = "the header `Rejoin-Token` of an earlier response";
        if let Some(token) = self.parameters.get("after", form, joined_tokens)? {
            space.read_after(&token, within).await?;
        }
        if let Some(devices) = devices {
            space.read_from(devices as usize, within).await?;
        }
        Ok(())
    }

    /// Like [`Call::body`], and keeps the body for a later call.
    pub(crate) async fn peek_body(&mut self) -> Result<&Text, Problem> {
        let body = self.body().await?;
        Ok(self.received.insert(body))
    }

    /// Receives the body, which must be one JSON value. The content type is ignored, so that `curl -d` works.
    pub(crate) async fn body(&mut self) -> Result<Text, Problem> {
        if let Some(body) = self.received.take() {
            return Ok(body);
        }
        let too_large = || Problem::new(Kind::TooLarge, "a body has at most 2 MiB: split the request");
        let length = self.body.size_hint().exact().unwrap_or(BODY_BYTES.into());
        let length =
            u32::try_from(length).ok().filter(|length| *length <= BODY_BYTES).ok_or_else(too_large)?;
        let (room, mut bytes) = (self.client.room(length).await, Vec::new());
        let too_slow = |_| {
            let words = format!(
                "send the body at {SLOWEST} bytes a second, and pause for less than {} s",
                PATIENCE.as_secs()
            );
            Problem::new(Kind::TooSlow, words)
        };
        let mut deadline = Instant::now() + PATIENCE;
        while let Some(frame) = timeout_at(deadline, self.body.frame()).await.map_err(too_slow)? {
            let part =
                frame.map_err(|error| Problem::new(Kind::BadRequest, error))?.into_data().unwrap_or_default();
            bytes.extend_from_slice(&part);
            if bytes.len() > length as usize {
                return Err(too_large());
            }
            let earned = Duration::from_secs(part.len() as u64) / SLOWEST;
            deadline = (deadline + earned).min(Instant::now() + PATIENCE);
        }
        let not_json = |why: String| {
            let words =
                format!("the body is not JSON ({why}); write text in double quotes; nothing was written");
            Problem::new(Kind::BadRequest, words)
        };
        let text = String::from_utf8(bytes).map_err(|error| not_json(error.to_string()))?;
        serde_json::from_str::<IgnoredAny>(&text).map_err(|error| not_json(error.to_string()))?;
        Ok(Text { text, _room: room })
    }
}

impl Text {
    /// Fails with a problem of this kind if the JSON is no `T`, or if a number would lose digits.
    pub(crate) fn parse<T: DeserializeOwned>(&self, kind: Kind) -> Result<T, Problem> {
        let raw = Raw { text: self.text.clone().into(), place: Place::START };
        raw.parse().map_err(|Mistake(why)| Problem::new(kind, format!("{why}; nothing was written")))
    }

    /// Parses a struct. serde alone would also take its fields from an array.
    pub(crate) fn object<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        if !self.text.trim_start().starts_with('{') {
            return Err(Problem::new(
                Kind::BadRequest,
                "the body must be a JSON object; nothing was written",
            ));
        }
        let mut fields: Map<String, Value> = self.parse(Kind::InvalidData)?;
        // For JSON Schema, and for clients that have only floats, 1.0 is a whole number.
        for field in fields.values_mut().filter(|field| field.is_f64()) {
            let whole = field.as_f64().filter(|number| number.fract() == 0.0);
            if let Some(whole) = whole.and_then(|number| format!("{number:.0}").parse::<i64>().ok()) {
                *field = whole.into();
            }
        }
        serde_json::from_value(fields.into())
            .map_err(|why| Problem::new(Kind::BadRequest, format!("{why}; nothing was written")))
    }
}

/// Refuses the objects that devices keep for themselves, such as their voters and addresses.
pub(crate) fn check_path(path: &str) -> Result<(), Problem> {
    let reserved =
        || Problem::new(Kind::NotAllowed, "paths under `rejoin/` belong to the engine: choose another path");
    if path.starts_with("rejoin/") { Err(reserved()) } else { Ok(()) }
}

/// Reads tokens that a client has joined with commas, in any order.
fn joined_tokens(text: &str) -> Option<Token> {
    let tokens: Vec<Token> = text.split(',').map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let mut dots: Vec<_> = tokens.iter().flat_map(Token::dots).collect();
    // Keep the newest change of each replica.
    dots.sort_by_key(|dot| (dot.replica, u64::MAX - dot.seq));
    dots.dedup_by_key(|dot| dot.replica);
    Some(Frontier::from_dots(dots).into())
}

/// Runs a read that may scan many rows.
pub(crate) async fn long_read<T>(read: impl FnOnce() -> T) -> T {
    let _turn = LONG_READS.acquire().await;
    // A runtime with one thread has no other to which it could move its tasks.
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        read()
    } else {
        block_in_place(read)
    }
}

/// A consistency token for all that a read has seen. A slow or failed disk does not fail the read.
pub(crate) async fn token_of_read(space: &Space) -> Result<Token, Problem> {
    let token = space.token()?;
    let _ = timeout(SETTLE, space.settled()).await;
    Ok(token)
}
