//! The notice with which a full node turns a device away: its limit, and the seconds until the next dial. Both are 32-bit
//! numbers, least significant byte first.

use std::time::Duration;

use futures::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};

use crate::host::timeout;
use crate::network::Stream;

/// How long a refused connection stays open, so that the notice arrives on a slow line too.
pub(super) const NOTICE_TIME: Duration = Duration::from_secs(4);
/// The longest pause that a peer can ask for.
const LONGEST_RETRY_SECONDS: u32 = 120;

#[derive(Clone, Copy, Debug)]
pub(super) struct Notice {
    pub(super) limit: u32,
    pub(super) retry: Duration,
}

impl Notice {
    pub(super) async fn write(self, mut stream: Stream) {
        let retry = u32::try_from(self.retry.as_secs()).unwrap_or(u32::MAX);
        // The connection closes anyway.
        let _ = stream.write_all(&[self.limit.to_le_bytes(), retry.to_le_bytes()].concat()).await;
        let _ = stream.close().await;
    }

    pub(super) async fn read(mut stream: impl AsyncRead + Unpin) -> Option<Self> {
        let mut numbers = [[0; 4]; 2];
        timeout(NOTICE_TIME, stream.read_exact(numbers.as_flattened_mut())).await.ok()?.ok()?;
        let [limit, retry] = numbers.map(u32::from_le_bytes);
        Some(Self { limit, retry: Duration::from_secs(retry.clamp(1, LONGEST_RETRY_SECONDS).into()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_peer_can_ask_for_a_pause_of_one_second_to_two_minutes() {
        for (asked, seconds) in [(0, 1), (30, 30), (u32::MAX, 120)] {
            let bytes = [7, asked].map(u32::to_le_bytes).concat();
            let notice = Notice::read(&bytes[..]).await.expect("a notice");
            assert_eq!((notice.limit, notice.retry.as_secs()), (7, seconds));
        }
    }
}
