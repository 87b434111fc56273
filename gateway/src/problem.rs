//! Errors of the gateway, as problem details (RFC 9457).

use std::time::Duration;

use hyper::StatusCode;
use hyper::header::{HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use rejoin::Error;
use rejoin::core::row::DataError;
use rejoin::core::store::StoreError;
use rejoin::net::replica::Lost;
use serde_json::{Value, json};

use crate::reply::{self, Reply};

/// What went wrong. Clients match on the last part of a problem's `type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    BadRequest,
    NoAccess,
    NotAllowed,
    NoSuchRoute,
    NoSuchSpace,
    NoSuchKey,
    WrongMethod,
    TooSlow,
    Conflict,
    Taken,
    Lost,
    TooLarge,
    Misdirected,
    InvalidData,
    KeyReused,
    TooManyRequests,
    TooManyStreams,
    NoGroup,
    Unavailable,
    NoMajority,
    NotSeen,
}

impl Kind {
    /// The status, the name and the title.
    const fn facts(self) -> (u16, &'static str, &'static str) {
        match self {
            Self::BadRequest => (400, "bad-request", "The request is malformed"),
            Self::NoAccess => (401, "no-access", "A valid bearer token is needed"),
            Self::NotAllowed => (403, "not-allowed", "This is not allowed"),
            Self::NoSuchRoute => (404, "no-such-route", "There is no such route"),
            Self::NoSuchSpace => (404, "no-such-space", "There is no such space"),
            Self::NoSuchKey => (404, "no-such-key", "There is no such key"),
            Self::WrongMethod => (405, "wrong-method", "The route has no such method"),
            Self::TooSlow => (408, "too-slow", "The body did not arrive in time"),
            Self::Conflict => (409, "conflict", "The request conflicts with the present state"),
            Self::Taken => (409, "taken", "Another holder has the key"),
            Self::Lost => (409, "lost", "The holder no longer has the key"),
            Self::TooLarge => (413, "too-large", "The request is too large"),
            Self::Misdirected => (421, "misdirected", "A forwarded request is not forwarded again"),
            Self::InvalidData => (422, "invalid-data", "A path, key or value cannot be used"),
            Self::KeyReused => (422, "key-reused", "The idempotency key was used for another request"),
            Self::TooManyRequests => (429, "too-many-requests", "The bearer token has too many requests"),
            Self::TooManyStreams => (429, "too-many-streams", "The bearer token has too many open streams"),
            Self::NoGroup => (501, "no-group", "The hub grants no claims"),
            Self::Unavailable => (503, "unavailable", "The hub cannot do this now"),
            Self::NoMajority => (503, "no-majority", "No majority of the hubs answered"),
            Self::NotSeen => (504, "not-seen", "The awaited changes did not arrive in time"),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Problem {
    pub(crate) kind: Kind,
    body: Value,
    header: Option<(HeaderName, String)>,
}

impl Problem {
    pub(crate) fn new(kind: Kind, detail: impl ToString) -> Self {
        let (status, name, title) = kind.facts();
        let body = json!({
            "type": format!("urn:rejoin:{name}"), "title": title, "status": status, "detail": detail.to_string(),
        });
        Self { kind, body, header: (kind == Kind::NoAccess).then(|| (WWW_AUTHENTICATE, "Bearer".into())) }
    }

    /// A failure of the hub. Its cause is only logged, because it may name files and ids of spaces.
    pub(crate) fn of_hub(cause: impl std::fmt::Display) -> Self {
        tracing::warn!(%cause, "an HTTP request failed");
        Self::new(Kind::Unavailable, "the hub failed: retry later; its operator can run `rejoin doctor`")
    }

    pub(crate) fn with_member(mut self, name: &str, value: Value) -> Self {
        self.body[name] = value;
        self
    }

    pub(crate) fn with_header(self, name: HeaderName, value: String) -> Self {
        Self { header: Some((name, value)), ..self }
    }

    pub(crate) fn retry_in(self, time: Duration) -> Self {
        self.with_header(RETRY_AFTER, time.as_millis().div_ceil(1000).max(1).to_string())
    }
}

impl From<Problem> for Reply {
    fn from(Problem { kind, body, header }: Problem) -> Self {
        let mut reply = reply::whole("application/problem+json", reply::line(&body).into());
        *reply.status_mut() = StatusCode::from_u16(kind.facts().0).expect("the table has valid codes");
        reply
            .headers_mut()
            .extend(header.and_then(|(name, text)| Some((name, HeaderValue::try_from(text).ok()?))));
        reply
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        let kind = match &error {
            Error::NotAllowed => {
                return Self::new(Kind::NotAllowed, "the hub is a member of this space that may only read");
            }
            Error::NoSuchSpace(_) => {
                return Self::new(
                    Kind::NoSuchSpace,
                    "this hub does not have the space: `GET /v1/spaces` lists them",
                );
            }
            Error::Store(StoreError::Full(_)) | Error::Lost(Lost(StoreError::Full(_))) => {
                return Self::new(
                    Kind::Unavailable,
                    "the disk of the hub is full, and nothing was written: retry later",
                );
            }
            _ if error.is_node_closed() => {
                let words = "the hub is stopping, or the space is moving to another hub: retry";
                return Self::new(Kind::Unavailable, words);
            }
            Error::NoVoters => {
                let words =
                    "this space has no voters, and nothing was written: confirm with a number of devices";
                return Self::new(Kind::Conflict, words);
            }
            Error::Name(_) => Kind::BadRequest,
            Error::WrongKind { .. } | Error::NameTaken(_) | Error::NoIndex | Error::NoFeed => Kind::Conflict,
            Error::Data(DataError::NoRights { .. } | DataError::CounterFull) => Kind::Conflict,
            Error::TooLarge | Error::Data(DataError::Delta(_)) => Kind::TooLarge,
            Error::Data(_) | Error::Query(_) | Error::Ticket(_) | Error::NoQuorum(_) => Kind::InvalidData,
            Error::OnceDiffers(_) => Kind::KeyReused,
            Error::NotSeen { .. } | Error::NotRead { .. } | Error::NotLetIn { .. } => Kind::NotSeen,
            _ => return Self::of_hub(error),
        };
        Self::new(kind, error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: a hub that dropped its copy told clients that it had failed.
    #[tokio::test]
    async fn a_closed_space_is_no_failure_of_the_hub() -> rejoin::Result<()> {
        let node = rejoin::Node::memory_builder().offline(true).open().await?;
        let likes = node.create("board").await?.counter("likes");
        node.close().await?;
        let Problem { kind, body, .. } = likes.get().expect_err("it is closed").into();
        assert_eq!(kind, Kind::Unavailable);
        assert!(body["detail"].to_string().contains("moving to another hub"), "{body}");
        Ok(())
    }
}
