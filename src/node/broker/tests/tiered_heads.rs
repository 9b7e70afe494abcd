//! A tiered replica that has lost its first segment before the tier had it.

use client::protocol::{string, topic_name};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{ElectLeadersRequest, FetchRequest};
use model::batch::BatchSettings;
use model::{PartitionIndex, ProducerEpoch, ProducerId, Sequence};
use wire::txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest};

use crate::damage::TIERS;
use crate::lab::{Lab, SECOND, batch, produce};

const PRODUCER: ProducerId = ProducerId(7);

/// Writes a record at offset 0, and its abort marker to the next segment.
fn write_aborted_record(lab: &Lab) {
    let settings = BatchSettings {
        producer_id: PRODUCER,
        producer_epoch: ProducerEpoch(0),
        base_sequence: Sequence(0),
        is_transactional: true,
        ..BatchSettings::default()
    };
    let request = produce("t", [0], -1, &batch(settings)).with_transactional_id(Some(string("id").into()));
    assert_eq!(lab.call(1, 9, &request).responses[0].partition_responses[0].error_code, 0);
    let topic =
        WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![PartitionIndex(0)], ..Default::default() };
    let marker = WritableTxnMarker {
        producer_id: PRODUCER,
        producer_epoch: ProducerEpoch(0),
        transaction_result: false,
        topics: vec![topic],
        ..Default::default()
    };
    let response = lab.call(1, 1, &WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() });
    assert_eq!(response.markers[0].topics[0].partitions[0].error_code, 0);
}

/// Returns the first offsets of the aborted transactions that come with the record, if broker 1 serves it.
fn aborted_with_first_record(lab: &Lab) -> Option<Vec<i64>> {
    let partition = FetchPartition::default().with_partition_max_bytes(1);
    let topic = FetchTopic::default().with_topic(topic_name("t")).with_partitions(vec![partition]);
    let mut response = lab.call(1, 12, &FetchRequest::default().with_isolation_level(1).with_topics(vec![topic]));
    let fetched = response.responses.remove(0).partitions.remove(0);
    fetched.records.filter(|records| !records.is_empty())?;
    Some(fetched.aborted_transactions.unwrap_or_default().iter().map(|aborted| aborted.first_offset).collect())
}

#[test]
fn a_transaction_that_began_in_the_lost_segment_stays_aborted() {
    let lab = Lab::with(&[4], &format!("{TIERS}transaction.partition.verification.enable=false\n"));
    let copies_late = [("remote.copy.lag.ms", "-1"), ("remote.copy.lag.bytes", "-1")];
    let configs = [&copies_late[..], &[("remote.storage.enable", "true"), ("segment.ms", "1000")]].concat();
    lab.create("t", 1, &[1, 2, 3], &configs);
    write_aborted_record(&lab);
    lab.world.run_for(10 * SECOND);
    assert_eq!(aborted_with_first_record(&lab), Some(vec![0]));

    let dir = format!("{}/t-0", lab.dir_of("t", 0));
    lab.node(1).kill();
    lab.node(1).inspect(|| {
        let files = host::fs::list_dir(&dir).unwrap();
        assert!(files.iter().any(|file| file.name == "00000000000000000001.txnindex"));
        for file in files {
            if file.name.starts_with("00000000000000000000.") || file.name.ends_with(".snapshot") {
                host::fs::remove_file(file.path).unwrap();
            }
        }
    });
    lab.world.run_for(12 * SECOND);
    lab.restart(1);
    lab.world.run_for(30 * SECOND);

    lab.call(3, 2, &ElectLeadersRequest::default().with_topic_partitions(None));
    lab.within(10 * SECOND, "broker 1 serves the record", || aborted_with_first_record(&lab).is_some());
    assert_eq!(lab.leader(1, "t"), Some(1));
    assert_eq!(aborted_with_first_record(&lab), Some(vec![0]));
}
