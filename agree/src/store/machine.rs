//! Applies the log to the table of claims, and keeps snapshots of that table.

use std::io;
use std::sync::{Arc, Mutex};

use futures::{Stream, TryStreamExt as _};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, RaftSnapshotBuilder};
use redb::ReadableTable as _;
use rejoin::claims::wire::Reply;
use rejoin::core::codec;

use super::{Failure, SNAPSHOT, Store};
use crate::claims::Claims;
use crate::lock;
use crate::types::{About, Batch, Entry, LogId, Members, Meta, Snapshot, Types};

#[derive(Default)]
struct Applied {
    last: Option<LogId>,
    members: Members,
    claims: Claims,
}

impl Applied {
    fn of(about: &About, claims: &[u8]) -> Result<Self, Failure> {
        Ok(Self { last: about.last, members: about.members.clone(), claims: codec::decode(claims)? })
    }

    fn apply(&mut self, Entry { log_id, payload }: Entry) -> Vec<Reply> {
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
            if kept.is_none_or(|kept| kept.last < about.last) {
                table.insert("about", codec::encode(about).as_slice())?;
                table.insert("claims", claims)?;
            }
            Ok(())
        })?;
        self.covered.send_modify(|covered| *covered = about.last.max(*covered));
        Ok(())
    }
}

impl RaftSnapshotBuilder<Types> for Machine {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let applied = self.applied.clone();
        let build = move |store: &Store| {
            let now = lock(&applied);
            let about = About::new(now.last, now.members.clone());
            let claims = codec::encode(&now.claims);
            drop(now);
            store.keep_snapshot(&about, &claims)?;
            Ok(about.with(claims))
        };
        self.store.blocking(build).await
    }
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Members)> {
        let applied = lock(&self.applied);
        Ok((applied.last, applied.members.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let replies = lock(&self.applied).apply(entry);
            if let Some(responder) = responder {
                responder.send(replies);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &Meta, claims: Vec<u8>) -> io::Result<()> {
        let about = About::of(meta);
        let install = move |store: &Store| {
            let applied = Applied::of(&about, &claims)?;
            store.keep_snapshot(&about, &claims).map(|()| applied)
        };
        let applied = self.store.blocking(install).await?;
        *lock(&self.applied) = applied;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.store.blocking(Store::snapshot).await?.map(|(about, claims)| about.with(claims)))
    }
}
