//! ListOffsets, OffsetForLeaderEpoch and DeleteRecords.

use anyhow::Result;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{BrokerId, DeleteRecordsRequest, ListOffsetsResponse, OffsetForLeaderEpochRequest};

use super::batches::draft;
use super::client::Client;
use super::requests::{fetch, fetch_partition, list_offsets, name, produce, topic, topic_with};

const TIMES: &[i64] = &[
    -1,
    -2,
    -3,
    -4,
    -5,
    -6,
    -7,
    -100,
    i64::MIN,
    0,
    1,
    99,
    100,
    101,
    149,
    150,
    151,
    199,
    200,
    201,
    250,
    300,
    301,
    999,
    1000,
    1001,
    i64::MAX,
];

pub fn run(client: &mut Client) -> Result<()> {
    client.create(&[
        topic("o", 4),
        topic_with("o-stamped", 1, &[("message.timestamp.type", "LogAppendTime")]),
        topic_with("o-rolls", 1, &[("segment.bytes", "1048576"), ("index.interval.bytes", "0")]),
    ])?;
    for codec in 0..=4 {
        for times in [&[100, 150, 120][..], &[200], &[150, 300, 300], &[50]] {
            client.call(9, &produce("o", i32::from(codec % 3), draft(times).compressed(codec).bytes()?))?;
        }
        client.call(9, &produce("o-stamped", 0, draft(&[100, 150]).compressed(codec).bytes()?))?;
    }
    for n in 0..40 {
        let big = draft(&[n * 100, n * 100 - 50]).with(|it| it.records[0].value = Some(vec![0; 100_000]));
        client.call(9, &produce("o-rolls", 0, big.bytes()?))?;
    }
    list_all(client, "at first")?;
    delete_records(client)?;
    list_all(client, "after deletions")?;
    epochs(client)
}

fn list_all(client: &mut Client, when: &str) -> Result<()> {
    for v in 1..=10 {
        for time in TIMES {
            let parts: Vec<(i32, i64)> = (0..4).map(|part| (part, *time)).collect();
            client.send_sorted(&format!("{when} time {time}"), v, &list_offsets("o", &parts), by_index)?;
            // Skip MAX_TIMESTAMP: with LogAppendTime, the result depends on the clock.
            if *time == -3 {
                continue;
            }
            client.send_sorted(
                &format!("{when} LogAppendTime, time {time}"),
                v,
                &list_offsets("o-stamped", &[(0, *time)]),
                by_index,
            )?;
        }
        for isolation in [1, 2, -1] {
            for time in [-1, -3, 300] {
                let request = list_offsets("o", &[(0, time)]).with_isolation_level(isolation);
                client.send_sorted(&format!("{when} isolation {isolation} time {time}"), v, &request, by_index)?;
            }
        }
        for (label, requested) in [("partition 9", (9, -1)), ("partition -1", (-1, -1))] {
            client.send_sorted(&format!("{when} {label}"), v, &list_offsets("o", &[requested]), by_index)?;
        }
        client.send_sorted(&format!("{when} twice"), v, &list_offsets("o", &[(0, -1), (0, -2), (1, -1)]), by_index)?;
        let mut topic_twice = list_offsets("o", &[(0, -1)]);
        topic_twice.topics.extend(list_offsets("o", &[(0, -1)]).topics);
        client.send_sorted(&format!("{when} topic twice"), v, &topic_twice, by_index)?;
        client.send_sorted(&format!("{when} unknown topic"), v, &list_offsets("nobody", &[(0, -1)]), by_index)?;
        client.send_sorted(&format!("{when} empty name"), v, &list_offsets("", &[(0, -1)]), by_index)?;
        client.send_sorted(&format!("{when} no partitions"), v, &list_offsets("o", &[]), by_index)?;
        client.send_sorted(&format!("{when} no topics"), v, &list_offsets("o", &[]).with_topics(vec![]), by_index)?;
        for replica in [-2, -3, 0, 7] {
            client.send(
                &format!("{when} replica {replica}"),
                v,
                &list_offsets("o", &[(0, -1)]).with_replica_id(BrokerId(replica)),
            )?;
        }
        for epoch in [0, 1, 9, -2] {
            let mut request = list_offsets("o", &[(0, -1)]);
            request.topics[0].partitions[0].current_leader_epoch = epoch;
            client.send_sorted(&format!("{when} epoch {epoch}"), v, &request, by_index)?;
        }
    }
    // ListOffsets v11 only adds a special timestamp value (KIP-1023).
    for time in [-1, -2, -6, -7, 150] {
        client.send_filtered(&format!("{when} time {time}"), 11, &list_offsets("o", &[(0, time)]), |_| true)?;
    }
    for time in (-100..4000).step_by(250) {
        client.send(&format!("{when} many segments, time {time}"), 7, &list_offsets("o-rolls", &[(0, time)]))?;
    }
    client.send(&format!("{when} many segments, max timestamp"), 7, &list_offsets("o-rolls", &[(0, -3)]))?;
    Ok(())
}

/// Sorts the partitions: Apache Kafka returns rejected ones first and the rest in arbitrary order.
fn by_index(it: &mut ListOffsetsResponse) {
    it.topics.iter_mut().for_each(|it| it.partitions.sort_by_key(|it| it.partition_index));
}

fn delete_records(client: &mut Client) -> Result<()> {
    for v in 0..=2 {
        let request = |topic: &str, requested: &[(i32, i64)]| {
            let parts = requested.iter().map(|(part, offset)| {
                DeleteRecordsPartition::default().with_partition_index(*part).with_offset(*offset)
            });
            let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(parts.collect());
            DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(5_000)
        };
        let n = i64::from(v);
        for (label, request) in [
            ("no topics", request("o", &[]).with_topics(vec![])),
            ("no partitions", request("o", &[])),
            ("unknown topic", request("nobody", &[(0, 1)])),
            ("empty name", request("", &[(0, 1)])),
            ("unknown partition", request("o", &[(9, 1)])),
            ("negative partition", request("o", &[(-1, 1)])),
            ("to 0", request("o", &[(0, 0)])),
            ("negative offset", request("o", &[(0, -2)])),
            ("above the end", request("o", &[(0, 10_000)])),
            ("into a batch", request("o", &[(0, 1 + n)])),
            ("below the log start offset", request("o", &[(0, 0)])),
            ("to the log start offset", request("o", &[(0, 1 + n)])),
            ("partition twice", request("o", &[(1, 1 + n), (1, 2 + n)])),
            ("all of an empty partition", request("o", &[(3, -1)])),
            ("several segments", request("o-rolls", &[(0, 30 + n)])),
            ("the metadata log", request("__cluster_metadata", &[(0, 1)])),
            ("timeout 0", request("o", &[(0, 2 + n)]).with_timeout_ms(0)),
        ] {
            client.send_sorted(label, v, &request, |it| {
                it.topics.iter_mut().for_each(|it| it.partitions.sort_by_key(|it| it.partition_index))
            })?;
        }
        for offset in 0..4 {
            client.fetch(
                &format!("after deletion, from {offset}"),
                11,
                &fetch("o", vec![fetch_partition(0, offset)]),
            )?;
        }
        if v == 2 {
            client.send("all records", v, &request("o", &[(2, -1)]))?;
            client.fetch("all records are deleted", 11, &fetch("o", vec![fetch_partition(2, 0)]))?;
        }
    }
    Ok(())
}

pub fn epochs(client: &mut Client) -> Result<()> {
    for v in 2..=4 {
        for current in [-1, 0, 1, 2, 9, -2] {
            for leader_epoch in [-1, 0, 1, 2, 9, -2, i32::MAX] {
                for part in [0, 1] {
                    let requested = OffsetForLeaderPartition::default()
                        .with_partition(part)
                        .with_current_leader_epoch(current)
                        .with_leader_epoch(leader_epoch);
                    let topic = OffsetForLeaderTopic::default().with_topic(name("o")).with_partitions(vec![requested]);
                    let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
                    let request = if v >= 3 { request.with_replica_id(BrokerId(-1)) } else { request };
                    client.send(&format!("partition {part} current {current} leader {leader_epoch}"), v, &request)?;
                }
            }
        }
        let part = OffsetForLeaderPartition::default().with_current_leader_epoch(-1);
        let request = |topic: &str, parts: Vec<OffsetForLeaderPartition>| {
            let topic = OffsetForLeaderTopic::default().with_topic(name(topic)).with_partitions(parts);
            let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
            if v >= 3 { request.with_replica_id(BrokerId(-1)) } else { request }
        };
        client.send("no topics", v, &request("o", vec![]).with_topics(vec![]))?;
        client.send("no partitions", v, &request("o", vec![]))?;
        client.send("unknown topic", v, &request("nobody", vec![part.clone()]))?;
        client.send("unknown partition", v, &request("o", vec![part.clone().with_partition(9)]))?;
        client.send("partition twice", v, &request("o", vec![part.clone(), part.clone()]))?;
        let request = request("o", vec![part.clone()]);
        client.send("replica 7", v, &if v >= 3 { request.with_replica_id(BrokerId(7)) } else { request })?;
    }
    Ok(())
}
