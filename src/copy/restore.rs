//! Brings deleted rows back from a backup.

use std::collections::BTreeMap;
use std::path::Path;

use rejoin_core::crdt::TextView;
use rejoin_core::row::{Kind, Rows};
use rejoin_net::backup::visit_rows;
use tokio::runtime::Handle;

use super::{Copied, Copier, Run, is_setting};
use crate::changes::winner;
use crate::tasks::blocking;
use crate::{Error, Result, Space, name_in, verify_backup};

impl Space {
    /// Writes the rows that a backup has and this space lacks, as new changes that reach all devices. Rows that exist stay
    /// as they are. With `only`, it restores the objects at that path.
    ///
    /// Counters and queues are not restored: a missing job is a finished one. A document is restored only if it is
    /// entirely missing, and a text only if it is empty.
    pub async fn restore_rows(
        &self,
        backup: impl AsRef<Path>,
        only: Option<&str>,
        run: Run,
    ) -> Result<Vec<Copied>> {
        let (backup, only, id) = (backup.as_ref().to_owned(), only.map(str::to_owned), self.id());
        let saved = verify_backup(&backup, |_| {}).await?;
        if saved.iter().all(|saved| saved.about.space != id) {
            return Err(Error::NotInBackup {
                asked: self.name().to_owned(),
                there: saved.iter().map(name_in).collect(),
            });
        }
        let (objects, mut copier) = (self.snapshot()?.objects()?, Copier::new(self, run, false));
        blocking(move || {
            let (mut outcome, mut texts) = (Ok(()), BTreeMap::<String, Rows>::new());
            visit_rows(&backup, &mut |space, key, entries| {
                let is_restored = match key.kind() {
                    Kind::PN_COUNTER | Kind::G_COUNTER | Kind::BOUNDED_COUNTER | Kind::QUEUE | Kind::ONCE => {
                        false
                    }
                    Kind::DOCUMENT => objects.binary_search(&(key.path().to_owned(), key.kind())).is_err(),
                    _ => !is_setting(key.path()),
                };
                let is_wanted = space == id && only.as_ref().is_none_or(|only| only == key.path());
                if is_wanted && key.kind() == Kind::TEXT {
                    let rows = texts.entry(key.path().to_owned()).or_default();
                    if let Some(entry) = winner(&key, &entries) {
                        rows.write(entry.dot.replica, entry.timestamp(), key, Some(entry.payload.clone()));
                    }
                } else if is_wanted && is_restored && outcome.is_ok() {
                    outcome = copier.push(key, &entries);
                }
            })?;
            outcome?;
            texts.iter().try_for_each(|(path, rows)| copier.restore_text(path, rows))?;
            copier.finish()
        })
        .await
    }
}

impl Copier {
    /// Writes the characters again, because old rows cannot bring back deleted ones. A text counts as one row.
    fn restore_text(&mut self, path: &str, rows: &Rows) -> Result<()> {
        let (saved, text) = (TextView::at(path)?.load(rows)?.spans(), self.target.text(path));
        let (here, counts) = (text.spans()?, self.counts(path, Kind::TEXT));
        if here == saved {
            counts.equal += 1;
        } else if !here.is_empty() {
            counts.kept += 1;
        } else {
            counts.added += 1;
            if self.run == Run::Write {
                Handle::current().block_on(text.set_spans(&saved).into_future())?;
            }
        }
        Ok(())
    }
}
