//! Offsets in transactions (KIP-98, KIP-447).

use expect_test::expect;
use model::{Offset, PartitionIndex, ProducerEpoch, ProducerId, ProducerIdAndEpoch, Timestamp, TransactionCheck};

use super::kit::*;
use crate::*;

fn producer(id: i64) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id), epoch: ProducerEpoch(0) }
}

/// Commits an offset in the producer's transaction, and leaves the transaction open.
pub(super) fn pending(script: &mut Script, producer_id: i64, topic: &str, offset: i64) {
    let OffsetCommit { group, member, instance, generation, topics, .. } = committing(topic, offset);
    let check = TransactionCheck::Ongoing;
    let request = TxnOffsetCommit {
        group,
        producer: producer(producer_id),
        member,
        instance,
        generation,
        knows_epochs: false,
        topics,
        check,
    };
    send(script, producer_id as u64, "commit in a transaction", Request::TxnOffsetCommit(request));
}

pub(super) fn end(script: &mut Script, producer_id: i64, commit: bool) {
    let request = EndTransaction {
        producer: producer(producer_id),
        commit,
        coordinator_epoch: 0,
        check: TransactionCheck::EpochOnly,
    };
    send(script, producer_id as u64, "end", Request::EndTransaction(request));
}

fn stable_fetch() -> OffsetFetch {
    OffsetFetch { require_stable: true, ..fetching() }
}

#[test]
fn an_offset_is_visible_once_its_transaction_is_committed() {
    let mut script = script();
    commit(&mut script, committing("t", 1));
    script.text();
    pending(&mut script, 1, "t", 5);
    pending(&mut script, 1, "u", 6);
    fetch(&mut script, stable_fetch());
    fetch(&mut script, fetching());
    end(&mut script, 1, true);
    fetch(&mut script, stable_fetch());
    expect![[r#"
        > commit in a transaction
        + ProducerIdAndEpoch { id: 1, epoch: 0 }: OffsetCommitKey { group: "g", topic: "t" } = OffsetCommitValue { offset: 5 }
        < Response { to: Token(1), body: TxnOffsetCommit(Ok([])) }
        > commit in a transaction
        + ProducerIdAndEpoch { id: 1, epoch: 0 }: OffsetCommitKey { group: "g", topic: "u" } = OffsetCommitValue { offset: 6 }
        < Response { to: Token(1), body: TxnOffsetCommit(Ok([])) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: UNSTABLE_OFFSET_COMMIT, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: NONE, offset: 1, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
        > end
        + ProducerIdAndEpoch { id: 1, epoch: 0 }: commit
        < Response { to: Token(1), body: EndTransaction(NONE) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: NONE, offset: 5, leader_epoch: -1, metadata: "", is_copy: false }] }, FetchedTopic { name: "u", partitions: [FetchedOffset { index: 0, error: NONE, offset: 6, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn offsets_of_an_aborted_transaction_are_dropped() {
    let mut script = script();
    pending(&mut script, 1, "t", 5);
    pending(&mut script, 2, "t", 6);
    end(&mut script, 1, false);
    script.text();
    let topic = FetchTopic { name: "t".into(), id: model::Uuid::ZERO, partitions: vec![PartitionIndex(0)] };
    fetch(&mut script, OffsetFetch { topics: Some(vec![topic]), ..stable_fetch() });
    end(&mut script, 2, true);
    end(&mut script, 2, true);
    fetch(&mut script, stable_fetch());
    expect![[r#"
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: UNSTABLE_OFFSET_COMMIT, offset: -1, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
        > end
        + ProducerIdAndEpoch { id: 2, epoch: 0 }: commit
        < Response { to: Token(2), body: EndTransaction(NONE) }
        > end
        + ProducerIdAndEpoch { id: 2, epoch: 0 }: commit
        < Response { to: Token(2), body: EndTransaction(NONE) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: NONE, offset: 6, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn the_later_offset_commit_wins_regardless_of_when_the_transaction_ends() {
    let mut script = script();
    pending(&mut script, 1, "t", 5);
    commit(&mut script, committing("t", 7));
    end(&mut script, 1, true);
    script.text();
    fetch(&mut script, fetching());
    expect![[r#"
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "t", partitions: [FetchedOffset { index: 0, error: NONE, offset: 7, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_deleted_offset_does_not_reappear_when_its_transaction_is_committed() {
    let mut script = script();
    pending(&mut script, 1, "t", 5);
    pending(&mut script, 1, "u", 6);
    script.text();
    let topics = vec![("t".into(), vec![PartitionIndex(0)])];
    send(&mut script, 9, "delete", Request::OffsetDelete(OffsetDelete { group: "g".into(), topics }));
    end(&mut script, 1, true);
    fetch(&mut script, stable_fetch());
    expect![[r#"
        > delete
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        < Response { to: Token(9), body: OffsetDelete(Ok([TopicErrors { name: "t", partitions: [(0, NONE)] }])) }
        > end
        + ProducerIdAndEpoch { id: 1, epoch: 0 }: commit
        < Response { to: Token(1), body: EndTransaction(NONE) }
        > fetch
        < Response { to: Token(9), body: OffsetFetch(Ok([FetchedTopic { name: "u", partitions: [FetchedOffset { index: 0, error: NONE, offset: 6, leader_epoch: -1, metadata: "", is_copy: false }] }])) }
    "#]].assert_eq(&transcript(&mut script));
}

#[test]
fn a_transactional_commit_validates_the_group_id_member_id_and_generation() {
    let mut script = stable(&["a"]);
    pending(&mut script, 1, "t", 5);
    script.text();
    let request = |group: &str, member: &str, generation| TxnOffsetCommit {
        group: group.into(),
        producer: producer(1),
        member: member.into(),
        instance: None,
        generation,
        knows_epochs: false,
        topics: vec![],
        check: TransactionCheck::Ongoing,
    };
    for request in [
        request("g", &id("a"), 1),
        request("g", &id("a"), 2),
        request("g", "stranger", 1),
        request("g", &id("a"), -1),
        request("other", "", 0),
        TxnOffsetCommit { knows_epochs: true, ..request("other", "", 0) },
        request("", "", -1),
    ] {
        send(&mut script, 1, "commit in a transaction", Request::TxnOffsetCommit(request));
    }
    expect![[r#"
        > commit in a transaction
        < Response { to: Token(1), body: TxnOffsetCommit(Ok([])) }
        > commit in a transaction
        < Response { to: Token(1), body: TxnOffsetCommit(Err(ILLEGAL_GENERATION)) }
        > commit in a transaction
        < Response { to: Token(1), body: TxnOffsetCommit(Err(UNKNOWN_MEMBER_ID)) }
        > commit in a transaction
        < Response { to: Token(1), body: TxnOffsetCommit(Err(ILLEGAL_GENERATION)) }
        > commit in a transaction
        < Response { to: Token(1), body: TxnOffsetCommit(Err(ILLEGAL_GENERATION)) }
        > commit in a transaction
        < Response { to: Token(1), body: TxnOffsetCommit(Err(GROUP_ID_NOT_FOUND)) }
        > commit in a transaction
        < Response { to: Token(1), body: TxnOffsetCommit(Err(INVALID_GROUP_ID)) }
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn a_group_does_not_expire_while_it_has_pending_transactional_offsets() {
    let mut script = script();
    pending(&mut script, 1, "t", 5);
    pass(&mut script, 8 * 24 * 60 * 60 * 1000);
    script.text();
    script.event("expire", Event::Expire(Default::default()));
    script.event("t is deleted", Event::TopicsDeleted(vec![("t".into(), uuid(1))]));
    script.event("expire", Event::Expire(Default::default()));
    assert!(script.shard.latest().groups.is_empty());
    expect![[r#"
        > expire
        > t is deleted
        + OffsetCommitKey { group: "g", topic: "t" } = tombstone
        > expire
        + GroupMetadataKey { group: "g" } = tombstone
    "#]]
    .assert_eq(&transcript(&mut script));
}

#[test]
fn a_new_coordinator_returns_offsets_loaded_from_above_the_high_watermark() {
    let mut first = script();
    let request = Request::OffsetCommit(committing("t", 5));
    let append = first.shard.on_event(first.now, Event::Request { to: Token(1), request }).append.unwrap();
    let uncommitted = append.records.iter().map(Groups::record_scope).collect();
    let mut next = take_over(&first, Settings::default());
    next.shard = next.shard.with_uncommitted(Offset(99), uncommitted);
    next.commit = false;
    // The fetch must not wait for the loaded records to be replicated. The high watermark cannot advance while the ISR
    // is below its minimum size, and consumers must be able to start even then.
    fetch(&mut next, stable_fetch());
    assert!(next.text().contains("offset: 5"));
}

#[test]
fn a_fetch_of_stable_offsets_waits_until_pending_ones_are_replicated() {
    let mut shard = machine::Shard::new(Groups::new(Settings::default()));
    let mut send = |request| {
        let event = Event::Request { to: Token(1), request };
        shard.on_event_written::<()>(Timestamp(0), event, |_| Ok(Offset(0))).unwrap()
    };
    let OffsetCommit { group, member, instance, generation, topics, .. } = committing("t", 5);
    let check = TransactionCheck::Ongoing;
    let commit = TxnOffsetCommit {
        group,
        producer: producer(1),
        member,
        instance,
        generation,
        knows_epochs: false,
        topics,
        check,
    };
    assert_eq!(send(Request::TxnOffsetCommit(commit)), []);
    // The fetch must wait until the pending offset is replicated. If the fetch returned the old offset, the consumer
    // that takes over the partition would start there. If the transaction then commits, its input records would be
    // processed twice.
    let topic = FetchTopic { name: "t".into(), id: model::Uuid::ZERO, partitions: vec![PartitionIndex(0)] };
    let fetch = OffsetFetch { topics: Some(vec![topic]), ..stable_fetch() };
    assert_eq!(send(Request::OffsetFetch(fetch.clone())), []);
    let responses = send(Request::OffsetFetch(OffsetFetch { require_stable: false, ..fetch }));
    assert_eq!(responses.len(), 1, "a fetch without `require_stable` should not wait");
    let released = format!("{:?}", shard.on_committed(Offset(1)));
    assert!(released.contains("TxnOffsetCommit(Ok([]))") && released.contains("UNSTABLE_OFFSET_COMMIT"), "{released}");
}
