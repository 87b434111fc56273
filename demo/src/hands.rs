//! The writers ("hands") of a side. Each records a unit in the journal, sends it to its node, and reconnects after the
//! node is killed.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::board::Board;
use crate::control::{Control, Failed};
use crate::journal::Journal;
use crate::workload::{self, Hand};

/// The name of the demo's space.
pub(crate) const SPACE: &str = "demo";

/// How long a writer waits before it reconnects to a killed node.
const GRACE: Duration = Duration::from_millis(200);
/// A writer sends this many units even if its time is up, so that a run on a busy machine still has conflicts to check.
const LEAST_UNITS: u64 = 6;

/// A side: one node, and the journal of the edits sent to it.
pub(crate) struct Side<'a> {
    /// The index of the node on the board.
    pub(crate) node: usize,
    pub(crate) data: &'a Path,
    pub(crate) journal: &'a Journal,
    pub(crate) board: &'a Board,
    /// Set once the demo kills a node. Replies may then be missing until it restarts.
    pub(crate) is_killed: &'a AtomicBool,
}

/// The phase of a writer, and its limits in time and units.
#[derive(Clone, Copy)]
pub(crate) struct Plan {
    pub(crate) phase: u64,
    pub(crate) until: Instant,
    pub(crate) units: u64,
}

impl Side<'_> {
    /// Runs one writer.
    pub(crate) async fn work(&self, mut hand: Hand<'_>, plan: Plan) -> Result<()> {
        let mut control = Control::connect(self.data).await?;
        for done in 0..plan.units {
            if done >= LEAST_UNITS && Instant::now() >= plan.until {
                break;
            }
            let edits = hand.unit();
            let unit = self.journal.begin(plan.phase, &edits)?;
            match send(&mut control, &edits).await {
                Ok(()) => self.journal.answered(unit)?,
                // The unit stays unanswered, because its outcome is unknown. Units are never retried.
                Err(Failed::Gone(_)) if self.is_killed.load(Ordering::SeqCst) => {
                    // A dying process may still accept connections briefly.
                    sleep(GRACE).await;
                    control = Control::connect(self.data).await.context("after the node was killed")?;
                }
                Err(failed) => return Err(failed.into()),
            }
            self.board.wrote(self.node, edits.len());
        }
        Ok(())
    }

    /// Sends a single unit on a new connection.
    pub(crate) async fn once(&self, phase: u64, edits: &[Value]) -> Result<()> {
        let mut control = Control::connect(self.data).await?;
        let unit = self.journal.begin(phase, edits)?;
        send(&mut control, edits).await?;
        self.board.wrote(self.node, edits.len());
        self.journal.answered(unit)
    }
}

/// Sends one edit as its own command, or several as a transaction.
///
/// The checker counts every add to a set as a write. Without `--force`, a node skips the add of a present element.
async fn send(control: &mut Control, edits: &[Value]) -> Result<(), Failed> {
    match edits {
        [edit] => control.ask(&workload::command(SPACE, edit), None).await?,
        edits => {
            let lines: Vec<String> = edits.iter().map(Value::to_string).collect();
            control.ask(&["batch", SPACE, "-", "--force"], Some(&lines.join("\n"))).await?
        }
    };
    Ok(())
}
