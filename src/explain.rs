//! Why a value won: what is there, who wrote it, what it won against, and what others lack.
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
use rejoin_core::row::{Entry, Kind, Object, RowKey, expiry};
use rejoin_core::value::encode_element;
use rejoin_core::{DeviceKey, Dot, ReplicaId, Value, codec};
use rejoin_net::PeerId;
use rejoin_net::replica::{Difference, Standing};

use crate::changes::{key_of, value_of};
use crate::{Member, Result, Space};

/// What is known of one object, or of one key of it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Explained {
    /// What it is.
    pub kind: Kind,
    /// Where it is.
    pub path: String,
    /// How objects of this kind decide, in a sentence.
    pub rule: &'static str,
    /// Its rows that changed last, the newest first: one for each key of a map, for each device of a counter.
    pub rows: Vec<Why>,
    /// How many more rows there are.
    pub more: usize,
    /// What was written over or removed before then may be forgotten; `None` when all of it is known.
    pub since: Option<Timestamp>,
}

/// Why a row holds what it does.
#[derive(Clone, Debug, PartialEq)]
pub struct Why {
    /// The key of a map, the element of a set, the name of an item, a job or a line; `None` where the object has one row.
    pub key: Option<Value>,
    /// What the row says, where an object has rows of several kinds beside its data.
    pub part: Option<&'static str>,
    /// What is in it: the first shows, the others were written at the same time. Nothing when it was removed.
    pub live: Vec<Wrote>,
    /// What was written over or removed, as far as it is known; the newest first.
    pub gone: Vec<Ended>,
}

/// One write.
#[derive(Clone, Debug, PartialEq)]
pub struct Wrote {
    /// What it said; for a counter the sum of that device, for a set only that something is there.
    pub value: Value,
    /// Who wrote it.
    pub author: Author,
    /// When, by the author's clock.
    pub time: Timestamp,
    /// Its name, for [`Space::standings`].
    pub dot: Dot,
    /// When it expires, in milliseconds since 1970.
    pub until: Option<u64>,
}

/// A write that is no more.
#[derive(Clone, Debug, PartialEq)]
pub struct Ended {
    /// What it was.
    pub what: Wrote,
    /// Who ended it, and when; `None` where a first sync or one after a long time brought that, which does not say by whom.
    pub by: Option<(Author, Timestamp)>,
    /// Something else was written in its place.
    pub replaced: bool,
}

/// Who wrote something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Author {
    /// Under which id.
    pub replica: ReplicaId,
    /// The key of the device, as far as it is known here.
    pub device: Option<DeviceKey>,
    /// It was this device.
    pub is_here: bool,
    /// What the device is called, in a closed space.
    pub name: Option<String>,
}

impl Space {
    /// Why the object at a path is as it is, or what is under a key of it; `most` rows at most. A key is that of a map, the element
    /// of a set, the number or the name of an item, the name of a job or of a line. Several objects when things of several kinds
    /// share the path. Reads the log of recent changes, a few megabytes at most.
    pub fn explain(&self, path: &str, key: Option<&Value>, most: usize) -> Result<Vec<Explained>> {
        let mut asked = Vec::new();
        for (kind, _) in Kind::KNOWN {
            let object = Object::new(kind, path)?;
            let first = key.map_or(Ok(Some(Vec::new())), |key| self.element_of(&object, kind, key))?;
            asked.extend(first.map(|first| (kind, object, first)));
        }
        // Items and jobs have two rows each, whose names begin alike; elsewhere a key is the whole name.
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

    /// How each peer that was met since the space was opened stands with a change.
    pub fn standings(&self, dot: Dot) -> Vec<(PeerId, Standing)> {
        self.replica().standings(dot)
    }

    /// Whether any other device is known to have a change on its disk, also from before the space was opened.
    pub fn is_elsewhere(&self, dot: &Dot) -> bool {
        self.replica().elsewhere().contains(dot)
    }

    /// What a peer lacks that is here, and what it has that is not, with at most so many rows. `None` for a peer that was not met
    /// since the space was opened.
    pub fn difference(&self, peer: &PeerId, most: usize) -> Result<Option<Difference>> {
        Ok(self.replica().difference(peer, most)?)
    }

    /// What happened here of late, without what it was about: the newest changes, with numbers in place of names, keys and values.
    /// [`crate::core::engine::replay`] does them again and says where they lead elsewhere than this device went.
    pub fn recording(&self) -> Result<Recording> {
        Ok(self.replica().recording()?)
    }

    /// Who writes under an id.
    pub fn author_of(&self, replica: &ReplicaId) -> Result<Author> {
        let device = self.replica().device_of(replica)?;
        let (device, is_here) = device.map_or((None, false), |(device, is_here)| (Some(device), is_here));
        let find = |members: Vec<Member>| members.into_iter().find(|member| Some(member.device) == device);
        let name =
            find(self.members().get()?).or_else(|| find(self.former_members())).map(|member| member.name);
        Ok(Author { replica: *replica, device, is_here, name })
    }

    /// What an entry of a row says, with the key that tells the row from the others of its object.
    pub fn written(&self, row: &RowKey, entry: &Entry) -> Result<(Option<Value>, Wrote)> {
        Ok((key_of(row), self.wrote(row, entry)?))
    }

    /// How a key begins in the rows of an object; `None` where this is no key.
    fn element_of(&self, object: &Object, kind: Kind, key: &Value) -> Result<Option<Vec<u8>>> {
        let text = match key {
            Value::Text(text) => text.as_str(),
            _ => "",
        };
        Ok(match kind {
            Kind::OR_SET | Kind::LWW_MAP => encode_element(key).ok(),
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

    fn why(&self, past: Past) -> Result<Why> {
        let Past { key, live, gone } = past;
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

/// The part of one device in a counter.
fn counted(row: &RowKey, entry: &Entry) -> Option<Value> {
    if row.kind() != Kind::PN_COUNTER || row.element().len() != size_of::<ReplicaId>() {
        return None;
    }
    let (up, down) = codec::decode::<(u64, u64)>(&entry.payload).ok()?;
    i64::try_from(i128::from(up) - i128::from(down)).ok().map(Value::Int)
}

/// What a row says that is not the data itself.
fn part(row: &RowKey) -> Option<&'static str> {
    let element = row.element();
    match row.kind() {
        Kind::LIST if element.last() == Some(&0) => Some("place"),
        Kind::QUEUE if JobId::of(row).is_some_and(|(_, is_state)| is_state) => Some("state"),
        Kind::PN_COUNTER if element.len() == size_of::<ReplicaId>() + 1 => Some("reset"),
        Kind::PN_COUNTER if element.len() > size_of::<ReplicaId>() + 1 => Some("once"),
        _ => None,
    }
}

/// How objects of a kind decide.
const fn rule(kind: Kind) -> &'static str {
    match kind {
        Kind::LWW_MAP | Kind::LWW_REGISTER => {
            "a write takes the place of what its writer had seen; of writes made apart the one with the latest time shows"
        }
        Kind::MV_REGISTER => {
            "a write takes the place of what its writer had seen; writes made apart all show"
        }
        Kind::OR_SET => "an element is there while an addition of it is that nobody who removed it had seen",
        Kind::FLAG => "the flag is up while any device has put it up that nobody who took it down had seen",
        Kind::PN_COUNTER | Kind::G_COUNTER => "the value is the sum of what each device has added",
        Kind::BOUNDED_COUNTER => {
            "the value is the sum of what each device has added, less what each has taken"
        }
        Kind::LIST => {
            "an item is there while its value is; an edit wins over a removal, and of two moves made apart the latest counts"
        }
        Kind::LOG => "each line stays until it is trimmed; lines are in the order of their times",
        Kind::QUEUE => "a job is there until any device has done it",
        Kind::DOCUMENT => {
            "changes of everybody are merged by the rules of Automerge; `doc history` lists them"
        }
        _ => "a write takes the place of what its writer had seen",
    }
}
