//! The change feed: one step as JSON, or all steps as server-sent events.
//!
//! Nothing is queued for a client. Each reader has a cursor into the stored feed, and reads its next page when the
//! connection has room. So a slow client costs no memory, and misses nothing.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::try_unfold;
use hyper::body::Bytes;
use hyper::header::ACCEPT;
use hyper::http::request::Parts;
use rejoin::core::row::Kind as ObjectKind;
use rejoin::net::replica::News;
use rejoin::{Changed, Cursor, Error, Feed, Scope, SnapshotPages, Space, Step};
use rejoin_forms::feed::{self, Authors};
use serde_json::json;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{OwnedSemaphorePermit, broadcast};
use tokio::time::{Instant, sleep_until};

use crate::call::{Call, PAGE_ROOM, check_path, long_read, token_of_read};
use crate::clients::Client;
use crate::problem::{Kind, Problem};
use crate::reply::{self, EVENTS, Reply};

/// The longest silence of an event stream. Proxies close idle connections, and only a write detects a dead client.
const HEARTBEAT: Duration = Duration::from_secs(15);
/// The shortest time between two reads of a stream that has caught up. Under load, changes then share an event.
const PACE: Duration = Duration::from_millis(50);

pub(crate) async fn feed(space: Space, call: Call) -> Result<Reply, Problem> {
    let Call { client, parameters, head: Parts { headers, .. }, .. } = call;
    let is_live =
        headers.get_all(ACCEPT).iter().any(|kinds| kinds.to_str().is_ok_and(|it| it.contains(EVENTS)));
    // A client that reconnects repeats its first URL, so the header wins.
    let resumed =
        headers.get("last-event-id").filter(|id| !id.is_empty()).map(|id| id.to_str().unwrap_or("?"));
    let since = resumed.or(parameters.text("since"));
    let wrong =
        |_| Problem::new(Kind::BadRequest, "`since` and `Last-Event-ID` take a cursor of the feed, or `now`");
    let cursor = since.filter(|text| *text != "now").map(str::parse).transpose().map_err(wrong)?;
    let scope = parameters.text("under").map_or(Scope::Space, |prefix| Scope::Under(prefix.to_owned()));
    let place = is_live.then(|| client.stream()).transpose()?;

    let news = space.news();
    let mut feed = space.feed(scope, cursor).await?;
    // The feed has only saved changes, and those that `after` waited for may not be saved yet.
    token_of_read(&space).await?;
    if since == Some("now") {
        feed.ready()?;
    }
    let mut reader = Reader { space, client, feed, snapshot: None };
    match place {
        Some(place) => {
            let token = reader.space.token()?;
            let events =
                Events { reader, news, _place: place, last_read: Instant::now(), heartbeat: Instant::now() };
            Ok(reply::with_token(reply::streamed(EVENTS, try_unfold(events, Events::next)), &token))
        }
        None => {
            let room = reader.client.room(PAGE_ROOM).await;
            let first = match reader.page().await? {
                Some(page) => page,
                None => Page { reset: false, changes: String::new(), cursor: reader.feed.cursor() },
            };
            let token = reader.space.token()?;
            let (head, has_changes) = (first.head(), !first.changes.is_empty());
            let first =
                room.fill(head + &first.changes + &first.cursor.map(|_| first.tail()).unwrap_or_default());
            let rest = try_unfold((reader, has_changes), rest_of_snapshot);
            let pieces = futures::StreamExt::chain(futures::stream::iter([Ok(first)]), rest);
            Ok(reply::with_token(reply::streamed(reply::JSON, pieces), &token))
        }
    }
}

/// Continues the array of changes in a JSON response, until the snapshot is complete.
async fn rest_of_snapshot(
    (mut reader, had_changes): (Reader, bool),
) -> io::Result<Option<(Bytes, (Reader, bool))>> {
    while reader.snapshot.is_some() {
        let room = reader.client.room(PAGE_ROOM).await;
        let page = reader.page().await.map_err(io::Error::other)?;
        if !reader.client.is_valid() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let Some(page) = page.filter(|page| !page.changes.is_empty() || page.cursor.is_some()) else {
            continue;
        };
        let comma = if had_changes && !page.changes.is_empty() { "," } else { "" };
        let text = format!("{comma}{}{}", page.changes, page.cursor.map(|_| page.tail()).unwrap_or_default());
        return Ok(Some((room.fill(text), (reader, true))));
    }
    Ok(None)
}

/// Changes for a client.
struct Page {
    /// The client must drop its state first, because a snapshot begins.
    reset: bool,
    /// JSON objects with commas between them.
    changes: String,
    /// `None` within a snapshot, which cannot be resumed.
    cursor: Option<Cursor>,
}

impl Page {
    fn head(&self) -> String {
        format!("{{\"reset\":{},\"changes\":[", self.reset)
    }

    fn tail(&self) -> String {
        format!("],\"cursor\":{}}}\n", json!(self.cursor.map(|cursor| cursor.to_string())))
    }

    /// An empty id makes the client forget its last one.
    fn event(&self) -> String {
        let id = self.cursor.map(|cursor| cursor.to_string()).unwrap_or_default();
        format!("id: {id}\ndata: {}{}{}\n", self.head(), self.changes, self.tail())
    }
}

struct Reader {
    space: Space,
    client: Arc<Client>,
    feed: Feed,
    /// The rest of a snapshot.
    snapshot: Option<Box<SnapshotPages>>,
}

impl Reader {
    /// The next page, or `None` if the reader has caught up.
    async fn page(&mut self) -> Result<Option<Page>, Error> {
        let (reset, mut pages) = match self.snapshot.take() {
            Some(pages) => (false, pages),
            None => match self.feed.ready()? {
                Some(Step::Anew(start)) => (true, Box::new(start.into_pages())),
                Some(Step::Changes(page)) => {
                    let changes = self.json(&page.changes);
                    return Ok(Some(Page { reset: false, changes, cursor: Some(page.cursor) }));
                }
                _ => return Ok(None),
            },
        };
        let changes =
            long_read(|| pages.next().transpose().map(|rows| self.json(&rows.unwrap_or_default()))).await?;
        self.snapshot = (!pages.is_finished()).then_some(pages);
        Ok(Some(Page { reset, changes, cursor: self.feed.cursor().filter(|_| self.snapshot.is_none()) }))
    }

    fn json(&self, changes: &[Changed]) -> String {
        let mut authors = Authors::of(&self.space);
        // The rows of idempotency keys are no data.
        let data = changes.iter().filter(|change| change.kind != ObjectKind::ONCE);
        let data = data.filter(|change| check_path(&change.path).is_ok());
        data.map(|change| feed::change(change, &mut authors).to_string()).collect::<Vec<_>>().join(",")
    }
}

/// An open event stream.
struct Events {
    reader: Reader,
    news: broadcast::Receiver<News>,
    _place: OwnedSemaphorePermit,
    last_read: Instant,
    /// When the next heartbeat is due.
    heartbeat: Instant,
}

impl Events {
    /// Waits for the next event. The stream ends when its token is no longer valid, or its space closes.
    async fn next(mut self) -> io::Result<Option<(Bytes, Self)>> {
        loop {
            let room = self.reader.client.room(PAGE_ROOM).await;
            self.news = self.news.resubscribe();
            self.last_read = Instant::now();
            let is_in_snapshot = self.reader.snapshot.is_some();
            let text = match self.reader.page().await.map_err(io::Error::other)? {
                Some(page) if is_in_snapshot || page.reset || !page.changes.is_empty() => page.event(),
                // Changes outside the scope.
                Some(_) => {
                    drop(room);
                    tokio::task::yield_now().await;
                    continue;
                }
                // An id without data moves the client's cursor, and is no event.
                None if self.heartbeat <= self.last_read => {
                    format!(
                        "id: {}\n\n",
                        self.reader.feed.cursor().map(|it| it.to_string()).unwrap_or_default()
                    )
                }
                None => {
                    drop(room);
                    if self.wait().await { continue } else { return Ok(None) }
                }
            };
            self.heartbeat = Instant::now() + HEARTBEAT;
            // Checked after the read, so that no change from after a removal is sent.
            return Ok(self.reader.client.is_valid().then(|| (room.fill(text), self)));
        }
    }

    /// Waits for a change or the next heartbeat. Returns whether the stream goes on.
    async fn wait(&mut self) -> bool {
        loop {
            tokio::select! {
                () = self.reader.client.revoked() => return false,
                () = sleep_until(self.heartbeat) => return true,
                news = self.news.recv() => match news {
                    Ok(News::Closed) | Err(RecvError::Closed) => return false,
                    Ok(News::Changed { .. }) | Err(RecvError::Lagged(_)) => break,
                    Ok(_) => {}
                },
            }
        }
        sleep_until(self.last_read + PACE).await;
        true
    }
}
