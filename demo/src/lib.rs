//! `rejoin demo`: syncs real data between three node processes, through a partition and a crash.
//!
//! Three `rejoin serve` processes load a published data set. A forwarder partitions one of them while all keep editing,
//! and another is killed and restarted. Then they rejoin. Each side records every edit in a journal before it sends it.
//! Finally, a checker that shares no code with rejoin compares the nodes' data with the journals.
//!
//! The nodes are started from the running program, so only the `rejoin` command can call [`run`].
//!
//! | module | what it holds |
//! |---|---|
//! | `options` | the command-line options |
//! | `data` | the data set |
//! | `node`, `control` | a node as a child process, and commands to it |
//! | `forwarder` | the TCP proxy that simulates the partition |
//! | `workload`, `hands` | the random edits, and the writers that send them |
//! | `journal` | the journal of each side |
//! | `stage`, `acts` | the topology, and the phases |
//! | `check`, `verdict` | the checker, and its report |
//! | `signals` | the signals that stop it |
//! | `board` | the table on the terminal |

mod acts;
mod board;
mod check;
#[cfg(test)]
mod check_tests;
mod control;
mod data;
mod forwarder;
mod hands;
mod journal;
mod node;
mod options;
mod signals;
mod stage;
mod verdict;
mod workload;

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::{Value, json};

use board::Board;
pub use options::{Options, Plant};
pub use signals::StopSignals;
use stage::{NAMES, Stage};

/// Minimum number of rows for the demo.
const FEWEST_ROWS: usize = 60;

/// Runs the demo. The exit code is 0 if the checker finds no violation, and 1 otherwise.
pub async fn run(options: Options) -> Result<ExitCode> {
    let folder = tempfile::Builder::new().prefix("rejoin-demo-").tempdir().context("no temporary folder")?;
    let board = Arc::new(Board::new(options.json, &NAMES));
    let mut signals = StopSignals::listen().context("cannot wait for signals")?;
    let outcome = tokio::select! {
        outcome = play(&options, folder.path(), &board) => outcome,
        never = board.keep_drawing() => never,
        // Leaving the `select!` drops the nodes, which kills their processes.
        word = signals.received() => Err(anyhow!(word)),
    };
    if options.keep {
        let kept = folder.keep();
        board.end(&match board.is_json() {
            true => json!({ "phase": "kept", "folder": kept }).to_string(),
            false => format!("  kept          {}", kept.display()),
        });
    }
    outcome
}

async fn play(options: &Options, folder: &Path, board: &Arc<Board>) -> Result<ExitCode> {
    let airports = data::airports(options.rows)?;
    ensure!(airports.len() >= FEWEST_ROWS, "the demo needs at least {FEWEST_ROWS} rows: give --rows more");
    board.phase("three nodes start");
    let stage = Stage::set(folder.to_owned(), airports, Arc::clone(board)).await?;
    acts::load(&stage).await?;
    acts::together(&stage, options).await?;
    acts::apart(&stage, options).await?;
    let rejoined = acts::rejoin(&stage).await?;
    if let Some(plant) = options.plant {
        board.phase("a fault is planted");
        let words = verdict::plant(&stage, plant).await?;
        board.done(
            &format!("not recorded in the journals: {words}"),
            json!({ "phase": "plant", "did": words }),
        );
    }
    board.phase("the data of each node is checked against the journals");
    let verdict = verdict::reach(&stage).await?;
    stage.close().await?;
    let loaded = stage.airports.len();
    let (seconds, work) = (board.seconds(), (loaded, board.writes() - loaded));
    let value: Value = verdict.value(&rejoined, seconds, work);
    board.end(&if options.json { value.to_string() } else { verdict.words(&rejoined, seconds, work) });
    Ok(if verdict.is_good() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
