//! Anchors, and the marks between them.
//!
//! An anchor is a side of a place, so it outlives the letter there. A mark that ends *before the next letter* grows when text is typed at
//! its end. A mark that ends *after its last letter* does not.
//!
//! The payload of a mark is postcard: its order, name, value, and the bytes of both anchors.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::ops::Range;
use core::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::codec::{decode_place, encode_place};
use super::place::{At, Gap, Place};
use super::rope::{Pos, Rope};
use super::size::Unit;
use super::wrong;
use crate::codec;
use crate::row::{DataError, Payload, RowKey};
use crate::sort;
use crate::value::{Value, ValueError};

/// A position that stays with a letter, on any device, whatever is edited around it. Its text form is hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextAnchor {
    /// Without a place, it is after the start or before the end of the text.
    pub(super) place: Option<Place>,
    pub(super) is_after: bool,
}

impl TextAnchor {
    /// The anchor at `pos` that stays with the letter before it, or else with the letter there.
    pub(super) fn new(rope: &Rope, pos: Pos, is_after: bool) -> Self {
        let place = if is_after { rope.place_before(pos) } else { rope.place(pos) };
        Self { place: place.map(At::owned), is_after }
    }

    /// The first letter behind it.
    pub(super) fn find(&self, rope: &Rope) -> Pos {
        let Some(place) = &self.place else { return if self.is_after { Pos::default() } else { rope.end() } };
        let pos = rope.find(place.at());
        if self.is_after && rope.place(pos) == Some(place.at()) { rope.forward(pos, 1) } else { pos }
    }

    fn key(&self) -> (bool, Option<At<'_>>, bool) {
        (self.place.is_none() && !self.is_after, self.place.as_ref().map(Place::at), self.is_after)
    }

    fn encode(&self) -> Vec<u8> {
        let place = self.place.as_ref().map(encode_place).unwrap_or_default();
        [&[u8::from(self.is_after)], &place[..]].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (side, place) = bytes.split_first().filter(|(side, _)| **side <= 1)?;
        Some(Self {
            place: if place.is_empty() { None } else { Some(decode_place(place)?) },
            is_after: *side == 1,
        })
    }
}

/// Anchors sort as in the text.
impl Ord for TextAnchor {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for TextAnchor {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for TextAnchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        crate::id::write_hex(f, &self.encode())
    }
}

impl FromStr for TextAnchor {
    type Err = DataError;

    fn from_str(text: &str) -> Result<Self, DataError> {
        let byte = |at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
        let bytes: Option<Vec<u8>> = (0..text.len()).step_by(2).map(byte).collect();
        bytes.and_then(|bytes| Self::decode(&bytes)).ok_or_else(|| wrong("this is no cursor of a text"))
    }
}

impl Serialize for TextAnchor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.to_string())
    }
}

impl<'de> Deserialize<'de> for TextAnchor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

/// The edges at which a mark includes text that is inserted later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Grow {
    /// Neither, as a link.
    None,
    /// The start.
    Before,
    /// The end, as bold text.
    After,
    /// Both.
    Both,
}

impl Grow {
    /// The default for a name. Links, comments, blocks and embedded objects do not grow. Other marks grow at their end.
    pub fn of(name: &str) -> Self {
        match name.split(':').next() {
            Some("link" | "comment" | "block" | "embed") => Self::None,
            _ => Self::After,
        }
    }
}

/// Consecutive letters with the same marks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TextSpan {
    /// The letters.
    pub text: String,
    /// The value of each mark.
    pub marks: BTreeMap<String, Value>,
}

#[derive(Clone, Debug)]
pub(super) struct Mark {
    /// Above the order of every mark that its writer had seen. So no clock decides.
    pub(super) order: u64,
    pub(super) name: String,
    /// `Null` hides older marks of the name.
    pub(super) value: Value,
    pub(super) edges: [TextAnchor; 2],
}

impl Mark {
    pub(super) fn encode(&self) -> Result<Payload, DataError> {
        let [start, end] = self.edges.each_ref().map(TextAnchor::encode);
        let bytes = codec::encode(&(self.order, [self.name.as_bytes(), &self.value.encode()?, &start, &end]));
        Payload::new(bytes).ok_or(DataError::Value(ValueError::TooLong))
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (order, [name, value, start, end]): (u64, [Vec<u8>; 4]) = codec::decode(bytes).ok()?;
        let edges = [TextAnchor::decode(&start)?, TextAnchor::decode(&end)?];
        Some(Self { order, name: String::from_utf8(name).ok()?, value: Value::decode(&value).ok()?, edges })
    }

    /// The bytes of the text that it covers.
    pub(super) fn range(&self, rope: &Rope) -> Range<usize> {
        let [start, end] = self.edges.each_ref().map(|edge| rope.before(edge.find(rope))[Unit::Bytes]);
        start..end.max(start)
    }

    pub(super) fn overlaps(&self, [start, end]: &[TextAnchor; 2]) -> bool {
        self.edges[0] < *end && *start < self.edges[1]
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Marks {
    /// Sorted by row. Nearly every row has one entry.
    pub(super) all: Vec<(RowKey, Mark)>,
    /// The edges of all marks, sorted.
    edges: Vec<TextAnchor>,
    /// The size of their payloads. A text holds each mark twice: as its payload, and decoded.
    pub(super) bytes: usize,
}

impl Marks {
    /// Replaces the marks of some rows, which are sorted.
    pub(super) fn set(&mut self, rows: &[(RowKey, Vec<Payload>)]) {
        let Self { all, edges, .. } = self;
        let (Some(first), Some(last)) = (rows.first(), rows.last()) else { return };
        let near = all.partition_point(|it| it.0 < first.0)..all.partition_point(|it| it.0 <= last.0);
        for (_, mark) in all.extract_if(near, |(key, _)| rows.binary_search_by(|row| row.0.cmp(key)).is_ok())
        {
            for edge in &mark.edges {
                edges.remove(edges.binary_search(edge).expect("each edge is listed"));
            }
        }
        let (mut marks, mut anchors) = (Vec::new(), Vec::new());
        for (key, payloads) in rows {
            for mark in payloads.iter().filter_map(|payload| Mark::decode(payload)) {
                anchors.extend(mark.edges.clone());
                marks.push((key.clone(), mark));
            }
        }
        sort::insert(all, marks, |one, other| one.0.cmp(&other.0));
        sort::insert(edges, anchors, TextAnchor::cmp);
    }

    /// Narrows a gap in which anchors of deleted letters lie. New letters then join only the marks that grow.
    #[inline]
    pub(super) fn narrow<'a>(&'a self, gap: Gap<'a>) -> Gap<'a> {
        let first = self.edges.partition_point(|edge| edge.key() <= (false, gap.low, true));
        let places =
            self.edges[first..].iter().map_while(|edge| Some((edge.place.as_ref()?.at(), edge.is_after)));
        let inside = places.take_while(|(at, _)| gap.high.is_none_or(|high| *at < high));
        let low = inside.clone().filter(|(_, is_after)| *is_after).last().map(|(at, _)| at).or(gap.low);
        Gap { low, high: inside.map(|(at, _)| at).find(|at| Some(*at) > low).or(gap.high) }
    }

    /// The letters of a range, with their marks.
    pub(super) fn spans(&self, rope: &Rope, [from, end]: [Pos; 2]) -> Vec<TextSpan> {
        let (text, first) = (rope.slice(from, end), rope.before(from)[Unit::Bytes]);
        let edges = [TextAnchor::new(rope, from, false), TextAnchor::new(rope, end, true)];
        let marks = self.all.iter().map(|(_, mark)| mark).filter(|mark| mark.overlaps(&edges));
        // Each mark enters and leaves at a byte of `text`.
        let mut events: Vec<(usize, usize)> = alloc::vec![(text.len(), usize::MAX)];
        let marks: Vec<&Mark> = marks.collect();
        for (number, mark) in marks.iter().enumerate() {
            let Range { start, end } = mark.range(rope);
            events.extend([start, end].map(|byte| (byte.saturating_sub(first).min(text.len()), number)));
        }
        sort::ascending(&mut events);
        let (mut spans, mut open, mut done): (Vec<TextSpan>, Vec<(u64, usize)>, usize) = Default::default();
        for (byte, number) in events {
            if byte > done {
                let mut shown = BTreeMap::new();
                for mark in open.iter().map(|(_, number)| marks[*number]) {
                    shown.insert(mark.name.clone(), mark.value.clone());
                }
                shown.retain(|_, value| *value != Value::Null);
                match spans.last_mut() {
                    Some(span) if span.marks == shown => span.text.push_str(&text[done..byte]),
                    _ => spans.push(TextSpan { text: text[done..byte].into(), marks: shown }),
                }
                done = byte;
            }
            let Some(mark) = marks.get(number) else { break };
            match open.binary_search(&(mark.order, number)) {
                Ok(at) => drop(open.remove(at)),
                Err(at) => open.insert(at, (mark.order, number)),
            }
        }
        spans
    }
}
