//! Framing on a stream: the length as a varint (7 bits per byte, least significant first), then the bytes.

use std::io;
use std::time::Duration;

use futures::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The timeouts of a stream. The first two wait for a [slow line](crate::network::SlowLines).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Patience {
    /// From opening a stream to the last byte of its greeting.
    pub(crate) greeting: Duration,
    /// For reading the rest of a frame after its first byte, and for writing a frame.
    pub(crate) frame: Duration,
    /// For writing the queued frames when a stream is closed.
    pub(crate) goodbye: Duration,
}

impl Default for Patience {
    fn default() -> Self {
        let [greeting, frame, goodbye] = [10, 30, 2].map(Duration::from_secs);
        Self { greeting, frame, goodbye }
    }
}

/// The first byte of the frames of `replica/driver/mesh.rs`, and the shortest of them: an empty list of neighbours.
pub(crate) const MESH: u8 = 0xfe;
pub(crate) const FIRST_MESH_FRAME: [u8; 3] = [MESH, 0, 0];
/// The sender waits for its first data. The opener of a stream sends this before its greeting.
pub(crate) const JOINING: [u8; 2] = [MESH, 4];
/// The sender has received more of a slow frame. Buffers hide that progress from the side that writes the frame.
pub(crate) const READING: [u8; 2] = [MESH, 6];

/// A gateway sends this and an [edition](crate::features) to its node, before the first frame of an older peer.
pub(crate) const OLDER: [u8; 2] = [0xfd, 2];

/// Lowers the edition of a stream if a frame says so, and returns whether it is such a frame.
pub(crate) fn take_edition(frame: &[u8], edition: &mut u8) -> bool {
    let Some(&[older]) = frame.strip_prefix(&OLDER) else { return false };
    *edition = older.min(*edition);
    true
}

/// Initial capacity of a frame's buffer. A claimed length alone allocates no more than this.
const FIRST_BYTES: usize = 16 * 1024;

/// Reads a frame, or returns `None` at the end of the stream.
///
/// Fails before allocating if the length exceeds `most`. Also fails if the rest of the frame takes longer than `time`.
pub(crate) async fn read<R: AsyncRead + Unpin>(
    stream: &mut R,
    most: usize,
    time: Duration,
) -> io::Result<Option<Vec<u8>>> {
    let Some(first) = read_first(stream).await? else { return Ok(None) };
    in_time(time, read_rest(stream, first, most)).await.map(Some)
}

/// Waits for the first byte of a frame, or the end of the stream.
pub(crate) async fn read_first<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Option<u8>> {
    let mut first = [0];
    Ok((stream.read(&mut first).await? > 0).then_some(first[0]))
}

/// Writes a frame, and flushes if asked to. Fails if the peer does not accept it within `time`.
pub(crate) async fn write_within<W: AsyncWrite + Unpin>(
    stream: &mut W,
    frame: &[u8],
    flush: bool,
    time: Duration,
) -> io::Result<()> {
    in_time(time, write_and_flush(stream, frame, flush)).await
}

pub(crate) async fn write_and_flush<W: AsyncWrite + Unpin>(
    stream: &mut W,
    frame: &[u8],
    flush: bool,
) -> io::Result<()> {
    write(stream, frame).await?;
    if flush { stream.flush().await } else { Ok(()) }
}

async fn in_time<T>(time: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    crate::host::timeout(time, work).await.unwrap_or_else(|_| Err(late()))
}

pub(crate) fn late() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, "the peer did not send or read a frame in time")
}

pub(crate) async fn read_rest<R: AsyncRead + Unpin>(
    stream: &mut R,
    first: u8,
    most: usize,
) -> io::Result<Vec<u8>> {
    let mut length = usize::from(first & 0x7f);
    let mut byte = [first];
    let mut shift = 7;
    while byte[0] & 0x80 != 0 {
        stream.read_exact(&mut byte).await?;
        length |= usize::from(byte[0] & 0x7f) << shift;
        shift += 7;
        if shift > 28 {
            break;
        }
    }
    if length > most || byte[0] & 0x80 != 0 {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a frame longer than the limit"));
    }
    let mut frame = Vec::with_capacity(length.min(FIRST_BYTES));
    let read = stream.take(length as u64).read_to_end(&mut frame).await?;
    if read < length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(frame)
}

/// Writes a frame without flushing. Length and frame are one write, because the muxer turns each write into a packet
/// that wakes the reader.
async fn write<W: AsyncWrite + Unpin>(stream: &mut W, frame: &[u8]) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(4 + frame.len());
    let mut length = frame.len();
    while length >= 0x80 {
        bytes.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    bytes.push(length.to_le_bytes()[0]);
    bytes.extend_from_slice(frame);
    stream.write_all(&bytes).await
}

/// Returns the size of a frame on the stream, including its length prefix.
pub(crate) const fn size(frame: &[u8]) -> u64 {
    let bits = frame.len().bit_width();
    frame.len() as u64 + if bits == 0 { 1 } else { bits.div_ceil(7) as u64 }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use futures::io::Cursor;
    use rejoin_core::limits::FRAME_BYTES;

    use super::*;

    async fn read(stream: &mut Cursor<Vec<u8>>) -> io::Result<Option<Vec<u8>>> {
        super::read(stream, FRAME_BYTES, Duration::from_secs(9)).await
    }

    async fn through(frame: &[u8]) -> Vec<u8> {
        let mut bytes = Cursor::new(Vec::new());
        write(&mut bytes, frame).await.expect("memory takes it");
        let bytes = bytes.into_inner();
        assert_eq!(bytes.len() as u64, size(frame));
        let mut stream = Cursor::new(bytes);
        let back = read(&mut stream).await.expect("it was written so").expect("it is there");
        assert_eq!(read(&mut stream).await.expect("then the end"), None);
        back
    }

    #[tokio::test]
    async fn frames_round_trip_at_every_prefix_size() {
        for length in [0, 1, 127, 128, 16_383, 16_384, 300_000, FRAME_BYTES] {
            let frame = vec![7; length];
            assert_eq!(through(&frame).await, frame);
        }
    }

    /// Counts writes.
    struct Pieces(usize);

    impl AsyncWrite for Pieces {
        fn poll_write(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            self.0 += 1;
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test]
    async fn a_frame_is_one_write() {
        let mut pieces = Pieces(0);
        write(&mut pieces, &[7; 300]).await.expect("all is taken");
        assert_eq!(pieces.0, 1);
    }

    #[tokio::test]
    async fn a_length_over_the_limit_is_refused_unread() {
        // 2^21 + 1, and a varint that never ends.
        for bytes in [vec![0x81, 0x80, 0x80, 0x01], vec![0xff; 20]] {
            let error = read(&mut Cursor::new(bytes)).await.expect_err("too long");
            assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        }
        let cut_off = read(&mut Cursor::new(vec![5, 1, 2])).await.expect_err("three bytes are missing");
        assert_eq!(cut_off.kind(), io::ErrorKind::UnexpectedEof);
    }

    /// A stream that yields its bytes and then blocks. It accepts no writes.
    struct Stuck(Cursor<Vec<u8>>);

    impl AsyncRead for Stuck {
        fn poll_read(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            into: &mut [u8],
        ) -> Poll<io::Result<usize>> {
            match Pin::new(&mut self.0).poll_read(cx, into) {
                Poll::Ready(Ok(0)) => Poll::Pending,
                read => read,
            }
        }
    }

    impl AsyncWrite for Stuck {
        fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
            Poll::Pending
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Pending
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Pending
        }
    }

    #[tokio::test]
    async fn a_stalled_read_or_write_times_out() {
        let time = Duration::from_millis(50);
        let mut stuck = Stuck(Cursor::new(vec![5, 1]));
        let late = super::read(&mut stuck, 10, time).await.expect_err("four bytes are missing");
        assert_eq!(late.kind(), io::ErrorKind::TimedOut);
        let late = write_within(&mut stuck, &[7; 10], true, time).await.expect_err("the peer does not read");
        assert_eq!(late.kind(), io::ErrorKind::TimedOut);
    }
}
