//! Tests that a future log (the copy in another log directory) catches up with the current log after random events.

use super::*;
use crate::epochs::EpochCache;
use proptest::prelude::*;

/// An in-memory log with a leader epoch cache and no offset gaps.
#[derive(Clone, Debug, Default)]
struct Log {
    start: i64,
    /// Leader epoch and value of each record, from `base` on.
    records: Vec<(i32, u64)>,
    base: i64,
    epochs: EpochCache,
}

impl LogView for Log {
    fn start(&self) -> Offset {
        Offset(self.start)
    }

    fn end(&self) -> Offset {
        Offset(self.base + self.records.len() as i64)
    }

    fn high_watermark(&self) -> Offset {
        self.end()
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest_epoch()
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        self.epochs.end_offset_for(epoch, self.end())
    }
}

impl Log {
    fn append(&mut self, epoch: i32, value: u64) {
        self.epochs.assign(LeaderEpoch(epoch), self.end());
        self.records.push((epoch, value));
    }

    fn truncate(&mut self, end: i64) {
        if end < self.base {
            return self.restart(end);
        }
        self.records.truncate((end - self.base) as usize);
        self.start = self.start.min(self.end().0);
        self.epochs.truncate_from_end(self.end());
    }

    fn restart(&mut self, at: i64) {
        *self = Self { start: at, base: at, ..Self::default() };
    }

    fn delete_before(&mut self, start: i64) {
        if start > self.start && start <= self.end().0 {
            self.start = start;
            self.epochs.truncate_from_start(Offset(start));
        }
    }

    /// Returns the readable records.
    fn visible(&self) -> Vec<(i32, u64)> {
        self.records.iter().skip((self.start - self.base) as usize).copied().collect()
    }
}

/// Carries out the next step, copying up to `max_records` records. Returns true if there was something to do.
fn step(current: &Log, future: &mut Log, max_records: usize) -> bool {
    match next_step(current, future) {
        FutureLogStep::UpToDate => return false,
        FutureLogStep::Truncate(offset) => future.truncate(offset.0),
        FutureLogStep::StartAt(offset) => future.restart(offset.0),
        FutureLogStep::Copy(from) => {
            let records = current.records.iter().skip((from.0 - current.base) as usize).take(max_records);
            records.copied().collect::<Vec<_>>().into_iter().for_each(|(epoch, value)| future.append(epoch, value));
        }
    }
    future.delete_before(current.start);
    true
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Append(usize),
    /// A leader change, which truncates up to `back` records from the current log.
    NewLeader {
        back: i64,
    },
    /// A leader change that starts an epoch without appending any records.
    EmptyEpoch,
    RecordsDeleted(i64),
    /// The current log is emptied, and starts again this many offsets after its old end.
    Restarted(i64),
    Copy(usize),
    /// A crash that loses this many unflushed records of the future log.
    Crashed(i64),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (1..6usize).prop_map(Event::Append),
        2 => (0..8i64).prop_map(|back| Event::NewLeader { back }),
        1 => Just(Event::EmptyEpoch),
        1 => (0..12i64).prop_map(Event::RecordsDeleted),
        1 => (0..4i64).prop_map(Event::Restarted),
        6 => (1..6usize).prop_map(Event::Copy),
        1 => (0..6i64).prop_map(Event::Crashed),
    ]
}

proptest! {
    #![proptest_config(seed::cases(256))]

    #[test]
    fn the_future_log_becomes_equal_to_the_current_log(events in prop::collection::vec(event(), 1..60)) {
        let (mut current, mut future) = (Log::default(), Log::default());
        let (mut epoch, mut written) = (0, 0);
        for event in events {
            match event {
                Event::Append(count) => (0..count).for_each(|_| {
                    written += 1;
                    current.append(epoch, written);
                }),
                Event::NewLeader { back } => {
                    current.truncate((current.end().0 - back).max(current.base));
                    epoch += 1;
                }
                Event::EmptyEpoch => {
                    epoch += 1;
                    current.epochs.assign(LeaderEpoch(epoch), current.end());
                }
                Event::RecordsDeleted(count) => current.delete_before(current.start + count),
                Event::Restarted(ahead) => {
                    current.restart(current.end().0 + ahead);
                    epoch += 1;
                }
                Event::Copy(max_records) => {
                    step(&current, &mut future, max_records);
                }
                Event::Crashed(count) => future.truncate((future.end().0 - count).max(future.base)),
            }
            if next_step(&current, &future) == FutureLogStep::UpToDate {
                prop_assert_eq!(current.visible(), future.clone().aligned(&current).visible());
            }
        }
        let mut steps = 0;
        while step(&current, &mut future, 3) {
            steps += 1;
            prop_assert!(steps < 1_000, "the future log should catch up: {:?} {:?}", current, future);
        }
        future = future.aligned(&current);
        prop_assert_eq!((current.start, current.end()), (future.start, future.end()));
        prop_assert_eq!(current.visible(), future.visible());
        if let Some(epoch) = epoch_to_begin(&current, &future) {
            future.epochs.assign(epoch, future.end());
        }
        // Compare the latest epochs only if the current log has an epoch. `Event::Restarted` clears the current log's
        // epochs, while the future log may still have one.
        prop_assert!(current.latest_epoch().is_none() || current.latest_epoch() == future.latest_epoch());
    }
}

impl Log {
    fn aligned(mut self, current: &Self) -> Self {
        self.delete_before(current.start);
        self
    }
}

#[test]
fn a_new_future_log_starts_at_the_current_log_start_offset() {
    let mut current = Log::default();
    (0..5).for_each(|value| current.append(0, value));
    assert_eq!(next_step(&current, &Log::default()), FutureLogStep::Copy(Offset(0)));
    current.delete_before(3);
    assert_eq!(next_step(&current, &Log::default()), FutureLogStep::StartAt(Offset(3)));
    let mut late = current.clone();
    late.delete_before(4);
    assert_eq!(
        next_step(&current, &late),
        FutureLogStep::StartAt(Offset(3)),
        "a future log that starts later than the current log should start over"
    );
}

#[test]
fn records_that_a_new_leader_replaced_are_copied_again() {
    let mut current = Log::default();
    (0..5).for_each(|value| current.append(0, value));
    let mut future = current.clone();
    current.truncate(3);
    assert_eq!(next_step(&current, &future), FutureLogStep::Truncate(Offset(3)));
    (5..8).for_each(|value| current.append(1, value));
    // Make both logs the same length again, so that only the leader epochs reveal the divergence.
    current.truncate(5);
    assert_eq!(next_step(&current, &future), FutureLogStep::Truncate(Offset(3)));
    while step(&current, &mut future, 1) {}
    assert_eq!(current.records, future.records);
    // Remove all records of the latest epoch from the current log. The future log must then be truncated too.
    current.truncate(3);
    assert_eq!(next_step(&current, &future), FutureLogStep::Truncate(Offset(3)));
}

#[test]
fn the_controller_assigns_the_target_directory_before_the_logs_are_swapped() {
    let (current, target) = (DirectoryId::UNASSIGNED_DIR, DirectoryId::LOST_DIR);
    let mut promotion = Promotion::to(target);
    let assigned = |directory| AssignedDirectory::Directory(Some(directory));
    assert_eq!(promotion.next(false, assigned(current)), PromotionStep::Copy);
    assert_eq!(promotion.directory(), None);
    assert_eq!(promotion.next(true, assigned(current)), PromotionStep::Assign);
    assert_eq!(promotion.directory(), Some(target));
    assert_eq!(promotion.next(true, assigned(current)), PromotionStep::Wait);
    assert_eq!(promotion.next(false, assigned(target)), PromotionStep::Copy);
    assert_eq!(promotion.next(true, assigned(target)), PromotionStep::Replace);
    // After a restart, the assignment in the metadata may be out of date. A new `Promotion` must therefore request the
    // assignment even if the metadata already shows the target directory.
    assert_eq!(Promotion::to(target).next(true, assigned(target)), PromotionStep::Assign);
    assert_eq!(Promotion::to(target).next(true, AssignedDirectory::Directory(None)), PromotionStep::Assign);
    assert_eq!(Promotion::to(target).next(true, AssignedDirectory::Unsupported), PromotionStep::Replace);
}
