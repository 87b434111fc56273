//! The calls that drive an engine: local writes, inputs, outputs and the timer.

use alloc::vec::Vec;

use crate::boundary::Role::Initiator;
use crate::boundary::{Input, Now, Output, SessionId};
use crate::engine::machine::Engine;
use crate::engine::parts::flight;
use crate::id::Dot;
use crate::recording::{Happened, What};
use crate::replica::{RemovalPermit, Space, Transaction, WriteError};
use crate::store::Store;
use crate::sync::{Download, Session};

impl<S: Store> Engine<S> {
    /// Runs a transaction. It is in memory when this returns, and durable with a later [`Event::Saved`](crate::boundary::Event::Saved).
    ///
    /// Returns its last dot, or `None` if it changed nothing. An error changes nothing.
    pub fn write<T, E: From<WriteError>>(
        &mut self,
        now: Now,
        write: impl FnOnce(&mut Transaction<'_, S>) -> Result<T, E>,
    ) -> Result<(T, Option<Dot>), E> {
        self.write_by(now, |space| space.transact(now, write))
    }

    pub(super) fn write_by<T, E: From<WriteError>>(
        &mut self,
        now: Now,
        write: impl FnOnce(&mut Space<S>) -> Result<(T, Option<Dot>), E>,
    ) -> Result<(T, Option<Dot>), E> {
        self.tell_time(now);
        self.health().map_err(WriteError::Store)?;
        let written = write(&mut self.space);
        if written.as_ref().is_ok_and(|(_, dot)| dot.is_some()) {
            self.fly((What::Wrote, 0, 0));
        }
        written
    }

    /// Handles an input. It cannot fail, whatever a peer has sent.
    pub fn handle(&mut self, now: Now, input: Input) {
        self.tell_time(now);
        if !matches!(input, Input::Gossiped { .. }) {
            self.judge_backlog();
        }
        if self.failed.is_some() {
            return;
        }
        let words = flight::words(&input);
        match input {
            Input::Connected { session, role } => {
                let previous = self.sessions.insert(session, Session::new(role));
                assert!(previous.is_none(), "a session id is reused only after its disconnection");
                self.greet_presence();
                if role == Initiator {
                    self.with_session(session, &mut |session, cx| session.send_hello(cx));
                }
            }
            Input::Received { session, frame } => {
                self.with_session(session, &mut |session, cx| session.receive(cx, &frame));
                self.retry_early();
            }
            Input::Disconnected { session } => self.end_session(session),
            Input::Gossiped { id, frame } => self.gossiped(id, &frame, None),
            Input::Persisted { commit, result } => self.persisted(commit, result),
            Input::Tick => self.tick(),
        }
        if let Some(words) = words {
            self.fly(words);
        }
    }

    /// The host's next task. Call it until it returns `None` after every mutation.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.judge_backlog();
        if self.out.is_empty() && self.failed.is_none() {
            self.settle();
        }
        self.out.pop_front()
    }

    /// When to `Tick`, in milliseconds of the monotonic clock; `None` while nothing is due.
    pub fn poll_timeout(&self) -> Option<u64> {
        // A hello waits for the commit in flight.
        let hello = self.sessions.values().filter(|_| self.space.is_idle()).filter_map(Session::due).min();
        let download = self.download.as_ref().and_then(Download::deadline);
        hello
            .into_iter()
            .chain(download)
            .chain(self.turns.next_at)
            .chain(self.expires_at())
            .chain(self.presence_due())
            .chain(
                Some(self.rests_until).filter(|until| *until > self.now.mono_ms && !self.space.is_settled()),
            )
            .min()
            .filter(|_| self.failed.is_none())
    }

    /// Restarts the timeout of a snapshot or a log that is being received, if `is_moving` says that its line is only slow.
    ///
    /// Call it before a `Tick`. A very slow sender still yields to a waiting peer.
    pub fn extend_download(&mut self, now: Now, is_moving: impl Fn(SessionId) -> bool) {
        if let Some(download) = self.download.as_mut().filter(|download| is_moving(download.session)) {
            download.extend(now);
        }
        for (id, session) in self.sessions.iter_mut().filter(|_| self.turns.next_at.is_some()) {
            if session.turn.is_running(&self.space.durable.heads) && is_moving(*id) {
                session.turn.extend(now);
            }
        }
    }

    /// Lets the next snapshot remove many rows, after an [`Event::Held`](crate::boundary::Event::Held).
    pub fn allow_removals(&mut self) {
        self.space.intake.permit = RemovalPermit::Given;
        for session in self.sessions.values_mut() {
            if session.receiver.release() {
                session.schedule.hello_soon(self.now, 0);
            }
        }
    }

    /// Stops packing data frames after so many bytes, until this is called again. For a host that must not block.
    pub const fn limit_sending(&mut self, bytes: Option<usize>) {
        self.send_budget = bytes;
    }

    /// What is left of that limit.
    pub const fn send_budget(&self) -> Option<usize> {
        self.send_budget
    }

    /// Makes a session only decode the deltas that it receives, until [`Self::apply_deferred`]. For a host that must not block.
    pub fn defer_deltas(&mut self, session: SessionId) {
        if let Some(session) = self.sessions.get_mut(&session) {
            session.inbox.is_deferring = true;
        }
    }

    /// Does one step with the deferred deltas: it verifies a few signatures, or it applies the deltas and returns `true`.
    ///
    /// Call it until it returns `true`, before the session gets its next frame.
    pub fn apply_deferred(&mut self, session: SessionId) -> bool {
        if self.sessions.get_mut(&session).is_some_and(|session| session.inbox.vouch_some(&self.space)) {
            return false;
        }
        self.with_session(session, &mut |session, cx| {
            session.inbox.is_deferring = false;
            if session.inbox.is_empty() { Ok(()) } else { session.apply_frame(cx) }
        });
        self.retry_early();
        true
    }

    /// The store, so that the host can make a commit visible in it.
    pub fn store_mut(&mut self) -> &mut S {
        self.space.overlay.store_mut()
    }

    /// Ends the engine and gives the store back.
    pub fn into_store(self) -> S {
        self.space.overlay.into_store()
    }

    fn tick(&mut self) {
        let now = self.now.mono_ms;
        if let Some(download) =
            self.download.as_ref().filter(|download| download.deadline().is_some_and(|at| at <= now))
        {
            let id = download.session;
            if download.yields_until(self.now).is_some() {
                self.space.intake.timeouts = self.space.intake.timeouts.saturating_add(1);
            }
            self.with_session(id, &mut |session, cx| {
                session.abort_download(cx);
                Ok(())
            });
        }
    }

    /// Advances the sessions, then gossip, then the next commit.
    fn settle(&mut self) {
        let ids: Vec<SessionId> = self.sessions.keys().copied().collect();
        if core::mem::take(&mut self.space.commits.restarts_sessions) {
            self.early.clear();
            for id in &ids {
                self.with_session(*id, &mut |session, cx| {
                    session.start_over(cx);
                    Ok(())
                });
            }
        }
        self.give_turns(&ids);
        for id in ids {
            self.with_session(id, &mut Session::advance);
        }
        if let Err(error) = self.publish().and_then(|()| self.report_expired()) {
            self.fail(error);
        }
        self.heed_presence();
        if self.failed.is_none() && (self.rests_until <= self.now.mono_ms || self.space.is_urgent()) {
            match self.space.take_commit() {
                Ok(Some(commit)) => {
                    self.sessions.values_mut().for_each(|session| session.inbox.on_commit_taken());
                    self.out.push_back(Output::Persist(commit));
                }
                Ok(None) => {}
                Err(error) => self.fail(error),
            }
        }
        let events = core::mem::take(&mut self.space.events);
        self.out.extend(events.into_iter().map(Output::Event));
    }

    /// Adds an input to the flight recorder.
    pub(super) fn fly(&mut self, (what, session, bytes): (What, u64, u64)) {
        let (at, changes) = (self.now.mono_ms, self.space.log.bounds.next);
        self.flight.note(Happened { at, what, session, bytes, changes });
    }
}
