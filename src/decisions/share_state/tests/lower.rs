//! States whose records were lost.

use machine::own_logs::{NoLogs, OwnLogs};

use super::*;

/// A log whose unsynced records all have epoch 0, and end at this offset.
struct Log(i64);

impl OwnLogs for Log {
    fn unsynced_epoch(&self, _: TopicId, _: PartitionIndex, next: Offset) -> Option<LeaderEpoch> {
        (1..=self.0).contains(&next.0).then_some(LeaderEpoch(0))
    }

    fn end_of_epoch(&self, _: TopicId, _: PartitionIndex, _: LeaderEpoch) -> Option<Offset> {
        Some(Offset(self.0))
    }
}

impl Kit {
    fn end_log_at(&mut self, end: i64) {
        self.shard.machine_mut().logs = Arc::new(Log(end));
    }

    fn start_of(&self, partition: i32) -> i64 {
        self.shard.latest().partitions[&key(partition)].start_offset.0
    }
}

fn starting_at(offset: i64) -> Kit {
    let mut kit = Kit::new();
    kit.end_log_at(600);
    assert_eq!(kit.on(0, Initialize { state_epoch: 1, start_offset: Offset(offset) }), Ok(()));
    kit
}

#[test]
fn a_leader_reads_no_state_of_lost_records() {
    let mut kit = starting_at(0);
    assert_eq!(
        kit.on(0, update(1, 0, 50, &[batch(60, 69, 0, 1), batch(90, 199, 2, 1), batch(300, 599, 4, 2)])),
        Ok(())
    );
    // A write about earlier records must not hide how far the state reaches.
    assert_eq!(kit.on(0, update(1, 0, 55, &[])), Ok(()));
    kit.end_log_at(100);
    let batches = vec![batch(60, 69, 0, 1), batch(90, 99, 2, 1)];
    assert_eq!(
        kit.on(0, Read(LeaderEpoch(2))),
        Ok(PartitionState { state_epoch: 1, start_offset: Offset(55), batches })
    );
    assert_eq!(kit.on(0, Summarize).unwrap().lag_starts_at(), Some(Offset(65)));
    assert_eq!(kit.on(0, update(1, 0, 600, &[])), Err(ErrorCode::FencedLeaderEpoch));

    kit.end_log_at(20);
    assert_eq!(kit.on(0, Summarize).unwrap().lag_starts_at(), Some(Offset(20)), "a second loss should lower it again");
}

#[test]
fn a_load_lowers_a_start_offset_unless_it_was_set_beyond_the_end() {
    let mut kit = starting_at(600);
    assert_eq!(kit.on(1, Initialize { state_epoch: 1, start_offset: Offset(601) }), Ok(()));
    assert!(kit.on(1, Read(LeaderEpoch(1))).is_ok());
    kit.now = kit.now.plus_ms(SETTINGS.cold_snapshot_interval_ms);
    kit.event(Event::SnapshotCold);
    assert_eq!(kit.event(Event::Loaded), []);

    kit.end_log_at(100);
    let lowered = Lowered { key: key(0), from: Offset(600), to: Offset(100) };
    assert_eq!(kit.event(Event::Loaded), [Effect::ReportLowered(vec![lowered])]);
    assert_eq!([kit.start_of(0), kit.start_of(1)], [100, 601]);
}

#[test]
fn a_read_while_the_log_is_offline_does_not_hide_a_later_loss() {
    let mut kit = starting_at(600);
    kit.shard.machine_mut().logs = Arc::new(NoLogs);
    assert!(kit.on(0, Read(LeaderEpoch(1))).is_ok());

    kit.end_log_at(100);
    let lowered = Lowered { key: key(0), from: Offset(600), to: Offset(100) };
    assert_eq!(kit.event(Event::Loaded), [Effect::ReportLowered(vec![lowered])]);
}
