//! The results of a query as a list and its changes.
//!
//! It keeps the places of the results, and no records. With an index in the order of the query, it knows only a reserve beyond the
//! limit, and reads more when that runs out. Otherwise it knows all matches, so that the table is scanned once.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use futures::Stream;
use rejoin_core::row::{ReadRows, RowKey};
use rejoin_core::value::decode_element;
use serde::de::DeserializeOwned;

use super::TableQuery;
use super::plan::{Match, Rows};
use crate::handles::Readable;
use crate::{Error, Result, Watch};

/// The least number of results beyond the limit whose places are kept.
const RESERVE: usize = 64;
/// Each change may move all places. Beyond this many moves, running the query again is quicker.
const MOVES: usize = 1 << 28;

/// A change of the results of a query. Apply them in order: each index refers to the list as the earlier changes left it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResultChange<T, K = String> {
    /// Replaces the whole list. It comes first, and again after thousands of changes at once.
    Reset(Vec<(K, T)>),
    /// A record entered the results.
    Added {
        /// Where to insert it.
        index: usize,
        /// Its key.
        key: K,
        /// The record.
        record: T,
    },
    /// A record of the results changed. It may have moved.
    Changed {
        /// Where to remove the old record.
        from: usize,
        /// Where to insert the new one after that.
        index: usize,
        /// Its key.
        key: K,
        /// The new record.
        record: T,
    },
    /// A record left the results.
    Removed {
        /// Where to remove it.
        index: usize,
        /// Its key.
        key: K,
    },
}

impl<T, K> ResultChange<T, K> {
    /// Applies the change to a copy of the results.
    ///
    /// # Panics
    /// May panic if the list has missed an earlier change.
    pub fn apply(self, list: &mut Vec<(K, T)>) {
        match self {
            Self::Reset(all) => *list = all,
            Self::Added { index, key, record } => list.insert(index, (key, record)),
            Self::Changed { from, index, key, record } if from == index => list[index] = (key, record),
            Self::Changed { from, index, key, record } => {
                list.remove(from);
                list.insert(index, (key, record));
            }
            Self::Removed { index, .. } => drop(list.remove(index)),
        }
    }
}

/// Receives the changes of a query's results. See [`TableQuery::watch_changes`].
pub struct LiveQuery<T, K = String> {
    query: TableQuery<T, K>,
    changed: Watch<()>,
    /// `None` before the first read, and after a failed one.
    window: Option<Window>,
}

struct Known {
    place: Vec<u8>,
    row: RowKey,
    /// A hash of the record. A row is also written when its record stays the same.
    digest: u64,
}

/// The first results of a query in one state of the replica.
#[derive(Default)]
struct Window {
    state: Option<u64>,
    in_order: Vec<Arc<Known>>,
    by_row: BTreeMap<RowKey, Arc<Known>>,
    /// All results up to this place are known. `None` if all are.
    end: Option<Vec<u8>>,
    /// The reader's list has this many of the first results.
    shown: usize,
    /// How many results to know.
    room: usize,
}

impl Window {
    fn position(&self, place: &[u8]) -> usize {
        self.in_order.partition_point(|known| known.place[..] < *place)
    }

    fn insert(&mut self, index: usize, known: Known) {
        let known = Arc::new(known);
        self.by_row.insert(known.row.clone(), known.clone());
        self.in_order.insert(index, known);
    }

    /// Forgets the results beyond its room.
    fn trim(&mut self) {
        if self.in_order.len() > self.room {
            self.in_order.drain(self.room..).for_each(|known| drop(self.by_row.remove(&known.row)));
            self.end = self.in_order.last().map(|last| last.place.clone());
        }
    }
}

fn digest(it: &Match) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(&it.record)
}

impl<T: DeserializeOwned + 'static, K: DeserializeOwned + 'static> LiveQuery<T, K> {
    pub(super) fn new(query: TableQuery<T, K>) -> Self {
        query.table.0.space.replica().track_rows();
        Self { changed: query.table.0.watch(|_| Ok(())), query, window: None }
    }

    /// Returns a [`ResultChange::Reset`] on the first call. Later calls wait for changes. A transaction is never split across calls.
    ///
    /// `None` when the node is closed. Cancelling the call loses no change. A record that becomes unreadable leaves the results.
    pub async fn next(&mut self) -> Option<Result<Vec<ResultChange<T, K>>>> {
        loop {
            self.changed.next().await?;
            match self.catch_up() {
                Ok(changes) if changes.is_empty() => {}
                changes => return Some(changes),
            }
        }
    }

    /// Like [`LiveQuery::next`] without waiting. There may be no changes.
    pub fn catch_up(&mut self) -> Result<Vec<ResultChange<T, K>>> {
        if let Some(mut window) = self.window.take()
            && let Some(changes) =
                self.query.table.0.space.replica().read(|rows| self.follow(rows, &mut window))?
        {
            self.window = Some(window);
            return Ok(changes);
        }
        self.query.check()?;
        let (window, list) = self.query.read(|rows| self.begin(rows))?;
        if list.is_empty() {
            self.query.check_types()?;
        }
        self.window = Some(window);
        Ok(vec![ResultChange::Reset(list)])
    }

    /// The length of the list after the changes that were returned so far.
    pub fn shown(&self) -> usize {
        self.window.as_ref().map_or(0, |window| window.shown)
    }

    /// Converts this reader into a stream.
    pub fn stream(self) -> impl Stream<Item = Result<Vec<ResultChange<T, K>>>> {
        futures::stream::unfold(self, |mut live| async move { Some((live.next().await?, live)) })
    }

    fn begin(&self, rows: &Rows<'_>) -> Result<(Window, Vec<(K, T)>)> {
        let TableQuery { table, selection, limit, .. } = &self.query;
        let can_stop = selection.access(rows, table.0.view()?, *limit).can_stop();
        let room = if can_stop { limit.saturating_add(RESERVE.max(*limit)) } else { usize::MAX };
        let mut window = Window { state: rows.state(), room, ..Window::default() };
        self.extend(rows, &mut window)?;
        window.shown = window.in_order.len().min(*limit);
        let list = window.in_order[..window.shown].iter().map(|known| self.record(rows, &known.row));
        let list = list.collect::<Result<_>>()?;
        Ok((window, list))
    }

    /// Fills the room of a window with the results after its end.
    fn extend(&self, rows: &Rows<'_>, window: &mut Window) -> Result<()> {
        let (table, most) = (&self.query.table.0, window.room - window.in_order.len());
        let (decoder, mut skipped) = (table.decoder()?, Readable::<()>::new());
        let found = self.query.selection.run(
            rows,
            table.view()?,
            (window.end.as_deref(), most),
            &mut |row, it| {
                let readable =
                    decoder.pair::<K, T>(&it.key, &it.record).map_err(|record| skipped.push(Err(record)));
                readable.ok().map(|_| (row.clone(), digest(it)))
            },
        )?;
        skipped.finish();
        window.end = found.last_key_value().filter(|_| found.len() == most).map(|(place, _)| place.clone());
        for (place, (row, digest)) in found {
            window.insert(window.in_order.len(), Known { place, row, digest });
        }
        Ok(())
    }

    /// `None` if the changed rows are too many, or not known.
    fn follow(&self, rows: &Rows<'_>, window: &mut Window) -> Result<Option<Vec<ResultChange<T, K>>>> {
        let Some(changed) = window.state.and_then(|state| rows.changed_since(state)) else { return Ok(None) };
        let (prefix, mut distinct) = (self.query.table.0.view()?.object().prefix(), BTreeSet::new());
        distinct.extend(changed.filter(|row| row.as_bytes().starts_with(prefix)));
        if distinct.len().saturating_mul(window.in_order.len()) > MOVES {
            return Ok(None);
        }
        let mut changes = Vec::new();
        for row in distinct {
            changes.extend(self.follow_row(rows, window, row)?);
        }
        if window.in_order.len() < self.query.limit && window.end.is_some() {
            self.extend(rows, window)?;
        }
        while window.shown > self.query.limit {
            window.shown -= 1;
            changes.push(ResultChange::Removed {
                index: window.shown,
                key: self.key(&window.in_order[window.shown].row)?,
            });
        }
        while window.shown < window.in_order.len().min(self.query.limit) {
            let (key, record) = self.record(rows, &window.in_order[window.shown].row)?;
            changes.push(ResultChange::Added { index: window.shown, key, record });
            window.shown += 1;
        }
        window.trim();
        window.state = rows.state();
        Ok(Some(changes))
    }

    /// Moves one row to its new place. The list may be longer or shorter than the limit afterwards.
    fn follow_row(
        &self,
        rows: &Rows<'_>,
        window: &mut Window,
        row: &RowKey,
    ) -> Result<Option<ResultChange<T, K>>> {
        let TableQuery { table, selection, .. } = &self.query;
        let now = selection.matching(table.0.view()?, &selection.order(), row, &rows.entries(row)?);
        let now = now
            .filter(|it| window.end.as_ref().is_none_or(|end| it.place <= *end))
            .map(|it| (digest(&it), it));
        if window.by_row.get(row).map(|known| known.digest) == now.as_ref().map(|(digest, _)| *digest) {
            return Ok(None);
        }
        let old = window.by_row.remove(row).map(|known| window.position(&known.place));
        let from =
            old.inspect(|index| drop(window.in_order.remove(*index))).filter(|index| *index < window.shown);
        window.shown -= usize::from(from.is_some());
        let mut added = None;
        if let Some((digest, it)) = now {
            match table.0.decoder()?.pair(&it.key, &it.record) {
                Ok(record) => {
                    let index = window.position(&it.place);
                    window.insert(index, Known { place: it.place, row: row.clone(), digest });
                    added = (index < window.shown + usize::from(from.is_some())).then_some((index, record));
                }
                Err(record) => tracing::warn!("{record}"),
            }
        }
        window.shown += usize::from(added.is_some());
        Ok(match (from, added) {
            (Some(from), Some((index, (key, record)))) => {
                Some(ResultChange::Changed { from, index, key, record })
            }
            (None, Some((index, (key, record)))) => Some(ResultChange::Added { index, key, record }),
            (Some(index), None) => Some(ResultChange::Removed { index, key: self.key(row)? }),
            (None, None) => None,
        })
    }

    fn key(&self, row: &RowKey) -> Result<K> {
        Ok(self.query.table.0.decoder()?.key(&decode_element(row.element())?)?)
    }

    /// Reads a row that is known to match.
    fn record(&self, rows: &Rows<'_>, row: &RowKey) -> Result<(K, T)> {
        let TableQuery { table, selection, .. } = &self.query;
        let Some(it) = selection.matching(table.0.view()?, &[], row, &rows.entries(row)?) else {
            return Err(Error::Query("a record no longer matches although it has not changed; make its steps give equal results each time".into()));
        };
        Ok(table.0.decoder()?.pair(&it.key, &it.record)?)
    }
}
