//! Merges one space into another, type by type.

use std::ops::ControlFlow;

use rejoin_core::codec;
use rejoin_core::crdt::{BoundedCounterView, GCounterView, OnceKey, OnceView, PnCounterView};
use rejoin_core::row::{DataError, Entry, Kind, Object, Payload, ReadRows, WriteRows};
use tokio::runtime::Handle;

use super::{Copied, Copier, Run, is_setting};
use crate::handles::{adopted_version, mark_adopted};
use crate::tasks::blocking;
use crate::{Error, Result, Snapshot, Space, Value};

/// Records how much of each counter of another space was added.
const MERGED: &str = "rejoin/merged";

impl Space {
    /// Copies the data of another space into this one, as changes of this device. The other space stays as it is.
    ///
    /// Counters are added. Sets, lists, logs, queues, texts and documents are combined. Of two values in a map, register or
    /// flag, the newer one wins. Equal data is skipped. Merging again adds only what a counter has gained since.
    ///
    /// # Errors
    /// [`Error::WrongKind`], before anything is written, if the spaces use one path for different kinds.
    pub async fn merge_from(&self, source: &Space, run: Run) -> Result<Vec<Copied>> {
        if source.id() == self.id() {
            return Ok(Vec::new());
        }
        let (source, mut copier) = (source.clone(), Copier::new(self, run, true));
        blocking(move || {
            let (snapshot, here) = (source.snapshot()?, copier.target.snapshot()?.objects()?);
            let mut objects = snapshot.objects()?;
            objects.retain(|(path, _)| !is_setting(path));
            for (path, kind) in objects.iter().filter(|(_, kind)| *kind != Kind::ONCE) {
                copier.target.batch(|batch| batch.check(&Object::new(*kind, path)?)).detach()?;
            }
            for object @ (path, kind) in &objects {
                let is_here = here.binary_search(object).is_ok();
                match total(&snapshot, path, *kind)? {
                    Some(total) => copier.add(&source, path, *kind, total)?,
                    None if is_here && is_equal([&source, &copier.target], path, *kind)? => {
                        copier.counts(path, *kind).equal += 1
                    }
                    None if !is_here && *kind == Kind::LWW_MAP => copier.copy_new_map(&snapshot, path)?,
                    None => copier.copy_object(&snapshot, &Object::new(*kind, path)?, |_| true)?,
                }
            }
            copier.finish()
        })
        .await
    }
}

/// The value of a counter; `None` for other kinds.
fn total(snapshot: &Snapshot, path: &str, kind: Kind) -> Result<Option<i64>> {
    let rows = snapshot.rows();
    Ok(Some(match kind {
        Kind::PN_COUNTER => PnCounterView::at(path)?.value(&rows)?,
        Kind::BOUNDED_COUNTER => BoundedCounterView::at(path)?.value(&rows)?,
        Kind::G_COUNTER => {
            GCounterView::at(path)?.value(&rows)?.try_into().map_err(|_| DataError::CounterFull)?
        }
        _ => return Ok(None),
    }))
}

/// Whether two lists, texts or documents have equal content. Their rows differ even then.
fn is_equal([one, other]: [&Space; 2], path: &str, kind: Kind) -> Result<bool> {
    Ok(match kind {
        Kind::LIST => one.list::<Value>(path).values()? == other.list(path).values()?,
        Kind::TEXT => one.text(path).spans()? == other.text(path).spans()?,
        #[cfg(feature = "document")]
        Kind::DOCUMENT => one.document(path).get::<Value>("")? == other.document(path).get("")?,
        _ => false,
    })
}

impl Copier {
    /// A copied entry has a new time. So if the table at its path has adopted it, a later `adopt` must skip it here too.
    /// Otherwise it would replace the table's edits.
    fn copy_new_map(&mut self, source: &Snapshot, path: &str) -> Result<()> {
        let map = Object::new(Kind::LWW_MAP, path)?;
        let Some(adopted) = adopted_version(source, path, path)?.filter(|_| self.run == Run::Write) else {
            return self.copy_object(source, &map, |_| true);
        };
        let is_adopted = |entries: &[Entry]| {
            entries.iter().max_by_key(|entry| entry.rank()).is_some_and(|entry| adopted.contains(&entry.dot))
        };
        self.copy_object(source, &map, is_adopted)?;
        self.flush()?;
        let version = self.target.replica().version_vector()?;
        Handle::current().block_on(
            self.target.work(|batch| mark_adopted(batch.rows(), path, path, &version)).into_future(),
        )?;
        self.copy_object(source, &map, |entries| !is_adopted(entries))
    }

    fn copy_object(
        &mut self,
        source: &Snapshot,
        object: &Object,
        takes: impl Fn(&[Entry]) -> bool,
    ) -> Result<()> {
        let mut outcome = Ok(());
        source.rows().scan(object, &[], &mut |key, entries| {
            if takes(entries) {
                outcome = self.target.stored_spelling(key).and_then(|key| self.push(key, entries));
            }
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        outcome
    }

    /// Adds what a counter of the source has gained since the last merge.
    ///
    /// It takes no undo step. An undo would keep the record of the merge, and no later merge would add the amount again.
    fn add(&mut self, source: &Space, path: &str, kind: Kind, total: i64) -> Result<()> {
        let key = OnceKey::new(&format!("{} {kind} {path}", source.id()));
        let record = OnceView::at(MERGED)?.record(&key)?;
        let commit = self.target.work(|batch| {
            let rows = batch.rows();
            let last = rows.entries(&record)?.into_iter().max_by_key(|entry| entry.rank());
            let (merges, before): (u64, i64) =
                last.and_then(|entry| codec::decode(&entry.payload).ok()).unwrap_or_default();
            let gain = total.checked_sub(before).ok_or(DataError::CounterFull)?;
            if gain != 0 && self.run == Run::Write {
                let (up, down) = (gain.max(0).unsigned_abs(), gain.min(0).unsigned_abs());
                match kind {
                    // Use an idempotency key, so that the same merge on two offline devices counts once.
                    Kind::PN_COUNTER => {
                        _ = PnCounterView::at(path)?.add_once(rows, &key.act(merges), gain)?
                    }
                    Kind::G_COUNTER => GCounterView::at(path)?.add(rows, up)?,
                    _ if up > 0 => BoundedCounterView::at(path)?.increment(rows, up)?,
                    _ => BoundedCounterView::at(path)?.decrement(rows, down)?,
                }
                rows.put(
                    record,
                    Payload::new(codec::encode(&(merges.saturating_add(1), total))).unwrap_or_default(),
                )?;
            }
            Ok::<_, Error>(gain != 0)
        });
        let has_gained = Handle::current().block_on(commit.into_future())?;
        let counts = self.counts(path, kind);
        *(if has_gained { &mut counts.changed } else { &mut counts.equal }) += 1;
        Ok(())
    }
}
