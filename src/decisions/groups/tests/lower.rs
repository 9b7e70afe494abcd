//! Committed offsets whose records were lost.

use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;

use machine::own_logs::OwnLogs;
use machine::{RejectedAppend, Shard};
use model::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::kit::*;
use super::transactions::{end, pending};
use crate::*;

/// The log of each partition of the topic `t`. It has 600 unsynced records of epoch 0, and any later ones have epoch 2.
struct Log {
    end: AtomicI64,
    end_of_first_epoch: AtomicI64,
}

impl Log {
    fn lose_from(&self, offset: i64) {
        self.end.store(offset, Relaxed);
        self.end_of_first_epoch.store(offset, Relaxed);
    }
}

impl OwnLogs for Log {
    fn unsynced_epoch(&self, topic: TopicId, _: PartitionIndex, next: Offset) -> Option<LeaderEpoch> {
        let epoch = if next.0 <= self.end_of_first_epoch.load(Relaxed) { 0 } else { 2 };
        (topic == uuid(1) && next.0 <= self.end.load(Relaxed)).then_some(LeaderEpoch(epoch))
    }

    fn end_of_epoch(&self, topic: TopicId, _: PartitionIndex, epoch: LeaderEpoch) -> Option<Offset> {
        let end = if epoch.0 == 0 { &self.end_of_first_epoch } else { &self.end };
        (topic == uuid(1)).then(|| Offset(end.load(Relaxed)))
    }
}

fn start() -> (Script, Arc<Log>) {
    let log = Arc::new(Log { end: 600.into(), end_of_first_epoch: 600.into() });
    let mut script = script();
    reload(&mut script, &log);
    (script, log)
}

fn reload(script: &mut Script, log: &Arc<Log>) {
    let groups = Groups::new(Settings::default()).with_logs(log.clone());
    script.shard = Shard::resume(groups, script.shard.latest().clone(), script.shard.next_offset());
    let mut cluster = ClusterView::new(1);
    cluster.insert("t".into(), Topic { id: uuid(1), racks: Arc::new([Vec::new()]) });
    script.event("", Event::ClusterView(Arc::new(cluster)));
    script.event("", Event::Loaded);
}

fn stored<'a>(script: &'a Script, group: &str) -> &'a CommittedOffset {
    script.shard.latest().offsets.get(group, "t", PartitionIndex(0)).unwrap()
}

/// Returns the answer to an OffsetFetch, or `None` if it waits.
fn answer(script: &mut Script, request: OffsetFetch) -> Option<Result<i64, ErrorCode>> {
    let event = Event::Request { to: Token(9), request: Request::OffsetFetch(request) };
    match script.shard.on_event(script.now, event).effects.pop()? {
        Effect::Response { body: Response::OffsetFetch(result), .. } => {
            Some(result.map(|topics| topics[0].partitions[0].offset.0))
        }
        effect => panic!("unexpected {effect:?}"),
    }
}

fn commit_as(script: &mut Script, group: &str, offset: i64) {
    commit(script, OffsetCommit { group: group.into(), ..committing("t", offset) });
}

#[test]
fn a_load_lowers_only_the_offsets_whose_records_were_lost() {
    let (mut script, log) = start();
    for (group, offset) in [("lost", 600), ("behind", 50), ("ahead", 601)] {
        commit_as(&mut script, group, offset);
    }
    log.lose_from(100);
    log.end.store(700, Relaxed);
    commit_as(&mut script, "newer", 650);
    reload(&mut script, &log);
    pass(&mut script, 0);
    let offsets = ["lost", "behind", "ahead", "newer"].map(|group| stored(&script, group).offset.0);
    assert_eq!(offsets, [100, 50, 601, 650]);

    log.lose_from(70);
    script.event("", Event::Expire(LogStarts::default()));
    pass(&mut script, 0);
    assert_eq!(stored(&script, "lost").offset, Offset(70), "a second loss should lower it again");
}

#[test]
fn a_lowered_offset_keeps_all_but_its_leader_epoch() {
    let (mut script, log) = start();
    let mut request = OffsetCommit { is_copy: true, ..committing("t", 600) };
    request.topics[0].partitions[0].leader_epoch = LeaderEpoch(0);
    request.topics[0].partitions[0].metadata = Some("note".into());
    commit(&mut script, request);
    pass(&mut script, 5_000);
    log.lose_from(100);
    reload(&mut script, &log);
    pass(&mut script, 0);
    let it = stored(&script, "g");
    assert_eq!((it.offset.0, it.leader_epoch, it.topic_id), (100, LeaderEpoch::NONE, uuid(1)));
    assert_eq!((&*it.metadata, it.committed_at.0, it.is_copy), ("note", 0, true));
}

#[test]
fn an_offset_is_not_served_until_its_lowering_is_committed() {
    let (mut script, log) = start();
    commit_as(&mut script, "g", 600);
    commit_as(&mut script, "behind", 50);
    log.lose_from(100);
    let loading = Some(Err(ErrorCode::CoordinatorLoadInProgress));
    assert_eq!(answer(&mut script, fetching()), loading);

    let full_disk = |_: &_| Err(RejectedAppend { written: 0, error: () });
    assert!(script.shard.on_event_written(script.now, Event::Tick, full_disk).is_err());
    assert_eq!(answer(&mut script, fetching()), loading);
    assert_eq!(answer(&mut script, OffsetFetch { group: "behind".into(), ..fetching() }), Some(Ok(50)));

    script.commit = false;
    pass(&mut script, 500);
    assert_eq!(answer(&mut script, fetching()), loading);
    assert_eq!(answer(&mut script, OffsetFetch { require_stable: true, ..fetching() }), None);
    script.commit();
    assert_eq!(answer(&mut script, fetching()), Some(Ok(100)));
}

#[test]
fn a_pending_offset_is_lowered_when_its_transaction_commits() {
    for (before, commits, expected) in [(50, true, 100), (50, false, 50), (300, true, 100), (300, false, 100)] {
        let (mut script, log) = start();
        commit_as(&mut script, "g", before);
        pending(&mut script, 1, "t", 600);
        log.lose_from(100);
        reload(&mut script, &log);
        pass(&mut script, 0);
        assert_eq!(answer(&mut script, fetching()), Some(Ok(before.min(100))));
        end(&mut script, 1, commits);
        pass(&mut script, 0);
        assert_eq!(answer(&mut script, fetching()), Some(Ok(expected)), "{before}, {commits}");
    }
}

#[test]
fn a_lowering_does_not_override_a_transaction_that_has_consumed_new_records() {
    for (commits, expected) in [(true, 650), (false, 100)] {
        let (mut script, log) = start();
        commit_as(&mut script, "g", 600);
        log.lose_from(100);
        log.end.store(700, Relaxed);
        pending(&mut script, 1, "t", 650);
        reload(&mut script, &log);
        pass(&mut script, 0);
        end(&mut script, 1, commits);
        pass(&mut script, 0);
        assert_eq!(stored(&script, "g").offset.0, expected);
    }
}

#[test]
fn a_commit_that_has_no_room_for_unsynced_epochs_is_stored_without_them() {
    let size_of_records = |request: OffsetCommit, limit: usize| {
        let (mut script, _) = start();
        script.shard.machine_mut().set_max_batch_bytes(limit);
        let event = Event::Request { to: Token(9), request: Request::OffsetCommit(request) };
        script.shard.on_event(script.now, event).append.unwrap().records[0].encoded_len().unwrap()
    };
    let plain = size_of_records(committing("t", 601), 1_000);
    assert_eq!(size_of_records(committing("t", 600), 1_000), plain + 26);
    assert_eq!(size_of_records(committing("t", 600), 70), plain);

    let expiring = |offset| OffsetCommit { retention_ms: Some(1), ..committing("t", offset) };
    assert_eq!(size_of_records(expiring(600), 1_000), size_of_records(expiring(601), 1_000));
}
