//! The log and the vote.

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::time::Duration;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, RaftLogReader};
use redb::{ReadableTable as _, WriteTransaction};
use rejoin::core::codec;

use super::{FACTS, Failure, LOG, Store, put};
use crate::types::{Entry, LogId, Types, Vote};

/// The entries of one message end after this many bytes. A follower must store them within a second.
const MESSAGE_BYTES: usize = 32 * 1024;
/// How long a received snapshot may take to reach the disk.
const SNAPSHOT_TIME: Duration = Duration::from_secs(120);

impl Store {
    fn entries(&self, range: impl RangeBounds<u64>, most_bytes: usize) -> Result<Vec<Entry>, Failure> {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for row in self
            .begin_read()?
            .open_table(LOG)?
            .range((range.start_bound().cloned(), range.end_bound().cloned()))?
        {
            let (_, entry) = row?;
            entries.push(codec::decode(entry.value())?);
            bytes += entry.value().len();
            if bytes >= most_bytes {
                break;
            }
        }
        Ok(entries)
    }

    fn log_state(&self) -> Result<LogState<Types>, Failure> {
        let last_purged_log_id = self.read(FACTS, "purged")?;
        let log = self.begin_read()?.open_table(LOG)?;
        let last = log.last()?.map(|(_, entry)| codec::decode::<Entry>(entry.value())).transpose()?;
        Ok(LogState {
            last_purged_log_id,
            last_log_id: last.map(|entry| entry.log_id).or(last_purged_log_id),
        })
    }

    async fn change(
        &self,
        change: impl FnOnce(&WriteTransaction) -> Result<(), Failure> + Send + 'static,
    ) -> io::Result<()> {
        self.blocking(|store| store.write(change)).await
    }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        self.entries(range, usize::MAX).map_err(io::Error::other)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.read(FACTS, "vote").map_err(io::Error::other)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.entries(start..end, MESSAGE_BYTES).map_err(io::Error::other)
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        self.log_state().map_err(io::Error::other)
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        self.change(move |tx| put(tx, "vote", &vote)).await
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry, IntoIter: Send> + Send,
    {
        let rows: Vec<_> =
            entries.into_iter().map(|entry| (entry.log_id.index, codec::encode(&entry))).collect();
        let append = move |tx: &WriteTransaction| {
            let mut log = tx.open_table(LOG)?;
            Ok(rows.iter().try_for_each(|(index, entry)| log.insert(index, entry.as_slice()).map(drop))?)
        };
        self.change(append).await?;
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let first = last.map_or(0, |last| last.index + 1);
        self.change(move |tx| Ok(tx.open_table(LOG)?.retain_in(first.., |_, _| false)?)).await
    }

    /// Raft asks for this while another task still stores a received snapshot. A crash between the two would lose the entries
    /// and the snapshot, so this waits for the snapshot.
    async fn purge(&mut self, to: LogId) -> io::Result<()> {
        let mut covered = self.covered.subscribe();
        let stored =
            async { covered.wait_for(|last| last.is_some_and(|last| last.index >= to.index)).await.is_ok() };
        if tokio::time::timeout(SNAPSHOT_TIME, stored).await != Ok(true) {
            return Err(io::Error::other("a snapshot was not stored in time"));
        }
        let purge = move |tx: &WriteTransaction| {
            tx.open_table(LOG)?.retain_in(..=to.index, |_, _| false)?;
            put(tx, "purged", &to)
        };
        self.change(purge).await
    }
}
