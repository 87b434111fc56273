//! Counts the rows and round trips of one stream.
//!
//! A round trip is a send that follows a receive. Acknowledgements count as neither. A wait for a full window counts as one too.

use crate::boundary::Traffic;
use crate::sync::message::{Deltas, Message};

#[derive(Default)]
pub(crate) struct Tally {
    rows_in: u64,
    rows_out: u64,
    turns: u32,
    /// A message has arrived since this side last sent one.
    has_received: bool,
    /// The window was full when there was more to send.
    stalled: bool,
    /// The turns at which data was last sent and last received.
    sent_at: Option<u32>,
    received_at: Option<u32>,
}

impl Tally {
    pub(crate) fn on_received(&mut self, message: &Message) {
        self.has_received |= !matches!(message, Message::Ack(_));
        self.rows_in += rows(message);
        if message.is_data() {
            self.received_at = Some(self.turns + 1);
        }
    }

    pub(crate) fn on_data_sent(&mut self, message: &Message) {
        self.turns += u32::from(core::mem::take(&mut self.stalled));
        self.rows_out += rows(message);
        self.sent_at = Some(self.turns + u32::from(self.has_received));
    }

    /// Ends one call of the session, which may have `sent` more than acknowledgements.
    pub(crate) fn end_turn(&mut self, sent: bool) {
        self.turns += u32::from(sent && core::mem::take(&mut self.has_received));
    }

    pub(crate) const fn on_stalled(&mut self) {
        self.stalled = true;
    }

    pub(crate) fn traffic(&self) -> Traffic {
        let round_trips = self.sent_at.or(self.received_at).unwrap_or(0);
        let proof_round_trips = (self.turns + u32::from(self.has_received)).saturating_sub(round_trips);
        Traffic { rows_in: self.rows_in, rows_out: self.rows_out, round_trips, proof_round_trips }
    }
}

fn rows(message: &Message) -> u64 {
    let of = |deltas: &Deltas| deltas.deltas.iter().map(|delta| delta.puts.len() as u64).sum();
    match message {
        Message::Deltas(deltas) | Message::BulkTail(_, deltas) => of(deltas),
        Message::BulkChunk(chunk) => chunk.entries.len() as u64,
        _ => 0,
    }
}
