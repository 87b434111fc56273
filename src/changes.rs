//! Live notification of every local or remote change of a space, once it is durable on this device.

use std::collections::VecDeque;
use std::sync::Arc;

use rejoin_core::clock::Timestamp;
use rejoin_core::crdt::{JobId, ListView, Place};
use rejoin_core::row::{Entry, Kind, ReadRows, RowKey, StampedRecord};
use rejoin_core::value::decode_element;
use rejoin_core::{ReplicaId, Value};
use rejoin_net::replica::{News, Replica};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

use crate::Result;
use crate::relayed::is_hidden;

/// Changes that are read at a time. A sync can report thousands of rows at once, each with a large value.
const AHEAD: usize = 64;

/// One change.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Change {
    /// A row was written or removed.
    Row {
        /// The kind of its object.
        kind: Kind,
        /// The path of its object.
        path: String,
        /// The map key, set element, item id, job id or log position. `None` for single-row objects and counters.
        key: Option<Value>,
        /// The current value, or `None` if the row was removed.
        ///
        /// It is just `true` for a set, a counter, a document, the position of a list item and the stage of a job.
        /// For a text it is always `true`, also after a deletion: read the text.
        value: Option<Value>,
        /// The author of the current value.
        author: Option<ReplicaId>,
        /// The time of the write, by the author's clock.
        time: Option<Timestamp>,
    },
    /// Some changes were not reported row by row: the reader was too slow, a sync brought too many rows at once, or a
    /// row could not be read. Read the data that you need again, then continue.
    Missed {
        /// The number of missed reports.
        reports: u64,
    },
}

/// Receives the changes that happen after its creation.
pub struct Changes {
    replica: Replica,
    news: broadcast::Receiver<News>,
    /// The rows of the last notification, how many of them were read, and whether it left some out.
    rows: Arc<[RowKey]>,
    read: usize,
    has_more: bool,
    waiting: VecDeque<Change>,
}

impl Changes {
    pub(crate) fn new(replica: &Replica) -> Self {
        let (rows, read, has_more, waiting) = Default::default();
        Self { replica: replica.clone(), news: replica.news(), rows, read, has_more, waiting }
    }

    /// Waits for the next change. Returns `None` when the node is closed. Several writes of one row may arrive as one
    /// change.
    pub async fn next(&mut self) -> Option<Change> {
        loop {
            if let Some(change) = self.waiting.pop_front() {
                return Some(change);
            }
            if self.read < self.rows.len() || self.has_more {
                self.read_ahead()?;
                continue;
            }
            match self.news.recv().await {
                Ok(News::Changed { rows, more }) => (self.rows, self.read, self.has_more) = (rows, 0, more),
                Ok(News::Closed) => return None,
                Ok(_) => {}
                Err(RecvError::Lagged(reports)) => return Some(Change::Missed { reports }),
                Err(RecvError::Closed) => return None,
            }
        }
    }

    /// Reads the next rows of the last notification. The rows of a text stay together.
    fn read_ahead(&mut self) -> Option<()> {
        let is_one_text =
            |a: &RowKey, b: &RowKey| [a.kind(), b.kind()] == [Kind::TEXT; 2] && a.path() == b.path();
        let rest = &self.rows[self.read..];
        let count = rest.chunk_by(is_one_text).take(AHEAD).map(<[RowKey]>::len).sum();
        self.read += count;
        let has_missed = count == rest.len() && std::mem::take(&mut self.has_more);
        let rows = rest[..count].iter().filter(|row| !is_hidden(row));
        self.waiting.extend(report(rows.map(|row| describe(&self.replica, row)), has_missed)?);
        Some(())
    }
}

/// Returns what to deliver for one notification, or `None` if the node is closed. Unreadable rows count as missed.
fn report(changes: impl Iterator<Item = Result<Change>>, mut has_missed: bool) -> Option<Vec<Change>> {
    let mut report = Vec::new();
    for change in changes {
        match change {
            Ok(change) => report.push(change),
            Err(error) if error.is_node_closed() => return None,
            Err(_) => has_missed = true,
        }
    }
    // The rows of a text mean nothing one by one. Keep one that names an author, if any does.
    report.dedup_by(|next, kept| match (&*next, &*kept) {
        (
            Change::Row { kind: Kind::TEXT, path, time, .. },
            Change::Row { kind: Kind::TEXT, path: same, time: earlier, .. },
        ) if path == same => {
            if time > earlier {
                std::mem::swap(next, kept);
            }
            true
        }
        _ => false,
    });
    report.extend(has_missed.then_some(Change::Missed { reports: 1 }));
    Some(report)
}

/// The user-visible key of a row within its object.
pub(crate) fn key_of(row: &RowKey) -> Option<Value> {
    match row.kind() {
        Kind::OR_SET | Kind::LWW_MAP | Kind::TABLE | Kind::FENCED => decode_element(row.element()).ok(),
        Kind::LIST => ListView::item_of(row).map(|id| Value::from(id.to_string())),
        Kind::LOG => Place::from_bytes(row.element()).map(|place| Value::from(place.to_string())),
        Kind::QUEUE => JobId::of(row).map(|(id, _)| Value::from(id.to_string())),
        _ => None,
    }
}

/// The user-visible value of an entry, which depends on the kind of the object.
pub(crate) fn value_of(row: &RowKey, entry: &Entry) -> Value {
    match row.kind() {
        Kind::OR_SET
        | Kind::PN_COUNTER
        | Kind::G_COUNTER
        | Kind::BOUNDED_COUNTER
        | Kind::DOCUMENT
        | Kind::TEXT => Value::Bool(true),
        Kind::TABLE => record_of(row, std::slice::from_ref(entry)).unwrap_or(Value::Null),
        Kind::LIST => ListView::value_of(entry).unwrap_or(Value::Bool(true)),
        Kind::QUEUE if JobId::of(row).is_none_or(|(_, is_state)| is_state) => Value::Bool(true),
        _ => Value::decode(entry.payload.value()).unwrap_or(Value::Null),
    }
}

/// The entry that a row shows.
pub(crate) fn winner<'a>(key: &RowKey, entries: &'a [Entry]) -> Option<&'a Entry> {
    entries.iter().max_by_key(|entry| precedence(key, entry))
}

/// Orders the entries of a row. The last one is shown.
pub(crate) fn precedence<'a>(key: &RowKey, entry: &'a Entry) -> impl Ord + use<'a> {
    // An enabled flag wins whatever its time, and true encodes after false.
    ((key.kind() == Kind::FLAG).then(|| &entry.payload[..]), entry.rank())
}

/// The record that the live entries of a table's row show together. `None` for other kinds.
pub(crate) fn record_of(row: &RowKey, entries: &[Entry]) -> Option<Value> {
    (row.kind() == Kind::TABLE)
        .then(|| StampedRecord::of(entries))?
        .map(|record| Value::Map(record.into_fields()))
}

fn describe(replica: &Replica, row: &RowKey) -> Result<Change> {
    let entries = replica.read(|rows| rows.entries(row).map_err(crate::Error::from))?;
    let shown = winner(row, &entries);
    let kind = row.kind();
    let key = key_of(row);
    let value = record_of(row, &entries).or_else(|| shown.map(|entry| value_of(row, entry)));
    let value = value.or((kind == Kind::TEXT).then_some(Value::Bool(true)));
    let (author, time) = (shown.map(|entry| entry.dot.replica), shown.map(|entry| entry.timestamp()));
    Ok(Change::Row { kind, path: row.path().to_owned(), key, value, author, time })
}

#[cfg(test)]
mod tests {
    use rejoin_core::store::StoreError;

    use super::*;
    use crate::Error;

    /// Regression: all values of a notification were read at once, which could take hundreds of megabytes after a sync.
    #[tokio::test]
    async fn a_large_notification_is_read_in_parts() -> Result<()> {
        let node = crate::Node::memory_builder().offline(true).open().await?;
        let board = node.create("board").await?;
        let (map, text, mut changes) = (board.map::<u32, u32>("m"), board.text("t"), board.changes());
        let written = board.batch(|batch| {
            (0..200).for_each(|key| batch.put(&map, key, key));
            batch.text(&text, |writer| {
                writer.replace(0..0, &"a".repeat(200))?;
                (0..100).try_for_each(|at| writer.mark(2 * at..2 * at + 1, "bold", &true.into()))
            });
            Ok(())
        });
        written.await?;
        let mut all = vec![changes.next().await];
        assert!(changes.waiting.len() < AHEAD);
        changes.has_more = true;
        while !matches!(all.last(), Some(Some(Change::Missed { .. }))) {
            all.push(changes.next().await);
        }
        assert_eq!(all.len(), 202, "each key, the text once, and the notice of more rows");
        node.close().await
    }

    /// Regression: a read error ended the subscription as if the node had closed.
    #[test]
    fn an_unreadable_row_is_missed_and_only_closing_ends_the_changes() {
        let row = Change::Row {
            kind: Kind::FLAG,
            path: "on".into(),
            key: None,
            value: None,
            author: None,
            time: None,
        };
        let failed = Error::Store(StoreError::Io("bad sector".into()));
        let delivered = report([Err(failed), Ok(row.clone())].into_iter(), false);
        assert_eq!(delivered, Some(vec![row, Change::Missed { reports: 1 }]));
        assert_eq!(report([Err(Error::node_closed())].into_iter(), false), None);
    }
}
