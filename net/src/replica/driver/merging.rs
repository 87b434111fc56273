//! A commit that merges a snapshot, and the local writes that are saved beside it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::{MaybeDone, maybe_done};
use rejoin_core::engine::SideRecord;
use rejoin_core::store::StoreError;
use tracing::warn;

use crate::host::BoxFuture;
use crate::replica::state::{Shared, State};
use crate::replica::storage::{Committer, Outcome, Storage};

/// The outcome of a merge. In memory it has run on a copy, which replaces the store when the outcome is reported.
pub(super) type Finished = (Outcome, Option<Storage>);

type Saving = BoxFuture<'static, (SideRecord, Result<(), StoreError>)>;

pub(super) struct Merging {
    shared: Arc<Shared>,
    /// `None` once a side record has failed. Later writes then wait for the merge.
    committer: Option<Committer>,
    merge: MaybeDone<BoxFuture<'static, Finished>>,
    saving: Option<Saving>,
}

impl Merging {
    pub(super) fn new(
        shared: Arc<Shared>,
        committer: Committer,
        merge: BoxFuture<'static, Finished>,
    ) -> Self {
        Self { shared, committer: Some(committer), merge: maybe_done(merge), saving: None }
    }

    /// A write wakes the driver's loop, which then polls this again. Report the outcome at once.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        let is_merged = Pin::new(&mut self.merge).poll(context).is_ready();
        self.poll_saving(context);
        if !is_merged && self.saving.is_none() {
            self.saving = self.begin_saving();
            self.poll_saving(context);
        }
        if !is_merged || self.saving.is_some() {
            return Poll::Pending;
        }
        let (outcome, copy) = Pin::new(&mut self.merge).take_output().expect("an outcome is reported once");
        if let Some(mut copy) = copy
            && let Some(engine) = &mut self.shared.state().engine
        {
            std::mem::swap(engine.store_mut(), &mut copy);
        }
        Poll::Ready(outcome)
    }

    fn begin_saving(&self) -> Option<Saving> {
        let committer = self.committer.as_ref()?;
        let record = self.shared.state().engine.as_mut()?.side_record()?;
        let saved = committer.save_beside(&record);
        Some(Box::pin(async move { (record, saved.await) }))
    }

    fn poll_saving(&mut self, context: &mut Context<'_>) {
        let Some(Poll::Ready((record, result))) = self.saving.as_mut().map(|it| it.as_mut().poll(context))
        else {
            return;
        };
        self.saving = None;
        if let Err(error) = result {
            warn!(%error, "writes wait until a large sync is saved");
            self.committer = None;
        } else if let State { engine: Some(engine), waiting, .. } = &mut *self.shared.state() {
            engine.side_record_saved(record);
            waiting.on_saved(|dot| engine.is_durable(dot));
        }
    }
}
