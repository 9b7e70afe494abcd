//! Writes large records to a topic of their own and deletes them again, so that followers fall behind the log's start.

use client::protocol::topic_name;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{DeleteRecordsRequest, ProduceRequest};
use model::batch::{BatchBuilder, BatchSettings};

use super::{Client, Phase, admin};
use crate::dice::Draw;
use crate::plan::TRIMMED_TOPIC as TOPIC;

/// The offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

/// Offers each request to all brokers, until the storm ends. The invariants judge the replicas.
pub async fn run(mut client: Client) {
    // A retry finds that the topic exists.
    let _ = admin::create(&mut client, TOPIC, 1).await;
    let partition = DeleteRecordsPartition::default().with_offset(HIGH_WATERMARK);
    let topic = DeleteRecordsTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![partition]);
    let trim = DeleteRecordsRequest::default().with_topics(vec![topic]);
    while client.phase() == Phase::Storm {
        let mut builder = BatchBuilder::new(BatchSettings::default());
        let value = vec![client.dice.next_u64() as u8; client.dice.pick(&[10, 10, 20_000])];
        builder.append(None, Some(&value), &[], host::clock::now());
        let data = PartitionProduceData::default().with_records(builder.build().ok());
        let topic = TopicProduceData::default().with_name(topic_name(TOPIC)).with_partition_data(vec![data]);
        let write = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]);
        let trims = client.dice.one_in(3);
        for node in client.all.shape.brokers.clone() {
            if client.ask(node, 12, &write).await.is_some() && trims {
                client.ask(node, 2, &trim).await;
            }
        }
        client.pause(2_000).await;
    }
}
