//! Fetch sessions (KIP-227), modelled on Kafka's `FetchSessionTest`.

use super::*;

fn key(topic: &str, partition: i32) -> PartitionKey {
    PartitionKey { topic: TopicKey::Name(topic.into()), partition: PartitionIndex(partition) }
}

fn fetch_from(offset: i64) -> SessionPartition {
    SessionPartition {
        fetch_offset: Offset(offset),
        max_bytes: 100,
        leader_epoch: None,
        last_fetched_epoch: None,
        log_start_offset: Offset::NONE,
    }
}

fn request(session_id: i32, epoch: i32, partitions: &[(i32, i64)], forgotten: &[i32]) -> SessionRequest {
    SessionRequest {
        session_id,
        epoch,
        uses_topic_ids: false,
        from_follower: false,
        partitions: partitions.iter().map(|(p, offset)| (key("t", *p), fetch_from(*offset))).collect(),
        forgotten: forgotten.iter().map(|p| key("t", *p)).collect(),
    }
}

const UNCHANGED: PartitionStatus = PartitionStatus {
    has_records: false,
    high_watermark: Offset(10),
    log_start_offset: Offset(0),
    error: ErrorCode::None,
    preferred_replica: false,
    diverging: false,
};

fn to_read(context: &FetchContext) -> Vec<(i32, i64)> {
    context.partitions().iter().map(|(key, fetch)| (key.partition.0, fetch.fetch_offset.0)).collect()
}

fn statuses(context: &FetchContext, status: impl Fn(i32) -> PartitionStatus) -> Vec<(PartitionKey, PartitionStatus)> {
    context.partitions().iter().map(|(key, _)| (key.clone(), status(key.partition.0))).collect()
}

const NOW: Timestamp = Timestamp(1_000_000);

/// Returns a cache that contains session 7, with three partitions.
fn with_session() -> FetchSessions {
    let sessions = FetchSessions::new(2);
    let context = sessions.begin(request(0, INITIAL_EPOCH, &[(0, 0), (1, 5), (2, 9)], &[]), NOW).unwrap();
    let response = sessions.finish(&context, &statuses(&context, |_| UNCHANGED), NOW, || 7);
    assert_eq!((response.session_id, response.include), (7, vec![true; 3]));
    sessions
}

#[test]
fn a_fetch_in_a_session_does_not_need_the_lock_of_the_cache() {
    let sessions = with_session();
    let _locked = sessions.cache.lock();
    assert_eq!(sessions.partitions(), 3);
    let mut context = sessions.begin(request(7, 1, &[(1, 6)], &[]), NOW.plus_ms(TOUCH_MS - 1)).unwrap();
    sessions.rest(&mut context, &[], NOW, |_| None);
    sessions.resolve_names(7, |_| None);
    assert_eq!(sessions.finish(&context, &statuses(&context, |_| UNCHANGED), NOW, || 0).session_id, 7);
}

/// Returns true if the next response would contain partition 1, given that partition's status.
fn is_sent(status_of_1: PartitionStatus) -> bool {
    let sessions = with_session();
    let context = sessions.begin(request(7, 1, &[], &[]), NOW).unwrap();
    let all = statuses(&context, |partition| if partition == 1 { status_of_1 } else { UNCHANGED });
    let response = sessions.finish(&context, &all, NOW, || 0);
    assert!(!response.include[0] && !response.include[2], "unchanged partitions should be omitted");
    response.include[1]
}

#[test]
fn responses_contain_changed_partitions_only() {
    assert!(!is_sent(UNCHANGED));
    assert!(is_sent(PartitionStatus { has_records: true, ..UNCHANGED }));
    assert!(is_sent(PartitionStatus { high_watermark: Offset(11), ..UNCHANGED }));
    assert!(is_sent(PartitionStatus { log_start_offset: Offset(1), ..UNCHANGED }));
    assert!(is_sent(PartitionStatus { error: ErrorCode::NotLeaderOrFollower, ..UNCHANGED }));
    assert!(is_sent(PartitionStatus { preferred_replica: true, ..UNCHANGED }));
    assert!(is_sent(PartitionStatus { diverging: true, ..UNCHANGED }));
}

#[test]
fn the_response_after_an_error_or_a_divergence_always_contains_the_partition() {
    let sessions = with_session();
    let send = |epoch, status_of_1| {
        let context = sessions.begin(request(7, epoch, &[], &[]), NOW).unwrap();
        let all = statuses(&context, |partition| if partition == 1 { status_of_1 } else { UNCHANGED });
        sessions.finish(&context, &all, NOW, || 0).include[1]
    };
    assert!(send(1, PartitionStatus { error: ErrorCode::KafkaStorageError, ..UNCHANGED }));
    assert!(send(2, UNCHANGED));
    assert!(!send(3, UNCHANGED));
    assert!(send(4, PartitionStatus { diverging: true, ..UNCHANGED }));
    assert!(send(5, UNCHANGED));
    assert!(!send(6, UNCHANGED));
}

#[test]
fn a_divergence_in_the_first_response_of_a_session_is_followed_by_the_offsets() {
    let sessions = FetchSessions::new(2);
    let context = sessions.begin(request(0, INITIAL_EPOCH, &[(0, 0), (1, 5)], &[]), NOW).unwrap();
    let first = statuses(&context, |partition| PartitionStatus { diverging: partition == 1, ..UNCHANGED });
    assert_eq!(sessions.finish(&context, &first, NOW, || 7).session_id, 7);
    let context = sessions.begin(request(7, 1, &[], &[]), NOW).unwrap();
    assert_eq!(sessions.finish(&context, &statuses(&context, |_| UNCHANGED), NOW, || 0).include, [false, true]);
}

#[test]
fn a_partition_that_returned_records_is_read_last_in_the_next_fetch() {
    let sessions = with_session();
    let context = sessions.begin(request(7, 1, &[(1, 6), (4, 0)], &[2]), NOW).unwrap();
    assert_eq!(to_read(&context), [(0, 0), (1, 6), (4, 0)], "should update t-1 in place, add t-4 and remove t-2");
    let all = statuses(&context, |partition| PartitionStatus { has_records: partition == 0, ..UNCHANGED });
    assert_eq!(sessions.finish(&context, &all, NOW, || 0).include, [true, false, true], "t-0 and t-4 should be sent");
    let context = sessions.begin(request(7, 2, &[], &[]), NOW).unwrap();
    assert_eq!(to_read(&context), [(1, 6), (4, 0), (0, 0)]);
}

#[test]
fn invalid_session_ids_and_epochs_are_rejected() {
    let sessions = with_session();
    let error = |request| sessions.begin(request, NOW).unwrap_err();
    assert_eq!(error(request(8, 1, &[], &[])), ErrorCode::FetchSessionIdNotFound);
    assert_eq!(error(request(7, 2, &[], &[])), ErrorCode::InvalidFetchSessionEpoch);
    let by_id = SessionRequest { uses_topic_ids: true, ..request(7, 1, &[], &[]) };
    assert_eq!(error(by_id), ErrorCode::FetchSessionTopicIdError);
}

#[test]
fn an_outdated_request_gets_invalid_fetch_session_epoch() {
    let sessions = with_session();
    let first = sessions.begin(request(7, 1, &[], &[]), NOW).unwrap();
    let second = sessions.begin(request(7, 2, &[], &[]), NOW).unwrap();
    let all = statuses(&first, |_| UNCHANGED);
    assert_eq!(sessions.finish(&first, &all, NOW, || 0).error, ErrorCode::InvalidFetchSessionEpoch);
    assert_eq!(sessions.finish_throttled(&first).error, ErrorCode::InvalidFetchSessionEpoch);
    assert_eq!(sessions.finish(&second, &all, NOW, || 0).error, ErrorCode::None);
}

#[test]
fn sessions_close_when_they_are_empty_or_at_the_final_epoch() {
    let sessions = with_session();
    let context = sessions.begin(request(7, 1, &[], &[0, 1, 2]), NOW).unwrap();
    assert!(!context.is_incremental() && sessions.is_empty(), "an empty session should be closed");
    let sessions = with_session();
    let context = sessions.begin(request(7, FINAL_EPOCH, &[(3, 1)], &[]), NOW).unwrap();
    assert_eq!((to_read(&context), sessions.len()), (vec![(3, 1)], 0));
    assert_eq!(sessions.finish(&context, &statuses(&context, |_| UNCHANGED), NOW, || 9).session_id, INVALID_SESSION_ID);
}

#[test]
fn session_epochs_wrap_to_1() {
    assert_eq!([next_epoch(0), next_epoch(i32::MAX), next_epoch(FINAL_EPOCH)], [1, 1, FINAL_EPOCH]);
}

/// Opens a session with `size` partitions. Returns its id, or 0 if the cache has no room for it.
fn open(sessions: &FetchSessions, from_follower: bool, size: i32, now: i64, id: i32) -> i32 {
    let partitions: Vec<_> = (0..size).map(|partition| (partition, 0)).collect();
    let request = SessionRequest { from_follower, ..request(0, INITIAL_EPOCH, &partitions, &[]) };
    let context = sessions.begin(request, Timestamp(now)).unwrap();
    sessions.finish(&context, &statuses(&context, |_| UNCHANGED), Timestamp(now), || id).session_id
}

#[test]
fn a_full_cache_evicts_stale_sessions_first_then_the_smallest_consumer_session() {
    let later = cache::EVICTION_MS + 1;
    let sessions = FetchSessions::new(2);
    assert_eq!([open(&sessions, false, 3, 0, 1), open(&sessions, false, 2, 0, 2)], [1, 2]);
    assert_eq!(open(&sessions, false, 9, 10, 3), 0, "a consumer should not evict a recent session");
    assert_eq!(open(&sessions, true, 1, 10, 4), 4, "a follower should evict the smallest consumer session");
    assert_eq!(sessions.begin(request(2, 1, &[], &[]), Timestamp(10)), Err(ErrorCode::FetchSessionIdNotFound));
    assert_eq!(open(&sessions, false, 1, later, 5), 5, "the stale session 1 should be evicted");
    assert_eq!(sessions.begin(request(1, 1, &[], &[]), Timestamp(later)), Err(ErrorCode::FetchSessionIdNotFound));
    assert_eq!((sessions.len(), sessions.partitions(), sessions.evictions()), (2, 2, 2));
    assert_eq!(open(&FetchSessions::new(0), true, 1, 0, 1), INVALID_SESSION_ID, "a cache of size 0 should stay empty");
}

#[test]
fn a_new_session_never_gets_id_0_or_an_id_that_is_in_use() {
    let sessions = with_session();
    let mut ids = [7, 0, 12].into_iter();
    let context = sessions.begin(request(0, INITIAL_EPOCH, &[(0, 0)], &[]), NOW).unwrap();
    let response = sessions.finish(&context, &statuses(&context, |_| UNCHANGED), NOW, || ids.next().unwrap());
    assert_eq!(response.session_id, 12);
}

#[test]
fn the_total_number_of_partitions_is_limited() {
    let limit = 5;
    let sessions = FetchSessions::with_room(9, 5);
    assert_eq!([open(&sessions, false, limit - 1, 0, 1), open(&sessions, false, 2, 0, 2)], [1, 0]);
    let more = request(1, 1, &[(limit, 0), (limit + 1, 0)], &[]);
    assert_eq!(sessions.begin(more, NOW), Err(ErrorCode::FetchSessionIdNotFound));
    assert_eq!((sessions.len(), sessions.partitions()), (0, 0));
}

#[test]
fn sessions_are_evicted_to_make_room_for_partitions() {
    let later = cache::EVICTION_MS + 1;
    let sessions = FetchSessions::with_room(9, 6);
    assert_eq!([1, 2, 3].map(|id| open(&sessions, false, 2, 0, id)), [1, 2, 3]);
    assert_eq!((open(&sessions, true, 7, later, 4), sessions.len()), (0, 3), "too large: nothing should be evicted");
    assert_eq!((open(&sessions, false, 4, later, 5), sessions.len()), (5, 2), "two sessions should be evicted");
    assert_eq!(open(&sessions, true, 6, later, 6), 6, "a follower should also evict active consumer sessions");
    assert_eq!((sessions.len(), sessions.partitions(), sessions.evictions()), (1, 6, 4));
}

#[test]
fn cached_partitions_can_be_updated_while_the_cache_is_full() {
    let sessions = FetchSessions::with_room(9, 2);
    assert_eq!(open(&sessions, false, 2, 0, 1), 1);
    let context = sessions.begin(request(1, 1, &[(0, 5), (1, 6)], &[]), NOW).unwrap();
    assert_eq!(to_read(&context), [(0, 5), (1, 6)]);
}

mod properties {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(seed::cases(256))]

        #[test]
        fn the_cache_stays_within_its_limits_under_random_requests(
            steps in vec((0i32..6, -1i32..4, vec(0i32..6, 0..4), vec(0i32..6, 0..4), any::<bool>(), 0i64..200_000), 0..60),
        ) {
            let sessions = FetchSessions::with_room(3, 12);
            let (mut now, mut id) = (0, 0);
            for (session_id, epoch, partitions, forgotten, from_follower, elapsed_ms) in steps {
                now += elapsed_ms;
                let partitions: Vec<_> = partitions.into_iter().map(|partition| (partition, now)).collect();
                let request = SessionRequest { from_follower, ..request(session_id, epoch, &partitions, &forgotten) };
                let Ok(context) = sessions.begin(request, Timestamp(now)) else { continue };
                let all =
                    statuses(&context, |partition| PartitionStatus { has_records: partition % 2 == 0, ..UNCHANGED });
                let next_id = || {
                    id = id % 5 + 1;
                    id
                };
                let response = sessions.finish(&context, &all, Timestamp(now), next_id);
                prop_assert_eq!(response.include.len(), all.len());
                prop_assert!(sessions.len() <= 3 && sessions.partitions() <= 12 + 4);
            }
        }
    }
}

#[test]
fn a_session_keeps_the_names_of_deleted_topics() {
    let sessions = FetchSessions::new(2);
    let id = TopicId::METADATA_TOPIC;
    let original = PartitionKey { topic: TopicKey::Id(id), partition: PartitionIndex(0) };
    let added = PartitionKey { partition: PartitionIndex(1), ..original.clone() };
    let fetch = |session_id, epoch, key: &PartitionKey| SessionRequest {
        uses_topic_ids: true,
        partitions: vec![(key.clone(), fetch_from(0))],
        ..request(session_id, epoch, &[], &[])
    };
    let context = sessions.begin(fetch(0, INITIAL_EPOCH, &original), NOW).unwrap();
    sessions.finish(&context, &statuses(&context, |_| UNCHANGED), NOW, || 7);
    sessions.resolve_names(7, |_| Some("t".into()));
    sessions.begin(fetch(7, 1, &added), NOW).unwrap();
    sessions.resolve_names(7, |_| None);
    assert_eq!(sessions.name_of(7, &original), Some("t".into()));
    assert_eq!(sessions.name_of(7, &added), None, "a partition added after the deletion should have no topic name");
}

#[test]
fn a_follower_gets_the_offsets_again_in_a_new_leader_epoch() {
    let sessions = with_session();
    let fetch = SessionPartition { leader_epoch: Some(LeaderEpoch(4)), log_start_offset: Offset(0), ..fetch_from(5) };
    let included = [1, 2].map(|epoch| {
        let request = SessionRequest { partitions: vec![(key("t", 1), fetch)], ..request(7, epoch, &[], &[]) };
        let context = sessions.begin(request, NOW).unwrap();
        sessions.finish(&context, &statuses(&context, |_| UNCHANGED), NOW, || 0).include
    });
    assert_eq!(included, [[false, true, false], [false; 3]]);
}

/// Plays one fetch of session 7 at the time `now`, in which quiet partitions rest for 100 ms. Returns what it has read.
fn fetch_with_rests(sessions: &FetchSessions, request: SessionRequest, changed: &[i32], now: i64) -> Vec<i32> {
    let mut context = sessions.begin(request, NOW).unwrap();
    let changed: Vec<_> = changed.iter().map(|index| key("t", *index)).collect();
    sessions.rest(&mut context, &changed, Timestamp(now), |_| (now < 100).then_some(Timestamp(now + 100)));
    sessions.finish(&context, &statuses(&context, |_| UNCHANGED), NOW, || 7);
    to_read(&context).into_iter().map(|(index, _)| index).collect()
}

fn with_resting_partitions() -> FetchSessions {
    let sessions = with_session();
    assert_eq!(fetch_with_rests(&sessions, request(7, 1, &[], &[]), &[], 0), [0, 1, 2]);
    assert_eq!(sessions.expected_reads(7), 3);
    for epoch in 2..=4 {
        assert_eq!(fetch_with_rests(&sessions, request(7, epoch, &[], &[]), &[], 0), [0]);
    }
    assert_eq!((sessions.partitions(), sessions.expected_reads(7)), (3, 1));
    sessions
}

#[test]
fn a_rest_ends_with_a_change_a_request_or_its_time() {
    let next = |partitions, changed, now| {
        fetch_with_rests(&with_resting_partitions(), request(7, 5, partitions, &[]), changed, now)
    };
    assert_eq!(next(&[], &[], 99), [0]);
    assert_eq!(next(&[], &[2], 0), [0, 2]);
    assert_eq!(next(&[(1, 6)], &[], 0), [0, 1]);
    assert_eq!(next(&[], &[], 100), [0, 1, 2]);
}

#[test]
fn rests_count_as_over_from_their_end_on() {
    let sessions = with_resting_partitions();
    let context = sessions.begin(request(7, 5, &[], &[]), NOW).unwrap();
    assert_eq!(sessions.rests_over(&context, Timestamp(99)), 0);
    assert_eq!(sessions.rests_over(&context, Timestamp(100)), 2);
}

#[test]
fn a_fetch_keeps_one_partition_and_no_forgotten_one() {
    let sessions = with_resting_partitions();
    assert_eq!(fetch_with_rests(&sessions, request(7, 5, &[], &[0, 1]), &[1], 0), [2]);
    assert_eq!(fetch_with_rests(&sessions, request(7, 6, &[], &[]), &[], 100), [2]);
    assert_eq!(sessions.partitions(), 1);
}

#[test]
fn only_a_consumer_reads_a_partition_between_two_rests() {
    for (from_follower, expected) in [(false, &[0, 1, 2][..]), (true, &[0])] {
        let sessions = with_resting_partitions();
        let mut context = sessions.begin(SessionRequest { from_follower, ..request(7, 5, &[], &[]) }, NOW).unwrap();
        sessions.rest(&mut context, &[], Timestamp(100), |_| Some(Timestamp(200)));
        assert_eq!(Vec::from_iter(to_read(&context).into_iter().map(|(index, _)| index)), expected);
    }
}
