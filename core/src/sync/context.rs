//! The state that the engine lends to a session for one call.

use alloc::collections::VecDeque;

use crate::boundary::{Config, Now, Output, SessionId};
use crate::replica::Space;
use crate::store::Store;
use crate::sync::frame;
use crate::sync::message::Message;
use crate::sync::snapshot::Download;

pub(crate) struct Context<'a, S> {
    pub(crate) id: SessionId,
    pub(crate) now: Now,
    pub(crate) config: &'a Config,
    pub(crate) space: &'a mut Space<S>,
    pub(crate) out: &'a mut VecDeque<Output>,
    /// A space receives one snapshot at a time, over any of its sessions.
    pub(crate) download: &'a mut Option<Download>,
    /// Whether new commits are pushed on streams.
    pub(crate) push: bool,
    pub(crate) has_other_peers: bool,
    /// See [`Engine::preview_above`](crate::engine::Engine::preview_above).
    pub(crate) preview_above: usize,
    /// See [`Engine::limit_sending`](crate::engine::Engine::limit_sending).
    pub(crate) send_budget: &'a mut Option<usize>,
    /// If set, all other sessions send a hello once this generation is durable.
    pub(crate) hello_others: &'a mut Option<u64>,
    /// A message other than an acknowledgement was sent.
    pub(crate) sent: bool,
}

impl<S: Store> Context<'_, S> {
    /// Whether a snapshot from any peer is being received or merged.
    pub(super) fn is_busy(&self) -> bool {
        self.download.is_some() || self.space.is_merging()
    }

    /// The download, if it belongs to this session.
    pub(super) fn own_download(&self) -> Option<&Download> {
        self.download.as_ref().filter(|download| download.session == self.id)
    }

    /// This session's download in `round`. Frames of an aborted round find none and are ignored.
    pub(super) fn download_in(&mut self, round: u32) -> Option<(&mut Download, &mut Space<S>)> {
        let download = self.download.as_mut()?;
        (download.session == self.id && download.round == round).then_some((download, self.space))
    }

    /// Returns the size of the frame, compressed and decompressed.
    pub(super) fn send(&mut self, message: &Message) -> [usize; 2] {
        self.sent |= !matches!(message, Message::Ack(_));
        let frame = frame::seal(message);
        let sizes = [frame.len(), frame::plain_bytes(&frame)];
        self.out.push_back(Output::Send { session: self.id, frame });
        sizes
    }

    pub(super) fn send_all(&mut self, messages: impl IntoIterator<Item = Message>) {
        for message in messages {
            self.send(&message);
        }
    }
}
