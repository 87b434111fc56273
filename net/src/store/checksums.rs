//! A checksum for each page of a store's file, so that an opening need not read all pages.
//!
//! redb verifies a file only as a whole. This module notes the checksum of each page that redb verifies or writes, and
//! compares it at each later read. Closing saves the checksums next to the store. That file is only a cache: if it is
//! missing, damaged, old or made for other contents, the next opening verifies the whole store.
//!
//! A store that is too large to be verified keeps the checksums that it has, however old they are.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use super::error::ChangedPage;
use super::place::owners_file;

/// A file is one page of header, and then the pages of redb.
pub(super) const PAGE_BYTES: u64 = 4096;
const FORMAT: u8 = 1;
/// Verifying a shorter file takes a few milliseconds, so its checksums are not saved.
const SAVED_FROM_BYTES: u64 = 4 << 20;
/// Pages up to this offset have a checksum, even in a store that is too large to be verified. They take 16 MiB.
const CHECKED_BYTES: u64 = 16 << 30;
/// After this time an opening verifies the whole file again. That finds damage in pages that no reader asks for.
const VALID_FOR: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// No page has this checksum.
const UNKNOWN: u32 = 0;

/// Returns the path of the checksum file of the store at `path`.
pub fn checksum_file(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".checksums");
    name.into()
}

#[derive(Debug)]
pub(super) struct Checksums {
    store: PathBuf,
    /// Pages from this offset on have no checksum, which bounds the memory.
    end: u64,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// By page number. Page 0 is the header, which redb checks itself.
    pages: Vec<u32>,
    /// When redb last verified the whole file. If it is set, every page in use has a checksum.
    verified_at: Option<Duration>,
}

impl Checksums {
    /// Loads the saved checksums of a store, if they are valid for a file with this header.
    pub(super) fn load(store: &Path, verify_bytes: u64, header: Option<&[u8]>) -> Self {
        // The process may change its working directory later.
        let store = std::path::absolute(store).unwrap_or_else(|_| store.to_owned());
        let checksums = Self { store, end: verify_bytes.max(CHECKED_BYTES), known: Mutex::default() };
        *checksums.known() = header.and_then(|header| checksums.read(header)).unwrap_or_default();
        checksums
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether every page in use has a checksum.
    pub(super) fn are_complete(&self) -> bool {
        self.known().verified_at.is_some()
    }

    /// Call this when redb has read and verified all pages since [`Self::forget`].
    pub(super) fn complete(&self) {
        self.known().verified_at = Some(now());
    }

    pub(super) fn forget(&self) {
        *self.known() = Known::default();
    }

    /// Compares a page that was read with its checksum. A page that has none gets one.
    pub(super) fn check(&self, offset: u64, page: &[u8]) -> Result<(), ChangedPage> {
        let Some(number) = self.number(offset, page) else { return Ok(()) };
        let (found, mut known) = (checksum(page), self.known());
        let noted = known.page(number);
        if *noted == UNKNOWN {
            *noted = found;
        }
        if *noted == found { Ok(()) } else { Err(ChangedPage(offset)) }
    }

    /// Notes the pages of a write. Apart from the header, redb writes whole pages.
    pub(super) fn note(&self, offset: u64, bytes: &[u8]) {
        for (offset, page) in pages(offset, bytes) {
            match self.number(offset, page) {
                Some(number) => *self.known().page(number) = checksum(page),
                None if offset >= self.end || offset + page.len() as u64 <= PAGE_BYTES => {}
                None => self.forget(),
            }
        }
    }

    /// Forgets the pages beyond a new length.
    pub(super) fn truncate(&self, len: u64) {
        self.known().pages.truncate(usize::try_from(len / PAGE_BYTES).unwrap_or(usize::MAX));
    }

    fn number(&self, offset: u64, page: &[u8]) -> Option<usize> {
        let is_whole = offset.is_multiple_of(PAGE_BYTES) && page.len() as u64 == PAGE_BYTES;
        usize::try_from(offset / PAGE_BYTES)
            .ok()
            .filter(|_| is_whole && (PAGE_BYTES..self.end).contains(&offset))
    }

    /// Saves the checksums of a file that was closed with this header. Without them, the next opening only takes longer.
    pub(super) fn save(&self, header: Option<&[u8]>) {
        let path = checksum_file(&self.store);
        let write = |bytes: Vec<u8>| -> io::Result<()> {
            owners_file(&path, File::options().write(true).create(true).truncate(true))?.write_all(&bytes)
        };
        if header.and_then(|header| self.encode(header)).is_none_or(|bytes| write(bytes).is_err()) {
            let _ = fs::remove_file(&path);
        }
    }

    /// The start of the checksum file, which ties it to one state of the store. `None` if the store gets no such file.
    fn stamp(&self, header: &[u8]) -> Option<Vec<u8>> {
        let facts = fs::metadata(&self.store).ok()?;
        let modified = facts.modified().ok()?.duration_since(UNIX_EPOCH).ok()?.as_nanos();
        let stamp = [&[FORMAT][..], &facts.len().to_le_bytes(), &modified.to_le_bytes(), header].concat();
        (SAVED_FROM_BYTES..=self.end).contains(&facts.len()).then_some(stamp)
    }

    fn encode(&self, header: &[u8]) -> Option<Vec<u8>> {
        let (mut bytes, known) = (self.stamp(header)?, self.known());
        bytes.extend(known.verified_at.unwrap_or_default().as_secs().to_le_bytes());
        bytes.extend(known.pages.iter().flat_map(|page| page.to_le_bytes()));
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        Some(bytes)
    }

    fn read(&self, header: &[u8]) -> Option<Known> {
        let (stamp, bytes) = (self.stamp(header)?, fs::read(checksum_file(&self.store)).ok()?);
        let (body, _) =
            bytes.split_last_chunk().filter(|(body, crc)| crc32fast::hash(body).to_le_bytes() == **crc)?;
        let (seconds, pages) = body.strip_prefix(stamp.as_slice())?.split_first_chunk()?;
        let is_recent =
            |at: &Duration| !at.is_zero() && now().checked_sub(*at).is_some_and(|age| age < VALID_FOR);
        let verified_at = Some(Duration::from_secs(u64::from_le_bytes(*seconds))).filter(is_recent);
        let pages = pages.as_chunks().0.iter().map(|page| u32::from_le_bytes(*page)).collect();
        Some(Known { pages, verified_at })
    }
}

impl Known {
    fn page(&mut self, number: usize) -> &mut u32 {
        self.pages.resize(self.pages.len().max(number + 1), UNKNOWN);
        &mut self.pages[number]
    }
}

/// Splits the bytes at an offset into pages, each with its offset.
pub(super) fn pages(offset: u64, bytes: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    const PAGE: usize = 4096;
    const { assert!(PAGE as u64 == PAGE_BYTES) };
    (offset..).step_by(PAGE).zip(bytes.chunks(PAGE))
}

fn checksum(page: &[u8]) -> u32 {
    crc32fast::hash(page).max(UNKNOWN + 1)
}

fn now() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}
