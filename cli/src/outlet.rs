//! The output of a running node. If its reader stops, lines are dropped and counted, so that the node does not stop too.
//!
//! There is no queue, so a crash loses no line.

use std::io::Write;
use std::sync::{Mutex, PoisonError};

use stream::{Stream, has_room};

/// The number of lines that were dropped since the last written one.
pub(crate) struct Outlet(Mutex<u64>);

impl Outlet {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(0))
    }

    /// Writes a line. If lines were dropped before it, `gap` gets their number and returns a notice to write first.
    pub(crate) fn write(&self, mut to: impl Write + Stream, line: &str, gap: impl FnOnce(u64) -> String) {
        let mut dropped = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !has_room(&to, *dropped == 0) {
            *dropped += 1;
            return;
        }
        let text = match std::mem::take(&mut *dropped) {
            0 => format!("{line}\n"),
            lines => format!("{}\n{line}\n", gap(lines)),
        };
        // A closed pipe must not stop the node either.
        let _ = to.write_all(text.as_bytes()).and_then(|()| to.flush());
    }
}

#[cfg(unix)]
mod stream {
    pub(crate) use std::os::fd::AsFd as Stream;

    use rustix::event::{PollFd, PollFlags, Timespec, poll};
    use rustix::io::retry_on_intr;

    /// With `may_wait`, the reader gets one second.
    pub(super) fn has_room(to: &impl Stream, may_wait: bool) -> bool {
        let time = Timespec { tv_sec: may_wait.into(), tv_nsec: 0 };
        retry_on_intr(|| poll(&mut [PollFd::new(to, PollFlags::OUT)], Some(&time))) != Ok(0)
    }
}

/// Other systems cannot be asked, so a write waits for its reader.
#[cfg(not(unix))]
mod stream {
    pub(crate) use std::io::Write as Stream;

    pub(super) const fn has_room(_: &impl Stream, _: bool) -> bool {
        true
    }
}
