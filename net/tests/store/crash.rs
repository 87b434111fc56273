//! Power cuts.
//!
//! The test records every disk operation, cuts the record at any point, and builds the image that a power cut would leave. Synced
//! writes are kept. Each unsynced sector of 512 bytes, and each unsynced change of length, is kept or lost at random.
//!
//! The image is opened like any store. It must equal the state after some commit between the last acknowledged one and the last
//! started one. Then the power is cut again while that opening repairs the file.

use std::thread;
use std::time::Instant;

use rejoin_core::store::MemoryStore;
use rejoin_net::store::{OpenOptions, RedbStore};
use rejoin_testkit::{sample_or, setting};

use crate::conformance::open;
use crate::disk::{Event, Pages, TestDisk};
use crate::random::Random;
use crate::record::Record;
use crate::script::{commits, contents, models};

/// Records a script that repeatedly opens the store, commits and closes it.
fn recorded(models: &[MemoryStore], seed: u64, syncs_lie: bool) -> Record {
    let disk = TestDisk::new(Vec::new());
    open(&disk).0.close().unwrap();
    let before = disk.state().pages.clone();
    disk.state().events.clear();
    disk.state().syncs_lie = syncs_lie;
    let script = commits(models.len() - 1, seed);
    for part in script.chunks(12) {
        let (store, writer) = open(&disk);
        for commit in part {
            let number = usize::try_from(commit.id).unwrap() + 1;
            disk.note(Event::Started(number));
            writer.commit(commit).unwrap();
            disk.note(Event::Acked(number));
        }
        drop((store, writer));
    }
    let events = std::mem::take(&mut disk.state().events);
    Record::new(before, events, (0, 0))
}

/// Opens an image and checks its contents. Returns the disk operations of that opening.
pub(crate) fn survives(
    image: Pages,
    range: (usize, usize),
    models: &[MemoryStore],
) -> Result<Record, String> {
    let disk = TestDisk::of(image.clone());
    let (store, writer) =
        RedbStore::open_on(disk.clone(), &OpenOptions::default()).map_err(|error| error.to_string())?;
    let found = contents(&store).map_err(|error| error.to_string())?;
    drop((store, writer));
    if !models[range.0..=range.1].contains(&found) {
        let held = models.iter().position(|model| *model == found);
        return Err(format!("holds commit {held:?}, not one of {range:?}"));
    }
    let events = std::mem::take(&mut disk.state().events);
    Ok(Record::new(image, events, range))
}

/// Tests `images` power cuts on all cores. Returns the number of wrong images and a description of one.
fn explore(record: &Record, models: &[MemoryStore], images: usize, seed: u64) -> (usize, Option<String>) {
    let threads = thread::available_parallelism().map_or(1, usize::from).min(images);
    // The shares of the threads add up to `images`.
    let share = |thread: usize| images * (thread + 1) / threads - images * thread / threads;
    let found = thread::scope(|scope| {
        let run = |thread| {
            scope.spawn(move || explore_some(record, models, share(thread), seed.wrapping_add(thread as u64)))
        };
        let running: Vec<_> = (0..threads).map(run).collect();
        running.into_iter().map(|thread| thread.join().unwrap()).collect::<Vec<_>>()
    });
    (found.iter().map(|(wrong, _)| wrong).sum(), found.into_iter().find_map(|(_, first)| first))
}

fn explore_some(
    record: &Record,
    models: &[MemoryStore],
    images: usize,
    seed: u64,
) -> (usize, Option<String>) {
    let mut random = Random(seed);
    let (mut wrong, mut first) = (0, None);
    let mut tried = 0;
    while tried < images {
        let cut = random.below(record.events.len() + 1);
        let (image, range) = record.cut(cut, &mut random);
        let mut result = survives(image, range, models);
        tried += 1;
        // Half of the images get a second power cut, half of those a third, and so on.
        while tried < images && random.below(2) == 0 {
            let Ok(again) = &result else { break };
            let (image, range) = again.cut(random.below(again.events.len() + 1), &mut random);
            result = survives(image, range, models);
            tried += 1;
        }
        if let Err(error) = result {
            wrong += 1;
            first.get_or_insert_with(|| format!("cut at {cut} of {}: {error}", record.events.len()));
        }
    }
    (wrong, first)
}

#[test]
fn a_power_cut_anywhere_loses_nothing_that_was_reported() {
    let seed = setting("REJOIN_SEED", 21);
    let models = models(&commits(36, seed));
    let record = recorded(&models, seed, false);
    let images = setting("REJOIN_CRASH_IMAGES", sample_or(1000, 50_000));
    let start = Instant::now();
    let (wrong, first) = explore(&record, &models, images, seed);
    println!("{images} images of {} events in {:?}: {wrong} wrong", record.events.len(), start.elapsed());
    assert_eq!(first, None);
}

#[test]
fn the_test_detects_a_missing_sync() {
    let models = models(&commits(36, 21));
    let (wrong, first) = explore(&recorded(&models, 21, true), &models, 200, 21);
    println!("without syncs {wrong} of 200 images are wrong: {first:?}");
    assert!(wrong > 0, "an explorer that finds nothing here proves nothing elsewhere");
}
