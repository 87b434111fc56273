//! Replays a [recording](crate::recording) in an empty engine, and reports where the two diverge.
//!
//! Changes pass the same checks and the same merge as deltas from a peer's log. They keep the recorded order and the recorded
//! commit boundaries. Keys, payloads and signatures are synthetic. No merge decision depends on them, and this engine's identity
//! accepts every signature.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;

use crate::boundary::{Config, Event, Input, Now, Output, Push};
use crate::clock::Timestamp;
use crate::codec::BoundedVec;
use crate::engine::machine::Engine;
use crate::id::{DeviceKey, Dot, Nonce, ReplicaId, Signature, SpaceId};
use crate::identity::Identity;
use crate::recording::{RECORDING_FORMAT, Recorded, Recording, What};
use crate::row::{Delta, Deps, Kind, Object, Payload, Put, Runs, chain_start};
use crate::state::{Applied, Received};
use crate::store::MemoryStore;

/// The space of the replay: an open space with a made-up id.
const SPACE: SpaceId = SpaceId([7; 32]);

/// Where a replay diverges from its recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The index of the change, from 0; `None` if the difference shows only at the end.
    pub change: Option<usize>,
    /// A description of the difference.
    pub what: String,
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.change {
            Some(change) => write!(f, "at change {change}: {}", self.what),
            None => f.write_str(&self.what),
        }
    }
}

/// An identity that accepts every signature.
struct Anybody;

impl Identity for Anybody {
    fn device(&self) -> DeviceKey {
        DeviceKey([0; 32])
    }

    fn sign(&self, _: &[u8; 32]) -> Signature {
        Signature([0; 64])
    }

    fn verify(&self, _: &DeviceKey, _: &[u8; 32], _: &Signature) -> bool {
        true
    }
}

/// Replays a recording, and calls `tell` with each change before it is applied.
///
/// # Errors
/// The first place where the replay differs from the recording.
pub fn replay(recording: &Recording, tell: &mut dyn FnMut(usize, &Recorded)) -> Result<(), Divergence> {
    let at_end = |what: String| Divergence { change: None, what };
    if recording.recording != RECORDING_FORMAT {
        let found = recording.recording;
        return Err(at_end(format!("it has format {found}, this version reads {RECORDING_FORMAT}")));
    }
    // All of the log is kept: the check at the end reads it.
    let config = Config { push: Push::Off, log_bytes: u64::MAX, ..Config::new(SPACE) };
    let engine = Engine::open(config, Box::new(Anybody), MemoryStore::new(), [0; 32]);
    let mut engine = engine.map_err(|error| at_end(error.to_string()))?;
    let mut done = 0;
    let saved = recording.happened.iter().filter(|happened| happened.what == What::Saved);
    // The changes after the last recorded commit form one more commit.
    let ends = saved
        .map(|happened| usize::try_from(happened.changes).unwrap_or(usize::MAX))
        .chain([recording.changes.len()]);
    for end in ends {
        while let Some(change) = recording.changes.get(done).filter(|_| done < end) {
            tell(done, change);
            let applied = delta(&recording.rows, change).and_then(|delta| engine.take_recorded(delta));
            applied.map_err(|what| Divergence { change: Some(done), what })?;
            done += 1;
        }
        engine.save_recorded().map_err(|what| Divergence { change: done.checked_sub(1), what })?;
    }
    engine.compare_recorded(recording).map_err(at_end)
}

fn replica(number: u32) -> ReplicaId {
    ReplicaId::from_u128(u128::from(number) + 1)
}

/// Builds the delta of a change, with synthetic keys that sort like the recorded ones, and empty payloads.
fn delta(rows: &[u8], change: &Recorded) -> Result<Delta, String> {
    let Recorded { by, seq, len, time, saw, puts, kills } = change;
    let put = |(offset, row): &(u32, u32)| {
        let kind = rows.get(*row as usize).ok_or("it writes a row that is not recorded")?;
        let object = Object::new(Kind(*kind), "r").map_err(|error| error.to_string())?;
        let key = object.row(&row.to_be_bytes()).map_err(|error| error.to_string())?;
        Ok::<_, String>(Put { offset: *offset, key, payload: Payload::default() })
    };
    let puts = puts.iter().map(put).collect::<Result<Vec<_>, _>>()?;
    let saw = saw.iter().map(|(by, seq)| Dot::new(replica(*by), *seq)).collect();
    let deps = Deps::Dots(BoundedVec::new(saw).ok_or("it names too much that it saw")?);
    let mut killed = crate::row::DotRuns::default();
    for (by, first, last) in kills {
        killed.insert_runs(replica(*by), &Runs::from_range(*first, *last));
    }
    let first = Dot::new(replica(*by), *seq);
    Delta::new(first, *len, Timestamp(*time), deps, puts, killed).map_err(|error| error.to_string())
}

impl Engine<MemoryStore> {
    /// Applies a change as if it came from a peer's log.
    fn take_recorded(&mut self, delta: Delta) -> Result<(), String> {
        let now = Now { mono_ms: 0, wall_ms: delta.timestamp().millis() };
        let (replica, bytes) = (delta.replica, delta.encode());
        let head = self.space.heads.get(&replica);
        let previous = head.map_or_else(|| chain_start(&SPACE, &replica), |head| head.chain);
        let received = Received {
            chain: delta.chain(&SPACE, &previous, &bytes),
            delta,
            bytes,
            previous,
            signature: Some(Signature([0; 64])),
            vouched: true,
            device: DeviceKey([0; 32]),
            nonce: Nonce([0; 16]),
            replaces: Default::default(),
        };
        match self.space.apply_received(now, &mut VecDeque::from([received]), true, None) {
            Ok(Applied::Done(1)) => Ok(()),
            Ok(Applied::Missing) => Err("something that it had seen or killed is not there".into()),
            Ok(Applied::Fork { .. }) => Err("its author has another change of that name".into()),
            Ok(other) => Err(format!("it was not applied: {other:?}")),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Commits the applied changes.
    fn save_recorded(&mut self) -> Result<(), String> {
        while let Some(output) = self.poll_output() {
            match output {
                Output::Persist(commit) => {
                    let result = self.store_mut().apply(&commit);
                    self.handle(
                        Now { mono_ms: 0, wall_ms: 0 },
                        Input::Persisted { commit: commit.id, result },
                    );
                }
                Output::Event(Event::StoreFailed { error }) => return Err(error.to_string()),
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that the replayed state equals the recorded one.
    fn compare_recorded(&mut self, recording: &Recording) -> Result<(), String> {
        let vector = self.version_vector();
        for (number, seq) in (0..).zip(&recording.vector) {
            let here = vector.seq(&replica(number));
            if here != *seq {
                return Err(format!("replica {number} stands at {seq} there, and at {here} by its changes"));
            }
        }
        let mut live = Vec::new();
        self.visit_rows(&mut |_, entries| live.extend(entries.iter().map(|entry| entry.dot)))
            .map_err(|error| error.to_string())?;
        live.sort_unstable();
        let there = recording
            .live
            .iter()
            .flat_map(|(by, first, last)| (*first..=*last).map(|seq| Dot::new(replica(*by), seq)));
        let there: Vec<Dot> = there.collect();
        if let Some(dot) = there.iter().find(|dot| live.binary_search(dot).is_err()) {
            return Err(told(recording, dot, true));
        }
        if let Some(dot) = live.iter().find(|dot| there.binary_search(dot).is_err()) {
            return Err(told(recording, dot, false));
        }
        let moment = self.moment().map_err(|error| error.to_string())?;
        moment.check_data().map_err(|wrong| format!("the rules themselves lead to a contradiction: {wrong}"))
    }
}

/// Describes a dot that is live only in the recording, or only in the replay.
fn told(recording: &Recording, dot: &Dot, is_there: bool) -> String {
    let has = |(by, first, last): &(u32, u64, u64)| {
        replica(*by) == dot.replica && (*first..=*last).contains(&dot.seq)
    };
    let changes = || recording.changes.iter();
    let wrote = changes().position(|change| has(&(change.by, change.seq, change.seq + change.len - 1)));
    let killed = changes().position(|change| change.kills.iter().any(has));
    let row = wrote.and_then(|at| {
        let change = &recording.changes[at];
        let put = change.puts.iter().find(|(offset, _)| change.seq + u64::from(*offset) == dot.seq);
        put.map(|(_, row)| format!(" into row {row}"))
    });
    let row = row.unwrap_or_default();
    match (is_there, wrote, killed) {
        (true, Some(wrote), Some(killed)) => {
            format!("what change {wrote} wrote{row} is live there, and change {killed} killed it")
        }
        (true, ..) => format!("{dot:?} is live there, and no change wrote it"),
        (false, Some(wrote), _) => {
            format!("what change {wrote} wrote{row} is gone there, and no change killed it")
        }
        (false, ..) => format!("{dot:?} is gone there, and no change killed it"),
    }
}
