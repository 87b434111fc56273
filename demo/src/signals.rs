//! The signals that stop the demo, and a node of the command.

use std::io;

#[cfg(unix)]
use tokio::signal::unix::{Signal as Interrupt, Signal as Terminate, SignalKind, signal};
#[cfg(windows)]
use tokio::signal::windows::{CtrlBreak as Terminate, CtrlC as Interrupt, ctrl_break, ctrl_c};

/// SIGINT and SIGTERM, or Ctrl-C and Ctrl-Break on Windows.
pub struct StopSignals(Interrupt, Terminate);

impl StopSignals {
    /// From now on, these signals do not end the process.
    pub fn listen() -> io::Result<Self> {
        #[cfg(unix)]
        return Ok(Self(signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?));
        #[cfg(windows)]
        return Ok(Self(ctrl_c()?, ctrl_break()?));
    }

    /// Waits for a signal, and returns a word for it.
    pub async fn received(&mut self) -> &'static str {
        tokio::select! {
            _ = self.0.recv() => "interrupted",
            _ = self.1.recv() => "terminated",
        }
    }
}
