//! The leader's task that writes to the log. Requests that arrive during one write share the next, and its flush of the disk.

use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use rejoin::claims::wire::{Act, Id, Reply};
use rejoin::net::keys::random;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use crate::claims::Stamp;
use crate::member::Member;
use crate::types::Batch;

/// Requests in one entry.
const BATCH: usize = 64;
/// While leases run, an entry records the time at least this often. A change of leader loses the time since the last entry.
const TICK: Duration = Duration::from_secs(1);
/// The pause after a session has ended.
const PAUSE: Duration = Duration::from_millis(20);

/// A request that waits for the log. It is dropped without an answer if this hub does not lead.
pub(crate) struct Proposal {
    pub(crate) device: Option<Id>,
    pub(crate) act: Act,
    pub(crate) answer: oneshot::Sender<Reply>,
}

pub(crate) async fn run(member: Arc<Member>, mut proposals: mpsc::Receiver<Proposal>) {
    let mut metrics = member.raft.server_metrics();
    loop {
        let Ok(vote) = metrics.wait_until(|now| now.state == ServerState::Leader).await.map(|now| now.vote)
        else {
            return;
        };
        let deposed = async {
            metrics.wait_until(|now| now.state != ServerState::Leader || now.vote != vote).await.is_ok()
        };
        tokio::select! {
            _ = deposed => {}
            _ = session(&member, vote.leader_id.term, &mut proposals) => {}
        }
        while proposals.try_recv().is_ok() {}
        sleep(PAUSE).await;
    }
}

/// Writes entries until one fails. The first has no requests: after it, the table of claims is up to date.
async fn session(member: &Member, term: u64, proposals: &mut mpsc::Receiver<Proposal>) -> Option<()> {
    let (session, begun) = (u64::from_le_bytes(random().ok()?), Instant::now());
    let mut next: Vec<Proposal> = Vec::new();
    loop {
        let (acts, answers): (_, Vec<_>) =
            next.into_iter().map(|it| ((it.device, it.act), it.answer)).unzip();
        let stamp = Stamp { session, micros: begun.elapsed().as_micros().try_into().ok()? };
        let written = member.raft.client_write(Batch { term, stamp, acts }).await.ok()?;
        for (answer, reply) in answers.into_iter().zip(written.data) {
            // The client may have stopped waiting.
            let _ = answer.send(reply);
        }
        next = match member.machine.read(|claims| claims.has_leases()) {
            true => timeout(TICK, collect(member, proposals)).await.unwrap_or(Some(Vec::new()))?,
            false => collect(member, proposals).await?,
        };
    }
}

/// Waits for requests. Those that are not allowed are answered here, so that strangers cause no writes.
async fn collect(member: &Member, proposals: &mut mpsc::Receiver<Proposal>) -> Option<Vec<Proposal>> {
    let mut next = Vec::new();
    while next.is_empty() {
        if proposals.recv_many(&mut next, BATCH).await == 0 {
            return None;
        }
        next.retain(|proposal| !proposal.answer.is_closed());
        let is_refused =
            |it: &mut Proposal| !member.machine.read(|claims| claims.permits(it.device, &it.act));
        next.extract_if(.., is_refused).for_each(|refused| _ = refused.answer.send(Reply::NotAllowed));
    }
    Some(next)
}
