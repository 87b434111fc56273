//! The change feed: every change of a space, in order, for readers that resume from a cursor.

use std::fmt;
use std::ops::ControlFlow;
use std::time::{Duration, SystemTime};

use rejoin_core::clock::Timestamp;
use rejoin_core::feed::{Cursor, Origin, Record, Retention};
use rejoin_core::history::{Recent, RowEdit};
use rejoin_core::row::{Entry, Kind, RowKey};
use rejoin_core::{ReplicaId, Value};
use rejoin_net::replica::{News, Replica};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use serde::de::DeserializeOwned;

use crate::causal::millis_of;
use crate::changes::{key_of, record_of, value_of, winner};
use crate::handles::typed;
use crate::{Error, Result, Snapshot, Space};

/// Maximum number of changes in a page.
const PAGE: usize = 1024;
/// A page also ends after this many bytes of values.
const PAGE_BYTES: usize = 256 * 1024;

/// Default retention of the feed that [`Space::feed`] enables.
const DEFAULT_BYTES: u64 = 16 * 1024 * 1024;

/// Selects the changes that a reader receives.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// All changes of the space.
    Space,
    /// The changes of one object.
    Object(Kind, String),
    /// The changes of objects with this path prefix. `todo/` matches `todo/home` and `todo/work`.
    Under(String),
}

impl Scope {
    fn covers(&self, row: &RowKey) -> bool {
        match self {
            Self::Object(kind, path) => row.kind() == *kind && row.path() == path,
            _ if crate::relayed::is_hidden(row) => false,
            Self::Space => true,
            Self::Under(prefix) => row.path().starts_with(prefix.as_str()),
        }
    }
}

/// The visible state of a row before or after a change.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Shown {
    /// The winning value. It is just `true` for sets, counters, texts, documents and the positions of list items.
    pub value: Value,
    /// Concurrent values that did not win. A record of a table has none: its value is the merged record.
    pub others: Vec<Value>,
    /// The author of the winning value.
    pub author: ReplicaId,
    /// The time of the write, by the author's clock.
    pub time: Timestamp,
}

/// The change of one row in one commit.
///
/// It describes changes of sets, maps, tables, registers, flags and logs in full. For counters, lists and documents it only
/// signals a change: read the object to get its new state.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Changed {
    /// The kind of its object.
    pub kind: Kind,
    /// The path of its object.
    pub path: String,
    /// The map key, set element, item id, job id or log position. `None` for single-row objects and counters.
    pub key: Option<Value>,
    /// The state before the change.
    pub before: Option<Shown>,
    /// The state after the change.
    pub after: Option<Shown>,
    /// The author of the transaction, and whether it was local. `None` for rows of the initial snapshot, and for rows
    /// that arrived in bulk from a device that was offline for a long time.
    pub origin: Option<Origin>,
    /// Changes with the same number became visible together.
    pub commit: u64,
    /// The time of the change, in milliseconds since 1970. A write has its author's time, and a deletion the time of
    /// its arrival on this device.
    pub time: u64,
}

impl Shown {
    /// Deserializes the value.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T> {
        typed(self.value.clone())
    }
}

impl Changed {
    /// Deserializes the key.
    pub fn read_key<K: DeserializeOwned>(&self) -> Result<Option<K>> {
        self.key.clone().map(typed).transpose()
    }
}

/// The next item of a feed.
#[derive(Debug)]
#[non_exhaustive]
pub enum Step {
    /// The changes since the previous step.
    Changes(Page),
    /// The reader must rebuild its state from a snapshot, because the feed cannot list the earlier changes.
    ///
    /// This happens if the reader has no cursor, if its cursor is older than the feed, or if it belongs to another
    /// history.
    Anew(Box<Anew>),
}

/// Consecutive changes of a feed.
#[derive(Debug)]
#[non_exhaustive]
pub struct Page {
    /// The changes, oldest first. A large commit may span several pages. A page is empty if no change matched the
    /// scope.
    pub changes: Vec<Changed>,
    /// The position after these changes. Store it together with the result of processing them.
    pub cursor: Cursor,
}

/// A snapshot to rebuild a reader's state from, and the cursor at which the feed continues.
#[non_exhaustive]
pub struct Anew {
    /// The whole space at the cursor.
    pub snapshot: Snapshot,
    /// The feed position of the snapshot.
    pub cursor: Cursor,
    scope: Scope,
}

impl fmt::Debug for Anew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({})", stringify!(Anew), self.cursor)
    }
}

impl Anew {
    /// Passes the snapshot's rows in scope to `visit` as insertions, at most 1,024 at a time. Stops at the first error.
    pub fn visit<E: From<Error>>(&self, visit: &mut dyn FnMut(&[Changed]) -> Result<(), E>) -> Result<(), E> {
        let mut next = Some(Vec::new());
        while let Some(from) = next.take() {
            visit(&self.page(&from, &mut next)?)?;
        }
        Ok(())
    }

    /// Returns the pages of [`Anew::visit`] one at a time, for a reader that waits between them.
    pub fn into_pages(self) -> SnapshotPages {
        SnapshotPages { start: self, next: Some(Vec::new()) }
    }

    /// Reads the page that starts at a row. Sets `next` to the first row of the following page, if there is one.
    fn page(&self, from: &[u8], next: &mut Option<Vec<u8>>) -> Result<Vec<Changed>> {
        let (mut page, mut bytes) = (Vec::new(), 0);
        self.snapshot.0.visit_rows(from, &mut |row, entries| {
            if page.len() == PAGE || bytes > PAGE_BYTES {
                *next = Some(row.as_bytes().to_vec());
                return ControlFlow::Break(());
            }
            if self.scope.covers(row) {
                bytes += entries.iter().map(|entry| entry.payload.len()).sum::<usize>();
                page.push(changed(row, &[], entries, None, (self.cursor.position(), 0)));
            }
            ControlFlow::Continue(())
        })?;
        Ok(one_for_each_text(page))
    }
}

/// The rows of a feed's snapshot, in at least one page. See [`Anew::into_pages`].
#[derive(Debug)]
pub struct SnapshotPages {
    start: Anew,
    next: Option<Vec<u8>>,
}

impl SnapshotPages {
    /// Returns whether the last page has been returned.
    pub const fn is_finished(&self) -> bool {
        self.next.is_none()
    }
}

impl Iterator for SnapshotPages {
    type Item = Result<Vec<Changed>>;

    fn next(&mut self) -> Option<Self::Item> {
        let from = self.next.take()?;
        Some(self.start.page(&from, &mut self.next))
    }
}

/// A reader of a feed. See [`Space::feed`].
pub struct Feed {
    replica: Replica,
    news: broadcast::Receiver<News>,
    scope: Scope,
    place: Option<Cursor>,
    /// Changes from the log, to be returned before those of the feed.
    earlier: std::vec::IntoIter<RowEdit>,
}

impl fmt::Debug for Feed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Feed({:?} after {:?})", self.scope, self.place)
    }
}

impl Feed {
    /// Waits for the next step. Returns `None` when the node is closed. All reported changes are on this device's disk.
    pub async fn next(&mut self) -> Result<Option<Step>> {
        loop {
            match self.ready() {
                Ok(None) => {}
                Err(error) if error.is_node_closed() => return Ok(None),
                step => return step,
            }
            match self.news.recv().await {
                Ok(News::Closed) | Err(RecvError::Closed) => return Ok(None),
                // Any notification is only a wake-up. Missed ones do not matter, because the feed stores the changes.
                Ok(_) | Err(RecvError::Lagged(_)) => {}
            }
        }
    }

    /// Returns the next step without waiting, or `None` if the reader has caught up.
    pub fn ready(&mut self) -> Result<Option<Step>> {
        let Some(place) = self.place else { return self.restart().map(Some) };
        if self.earlier.len() > 0 {
            let own = self.replica.author()?;
            let wanted = self.earlier.by_ref().filter(|edit| self.scope.covers(&edit.key)).take(PAGE);
            let changes = wanted.map(|RowEdit { key, before, after, author, time, .. }| {
                let origin = Some(Origin { author, local: Some(author) == own });
                changed(&key, before.as_slice(), after.as_slice(), origin, (0, time.millis()))
            });
            return Ok(Some(Step::Changes(Page {
                changes: one_for_each_text(changes.collect()),
                cursor: place,
            })));
        }
        let Some((records, cursor)) = self.replica.read_feed(&place, PAGE)? else {
            return self.restart().map(Some);
        };
        if records.is_empty() {
            return Ok(None);
        }
        self.place = Some(cursor);
        let wanted = records.iter().filter(|record| self.scope.covers(&record.key));
        let changes = wanted.map(|record| {
            let Record { key, before, after, origin, commit, millis, .. } = record;
            changed(key, before, after, *origin, (*commit, *millis))
        });
        Ok(Some(Step::Changes(Page { changes: one_for_each_text(changes.collect()), cursor })))
    }

    /// Returns the position after the last returned step.
    pub const fn cursor(&self) -> Option<Cursor> {
        self.place
    }

    fn restart(&mut self) -> Result<Step> {
        let (snapshot, cursor) = self.replica.durable_snapshot()?;
        let cursor = cursor.ok_or(Error::NoFeed)?;
        self.place = Some(cursor);
        let start =
            Anew { snapshot: Snapshot::new(snapshot, &self.replica), cursor, scope: self.scope.clone() };
        Ok(Step::Anew(Box::new(start)))
    }
}

impl Space {
    /// Opens a reader for the changes in `scope`, in order, starting at the cursor `after`.
    ///
    /// Without a cursor, and after a [gap](Step::Anew), the reader starts with a snapshot of the current state.
    ///
    /// ```no_run
    /// # async fn read(space: rejoin::Space, kept: Option<rejoin::Cursor>) -> rejoin::Result<()> {
    /// use rejoin::{Scope, Step};
    ///
    /// let mut feed = space.feed(Scope::Under("todo/".into()), kept).await?;
    /// while let Some(step) = feed.next().await? {
    ///     match step {
    ///         Step::Changes(page) => println!("{} changes up to {}", page.changes.len(), page.cursor),
    ///         Step::Anew(snapshot) => println!("start again at {}", snapshot.cursor),
    ///         _ => {}
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The feed is stored on disk, so a reader can stop and resume later in another process. Delivery is at least once.
    /// To process each change exactly once, store the cursor in the transaction that applies the changes, as a
    /// [`Projection`](crate::Projection) does.
    ///
    /// The feed costs one extra write per changed row, with its old and new state. The first call enables it with a
    /// limit of 16 MiB; [`Space::keep_feed`] sets another limit. A reader that falls behind the limit restarts from a
    /// snapshot.
    pub async fn feed(&self, scope: Scope, after: Option<Cursor>) -> Result<Feed> {
        // Subscribe before reading, so that no notification is missed.
        let news = self.replica().news();
        if self.replica().feed_retention()?.is_none() {
            self.keep_feed(DEFAULT_BYTES, None).await?;
        }
        Ok(Feed { replica: self.replica().clone(), news, scope, place: after, earlier: Default::default() })
    }

    /// Like [`Space::feed`], but starts at a time. Also returns whether this device's history reaches back that far.
    ///
    /// Changes from before the feed was enabled come from the log of recent changes, which lacks rows that arrived in a
    /// snapshot.
    pub async fn feed_since(&self, scope: Scope, time: SystemTime) -> Result<(Feed, bool)> {
        let mut feed = self.feed(scope, None).await?;
        feed.place = self.replica().durable_snapshot()?.1;
        let (recent, is_complete) = self.replica().recent(millis_of(time))?;
        match recent {
            Recent::Feed(cursor) => feed.place = Some(cursor),
            Recent::Log(edits) => feed.earlier = edits.into_iter(),
        }
        Ok((feed, is_complete))
    }

    /// Enables the feed and limits it to `bytes` and `age`. New changes push out the oldest ones.
    ///
    /// With a retention of days, the feed also serves as an archive of removed and overwritten values.
    pub async fn keep_feed(&self, bytes: u64, age: Option<Duration>) -> Result<()> {
        let millis = age.and_then(|age| u64::try_from(age.as_millis()).ok()).unwrap_or(u64::MAX);
        self.set_feed(Some(Retention { bytes: bytes.max(1), millis })).await
    }

    /// Disables the feed and deletes its records. Its readers will restart from a snapshot.
    pub async fn drop_feed(&self) -> Result<()> {
        self.set_feed(None).await
    }

    async fn set_feed(&self, retention: Option<Retention>) -> Result<()> {
        Ok(self.replica().keep_feed(retention).await??)
    }
}

fn changed(
    row: &RowKey,
    before: &[Entry],
    after: &[Entry],
    origin: Option<Origin>,
    (commit, millis): (u64, u64),
) -> Changed {
    let (kind, path, key) = (row.kind(), row.path().to_owned(), key_of(row));
    let [before, after] = [before, after].map(|entries| shown(row, entries));
    let time = after.as_ref().map_or(millis, |after| after.time.millis());
    // A text is still there when one of its rows is removed.
    let after = after.or_else(|| before.clone().filter(|_| kind == Kind::TEXT));
    Changed { kind, path, key, before, after, origin, commit, time }
}

/// Joins the neighbouring rows of a text that one author changed in one commit, because they mean nothing one by one.
fn one_for_each_text(mut changes: Vec<Changed>) -> Vec<Changed> {
    changes.dedup_by(|next, kept| {
        [next.kind, kept.kind] == [Kind::TEXT; 2]
            && (&next.path, next.commit, next.origin) == (&kept.path, kept.commit, kept.origin)
    });
    changes
}

fn shown(row: &RowKey, entries: &[Entry]) -> Option<Shown> {
    let first = winner(row, entries)?;
    let values = || Value::distinct([first].into_iter().chain(entries).map(|entry| value_of(row, entry)));
    let mut others = record_of(row, entries).map_or_else(values, |record| vec![record]);
    Some(Shown { value: others.remove(0), others, author: first.dot.replica, time: first.timestamp() })
}
