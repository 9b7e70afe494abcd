//! Runs random sequences of operations on a log, and compares the log with a plain list of records.

use model::batch::BatchSettings;
use model::{LeaderEpoch, Offset};
use proptest::prelude::*;

use super::kit::*;
use crate::log::{Log, LogConfig, OpenOptions, ReadSize, Verify};

#[derive(Clone, Debug)]
enum Step {
    /// Appends a batch with this many records of this size.
    Append(usize, usize),
    /// Appends a batch as a follower, after a gap of this many offsets.
    AppendAfterGap(i64),
    NextEpoch,
    Roll,
    Flush,
    /// Truncates the log by at most this many offsets.
    Truncate(i64),
    /// Raises the log start offset by this much.
    DeleteRecords(i64),
    /// Applies `retention.bytes`.
    Retain(i64),
    /// Closes the log cleanly and reopens it.
    Close,
    /// A crash that leaves this many garbage bytes at the end.
    Crash(usize),
    /// Reads the log. The fields are the fetch offset (relative to the log start offset) and the fetch size.
    Read(i64, usize),
    /// Like `Read`, but stops before the log end offset. The middle field is the number of offsets left unread.
    ReadUpTo(i64, i64, usize),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (1usize..6, 0usize..200).prop_map(|(count, len)| Step::Append(count, len)),
        1 => (1i64..40).prop_map(Step::AppendAfterGap),
        1 => Just(Step::NextEpoch),
        1 => Just(Step::Roll),
        1 => Just(Step::Flush),
        1 => (0i64..60).prop_map(Step::Truncate),
        1 => (0i64..60).prop_map(Step::DeleteRecords),
        1 => (0i64..3000).prop_map(Step::Retain),
        1 => Just(Step::Close),
        1 => (0usize..100).prop_map(Step::Crash),
        3 => (0i64..200, 0usize..3000).prop_map(|(from, max)| Step::Read(from, max)),
        2 => (0i64..200, 0i64..50, 0usize..3000).prop_map(|(from, unread, max)| Step::ReadUpTo(from, unread, max)),
    ];
    prop::collection::vec(step, 1..80)
}

struct World {
    dir: tempfile::TempDir,
    log: Log,
    /// The offset and value of each appended record, except those that a truncation has removed.
    records: Vec<(i64, String)>,
    /// The first and last offset of each batch.
    batches: Vec<(i64, i64)>,
    epochs: Vec<(i32, i64)>,
    epoch: i32,
    start: i64,
    end: i64,
    readers: [Offset; 4],
}

impl World {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let log = unclean(&dir, small());
        let (records, batches, epochs) = Default::default();
        Self { dir, log, records, batches, epochs, epoch: 0, start: 0, end: 0, readers: [Offset(0); 4] }
    }

    fn write(&mut self, base: i64, values: Vec<String>) {
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        let (base_offset, epoch) = (Offset(base), LeaderEpoch(self.epoch));
        if base == self.end {
            let appended = self.log.append_as_leader(&plain(&values, NOW), epoch, NOW).unwrap();
            assert_eq!(appended.first_offset, base_offset);
        } else {
            let settings = BatchSettings { base_offset, leader_epoch: epoch, ..BatchSettings::default() };
            self.log.append_as_follower(&batch(&values, NOW, settings), LeaderEpoch(100), NOW).unwrap();
        }
        if self.epochs.last().is_none_or(|(latest, _)| *latest != self.epoch) {
            self.epochs.push((self.epoch, base));
        }
        let last = base + values.len() as i64 - 1;
        self.records.extend((base..).zip(values.into_iter().map(str::to_owned)));
        self.batches.push((base, last));
        self.end = last + 1;
        self.log.set_high_watermark(Offset(self.end));
    }

    fn reopen(&mut self, clean: bool) {
        let options = OpenOptions {
            clean,
            recovery_point: self.log.recovery_point(),
            log_start: Offset(self.start),
            high_watermark: Offset(self.end),
            ..OpenOptions::new(self.dir.path(), small())
        };
        self.log = Log::open(options, NOW).unwrap();
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Append(count, len) => {
                let values = (0..count).map(|i| format!("{}-{}", self.end + i as i64, "x".repeat(len))).collect();
                self.write(self.end, values);
            }
            Step::AppendAfterGap(gap) => self.write(self.end + gap, vec!["after a gap".to_owned()]),
            Step::NextEpoch => self.epoch += 1,
            Step::Roll => self.log.roll(NOW).unwrap(),
            Step::Flush => self.log.flush(self.log.end_offset()).unwrap(),
            Step::Truncate(back) => {
                // Replicas only truncate between batches, so round the offset up to a batch boundary.
                let to = (self.end - back).max(self.start);
                let to = self.batches.iter().map(|(base, _)| *base).find(|base| *base >= to).unwrap_or(self.end);
                self.log.truncate_to(Offset(to), NOW).unwrap();
                self.records.retain(|(offset, _)| *offset < to);
                self.batches.retain(|(base, _)| *base < to);
                self.epochs.retain(|(_, start)| *start < to);
                // A gap before `to` goes too.
                let base = self.log.view.active().base.0;
                self.end = self.batches.last().map_or(base, |(_, last)| base.max(last + 1));
                self.start = self.start.min(self.end);
            }
            Step::DeleteRecords(count) => {
                self.start = (self.start + count).min(self.end);
                self.log.increment_log_start_offset(Offset(self.start)).unwrap();
            }
            Step::Retain(bytes) => {
                self.log.set_config(LogConfig { retention_bytes: bytes, ..small() });
                self.log.enforce_retention(NOW).unwrap();
                self.log.set_config(small());
                assert!(self.log.start_offset().0 >= self.start);
                self.start = self.log.start_offset().0;
            }
            Step::Close => {
                self.log.close().unwrap();
                self.reopen(true);
            }
            Step::Crash(garbage_len) => {
                let logs = host::fs::list_dir(self.dir.path()).unwrap();
                let active = logs.into_iter().rfind(|entry| entry.name.ends_with(".log")).unwrap();
                let file = host::fs::File::open_rw(&active.path).unwrap();
                file.write_all_at(&vec![0x20; garbage_len], active.len).unwrap();
                self.reopen(false);
            }
            Step::Read(from, max) => {
                let from = (self.start + from).min(self.end);
                let expected: Vec<_> = self.records.iter().filter(|(o, _)| *o >= from).cloned().collect();
                assert_eq!(records(&self.log, Offset(from), max), expected, "from {from}");
            }
            Step::ReadUpTo(from, back, max) => self.read_up_to(from, back, max),
        }
        self.check();
        self.read_on();
    }

    /// Has readers of several sizes go on, and compares their slices with those that the files give.
    fn read_on(&mut self) {
        for (from, (max_bytes, unread)) in self.readers.iter_mut().zip([(100, 0), (700, 3), (5000, 0), (5000, 7)]) {
            // A reader beyond the end waits, so that its bookmark meets the records after a truncation.
            *from = Offset(self.start).max(*from);
            let upto = Offset(self.end - unread);
            if *from >= upto {
                continue;
            }
            let size = ReadSize::at_most(max_bytes);
            let slice = self.log.read_on(*from..upto, size, NOW, |_| Verify::Nothing).unwrap();
            let expected = self.log.read(*from, max_bytes, upto, true).unwrap();
            assert_eq!(slice.read_all().unwrap(), expected.read_all().unwrap(), "{slice:?} {expected:?}");
            assert_eq!(slice.ends_at_roll, expected.ends_at_roll);
            assert!(slice.next_offset <= expected.next_offset);
            *from = slice.next_offset;
        }
    }

    fn read_up_to(&self, from: i64, back: i64, max: usize) {
        let (from, upto) = ((self.start + from).min(self.end), (self.end - back).max(self.start));
        let slice = self.log.read(Offset(from), max, Offset(upto), false).unwrap();
        let bytes = slice.read_all().unwrap();
        let got: Vec<_> = model::batch::Batches::new(&bytes).map(|b| b.unwrap()).collect();
        let got: Vec<_> = got.iter().map(|b| (b.base_offset().0, b.last_offset().0)).collect();
        let mut allowed = self.batches.iter().filter(|(_, last)| *last >= from).take_while(|(_, last)| *last < upto);
        for batch in &got {
            assert_eq!(Some(batch), allowed.next(), "{from} {upto} {slice:?}");
        }
        assert!(bytes.len() <= max);
        let next = allowed.next();
        if got.is_empty() && !slice.first_batch_larger_than_max && from < upto {
            assert_eq!(next, None, "{from} {upto} {slice:?}");
        }
        if let Some((base, _)) = next {
            assert!(slice.next_offset.0 <= (*base).max(from));
        }
    }

    fn check(&self) {
        assert_eq!((self.log.start_offset().0, self.log.end_offset().0), (self.start, self.end));
        assert!(self.log.failure().is_none());
        let log_end = self.log.view.end();
        let active = self.log.view.active();
        assert_eq!((log_end.base, log_end.size), (active.base, active.size()));
        assert_eq!(
            host::fs::metadata_len(self.dir.path().join(format!("{:020}.log", active.base.0))).unwrap(),
            log_end.size
        );
        for pair in self.epochs.windows(2) {
            if pair[1].1 > self.start {
                let (epoch, end) = self.log.end_offset_for_epoch(LeaderEpoch(pair[0].0));
                assert_eq!((epoch.0, end.0), (pair[0].0, pair[1].1));
            }
        }
    }
}

proptest! {
    #![proptest_config(seed::cases(80))]

    #[test]
    fn a_log_behaves_like_a_list_of_records(steps in steps()) {
        let mut world = World::new();
        for step in &steps {
            world.step(step);
        }
        world.step(&Step::Close);
        world.step(&Step::Read(0, 500));
    }
}
