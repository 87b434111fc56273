//! Generated commits, and the expected contents of a store after each.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use rejoin_core::VersionVector;
use rejoin_core::store::{Commit, MemoryStore, Merge, Merged, Store, StoreError, Table, WriteStore};

use crate::random::Random;

/// Generates commits over a few keys. Most are small, and some span many pages.
pub(crate) fn commits(count: usize, seed: u64) -> Vec<Commit> {
    let mut random = Random(seed);
    let mut commits = Vec::new();
    for id in 0..count as u64 {
        let mut changes = BTreeMap::new();
        let many = random.below(8) == 0;
        for _ in 0..if many { 40 } else { 1 + random.below(6) } {
            let table = Table::ALL[random.below(Table::ALL.len())];
            let length = 1 + random.below(3);
            let key: Vec<u8> = random.bytes(length).into_iter().map(|byte| byte % 6).collect();
            let length = if random.below(12) == 0 { 6_000 } else { random.below(300) };
            let value = (random.below(4) > 0).then(|| random.bytes(length));
            changes.insert((table, key), value);
        }
        let changes = changes.into_iter().map(|((table, key), value)| (table, key, value)).collect();
        let mut commit = Commit::new(id, changes);
        commit.merge = (random.below(4) == 0).then(|| Arc::new(Unstage) as Arc<dyn Merge>);
        commits.push(commit);
    }
    commits
}

/// Commits that each add several packs in one place: to an empty table, at its end, in its middle and at its start.
pub(crate) fn runs() -> Vec<Commit> {
    let mut random = Random(13);
    let run = |(id, start): (u64, u8)| {
        let changes = (0..24).map(|number| (Table::Rows, vec![start, number], Some(random.bytes(900))));
        Commit::new(id, changes.collect())
    };
    (0..).zip([1, 3, 2, 0]).map(run).collect()
}

/// A small model of the end of a bulk sync: one transaction moves the staged entries into the rows, last first.
#[derive(Debug)]
struct Unstage;

impl Merge for Unstage {
    fn run(&self, transaction: &mut dyn WriteStore) -> Result<Merged, StoreError> {
        let mut merged = Merged::default();
        loop {
            let mut last = None;
            transaction.scan_back(Table::Stage, &[9], &mut |key, value| {
                last = Some((key.to_vec(), value.to_vec()));
                ControlFlow::Break(())
            })?;
            let Some((key, mut value)) = last else { return Ok(merged) };
            // The transaction can read earlier writes.
            value.extend(transaction.get(Table::Rows, &key)?.into_iter().flatten().take(100));
            transaction.put(Table::Rows, &key, &value)?;
            transaction.delete(Table::Stage, &key)?;
            merged.concurrent_rows += 1;
        }
    }

    fn vector(&self) -> VersionVector {
        VersionVector::new()
    }
}

/// Returns the expected contents after zero, one, two, ... commits.
pub(crate) fn models(commits: &[Commit]) -> Vec<MemoryStore> {
    let mut models = vec![MemoryStore::new()];
    for commit in commits {
        let mut model = models[models.len() - 1].clone();
        model.apply(commit).unwrap();
        models.push(model);
    }
    models
}

/// Everything in a store.
pub(crate) fn contents(store: &impl Store) -> Result<MemoryStore, StoreError> {
    let mut commit = Commit::new(0, Vec::new());
    for table in Table::ALL {
        store.scan(table, &[], &mut |key, value| {
            commit.changes.push(table, key, Some(value));
            ControlFlow::Continue(())
        })?;
    }
    let mut contents = MemoryStore::new();
    contents.apply(&commit).unwrap();
    Ok(contents)
}
