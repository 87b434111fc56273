//! Imports a file in three passes: read it into a spool, check the spool, write it. A mistake stops it before the first write.

mod detect;
mod document;
mod read;
mod records;
mod row;
mod write;

use std::collections::VecDeque;
use std::fs::File;

use rejoin::core::crdt::Hold;
use rejoin::core::row::{Kind, Object};
use rejoin::{Commit, Error, Node, Space};
use serde_json::json;
use tokio::task::block_in_place;

use super::confirm::confirm_all;
use super::resolve;
use super::spool::{Record, Spool};
use crate::answer::{Answer, Progress, Unit};
use crate::arguments::{Import, Receipt};
use crate::failure::Failure;
use crate::input::{Mistake, encoding};
use read::Reading;
use row::Row;
use write::Writer;

/// The most input rows and bytes for one transaction: well below what it may hold.
const ROWS: usize = 2000;
const BYTES: usize = 512 * 1024;
/// How many transactions may wait for the disk. The store saves all waiting ones in one commit.
const UNSAVED: usize = 4;

/// The kinds with keys. Both are at one path after `table adopt`.
const KEYED: [Kind; 2] = [Kind::LWW_MAP, Kind::TABLE];
/// The kinds that keep their items in the order of writing.
const ORDERED: [Kind; 3] = [Kind::LIST, Kind::LOG, Kind::QUEUE];
/// The set in which a space keeps the rules of `table holds`.
const HOLDS: &str = "rejoin/holds";

/// Tables that refer to each other may come in any order, so writing takes up to three passes over the spool.
#[derive(Clone, Copy)]
enum Pass<'a> {
    /// All rows, without the references of these holds whose targets are still missing.
    Rows(&'a [Hold]),
    /// Those references.
    References,
    /// The holds in the input. They come last, because its records may have lost their targets.
    Holds,
}

impl Pass<'_> {
    fn takes(self, path: &str, kind: Kind) -> bool {
        match self {
            Self::Rows(_) => path != HOLDS,
            Self::References => kind == Kind::TABLE,
            Self::Holds => path == HOLDS,
        }
    }
}

impl Record {
    fn row(&self) -> Row {
        postcard::from_bytes(&self.row).expect("this process encoded it")
    }
}

#[derive(Default)]
struct Counts {
    rows: u64,
    written: u64,
    saved: u64,
    changed: usize,
    transactions: u64,
}

pub(super) async fn import(
    node: &Node,
    (asked, as_text): (&Import, bool),
    file: &File,
    receipt: Receipt,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let (space, path) = resolve::space_or_object(node, &asked.target)?;
    let (mut reading, mut counts) = (Reading::new(asked)?, Counts::default());
    if let Some(kind) = asked.kind.filter(|kind| asked.key.is_some() && !KEYED.contains(kind)) {
        return Err(Failure::usage(format!("a {kind} has no keys: leave out --key, or pass --kind table")));
    }
    let holds = Hold::all(&space.snapshot()?.rows()).map_err(Error::from)?;
    block_in_place(|| {
        let (text, guess) = encoding::utf8(file, asked.encoding)?;
        reading.notes.extend(guess);
        let kinds = path.map(|path| super::export::kinds_at(&space.snapshot()?, path)).transpose()?;
        let existing =
            kinds.filter(|kinds| kinds.len() == 1 || *kinds == KEYED).and_then(|mut kinds| kinds.pop());
        reading.file(&text, path, asked.kind.or(existing), as_text)?;
        check_kinds(&space, &reading.objects)?;
        counts.rows = count(&mut reading.spool, asked.last_wins)?;
        records::check_references(&space, &holds, &mut reading)
    })?;
    reading.notes.drain(..).for_each(|note| answer.note(note));
    let advice = if appends(&mut reading)? { "import only the rows after those" } else { "import again" };
    write_all(&space, reading, &holds, &mut counts, answer).await.map_err(|failure| {
        let words =
            format!("{}; of {} rows {} are saved, {advice}", failure.words, counts.rows, counts.saved);
        Failure { words, ..failure }
    })?;
    confirm_all(&space, receipt).await?;
    answer
        .say(json!({ "rows": counts.rows, "changed": counts.changed, "transactions": counts.transactions }));
    Ok(())
}

/// Refuses an object whose path holds another kind. A table and its map may come to a path that has either.
fn check_kinds(space: &Space, objects: &[(String, Kind)]) -> Result<(), Error> {
    let check = |path: &str, kind| space.batch(|batch| batch.check(&Object::new(kind, path)?)).detach();
    objects.iter().try_for_each(|(path, kind)| {
        check(path, *kind).or_else(|error| {
            let is_pair =
                KEYED.contains(kind) && KEYED.iter().all(|kind| objects.contains(&(path.clone(), *kind)));
            if is_pair && KEYED.iter().any(|kind| check(path, *kind).is_ok()) { Ok(()) } else { Err(error) }
        })
    })
}

/// Whether the input is plain values for a log or a queue. They have no ids, so a second import would repeat them.
fn appends(reading: &mut Reading<'_>) -> Result<bool, Mistake> {
    Ok(matches!(reading.objects[..], [(_, Kind::LOG | Kind::QUEUE)])
        && reading.spool.sorted()?.next()?.is_some_and(|(first, _)| matches!(first.row(), Row::Plain(_))))
}

/// Counts the distinct rows. A repeated key is a mistake; a repeated element of a set is not.
fn count(spool: &mut Spool, last_wins: bool) -> Result<u64, Mistake> {
    let (mut sorted, mut rows, mut repeats, mut first) = (spool.sorted()?, 0, 0, None);
    while let Some((record, later)) = sorted.next()? {
        rows += u64::from(later.is_none());
        let Some(later) = later.filter(|_| !last_wins) else { continue };
        let key = match record.row() {
            Row::Entry(key, _) | Row::Record(key, _) => format!("key {}", json!(key)),
            Row::Logged(..) => "place".into(),
            Row::Job { .. } => "id".into(),
            Row::Plain(_) | Row::Text(_) | Row::Document(..) => continue,
        };
        repeats += 1;
        first = first.into_iter().chain([(later, record.place, key)]).min();
    }
    let Some((later, earlier, key)) = first else { return Ok(rows) };
    let repeats = crate::phrases::count(repeats, "repeat");
    Err(later.mistake(format!(
        "the {key} was already at {earlier} ({repeats} in all); --last-wins keeps the last of each"
    )))
}

async fn write_all(
    space: &Space,
    mut reading: Reading<'_>,
    holds: &[Hold],
    counts: &mut Counts,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    if write(space, &mut reading, Pass::Rows(holds), counts, answer).await? {
        write(space, &mut reading, Pass::References, counts, answer).await?;
    }
    if reading.objects.iter().any(|(path, _)| path == HOLDS) {
        write(space, &mut reading, Pass::Holds, counts, answer).await?;
    }
    Ok(space.saved().await?)
}

/// Returns whether references were postponed.
async fn write(
    space: &Space,
    reading: &mut Reading<'_>,
    pass: Pass<'_>,
    counts: &mut Counts,
    answer: &mut Answer<'_>,
) -> Result<bool, Failure> {
    let (is_repeat, mut has_postponed) = (matches!(pass, Pass::References), false);
    let holds = if let Pass::Rows(holds) = pass { holds } else { &[] };
    let unreadable = |error| Failure::other(Mistake::from(error).0);
    let mut sorted = reading.spool.sorted().map_err(unreadable)?;
    let (mut next, mut size) = (sorted.next().map_err(unreadable)?, 0);
    let mut unsaved = Unsaved::new();
    for (index, (path, kind)) in reading.objects.iter().enumerate() {
        let mut writer = Writer::new(space, path, *kind, reading.asked.force && !is_repeat, holds)?;
        while next.is_some_and(|(record, _)| record.object == index) {
            let (mut rows, mut bytes) = (Vec::new(), 0);
            while let Some((record, later)) =
                next.filter(|(record, _)| record.object == index && rows.len() < ROWS && bytes < BYTES)
            {
                if later.is_none() {
                    bytes += path.len() + record.row.len();
                    rows.push(record.row());
                }
                next = sorted.next().map_err(unreadable)?;
            }
            if !pass.takes(path, *kind) {
                continue;
            }
            let mut rows = rows.into_iter();
            while let before @ 1.. = rows.len() {
                let commit = writer.write(&mut rows);
                let count = if is_repeat { 0 } else { (before - rows.len()) as u64 };
                answer.wrote();
                // A transaction can be saved after an earlier one was lost. That would leave a gap in an ordered kind.
                let may_wait = if commit.is_made() && !ORDERED.contains(kind) { UNSAVED } else { 0 };
                unsaved.push_back((commit, count));
                save(&mut unsaved, may_wait, counts).await?;
                (counts.written, counts.transactions) = (counts.written + count, counts.transactions + 1);
            }
            size += bytes as u64;
            if counts.written < counts.rows {
                answer.progress(Progress {
                    unit: Unit::Rows,
                    done: counts.written,
                    of: Some(counts.rows),
                    bytes: Some(size),
                });
            }
            // Unchanged rows wait for no disk, and the node has other work too.
            tokio::task::yield_now().await;
        }
        has_postponed |= writer.records.has_postponed;
    }
    save(&mut unsaved, 0, counts).await?;
    Ok(has_postponed)
}

/// Transactions that are not on the disk yet, oldest first, each with its number of rows.
type Unsaved = VecDeque<(Commit<usize>, u64)>;

/// Waits until at most `left` transactions are unsaved. After a failure it waits for all, so that closing the node does not
/// report the failure again.
async fn save(unsaved: &mut Unsaved, left: usize, counts: &mut Counts) -> Result<(), Error> {
    let mut outcome = Ok(());
    while (unsaved.len() > left || outcome.is_err())
        && let Some((commit, rows)) = unsaved.pop_front()
    {
        let saved = commit.await.map(|changed| {
            (counts.changed, counts.saved) = (counts.changed + changed, counts.saved + rows);
        });
        outcome = outcome.and(saved);
    }
    outcome
}
