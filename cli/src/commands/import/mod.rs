//! Imports a file in three passes: read it into a spool, check the spool, write it. A mistake stops it before the first write.

mod detect;
mod document;
mod read;
mod row;
mod write;

use std::fs::File;

use rejoin::core::codec;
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

/// Rows and bytes of one transaction: well below what a transaction may hold.
const ROWS: usize = 2000;
const BYTES: usize = 512 * 1024;

impl Record {
    fn row(&self) -> Row {
        codec::decode(&self.row).expect("this process encoded it")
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
    block_in_place(|| {
        let (text, guess) = encoding::utf8(file, asked.encoding)?;
        reading.notes.extend(guess);
        let kinds = path.map(|path| super::export::kinds_at(&space.snapshot()?, path)).transpose()?;
        let existing = kinds.and_then(|kinds| <[Kind; 1]>::try_from(kinds).ok()).map(|[kind]| kind);
        reading.file(&text, path, asked.kind.or(existing), as_text)?;
        for (path, kind) in &reading.objects {
            space.batch(|batch| batch.check(&Object::new(*kind, path)?)).detach()?;
        }
        counts.rows = count(&mut reading.spool, asked.last_wins)?;
        Ok::<_, Failure>(())
    })?;
    reading.notes.drain(..).for_each(|note| answer.note(note));
    write(&space, reading, &mut counts, answer).await.map_err(|failure| {
        let words =
            format!("{}; of {} rows {} are saved, import again", failure.words, counts.rows, counts.saved);
        Failure { words, ..failure }
    })?;
    confirm_all(&space, receipt).await?;
    answer
        .say(json!({ "rows": counts.rows, "changed": counts.changed, "transactions": counts.transactions }));
    Ok(())
}

/// Counts the distinct rows. A repeated key is a mistake; a repeated element of a set is not.
fn count(spool: &mut Spool, last_wins: bool) -> Result<u64, Mistake> {
    let (mut sorted, mut rows, mut repeats, mut first) = (spool.sorted()?, 0, 0, None);
    while let Some((record, later)) = sorted.next()? {
        rows += u64::from(later.is_none());
        let Some(later) = later.filter(|_| !last_wins) else { continue };
        let key = match record.row() {
            Row::Entry(key, _) => format!("key {}", json!(key)),
            Row::Logged(..) => "place".into(),
            Row::Job { .. } => "id".into(),
            Row::Plain(_) | Row::Document(..) => continue,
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

async fn write(
    space: &Space,
    mut reading: Reading<'_>,
    counts: &mut Counts,
    answer: &mut Answer<'_>,
) -> Result<(), Failure> {
    let unreadable = |error| Failure::other(Mistake::from(error).0);
    let mut sorted = reading.spool.sorted().map_err(unreadable)?;
    let (mut next, mut size) = (sorted.next().map_err(unreadable)?, 0);
    let mut last: Option<Commit<usize>> = None;
    for (index, (path, kind)) in reading.objects.iter().enumerate() {
        let mut writer = Writer::new(space, path, *kind, reading.asked.force)?;
        while next.as_ref().is_some_and(|(record, _)| record.object == index) {
            let (mut rows, mut bytes) = (Vec::new(), 0);
            while let Some((record, later)) =
                next.take_if(|(record, _)| record.object == index && rows.len() < ROWS && bytes < BYTES)
            {
                if later.is_none() {
                    bytes += path.len() + record.row.len();
                    rows.push(record.row());
                }
                next = sorted.next().map_err(unreadable)?;
            }
            let count = rows.len() as u64;
            let commit = writer.write(rows);
            answer.wrote();
            // One transaction waits for the disk while the next is written.
            let saved = save(last.take(), counts).await;
            if saved.is_err() || !commit.is_made() {
                // Awaited, so that closing the node does not report the failure again.
                return Ok(saved.and(commit.await.map(drop))?);
            }
            last = Some(commit);
            (counts.written, counts.transactions, size) =
                (counts.written + count, counts.transactions + 1, size + bytes as u64);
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
    }
    save(last, counts).await?;
    Ok(space.saved().await?)
}

async fn save(commit: Option<Commit<usize>>, counts: &mut Counts) -> Result<(), Error> {
    if let Some(commit) = commit {
        counts.changed += commit.await?;
    }
    counts.saved = counts.written;
    Ok(())
}
