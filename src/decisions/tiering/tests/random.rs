//! Random histories of appends, clean and unclean elections, failed and late uploads, and retention.

use model::{LeaderEpoch, Offset, Timestamp};
use seed::Dice;

use super::{leader_log, segment, set_state};
use crate::expiry::{LeaderLog, Retention, deletable, retained_start};
use crate::{Record, RemoteSegments, SegmentMetadata, SegmentState};

#[derive(Default)]
struct World {
    /// The epoch of each record of the leader, from offset 0.
    records: Vec<i32>,
    epoch: i32,
    start: i64,
    local_start: i64,
    segments: RemoteSegments,
    /// Uploads that may still be finished, also by a leader that was replaced.
    uploads: Vec<SegmentMetadata>,
    next_id: u64,
}

impl World {
    fn end(&self) -> i64 {
        self.records.len() as i64
    }

    fn log(&self) -> LeaderLog {
        let epochs: Vec<_> = self.records.iter().copied().chain([self.epoch]).zip(0..).collect();
        leader_log(&epochs, self.start, self.local_start, self.end())
    }

    fn first_missing(&self) -> i64 {
        let highest = self.segments.highest_offset(&self.log().lineage, Offset(self.local_start));
        highest.map_or(0, |it| it.0 + 1).max(self.local_start)
    }

    /// Starts an upload that overlaps earlier ones, as one of a replica with other segments would.
    fn start_upload(&mut self, dice: &mut Dice) {
        let missing = self.first_missing();
        if missing < self.end() {
            let first = (missing - dice.below(3) as i64).max(self.start);
            let last = (missing + dice.below(8) as i64).min(self.end() - 1);
            self.next_id += 1;
            let leader_epochs = self.log().lineage.epochs_between(Offset(first), Offset(last));
            // Apache Kafka writes none.
            let later_epoch = self.records.last().copied().map(LeaderEpoch).filter(|_| dice.below(2) == 0);
            let upload = SegmentMetadata { leader_epochs, later_epoch, ..segment(self.next_id, first, last, &[]) };
            self.segments.apply(Record::Segment(upload.clone()));
            self.uploads.push(upload);
        }
    }

    fn finish_upload(&mut self, at: usize) {
        set_state(&mut self.segments, &self.uploads.remove(at), SegmentState::CopyFinished);
    }

    fn expire(&mut self, bytes: i64, dice: &mut Dice) {
        let start = retained_start(&self.segments, &self.log(), Retention { ms: -1, bytes }, 0, Timestamp(0)).0;
        assert!(start == self.start || bytes >= 0, "the start moved without retention");
        (self.start, self.local_start) = (start, self.local_start.max(start));
        for segment in deletable(&self.segments, &self.log(), Retention { ms: -1, bytes }, 0, Timestamp(0)) {
            if dice.below(2) == 0 {
                // The uploader gets there first, and a replica relies on it.
                set_state(&mut self.segments, &segment, SegmentState::CopyFinished);
                self.local_start = self.first_missing();
            }
            set_state(&mut self.segments, &segment, SegmentState::DeleteStarted);
            set_state(&mut self.segments, &segment, SegmentState::DeleteFinished);
        }
    }

    fn step(&mut self, dice: &mut Dice) {
        match dice.below(12) {
            0..3 => self.records.extend(vec![self.epoch; dice.index(10)]),
            3..6 => self.start_upload(dice),
            6..8 if !self.uploads.is_empty() => self.finish_upload(dice.index(self.uploads.len())),
            8 => self.local_start += dice.below((self.first_missing() - self.local_start + 1) as u64) as i64,
            9 => {
                self.epoch += 1;
                let lost = dice.below(2) * dice.below(15);
                self.records.truncate((self.end() - lost as i64).max(self.local_start) as usize);
            }
            _ => self.expire(if dice.below(4) == 0 { 300 } else { -1 }, dice),
        }
    }

    fn assert_readable(&self) {
        let (log, mut next) = (self.log(), self.start);
        for live in self.segments.live_from(&log.lineage, log.start).take_while(|it| it.first_offset < log.local_start)
        {
            assert_eq!(live.first_offset.0, next, "the store has a gap");
            next = live.last_offset.0 + 1;
            for offset in live.first_offset.0..next {
                let own = LeaderEpoch(self.records[offset as usize]);
                assert_eq!(live.metadata.epoch_at(Offset(offset)), Some(own), "a record of another lineage is read");
            }
        }
        assert!(next >= self.local_start, "the offsets from {next} are in neither tier");
    }
}

#[test]
fn no_record_is_lost_and_no_upload_is_left_over() {
    for seed in seed::series(seed::short_or_long(25, 100)) {
        let (mut world, dice) = (World::default(), &mut Dice::new(seed));
        for _ in 0..150 {
            world.step(dice);
            world.assert_readable();
        }
        while world.first_missing() < world.end() {
            world.start_upload(dice);
            world.finish_upload(world.uploads.len() - 1);
        }
        world.expire(-1, dice);
        world.assert_readable();
        world.expire(0, dice);
        assert!(
            world.segments.is_empty(),
            "seed {seed}: retention should take lost histories and unfinished uploads too"
        );
    }
}
