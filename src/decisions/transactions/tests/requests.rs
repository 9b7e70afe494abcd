//! The responses in each transaction state, as Apache Kafka's `TransactionCoordinator` gives them.

use expect_test::expect;
use machine::{EventContext, Machine};
use model::{ErrorCode, Offset, ProducerId, ProducerIdAndEpoch};

use super::kit::*;
use crate::TransactionState::*;
use crate::TransactionVersion::{V0, V2};
use crate::*;

/// Returns a coordinator whose transaction is in `state`, and the producer id and epoch for the next request.
fn in_state(state: TransactionState, version: TransactionVersion) -> (Coordinator, ProducerIdAndEpoch) {
    let mut coordinator = Coordinator::new(Settings { version, ..Settings::default() });
    let first = coordinator.init(None).unwrap();
    if state == Empty {
        return (coordinator, first);
    }
    assert_eq!(coordinator.add(first, 0), ErrorCode::None);
    if state == Ongoing {
        return (coordinator, first);
    }
    let next = coordinator.end(first, matches!(state, PrepareCommit | CompleteCommit), version).unwrap();
    if !state.is_prepared() {
        coordinator.write_markers();
    }
    assert_eq!(coordinator.state(), state);
    (coordinator, next)
}

/// Returns a table of the responses to EndTxn in each state. Each request is sent with the current producer epoch plus
/// one of `deltas`.
fn end_txn(version: TransactionVersion, deltas: &[i16]) -> String {
    let mut table = String::new();
    for state in [Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort] {
        for (commit, delta) in [false, true].into_iter().flat_map(|commit| deltas.iter().map(move |it| (commit, *it))) {
            let (mut coordinator, current) = in_state(state, version);
            let sent = producer(current.id.0, current.epoch.0 + delta);
            let result = match coordinator.end(sent, commit, version) {
                Ok(next) => format!("epoch {:+}, {}", next.epoch.0 - current.epoch.0, coordinator.state().name()),
                Err(error) => error.name().to_owned(),
            };
            let end = if commit { "commit" } else { "abort" };
            table += &format!("{:14} {end:6} {delta:+}: {result}\n", state.name());
        }
    }
    table
}

#[test]
fn end_txn_is_idempotent_under_transaction_version_2() {
    expect![[r#"
        Empty          abort  -1: PRODUCER_FENCED
        Empty          abort  +0: epoch +1, PrepareAbort
        Empty          commit -1: PRODUCER_FENCED
        Empty          commit +0: INVALID_TXN_STATE
        Ongoing        abort  -1: PRODUCER_FENCED
        Ongoing        abort  +0: epoch +1, PrepareAbort
        Ongoing        commit -1: PRODUCER_FENCED
        Ongoing        commit +0: epoch +1, PrepareCommit
        PrepareCommit  abort  -1: CONCURRENT_TRANSACTIONS
        PrepareCommit  abort  +0: CONCURRENT_TRANSACTIONS
        PrepareCommit  commit -1: CONCURRENT_TRANSACTIONS
        PrepareCommit  commit +0: CONCURRENT_TRANSACTIONS
        PrepareAbort   abort  -1: CONCURRENT_TRANSACTIONS
        PrepareAbort   abort  +0: CONCURRENT_TRANSACTIONS
        PrepareAbort   commit -1: CONCURRENT_TRANSACTIONS
        PrepareAbort   commit +0: CONCURRENT_TRANSACTIONS
        CompleteCommit abort  -1: INVALID_TXN_STATE
        CompleteCommit abort  +0: epoch +1, PrepareAbort
        CompleteCommit commit -1: epoch +0, CompleteCommit
        CompleteCommit commit +0: INVALID_TXN_STATE
        CompleteAbort  abort  -1: epoch +0, CompleteAbort
        CompleteAbort  abort  +0: epoch +1, PrepareAbort
        CompleteAbort  commit -1: PRODUCER_FENCED
        CompleteAbort  commit +0: INVALID_TXN_STATE
    "#]]
    .assert_eq(&end_txn(V2, &[-1, 0]));
}

#[test]
fn end_txn_does_not_bump_the_epoch_if_the_transaction_version_is_below_2() {
    expect![[r#"
        Empty          abort  +0: INVALID_TXN_STATE
        Empty          commit +0: INVALID_TXN_STATE
        Ongoing        abort  +0: epoch +0, PrepareAbort
        Ongoing        commit +0: epoch +0, PrepareCommit
        PrepareCommit  abort  +0: CONCURRENT_TRANSACTIONS
        PrepareCommit  commit +0: CONCURRENT_TRANSACTIONS
        PrepareAbort   abort  +0: CONCURRENT_TRANSACTIONS
        PrepareAbort   commit +0: CONCURRENT_TRANSACTIONS
        CompleteCommit abort  +0: INVALID_TXN_STATE
        CompleteCommit commit +0: epoch +0, CompleteCommit
        CompleteAbort  abort  +0: epoch +0, CompleteAbort
        CompleteAbort  commit +0: INVALID_TXN_STATE
    "#]]
    .assert_eq(&end_txn(V0, &[0]));
}

#[test]
fn a_new_producer_fences_the_old_one_and_aborts_its_transaction() {
    let (mut coordinator, old) = in_state(Ongoing, V2);
    assert_eq!(coordinator.init(None), Err(ErrorCode::ConcurrentTransactions));
    assert_eq!(coordinator.add(old, 1), ErrorCode::ConcurrentTransactions);
    assert_eq!(coordinator.end(old, true, V2), Err(ErrorCode::ConcurrentTransactions));
    assert_eq!(coordinator.init(None), Err(ErrorCode::ConcurrentTransactions));
    assert!(!coordinator.markers[0].commit);
    coordinator.write_markers();
    let new = coordinator.init(None).unwrap();
    assert_eq!(new, producer(old.id.0, old.epoch.0 + 2));
    assert_eq!(coordinator.add(old, 1), ErrorCode::ProducerFenced);
    assert_eq!(coordinator.end(old, true, V2), Err(ErrorCode::ProducerFenced));
    assert_eq!(coordinator.init(Some(old)), Err(ErrorCode::ProducerFenced));
}

#[test]
fn a_retried_init_returns_the_same_epoch() {
    let (mut coordinator, first) = in_state(Empty, V2);
    let second = coordinator.init(Some(first)).unwrap();
    assert_eq!(second, producer(first.id.0, first.epoch.0 + 1));
    assert_eq!(coordinator.init(Some(first)), Ok(second));
    let third = coordinator.init(Some(second)).unwrap();
    assert_eq!(coordinator.init(Some(first)), Err(ErrorCode::ProducerFenced));
    assert_eq!(coordinator.init(None).unwrap().epoch.0, third.epoch.0 + 1);
    assert_eq!(coordinator.init(Some(second)), Err(ErrorCode::ProducerFenced), "the old producer should be fenced");
}

#[test]
fn a_transaction_that_takes_too_long_is_aborted() {
    let (mut coordinator, producer) = in_state(Ongoing, V2);
    coordinator.pass(9_999);
    assert_eq!(coordinator.state(), Ongoing);
    coordinator.pass(1);
    assert_eq!(coordinator.state(), PrepareAbort);
    coordinator.write_markers();
    assert_eq!(coordinator.state(), CompleteAbort);
    assert_eq!(coordinator.add(producer, 0), ErrorCode::ProducerFenced);
    assert_eq!(coordinator.end(producer, true, V2), Err(ErrorCode::ProducerFenced));
}

#[test]
fn a_timeout_in_the_last_epoch_only_fences_the_producer() {
    let (mut coordinator, mut last) = in_state(Empty, V2);
    while !last.is_exhausted() {
        last = coordinator.init(Some(last)).unwrap();
    }
    assert_eq!(coordinator.add(last, 0), ErrorCode::None);
    coordinator.pass(10_000);
    coordinator.write_markers();
    assert_ne!(coordinator.shard.latest().get(ID).unwrap().producer.id, last.id);
    assert_eq!(coordinator.add(last, 1), ErrorCode::ProducerFenced);
    for version in [V0, V2] {
        assert_eq!(coordinator.end(last, true, version), Err(ErrorCode::ProducerFenced));
    }
}

#[test]
fn a_refusal_of_what_a_successor_may_have_granted_waits_for_a_commit() {
    for (state, sent, partition, waits) in [
        (Ongoing, producer(100, 0), 0, false),
        (Ongoing, producer(100, 0), 1, true),
        (Empty, producer(100, 0), 0, true),
        (Empty, producer(100, 1), 0, true),
        (Empty, producer(7, 0), 0, true),
        (CompleteCommit, producer(100, 0), 0, false),
    ] {
        let (Coordinator { mut shard, now, .. }, _) = in_state(state, V2);
        let request = crate::VerifyPartitions(partitions(sent, partition)).into();
        let effects = shard.on_event(now, Event::Request { to: Token(0), request }).effects;
        assert_eq!(effects.is_empty(), waits, "{state:?}, {sent:?}, partition {partition}");
    }
    let Coordinator { mut shard, now, .. } = Coordinator::new(Settings::default());
    let request = crate::AddPartitions(partitions(producer(7, 0), 0)).into();
    assert!(shard.on_event(now, Event::Request { to: Token(0), request }).effects.is_empty(), "an unknown id");
}

#[test]
fn failed_marker_writes_are_retried_until_every_partition_has_its_marker() {
    let (mut coordinator, producer) = in_state(Ongoing, V2);
    coordinator.add(producer, 1);
    coordinator.end(producer, true, V2).unwrap();
    let first = coordinator.markers.remove(0);
    assert_eq!(first.partitions.len(), 2);
    let results = first.partitions.iter().cloned().zip([ErrorCode::None, ErrorCode::NotLeaderOrFollower]).collect();
    let written = MarkerResults { id: first.id, producer: first.producer, results };
    coordinator.event(Event::MarkersWritten(written.clone()));
    coordinator.pass(100);
    let second = coordinator.markers[0].clone();
    assert_eq!(second.partitions, [model::TopicPartition::new("t", 1)].into());
    coordinator.write_markers();
    assert_eq!(coordinator.state(), CompleteCommit);
    coordinator.event(Event::MarkersWritten(written));
    assert_eq!(coordinator.state(), CompleteCommit, "a late result should change nothing");
}

#[test]
fn markers_are_not_written_again_while_an_attempt_is_pending() {
    for state in [PrepareCommit, PrepareAbort] {
        let (mut coordinator, _) = in_state(state, V0);
        coordinator.pass(600_000);
        assert_eq!(coordinator.markers.len(), 1, "a second marker could end the producer's next transaction");
        coordinator.write_markers();
        assert!(!coordinator.state().is_open());
    }
}

#[test]
fn a_new_coordinator_continues_where_the_old_one_left_off() {
    for state in [Ongoing, PrepareCommit, PrepareAbort] {
        let (old, _) = in_state(state, V2);
        let mut new = Coordinator::new(Settings::default());
        new.now = old.now;
        new.shard =
            machine::Shard::resume(Transactions::new(Settings::default()), old.shard.latest().clone(), 9.into());
        new.event(Event::Loaded);
        assert_eq!(new.markers.len(), usize::from(state.is_prepared()));
        new.pass(10_000);
        new.write_markers();
        assert_eq!(new.state(), if state == PrepareCommit { CompleteCommit } else { CompleteAbort });
    }
}

#[test]
fn epoch_exhaustion_leads_to_a_new_producer_id() {
    let (mut coordinator, first) = in_state(Empty, V2);
    let mut current = first;
    while current.id == first.id {
        assert_eq!(coordinator.add(current, 0), ErrorCode::None);
        let next = coordinator.end(current, true, V2).unwrap();
        assert_eq!(coordinator.add(next, 0), ErrorCode::ConcurrentTransactions);
        assert_eq!(coordinator.end(next, false, V2), Err(ErrorCode::ConcurrentTransactions));
        coordinator.write_markers();
        assert_eq!(coordinator.end(current, true, V2), Ok(next), "a retry should get the same response");
        assert_eq!(coordinator.init(Some(next)).map(|it| it.id), Ok(next.id));
        current = coordinator.init(None).unwrap();
    }
    assert_ne!(current.id, ProducerId::NONE);
}

#[test]
fn a_waiting_end_txn_gets_coordinator_not_available_when_an_append_is_rejected() {
    let (coordinator, producer) = in_state(Ongoing, V2);
    let mut machine = Transactions::new(Settings::default());
    let end = EndTxn { id: ID.into(), producer, commit: true, version: V2 };
    machine.waiting.push(crate::Waiting::End(crate::ReplyTo::new(Token(0)), end));
    let context = EventContext { now: coordinator.now, wall: coordinator.now, next: Offset(0) };
    let effects = machine.on_append_rejected(coordinator.shard.latest(), context, &[]);
    let [Effect::Response { body: Response::EndTxn(result), .. }] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(*result, Err(ErrorCode::CoordinatorNotAvailable));
}

#[test]
fn markers_are_not_written_again_when_the_completion_is_rejected() {
    let (mut coordinator, _) = in_state(PrepareCommit, V2);
    let MarkerRequest { id, producer, partitions, .. } = coordinator.markers.remove(0);
    let results = partitions.into_iter().map(|partition| (partition, ErrorCode::None)).collect();
    let written = Event::MarkersWritten(MarkerResults { id, producer, results });
    let completion = coordinator.shard.on_event(coordinator.now, written).append.unwrap();
    coordinator.shard.on_append_rejected(coordinator.now, &completion);
    assert_eq!(coordinator.state(), PrepareCommit);
    coordinator.pass(1000);
    assert!(coordinator.markers.iter().all(|markers| markers.partitions.is_empty()), "{:?}", coordinator.markers);
    coordinator.write_markers();
    assert_eq!(coordinator.state(), CompleteCommit);
}

#[test]
fn inactive_transactional_ids_expire() {
    for (state, expires) in [(Empty, true), (Ongoing, false), (PrepareCommit, false), (CompleteAbort, true)] {
        let (mut coordinator, _) = in_state(state, V2);
        coordinator.now = coordinator.now.plus_ms(604_799_999);
        coordinator.event(Event::Expire);
        assert!(coordinator.shard.latest().get(ID).is_some());
        coordinator.now = coordinator.now.plus_ms(1);
        coordinator.event(Event::Expire);
        assert_eq!(coordinator.shard.latest().get(ID).is_none(), expires);
    }
}

#[test]
fn invalid_requests_are_rejected() {
    let (mut coordinator, current) = in_state(Ongoing, V2);
    let mut init = |id: &str, timeout_ms| {
        let request = InitProducerId { id: id.into(), timeout_ms, expected: None };
        match coordinator.send(Request::InitProducerId(request)) {
            Response::InitProducerId(result) => result.unwrap_err(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(init("", 1), ErrorCode::InvalidRequest);
    assert_eq!(init(ID, 0), ErrorCode::InvalidTransactionTimeout);
    assert_eq!(init(ID, 900_001), ErrorCode::InvalidTransactionTimeout);
    assert_eq!(coordinator.add(producer(7, 0), 0), ErrorCode::InvalidProducerIdMapping);
    assert_eq!(coordinator.end(producer(7, 0), true, V2), Err(ErrorCode::InvalidProducerIdMapping));
    let Response::VerifyPartitions(results) = coordinator.send(crate::VerifyPartitions(partitions(current, 0)).into())
    else {
        panic!("the response is not VerifyPartitions")
    };
    assert_eq!(results.into_values().collect::<Vec<_>>(), [ErrorCode::None]);
    let Response::VerifyPartitions(results) = coordinator.send(crate::VerifyPartitions(partitions(current, 1)).into())
    else {
        panic!("the response is not VerifyPartitions")
    };
    assert_eq!(results.into_values().collect::<Vec<_>>(), [ErrorCode::TransactionAbortable]);
}

#[test]
fn an_id_expires_an_hour_after_its_machine_has_slept_for_weeks() {
    let (mut coordinator, _) = in_state(Empty, V2);
    for (minutes, exists) in [(0, true), (60, true), (70, false)] {
        let steady = coordinator.now.plus_ms(minutes * 60_000);
        let clocks = machine::Clocks { steady, wall: steady.plus_ms(30 * 86_400_000) };
        drop(coordinator.shard.on_event(clocks, Event::Expire));
        assert_eq!(coordinator.shard.latest().get(ID).is_some(), exists, "after {minutes} minutes");
    }
}

#[test]
fn the_requests_that_wait_for_producer_ids_get_them_together() {
    let Coordinator { mut shard, now, .. } = Coordinator::new(Settings::default());
    for number in 0..5 {
        let init = InitProducerId { id: number.to_string().as_str().into(), timeout_ms: 60_000, expected: None };
        let _ = shard.on_event(now, Event::Request { to: Token(number), request: Request::InitProducerId(init) });
    }
    let mut effects = shard.on_event(now, Event::ProducerIds(7..8)).effects;
    effects.extend(shard.on_committed(shard.next_offset()));
    assert!(matches!(effects[..], [Effect::Response { .. }, Effect::AllocateProducerIds { count: 4 }]), "{effects:?}");
}
