//! The change feed: each row's entries before and after each commit, for readers that resume where they stopped.
//!
//! An app with a read model of its own must neither miss a change nor apply one twice, whatever crashes. Events in memory end
//! with the process, and the log has no snapshots and no old values. So each commit records its changes in the same
//! transaction: change data capture. A reader stores its [`Cursor`] in the transaction in which it applies them.
//!
//! The feed is bounded by its [`Retention`]. A reader that comes too late finds a *gap*, and starts again from a
//! [durable snapshot](crate::engine::Engine::durable_snapshot). A commit that is larger than the feed is a gap for all readers.
//!
//! A cursor names a history. Each record has a tag: the hash of the previous tag and the record. After a rollback of the
//! store or a flipped bit, the tags differ, and readers find a gap instead of mixing two histories.
//!
//! The feed also keeps removed and overwritten values, for as long as its retention says.
//!
//! | key | value |
//! |---|---|
//! | position, 8 bytes big endian | tag (8), milliseconds since 1970 (8 LE), then commit, origin, row key, and the row before and after |

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::ops::ControlFlow;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::codec::{self, BoundedBytes};
use crate::error::CodecError;
use crate::id::{cut, domain, hash, parse_hex, write_hex};
use crate::planted::{Planted, Rule};
use crate::row::{Entry, RowKey};
use crate::state::Overlay;
use crate::state::entropy::Entropy;
use crate::state::meta::meta_key;
pub use crate::store::layer::Origin;
use crate::store::layer::Slot;
use crate::store::{Store, StoreError, Table};

/// Most records that one commit drops.
const DROPS: u64 = 4096;

/// How much of the feed is kept. Commits drop the oldest records beyond either bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Bytes of records. A record holds its row twice, as it was and as it is.
    pub bytes: u64,
    /// Milliseconds, by this device's clock.
    pub millis: u64,
}

type Tag = [u8; 8];

/// The position of a reader: after a change, and all earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Cursor {
    position: u64,
    tag: Tag,
}

impl Cursor {
    /// The number of changes that the feed had recorded up to here.
    pub const fn position(&self) -> u64 {
        self.position
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.", self.position)?;
        write_hex(f, &self.tag)
    }
}

impl FromStr for Cursor {
    type Err = CodecError;

    fn from_str(text: &str) -> Result<Self, CodecError> {
        let cursor = text.split_once('.').and_then(|(position, tag)| {
            Some(Self { position: position.parse().ok()?, tag: parse_hex(tag)? })
        });
        // Only the printed form is valid: no sign and no leading zeros.
        cursor.filter(|cursor| format!("{cursor}") == text).ok_or(CodecError::Malformed)
    }
}

/// The change of one row in one commit.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The cursor after it.
    pub cursor: Cursor,
    /// The position of the first record of its commit: those with the same one became visible together.
    pub commit: u64,
    /// Milliseconds since 1970 by this device's clock, when it was committed here.
    pub millis: u64,
    /// The author of the last transaction that changed the row. `None` for a snapshot.
    pub origin: Option<Origin>,
    /// The row.
    pub key: RowKey,
    /// Its live entries before, by rising dot.
    pub before: Vec<Entry>,
    /// Its live entries afterwards. They always differ from those before.
    pub after: Vec<Entry>,
}

/// The stored part of a record after its tag and time.
#[derive(Serialize, Deserialize)]
struct Body {
    commit: u64,
    origin: Option<Origin>,
    key: RowKey,
    /// Values of the table of rows. Empty for a missing row.
    before: BoundedBytes<{ usize::MAX }>,
    after: BoundedBytes<{ usize::MAX }>,
}

/// The bounds of the feed. Each commit stores them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Feed {
    retention: Retention,
    /// The oldest stored record. Those below `first` wait to be dropped.
    oldest: u64,
    /// The oldest record that readers get.
    first: u64,
    next: u64,
    /// Bytes of those from `first` on.
    bytes: u64,
    /// The tags before `first` and before `next`.
    start: Tag,
    end: Tag,
}

fn tag(before: &Tag, position: u64, rest: &[u8]) -> Tag {
    cut(&hash(domain::FEED, &[before, &position.to_le_bytes(), rest]))
}

fn tag_of(value: &[u8]) -> Option<Tag> {
    value.first_chunk().copied()
}

fn millis_of(value: &[u8]) -> Option<u64> {
    value.get(8..)?.first_chunk().map(|bytes| u64::from_le_bytes(*bytes))
}

fn size_of_record(value: &[u8]) -> u64 {
    8 + value.len() as u64
}

impl Feed {
    const fn begin(retention: Retention, start: Tag) -> Self {
        Self { retention, oldest: 1, first: 1, next: 1, bytes: 0, start, end: start }
    }

    /// The same feed without its records. Only a cursor at its end stays valid.
    pub(crate) const fn emptied(self) -> Self {
        Self { oldest: self.next, first: self.next, bytes: 0, start: self.end, ..self }
    }

    const fn is_on(&self) -> bool {
        self.retention.bytes > 0
    }

    /// Whether the bounds are consistent, and far from an overflow.
    const fn is_possible(&self) -> bool {
        const MOST: u64 = 1 << 62;
        let rising = 1 <= self.oldest && self.oldest <= self.first && self.first <= self.next;
        rising && self.next < MOST && self.bytes < MOST
    }

    /// Makes a gap: no earlier cursor stays valid.
    fn restart(&mut self) {
        self.end = tag(&self.end, self.next, &[]);
        self.next += 1;
        (self.first, self.start, self.bytes) = (self.next, self.end, 0);
    }

    /// Whether records wait to be dropped.
    const fn is_over(&self) -> bool {
        self.oldest < self.first || self.bytes > self.retention.bytes
    }

    fn append(&mut self, millis: u64, body: &Body) -> (Vec<u8>, Vec<u8>) {
        let mut rest = millis.to_le_bytes().to_vec();
        rest.extend(codec::encode(body));
        let tag = tag(&self.end, self.next, &rest);
        let mut value = tag.to_vec();
        value.extend(rest);
        let key = self.next.to_be_bytes().to_vec();
        self.bytes += size_of_record(&value);
        self.next += 1;
        self.end = tag;
        (key, value)
    }

    /// Drops the oldest records beyond the retention.
    fn drop_old<S: Store>(&mut self, overlay: &mut Overlay<S>, wall_ms: u64) -> Result<(), StoreError> {
        let limit = self.oldest + DROPS;
        while self.oldest < limit {
            if self.oldest < self.first {
                overlay.delete(Table::Feed, &self.oldest.to_be_bytes());
                self.oldest += 1;
                continue;
            }
            let is_large = self.bytes > self.retention.bytes;
            if self.first == self.next || (!is_large && self.retention.millis == u64::MAX) {
                break;
            }
            let value = overlay.get(Table::Feed, &self.first.to_be_bytes())?.unwrap_or_default();
            let Some((tag, millis)) = tag_of(&value).zip(millis_of(&value)) else {
                // The record is damaged.
                self.restart();
                continue;
            };
            if !is_large && millis.saturating_add(self.retention.millis) >= wall_ms {
                break;
            }
            (self.start, self.first) = (tag, self.first + 1);
            self.bytes = self.bytes.saturating_sub(size_of_record(&value));
        }
        // Damaged bounds may count records or bytes that never existed. Dropping those would take commits without end.
        if self.oldest < self.first {
            self.oldest = self.first.min(next_record(overlay, self.oldest)?.unwrap_or(self.first));
        }
        if self.first == self.next {
            self.bytes = 0;
        }
        Ok(())
    }
}

/// The position of the first stored record from `position` on.
fn next_record<S: Store>(overlay: &Overlay<S>, position: u64) -> Result<Option<u64>, StoreError> {
    let mut found = None;
    overlay.scan(Table::Feed, &position.to_be_bytes(), &mut |key, _| {
        found = key.try_into().ok().map(u64::from_be_bytes);
        Ok(found.is_none())
    })?;
    Ok(found)
}

/// Decodes the record that follows a tag. `None` if its own tag does not match.
fn decode(before: &Tag, key: &[u8], value: &[u8]) -> Option<Record> {
    let position = u64::from_be_bytes(key.try_into().ok()?);
    let (stored, rest) = value.split_first_chunk::<8>()?;
    if tag(before, position, rest) != *stored {
        return None;
    }
    let (millis, body) = rest.split_first_chunk::<8>()?;
    let Body { commit, origin, key, before, after } = codec::decode(body).ok()?;
    let row = |bytes: &[u8]| {
        if bytes.is_empty() { Some(Vec::new()) } else { Entry::decode_row(&key, bytes).ok() }
    };
    let (before, after) = (row(&before)?, row(&after)?);
    let (cursor, millis) = (Cursor { position, tag: *stored }, u64::from_le_bytes(*millis));
    Some(Record { cursor, commit, millis, origin, key, before, after })
}

pub(crate) fn read<S: Store>(store: &S) -> Result<Option<Feed>, StoreError> {
    let stored = store.get(Table::Meta, meta_key::FEED)?;
    // Damaged bounds count as no feed. They hold no user data, and readers find a gap.
    Ok(stored.and_then(|bytes| codec::decode(&bytes).ok()).filter(Feed::is_possible))
}

/// Checks the records against their tags and bounds.
pub(crate) fn check<S: Store>(store: &S) -> Result<(), String> {
    let words = |error: &dyn fmt::Display| format!("the change feed: {error}");
    let bounds = store.get(Table::Meta, meta_key::FEED).map_err(|error| words(&error))?;
    let Some(bounds) = bounds else { return Ok(()) };
    let feed: Feed = codec::decode(&bounds).map_err(|error| words(&error))?;
    if !feed.is_possible() {
        return Err(words(&"its bounds cross"));
    }
    let (mut at, mut bytes, mut end, mut sound) = (feed.first, 0, feed.start, true);
    let scanned = store.scan(Table::Feed, &feed.first.to_be_bytes(), &mut |key, value| {
        let record = decode(&end, key, value).filter(|record| record.cursor.position == at);
        sound = record.is_some();
        let Some(record) = record else { return ControlFlow::Break(()) };
        (at, bytes, end) = (at + 1, bytes + size_of_record(value), record.cursor.tag);
        ControlFlow::Continue(())
    });
    scanned.map_err(|error| words(&error))?;
    let is_whole = sound && (at, bytes, end) == (feed.next, feed.bytes, feed.end);
    if is_whole { Ok(()) } else { Err(format!("the change feed breaks off before change {at}")) }
}

/// The feed of a space, and the changes to it that wait for a commit.
#[derive(Default)]
pub(crate) struct ChangeFeed {
    durable: Option<Feed>,
    /// The retention from the next commit on.
    wanted: Option<Retention>,
    /// A check has failed, so the feed must restart.
    is_damaged: bool,
    /// During a merge, all records belong to the commit that starts at this position.
    merge_start: Option<u64>,
    /// That merge is larger than the feed.
    is_full: bool,
}

/// What a commit changes in [`ChangeFeed`].
pub(crate) struct FeedUpdate {
    feed: Option<Feed>,
    wanted: Option<Retention>,
    was_damaged: bool,
}

impl ChangeFeed {
    pub(crate) fn load<S: Store>(&mut self, store: &S) -> Result<(), StoreError> {
        self.durable = read(store)?;
        Ok(())
    }

    /// Sets the retention from the next commit on. `None` turns the feed off.
    pub(crate) fn set_retention(&mut self, retention: Option<Retention>) {
        if self.wanted.is_none() && self.retention() == retention {
            return;
        }
        let retention = retention.unwrap_or(Retention { bytes: 0, millis: 0 });
        if self.on().is_some() || retention.bytes > 0 || self.wanted.is_some() {
            self.wanted = Some(retention);
        }
    }

    /// Drops all records with the next commit. Readers then find a gap.
    pub(crate) const fn discard(&mut self) {
        self.is_damaged = self.durable.is_some();
    }

    fn on(&self) -> Option<Feed> {
        self.durable.filter(Feed::is_on)
    }

    /// The durable retention.
    pub(crate) fn retention(&self) -> Option<Retention> {
        self.on().map(|feed| feed.retention)
    }

    /// Makes all further records part of one commit.
    pub(crate) fn begin_merge(&mut self, planted: Planted) {
        self.merge_start = self.durable.map(|feed| feed.next);
        self.is_full = !planted.keeps(Rule::FeedOfBulk);
    }

    /// Whether the feed alone needs a commit.
    pub(crate) fn needs_commit(&self) -> bool {
        self.wanted.is_some() || self.is_damaged || self.durable.is_some_and(|feed| feed.is_over())
    }

    /// Adds the records for the changes of the next commit to that commit.
    pub(crate) fn prepare<S: Store>(
        &mut self,
        overlay: &mut Overlay<S>,
        entropy: &mut Entropy,
        wall_ms: u64,
    ) -> Result<FeedUpdate, StoreError> {
        let mut feed = self.next_feed(entropy);
        if let Some(kept) = &mut feed {
            if kept.is_on() && !self.is_full {
                self.record_rows(kept, overlay, wall_ms)?;
            }
            kept.drop_old(overlay, wall_ms)?;
            feed = feed.filter(|feed| feed.is_on() || feed.oldest < feed.next);
            overlay.change(Table::Meta, meta_key::FEED, feed.as_ref().map(codec::encode).as_deref());
        }
        Ok(FeedUpdate { feed, wanted: self.wanted, was_damaged: self.is_damaged })
    }

    /// The update of a commit without listed changes.
    pub(crate) const fn unchanged(&self) -> FeedUpdate {
        FeedUpdate { feed: self.durable, wanted: None, was_damaged: false }
    }

    pub(crate) fn persisted(&mut self, update: &FeedUpdate) {
        self.durable = update.feed;
        self.wanted.take_if(|wanted| Some(*wanted) == update.wanted);
        self.is_damaged &= !update.was_damaged;
    }

    fn next_feed(&self, entropy: &mut Entropy) -> Option<Feed> {
        let Some(mut feed) = self.durable else {
            return self.wanted.map(|retention| Feed::begin(retention, entropy.draw()));
        };
        // Changes are not recorded while the feed is off, so earlier records are useless afterwards.
        let switches = self.wanted.is_some_and(|retention| !feed.is_on() || retention.bytes == 0);
        if switches || self.is_damaged {
            feed.restart();
        }
        feed.retention = self.wanted.unwrap_or(feed.retention);
        Some(feed)
    }

    fn record_rows<S: Store>(
        &mut self,
        feed: &mut Feed,
        overlay: &mut Overlay<S>,
        wall_ms: u64,
    ) -> Result<(), StoreError> {
        let (commit, most) =
            (self.merge_start.unwrap_or(feed.next), feed.bytes.saturating_add(feed.retention.bytes));
        let (rows, mut records) = (&overlay.changes().rows, Vec::new());
        for number in rows.numbers() {
            let (key, Slot { row, origin, .. }) = (rows.key(number), &rows[number]);
            let before = overlay.store().get(Table::Rows, key.as_bytes())?.unwrap_or_default();
            let after = if row.is_empty() { Vec::new() } else { Entry::encode_row(row) };
            if before != after && feed.bytes <= most {
                let [before, after] =
                    [before, after].map(|row| BoundedBytes::new(row).expect("any row fits"));
                records.push(
                    feed.append(wall_ms, &Body { commit, origin: *origin, key: key.clone(), before, after }),
                );
            }
        }
        records.into_iter().for_each(|(key, value)| overlay.put(Table::Feed, &key, &value));
        if feed.bytes > most {
            feed.restart();
            self.is_full = self.merge_start.is_some();
        }
        Ok(())
    }

    /// The cursor after all durable records.
    pub(crate) fn end(&self) -> Option<Cursor> {
        self.on().map(|feed| Cursor { position: feed.next - 1, tag: feed.end })
    }

    /// The cursor before all records.
    pub(crate) fn start(&self) -> Option<Cursor> {
        self.on().map(|feed| Cursor { position: feed.first - 1, tag: feed.start })
    }

    /// Visits the durable records after a cursor until `visit` breaks. Returns the new cursor, or `None` for a gap.
    pub(crate) fn read<S: Store>(
        &self,
        store: &S,
        planted: Planted,
        after: &Cursor,
        visit: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<Option<Cursor>, StoreError> {
        let Some(feed) = self.on().filter(|feed| (feed.first - 1..feed.next).contains(&after.position))
        else {
            return Ok(None);
        };
        let tag = if after.position + 1 == feed.first {
            Some(feed.start)
        } else {
            store.get(Table::Feed, &after.position.to_be_bytes())?.and_then(|value| tag_of(&value))
        };
        if tag != Some(after.tag) && planted.keeps(Rule::FeedTag) {
            return Ok(None);
        }
        let (mut cursor, mut is_intact) = (Cursor { tag: tag.unwrap_or(after.tag), ..*after }, true);
        store.scan(Table::Feed, &(after.position + 1).to_be_bytes(), &mut |key, value| {
            if key >= feed.next.to_be_bytes().as_slice() {
                return ControlFlow::Break(());
            }
            let next = decode(&cursor.tag, key, value)
                .filter(|record| record.cursor.position == cursor.position + 1);
            is_intact = next.is_some();
            let Some(record) = next else { return ControlFlow::Break(()) };
            cursor = record.cursor;
            visit(record)
        })?;
        // The records before a damaged one are delivered first.
        Ok((is_intact || cursor.position != after.position).then_some(cursor))
    }
}
