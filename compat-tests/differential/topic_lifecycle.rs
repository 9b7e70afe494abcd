//! The life of a topic: records are written and deleted while fetch sessions are open, configurations change,
//! partitions are added, and the topic is deleted and created again under the same name.

use anyhow::Result;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{
    BrokerId, CreatePartitionsRequest, DeleteRecordsRequest, DeleteTopicsRequest, FetchRequest,
    OffsetForLeaderEpochRequest,
};
use uuid::Uuid;

use super::batches::{DraftBatch, draft};
use super::client::Client;
use super::requests::{fetch, fetch_partition as part, list_offsets, name, produce, set, topic};

const TOPIC: &str = "life";

/// A fetch session with topic names and one with topic ids.
struct Sessions {
    /// For each session: the Fetch version, the session id, the epoch of the next request, and the original topic id.
    each: [(i16, i32, i32, Uuid); 2],
}

pub fn run(client: &mut Client) -> Result<()> {
    client.create(&[topic(TOPIC, 2)])?;
    let old_id = client.id(TOPIC)?;
    produce_batch(client, "first batch", draft(&[100, 300, 200]).producer(40, 0, 0))?;
    produce_batch(client, "second batch", draft(&[150]).compressed(4).producer(40, 0, 3))?;
    produce_batch(client, "third batch", draft(&[400, 50]))?;
    let mut sessions = Sessions::open(client, old_id)?;
    read_everything(client, "written", old_id)?;

    delete_records(client, "up to the middle of a batch", 2)?;
    sessions.fetch(client, "records deleted")?;
    read_everything(client, "records deleted", old_id)?;
    produce_batch(client, "after the deletion of records", draft(&[500]).producer(40, 0, 4))?;
    produce_batch(client, "a duplicate of deleted records", draft(&[100, 300, 200]).producer(40, 0, 0))?;
    sessions.fetch(client, "after more records")?;

    change_configs(client, &mut sessions)?;
    read_everything(client, "after configuration changes", old_id)?;

    let more = CreatePartitionsTopic::default().with_name(name(TOPIC)).with_count(3).with_assignments(None);
    let grow = CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(10_000);
    client.send("adds a partition", 3, &grow)?;
    client.settle()?;
    sessions.fetch(client, "a partition added")?;
    for v in [9, 13] {
        client.fetch("the new partition", v.min(12), &fetch(TOPIC, vec![part(2, 0)]))?;
    }
    delete_records(client, "all records", -1)?;
    read_everything(client, "all records deleted", old_id)?;
    produce_batch(client, "after the deletion of all records", draft(&[600]).producer(40, 0, 5))?;
    sessions.fetch(client, "all records deleted")?;

    delete_topic(client)?;
    sessions.fetch(client, "deleted")?;
    read_everything(client, "deleted", old_id)?;
    sessions.fetch(client, "still deleted")?;

    client.create(&[topic(TOPIC, 2)])?;
    let new_id = client.id(TOPIC)?;
    sessions.fetch(client, "recreated")?;
    read_everything(client, "recreated, by its old id", old_id)?;
    read_everything(client, "recreated", new_id)?;
    produce_batch(client, "the producer of the old topic continues", draft(&[700]).producer(40, 0, 6))?;
    produce_batch(client, "the producer of the old topic starts at sequence 0", draft(&[700]).producer(40, 0, 0))?;
    sessions.fetch(client, "recreated and written")?;
    read_everything(client, "recreated and written", new_id)
}

fn produce_batch(client: &mut Client, label: &str, batch: DraftBatch) -> Result<()> {
    client.send(label, 9, &produce(TOPIC, 0, batch.bytes()?)).map(drop)
}

fn delete_records(client: &mut Client, label: &str, offset: i64) -> Result<()> {
    let part = DeleteRecordsPartition::default().with_partition_index(0).with_offset(offset);
    let topic = DeleteRecordsTopic::default().with_name(name(TOPIC)).with_partitions(vec![part]);
    client.send(label, 2, &DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000)).map(drop)
}

fn delete_topic(client: &mut Client) -> Result<()> {
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name(TOPIC)]).with_timeout_ms(10_000);
    client.send("deletes the topic", 5, &request)?;
    client.settle()
}

/// Sends ListOffsets, OffsetForLeaderEpoch, Fetch and DescribeProducers, and a Produce to an unknown partition.
/// Versions that use topic ids address the topic by `id`.
fn read_everything(client: &mut Client, when: &str, id: Uuid) -> Result<()> {
    for time in [-1, -2, -3, -4, -5, 0, 100, 150, 151, 250, 301, 401, 501, 1_000] {
        // Skip MAX_TIMESTAMP once the log has LogAppendTime batches: the result depends on the clock.
        if ["after configuration changes", "all records deleted"].contains(&when) && time == -3 {
            continue;
        }
        for v in [1, 9, 10] {
            client.send(&format!("{when}, time {time}"), v, &list_offsets(TOPIC, &[(0, time)]))?;
        }
    }
    for (current_epoch, requested_epoch) in [(-1, 0), (0, 0), (1, 0), (-1, 1), (0, -1)] {
        let requested = OffsetForLeaderPartition::default()
            .with_current_leader_epoch(current_epoch)
            .with_leader_epoch(requested_epoch);
        let topic = OffsetForLeaderTopic::default().with_topic(name(TOPIC)).with_partitions(vec![requested]);
        let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]).with_replica_id(BrokerId(-1));
        client.send(
            &format!("{when}, current epoch {current_epoch}, requested epoch {requested_epoch}"),
            4,
            &request,
        )?;
    }
    for offset in 0..14 {
        client.fetch(&format!("{when}, from {offset}"), 12, &fetch(TOPIC, vec![part(0, offset)]))?;
    }
    for v in [13, 18] {
        client.fetch(
            &format!("{when}, by id"),
            v,
            &fetch_in_version(v, id, vec![part(0, 3), part(1, 0), part(2, 0)]),
        )?;
    }
    let mut to_unknown_partition = produce("", 7, draft(&[1]).bytes()?);
    to_unknown_partition.topic_data[0].topic_id = id;
    client.send(&format!("{when}, to an unknown partition by topic id"), 13, &to_unknown_partition)?;
    super::descriptions::producers(client, TOPIC, &[0, 1])
}

fn fetch_in_version(v: i16, id: Uuid, parts: Vec<FetchPartition>) -> FetchRequest {
    let mut request = fetch(TOPIC, parts);
    if v >= 13 {
        request.topics[0].topic = name("");
        request.topics[0].topic_id = id;
    }
    request
}

impl Sessions {
    fn open(client: &mut Client, id: Uuid) -> Result<Self> {
        let mut each = [(12, 0, 1, id), (17, 0, 1, id)];
        for (v, session, _, id) in &mut each {
            let request = fetch_in_version(*v, *id, vec![part(0, 0), part(1, 0)]).with_session_epoch(0);
            *session = client.fetch("opens a session", *v, &request)?.map_or(0, |response| response.session_id);
        }
        Ok(Self { each })
    }

    /// Fetches from each session three times. The broker must report a change to a partition only once, but must repeat
    /// an error in every response.
    fn fetch(&mut self, client: &mut Client, when: &str) -> Result<()> {
        for (v, session, epoch, _) in &mut self.each {
            for n in 0..3 {
                let request =
                    fetch("", vec![]).with_topics(vec![]).with_session_id(*session).with_session_epoch(*epoch);
                client.fetch(&format!("{when}, incremental fetch {n}"), *v, &request)?;
                *epoch += 1;
            }
        }
        Ok(())
    }
}

/// Sets and clears topic configs one at a time. Each change should apply to the next batch, but not to earlier ones.
fn change_configs(client: &mut Client, sessions: &mut Sessions) -> Result<()> {
    let large = || draft(&[100; 30]).with(|it| it.records[0].value = Some(vec![b'v'; 300]));
    for (key, value) in [
        ("max.message.bytes", "300"),
        ("compression.type", "zstd"),
        ("compression.type", "uncompressed"),
        ("message.timestamp.after.max.ms", "0"),
        ("message.timestamp.before.max.ms", "1000"),
        ("cleanup.policy", "compact"),
        ("cleanup.policy", "compact,delete"),
        ("min.insync.replicas", "3"),
        ("segment.bytes", "1048576"),
        ("message.timestamp.type", "LogAppendTime"),
    ] {
        let when = format!("{key} {value}");
        client.send(&format!("sets {when}"), 1, &set(2, TOPIC, &[(key, 0, Some(value))]))?;
        client.settle()?;
        produce_batch(client, &format!("{when}, small"), draft(&[250]))?;
        produce_batch(client, &format!("{when}, large"), large())?;
        produce_batch(client, &format!("{when}, compressed"), large().compressed(1))?;
        produce_batch(client, &format!("{when}, without keys"), draft(&[250, 260]).without_keys())?;
        delete_records(client, &format!("{when}, records deleted up to the log start offset"), 2)?;
        client.fetch(&format!("{when}, read"), 12, &fetch(TOPIC, vec![part(0, 7)]))?;
        sessions.fetch(client, &when)?;
        client.send(&format!("clears {when}"), 1, &set(2, TOPIC, &[(key, 1, None)]))?;
        client.settle()?;
        produce_batch(client, &format!("{when} cleared"), draft(&[250]).without_keys())?;
    }
    Ok(())
}
