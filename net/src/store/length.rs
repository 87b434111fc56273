//! Keeps a file about as long as its data.
//!
//! redb doubles a full file, and hands out the smallest free blocks first. Some of those lie at the new end, unless the
//! number of pages is a power of two. Closing cuts off only the free pages at the end, so such a file stays twice as long.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};

use super::OpenOptions;
use super::checksums::PAGE_BYTES;
use super::disk::Disk;

/// Opening rounds up such a length. A shorter file gains little, and redb grows a longer one in regions of 4 GiB.
const ROUNDED_BYTES: RangeInclusive<u64> = 8 << 20..=4 << 30;
/// An open file is rounded up to at most this length. redb then reads all of it, and a commit waits for that.
const REOPENED_BYTES: u64 = (64 << 20) + PAGE_BYTES;
/// Closing compacts a file of such a length, if the length has doubled since the opening. A shorter file gains little.
/// A longer one would delay the closing by several seconds.
const COMPACTED_BYTES: RangeInclusive<u64> = 16 << 20..=512 << 20;

/// Returns the length that a file should have while it is open, if that is longer.
pub(super) fn rounded_up(bytes: u64) -> Option<u64> {
    let pages = || (bytes / PAGE_BYTES - 1).next_power_of_two();
    ROUNDED_BYTES.contains(&bytes).then(|| (pages() + 1) * PAGE_BYTES).filter(|rounded| *rounded > bytes)
}

/// The lengths that an open file has had.
pub(super) struct Growth {
    /// At the opening, before it was rounded up.
    opened: u64,
    /// The longest that it was rounded up to since then.
    rounded: AtomicU64,
}

impl Growth {
    pub(super) const fn since(opened: u64) -> Self {
        Self { opened, rounded: AtomicU64::new(0) }
    }

    /// Returns the length that the file should get now, if `can_reopen`. Each length is returned only once.
    pub(super) fn next_length(&self, disk: &Disk, can_reopen: impl FnOnce() -> bool) -> Option<u64> {
        let bytes = rounded_up(disk.len().ok()?).filter(|bytes| *bytes <= REOPENED_BYTES)?;
        // redb shortens a file again if its second half is free.
        let is_due = disk.written_end() > bytes / 2 + PAGE_BYTES && can_reopen();
        (is_due && self.rounded.fetch_max(bytes, Ordering::Relaxed) < bytes).then_some(bytes)
    }

    /// Returns whether a compaction would save an eighth of the closed file. It reads the file about ten times, and
    /// `used_bytes` reads it once.
    pub(super) fn needs_compaction(
        &self,
        disk: &Disk,
        options: &OpenOptions,
        used_bytes: impl FnOnce() -> Option<u64>,
    ) -> bool {
        let Ok(bytes) = disk.len() else { return false };
        let closed = if rounded_up(bytes).is_none() { disk.written_end().min(bytes) } else { bytes };
        // redb gives moved pages new checksums, so they must be checked when they are read.
        self.opened <= options.verify_bytes
            && COMPACTED_BYTES.contains(&bytes)
            && bytes / 2 >= self.opened
            && used_bytes().is_some_and(|used| used < closed - closed / 8)
    }
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;

    use super::super::disk::Change;
    use super::*;

    #[test]
    fn each_length_is_tried_once_up_to_the_limit() {
        let disk = Disk::claim(InMemoryBackend::new()).expect("no locks").expect("not in use");
        let growth = Growth::since(0);
        for (mib, rounded_mib) in [(7, None), (9, Some(16)), (10, None), (33, Some(64)), (65, None)] {
            disk.extend_to(mib << 20).expect("memory");
            disk.apply(&Change::Write((mib << 20) - 1, vec![1].into())).expect("memory");
            assert_eq!(growth.next_length(&disk, || false), None);
            let expected = rounded_mib.map(|mib| (mib << 20) + PAGE_BYTES);
            assert_eq!(growth.next_length(&disk, || true), expected, "{mib} MiB");
        }
    }
}
