//! A group that reads records with acks=1 from the node that coordinates it. That node has the only replica.
//!
//! A power cut can keep a commit and take the records below it, whose offsets new records then reuse. The group must not
//! skip those. So whenever it resumes, the record just below its committed offset must be one that it has read.

use std::collections::BTreeSet;

use client::protocol::{string, topic_name};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, FetchRequest, GroupId, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest,
};
use model::batch::{BatchBuilder, BatchSettings, Batches};

use super::session::{To, first_error};
use super::{Client, Phase};
use crate::plan::UNSYNCED_TOPIC;
use crate::rare::Rare;

pub const GROUP: &str = "resuming";

/// What the client remembers.
#[derive(Default)]
struct Progress {
    /// The number of batches sent so far. It is each batch's value, so no two have the same checksum.
    sent: u64,
    /// The checksums of the batches that the group has read.
    read: BTreeSet<u32>,
    /// The last offset that the coordinator has confirmed.
    committed: i64,
}

/// Writes, reads and commits until the run ends.
pub async fn run(mut client: Client) {
    let node = client.route(&To::Group(GROUP.to_owned())).await.node;
    create_topic(&mut client, node).await;
    let mut progress = Progress::default();
    while client.phase() < Phase::Ending {
        // Several batches, so that the new records after a power cut soon reach a stale offset.
        for _ in 0..3 {
            progress.sent += 1;
            write(&mut client, node, progress.sent).await;
        }
        if resume(&mut client, node, &mut progress).await.is_some() {
            client.got_on();
        }
        client.pause(1_000).await;
    }
}

async fn create_topic(client: &mut Client, node: i32) {
    let topic = CreatableTopic::default()
        .with_name(topic_name(UNSYNCED_TOPIC))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(vec![CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(node)])]);
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000);
    loop {
        let created =
            client.call(&To::AnyBroker, 7, &request, |it| first_error(it.topics.iter().map(|it| it.error_code)));
        let code = created.await.code;
        if code == 0 || code == model::ErrorCode::TopicAlreadyExists.code() {
            return;
        }
        // The controller refuses a topic whose only broker is down.
        client.pause(1_000).await;
    }
}

/// Sends one batch, once.
async fn write(client: &mut Client, node: i32, number: u64) {
    let mut builder = BatchBuilder::new(BatchSettings::default());
    builder.append(None, Some(&number.to_be_bytes()), &[], host::clock::now());
    let partition = PartitionProduceData::default().with_records(builder.build().ok());
    let topic = TopicProduceData::default().with_name(topic_name(UNSYNCED_TOPIC)).with_partition_data(vec![partition]);
    let request = ProduceRequest::default().with_acks(1).with_timeout_ms(1_000).with_topic_data(vec![topic]);
    client.ask(node, 12, &request).await;
}

/// Reads from the committed offset on, and commits. Returns `None` at the first failure. So all the requests use one
/// connection, and no offset from before a crash is committed after it.
async fn resume(client: &mut Client, node: i32, progress: &mut Progress) -> Option<()> {
    let position = committed_offset(client, node).await?.max(0);
    if position < progress.committed {
        client.all.journal.count(Rare::ReadAgain);
    }
    progress.committed = position;

    if position > 0 {
        let (checksum, _) = *fetch(client, node, position - 1).await?.first()?;
        if !progress.read.contains(&checksum) {
            let evidence = format!("{GROUP} resumes at {position}, and has not read the record below that offset");
            client.violate("a group skips a record", evidence);
        }
    }
    let batches = fetch(client, node, position).await?;
    progress.read.extend(batches.iter().map(|(checksum, _)| checksum));
    let (_, next) = *batches.last()?;

    let partition = OffsetCommitRequestPartition::default().with_committed_offset(next);
    let topic =
        OffsetCommitRequestTopic::default().with_name(topic_name(UNSYNCED_TOPIC)).with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default().with_group_id(GroupId(string(GROUP))).with_topics(vec![topic]);
    let code = client.ask(node, 9, &request).await?.topics.pop()?.partitions.pop()?.error_code;
    if code != 0 {
        return None;
    }
    client.tell(format_args!("commits {next} in {GROUP}"));
    progress.committed = next;
    Some(())
}

/// Returns the checksum and the end offset of some batches from `offset` on.
async fn fetch(client: &mut Client, node: i32, offset: i64) -> Option<Vec<(u32, i64)>> {
    let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic(topic_name(UNSYNCED_TOPIC)).with_partitions(vec![partition]);
    let request = FetchRequest::default().with_topics(vec![topic]);
    let records = client.ask(node, 12, &request).await?.responses.pop()?.partitions.pop()?.records?;
    let batches = Batches::new(&records).map_while(Result::ok);
    Some(batches.map(|batch| (batch.crc(), batch.next_offset().0)).collect())
}

async fn committed_offset(client: &mut Client, node: i32) -> Option<i64> {
    let topic =
        OffsetFetchRequestTopic::default().with_name(topic_name(UNSYNCED_TOPIC)).with_partition_indexes(vec![0]);
    let request = OffsetFetchRequest::default().with_group_id(GroupId(string(GROUP))).with_topics(Some(vec![topic]));
    let mut response = client.ask(node, 7, &request).await?;
    let partition = response.topics.pop()?.partitions.pop()?;
    if first_error([response.error_code, partition.error_code]) != 0 {
        return None;
    }
    Some(partition.committed_offset)
}
