//! The operations on a disk, and the images that a power cut can leave of them.

use crate::disk::{Event, Pages};
use crate::random::Random;

const SECTOR_BYTES: usize = 512;

/// The initial contents of a disk and the operations on it.
pub(crate) struct Record {
    pub(crate) events: Vec<Event>,
    /// (number of events, disk) at the start and at each sync.
    synced: Vec<(usize, Pages)>,
    /// The first and the last commit that the disk may hold before the events.
    range: (usize, usize),
}

impl Record {
    pub(crate) fn new(before: Pages, events: Vec<Event>, range: (usize, usize)) -> Self {
        let mut disk = before.clone();
        let mut synced = vec![(0, before)];
        for (at, event) in events.iter().enumerate() {
            match event {
                Event::Write(offset, data) => disk.write(*offset, data),
                Event::SetLen(len) => disk.resize(*len),
                Event::Sync => synced.push((at + 1, disk.clone())),
                Event::Started(_) | Event::Acked(_) | Event::Elsewhere => {}
            }
        }
        Self { events, synced, range }
    }

    /// Returns the disk after a power cut before event `cut`, and the range of commits that it may hold.
    pub(crate) fn cut(&self, cut: usize, random: &mut Random) -> (Pages, (usize, usize)) {
        let synced = self.synced.partition_point(|(at, _)| *at <= cut) - 1;
        let (from, mut disk) = self.synced[synced].clone();
        // The share of unsynced sectors that is kept, in tenths. 0 keeps or drops each write as a whole.
        let kept = [1, 5, 9, 0][random.below(4)];
        for event in &self.events[from..cut] {
            let whole = random.below(2) == 0;
            match event {
                Event::Write(offset, data) if kept == 0 && whole => disk.write(*offset, data),
                Event::Write(offset, data) if kept > 0 => {
                    for (number, sector) in data.chunks(SECTOR_BYTES).enumerate() {
                        // If an extension of the file was lost, the writes beyond the old end are lost too.
                        if random.below(10) < kept {
                            disk.write(*offset + number * SECTOR_BYTES, sector);
                        }
                    }
                }
                Event::SetLen(len) if whole => disk.resize(*len),
                _ => {}
            }
        }
        let mut range = self.range;
        for event in self.events[..cut].iter().rev() {
            match event {
                Event::Started(number) => range.1 = range.1.max(*number),
                Event::Acked(number) => {
                    // Commits that started earlier have no higher number.
                    range = (*number, range.1.max(*number));
                    break;
                }
                Event::Write(..) | Event::SetLen(_) | Event::Sync | Event::Elsewhere => {}
            }
        }
        (disk, range)
    }
}
