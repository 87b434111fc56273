//! Text that one person writes, and many documents that hardly change.

use crate::measure::{Measures, cpu, heap};
use crate::peer::{MapReplica, TextReplica};
use crate::program::Task;
use crate::rows::{Numbers, Row, rows};
use crate::trace::{END, Edit, edits, letters};

/// W9: replays the editing trace with `batch` edits a transaction, then saves and loads the text.
pub fn write<T: TextReplica>(task: &Task) -> Measures {
    let edits = edits();
    let letters = letters(&edits);
    let parts = transactions(&edits, &letters, task.batch);
    let before = heap();
    let mut text = T::new(1);
    let ((), seconds) = cpu(|| {
        parts.iter().for_each(|(part, letters)| text.edit(part, letters));
        text.settle();
    });
    let held = heap() - before;
    assert_eq!(text.length(), END);
    let saved = text.save();
    let (mut again, loading) = cpu(|| T::load(&saved));
    assert_eq!(again.length(), END);
    Measures::default()
        .with("edits/s", edits.len() as f64 / seconds)
        .with("ms", seconds * 1e3)
        .with("saved", saved.len() as f64)
        .with("load ms", loading * 1e3)
        .with("heap", held)
}

/// W9m: two replicas of a text each type letters apart, 20 at one position. Measures their merge.
pub fn merge<T: TextReplica>(task: &Task) -> Measures {
    let mut one = T::new(1);
    let start = [Edit { at: 0, delete: 0, insert: task.rows }];
    one.edit(&start, &letters(&start));
    one.settle();
    let mut other = T::load(&one.save());
    for (text, stream) in [(&mut one, 1), (&mut other, 2)] {
        let starts =
            Numbers::stream(stream).map(|number| usize::try_from(number % task.rows as u64).expect("small"));
        let edits = starts.flat_map(|start| (start..start + 20).map(|at| Edit { at, delete: 0, insert: 1 }));
        let edits: Vec<Edit> = edits.take(task.rows).collect();
        transactions(&edits, &letters(&edits), task.batch)
            .iter()
            .for_each(|(part, letters)| text.edit(part, letters));
        text.settle();
    }
    let ((), seconds) = cpu(|| one.merge(&mut other));
    assert_eq!([one.length(), other.length()], [3 * task.rows; 2]);
    Measures::default().with("ms", seconds * 1e3)
}

/// Groups of `batch` edits, each with the letters that it inserts.
fn transactions<'a>(edits: &'a [Edit], mut letters: &'a str, batch: usize) -> Vec<(&'a [Edit], &'a str)> {
    let with_letters = |part: &'a [Edit]| {
        let own;
        (own, letters) = letters.split_at(part.iter().map(|edit| edit.insert).sum());
        (part, own)
    };
    edits.chunks(batch).map(with_letters).collect()
}

/// W6: both sides hold many documents, each a separate replica. Each side changes some, and all documents sync.
pub(super) fn documents<M: MapReplica>(task: &Task) -> Measures {
    let titles = rows(3, task.values);
    let before = heap();
    let mut left: Vec<M> = (0..task.rows).map(|index| first(index, &titles)).collect();
    let held = heap() - before;
    let mut right: Vec<M> = left
        .iter_mut()
        .enumerate()
        .map(|(index, document)| document.fork(1_000_000 + index as u64))
        .collect();
    let step = task.rows / task.changed.max(1);
    for (side, offset) in [(&mut left, 0), (&mut right, 1)] {
        for index in (0..task.changed).map(|index| index * step + offset) {
            side[index].put(&[title(&titles[1 + offset])]);
            side[index].settle();
        }
    }
    let (traffic, seconds) = cpu(|| {
        let pairs = left.iter_mut().zip(&mut right);
        pairs
            .map(|(left, right)| left.sync(right))
            .fold((0, 0), |sum, traffic| (sum.0 + traffic.bytes, sum.1 + traffic.messages))
    });
    for (left, right) in left.iter_mut().zip(&mut right) {
        assert_eq!(left.contents(), right.contents(), "a change is missing");
    }
    Measures::default()
        .with("bytes", traffic.0 as f64)
        .with("messages", traffic.1 as f64)
        .with("cpu ms", seconds * 1e3)
        .with("heap", held / task.rows as f64)
}

fn title(row: &Row) -> Row {
    Row { key: "title".into(), ..row.clone() }
}

/// A document with a title.
fn first<M: MapReplica>(index: usize, titles: &[Row]) -> M {
    let mut document = M::new(index as u64 + 1);
    document.put(&[title(&titles[0])]);
    document.settle();
    document
}
