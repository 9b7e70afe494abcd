//! Tests of share sessions.

use model::{ErrorCode, PartitionIndex, TopicId};

use crate::{FINAL_EPOCH, SessionKey, SessionPartition, ShareSessions};

fn key(group: &str, member: &str) -> SessionKey {
    SessionKey { group: group.into(), member: member.into() }
}

fn partitions(indexes: impl IntoIterator<Item = i32>) -> Vec<SessionPartition> {
    indexes.into_iter().map(|index| (TopicId::ZERO, PartitionIndex(index))).collect()
}

#[test]
fn each_request_has_the_next_epoch() {
    let (mut sessions, a) = (ShareSessions::new(2), key("g", "a"));
    assert_eq!(sessions.update(&a, 1, &[], &[]), Err(ErrorCode::ShareSessionNotFound));
    assert_eq!(sessions.open(&a, 1, &partitions([0, 1]), "first"), Ok(None));
    assert_eq!(sessions.update(&a, 1, &partitions([1, 2]), &partitions([0])), Ok(&"first"));
    for wrong in [0, 1, 3, -2] {
        assert_eq!(sessions.update(&a, wrong, &[], &[]), Err(ErrorCode::InvalidShareSessionEpoch));
    }
    assert_eq!(sessions.update(&a, FINAL_EPOCH, &partitions([7]), &[]), Ok(&"first"));
    assert_eq!((sessions.partitions(&a), sessions.size()), (partitions([1, 2]), (1, 2)));
    assert_eq!((sessions.close(&a), sessions.size()), (Some("first"), (0, 0)));
}

#[test]
fn a_session_ends_only_with_the_connection_that_opened_it() {
    let (mut sessions, a, b) = (ShareSessions::new(3), key("g", "a"), key("h", "b"));
    sessions.open(&a, 1, &partitions([0]), "first").unwrap();
    sessions.open(&b, 1, &partitions([0]), "other").unwrap();
    assert_eq!(sessions.open(&a, 2, &partitions([0]), "second"), Ok(Some("first")));
    assert_eq!(sessions.disconnect(1), [(b.clone(), "other")]);
    assert_eq!((sessions.has_group(&a.group), sessions.has_group(&b.group)), (true, false));
    assert_eq!((sessions.disconnect(2), sessions.size()), (vec![(a, "second")], (0, 0)));
}

#[test]
fn sessions_and_their_partitions_are_limited() {
    let (mut sessions, a, full) = (ShareSessions::new(1), key("g", "a"), ErrorCode::ShareSessionLimitReached);
    assert_eq!(sessions.open(&a, 1, &partitions(0..50_001), ()), Err(full));
    sessions.open(&a, 1, &partitions(0..50_000), ()).unwrap();
    assert_eq!(sessions.update(&a, 1, &partitions([-1]), &[]), Err(full));
    assert_eq!(sessions.open(&key("g", "b"), 1, &[], ()), Err(full));
    assert_eq!(sessions.open(&a, 1, &[], ()), Ok(Some(())));
}

#[test]
fn a_response_names_what_is_new_and_the_next_fetch_starts_elsewhere() {
    let (mut sessions, a) = (ShareSessions::new(1), key("g", "a"));
    sessions.open(&a, 1, &partitions(0..3), ()).unwrap();
    let mut select = |with_records: i32, failed: i32| {
        let mut results = partitions(0..3);
        sessions.select(&a, &mut results, |it| (*it, it.1.0 == with_records, it.1.0 == failed));
        results
    };
    assert_eq!(select(-1, -1), partitions(0..3));
    assert_eq!(select(1, 2), partitions([1, 2]));
    assert_eq!(select(-1, -1), partitions([2]));
    assert_eq!(select(-1, -1), []);
    assert_eq!(sessions.partitions(&a), partitions([2, 0, 1]));
}
