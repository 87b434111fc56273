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

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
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
        self.unsorted.push(Unsorted {
            object,
            key: key_start..key_start + key.len(),
            place,
            record: start..end,
        });
        if end + size_of_val(&self.unsorted[..]) > RUN_BYTES { self.end_run() } else { Ok(()) }
    }

    fn end_run(&mut self) -> io::Result<()> {
        let (bytes, mut records) = (std::mem::take(&mut self.bytes), std::mem::take(&mut self.unsorted));
        records.sort_unstable_by_key(|record| (record.object, &bytes[record.key.clone()], record.place));
        let (start, mut out) = (self.file.seek(SeekFrom::End(0))?, BufWriter::new(&self.file));
        records.into_iter().try_for_each(|unsorted| out.write_all(&bytes[unsorted.record]))?;
        self.runs.push(start..out.stream_position()?);
        Ok(())
    }

    /// All records so far, in order.
    pub(super) fn sorted(&mut self) -> io::Result<Sorted<'_>> {
        self.end_run()?;
        let runs = self.runs.iter().map(|run| BufReader::new(Run(&self.file, run.clone()))).collect();
        let mut sorted = Sorted { runs, heads: BinaryHeap::new() };
        for (run, input) in sorted.runs.iter_mut().enumerate() {
            sorted.heads.extend(read_record(input)?.map(|record| Reverse((record, run))));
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
}

impl Sorted<'_> {
    /// The next record, and the place of a later one with the same key.
    pub(super) fn next(&mut self) -> io::Result<Option<(Record, Option<Place>)>> {
        let record = {
            let Some(mut first) = self.heads.peek_mut() else { return Ok(None) };
            match read_record(&mut self.runs[first.0.1])? {
                Some(next) => std::mem::replace(&mut first.0.0, next),
                None => PeekMut::pop(first).0.0,
            }
        };
        let next = self.heads.peek().map(|Reverse((next, _))| next);
        let repeated = next
            .filter(|next| (next.object, &next.key) == (record.object, &record.key))
            .map(|next| next.place);
        Ok(Some((record, repeated)))
    }
}

fn read_record(input: &mut impl BufRead) -> io::Result<Option<Record>> {
    if input.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut head = [[0; 8]; 5];
    input.read_exact(head.as_flattened_mut())?;
    let [object, line, column, key, row] = head.map(u64::from_le_bytes);
    let [object, key, row] =
        [object, key, row].map(|size| usize::try_from(size).expect("it was written from a usize"));
    let mut record = Record { object, key: vec![0; key], place: Place { line, column }, row: vec![0; row] };
    input.read_exact(&mut record.key)?;
    input.read_exact(&mut record.row)?;
    Ok(Some(record))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_repeats_in_another_run_is_found() {
        let mut spool = Spool::new().unwrap();
        for line in 0..=101_u64 {
            let key = (line * 37 % 101).to_be_bytes().to_vec();
            spool.push(Record { object: 0, key, place: Place { line, column: 1 }, row: vec![7; 9] }).unwrap();
        }
        assert!(spool.runs.len() > 5);
        let mut sorted = spool.sorted().unwrap();
        let all: Vec<_> = std::iter::from_fn(|| sorted.next().unwrap()).collect();
        assert!(all.len() == 102 && all.is_sorted());
        let repeats =
            all.iter().filter_map(|(record, later)| Some((record.place.line, later.as_ref()?.line)));
        assert_eq!(repeats.collect::<Vec<_>>(), [(0, 101)]);
    }
}
