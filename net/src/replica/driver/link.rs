//! One stream with one peer: a reader task, a writer task, and their queues to the loop.
//!
//! [`super::outbox`] bounds the outgoing queue. The incoming queue is bounded in bytes, over all streams of a replica.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::AsyncWriteExt as _;
use futures::io::AsyncReadExt as _;
use rejoin_core::engine::{Role, SessionId, acknowledges};
use rejoin_core::limits::FRAME_BYTES;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};

use super::frames::{Frames, OVERDUE};
use super::inbox::Inbox;
use super::outbox::{Outbox, Outboxes, Queued};
use crate::PeerId;
use crate::host::{Instant, JoinHandle, Task, sleep, sleep_until, spawn, timeout};
use crate::network::{SlowLines, Stream};
use crate::replica::costs::{AskDisk, is_short};
use crate::replica::state::{Shared, Volume};
use crate::wire::{self, Patience};

/// Bytes of frames that wait for the loop; each stream holds at most one more frame that it has read.
const UNREAD_BYTES: usize = 8 * 1024 * 1024;
/// How often a stream that waits for disk space checks for it.
const DISK_EVERY: Duration = Duration::from_secs(2);
/// The unit of [`Room`]. Every frame counts as at least one unit.
const UNIT: usize = 1024;

/// The memory budgets that all streams share.
#[derive(Clone)]
struct Room {
    /// For frames that wait for the loop.
    unread: Arc<Semaphore>,
    /// For frames that wait for disk space.
    held: Arc<Semaphore>,
    /// For frames that take longer than their timeout.
    overdue: Arc<Semaphore>,
    outboxes: Outboxes,
}

impl Room {
    fn new() -> Self {
        const { assert!(FRAME_BYTES < UNREAD_BYTES, "every frame fits") };
        let [unread, held] = [(); 2].map(|()| Arc::new(Semaphore::new(UNREAD_BYTES / UNIT)));
        Self { unread, held, overdue: Arc::new(Semaphore::new(OVERDUE)), outboxes: Outboxes::new() }
    }

    async fn take(&self, frame: &[u8]) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.unread).acquire_many_owned(units(frame)?).await.ok()
    }

    fn hold(&self, frame: &[u8]) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.held).try_acquire_many_owned(units(frame)?).ok()
    }
}

fn units(frame: &[u8]) -> Option<u32> {
    u32::try_from(frame.len() / UNIT + 1).ok()
}

/// A stream that the loop holds.
pub(super) struct Link {
    pub(super) peer: PeerId,
    /// Which side opened it.
    pub(super) role: Role,
    pub(super) since: Instant,
    /// Bytes read and written so far, length prefixes included.
    pub(super) bytes: u64,
    /// Whether the peer has sent a frame.
    pub(super) has_answered: bool,
    /// The lower [edition](crate::features) of its two ends.
    pub(super) edition: u8,
    /// Whether that edition was compared with the required features. Another tab of this device never is.
    pub(super) is_checked: bool,
    volume: Arc<Volume>,
    outbox: Outbox,
    paused: watch::Sender<Paused>,
    /// Reads for as long as the link lives.
    _reader: Task,
    writer: JoinHandle<()>,
}

/// What the tasks of a stream need from the loop.
pub(super) struct Context {
    /// Weak, so that a connected peer does not keep a dropped replica alive.
    pub(super) inbox: mpsc::WeakSender<Inbox>,
    room: Room,
    pub(super) patience: Patience,
    slow: SlowLines,
    volume: Arc<Volume>,
    disk: Option<AskDisk>,
}

impl Context {
    pub(super) fn new(inbox: mpsc::WeakSender<Inbox>, patience: Patience, shared: &Shared) -> Self {
        Self {
            inbox,
            room: Room::new(),
            slow: shared.slow.clone(),
            patience,
            volume: Arc::clone(&shared.volume),
            disk: shared.disk.clone(),
        }
    }
}

/// Why a stream has to wait.
#[derive(Clone, Copy, Debug)]
pub(super) enum Pause {
    /// The stream is not read until this time.
    Until(Instant),
    /// Its data frames wait until there is disk space.
    Disk,
}

/// The pauses that are in effect.
#[derive(Clone, Copy)]
struct Paused {
    until: Instant,
    disk: bool,
}

impl Link {
    /// Starts the tasks of a stream.
    pub(super) fn open(
        session: SessionId,
        (peer, role): (PeerId, Role),
        stream: Stream,
        context: &Context,
    ) -> Self {
        let edition = stream.edition;
        let (from_peer, to_peer) = stream.split();
        let (outbox, queued) = context.room.outboxes.open();
        let (paused, pause) = watch::channel(Paused { until: Instant::now(), disk: false });
        let frames = Frames {
            session,
            peer,
            inbox: context.inbox.clone(),
            time: context.patience.frame,
            slow: context.slow.clone(),
            overdue: context.room.overdue.clone(),
        };
        let reader = Reader {
            frames: frames.clone(),
            room: context.room.clone(),
            paused: pause,
            disk: context.disk.clone(),
            held: VecDeque::new(),
        };
        let reader = Task::begin(reader.read(from_peer));
        let writer = spawn(write(frames, to_peer, queued));
        let volume = Arc::clone(&context.volume);
        let since = Instant::now();
        let (bytes, has_answered, is_checked) = (0, false, false);
        Self {
            peer,
            role,
            since,
            bytes,
            has_answered,
            edition,
            is_checked,
            volume,
            outbox,
            paused,
            _reader: reader,
            writer,
        }
    }

    /// Counts a received frame.
    pub(super) fn count_read(&mut self, frame: &[u8]) {
        let size = wire::size(frame);
        self.bytes += size;
        self.has_answered |= frame.first() != Some(&wire::MESH);
        self.volume.read.fetch_add(size, Ordering::Relaxed);
    }

    /// Pauses reading. Frames that were already read are still delivered.
    pub(super) fn pause(&self, pause: Pause) {
        self.paused.send_modify(|paused| match pause {
            Pause::Until(at) => paused.until = at,
            Pause::Disk => paused.disk = true,
        });
    }

    /// Queues a frame. Returns `false` if the queue is full or the peer is gone.
    pub(super) fn send(&mut self, frame: Vec<u8>) -> bool {
        let size = wire::size(&frame);
        self.bytes += size;
        self.volume.written.fetch_add(size, Ordering::Relaxed);
        self.outbox.push(frame)
    }

    /// Queues gossip, unless the peer is behind with reading. Sync brings what it misses.
    pub(super) fn send_if_room(&mut self, frame: &[u8]) {
        if self.outbox.is_short() {
            self.send(frame.to_vec());
        }
    }

    /// Stops reading, writes the queued frames within a timeout, and closes the stream. Await the handle for the end.
    pub(super) fn close(self, patience: Patience) -> JoinHandle<()> {
        let mut writer = self.writer;
        spawn(async move {
            if timeout(patience.goodbye, &mut writer).await.is_err() {
                writer.abort();
            }
        })
    }
}

/// The reading half of a stream.
struct Reader {
    frames: Frames,
    room: Room,
    paused: watch::Receiver<Paused>,
    disk: Option<AskDisk>,
    /// The frames that wait for disk space, in order of arrival.
    held: VecDeque<(Vec<u8>, OwnedSemaphorePermit)>,
}

impl Reader {
    async fn read(mut self, mut stream: impl futures::AsyncRead + Unpin) {
        while let Ok(Some(frame)) = self.next(&mut stream).await {
            if self.take(frame).await.is_none() {
                return;
            }
        }
        self.frames.end().await;
    }

    /// Reads a frame. While it waits, it delivers held frames once there is disk space: the peer may send nothing until
    /// then.
    async fn next(&mut self, stream: &mut (impl futures::AsyncRead + Unpin)) -> io::Result<Option<Vec<u8>>> {
        let frames = self.frames.clone();
        let frame = frames.read(stream);
        tokio::pin!(frame);
        loop {
            tokio::select! {
                frame = &mut frame => return frame,
                () = sleep(DISK_EVERY), if !self.held.is_empty() => {
                    if !self.lacks_disk() {
                        self.let_go().await.ok_or(io::ErrorKind::BrokenPipe)?;
                    }
                }
            }
        }
    }

    /// Delivers a frame to the loop as soon as that is allowed. Returns `None` if the loop has ended.
    ///
    /// Acknowledgements overtake frames that wait for disk space. Otherwise a device with a full disk could not send
    /// its own writes, and they would have no other copy.
    async fn take(&mut self, frame: Vec<u8>) -> Option<()> {
        self.until_over().await;
        if acknowledges(&frame) {
            return self.pass(frame).await;
        }
        if self.lacks_disk() {
            if let Some(place) = self.room.hold(&frame) {
                self.held.push_back((frame, place));
                return Some(());
            }
            while self.lacks_disk() {
                sleep(DISK_EVERY).await;
            }
        }
        self.let_go().await?;
        self.pass(frame).await
    }

    /// Waits for the end of a pause, which may be extended during the wait.
    async fn until_over(&self) {
        loop {
            let until = self.paused.borrow().until;
            if until <= Instant::now() {
                return;
            }
            sleep_until(until).await;
        }
    }

    fn lacks_disk(&self) -> bool {
        self.paused.borrow().disk && is_short(self.disk.as_ref())
    }

    async fn let_go(&mut self) -> Option<()> {
        while let Some((frame, _)) = self.held.pop_front() {
            self.pass(frame).await?;
        }
        Some(())
    }

    async fn pass(&self, frame: Vec<u8>) -> Option<()> {
        let place = self.room.take(&frame).await?;
        Inbox::Frame { session: self.frames.session, frame, place }.send(&self.frames.inbox).await
    }
}

async fn write(frames: Frames, stream: impl futures::AsyncWrite + Unpin, queued: Queued) {
    let cut = queued.cut();
    let is_done = tokio::select! {
        written = write_all(&frames, stream, queued) => written.is_ok(),
        () = cut => false,
    };
    if !is_done {
        // Only the loop can stop the reader.
        frames.end().await;
    }
}

async fn write_all(
    frames: &Frames,
    mut stream: impl futures::AsyncWrite + Unpin,
    mut queued: Queued,
) -> io::Result<()> {
    while let Some(waiting) = queued.next().await {
        frames.write(&mut stream, &waiting.frame, queued.is_empty()).await?;
    }
    // An error means that the peer is already gone. `Link::close` sets the timeout.
    let _ = stream.close().await;
    Ok(())
}
