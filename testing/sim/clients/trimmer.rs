//! Deletes committed records, as Kafka Streams does in its repartition topics.

use client::protocol::topic_name;
use kafka_protocol::messages::DeleteRecordsRequest;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

use super::session::{To, first_error};
use super::{Client, Phase};
use crate::dice::Draw;
use crate::plan::TOPIC;

/// Trims until the storm ends, also within batches and open transactions. The invariants judge the replicas.
pub async fn run(mut client: Client) {
    let longest_pause_ms = client.dice.pick(&[4_000, 20_000]);
    while client.phase() == Phase::Storm {
        let (partition, kept) = (client.any_partition(), client.dice.pick(&[0, 0, 1, 5, 30]));
        // The partition may have no replica yet.
        if client.newest_leader(TOPIC, partition).is_none() {
            client.pause(1_000).await;
            continue;
        }
        let offset = client.with_committed(partition, |committed| {
            committed.trim_asked = committed.trim_asked.max(committed.end() - kept);
            committed.trim_asked
        });
        let wanted = DeleteRecordsPartition::default().with_partition_index(partition).with_offset(offset);
        let topic = DeleteRecordsTopic::default().with_name(topic_name(TOPIC)).with_partitions(vec![wanted]);
        let timeout_ms = client.session.timeout_ms as i32 / 2;
        let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms);
        let to = To::Leader(partition);
        let reply = client.attempt(&to, 2, &request, |response| {
            first_error(response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.error_code))
        });
        if reply.await.is_some_and(|reply| reply.code == 0) {
            client.tell(format_args!("has trimmed {TOPIC}-{partition} to {offset}"));
            client.with_committed(partition, |committed| committed.trim_confirmed = offset);
        }
        client.pause(longest_pause_ms).await;
    }
}
