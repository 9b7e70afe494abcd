//! Coordinator failover. A new coordinator may load records that are above the high watermark and could still be lost.
//! Responses and markers that depend on those records must wait until the records are replicated.

use machine::Shard;
use model::{ErrorCode, ProducerIdAndEpoch};

use super::kit::*;
use crate::*;

/// Sends `request` to the `old` coordinator. Returns a new coordinator that has loaded the record written for that
/// request. The record is not fully replicated yet.
fn take_over(mut old: Coordinator, request: Request) -> Shard<Transactions> {
    let high_watermark = old.shard.next_offset();
    let append = old.shard.on_event(old.now, Event::Request { to: Token(1), request }).append.unwrap();
    let uncommitted = append.records.iter().map(Transactions::record_scope).collect();
    let machine = Transactions::new(Settings::default());
    Shard::resume(machine, old.shard.latest().clone(), old.shard.next_offset())
        .with_uncommitted(high_watermark, uncommitted)
}

fn start() -> (Coordinator, ProducerIdAndEpoch) {
    let mut old = Coordinator::new(Settings::default());
    let producer = old.init(None).unwrap();
    (old, producer)
}

#[test]
fn add_partitions_and_verification_wait_until_the_loaded_record_is_replicated() {
    let (old, producer) = start();
    let request = partitions(producer, 0);
    let mut successor = take_over(old, crate::AddPartitions(request.clone()).into());
    // The producer's retry and a partition leader's verification must both wait for the record to be replicated. If the
    // record were lost after a response, the partition would hold data of the transaction, but never get a marker.
    for request in [crate::AddPartitions(request.clone()).into(), crate::VerifyPartitions(request).into()] {
        let output = successor.on_event(Timestamp(2000), Event::Request { to: Token(2), request });
        assert!(output.append.is_none() && output.effects.is_empty(), "{:?}", output.effects);
    }
    let released = successor.on_committed(successor.next_offset());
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
    let (mut old, producer) = start();
    assert_eq!(old.add(producer, 0), ErrorCode::None);
    let end = EndTxn { id: ID.into(), producer, commit: true, version: TransactionVersion::V2 };
    let mut successor = take_over(old, Request::EndTxn(end));
    assert!(successor.on_event(Timestamp(2000), Event::Loaded).effects.is_empty());
    let released = successor.on_committed(successor.next_offset());
    assert!(matches!(&released[..], [Effect::WriteMarkers(_)]), "{released:?}");
}
