//! Drains the engine, and passes each output to the part that carries it out.

use std::sync::Arc;

use rejoin_core::engine::{Engine, Event, Output};
use rejoin_core::members::Record;
use rejoin_core::store::Commit;
use tracing::{debug, warn};

use super::commits::Commits;
use super::features;
use super::gossip::Gossip;
use super::streams::Streams;
use crate::host::Instant;
use crate::replica::state::{News, Shared};

pub(super) struct Outputs {
    pub(super) shared: Arc<Shared>,
    pub(super) commits: Commits,
    pub(super) streams: Streams,
    pub(super) gossip: Gossip,
}

impl Outputs {
    pub(super) fn drain(&mut self) {
        self.present_invitation();
        self.streams.mesh.tell_links(|session, neighbours| {
            if let Some(engine) = &mut self.shared.state().engine {
                engine.set_neighbours(session, neighbours);
            }
        });
        // Streams whose peers do not read. They end after the outputs that the engine has already made for them.
        let mut stuck = Vec::new();
        loop {
            let (commit, records, outputs) = self.poll();
            let is_done = commit.is_none() && records.is_empty() && outputs.is_empty() && stuck.is_empty();
            // The commit starts before the lock is needed again, because a large transaction may be holding it by now.
            if let Some(commit) = commit {
                self.commits.begin(commit);
            }
            if !records.is_empty() {
                self.streams.send_records(records, None);
            }
            features::follow(&mut self.streams, &outputs);
            if is_done {
                break;
            }
            for output in outputs {
                match output {
                    Output::Persist(_) => unreachable!("`poll` returns the commit separately"),
                    Output::Send { session, frame } => {
                        stuck.extend((!self.streams.send_of_engine(session, frame)).then_some(session));
                    }
                    Output::Publish { frame } => self.gossip.publish(&mut self.streams, &frame),
                    Output::Judged { id, verdict } => self.gossip.on_verdict(&mut self.streams, id, verdict),
                    Output::Disconnect { session, reason } => {
                        debug!(?session, ?reason, "closing a stream");
                        self.streams.remove(session, &format!("the stream was closed: {reason:?}"));
                    }
                    Output::Event(event) => self.on_event(event),
                }
            }
            if let Some(session) = stuck.pop() {
                debug!(?session, "the peer does not read what it asked for");
                self.streams.end(session);
            }
        }
        #[cfg(not(target_family = "wasm"))]
        super::joining::follow(&mut self.streams);
        for (session, frame) in self.streams.mesh.take_due(Instant::now()) {
            self.streams.send(session, frame);
        }
    }

    /// Takes all outputs of the engine. It has one commit in flight at most.
    ///
    /// It takes this device's new membership records under the same lock. A removal ends all streams, and must be sent first.
    fn poll(&self) -> (Option<Commit>, Vec<Record>, Vec<Output>) {
        let (mut state, mut commit, mut others) = (self.shared.state(), None, Vec::new());
        while let Some(output) = state.engine.as_mut().and_then(Engine::poll_output) {
            match output {
                Output::Persist(next) => commit = Some(next),
                other => others.push(other),
            }
        }
        let records = state.closed.as_mut().map(|closed| std::mem::take(&mut closed.fresh));
        (commit, records.unwrap_or_default(), others)
    }

    fn present_invitation(&mut self) {
        let is_new =
            self.shared.state().closed.as_mut().is_some_and(|closed| std::mem::take(&mut closed.invited));
        if is_new {
            // An invitation is presented at the start of a stream. Unfinished handshakes are about to do that.
            let passed = self.streams.gates.iter().filter(|(_, gate)| gate.has_passed());
            for session in passed.map(|(session, _)| *session).collect::<Vec<_>>() {
                self.streams.end(session);
                self.drain();
            }
            self.streams.contacts.ask_again();
        }
    }

    fn on_event(&mut self, event: Event) {
        match &event {
            Event::Lost { error, .. } => warn!(%error, "changes were lost"),
            Event::InSync { session, root } => {
                features::on_in_sync(&self.streams, *session);
                self.streams.on_in_sync(*session, *root);
            }
            Event::StoreFailed { error } => {
                warn!(%error, "the store failed");
                self.shared.state().broken = Some(error.clone());
            }
            // `Commits::finish` answers the callers.
            Event::Saved { .. } => return,
            Event::Changed { .. } => self.streams.contacts.on_change(),
            Event::Presence => {}
            Event::Sightings => self.shared.publish_sightings(),
            other => debug!(?other, "event"),
        }
        self.shared.tell(match event {
            Event::Changed { rows, more } => News::Changed { rows: rows.into(), more },
            Event::InSync { .. } | Event::Sightings => News::Peers,
            Event::Presence => News::Presence,
            event => {
                self.shared.state().remember(event.clone());
                News::Event(event)
            }
        });
    }
}
