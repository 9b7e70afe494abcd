//! Produce: malformed batches of every kind, all versions, recompression, and idempotent producers' sequence numbers.

use anyhow::Result;
use bytes::Bytes;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse, TransactionalId};

use super::batches::{DraftBatch, draft};
use super::client::Client;
use super::requests::{fetch, fetch_partition, list_offsets, name, produce, s, topic, topic_with};
use super::topics::UNKNOWN_ID;
use crate::kit::stopwatch::now_ms;

pub fn run(client: &mut Client) -> Result<()> {
    faults(client)?;
    versions(client)?;
    recompression(client)?;
    producers(client)
}

fn flip(mut bytes: Vec<u8>, at: usize) -> Vec<u8> {
    if let Some(byte) = bytes.get_mut(at) {
        *byte ^= 1;
    }
    bytes
}

fn put(mut bytes: Vec<u8>, at: usize, new: &[u8]) -> Vec<u8> {
    bytes.iter_mut().skip(at).zip(new).for_each(|(old, new)| *old = *new);
    bytes
}

fn faults(client: &mut Client) -> Result<()> {
    client.create(&[
        topic("p-plain", 2),
        topic_with("p-compact", 1, &[("cleanup.policy", "compact")]),
        topic_with("p-small", 1, &[("max.message.bytes", "200")]),
        topic_with(
            "p-strict",
            1,
            &[("message.timestamp.before.max.ms", "3600000"), ("message.timestamp.after.max.ms", "3600000")],
        ),
        topic_with(
            "p-stamped-strict",
            1,
            &[("message.timestamp.type", "LogAppendTime"), ("message.timestamp.before.max.ms", "3600000")],
        ),
        topic_with("p-zstd", 1, &[("compression.type", "zstd")]),
        topic_with("p-none", 1, &[("compression.type", "uncompressed")]),
        topic_with("p-isr", 1, &[("min.insync.replicas", "2")]),
    ])?;
    let now = i64::try_from(now_ms())?;
    let good = || draft(&[10, 20, 15]);
    let two = [good().bytes()?, draft(&[30]).bytes()?].concat();
    let changed = |change: fn(&mut DraftBatch)| good().with(change).bytes();
    let whole = good().bytes()?;
    let cases: Vec<(&str, Vec<u8>)> = vec![
        ("good", whole.clone()),
        ("empty", vec![]),
        ("few bytes", vec![0; 5]),
        ("17 zero bytes", vec![0; 17]),
        ("60 bytes", whole[..60].to_vec()),
        ("cut short", whole[..whole.len() - 1].to_vec()),
        ("bytes after the batch", [whole.clone(), vec![0; 5]].concat()),
        ("truncated second batch", [whole.clone(), whole[..30].to_vec()].concat()),
        ("two batches", two),
        ("wrong crc", flip(whole.clone(), 17)),
        ("flipped payload", flip(whole.clone(), 65)),
        ("length too short", put(whole.clone(), 8, &40i32.to_be_bytes())),
        ("length 0", put(whole.clone(), 8, &0i32.to_be_bytes())),
        ("length negative", put(whole.clone(), 8, &(-1i32).to_be_bytes())),
        ("length too long", put(whole.clone(), 8, &4000i32.to_be_bytes())),
        ("magic 0", changed(|it| it.magic = 0)?),
        ("magic 1", changed(|it| it.magic = 1)?),
        ("magic 3", changed(|it| it.magic = 3)?),
        ("magic -1", changed(|it| it.magic = -1)?),
        ("base offset 5", changed(|it| it.base = 5)?),
        ("base offset -1", changed(|it| it.base = -1)?),
        ("leader epoch 9", changed(|it| it.epoch = 9)?),
        ("count too low", changed(|it| it.count = Some(2))?),
        ("count too high", changed(|it| it.count = Some(4))?),
        ("count 0", changed(|it| it.count = Some(0))?),
        ("count -1", changed(|it| it.count = Some(-1))?),
        ("count and delta too high", changed(|it| (it.count, it.last_delta) = (Some(4), Some(3)))?),
        ("count and delta too low", changed(|it| (it.count, it.last_delta) = (Some(2), Some(1)))?),
        ("last delta too low", changed(|it| it.last_delta = Some(1))?),
        ("last delta too high", changed(|it| it.last_delta = Some(9))?),
        ("last delta negative", changed(|it| it.last_delta = Some(-1))?),
        ("no records", changed(|it| it.records.clear())?),
        ("no records, count 1", changed(|it| (it.records, it.count, it.last_delta) = (vec![], Some(1), Some(0)))?),
        ("offsets with a gap", changed(|it| it.records[1].offset = 7)?),
        ("duplicate offsets", changed(|it| it.records[1].offset = 0)?),
        ("first offset not 0", changed(|it| it.records[0].offset = 1)?),
        ("offsets negative", changed(|it| it.records[0].offset = -1)?),
        ("bytes after the records", changed(|it| it.tail = vec![0; 3])?),
        ("a record too short", changed(|it| it.tail = vec![2])?),
        ("control", changed(|it| it.attributes = 0x20)?),
        ("transactional", changed(|it| it.attributes = 0x10)?),
        ("transactional with a producer", good().producer(4000, 0, 0).with(|it| it.attributes = 0x10).bytes()?),
        ("LogAppendTime from a client", changed(|it| it.attributes = 0x08)?),
        ("unknown attribute bits", changed(|it| it.attributes = 0x100)?),
        ("delete horizon", changed(|it| it.attributes = 0x40)?),
        ("max time too low", changed(|it| it.max_time = Some(12))?),
        ("max time too high", changed(|it| it.max_time = Some(999))?),
        ("max time -1", changed(|it| it.max_time = Some(-1))?),
        ("base time -1", changed(|it| it.base_time = -1)?),
        ("base time negative", changed(|it| it.base_time = -100)?),
        ("no key", good().without_keys().bytes()?),
        ("null value", changed(|it| it.records[0].value = None)?),
        (
            "headers",
            changed(|it| {
                it.records[0].headers =
                    vec![("a".into(), Some("b".into())), ("a".into(), None), (String::new(), Some(String::new()))]
            })?,
        ),
        ("producer without epoch", good().producer(4001, -1, 0).bytes()?),
        ("producer without sequence", good().producer(4002, 0, -1).bytes()?),
        ("epoch without producer", good().producer(-1, 0, -1).bytes()?),
        ("sequence without producer", good().producer(-1, -1, 5).bytes()?),
        (
            "two batches of a producer",
            [good().producer(4003, 0, 0).bytes()?, good().producer(4003, 0, 3).bytes()?].concat(),
        ),
        ("gzip", good().compressed(1).bytes()?),
        ("snappy", good().compressed(2).bytes()?),
        ("lz4", good().compressed(3).bytes()?),
        ("zstd", good().compressed(4).bytes()?),
        ("codec 5", good().compressed(5).bytes()?),
        ("codec 7", good().compressed(7).bytes()?),
        ("invalid gzip", good().bytes().map(|it| put(it, 21, &[0, 1])).map(resealed)?),
        ("invalid snappy", good().bytes().map(|it| put(it, 21, &[0, 2])).map(resealed)?),
        ("invalid lz4", good().bytes().map(|it| put(it, 21, &[0, 3])).map(resealed)?),
        ("invalid zstd", good().bytes().map(|it| put(it, 21, &[0, 4])).map(resealed)?),
        ("gzip, count too high", changed(|it| (it.attributes, it.count) = (1, Some(4)))?),
        ("gzip, count too low", changed(|it| (it.attributes, it.count, it.last_delta) = (1, Some(2), Some(1)))?),
        // Not sent: a compressed batch whose offsets have a gap. Apache Kafka fails on it with UNKNOWN_SERVER_ERROR.
        ("gzip, bytes after the records", changed(|it| (it.attributes, it.tail) = (1, vec![0; 3]))?),
        ("gzip, no key", good().without_keys().compressed(1).bytes()?),
        ("gzip, max time too low", changed(|it| (it.attributes, it.max_time) = (1, Some(12)))?),
        ("lz4, max time too high", changed(|it| (it.attributes, it.max_time) = (3, Some(999)))?),
        ("large", draft(&[1; 40]).bytes()?),
        ("large, zstd", draft(&[1; 40]).compressed(4).bytes()?),
        ("timestamp now", draft(&[now]).bytes()?),
        ("timestamp a day ago", draft(&[now - 86_400_000]).bytes()?),
        ("timestamp a day ahead", draft(&[now + 86_400_000]).bytes()?),
        ("second timestamp two days ahead", draft(&[now, now + 2 * 86_400_000]).bytes()?),
        ("largest timestamp", draft(&[i64::MAX]).bytes()?),
        ("timestamp -1", draft(&[-1]).bytes()?),
    ];
    for topic in ["p-plain", "p-compact", "p-small", "p-strict", "p-stamped-strict", "p-zstd", "p-none", "p-isr"] {
        for (label, records) in &cases {
            client.send(&format!("{topic} {label}"), 9, &produce(topic, 0, records.clone()))?;
        }
        client.send(&format!("end offset of {topic}"), 9, &list_offsets(topic, &[(0, -1)]))?;
        client.send(&format!("start of {topic}"), 9, &list_offsets(topic, &[(0, -2)]))?;
        client.fetch(&format!("all of {topic}"), 11, &fetch(topic, vec![fetch_partition(0, 0)]))?;
    }
    Ok(())
}

fn resealed(mut bytes: Vec<u8>) -> Vec<u8> {
    crate::raw::batch::update_crc(&mut bytes);
    bytes
}

/// Sends the same requests in Produce v3 to v13, with valid and invalid partitions, acks, topics and producers.
fn versions(client: &mut Client) -> Result<()> {
    client.create(&[topic("pv", 2), topic("pv-other", 1)])?;
    let id = client.id("pv")?;
    for v in 3..=13 {
        let to = |partition: i32, records: Option<Vec<u8>>| {
            PartitionProduceData::default().with_index(partition).with_records(records.map(Bytes::from))
        };
        let of = |parts: Vec<PartitionProduceData>| {
            let topic = TopicProduceData::default().with_partition_data(parts);
            if v < 13 { topic.with_name(name("pv")) } else { topic.with_topic_id(id) }
        };
        let request = |topics: Vec<TopicProduceData>| {
            ProduceRequest::default().with_acks(-1).with_timeout_ms(10_000).with_topic_data(topics)
        };
        let good = draft(&[1, 2]).bytes()?;
        let one = || of(vec![to(0, Some(good.clone()))]);
        client.send_sorted("good", v, &request(vec![one()]), by_index)?;
        client.send_sorted("acks 1", v, &request(vec![one()]).with_acks(1), by_index)?;
        client.send_without_response("acks 0", v, &request(vec![one()]).with_acks(0))?;
        client.send_without_response(
            "acks 0, wrong partition",
            v,
            &request(vec![of(vec![to(9, Some(good.clone()))])]).with_acks(0),
        )?;
        for acks in [2, -2, i16::MAX] {
            client.send_sorted(&format!("acks {acks}"), v, &request(vec![one()]).with_acks(acks), by_index)?;
        }
        client.send_sorted("no topics", v, &request(vec![]), by_index)?;
        client.send_sorted("no partitions", v, &request(vec![of(vec![])]), by_index)?;
        // Not sent: null records. Apache Kafka's handler fails on them and never responds.
        client.send_sorted("empty records", v, &request(vec![of(vec![to(0, Some(vec![]))])]), by_index)?;
        client.send_sorted("wrong partition", v, &request(vec![of(vec![to(2, Some(good.clone()))])]), by_index)?;
        client.send_sorted("negative partition", v, &request(vec![of(vec![to(-1, Some(good.clone()))])]), by_index)?;
        client.send_sorted(
            "two partitions",
            v,
            &request(vec![of(vec![to(0, Some(good.clone())), to(1, Some(good.clone()))])]),
            by_index,
        )?;
        client.send_sorted(
            "duplicate partition",
            v,
            &request(vec![of(vec![to(9, Some(good.clone())), to(9, Some(good.clone()))])]),
            by_index,
        )?;
        let unknown_partition = || of(vec![to(9, Some(good.clone()))]);
        client.send_sorted("duplicate topic", v, &request(vec![unknown_partition(), unknown_partition()]), by_index)?;
        let wrong = if v < 13 { one().with_name(name("nobody")) } else { one().with_topic_id(UNKNOWN_ID) };
        client.send_sorted("unknown topic", v, &request(vec![wrong]), by_index)?;
        let none = if v < 13 { one().with_name(name("")) } else { one().with_topic_id(uuid::Uuid::nil()) };
        client.send_sorted("empty topic name or id", v, &request(vec![none]), by_index)?;
        let bad = if v < 13 { one().with_name(name("bad name")) } else { one().with_name(name("pv")) };
        client.send_sorted("bad name", v, &request(vec![bad]), by_index)?;
        client.send_sorted("timeout -1", v, &request(vec![one()]).with_timeout_ms(-1), by_index)?;
        let zstd = draft(&[1, 2]).compressed(4).bytes()?;
        client.send_sorted("zstd", v, &request(vec![of(vec![to(0, Some(zstd))])]), by_index)?;
        let crc = flip(good.clone(), 17);
        client.send_sorted("wrong crc", v, &request(vec![of(vec![to(0, Some(crc))])]), by_index)?;
        let old = draft(&[1]).with(|it| it.magic = 1).bytes()?;
        client.send_sorted("magic 1", v, &request(vec![of(vec![to(0, Some(old))])]), by_index)?;
        let gap = draft(&[1, 2]).with(|it| it.records[1].offset = 7).bytes()?;
        client.send_sorted(
            "bad offsets",
            v,
            &request(vec![of(vec![to(0, Some(gap)), to(1, Some(good.clone()))])]),
            by_index,
        )?;
        let batch = draft(&[1, 2]).producer(5000, 0, 7).bytes()?;
        client.send_sorted("new producer at sequence 7", v, &request(vec![of(vec![to(1, Some(batch))])]), by_index)?;
        let first = draft(&[1, 2]).producer(6000 + i64::from(v), 3, 0).bytes()?;
        client.send_sorted("new producer at epoch 3", v, &request(vec![of(vec![to(1, Some(first))])]), by_index)?;
        let stale = draft(&[1, 2]).producer(6000 + i64::from(v), 2, 2).bytes()?;
        client.send_sorted("stale epoch", v, &request(vec![of(vec![to(1, Some(stale))])]), by_index)?;
        let gap = draft(&[1, 2]).producer(6000 + i64::from(v), 3, 9).bytes()?;
        client.send_sorted("sequence gap", v, &request(vec![of(vec![to(1, Some(gap))])]), by_index)?;
        let tx = draft(&[1]).producer(7000, 0, 0).with(|it| it.attributes = 0x10).bytes()?;
        client.send_sorted("transactional, no id", v, &request(vec![of(vec![to(0, Some(tx.clone()))])]), by_index)?;
        let request = request(vec![one()]).with_transactional_id(Some(TransactionalId(s("tx"))));
        client.send_sorted("transactional id, plain batch", v, &request, by_index)?;
    }
    client.fetch("all", 11, &fetch("pv", vec![fetch_partition(0, 0), fetch_partition(1, 0)]))?;
    Ok(())
}

/// Sorts the partitions: Apache Kafka returns them in hash map order.
fn by_index(it: &mut ProduceResponse) {
    it.responses.iter_mut().for_each(|it| it.partition_responses.sort_by_key(|it| it.index));
}

/// Produces batches in every codec to topics of every compression type and timestamp type, and reads them back.
fn recompression(client: &mut Client) -> Result<()> {
    for target in ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"] {
        for timestamp_type in ["CreateTime", "LogAppendTime"] {
            let topic = format!("pc-{target}-{timestamp_type}");
            client.create(&[topic_with(
                &topic,
                1,
                &[("compression.type", target), ("message.timestamp.type", timestamp_type)],
            )])?;
            for codec in 0..=4 {
                let batch = draft(&[50, 10, 70, 70]).compressed(codec).producer(9, 0, i32::from(codec) * 4);
                let with_headers =
                    draft(&[5, 6]).compressed(codec).with(|it| it.records[1].headers = vec![("h".into(), None)]);
                client.send(&format!("{topic} codec {codec}"), 9, &produce(&topic, 0, batch.bytes()?))?;
                client.send(&format!("{topic} codec {codec} again"), 9, &produce(&topic, 0, batch.bytes()?))?;
                client.send(
                    &format!("{topic} codec {codec} headers"),
                    9,
                    &produce(&topic, 0, with_headers.bytes()?),
                )?;
            }
            client.fetch(&format!("{topic} read"), 11, &fetch(&topic, vec![fetch_partition(0, 0)]))?;
            for v in [4, 7, 10] {
                let times = [(0, 0), (0, 6), (0, 50), (0, 51), (0, 70), (0, 71)];
                for time in times {
                    client.send(&format!("{topic} time {}", time.1), v, &list_offsets(&topic, &[time]))?;
                }
            }
        }
    }
    Ok(())
}

fn producers(client: &mut Client) -> Result<()> {
    client.create(&[topic("ps", 1)])?;
    // Producer id, epoch, base sequence, number of records.
    let steps: &[(i64, i16, i32, usize)] = &[
        (1, 0, 0, 3),
        (1, 0, 0, 3),
        (1, 0, 3, 2),
        (1, 0, 0, 3),
        (1, 0, 3, 2),
        (1, 0, 3, 1),
        (1, 0, 4, 1),
        (1, 0, 0, 2),
        (1, 0, 9, 1),
        (1, 0, 5, 1),
        (1, 0, 6, 1),
        (1, 0, 7, 1),
        (1, 0, 8, 1),
        (1, 0, 9, 1),
        (1, 0, 0, 3),
        (1, 0, 3, 2),
        (1, 0, 5, 1),
        (1, 0, 10, 1),
        (1, 0, 5, 1),
        (1, 1, 5, 1),
        (1, 1, 0, 1),
        (1, 0, 11, 1),
        (1, 1, 1, 1),
        (1, 3, 0, 2),
        (1, 2, 0, 1),
        (1, 3, 0, 2),
        (1, 3, 2, 1),
        (2, 0, 5, 1),
        (2, 0, 6, 1),
        (2, 0, 5, 1),
        (2, 5, 1, 1),
        (2, 5, 0, 1),
        (3, 0, i32::MAX - 1, 2),
        (3, 0, 0, 1),
        (3, 0, 1, 1),
        (4, 0, i32::MAX - 1, 4),
        (4, 0, 2, 1),
        (4, 0, i32::MAX - 1, 4),
        (5, 0, i32::MAX, 1),
        (5, 0, 0, 2),
        (5, 0, 1, 1),
        (5, 0, 2, 1),
        (6, i16::MAX, 0, 1),
        (6, 0, 0, 1),
        (7, 0, -2, 1),
        (-2, 0, 0, 1),
        (-2, 0, 1, 1),
        (8, -2, 0, 1),
    ];
    for (n, (id, epoch, sequence, count)) in steps.iter().enumerate() {
        let batch = draft(&vec![100; *count]).producer(*id, *epoch, *sequence).bytes()?;
        client.send(&format!("{n}: {id} {epoch} {sequence} {count}"), 9, &produce("ps", 0, batch)).map(drop)?;
    }
    client.fetch("all", 11, &fetch("ps", vec![fetch_partition(0, 0)]))?;
    super::descriptions::producers(client, "ps", &[0])
}
