//! The offsets of share groups are described, altered and deleted.

use anyhow::Result;
use kafka_protocol::messages::CreatePartitionsRequest;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use model::{Offset, PartitionIndex, TopicId};
use wire::messages::alter_share_group_offsets::*;
use wire::messages::delete_share_group_offsets::*;
use wire::messages::describe_share_group_offsets::*;

use super::super::client::Client;
use super::super::{batches, requests};
use super::{OTHER, TOPIC, beat, classic, delete, joins, send, state};

fn describes(group: &str, topics: Option<&[(&str, &[i32])]>) -> DescribeShareGroupOffsetsRequest {
    let topic = |(name, partitions): &(&str, &[i32])| DescribeShareGroupOffsetsRequestTopic {
        topic_name: (*name).into(),
        partitions: partitions.iter().copied().map(PartitionIndex).collect(),
        ..Default::default()
    };
    let topics = topics.map(|topics| topics.iter().map(topic).collect());
    let group = DescribeShareGroupOffsetsRequestGroup { group_id: group.into(), topics, ..Default::default() };
    DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() }
}

/// Waits until the group has initialized this many partitions.
pub fn wait_for_partitions(client: &mut Client, group: &str, count: usize) -> Result<()> {
    classic::wait(client, "initialized partitions", |client| {
        let response = client.call(1, &describes(group, None))?;
        Ok(response.groups.iter().flat_map(|it| &it.topics).map(|it| it.partitions.len()).sum::<usize>() == count)
    })
}

fn describe(client: &mut Client, label: &str, request: &DescribeShareGroupOffsetsRequest) -> Result<()> {
    for version in 0..=1 {
        client.send_sorted(label, version, request, |response| {
            for topics in response.groups.iter_mut().map(|group| &mut group.topics) {
                topics.sort_by_key(|topic| topic.topic_name.clone());
                topics.iter_mut().for_each(|topic| topic.partitions.sort_by_key(|it| it.partition_index));
            }
        })?;
    }
    Ok(())
}

fn alter(client: &mut Client, label: &str, group: &str, offsets: &[(&str, i32, i64)]) -> Result<()> {
    let topic = |(name, index, offset): &(&str, i32, i64)| {
        let (partition_index, start_offset) = (PartitionIndex(*index), Offset(*offset));
        let partition = AlterShareGroupOffsetsRequestPartition { partition_index, start_offset, ..Default::default() };
        AlterShareGroupOffsetsRequestTopic {
            topic_name: (*name).into(),
            partitions: vec![partition],
            ..Default::default()
        }
    };
    let topics = offsets.iter().map(topic).collect();
    let request = AlterShareGroupOffsetsRequest { group_id: group.into(), topics, ..Default::default() };
    client.send_sorted(label, 0, &request, |it| it.responses.sort_by_key(|it| it.topic_name.clone())).map(drop)
}

fn forget(client: &mut Client, label: &str, group: &str, topics: &[&str]) -> Result<()> {
    let topic = |name: &&str| DeleteShareGroupOffsetsRequestTopic { topic_name: (*name).into(), ..Default::default() };
    let topics = topics.iter().map(topic).collect();
    let request = DeleteShareGroupOffsetsRequest { group_id: group.into(), topics, ..Default::default() };
    client.send_sorted(label, 0, &request, |it| it.responses.sort_by_key(|it| it.topic_name.clone())).map(drop)
}

pub fn run(client: &mut Client, id: TopicId) -> Result<()> {
    const ID: &str = "moved";
    let all = describes(ID, None);
    client.call(9, &requests::produce(TOPIC, 0, batches::draft(&[1; 10]).bytes()?))?;
    describe(client, "no such group", &all)?;
    describe(client, "no such group, named", &describes(ID, Some(&[(TOPIC, &[0]), ("absent", &[0])])))?;
    describe(client, "no topics", &describes(ID, Some(&[])))?;
    forget(client, "no such group", ID, &[TOPIC])?;
    for (label, group) in [("no group id", ""), ("a classic group", "simple")] {
        alter(client, label, group, &[(TOPIC, 0, 1)])?;
        forget(client, label, group, &[TOPIC])?;
    }

    send(client, "joins", &joins(ID, "a"))?;
    wait_for_partitions(client, ID, 2)?;
    describe(client, "nothing delivered", &all)?;
    state::write(client, "delivers", 1, (ID, id, 0), (2, 0), (2, 3), &[(4, 6, 2, 1)])?;
    describe(client, "some delivered", &all)?;
    alter(client, "a group with a member", ID, &[(TOPIC, 0, 1)])?;
    forget(client, "a group with a member", ID, &[TOPIC])?;

    let more = CreatePartitionsTopic::default().with_name(requests::name(TOPIC)).with_count(3).with_assignments(None);
    client.call(3, &CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(30_000))?;
    client.settle()?;
    client.call(1, &beat(ID, "a", 2))?;
    wait_for_partitions(client, ID, 3)?;
    describe(client, "an added partition", &all)?;
    client.call(1, &beat(ID, "a", -1))?;

    alter(client, "good and bad", ID, &[(TOPIC, 0, 7), (OTHER, 5, 0), ("absent", 0, 0)])?;
    describe(client, "altered", &describes(ID, Some(&[(TOPIC, &[0, 1])])))?;
    state::write(client, "a leader with the old state", 1, (ID, id, 0), (2, 0), (9, 0), &[])?;
    forget(client, "good and bad", ID, &[TOPIC, classic::TOPIC, "absent"])?;
    describe(client, "deleted", &describes(ID, Some(&[(TOPIC, &[0])])))?;
    forget(client, "again", ID, &[TOPIC])?;

    alter(client, "creates the group", "new", &[(TOPIC, 0, 4), (OTHER, 0, 0)])?;
    wait_for_partitions(client, "new", 2)?;
    describe(client, "created", &describes("new", None))?;
    client.delete(&[OTHER])?;
    describe(client, "a deleted topic", &describes("new", None))?;
    delete(client, "with state", "new")?;
    state::read(client, "of a deleted group", ("new", id, 0), 0)
}
