//! Reads and writes the frames of a stream, with timeouts that wait for a [slow line](SlowLines).

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{AsyncRead, AsyncWrite};
use rejoin_core::engine::SessionId;
use rejoin_core::limits::FRAME_BYTES;
use tokio::sync::{Semaphore, mpsc};

use super::inbox::Inbox;
use crate::host::{Instant, timeout};
use crate::network::SlowLines;
use crate::{PeerId, wire};

/// How often a frame's progress is reported within its timeout. By default that is once a second.
const REPORTS: u32 = 30;
/// Frames of one replica that may be overdue at a time. This bounds the memory that slow senders hold.
pub(super) const OVERDUE: usize = 64;

#[derive(Clone)]
pub(super) struct Frames {
    pub(super) session: SessionId,
    pub(super) peer: PeerId,
    pub(super) inbox: mpsc::WeakSender<Inbox>,
    /// The timeout of a frame.
    pub(super) time: Duration,
    pub(super) slow: SlowLines,
    /// Has [`OVERDUE`] permits.
    pub(super) overdue: Arc<Semaphore>,
}

impl Frames {
    /// Returns `None` at the end of the stream.
    pub(super) async fn read(&self, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Vec<u8>>> {
        let Some(first) = wire::read_first(stream).await? else { return Ok(None) };
        let (has_grown, begun, mut permit) = (AtomicBool::new(true), Instant::now(), None);
        let mut stream = Growing { stream, has_grown: &has_grown };
        let mut rest = pin!(wire::read_rest(&mut stream, first, FRAME_BYTES));
        loop {
            if let Ok(frame) = timeout(self.time / REPORTS, &mut rest).await {
                return frame.map(Some);
            }
            if has_grown.swap(false, Ordering::Relaxed) {
                Inbox::Reading { session: self.session }.send(&self.inbox).await;
            }
            if begun.elapsed() >= self.time {
                permit = permit.or_else(|| self.overdue.try_acquire().ok());
                if permit.is_none() || !self.slow.has_moved(&self.peer, self.time) {
                    return Err(wire::late());
                }
            }
        }
    }

    pub(super) async fn write(
        &self,
        stream: &mut (impl AsyncWrite + Unpin),
        frame: &[u8],
        flush: bool,
    ) -> io::Result<()> {
        let writing = pin!(wire::write_and_flush(stream, frame, flush));
        self.slow.wait(&self.peer, self.time, writing).await.ok_or_else(wire::late)?
    }

    /// Tells the loop that the stream has ended.
    pub(super) async fn end(&self) {
        Inbox::Closed { session: self.session }.send(&self.inbox).await;
    }
}

/// Notes each read.
struct Growing<'a, R> {
    stream: &'a mut R,
    has_grown: &'a AtomicBool,
}

impl<R: AsyncRead + Unpin> AsyncRead for Growing<'_, R> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = Pin::new(&mut self.stream).poll_read(cx, into);
        self.has_grown.fetch_or(read.is_ready(), Ordering::Relaxed);
        read
    }
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, TryStreamExt, stream};
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Reads a frame of 20 bytes, of which `sent` arrive, one every 5 s. Returns whether it came, the seconds, and the reports.
    async fn read(sent: usize, permits: usize, is_known: bool) -> (bool, u64, usize) {
        let (inbox, mut messages) = mpsc::channel(1);
        let frames = Frames {
            session: SessionId(1),
            peer: crate::keys::Keys::random().expect("keys").peer(),
            inbox: inbox.downgrade(),
            time: 30 * SECOND,
            slow: SlowLines::default(),
            overdue: Arc::new(Semaphore::new(permits)),
        };
        let bytes = stream::iter(0..=sent).then(async |at| {
            sleep(if at == 0 { Duration::ZERO } else { 5 * SECOND }).await;
            Ok([20])
        });
        let mut stream = bytes.chain(stream::pending()).boxed().into_async_read();
        let (mut reading, begun, mut reports) = (pin!(frames.read(&mut stream)), Instant::now(), 0);
        loop {
            tokio::select! {
                frame = &mut reading => return (frame.is_ok(), begun.elapsed().as_secs(), reports + messages.len()),
                _ = messages.recv() => reports += 1,
            }
            if is_known {
                frames.slow.on_progress(frames.peer);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_frame_outlasts_its_timeout_only_with_progress_and_a_permit() {
        assert_eq!(read(20, 1, true).await, (true, 100, 20));
        assert_eq!(read(10, 1, true).await, (false, 80, 11), "it stops halfway");
        assert_eq!(read(20, 0, true).await, (false, 30, 7), "too many are overdue");
        assert_eq!(read(20, 1, false).await, (false, 30, 7), "the loop does not know the peer");
    }
}
