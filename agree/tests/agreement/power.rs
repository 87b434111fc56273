//! Power cuts of a hub's file, with the disk and the method of `net/tests/store/crash.rs`.
//!
//! A script votes, appends, truncates, takes and receives snapshots, and purges. Each image must hold the state after a step between
//! the last acknowledged one and the last started one. Then the power is cut again while that opening repairs the file.

use std::time::Duration;

use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _, RaftStateMachine as _};
use openraft::{EntryPayload, RaftLogReader as _, RaftSnapshotBuilder as _, SnapshotMeta};
use rejoin::core::codec;
use rejoin_agree::claims::{Claims, Stamp};
use rejoin_agree::store::{Failure, Machine, Store};
use rejoin_agree::types::{Batch, Entry, LogId, Types, Vote};
use rejoin_testkit::{sample_or, setting};

use crate::disk::{Event, Pages, TestDisk};
use crate::random::Random;
use crate::record::Record;
use crate::{claim, device};

/// All that a hub finds when it starts.
#[derive(Clone, Debug, Default, PartialEq)]
struct Contents {
    vote: Option<Vote>,
    log: Vec<Entry>,
    purged: Option<LogId>,
    snapshot: (Option<LogId>, Claims),
}

async fn contents(disk: TestDisk) -> Result<Contents, Failure> {
    let mut store = Store::on_backend(disk, device())?;
    let mut machine = Machine::open(store.clone())?;
    Ok(Contents {
        vote: store.read_vote().await?,
        log: store.try_get_log_entries(..).await?,
        purged: store.get_log_state().await?.last_purged_log_id,
        snapshot: (machine.applied_state().await?.0, machine.read(Claims::clone)),
    })
}

fn log_id(term: u64, index: u64) -> LogId {
    openraft::testing::log_id::<Types>(term, 1, index)
}

/// Runs steps on a store, and keeps a model of its contents after each.
struct Script {
    disk: TestDisk,
    store: Store,
    machine: Machine,
    random: Random,
    term: u64,
    models: Vec<Contents>,
}

impl Script {
    /// Notes the model of the next step, and that the step starts.
    fn begin(&mut self, change: impl FnOnce(&mut Contents)) {
        self.disk.note(Event::Acked(self.models.len() - 1));
        let mut next = self.now();
        change(&mut next);
        self.disk.note(Event::Started(self.models.len()));
        self.models.push(next);
    }

    fn now(&self) -> Contents {
        self.models.last().expect("the first is empty").clone()
    }

    fn next_index(&self) -> u64 {
        let Contents { log, purged, .. } = self.now();
        log.last().map(|entry| entry.log_id).or(purged).map_or(0, |last| last.index + 1)
    }

    async fn append(&mut self) {
        let (first, term) = (self.next_index(), self.term);
        let entry = |index: u64| {
            let acts = (0..=index * index % 40)
                .map(|number| (None, claim(&format!("{index:099}/{number}"), "ada", None)));
            let batch = Batch { term, stamp: Stamp { session: term, micros: index }, acts: acts.collect() };
            Entry { log_id: log_id(term, index), payload: EntryPayload::Normal(batch) }
        };
        let entries: Vec<_> = (first..).take(2 + self.random.below(3)).map(entry).collect();
        self.begin(|next| next.log.extend(entries.clone()));
        self.store.blocking_append(entries).await.unwrap();
    }

    /// A new leader replaces the last entry.
    async fn change_leader(&mut self) {
        self.term += 1;
        let vote = Vote::new(self.term, 1);
        self.begin(|next| next.vote = Some(vote));
        self.store.save_vote(&vote).await.unwrap();
        self.begin(|next| drop(next.log.pop()));
        let kept = self.now().log.last().expect("it has appended two").log_id;
        self.store.truncate_after(Some(kept)).await.unwrap();
    }

    async fn take_snapshot(&mut self) {
        let log = self.now().log;
        let last = log.last().expect("it has appended").log_id;
        self.machine
            .apply(futures::stream::iter(log.into_iter().map(|entry| Ok((entry, None)))))
            .await
            .unwrap();
        let claims = self.machine.read(Claims::clone);
        self.begin(|next| next.snapshot = (Some(last), claims));
        self.machine.build_snapshot().await.unwrap();
        self.begin(|next| (next.log, next.purged) = (Vec::new(), Some(last)));
        self.store.purge(last).await.unwrap();
    }

    /// As Raft does, it asks for the purge before the snapshot is stored.
    async fn receive_snapshot(&mut self) {
        let (last, mut claims) = (log_id(self.term, self.next_index() + 9), self.now().snapshot.1);
        claims.apply(None, claim(&last.to_string(), "bo", Some(60)));
        let about = SnapshotMeta { last_log_id: Some(last), ..SnapshotMeta::default() };
        let bytes = codec::encode(&claims);
        self.begin(|next| next.snapshot = (Some(last), claims));
        self.disk.note(Event::Started(self.models.len()));
        self.models.push(Contents { log: Vec::new(), purged: Some(last), ..self.now() });
        let install = async {
            tokio::time::sleep(Duration::from_millis(20)).await;
            self.machine.install_snapshot(&about, bytes).await
        };
        tokio::try_join!(self.store.purge(last), install).unwrap();
    }
}

async fn recorded(seed: u64, syncs_lie: bool) -> (Record, Vec<Contents>) {
    let disk = TestDisk::new(Vec::new());
    drop(Store::on_backend(disk.clone(), device()).unwrap());
    let before = disk.state().pages.clone();
    disk.state().events.clear();
    disk.state().syncs_lie = syncs_lie;
    let store = Store::on_backend(disk.clone(), device()).unwrap();
    let (machine, models) = (Machine::open(store.clone()).unwrap(), vec![Contents::default()]);
    let mut script = Script { disk: disk.clone(), store, machine, random: Random(seed), term: 1, models };
    for round in 0..12 {
        script.append().await;
        match round % 4 {
            0 | 2 => script.change_leader().await,
            1 => script.take_snapshot().await,
            _ => script.receive_snapshot().await,
        }
    }
    disk.note(Event::Acked(script.models.len() - 1));
    let models = std::mem::take(&mut script.models);
    drop(script);
    let events = std::mem::take(&mut disk.state().events);
    (Record::new(before, events, (0, 0)), models)
}

/// Opens an image and checks its contents. Returns the disk operations of that opening.
async fn survives((image, range): (Pages, (usize, usize)), models: &[Contents]) -> Result<Record, String> {
    let disk = TestDisk::of(image.clone());
    // redb may panic on the damage that a lying disk leaves.
    let found = tokio::spawn(contents(disk.clone()))
        .await
        .map_err(|error| error.to_string())?
        .map_err(|error| error.to_string())?;
    if !models[range.0..=range.1].contains(&found) {
        return Err(format!(
            "holds step {:?}, not one of {range:?}",
            models.iter().position(|model| *model == found)
        ));
    }
    let events = std::mem::take(&mut disk.state().events);
    Ok(Record::new(image, events, range))
}

/// Returns what is wrong with the first wrong image.
async fn explore(seed: u64, syncs_lie: bool, cuts: usize) -> Result<(), String> {
    let ((record, models), mut random) = (recorded(seed, syncs_lie).await, Random(seed));
    for _ in 0..cuts / 2 {
        let cut = random.below(record.events.len() + 1);
        let again = survives(record.cut(cut, &mut random), &models)
            .await
            .map_err(|why| format!("cut at {cut}: {why}"))?;
        let second = random.below(again.events.len() + 1);
        survives(again.cut(second, &mut random), &models)
            .await
            .map_err(|why| format!("cuts at {cut} and {second}: {why}"))?;
    }
    println!("{cuts} images of {} events and {} steps: none is wrong", record.events.len(), models.len() - 1);
    Ok(())
}

#[tokio::test]
async fn a_power_cut_anywhere_loses_no_vote_entry_or_snapshot() {
    let cuts = setting("REJOIN_CRASH_IMAGES", sample_or(400, 20_000));
    assert_eq!(explore(setting("REJOIN_SEED", 21), false, cuts).await, Ok(()));
}

#[tokio::test]
async fn the_test_detects_a_missing_sync() {
    assert!(explore(21, true, 200).await.is_err());
}
