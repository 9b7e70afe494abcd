//! Coordinator failover. A new coordinator may load records that are above the high watermark and could still be lost.
//! Responses and markers that depend on those records must wait until the records are replicated.

use machine::Shard;
use model::{ErrorCode, ProducerIdAndEpoch};

use super::kit::*;
use crate::*;

/// Sends the request `last` to the coordinator `first`. Returns a successor that has loaded the request's record, which
/// is not fully replicated yet.
fn take_over(mut first: Coordinator, last: Request) -> Shard<Transactions> {
    let high_watermark = first.shard.next_offset();
    let append = first.shard.on_event(first.now, Event::Request { to: Token(1), request: last }).append.unwrap();
    let uncommitted = append.records.iter().map(Transactions::record_scope).collect();
    let machine = Transactions::new(Settings::default());
    Shard::resume(machine, first.shard.latest().clone(), first.shard.next_offset())
        .with_uncommitted(high_watermark, uncommitted)
}

fn start() -> (Coordinator, ProducerIdAndEpoch) {
    let mut first = Coordinator::new(Settings::default());
    let producer = first.init(None).unwrap();
    (first, producer)
}

#[test]
fn add_partitions_and_verification_wait_until_the_loaded_record_is_replicated() {
    let (first, producer) = start();
    let request = partitions(producer, 0);
    let mut next = take_over(first, Request::AddPartitions(request.clone()));
    // The producer's retry and a partition leader's verification must both wait for the record to be replicated. If the
    // record were lost after a response, the partition would hold data of the transaction, but never get a marker.
    for request in [Request::AddPartitions(request.clone()), Request::VerifyPartitions(request)] {
        let output = next.on_event(Timestamp(2000), Event::Request { to: Token(2), request });
        assert!(output.append.is_none() && output.effects.is_empty(), "{:?}", output.effects);
    }
    let released = next.on_committed(next.next_offset());
    assert!(
        matches!(
            &released[..],
            [
                Effect::Response { body: Response::AddPartitions(ErrorCode::None), .. },
                Effect::Response { body: Response::VerifyPartitions(_), .. },
            ]
        ),
        "{released:?}"
    );
}

#[test]
fn markers_wait_until_the_prepare_commit_record_is_replicated() {
    let (mut first, producer) = start();
    assert_eq!(first.add(producer, 0), ErrorCode::None);
    let end = EndTxn { id: ID.into(), producer, commit: true, version: TransactionVersion::V2 };
    let mut next = take_over(first, Request::EndTxn(end));
    assert!(next.on_event(Timestamp(2000), Event::Loaded).effects.is_empty());
    let released = next.on_committed(next.next_offset());
    assert!(matches!(&released[..], [Effect::WriteMarkers(_)]), "{released:?}");
}
