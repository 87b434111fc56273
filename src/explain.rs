//! Explains why a value won: its author, the writes that it replaced, and what peers are missing.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> rejoin::Result<()> {
//! # let node = rejoin::Node::memory().await?;
//! # let board = node.create("board").await?;
//! let title = board.register::<String>("title");
//! title.put("Bord".into()).await?;
//! title.put("Board".into()).await?;
//! for object in board.explain("title", None, 20)? {
//!     println!("{}", object.rule);
//!     let row = &object.rows[0];
//!     println!("{:?} shows, by {:?}", row.live[0].value, row.live[0].author);
//!     assert_eq!(row.gone[0].what.value, rejoin::Value::from("Bord"));
//! }
//! # Ok(())
//! # }
//! ```

use rejoin_core::clock::Timestamp;
use rejoin_core::crdt::{Item, ItemId, JobId, ListView, Place};
use rejoin_core::pasts::{Elements, End, Gone, Past, Pasts};
use rejoin_core::recording::Recording;
use rejoin_core::row::{Entry, Kind, Object, ReadRows, RowKey, expiry};
use rejoin_core::value::{decode_element, encode_element};
use rejoin_core::{DeviceKey, Dot, ReplicaId, Value, codec};
use rejoin_net::PeerId;
use rejoin_net::replica::{Difference, Standing};

use crate::changes::{key_of, precedence, value_of};
use crate::{Member, Result, Space};

/// The state and recent history of one object, or of one of its keys.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Explained {
    /// The kind of the object.
    pub kind: Kind,
    /// The path of the object.
    pub path: String,
    /// The conflict rule of this kind, as a sentence.
    pub rule: &'static str,
    /// The most recently changed rows, newest first. A map has one row per key, and a counter one per device.
    pub rows: Vec<Why>,
    /// The number of further rows that are not listed.
    pub more: usize,
    /// Overwrites and removals before this time may be missing. `None` if the history is complete.
    pub since: Option<Timestamp>,
}

/// The current and former entries of a row.
#[derive(Clone, Debug, PartialEq)]
pub struct Why {
    /// The map key, the set element, or the id of an item, job or log line. `None` for single-row objects.
    pub key: Option<Value>,
    /// The role of a metadata row: `place`, `state`, `reset`, `once` or `transfer`. Each row of a text is a `part`.
    /// `None` for another data row.
    pub part: Option<&'static str>,
    /// The current entries. The first one wins, and the others are concurrent with it. Empty if the row was removed.
    pub live: Vec<Wrote>,
    /// The known overwritten or removed entries, newest first.
    pub gone: Vec<Ended>,
}

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub struct Wrote {
    /// The written value. For a counter it is the total of that device, and for a set it is `true`.
    pub value: Value,
    /// The author of the write.
    pub author: Author,
    /// The time of the write, by the author's clock.
    pub time: Timestamp,
    /// The id of the change, for [`Space::standings`].
    pub dot: Dot,
    /// The expiry time, in milliseconds since 1970.
    pub until: Option<u64>,
}

/// A write that was overwritten or removed.
#[derive(Clone, Debug, PartialEq)]
pub struct Ended {
    /// The original write.
    pub what: Wrote,
    /// The author and time of the overwrite or removal. `None` if it arrived in a first sync or in a sync after a long
    /// absence, which do not carry this information.
    pub by: Option<(Author, Timestamp)>,
    /// `true` if the write was overwritten, `false` if it was removed or the cause is unknown.
    pub replaced: bool,
}

/// The author of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Author {
    /// The replica id that the write was made under.
    pub replica: ReplicaId,
    /// The key of the device, if this device knows it.
    pub device: Option<DeviceKey>,
    /// Whether the author is this device.
    pub is_here: bool,
    /// The member name of the device, in a closed space.
    pub name: Option<String>,
}

impl Space {
    /// Explains the current state of the object at `path`, or of one of its keys, in at most `most` rows.
    ///
    /// `key` is a map key, a set element, the index or id of a list item, or the id of a job or log line. The result
    /// has several elements if objects of several kinds share the path. This reads the log of recent changes, a few
    /// megabytes at most.
    pub fn explain(&self, path: &str, key: Option<&Value>, most: usize) -> Result<Vec<Explained>> {
        let mut asked = Vec::new();
        for (kind, _) in Kind::KNOWN {
            let object = Object::new(kind, path)?;
            let first = key.map_or(Ok(Some(Vec::new())), |key| self.element_of(&object, kind, key))?;
            asked.extend(first.map(|first| (kind, object, first)));
        }
        // Items and jobs have two rows each, with a common prefix. For other kinds, the key is the whole element.
        let whole = |kind: Kind| key.is_some() && !matches!(kind, Kind::LIST | Kind::QUEUE);
        let wanted = asked.iter().map(|(kind, _, first)| {
            let is_whole = whole(*kind);
            move |element: &[u8]| element.starts_with(first) && (!is_whole || element.len() == first.len())
        });
        let wanted: Vec<_> = wanted.collect();
        let places = asked.iter().zip(&wanted);
        let places = places.map(|((_, object, first), wanted)| Elements { object, first, wanted });
        let pasts = self.replica().pasts(&places.collect::<Vec<_>>(), most)?;
        let found = asked.iter().zip(pasts).filter(|(_, pasts)| !pasts.rows.is_empty());
        found
            .map(|((kind, ..), Pasts { rows, more, since })| {
                let rows = rows.into_iter().map(|past| self.why(past)).collect::<Result<_>>()?;
                Ok(Explained { kind: *kind, path: path.to_owned(), rule: rule(*kind), rows, more, since })
            })
            .collect()
    }

    /// Returns the delivery status of a change for each peer that has connected since the space was opened.
    pub fn standings(&self, dot: Dot) -> Vec<(PeerId, Standing)> {
        self.replica().standings(dot)
    }

    /// Returns whether another device is known to have stored a change. This includes knowledge from before the space
    /// was opened.
    pub fn is_elsewhere(&self, dot: &Dot) -> bool {
        self.replica().elsewhere().contains(dot)
    }

    /// Counts the changes that a peer and this device are missing from each other. Lists at most `most` rows that the
    /// peer lacks.
    ///
    /// Returns `None` if the peer has not connected since the space was opened.
    pub fn difference(&self, peer: &PeerId, most: usize) -> Result<Option<Difference>> {
        Ok(self.replica().difference(peer, most)?)
    }

    /// Returns an anonymized recording of the newest changes: numbers replace names, keys and values.
    ///
    /// [`crate::core::engine::replay`] replays it and reports where the result differs from this device's state.
    pub fn recording(&self) -> Result<Recording> {
        Ok(self.replica().recording()?)
    }

    /// Looks up the device and the member name behind a replica id.
    pub fn author_of(&self, replica: &ReplicaId) -> Result<Author> {
        let device = self.replica().device_of(replica)?;
        let (device, is_here) = device.map_or((None, false), |(device, is_here)| (Some(device), is_here));
        let find = |members: Vec<Member>| members.into_iter().find(|member| Some(member.device) == device);
        let name =
            find(self.members().get()?).or_else(|| find(self.former_members())).map(|member| member.name);
        Ok(Author { replica: *replica, device, is_here, name })
    }

    /// Decodes an entry of a row into the row's user-visible key and the write.
    pub fn written(&self, row: &RowKey, entry: &Entry) -> Result<(Option<Value>, Wrote)> {
        Ok((key_of(row), self.wrote(row, entry)?))
    }

    /// Returns the element prefix of a key's rows, or `None` if the key is not valid for this kind.
    fn element_of(&self, object: &Object, kind: Kind, key: &Value) -> Result<Option<Vec<u8>>> {
        let text = match key {
            Value::Text(text) => text.as_str(),
            _ => "",
        };
        Ok(match kind {
            Kind::OR_SET | Kind::LWW_MAP | Kind::TABLE | Kind::FENCED => {
                let row = encode_element(key).ok().and_then(|element| object.row(&element).ok());
                row.map(|row| self.stored_spelling(&row)).transpose()?.map(|row| row.element().to_vec())
            }
            Kind::LOG => text.parse::<Place>().ok().map(|place| place.to_bytes().to_vec()),
            Kind::QUEUE => text.parse::<JobId>().ok().map(|job| job.as_bytes().to_vec()),
            Kind::LIST => {
                let list = ListView::at(object.row(&[])?.path())?;
                let number = if let Value::Int(number) = key { usize::try_from(*number).ok() } else { None };
                let nth =
                    |number| self.read(|rows| Ok(list.items(rows)?.get(number).map(|item: &Item| item.id)));
                let id = number.map(nth).transpose()?.flatten();
                id.or_else(|| text.parse::<ItemId>().ok()).map(|id| id.to_bytes().to_vec())
            }
            _ => None,
        })
    }

    /// The row that holds the same key in this space, which may spell it another way.
    pub(crate) fn stored_spelling(&self, key: &RowKey) -> Result<RowKey> {
        let Some(given) = decode_element(key.element()).ok().filter(|_| key.kind().has_keys()) else {
            return Ok(key.clone());
        };
        for spelling in given.spellings().iter().flat_map(|others| [&given].into_iter().chain(others)) {
            let row = key.object().row(&encode_element(spelling)?)?;
            if !self.read(|rows| rows.entries(&row))?.is_empty() {
                return Ok(row);
            }
        }
        Ok(key.clone())
    }

    fn why(&self, past: Past) -> Result<Why> {
        let Past { key, mut live, gone } = past;
        live.sort_by(|one, other| precedence(&key, other).cmp(&precedence(&key, one)));
        let live = live.iter().map(|entry| self.wrote(&key, entry)).collect::<Result<_>>()?;
        let ended = |Gone { entry, by }: Gone| {
            let of = |End { author, time, .. }| Ok::<_, crate::Error>((self.author_of(&author)?, time));
            let replaced = by.is_some_and(|by| by.wrote.is_some());
            Ok(Ended { what: self.wrote(&key, &entry)?, by: by.map(of).transpose()?, replaced })
        };
        let gone = gone.into_iter().map(ended).collect::<Result<_>>()?;
        Ok(Why { key: key_of(&key), part: part(&key), live, gone })
    }

    fn wrote(&self, row: &RowKey, entry: &Entry) -> Result<Wrote> {
        Ok(Wrote {
            value: counted(row, entry).unwrap_or_else(|| value_of(row, entry)),
            author: self.author_of(&entry.dot.replica)?,
            time: entry.timestamp(),
            dot: entry.dot,
            until: expiry(row.kind(), &entry.payload),
        })
    }
}

/// Returns the amount in a row of a counter.
fn counted(row: &RowKey, entry: &Entry) -> Option<Value> {
    let (up, down): (u64, u64) = match (row.kind(), part(row)) {
        (_, Some("once")) => return codec::decode(&entry.payload).ok().map(Value::Int),
        (Kind::G_COUNTER, _) | (_, Some("transfer")) => (codec::decode(&entry.payload).ok()?, 0),
        (Kind::PN_COUNTER | Kind::BOUNDED_COUNTER, _) => codec::decode(&entry.payload).ok()?,
        _ => return None,
    };
    i64::try_from(i128::from(up) - i128::from(down)).ok().map(Value::Int)
}

/// Returns the role of a metadata row, or `None` for a data row.
fn part(row: &RowKey) -> Option<&'static str> {
    let element = row.element();
    match row.kind() {
        Kind::LIST if element.last() == Some(&0) => Some("place"),
        Kind::TEXT => Some("part"),
        Kind::QUEUE if JobId::of(row).is_some_and(|(_, is_state)| is_state) => Some("state"),
        Kind::PN_COUNTER if element.len() == size_of::<ReplicaId>() + 1 => Some("reset"),
        Kind::PN_COUNTER if element.len() > size_of::<ReplicaId>() + 1 => Some("once"),
        Kind::BOUNDED_COUNTER if element.len() == 2 * size_of::<ReplicaId>() => Some("transfer"),
        _ => None,
    }
}

/// Describes the conflict rule of a kind.
const fn rule(kind: Kind) -> &'static str {
    match kind {
        Kind::LWW_MAP | Kind::LWW_REGISTER => {
            "a write takes the place of what its writer had seen; of writes made apart the one with the latest time shows"
        }
        Kind::TABLE => {
            "records written apart merge field by field; in each field the latest change shows, and an edit wins over a removal"
        }
        Kind::MV_REGISTER => {
            "a write takes the place of what its writer had seen; writes made apart all show"
        }
        Kind::OR_SET => "an element is in the set while it has an addition that no removal had seen",
        Kind::FENCED => {
            "each key is a fencing token; the newest value of the highest token shows, whatever the times"
        }
        Kind::FLAG => "the flag is on while it has an enable that no disable had seen",
        Kind::PN_COUNTER | Kind::G_COUNTER => "the value is the sum of what each device has added",
        Kind::BOUNDED_COUNTER => {
            "the value is the sum of what each device has added, less what each has taken"
        }
        Kind::LIST => {
            "an item exists while it has a value; an edit wins over a removal, and of concurrent moves, the latest wins"
        }
        Kind::LOG => "each line stays until it is trimmed; lines are in the order of their times",
        Kind::QUEUE => "a job is there until any device has done it",
        Kind::TEXT => {
            "each character stays until a device that had seen it deletes it; `text get` prints the text"
        }
        Kind::DOCUMENT => {
            "the changes of all devices are merged by the rules of Automerge; `doc history` lists them"
        }
        _ => "a write takes the place of what its writer had seen",
    }
}
