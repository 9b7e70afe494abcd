//! The share coordinator, called as brokers call it.

use anyhow::Result;
use kafka_protocol::messages::FindCoordinatorRequest;
use model::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use wire::messages::{
    delete_share_group_state as delete, initialize_share_group_state as initialize, read_share_group_state as read,
    read_share_group_state_summary as summary, write_share_group_state as write,
};

use super::super::client::Client;
use super::super::requests::s;
use super::classic;

/// A group, a topic and a partition.
type Key<'a> = (&'a str, TopicId, i32);
/// The first and the last offset, the state and the delivery count.
type Batch = (i64, i64, i8, i16);

/// Builds a request about one share partition.
macro_rules! request {
    ($api:ident::{$request:ident, $topic:ident}, $key:expr, { $($fields:tt)* }) => {{
        let partition = $api::PartitionData { partition: PartitionIndex($key.2), $($fields)* ..Default::default() };
        let topic = $api::$topic { topic_id: $key.1, partitions: vec![partition], ..Default::default() };
        $api::$request { group_id: $key.0.into(), topics: vec![topic], ..Default::default() }
    }};
}

fn initialize(client: &mut Client, label: &str, key: Key<'_>, state_epoch: i32, start: i64) -> Result<()> {
    let request = request!(initialize::{InitializeShareGroupStateRequest, InitializeStateData}, key, {
        state_epoch, start_offset: Offset(start),
    });
    client.send(label, 0, &request).map(drop)
}

pub fn read(client: &mut Client, label: &str, key: Key<'_>, epoch: i32) -> Result<()> {
    let request =
        request!(read::{ReadShareGroupStateRequest, ReadStateData}, key, { leader_epoch: LeaderEpoch(epoch), });
    client.send(label, 0, &request).map(drop)
}

pub fn write(
    client: &mut Client,
    label: &str,
    version: i16,
    key: Key<'_>,
    (state_epoch, leader_epoch): (i32, i32),
    (start, delivery_complete_count): (i64, i32),
    batches: &[Batch],
) -> Result<()> {
    let batch = |&(first, last, delivery_state, delivery_count): &Batch| {
        let (first_offset, last_offset) = (Offset(first), Offset(last));
        write::StateBatch { first_offset, last_offset, delivery_state, delivery_count, ..Default::default() }
    };
    let request = request!(write::{WriteShareGroupStateRequest, WriteStateData}, key, {
        state_epoch, leader_epoch: LeaderEpoch(leader_epoch), start_offset: Offset(start), delivery_complete_count,
        state_batches: batches.iter().map(batch).collect(),
    });
    client.send(label, version, &request).map(drop)
}

fn summarizes(key: Key<'_>) -> summary::ReadShareGroupStateSummaryRequest {
    request!(summary::{ReadShareGroupStateSummaryRequest, ReadStateSummaryData}, key, {})
}

fn delete(client: &mut Client, label: &str, key: Key<'_>) -> Result<()> {
    client.send(label, 0, &request!(delete::{DeleteShareGroupStateRequest, DeleteStateData}, key, {})).map(drop)
}

/// Records what the coordinator has, as a leader of this epoch and as an administrator see it.
fn show(client: &mut Client, label: &str, key: Key<'_>, epoch: i32) -> Result<()> {
    read(client, label, key, epoch)?;
    (0..=1).try_for_each(|version| client.send(label, version, &summarizes(key)).map(drop))
}

pub fn run(client: &mut Client, id: TopicId) -> Result<()> {
    let find = |key: &str| FindCoordinatorRequest::default().with_key_type(2).with_coordinator_keys(vec![s(key)]);
    // These keys cover the partitions of `__share_group_state`, whatever the topic id.
    for partition in 0..10 {
        classic::wait(client, "a share coordinator", |client| {
            client.call(6, &find(&format!("raw:{id}:{partition}")))?;
            let response = client.call(1, &summarizes(("raw", id, partition)))?;
            Ok(response.results.iter().flat_map(|it| &it.partitions).all(|it| [0, 3].contains(&it.error_code)))
        })?;
    }
    for key in [&format!("a:b:{id}:0"), "a", &format!(" :{id}:0"), "a:topic:0", &format!("a:{id}:x")] {
        client.send("a share partition", 6, &find(key))?;
    }
    client.send("before v6", 5, &find(&format!("a:{id}:0")))?;

    let key = ("raw", id, 0);
    let unknown = TopicId::from_bytes([7; 16]);
    let cases = [("no state", key), ("partition -1", ("raw", id, -1)), ("no partition", ("raw", id, 9))];
    for (label, key) in cases.into_iter().chain([("no topic", ("raw", unknown, 0)), ("no group id", ("", id, 0))]) {
        show(client, label, key, 0)?;
        write(client, label, 1, key, (1, 0), (0, 0), &[])?;
        delete(client, label, key)?;
        initialize(client, label, key, 3, -1)?;
    }
    show(client, "initialized", key, 0)?;
    initialize(client, "epoch -1", key, -1, 0)?;
    read(client, "epoch -1", key, -1)?;
    write(client, "state epoch -1", 1, key, (-1, 0), (0, 0), &[])?;
    write(client, "leader epoch -1", 1, key, (3, -1), (0, 0), &[])?;
    let writes: [(_, _, _, &[Batch]); 6] = [
        ("the first", 1, (5, 0), &[(5, 20, 0, 1)]),
        ("overlapping", 1, (5, 3), &[(8, 9, 2, 1), (12, 12, 4, 1), (15, 30, 0, 2)]),
        ("late", 1, (2, 9), &[(2, 16, 0, 1)]),
        ("a lower count", 1, (5, 1), &[]),
        ("without a start offset or a count", 0, (-1, -1), &[(31, 31, 0, 2)]),
        ("a higher start offset", 1, (9, 2), &[]),
    ];
    for (label, version, progress, batches) in writes {
        write(client, label, version, key, (3, 0), progress, batches)?;
        show(client, label, key, 0)?;
    }
    show(client, "a new leader", key, 4)?;
    read(client, "the old leader", key, 3)?;
    write(client, "the old leader", 1, key, (3, 3), (20, 0), &[])?;
    write(client, "an old state", 1, key, (2, 4), (20, 0), &[])?;
    write(client, "a leader epoch from the future", 1, key, (3, 9), (10, 1), &[])?;
    initialize(client, "an old state", key, 2, 0)?;
    initialize(client, "the same state", key, 3, 10)?;
    show(client, "reset in the same epoch", key, 4)?;
    initialize(client, "a new state", key, 4, 1)?;
    read(client, "the old leader and a new state", key, 3)?;
    show(client, "replaced", key, 4)?;
    delete(client, "with state", key)?;
    show(client, "deleted", key, 4)
}
