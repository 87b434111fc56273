//! The mentions of [hashed rows](crate::sync::hashed), as columns: the count for each row; the position, for each row that has
//! mentions; the replica index of each mention; its seq, as the difference to the previous mention of that replica.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::codec::number::{apart, difference, push};
use crate::limits::{FRAME_NAMED, MENTIONS};
use crate::sync::table::column::{Columns, Numbers, append};

/// The rows that one row mentions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mentions {
    /// The position of the omitted hashes, or 0 if there are none.
    pub(crate) at: u32,
    /// Their dots, by index of the replica.
    pub(crate) dots: Vec<(u32, u64)>,
}

/// Columns being written.
#[derive(Default)]
pub(super) struct Draft {
    counts: Vec<u8>,
    places: Vec<u8>,
    names: Vec<u8>,
    seqs: Vec<u8>,
    near: BTreeMap<u32, u64>,
}

impl Draft {
    pub(super) fn push(&mut self, Mentions { at, dots }: &Mentions) {
        push(&mut self.counts, dots.len() as u64);
        if !dots.is_empty() {
            push(&mut self.places, (*at).into());
        }
        for (name, seq) in dots {
            push(&mut self.names, (*name).into());
            let near = self.near.insert(*name, *seq).unwrap_or(0);
            push(&mut self.seqs, difference(near, *seq));
        }
    }

    pub(super) fn end(self, into: &mut Vec<u8>) {
        append(into, &[self.counts, self.places, self.names, self.seqs]);
    }
}

/// Columns being read.
pub(super) struct Read<'a> {
    /// How many mentions there are.
    pub(super) total: usize,
    counts: Numbers<'a>,
    places: Numbers<'a>,
    names: Numbers<'a>,
    seqs: Numbers<'a>,
    near: BTreeMap<u32, u64>,
}

impl<'a> Read<'a> {
    /// Takes the columns for `rows` hashed rows.
    pub(super) fn new(columns: &mut Columns<'a>, rows: usize) -> Option<Self> {
        let counts = columns.numbers(rows)?;
        if counts.clone().any(|count| count > MENTIONS as u64) {
            return None;
        }
        let total = counts.total(FRAME_NAMED)?;
        let places = columns.numbers(counts.clone().filter(|count| *count > 0).count())?;
        let (names, seqs) = (columns.numbers(total)?, columns.numbers(total)?);
        Some(Self { total, counts, places, names, seqs, near: BTreeMap::new() })
    }

    pub(super) fn next(&mut self) -> Option<Mentions> {
        let count = self.counts.next()?;
        let at = if count > 0 { self.places.small()? } else { 0 };
        let dot = |_| {
            let name = self.names.small()?;
            let near = self.near.entry(name).or_default();
            *near = apart(*near, self.seqs.next()?);
            Some((name, *near))
        };
        Some(Mentions { at, dots: (0..count).map(dot).collect::<Option<_>>()? })
    }
}
