//! Sorts rows in a temporary file, in constant memory: those of an import, to find repeated keys, and the results of a query.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::ops::Range;

use crate::input::Place;

/// Bytes that are sorted in memory at a time. Merging needs 8 kB and one record for each such run.
const RUN_BYTES: usize = if cfg!(test) { 1000 } else { 8 * 1024 * 1024 };

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Record {
    pub(super) object: usize,
    pub(super) key: Vec<u8>,
    pub(super) place: Place,
    pub(super) row: Vec<u8>,
}

pub(super) struct Spool {
    file: File,
    runs: Vec<Range<u64>>,
    /// The records of the next run, as they are written. One buffer avoids two small allocations for each.
    bytes: Vec<u8>,
    unsorted: Vec<Unsorted>,
}

/// What a record is sorted by, and where it lies in the buffer.
struct Unsorted {
    object: usize,
    /// The start of the key, padded with zeros. It decides most comparisons without a look at the buffer.
    prefix: u128,
    key: Range<usize>,
    place: Place,
    record: Range<usize>,
}

impl Spool {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { file: tempfile::tempfile()?, runs: Vec::new(), bytes: Vec::new(), unsorted: Vec::new() })
    }

    pub(super) fn push(&mut self, Record { object, key, place, row }: Record) -> io::Result<()> {
        let start = self.bytes.len();
        let head = [object as u64, place.line, place.column, key.len() as u64, row.len() as u64];
        for part in [head.map(u64::to_le_bytes).as_flattened(), &key, &row] {
            self.bytes.extend_from_slice(part);
        }
        let (key_start, end) = (start + size_of_val(&head), self.bytes.len());
        let mut prefix = [0; 16];
        prefix.iter_mut().zip(&key).for_each(|(to, byte)| *to = *byte);
        self.unsorted.push(Unsorted {
            object,
            prefix: u128::from_be_bytes(prefix),
            key: key_start..key_start + key.len(),
            place,
            record: start..end,
        });
        if end + size_of_val(&self.unsorted[..]) > RUN_BYTES { self.end_run() } else { Ok(()) }
    }

    fn end_run(&mut self) -> io::Result<()> {
        let (bytes, records) = (&mut self.bytes, &mut self.unsorted);
        let whole = |record: &Unsorted| (&bytes[record.key.clone()], record.place);
        records.sort_unstable_by(|one, other| {
            (one.object, one.prefix)
                .cmp(&(other.object, other.prefix))
                .then_with(|| whole(one).cmp(&whole(other)))
        });
        let (start, mut out) = (self.file.seek(SeekFrom::End(0))?, BufWriter::new(&self.file));
        records.drain(..).try_for_each(|unsorted| out.write_all(&bytes[unsorted.record]))?;
        bytes.clear();
        self.runs.push(start..out.stream_position()?);
        Ok(())
    }

    /// All records so far, in order.
    pub(super) fn sorted(&mut self) -> io::Result<Sorted<'_>> {
        self.end_run()?;
        (self.bytes, self.unsorted) = Default::default();
        let runs = self.runs.iter().map(|run| BufReader::new(Run(&self.file, run.clone()))).collect();
        let mut sorted = Sorted { runs, heads: BinaryHeap::new(), current: Record::EMPTY };
        for (run, input) in sorted.runs.iter_mut().enumerate() {
            let mut record = Record::EMPTY;
            if record.read(input)? {
                sorted.heads.push(Reverse((record, run)));
            }
        }
        Ok(sorted)
    }
}

struct Run<'a>(&'a File, Range<u64>);

impl Read for Run<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let most = usize::try_from(self.1.end - self.1.start).unwrap_or(usize::MAX).min(buffer.len());
        self.0.seek(SeekFrom::Start(self.1.start))?;
        self.0.read(&mut buffer[..most]).inspect(|count| self.1.start += *count as u64)
    }
}

pub(super) struct Sorted<'a> {
    runs: Vec<BufReader<Run<'a>>>,
    heads: BinaryHeap<Reverse<(Record, usize)>>,
    /// The record that was returned last. The next one that is read reuses its memory.
    current: Record,
}

impl Sorted<'_> {
    /// The next record, and the place of a later one with the same key.
    pub(super) fn next(&mut self) -> io::Result<Option<(&Record, Option<Place>)>> {
        let record = &mut self.current;
        match self.heads.peek_mut() {
            None => return Ok(None),
            Some(mut first) => {
                if record.read(&mut self.runs[first.0.1])? {
                    std::mem::swap(record, &mut first.0.0);
                } else {
                    *record = PeekMut::pop(first).0.0;
                }
            }
        }
        let next = self.heads.peek().map(|Reverse((next, _))| next);
        let repeated = next
            .filter(|next| (next.object, &next.key) == (record.object, &record.key))
            .map(|next| next.place);
        Ok(Some((record, repeated)))
    }
}

impl Record {
    const EMPTY: Self = Self { object: 0, key: Vec::new(), place: Place::START, row: Vec::new() };

    /// Becomes the next record of a run. Returns `false` at its end.
    fn read(&mut self, input: &mut impl BufRead) -> io::Result<bool> {
        if input.fill_buf()?.is_empty() {
            return Ok(false);
        }
        let mut head = [[0; 8]; 5];
        input.read_exact(head.as_flattened_mut())?;
        let [object, line, column, key, row] = head.map(u64::from_le_bytes);
        let [object, key, row] =
            [object, key, row].map(|size| usize::try_from(size).expect("it was written from a usize"));
        (self.object, self.place) = (object, Place { line, column });
        for (bytes, length) in [(&mut self.key, key), (&mut self.row, row)] {
            bytes.resize(length, 0);
            // Otherwise every run would keep the memory of the largest row.
            bytes.shrink_to(2 * length + 1024);
            input.read_exact(bytes)?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_as_bytes_also_where_their_prefixes_are_equal() {
        let (mut spool, long) = (Spool::new().unwrap(), |end| [&[5; 16][..], &[end]].concat());
        let keys = [vec![], vec![0], vec![0, 0], vec![5; 16], long(0), long(1)];
        for (key, line) in keys.iter().rev().cloned().zip(1..) {
            spool.push(Record { object: 0, key, place: Place { line, column: 1 }, row: Vec::new() }).unwrap();
        }
        let mut sorted = spool.sorted().unwrap();
        assert!(std::iter::from_fn(|| Some(sorted.next().unwrap()?.0.key.clone())).eq(keys));
    }

    #[test]
    fn a_key_that_repeats_in_another_run_is_found() {
        let mut spool = Spool::new().unwrap();
        for line in 0..=101_u64 {
            let key = (line * 37 % 101).to_be_bytes().to_vec();
            spool.push(Record { object: 0, key, place: Place { line, column: 1 }, row: vec![7; 9] }).unwrap();
        }
        assert!(spool.runs.len() > 5);
        let mut sorted = spool.sorted().unwrap();
        let all: Vec<_> =
            std::iter::from_fn(|| sorted.next().unwrap().map(|(record, later)| (record.clone(), later)))
                .collect();
        assert!(all.len() == 102 && all.is_sorted());
        let repeats =
            all.iter().filter_map(|(record, later)| Some((record.place.line, later.as_ref()?.line)));
        assert_eq!(repeats.collect::<Vec<_>>(), [(0, 101)]);
    }
}
