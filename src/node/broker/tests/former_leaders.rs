//! Requests between brokers do not wait for a broker that has lost a leadership without being fenced.

use client::protocol::string;
use kafka_protocol::messages::{EndTxnRequest, InitProducerIdRequest, ProduceRequest};
use model::batch::BatchSettings;
use model::{ErrorCode, ProducerEpoch, ProducerId, Sequence};

use crate::lab::{Lab, SECOND, batch, produce};

/// Returns a write to a topic and its commit, for a new producer whose transactional id is the topic's name.
pub fn transaction(lab: &Lab, coordinator: i32, topic: &str) -> (ProduceRequest, EndTxnRequest) {
    let init = InitProducerIdRequest::default().with_transactional_id(Some(string(topic).into()));
    let init = init.with_transaction_timeout_ms(60_000);
    lab.within(5 * SECOND, "the coordinator is ready", || lab.call(coordinator, 4, &init).error_code == 0);
    let producer = lab.call(coordinator, 4, &init);
    let records = batch(BatchSettings {
        producer_id: ProducerId(producer.producer_id.0),
        producer_epoch: ProducerEpoch(producer.producer_epoch),
        base_sequence: Sequence(0),
        is_transactional: true,
        ..BatchSettings::default()
    });
    let write = produce(topic, [0], -1, &records).with_transactional_id(Some(string(topic).into()));
    let commit = EndTxnRequest::default().with_transactional_id(string(topic).into()).with_committed(true);
    (write, commit.with_producer_id(producer.producer_id).with_producer_epoch(producer.producer_epoch))
}

#[test]
fn a_marker_goes_to_the_new_leader_even_from_behind_one_for_a_partition_that_stays() {
    for topics in [&["moves"][..], &["stays", "moves"]] {
        // With a factor of three, the controller would add a replica on broker 1, and the commits would wait for that.
        let lab = Lab::with(&[4, 5, 6], "transaction.state.log.replication.factor=2");
        lab.create("__transaction_state", 1, &[3, 2], &[]);
        lab.create("stays", 1, &[1], &[]);
        lab.create("moves", 1, &[1, 2, 3], &[]);
        let transactions = Vec::from_iter(topics.iter().map(|topic| transaction(&lab, 3, topic)));
        for (write, _) in &transactions {
            assert_eq!(lab.call(1, 12, write).responses[0].partition_responses[0].error_code, 0);
        }
        lab.cut(&[1], &[2, 3]);
        for (_, commit) in &transactions {
            assert_eq!(lab.call(3, 5, commit).error_code, 0);
        }
        lab.within(15 * SECOND, "broker 1 hands over", || lab.leader(3, "moves") == Some(2));
        lab.within(2 * SECOND, "broker 2 has the marker", || lab.fetch(2, "moves") == (0, 2));
    }
}

#[test]
fn a_write_does_not_wait_for_a_former_transaction_coordinator() {
    let lab = Lab::with_controllers(&[4, 5, 6]);
    lab.create("__transaction_state", 1, &[1, 2, 3], &[]);
    lab.create("t", 1, &[3, 2], &[]);
    let (write, _) = transaction(&lab, 1, "t");
    lab.cut(&[1], &[2, 3]);
    let pending = lab.send(3, 12, &write);
    lab.within(15 * SECOND, "broker 1 hands over", || lab.leader(3, "__transaction_state") == Some(2));
    lab.within(SECOND, "broker 3 responds", || pending.lock().is_some());
    let code = pending.lock().take().unwrap().responses[0].partition_responses[0].error_code;
    assert_eq!(code, ErrorCode::NotEnoughReplicas.code());
    assert_eq!(lab.call(3, 12, &write).responses[0].partition_responses[0].error_code, 0);
}
