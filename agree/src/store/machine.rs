//! Applies the log to the table of claims, and keeps snapshots of that table.

use std::io::Cursor;
use std::sync::{Arc, Mutex};

use openraft::storage::RaftStateMachine;
use openraft::{Entry, EntryPayload, LogId, RaftSnapshotBuilder, Snapshot, StorageError};
use redb::ReadableTable as _;
use rejoin::claims::wire::Reply;
use rejoin::core::codec;

use super::{About, Failure, SNAPSHOT, Store, failed};
use crate::claims::Claims;
use crate::lock;
use crate::types::{Batch, Members, Seat, Types};

type Stored<T> = Result<T, StorageError<Seat>>;

#[derive(Default)]
struct Applied {
    last: Option<LogId<Seat>>,
    members: Members,
    claims: Claims,
}

impl Applied {
    fn of(about: &About, claims: &[u8]) -> Result<Self, Failure> {
        Ok(Self {
            last: about.last_log_id,
            members: about.last_membership.clone(),
            claims: codec::decode(claims)?,
        })
    }

    fn apply(&mut self, Entry { log_id, payload }: Entry<Types>) -> Vec<Reply> {
        self.last = Some(log_id);
        match payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(members) => self.members = Members::new(self.last, members),
            EntryPayload::Normal(Batch { term, stamp, acts }) => {
                self.claims.advance((term == log_id.leader_id.term).then_some(stamp));
                return acts.into_iter().map(|(device, act)| self.claims.apply(device, act)).collect();
            }
        }
        Vec::new()
    }
}

/// The table of claims, with the file for its snapshots. Cheap to clone.
#[derive(Clone)]
pub struct Machine {
    applied: Arc<Mutex<Applied>>,
    store: Store,
}

impl Machine {
    /// Begins with the stored snapshot.
    pub fn open(store: Store) -> Result<Self, Failure> {
        let applied = store.snapshot()?.map(|(about, claims)| Applied::of(&about, &claims)).transpose()?;
        Ok(Self { applied: Arc::new(Mutex::new(applied.unwrap_or_default())), store })
    }

    /// Reads the table. On a follower it may be out of date.
    pub fn read<T>(&self, read: impl FnOnce(&Claims) -> T) -> T {
        read(&lock(&self.applied).claims)
    }
}

impl Store {
    fn snapshot(&self) -> Result<Option<(About, Vec<u8>)>, Failure> {
        let table = self.begin_read()?.open_table(SNAPSHOT)?;
        let Some((about, claims)) = table.get("about")?.zip(table.get("claims")?) else { return Ok(None) };
        Ok(Some((codec::decode(about.value())?, claims.value().to_vec())))
    }

    /// Keeps the newer snapshot. One that is built here may be finished after a newer one was received.
    fn keep_snapshot(&self, about: &About, claims: &[u8]) -> Result<(), Failure> {
        self.write(|tx| {
            let mut table = tx.open_table(SNAPSHOT)?;
            let kept = table.get("about")?.map(|kept| codec::decode::<About>(kept.value())).transpose()?;
            if kept.is_none_or(|kept| kept.last_log_id < about.last_log_id) {
                table.insert("about", codec::encode(about).as_slice())?;
                table.insert("claims", claims)?;
            }
            Ok(())
        })?;
        self.covered.send_modify(|covered| *covered = about.last_log_id.max(*covered));
        Ok(())
    }
}

fn snapshot((meta, claims): (About, Vec<u8>)) -> Snapshot<Types> {
    Snapshot { meta, snapshot: Box::new(Cursor::new(claims)) }
}

impl RaftSnapshotBuilder<Types> for Machine {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        let applied = self.applied.clone();
        let build = move |store: &Store| {
            let now = lock(&applied);
            // Equal logs give equal bytes, so the index names the snapshot on every hub.
            let snapshot_id = now.last.map_or(0, |last| last.index).to_string();
            let about = About { last_log_id: now.last, last_membership: now.members.clone(), snapshot_id };
            let claims = codec::encode(&now.claims);
            drop(now);
            store.keep_snapshot(&about, &claims)?;
            Ok(snapshot((about, claims)))
        };
        self.store.blocking(build).await.map_err(failed)
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Stored<(Option<LogId<Seat>>, Members)> {
        let applied = lock(&self.applied);
        Ok((applied.last, applied.members.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Stored<Vec<Vec<Reply>>>
    where
        I: IntoIterator<Item = Entry<Types>, IntoIter: Send> + Send,
    {
        let mut applied = lock(&self.applied);
        Ok(entries.into_iter().map(|entry| applied.apply(entry)).collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(&mut self, about: &About, claims: Box<Cursor<Vec<u8>>>) -> Stored<()> {
        let about = about.clone();
        let install = move |store: &Store| {
            let applied = Applied::of(&about, claims.get_ref())?;
            store.keep_snapshot(&about, claims.get_ref()).map(|()| applied)
        };
        let applied = self.store.blocking(install).await.map_err(failed)?;
        *lock(&self.applied) = applied;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.store.blocking(Store::snapshot).await.map_err(failed)?.map(snapshot))
    }
}
