//! Tests of a single `Follower`, and of a `Fetcher` with several partitions.

use super::*;
use crate::epochs::EpochCache;
use crate::fetch_sessions::INVALID_SESSION_ID;
use model::{PartitionIndex, TopicId};

const RECORDS: PartitionResponse = PartitionResponse::Records { log_start: Offset(0) };

struct View {
    start: i64,
    end: i64,
    high_watermark: i64,
    epochs: EpochCache,
}

impl LogView for View {
    fn start(&self) -> Offset {
        Offset(self.start)
    }

    fn end(&self) -> Offset {
        Offset(self.end)
    }

    fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark)
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest_epoch()
    }

    fn end_of_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        self.epochs.end_offset_for(epoch, self.end())
    }
}

fn log_with(epochs: &[(i32, i64)], end: i64) -> View {
    let mut cache = EpochCache::default();
    for (epoch, start) in epochs {
        cache.assign(LeaderEpoch(*epoch), Offset(*start));
    }
    View { start: 0, end, high_watermark: 0, epochs: cache }
}

fn follow(log: &View) -> Follower {
    Follower::new(LeaderEpoch(9), log).0
}

fn diverge(log: &View, epoch: i32, end: i64) -> FollowerStep {
    follow(log).on_response(
        PartitionResponse::Diverging { epoch: LeaderEpoch(epoch), end: Offset(end) },
        log,
        backoff(0),
    )
}

#[test]
fn a_log_that_diverges_again_at_the_same_offset_delays_the_next_fetch() {
    let log = log_with(&[(0, 0), (3, 7)], 10);
    let mut follower = follow(&log);
    let diverging = PartitionResponse::Diverging { epoch: LeaderEpoch(0), end: Offset(7) };
    let mut waits = Vec::new();
    for _ in 0..5 {
        assert_eq!(follower.on_response(diverging, &log, backoff(0)), FollowerStep::Truncate(Offset(7)));
        follower.truncated(Offset(7), Some(LeaderEpoch(0)));
        waits.push(follower.ready_at().map(|at| at.0));
        assert_eq!(follower.on_response(RECORDS, &log, backoff(0)), FollowerStep::Append);
        follower.appended(Offset(10), Some(LeaderEpoch(3)));
    }
    assert_eq!(waits, [None, Some(10), Some(20), Some(40), Some(80)]);
}

#[test]
fn records_that_cannot_be_appended_are_refetched_with_increasing_delays() {
    let log = log_with(&[(0, 0)], 10);
    let mut follower = follow(&log);
    let mut waits = Vec::new();
    for _ in 0..3 {
        assert_eq!(follower.on_response(RECORDS, &log, backoff(0)), FollowerStep::Append);
        let _ = follower.failed(backoff(0));
        waits.push(follower.ready_at().map(|at| at.0));
    }
    assert_eq!(waits, [Some(10), Some(20), Some(40)]);
}

#[test]
fn a_log_without_leader_epochs_is_truncated_to_its_high_watermark() {
    let mut log = log_with(&[], 10);
    log.high_watermark = 4;
    let (follower, step) = Follower::new(LeaderEpoch(1), &log);
    assert_eq!((step, follower.is_ready(Timestamp(0))), (FollowerStep::Truncate(Offset(4)), false));
    let (follower, step) = Follower::new(LeaderEpoch(1), &log_with(&[(0, 0)], 10));
    assert_eq!(
        (step, follower.fetch_offset(), follower.last_fetched_epoch()),
        (FollowerStep::Wait, Offset(10), Some(LeaderEpoch(0)))
    );
}

#[test]
fn a_diverging_log_is_truncated_to_the_end_of_the_last_common_epoch() {
    let log = log_with(&[(1, 0), (3, 10), (4, 20)], 30);
    assert_eq!(
        diverge(&log, 4, 25),
        FollowerStep::Truncate(Offset(25)),
        "the log should be truncated to the leader's end offset of epoch 4"
    );
    assert_eq!(diverge(&log, 3, 15), FollowerStep::Truncate(Offset(15)));
    assert_eq!(diverge(&log, 3, 40), FollowerStep::Truncate(Offset(20)), "the local end of epoch 3 should be used");
    assert_eq!(
        diverge(&log, 2, 12),
        FollowerStep::Truncate(Offset(10)),
        "a follower without epoch 2 should truncate to the end of epoch 1"
    );
    assert_eq!(diverge(&log, 0, 3), FollowerStep::Truncate(Offset(0)), "all epochs after 0 should be removed");
    assert_eq!(diverge(&log, -1, 12), FollowerStep::Truncate(Offset(12)));
    assert_eq!(diverge(&log, -1, -1), FollowerStep::Truncate(Offset(30)), "an undefined offset should remove nothing");
}

#[test]
fn an_out_of_range_offset_is_reset_using_the_leaders_start_and_end_offsets() {
    let log = log_with(&[(1, 0)], 10);
    let out_of_range = PartitionResponse::Failed(ErrorCode::OffsetOutOfRange);
    assert_eq!(follow(&log).on_response(out_of_range, &log, backoff(0)), FollowerStep::ListOffsets);
    assert_eq!(follow(&log).on_leader_offsets(Offset(0), Offset(8), &log), FollowerStep::Truncate(Offset(8)));
    assert_eq!(follow(&log).on_leader_offsets(Offset(12), Offset(20), &log), FollowerStep::StartAt(Offset(12)));
    let mut behind = follow(&log);
    let _ = behind.on_response(out_of_range, &log, backoff(0));
    assert_eq!(behind.on_leader_offsets(Offset(5), Offset(20), &log), FollowerStep::Wait);
    assert!(behind.is_ready(Timestamp(0)));
}

#[test]
fn a_follower_backs_off_after_errors_and_stops_if_its_leader_epoch_is_fenced() {
    let log = log_with(&[(1, 0)], 10);
    let mut follower = follow(&log);
    let error = PartitionResponse::Failed(ErrorCode::NotLeaderOrFollower);
    let mut now = 0;
    // The first retry is quick, since the leader may just have stale metadata. Later retries back off exponentially.
    for wait in [10, 20, 40, 80, 160, 320, 500, 500] {
        assert_eq!(follower.on_response(error, &log, backoff(now)), FollowerStep::Wait);
        now += wait;
        assert_eq!((follower.is_ready(Timestamp(now - 1)), follower.is_ready(Timestamp(now))), (false, true));
    }
    assert_eq!(follower.on_response(RECORDS, &log, backoff(now)), FollowerStep::Append);
    follower.appended(Offset(10), Some(LeaderEpoch(1)));
    assert_eq!(follower.on_response(error, &log, backoff(now)), FollowerStep::Wait);
    assert!(follower.is_ready(Timestamp(now + 10)), "a successful fetch should reset the delay");
    let fenced = PartitionResponse::Failed(ErrorCode::FencedLeaderEpoch);
    assert_eq!(follower.on_response(fenced, &log, backoff(0)), FollowerStep::Stop);
    assert!(!follower.is_ready(Timestamp(i64::MAX)));
}

fn backoff(now: i64) -> Backoff {
    Backoff { now: Timestamp(now), max_ms: 500 }
}

fn key(index: i32) -> TopicIdPartition {
    (TopicId::from_bytes([1; 16]), PartitionIndex(index))
}

fn session(session_id: i32) -> SessionStatus {
    SessionStatus { error: ErrorCode::None, session_id }
}

fn indexes(keys: impl IntoIterator<Item = TopicIdPartition>) -> Vec<i32> {
    keys.into_iter().map(|(_, index)| index.0).collect()
}

/// Returns the session id, the session epoch, the requested partitions and the forgotten partitions.
fn shape(request: Option<FetchRequestData>) -> (i32, i32, Vec<i32>, Vec<i32>) {
    let request = request.unwrap();
    let requested = request.partitions.iter().map(|(key, _)| *key);
    (request.session_id, request.epoch, indexes(requested), indexes(request.forgotten))
}

/// Returns a fetcher for partitions 0 to 2, with fetch session id 77.
fn fetcher() -> Fetcher {
    let mut fetcher = Fetcher::default();
    for index in 0..3 {
        assert_eq!(fetcher.add(key(index), LeaderEpoch(9), &log_with(&[(1, 0)], 10)), FollowerStep::Wait);
    }
    assert_eq!(shape(fetcher.request(Timestamp(0))), (0, 0, vec![0, 1, 2], vec![]));
    fetcher.on_response(session(77)).unwrap();
    fetcher
}

#[test]
fn an_incremental_fetch_contains_only_changed_partitions() {
    let mut fetcher = fetcher();
    fetcher.update(key(1), LeaderEpoch(9), Offset(0), |follower| follower.appended(Offset(12), None)).unwrap();
    assert_eq!(shape(fetcher.request(Timestamp(0))), (77, 1, vec![1], vec![]));
    fetcher.on_response(session(77)).unwrap();
    assert_eq!(shape(fetcher.request(Timestamp(0))), (77, 2, vec![], vec![]), "no partition should be sent");
    fetcher.on_response(session(77)).unwrap();
    fetcher.remove(key(0));
    assert_eq!(shape(fetcher.request(Timestamp(0))), (77, 3, vec![], vec![0]));
}

#[test]
fn a_delayed_partition_leaves_the_fetch_session_until_its_delay_ends() {
    let mut fetcher = fetcher();
    let _ = fetcher.update(key(2), LeaderEpoch(9), Offset(0), |follower| follower.wait(Timestamp(500)));
    assert_eq!(
        (shape(fetcher.request(Timestamp(0))), fetcher.next_ready()),
        ((77, 1, vec![], vec![2]), Some(Timestamp(500)))
    );
    fetcher.on_response(session(77)).unwrap();
    assert_eq!(shape(fetcher.request(Timestamp(500))), (77, 2, vec![2], vec![]));
    assert_eq!(fetcher.next_ready(), None);
}

#[test]
fn a_lost_session_is_replaced() {
    let mut fetcher = fetcher();
    fetcher.restart_session();
    assert_eq!(
        shape(fetcher.request(Timestamp(0))),
        (77, 0, vec![0, 1, 2], vec![]),
        "the request should close the old session"
    );
    let gone = SessionStatus { error: ErrorCode::FetchSessionIdNotFound, session_id: INVALID_SESSION_ID };
    assert_eq!(fetcher.on_response(gone), Err(ErrorCode::FetchSessionIdNotFound));
    assert_eq!(shape(fetcher.request(Timestamp(0))), (0, 0, vec![0, 1, 2], vec![]));
}

#[test]
fn partitions_that_received_records_come_last_in_a_full_fetch() {
    let mut fetcher = fetcher();
    // Each response has room for the records of one partition, and is empty for the others.
    for (ends, next) in [([11, 10, 10], [1, 2, 0]), ([11, 11, 10], [2, 0, 1]), ([12, 11, 10], [2, 1, 0])] {
        fetcher.on_response(session(INVALID_SESSION_ID)).unwrap();
        for (index, end) in (0..).zip(ends) {
            let append = |follower: &mut Follower| follower.appended(Offset(end), None);
            fetcher.update(key(index), LeaderEpoch(9), Offset(0), append).unwrap();
        }
        assert_eq!(shape(fetcher.request(Timestamp(0))), (0, 0, next.to_vec(), vec![]));
    }
}

#[test]
fn responses_to_outdated_requests_are_ignored() {
    let mut fetcher = fetcher();
    assert!(fetcher.current_follower(key(0)).is_some());
    let _ = fetcher.add(key(0), LeaderEpoch(10), &log_with(&[(1, 0)], 10));
    assert!(fetcher.current_follower(key(0)).is_none(), "a response for an old leader epoch should be ignored");
    let _ = fetcher.update(key(1), LeaderEpoch(9), Offset(0), |follower| follower.truncated(Offset(5), None));
    assert!(fetcher.current_follower(key(1)).is_none(), "a response for an old fetch offset should be ignored");
    fetcher.remove(key(2));
    assert!(fetcher.current_follower(key(2)).is_none());
}

#[test]
fn results_of_an_old_leader_epoch_are_ignored() {
    let mut fetcher = fetcher();
    let old_epoch = fetcher.current_follower(key(0)).unwrap().leader_epoch();
    // Simulate a new leader epoch that arrives during a truncation. The truncation's result must be ignored.
    let _ = fetcher.add(key(0), LeaderEpoch(10), &log_with(&[(1, 0)], 10));
    assert_eq!(fetcher.update(key(0), old_epoch, Offset(0), |it| it.truncated(Offset(5), None)), None);
    assert_eq!(fetcher.follower(key(0)).unwrap().fetch_offset(), Offset(10));
    fetcher.remove_in_epoch(key(0), old_epoch);
    assert!(fetcher.follower(key(0)).is_some(), "a removal in an old leader epoch should be ignored");
    fetcher.remove_in_epoch(key(0), LeaderEpoch(10));
    assert!(fetcher.follower(key(0)).is_none());
}

#[test]
fn there_is_no_request_without_a_ready_partition() {
    let mut fetcher = Fetcher::default();
    assert_eq!(fetcher.request(Timestamp(0)), None);
    let mut log = log_with(&[], 10);
    log.high_watermark = 4;
    assert_eq!(fetcher.add(key(0), LeaderEpoch(1), &log), FollowerStep::Truncate(Offset(4)));
    assert_eq!(fetcher.request(Timestamp(0)), None);
}

fn append(fetcher: &mut Fetcher, index: i32, end: i64, high_watermark: i64, now: i64) {
    let appended = |follower: &mut Follower| {
        follower.appended(Offset(end), None);
        follower.note_high_watermark(Offset(high_watermark), Offset(0), Timestamp(now));
    };
    fetcher.update(key(index), LeaderEpoch(9), Offset(0), appended).unwrap();
}

#[test]
fn a_partition_that_has_caught_up_is_not_throttled_while_the_leader_may_wait_for_it() {
    let mut fetcher = fetcher();
    append(&mut fetcher, 0, 12, 12, 100);
    append(&mut fetcher, 0, 13, 20, 200);
    fetcher.delay_throttled(Timestamp(1_100), Timestamp(2_000), 1_000, |it| it == key(0));
    assert_eq!(fetcher.next_ready(), None);
    fetcher.delay_throttled(Timestamp(1_101), Timestamp(2_000), 1_000, |it| it == key(0));
    assert_eq!(fetcher.next_ready(), Some(Timestamp(2_000)));
}

#[test]
fn a_leader_that_withholds_its_high_watermark_lifts_no_throttle() {
    let mut fetcher = fetcher();
    append(&mut fetcher, 0, 11, 99, 100);
    append(&mut fetcher, 0, 11, 0, 200);
    fetcher.delay_throttled(Timestamp(200), Timestamp(900), 1_000, |it| it == key(0));
    assert_eq!(fetcher.next_ready(), Some(Timestamp(900)));
}

#[test]
fn the_follower_of_an_empty_partition_is_not_throttled_when_the_first_records_come() {
    let mut fetcher = fetcher();
    append(&mut fetcher, 0, 0, 0, 100);
    // The high watermark stays at the log start offset, because the leader waits for this follower.
    append(&mut fetcher, 0, 5, 0, 5_000);
    fetcher.delay_throttled(Timestamp(5_000), Timestamp(5_900), 1_000, |it| it == key(0));
    assert_eq!(fetcher.next_ready(), None);
}

#[test]
fn throttled_partitions_are_fetched_after_their_delay() {
    let mut fetcher = fetcher();
    // Partitions 0 and 1 are throttled. Partitions 1 and 2 lag behind the leader. Only partition 1 is both throttled
    // and lagging, so only it should be delayed.
    for (index, end) in [(0, 12), (1, 11), (2, 11)] {
        append(&mut fetcher, index, end, 12, 0);
    }
    fetcher.delay_throttled(Timestamp(0), Timestamp(50), 1_000, |key| key.1.0 < 2);
    assert_eq!(shape(fetcher.request(Timestamp(0))), (77, 1, vec![0, 2], vec![1]));
    fetcher.on_response(session(77)).unwrap();
    assert_eq!(fetcher.next_ready(), Some(Timestamp(50)));
    assert_eq!(shape(fetcher.request(Timestamp(49))), (77, 2, vec![], vec![]));
    fetcher.on_response(session(77)).unwrap();
    // At 50 ms the replication rate is still above the quota, so delay partition 1 again, until 90 ms.
    fetcher.delay_throttled(Timestamp(50), Timestamp(90), 1_000, |key| key.1.0 < 2);
    assert_eq!(shape(fetcher.request(Timestamp(50))), (77, 3, vec![], vec![]));
    fetcher.on_response(session(77)).unwrap();
    assert_eq!(shape(fetcher.request(Timestamp(90))), (77, 4, vec![1], vec![]));
}

#[test]
fn a_log_starts_over_if_its_uncommitted_tail_is_below_the_start_of_the_leader() {
    let respond = |follower: &mut Follower, log: &View, start| {
        follower.on_response(PartitionResponse::Records { log_start: Offset(start) }, log, backoff(0))
    };
    let unproven = View { high_watermark: 9, ..log_with(&[(3, 0)], 10) };
    assert_eq!(respond(&mut follow(&unproven), &unproven, 10), FollowerStep::StartAt(Offset(10)));

    let mut matched = follow(&unproven);
    assert_eq!([9, 10].map(|start| respond(&mut matched, &unproven, start)), [FollowerStep::Append; 2]);
    let committed = View { high_watermark: 10, ..log_with(&[(3, 0)], 10) };
    let from_this_leader = log_with(&[(3, 0), (9, 8)], 10);
    for log in [committed, from_this_leader] {
        assert_eq!(respond(&mut follow(&log), &log, 10), FollowerStep::Append);
    }
}

#[test]
fn a_few_new_partitions_do_not_restart_a_large_session() {
    let (mut fetcher, log) = (Fetcher::default(), log_with(&[(3, 0)], 10));
    let mut is_worth_with = |added: std::ops::Range<i32>| {
        added.for_each(|index| _ = fetcher.add(key(index), LeaderEpoch(9), &log));
        let is_worth = fetcher.is_worth_a_new_session();
        fetcher.request(Timestamp(0)).unwrap();
        fetcher.on_response(session(77)).unwrap();
        is_worth
    };
    let additions = [0..1_000, 1_000..1_001, 1_001..10_000, 10_000..10_300, 10_300..15_000];
    assert_eq!(additions.map(&mut is_worth_with), [true, true, true, false, true]);
    let patience_ms = [Fetcher::default().patience(), fetcher.patience()].map(|time| time.as_millis());
    assert_eq!(patience_ms, [700, 3_700], "a leader of many partitions should get more time to respond");
}

#[test]
fn a_follower_objects_only_to_a_loss_of_committed_records_that_can_be_avoided() {
    let cost = |last_epoch, to, leader_end, committed, kind| {
        let log = View { high_watermark: 8, ..log_with(&[(0, 0), (last_epoch, 5)], 10) };
        let order = Truncation {
            to: Offset(to),
            leader_epoch: LeaderEpoch(9),
            leader_end: Offset(leader_end),
            leader_high_watermark: Offset(committed),
        };
        order.cost(&log, kind)
    };
    let lost = Offset(5)..Offset(8);
    assert_eq!(cost(1, 8, 8, 0, LogKind::Plain), Cost::Nothing);
    assert_eq!(cost(1, 5, 5, 5, LogKind::Plain), Cost::Avoidable(lost.clone()));
    assert_eq!(cost(1, 5, 5, 6, LogKind::Plain), Cost::Unavoidable(lost.clone()));
    assert_eq!(cost(1, 5, 5, 5, LogKind::Compacted), Cost::Avoidable(lost));
    assert_eq!(cost(1, 5, 10, 5, LogKind::Compacted), Cost::Nothing, "compaction has removed the epoch");
    assert_eq!(cost(77, 5, 10, 5, LogKind::Plain), Cost::Nothing, "the epoch is damaged");
    assert_eq!(cost(1, 5, 5, 5, LogKind::Mirrored), Cost::Nothing);
}
