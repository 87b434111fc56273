//! The history of rows, as far as this store has it. It explains why a value has won.
//!
//! A row holds only its live entries. But the log has the newest deltas, and each names the dots that it killed. So the log
//! shows who ended each of its writes, and when. A [feed](crate::feed), if there is one, adds older values. A snapshot has no
//! deltas, so the author of its removals is unknown. An entry from before the log and the feed is known only while it is live.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::ControlFlow;

use crate::clock::Timestamp;
use crate::derived::feed::{Origin, Record};
use crate::gather::gather;
use crate::id::{Dot, ReplicaId};
use crate::replica::Space;
use crate::row::{Delta, Entry, Object, RowKey};
use crate::sort;
use crate::state::log;
use crate::store::{Store, StoreError};

/// The known history of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Past {
    /// The row.
    pub key: RowKey,
    /// Its live entries, by descending [rank](Entry::rank). The first one wins.
    pub live: Vec<Entry>,
    /// Its dead entries, the most recently ended first.
    pub gone: Vec<Gone>,
}

impl Past {
    /// The time of its last known change.
    fn newest(&self) -> Option<Timestamp> {
        self.live.first().map(Entry::timestamp).into_iter().chain(self.gone.iter().map(Gone::time)).max()
    }
}

/// A dead entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gone {
    /// The entry.
    pub entry: Entry,
    /// What ended it. `None` if a snapshot did, which names no author.
    pub by: Option<End>,
}

impl Gone {
    /// When it ended; when it was written, if that is not known.
    fn time(&self) -> Timestamp {
        self.by.as_ref().map_or(self.entry.timestamp(), |by| by.time)
    }
}

/// The transaction that ended an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// The replica that wrote or removed.
    pub author: ReplicaId,
    /// When, by the author's clock. By this device's clock if only the feed has the change.
    pub time: Timestamp,
    /// What it wrote into the row instead; `None` if it removed it.
    pub wrote: Option<Dot>,
}

/// The known history of some rows of one object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pasts {
    /// Those that changed last, the newest first.
    pub rows: Vec<Past>,
    /// How many more there are.
    pub more: usize,
    /// Entries that ended before this time may be missing. `None` if the log is complete.
    pub since: Option<Timestamp>,
}

/// Consecutive elements of an object: from `first` on, while `wanted` returns `true`.
#[derive(Clone, Copy)]
pub struct Elements<'a> {
    /// The object.
    pub object: &'a Object,
    /// Where they begin.
    pub first: &'a [u8],
    /// Whether an element is one of them.
    pub wanted: &'a dyn Fn(&[u8]) -> bool,
}

impl Elements<'_> {
    fn has(&self, key: &RowKey) -> bool {
        key.as_bytes().starts_with(self.object.prefix()) && (self.wanted)(key.element())
    }
}

/// The history of the wanted rows, while the log is read.
#[derive(Default)]
struct Reading {
    /// Writes that nothing has ended yet.
    open: BTreeMap<Dot, (RowKey, Entry)>,
    gone: GoneByRow,
}

/// A busy row has many thousands of dead entries, so they are found by dot.
type GoneByRow = BTreeMap<RowKey, BTreeMap<Dot, Gone>>;

impl Reading {
    fn take(&mut self, elements: &Elements<'_>, delta: &Delta) {
        let killed: Vec<Dot> =
            delta.killed_ranges().flat_map(|range| self.open.range(range)).map(|(dot, _)| *dot).collect();
        let written: BTreeMap<&RowKey, Dot> =
            gather(delta.put_rows().filter(|(_, key)| elements.has(key)).map(|(dot, key)| (key, dot)));
        for dot in killed {
            let Some((key, entry)) = self.open.remove(&dot) else { continue };
            let by = Some(End {
                author: delta.replica,
                time: delta.timestamp(),
                wrote: written.get(&key).copied(),
            });
            self.gone.entry(key).or_default().insert(dot, Gone { entry, by });
        }
        if !written.is_empty() {
            let entries = delta.entries().filter(|(key, _)| elements.has(key));
            self.open.extend(entries.map(|(key, entry)| (entry.dot, (key.clone(), entry))));
        }
    }

    /// After the last delta, an open write is either live or was removed by a snapshot. The rows decide that later.
    fn close(&mut self) {
        for (key, entry) in core::mem::take(&mut self.open).into_values() {
            self.gone.entry(key).or_default().insert(entry.dot, Gone { entry, by: None });
        }
    }

    /// Adds what the feed has and the log has not.
    fn take_record(&mut self, record: Record) {
        let Record { key, before, after, origin, millis, .. } = record;
        let gone = self.gone.entry(key).or_default();
        for entry in before {
            let is_known = gone.get(&entry.dot).is_some_and(|gone| gone.by.is_some());
            if is_known || after.iter().any(|other| other.dot == entry.dot) {
                continue;
            }
            let by = origin.map(|Origin { author, .. }| {
                let wrote = after.iter().map(|entry| entry.dot).find(|dot| dot.replica == author);
                End { author, time: Timestamp::from_millis(millis), wrote }
            });
            gone.insert(entry.dot, Gone { entry, by });
        }
    }
}

impl<S: Store> Space<S> {
    /// The history of at most `most` rows for each range of elements. Reads the whole log once, the feed if there is one, and the rows.
    pub(crate) fn pasts(&mut self, places: &[Elements<'_>], most: usize) -> Result<Vec<Pasts>, StoreError> {
        self.seal()?;
        let (readings, since) = self.read_pasts(places)?;
        let is_whole = self.heads.iter().all(|(_, head)| head.floor == 0);
        let since = if is_whole { None } else { Some(since.unwrap_or(self.clock.last())) };
        let pasts = places.iter().zip(readings).map(|(elements, reading)| {
            let Newest { rows, more, .. } = self.newest(elements, reading.gone, most)?;
            Ok(Pasts { rows: rows.into_values().rev().collect(), more, since })
        });
        pasts.collect()
    }

    /// Joins the live entries with the dead ones.
    fn newest(
        &self,
        elements: &Elements<'_>,
        mut gone: GoneByRow,
        most: usize,
    ) -> Result<Newest, StoreError> {
        let mut newest = Newest { most, ..Newest::default() };
        let prefix = elements.object.prefix();
        let from = [prefix, elements.first].concat();
        self.overlay.scan_rows(prefix, &from, false, &mut |key, entries| {
            if !elements.has(key) {
                return ControlFlow::Break(());
            }
            let mut gone: Vec<Gone> = gone.remove(key).unwrap_or_default().into_values().collect();
            gone.retain(|gone| entries.iter().all(|entry| entry.dot != gone.entry.dot));
            let live = Entry::newest_first(entries).into_iter().cloned().collect();
            newest.add(Past { key: key.clone(), live, gone });
            ControlFlow::Continue(())
        })?;
        let gone = gone.into_iter().filter(|(_, gone)| !gone.is_empty());
        gone.for_each(|(key, gone)| {
            newest.add(Past { key, live: Vec::new(), gone: gone.into_values().collect() })
        });
        Ok(newest)
    }

    /// The history in the log and the feed, and the time at which it starts.
    fn read_pasts(&self, places: &[Elements<'_>]) -> Result<(Vec<Reading>, Option<Timestamp>), StoreError> {
        let mut readings: Vec<Reading> = places.iter().map(|_| Reading::default()).collect();
        let mut since = None;
        log::visit(&self.overlay, &mut |logged| {
            if !self.is_revoked(&logged.last) {
                let delta = logged.read()?.delta;
                since.get_or_insert(logged.timestamp);
                readings
                    .iter_mut()
                    .zip(places)
                    .for_each(|(reading, elements)| reading.take(elements, &delta));
            }
            Ok(true)
        })?;
        readings.iter_mut().for_each(Reading::close);
        if let Some(start) = self.feed.start() {
            self.feed.read(self.overlay.store(), self.planted, &start, &mut |record| {
                let began = Timestamp::from_millis(record.millis);
                since = since.map(|since| since.min(began)).or(Some(began));
                let found = readings.iter_mut().zip(places).find(|(_, elements)| elements.has(&record.key));
                if let Some((reading, _)) = found {
                    reading.take_record(record);
                }
                ControlFlow::Continue(())
            })?;
        }
        Ok((readings, since))
    }
}

/// The rows that changed last, of all that were seen.
#[derive(Default)]
struct Newest {
    most: usize,
    rows: BTreeMap<(Option<Timestamp>, RowKey), Past>,
    more: usize,
}

impl Newest {
    fn add(&mut self, mut past: Past) {
        sort::by_key(&mut past.gone, |gone| Reverse((gone.time(), gone.entry.rank())));
        self.rows.insert((past.newest(), past.key.clone()), past);
        if self.rows.len() > self.most {
            self.rows.pop_first();
            self.more += 1;
        }
    }
}
