//! The routes that write. Each is one transaction, and is answered when it is on disk.

use std::time::Duration;

use hyper::StatusCode;
use rejoin::{Batch, Error, Quorum, Space, Value};
use rejoin_forms::{Mistake, batch, words};
use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::call::{Call, check_path};
use crate::problem::{Kind, Problem};
use crate::reply::{self, Reply};

/// The longest idempotency key.
const KEY_BYTES: usize = 255;

pub(crate) async fn put(space: &Space, mut call: Call) -> Result<Reply, Problem> {
    let body = call.body().await?;
    let value: Value = body.parse(Kind::InvalidData)?;
    let (path, ttl) = (&call.names.path, call.parameters.number("ttl", 1..=u32::MAX)?);
    let (map, key) = (space.map::<Value, Value>(path), words::map_key(space, path, &call.names.key)?);
    let terms = Terms::of(&call, || {
        json!({ "map": path, "put": call.names.key, "value": value, "ttl": ttl }).to_string()
    })?;
    let said = json!({ "key": key });
    let written = terms.write(space, |batch| match ttl {
        Some(seconds) => batch.put_for(&map, key, value, Duration::from_secs(seconds.into())),
        None => batch.put(&map, key, value),
    });
    Ok(written.await?.reply(said))
}

pub(crate) async fn delete(space: &Space, call: Call) -> Result<Reply, Problem> {
    let path = &call.names.path;
    let (map, key) = (space.map::<Value, Value>(path), words::map_key(space, path, &call.names.key)?);
    let terms = Terms::of(&call, || json!({ "map": path, "rm": call.names.key }).to_string())?;
    Ok(terms.write(space, |batch| batch.delete(&map, &key)).await?.reply(json!({ "key": key })))
}

pub(crate) async fn add(space: &Space, mut call: Call) -> Result<Reply, Problem> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Addition {
        add: i64,
    }
    let Addition { add } = call.body().await?.object()?;
    let counter = space.counter(&call.names.path);
    // `rejoin counter add --once` describes it in the same way, so a retry may take either way.
    let terms = Terms::of(&call, || json!({ "counter": call.names.path, "add": add }).to_string())?;
    let written = terms.write(space, |batch| batch.add(&counter, add)).await?;
    Ok(written.reply(json!({ "value": counter.get()? })))
}

pub(crate) async fn batch(space: &Space, mut call: Call) -> Result<Reply, Problem> {
    let body = call.body().await?;
    if !body.text.trim_start().starts_with('[') {
        return Err(Problem::new(
            Kind::BadRequest,
            "the body must be an array of changes; nothing was written",
        ));
    }
    let wrong = |Mistake(why)| Problem::new(Kind::InvalidData, format!("{why}; nothing was written"));
    let (lines, described) = batch::read(&body.text).map_err(wrong)?;
    lines.paths().try_for_each(check_path)?;
    let (count, mut stale) = (lines.paths().len(), Vec::new());
    let terms = Terms::of(&call, || described)?;
    let written = terms.write(space, |batch| stale = lines.apply(space, batch)).await?;
    let mut said = json!({ "acts": if written.done_before == Some(true) { 0 } else { count } });
    if !stale.is_empty() {
        said["stale"] = stale.into();
    }
    Ok(written.reply(said))
}

/// How a request wants its write to be done.
pub(crate) struct Terms {
    /// The idempotency key, and a description of the write that is equal for each retry.
    once: Option<(String, String)>,
    force: bool,
    confirm: Option<Quorum>,
    within: Duration,
}

/// A write that is on this hub's disk.
pub(crate) struct Written {
    token: rejoin::Token,
    /// `None` without an idempotency key.
    done_before: Option<bool>,
    /// How many devices have confirmed it and how many were wanted, if those are too few.
    shortfall: Option<(usize, usize)>,
}

impl Terms {
    pub(crate) fn of(call: &Call, describe: impl FnOnce() -> String) -> Result<Self, Problem> {
        let key = call.head.headers.get("idempotency-key").map(|header| {
            // The standard form has quotes, and most clients leave them out.
            let key = header.to_str().ok().filter(|key| (1..=KEY_BYTES).contains(&key.len()));
            let key = key.map(|key| key.strip_circumfix('"', '"').unwrap_or(key));
            match key {
                None => {
                    Err(Problem::new(Kind::BadRequest, "`Idempotency-Key` must be 1 to 255 ASCII characters"))
                }
                Some("") => Err(Problem::new(
                    Kind::InvalidData,
                    "`Idempotency-Key` is empty: give each write its own key",
                )),
                Some(key) => Ok(key),
            }
        });
        Ok(Self {
            once: key.transpose()?.map(|key| (key.to_owned(), describe())),
            force: call.parameters.flag("force")?,
            confirm: call.parameters.text("confirm").map(str::parse).transpose()?,
            within: call.within()?,
        })
    }

    pub(crate) async fn write(
        self,
        space: &Space,
        act: impl FnOnce(&mut Batch<'_, '_>),
    ) -> Result<Written, Error> {
        if self.confirm == Some(Quorum::Majority) && space.voters()?.is_empty() {
            return Err(Error::NoVoters);
        }
        let commit = space.batch(|batch| {
            let is_first = match &self.once {
                Some((key, described)) => batch.once_with(key, described.as_bytes())?,
                None => true,
            };
            if is_first {
                act(if self.force { batch.force() } else { batch });
            }
            Ok(is_first)
        });
        // A retry writes nothing, so it answers with a token that covers its first attempt.
        let token = commit.token().map_or_else(|| space.token(), Ok)?;
        let is_first = commit.await?;
        let confirmed = match self.confirm {
            Some(quorum) => space.confirmed_by(&token, quorum, self.within).await,
            None => Ok(()),
        };
        let shortfall = match confirmed {
            Err(Error::NotConfirmed { got, wanted, .. }) => Some((got, wanted)),
            confirmed => confirmed.map(|()| None)?,
        };
        Ok(Written { token, done_before: self.once.map(|_| !is_first), shortfall })
    }
}

impl Written {
    pub(crate) fn reply(self, mut said: Json) -> Reply {
        if let Some(done_before) = self.done_before {
            said["done_before"] = done_before.into();
        }
        if let Some((confirmed, wanted)) = self.shortfall {
            (said["confirmed"], said["wanted"]) = (confirmed.into(), wanted.into());
        }
        let mut reply = reply::with_token(reply::json(&said), &self.token);
        *reply.status_mut() = if self.shortfall.is_some() { StatusCode::ACCEPTED } else { StatusCode::OK };
        reply
    }
}
