//! Fetch: size limits, leader epochs, fetch sessions.

use anyhow::Result;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic, ReplicaState};
use kafka_protocol::messages::{BrokerId, FetchRequest};
use uuid::Uuid;

use super::batches::draft;
use super::client::Client;
use super::requests::{fetch, fetch_partition as part, list_offsets, name, produce, topic, topic_with};
use super::topics::UNKNOWN_ID;

pub fn run(client: &mut Client) -> Result<()> {
    client.create(&[topic("f", 3), topic("f-empty", 1), topic("f-other", 1)])?;
    for n in 0..6 {
        let batch = draft(&[n * 10, n * 10 + 1, n * 10 + 2]);
        client.call(9, &produce("f", 0, batch.bytes()?))?;
        client.call(9, &produce("f", 1, batch.compressed(1).bytes()?))?;
        client.call(9, &produce("f-other", 0, draft(&[n]).bytes()?))?;
    }
    single(client)?;
    sessions(client)?;
    deleted(client)?;
    write_indexed(client, "f-indexed")?;
    each_offset(client, "f-indexed", "")
}

/// Creates a topic with an index entry for every batch but the first, so that a wrong index lookup is noticed.
pub fn write_indexed(client: &mut Client, topic: &str) -> Result<()> {
    client.create(&[topic_with(topic, 1, &[("index.interval.bytes", "0")])])?;
    for n in 0..INDEXED {
        let times: &[i64] = if n % 3 == 0 { &[n * 10, n * 10 + 1] } else { &[n * 10] };
        client.call(9, &produce(topic, 0, draft(times).bytes()?))?;
    }
    Ok(())
}

/// Looks up each record by offset and by timestamp. `when` is a prefix for the labels of the steps.
pub fn each_offset(client: &mut Client, topic: &str, when: &str) -> Result<()> {
    for offset in 0..INDEXED + INDEXED / 3 {
        let one = part(0, offset).with_partition_max_bytes(1);
        client.fetch(&format!("{when} indexed from {offset}"), 11, &fetch(topic, vec![one]))?;
    }
    for n in 0..INDEXED {
        for time in [n * 10, n * 10 + 1] {
            client.send(&format!("{when} indexed time {time}"), 5, &list_offsets(topic, &[(0, time)]))?;
        }
    }
    Ok(())
}

/// Number of batches that [`write_indexed`] writes.
const INDEXED: i64 = 30;

/// Returns a request with the topic's name or id, as the version needs.
fn versioned(v: i16, id: Uuid, topic: &str, parts: Vec<FetchPartition>) -> FetchRequest {
    let request = fetch(topic, parts);
    match v {
        ..13 => request,
        _ => by_id(request, id),
    }
}

fn by_id(mut request: FetchRequest, id: Uuid) -> FetchRequest {
    for topic in &mut request.topics {
        topic.topic = name("");
        topic.topic_id = id;
    }
    request
}

fn single(client: &mut Client) -> Result<()> {
    let id = client.id("f")?;
    for v in 4..=18 {
        let versioned = |parts: Vec<FetchPartition>| versioned(v, id, "f", parts);
        for offset in [0, 1, 2, 3, 17, 18, 19, -1, -2, i64::MAX] {
            client.fetch(&format!("from {offset}"), v, &versioned(vec![part(0, offset)]))?;
        }
        for max in [0, 1, 60, 100, 250, 300, 1 << 20, i32::MAX, -1] {
            client.fetch(
                &format!("partition max {max}"),
                v,
                &versioned(vec![part(0, 0).with_partition_max_bytes(max), part(1, 0)]),
            )?;
            client.fetch(&format!("max {max}"), v, &versioned(vec![part(0, 4), part(1, 4)]).with_max_bytes(max))?;
        }
        for (min, wait) in [(1, 0), (1 << 20, 20), (-1, 0), (0, -1), (i32::MAX, 10)] {
            client.fetch(
                &format!("min {min} wait {wait}"),
                v,
                &versioned(vec![part(0, 15)]).with_min_bytes(min).with_max_wait_ms(wait),
            )?;
        }
        for isolation in [1, 2, -1] {
            client.fetch(
                &format!("isolation {isolation}"),
                v,
                &versioned(vec![part(0, 15)]).with_isolation_level(isolation),
            )?;
        }
        for isolation in [0, 1] {
            let requested = versioned(vec![part(0, 18), part(1, 99), part(2, 0), part(9, 0)]);
            client.fetch(
                &format!("isolation {isolation} with no records to return"),
                v,
                &requested.with_isolation_level(isolation),
            )?;
        }
        client.fetch("unknown partition", v, &versioned(vec![part(9, 0), part(0, 15)]))?;
        client.fetch("negative partition", v, &versioned(vec![part(-1, 0)]))?;
        client.fetch("empty partition", v, &versioned(vec![part(2, 0)]))?;
        client.fetch("offset above the end of an empty partition", v, &versioned(vec![part(2, 1)]))?;
        client.fetch("partition twice", v, &versioned(vec![part(0, 15), part(0, 12)]))?;
        client.fetch("no partitions", v, &versioned(vec![]))?;
        client.fetch("no topics", v, &versioned(vec![]).with_topics(vec![]))?;
        let mut twice = versioned(vec![part(0, 15)]);
        twice.topics.extend(versioned(vec![part(1, 15)]).topics);
        client.fetch("topic twice", v, &twice)?;
        let unknown =
            if v < 13 { fetch("nobody", vec![part(0, 0)]) } else { by_id(versioned(vec![part(0, 0)]), UNKNOWN_ID) };
        client.fetch("unknown topic", v, &unknown)?;
        let none = if v < 13 { fetch("", vec![part(0, 0)]) } else { by_id(versioned(vec![part(0, 0)]), Uuid::nil()) };
        client.fetch("empty topic name or id", v, &none)?;
        let mut mixed = versioned(vec![part(0, 15)]);
        mixed.topics.extend(unknown.topics.clone());
        client.fetch("known and unknown topic", v, &mixed)?;
        for epoch in [0, 1, 100, -1, -2] {
            client.fetch(
                &format!("current epoch {epoch}"),
                v,
                &versioned(vec![part(0, 15).with_current_leader_epoch(epoch)]),
            )?;
        }
        if v >= 12 {
            for epoch in [0, 1, 5, -1, -2] {
                let requested = part(0, 15).with_last_fetched_epoch(epoch);
                client.fetch(&format!("last fetched epoch {epoch}"), v, &versioned(vec![requested.clone()]))?;
                client.fetch(
                    &format!("last fetched epoch {epoch}, current epoch 0"),
                    v,
                    &versioned(vec![requested.with_current_leader_epoch(0)]),
                )?;
            }
            let above_end = part(0, 30).with_last_fetched_epoch(0);
            client.fetch("offset above the end, with a last fetched epoch", v, &versioned(vec![above_end]))?;
        }
        for replica in [-2, 7, 8, 100] {
            let request = versioned(vec![part(0, 15)]);
            let request = if v < 15 {
                request.with_replica_id(BrokerId(replica))
            } else {
                request.with_replica_state(ReplicaState::default().with_replica_id(BrokerId(replica)))
            };
            client.fetch(&format!("replica {replica}"), v, &request)?;
        }
        if v >= 12 {
            let cluster = versioned(vec![part(0, 15)]).with_cluster_id(Some(super::requests::s("another")));
            client.fetch("another cluster", v, &cluster)?;
        }
        if v >= 11 {
            client.fetch("a rack", v, &versioned(vec![part(0, 15)]).with_rack_id(super::requests::s("r")))?;
        }
        if v >= 7 {
            for (session, epoch) in
                [(0, -1), (0, 0), (0, 1), (5, 1), (5, 0), (5, -1), (0, -2), (0, i32::MAX), (-1, 0), (-1, 1)]
            {
                let request = versioned(vec![part(0, 15)]).with_session_id(session).with_session_epoch(epoch);
                client.fetch(&format!("session {session} epoch {epoch}"), v, &request)?;
            }
        }
    }
    Ok(())
}

fn sessions(client: &mut Client) -> Result<()> {
    for v in [7, 12, 13, 16, 18] {
        let (f, empty, other) = (client.id("f")?, client.id("f-empty")?, client.id("f-other")?);
        let start = |v: i16| {
            let mut request = versioned(v, f, "f", vec![part(0, 15), part(1, 15), part(2, 0)]).with_session_epoch(0);
            request.topics.extend(versioned(v, empty, "f-empty", vec![part(0, 0)]).topics);
            request
        };
        let Some(first) = client.fetch("opens a session", v, &start(v))? else { continue };
        let session_id = first.session_id;
        let next = |epoch: i32, topics: Vec<FetchTopic>| {
            start(v).with_topics(topics).with_session_id(session_id).with_session_epoch(epoch)
        };
        let forget = |topic: &str, id: Uuid, partitions: &[i32]| {
            let it = ForgottenTopic::default().with_partitions(partitions.to_vec());
            if v < 13 { it.with_topic(name(topic)) } else { it.with_topic_id(id) }
        };
        client.fetch("no changes", v, &next(1, vec![]))?;
        client.fetch("new fetch offsets", v, &next(2, versioned(v, f, "f", vec![part(0, 18), part(1, 18)]).topics))?;
        client.fetch("no new records", v, &next(3, vec![]))?;
        client.call(9, &produce("f", 2, draft(&[1]).bytes()?))?;
        client.fetch("new records", v, &next(4, vec![]))?;
        client.fetch("a stale session epoch", v, &next(4, vec![]))?;
        client.fetch("a future session epoch", v, &next(9, vec![]))?;
        client.fetch("the right session epoch", v, &next(5, versioned(v, f, "f", vec![part(2, 0)]).topics))?;
        client.fetch("adds a topic", v, &next(6, versioned(v, other, "f-other", vec![part(0, 4)]).topics))?;
        client.fetch(
            "adds an unknown topic",
            v,
            &next(7, versioned(v, UNKNOWN_ID, "nobody", vec![part(0, 4)]).topics),
        )?;
        client.fetch("returns the error again", v, &next(8, vec![]))?;
        client.fetch(
            "forgets the unknown topic",
            v,
            &next(9, vec![]).with_forgotten_topics_data(vec![forget("nobody", UNKNOWN_ID, &[0])]),
        )?;
        client.fetch(
            "forgets partitions of two topics",
            v,
            &next(10, vec![])
                .with_forgotten_topics_data(vec![forget("f", f, &[0, 1, 9]), forget("f-other", other, &[0])]),
        )?;
        client.fetch(
            "forgets a topic that is not in the session",
            v,
            &next(11, vec![]).with_forgotten_topics_data(vec![forget("x", UNKNOWN_ID, &[0])]),
        )?;
        client.fetch("an offset out of range", v, &next(12, versioned(v, f, "f", vec![part(2, 99)]).topics))?;
        client.fetch("again out of range", v, &next(13, vec![]))?;
        client.fetch("adds an unknown partition", v, &next(14, versioned(v, f, "f", vec![part(77, 0)]).topics))?;
        if v >= 13 {
            client.fetch(
                "topic names in a session that uses ids",
                12,
                &next(15, vec![]).with_session_id(session_id),
            )?;
        } else {
            client.fetch(
                "topic ids in a session that uses names",
                13,
                &next(15, vec![]).with_session_id(session_id),
            )?;
        }
        client.fetch("continues after mixing names and ids", v, &next(16, vec![]))?;
        client.fetch("closes the session", v, &next(-1, vec![]))?;
        client.fetch("uses the closed session", v, &next(17, vec![]))?;
        let Some(again) = client.fetch("opens a second session", v, &start(v))? else { continue };
        let replacement = start(v).with_session_id(again.session_id).with_session_epoch(0);
        client.fetch("replaces the second session", v, &replacement)?;
        client.fetch("the replaced session", v, &next(1, vec![]).with_session_id(again.session_id))?;
        client.fetch("opens a session without topics", v, &start(v).with_topics(vec![]))?;
    }
    Ok(())
}

/// A fetch session continues while one of its topics is deleted and created again.
fn deleted(client: &mut Client) -> Result<()> {
    for v in [12, 13, 18] {
        client.create(&[topic("f-gone", 2)])?;
        client.call(9, &produce("f-gone", 0, draft(&[1]).bytes()?))?;
        let (gone, other) = (client.id("f-gone")?, client.id("f-other")?);
        let mut start = versioned(v, gone, "f-gone", vec![part(0, 1)]).with_session_epoch(0);
        start.topics.extend(versioned(v, other, "f-other", vec![part(0, 6)]).topics);
        let Some(first) = client.fetch("opens with a topic that will be deleted", v, &start)? else { continue };
        let next = |epoch: i32, topics: Vec<FetchTopic>| {
            start.clone().with_topics(topics).with_session_id(first.session_id).with_session_epoch(epoch)
        };
        client.delete(&["f-gone"])?;
        client.fetch("the topic is deleted", v, &next(1, vec![]))?;
        client.fetch(
            "another partition of the deleted topic",
            v,
            &next(2, versioned(v, gone, "f-gone", vec![part(1, 0)]).topics),
        )?;
        client.fetch("a new session with the deleted topic", v, &start)?;
        client.create(&[topic("f-gone", 1)])?;
        client.fetch("the topic is recreated", v, &next(3, vec![]))?;
        client.fetch(
            "partition 0 after the topic is recreated",
            v,
            &next(4, versioned(v, gone, "f-gone", vec![part(0, 1)]).topics),
        )?;
        client.delete(&["f-gone"])?;
        client.fetch("the new topic is deleted too", v, &next(5, vec![]))?;
    }
    Ok(())
}
