//! The phases of the demo, in order: load, edit while connected, edit during a partition and a crash, rejoin.

use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::board::{rounded, short};
use crate::control::{Control, Failed};
use crate::hands::{Plan, SPACE};
use crate::options::Options;
use crate::stage::{A, B, C, NAMES, Stage};
use crate::workload::{AIRPORTS, Hand, Share, VISITED};

/// Concurrent writers per node. Each waits for its replies, so several are needed to keep the disk busy.
const HANDS: u64 = 3;
/// Edits per journal line while the data set is loaded.
const LOAD_UNIT: usize = 500;
/// The map in which each side writes a marker. A marker on the other side would show that the partition leaks.
const MARKS: &str = "marks";
/// How long the killed node stays down.
const DOWN: Duration = Duration::from_millis(800);
/// Timeout for the partitioned node to reconnect. It is long enough for a busy machine.
const REACH_TIME: Duration = Duration::from_secs(60);
/// Timeout for converged nodes to report each other as in sync.
const PROOF_TIME: Duration = Duration::from_secs(5);
const REACH_PAUSE: Duration = Duration::from_millis(200);

/// The phase numbers in the journals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Load,
    Together,
    Apart,
}

/// Measurements of the rejoin phase.
#[derive(Clone, Debug)]
pub(crate) struct Rejoined {
    pub(crate) root: String,
    /// The time from healing the partition until all three roots were equal.
    pub(crate) seconds: f64,
    /// Bytes through the forwarders in that time, in both directions, including connection overhead.
    pub(crate) bytes: u64,
    /// The partitioned node's report of the sync that was requested after healing.
    pub(crate) sync: Value,
    /// The time from healing until every node reported all others as in sync. `None` if some did not.
    pub(crate) proven: Option<f64>,
}

/// Every node imports a third of the data set. Waits until all nodes have all of it.
pub(crate) async fn load(stage: &Stage) -> Result<()> {
    let all = stage.airports.len();
    stage.board.phase(&format!("three nodes load {all} airports, a third each, and sync"));
    stage.board.states("loading");
    let watch = async {
        loop {
            let rows = stage.status(A).await?["rows"].as_u64().unwrap_or_default();
            stage.board.progress(rows, all as u64, "rows at A");
            if rows >= all as u64 {
                return anyhow::Ok(());
            }
            sleep(REACH_PAUSE).await;
        }
    };
    let imports = try_join_all((0..NAMES.len()).map(|node| import(stage, node)));
    let bounded = tokio::time::timeout(REACH_TIME * 2, watch);
    let (imported, watched) = tokio::join!(imports, bounded);
    imported?;
    watched.context("the data set did not reach node A in time")??;
    let root = stage.settle(&[A, B, C]).await?;
    stage.board.states("in sync");
    let words = format!("{all} rows on each of three nodes, root {}", short(&root));
    stage.board.done(&words, json!({ "phase": "load", "rows": all, "root": root }));
    Ok(())
}

async fn import(stage: &Stage, node: usize) -> Result<()> {
    let rows =
        stage.airports.chunks(stage.airports.len().div_ceil(NAMES.len())).nth(node).unwrap_or_default();
    let (mut lines, mut units) = (String::new(), Vec::new());
    for rows in rows.chunks(LOAD_UNIT) {
        let edit =
            |row: &crate::data::Airport| json!({ "map": AIRPORTS, "put": row.key, "value": row.value });
        let edits: Vec<Value> = rows.iter().map(edit).collect();
        units.push(stage.journals[node].begin(Phase::Load as u64, &edits)?);
        for row in rows {
            lines.push_str(&format!("{}\n", json!({ "key": row.key, "value": row.value })));
        }
    }
    let mut control = Control::connect(&stage.nodes[node].data).await?;
    control.ask(&["import", &format!("{SPACE}/{AIRPORTS}"), "-"], Some(&lines)).await?;
    stage.board.wrote(node, rows.len());
    units.into_iter().try_for_each(|unit| stage.journals[node].answered(unit))
}

/// All nodes edit separate rows while connected. This gives the next phase rows to remove, restore and replace.
pub(crate) async fn together(stage: &Stage, options: &Options) -> Result<()> {
    stage.board.phase("all edit while connected, each its own rows");
    stage.board.states("editing");
    let plan = plan(Phase::Together, options.seconds / 3.0, options);
    let share = |node: usize, hand: u64| Share { rest: node as u64 * HANDS + hand, of: 3 * HANDS };
    let before = stage.board.writes();
    try_join_all(
        (0..NAMES.len()).map(|node| edit(stage, options, node, plan, move |hand| share(node, hand))),
    )
    .await?;
    stage.side(C).once(Phase::Together as u64, &contested("add")).await?;
    let root = stage.settle(&[A, B, C]).await?;
    stage.board.states("in sync");
    let edits = stage.board.writes() - before;
    stage.board.done(
        &format!("{edits} edits, root {}", short(&root)),
        json!({ "phase": "together", "edits": edits, "root": root }),
    );
    Ok(())
}

/// Partitions C from A and B, while both sides edit the same rows. Kills and restarts B.
pub(crate) async fn apart(stage: &Stage, options: &Options) -> Result<()> {
    stage
        .board
        .phase("C is cut off and keeps running; both sides edit the same rows; B is killed and restarted");
    stage.wires.cut();
    stage.board.states("editing");
    stage.board.state(C, "cut off");
    let (before, dropped) = (stage.board.writes(), stage.wires.dropped());
    for (node, name) in NAMES.iter().enumerate() {
        let mark = json!({ "map": MARKS, "put": name, "value": "was here" });
        stage.side(node).once(Phase::Apart as u64, &[mark]).await?;
    }
    // A adds present elements again, one alone and two in a transaction. C removes them, and the adds must win.
    let again = contested("add");
    for (node, edits) in [(A, &again[..1]), (A, &again[1..]), (C, &contested("rm")[..])] {
        stage.side(node).once(Phase::Apart as u64, edits).await?;
    }
    let plan = plan(Phase::Apart, options.seconds, options);
    // A and B split the rows between them. C edits all rows.
    let near = |node: usize| move |hand: u64| Share { rest: 2 * hand + node as u64, of: 2 * HANDS };
    let far = |hand: u64| Share { rest: hand, of: HANDS };
    tokio::try_join!(
        edit(stage, options, A, plan, near(A)),
        edit(stage, options, B, plan, near(B)),
        edit(stage, options, C, plan, far),
        kill_and_restart(stage, options),
    )?;
    stage.board.state(A, "waiting");
    stage.board.state(B, "waiting");
    let root = stage.settle(&[A, B]).await?;
    let cut_off = stage.status(C).await?["root"].as_str().unwrap_or_default().to_owned();
    prove_the_cut(stage).await?;
    ensure!(cut_off != root, "both sides of the cut hold the same: nothing was edited");
    let (edits, dropped) = (stage.board.writes() - before, stage.wires.dropped() - dropped);
    let words = format!(
        "{edits} edits; A and B hold {}, C holds {}; {dropped} bytes were dropped on the way",
        short(&root),
        short(&cut_off)
    );
    let value = json!({
        "phase": "apart", "edits": edits, "root": root, "root_cut_off": cut_off, "bytes_dropped": dropped,
    });
    stage.board.done(&words, value);
    Ok(())
}

/// Edits of three set elements that conflict in every run. In a short run, random edits rarely do.
fn contested(verb: &str) -> [Value; 3] {
    ["north", "south", "west"].map(|place| json!({ "set": VISITED, verb: place }))
}

/// Runs the writers of a node, each on its share of the rows.
async fn edit(
    stage: &Stage,
    options: &Options,
    node: usize,
    plan: Plan,
    share: impl Fn(u64) -> Share,
) -> Result<()> {
    let side = stage.side(node);
    let hands = (0..HANDS).map(|hand| {
        let name = format!("{}{hand}-{}", NAMES[node], plan.phase);
        let seed = options.seed.wrapping_mul(1009) + plan.phase * 97 + node as u64 * 13 + hand;
        side.work(Hand::new(name, seed, &stage.airports, share(hand)), plan)
    });
    try_join_all(hands).await.with_context(|| format!("side {} cannot go on", NAMES[node]))?;
    Ok(())
}

fn plan(phase: Phase, seconds: f64, options: &Options) -> Plan {
    let until = Instant::now() + Duration::from_secs_f64(seconds.clamp(0.1, 600.0));
    Plan { phase: phase as u64, until, units: options.edits.div_ceil(HANDS).max(1) }
}

async fn kill_and_restart(stage: &Stage, options: &Options) -> Result<()> {
    sleep(Duration::from_secs_f64((options.seconds * 0.4).clamp(0.04, 240.0))).await;
    // Set this before the kill, because replies may be missing from then on.
    stage.is_killed.store(true, Ordering::SeqCst);
    stage.nodes[B].kill().await?;
    stage.board.state(B, "killed");
    sleep(DOWN).await;
    stage.board.state(B, "restarting");
    stage.start_again().await?;
    // Check that the node answers. Its writers reconnect on their own.
    stage.status(B).await?;
    stage.board.state(B, "editing");
    Ok(())
}

/// Checks that no data crossed the partition. Otherwise the checker's rules would not apply.
async fn prove_the_cut(stage: &Stage) -> Result<()> {
    for (node, others) in [(A, &[NAMES[C]][..]), (B, &[NAMES[C]]), (C, &[NAMES[A], NAMES[B]])] {
        let marks = stage.export(node, &format!("{SPACE}/{MARKS}")).await?;
        for other in others {
            ensure!(
                marks.get(other).is_none(),
                "the partition leaks: node {} has reached {other} without the forwarders",
                NAMES[node]
            );
        }
    }
    let status = stage.status(C).await?;
    let peers = status["peers"].as_array().map(Vec::as_slice).unwrap_or_default();
    ensure!(
        peers.iter().all(|peer| peer["in_sync"] != true),
        "node C claims to be in sync while it is cut off"
    );
    Ok(())
}

/// Heals the partition, and waits until all nodes have converged.
pub(crate) async fn rejoin(stage: &Stage) -> Result<Rejoined> {
    stage.board.phase("the cable is reconnected: all nodes rejoin");
    stage.board.states("rejoining");
    let (before, began) = (stage.wires.forwarded(), Instant::now());
    stage.wires.heal();
    let sync = sync(stage, C, &stage.through_to(A)).await?;
    let root = stage.settle(&[A, B, C]).await?;
    let seconds = began.elapsed().as_secs_f64();
    let bytes = stage.wires.forwarded() - before;
    let proven = prove(stage).await?.then(|| began.elapsed().as_secs_f64());
    stage.board.states("in sync");
    let words = format!("{seconds:.1} s, {bytes} bytes, root {} on all three", short(&root));
    let value = json!({
        "phase": "rejoin", "seconds": rounded(seconds), "bytes": bytes, "root": root, "sync": sync,
        "proven_seconds": proven.map(rounded),
    });
    stage.board.done(&words, value);
    Ok(Rejoined { root, seconds, bytes, sync, proven })
}

/// Makes the other two pairs compare roots now, instead of at the next anti-entropy round. Returns whether every node
/// then reports all others as in sync.
async fn prove(stage: &Stage) -> Result<bool> {
    sync(stage, B, &stage.nodes[A].address()).await?;
    sync(stage, C, &stage.through_to(B)).await?;
    let end = Instant::now() + PROOF_TIME;
    loop {
        let mut all = true;
        for node in [A, B, C] {
            let status = stage.status(node).await?;
            stage.board.sample(node, &status);
            let peers = status["peers"].as_array().map(Vec::as_slice).unwrap_or_default();
            all &= peers.len() >= 2 && peers.iter().all(|peer| peer["in_sync"] == true);
        }
        if all || Instant::now() > end {
            return Ok(all);
        }
        sleep(REACH_PAUSE).await;
    }
}

/// Makes a node sync with an address, and retries until it is reachable.
async fn sync(stage: &Stage, node: usize, address: &str) -> Result<Value> {
    let mut control = Control::connect(&stage.nodes[node].data).await?;
    let end = Instant::now() + REACH_TIME;
    loop {
        match control.ask(&["sync", SPACE, address], None).await {
            Ok(values) => return values.into_iter().next().context("`rejoin sync` printed nothing"),
            // The node may not have noticed yet that its old connection is dead.
            Err(Failed::Refused(_)) if Instant::now() < end => sleep(REACH_PAUSE).await,
            Err(failed) => bail!("{:#}{}", anyhow::Error::from(failed), stage.nodes[node].last_words()),
        }
    }
}
