//! Keeps a file about as long as its data.
//!
//! redb doubles a full file, and hands out the smallest free blocks first. Some of those lie at the new end, unless the
//! number of pages is a power of two. Closing cuts off only the free pages at the end, so such a file stays twice as long.

use std::ops::RangeInclusive;

use super::OpenOptions;

/// A file is one page of header, and then the pages of redb.
pub(super) const PAGE_BYTES: u64 = 4096;

/// Opening rounds up such a length. A shorter file gains little, and redb grows a longer one in regions of 4 GiB.
const ROUNDED_BYTES: RangeInclusive<u64> = 8 << 20..=4 << 30;
/// Closing compacts a file of such a length, if the length has doubled since the opening. A shorter file gains little.
/// A longer one would delay the closing by several seconds.
const COMPACTED_BYTES: RangeInclusive<u64> = 16 << 20..=512 << 20;

/// Returns the length that a closed file should have while it is open, if that is longer.
pub(super) fn rounded_up(bytes: u64) -> Option<u64> {
    let pages = || (bytes / PAGE_BYTES - 1).next_power_of_two();
    ROUNDED_BYTES.contains(&bytes).then(|| (pages() + 1) * PAGE_BYTES).filter(|rounded| *rounded > bytes)
}

/// Returns whether a file has grown enough to be compacted. Its pages must be checked when they are read, because
/// redb gives moved pages new checksums.
pub(super) fn needs_compaction(opened_bytes: u64, bytes: u64, options: &OpenOptions) -> bool {
    opened_bytes <= options.verify_bytes && COMPACTED_BYTES.contains(&bytes) && bytes / 2 >= opened_bytes
}
