//! State that a broker keeps across a restart: records, indexes, leader epochs, producers.

use anyhow::Result;
use kafka_protocol::messages::InitProducerIdRequest;

use super::batches::draft;
use super::client::{Client, Step};
use super::requests::{fetch, fetch_partition, list_offsets, produce, set, topic, topic_with};
use super::{descriptions, fetches, offsets};
use crate::kit::Broker;

const NOT_ENOUGH_REPLICAS: i16 = 19;

pub fn run(broker: Broker) -> Result<Vec<Step>> {
    let mut client = Client::new(broker)?;
    let client = &mut client;
    client.start_part("restart");
    client.create(&[topic("o", 2), topic_with("o-zstd", 1, &[("compression.type", "zstd")]), topic("idle", 1)])?;
    fetches::write_indexed(client, "indexed")?;
    for round in 0..3 {
        for n in 0..3 {
            let (time, sequence) = (100 * (i64::from(round) * 3 + n), i32::try_from(n)? * 2 + round * 6);
            client.send(&format!("{round} {n} write"), 9, &produce("o", 0, draft(&[time, time + 1]).bytes()?))?;
            client.send(
                &format!("{round} {n} idempotent"),
                9,
                &produce("o", 1, draft(&[time, time + 50]).producer(3, 0, sequence).bytes()?),
            )?;
            // Send a gzip batch, which the broker recompresses with zstd.
            client.send(
                &format!("{round} {n} zstd"),
                9,
                &produce("o-zstd", 0, draft(&[time]).compressed(1).bytes()?),
            )?;
        }
        client.call(1, &set(2, "idle", &[("retention.ms", 0, Some(&round.to_string()))]))?;
        client.restart()?;
        for time in [-1, -2, -3, 0, 100, 151, 401, 1000] {
            for v in [3, 10] {
                client.send(&format!("{round} time {time}"), v, &list_offsets("o", &[(0, time), (1, time)]))?;
            }
        }
        fetches::each_offset(client, "indexed", &round.to_string())?;
        offsets::epochs(client)?;
        descriptions::producers(client, "o", &[0, 1])?;
        let duplicate = draft(&[1, 2]).producer(3, 0, 4 + round * 6).bytes()?;
        let (label, duplicate) = (format!("{round} a duplicate from before the restart"), produce("o", 1, duplicate));
        let first = client.send(&label, 9, &duplicate)?;
        // The producer has expired, so Ottla has it retry once: see docs/reference/differences.md.
        let mut partitions = first.iter().flat_map(|it| &it.responses).flat_map(|it| &it.partition_responses);
        if partitions.any(|it| it.error_code == NOT_ENOUGH_REPLICAS) {
            client.discard_last_step();
            client.send(&label, 9, &duplicate)?;
        }
        client.send(&format!("{round} a stale epoch"), 9, &produce("o", 1, draft(&[1]).producer(3, -1, 0).bytes()?))?;
        client.send(&format!("{round} a gap"), 9, &produce("o", 1, draft(&[1]).producer(3, 0, 90).bytes()?))?;
        for epoch in 0..4 {
            for v in [11, 12] {
                let part = fetch_partition(0, 3).with_current_leader_epoch(epoch);
                client.fetch(&format!("{round} epoch {epoch}"), v, &fetch("o", vec![part]))?;
            }
            let part = fetch_partition(0, 6).with_last_fetched_epoch(epoch);
            client.fetch(&format!("{round} last fetched epoch {epoch}"), 12, &fetch("o", vec![part]))?;
        }
        client.fetch(&format!("{round} all"), 11, &fetch("o", vec![fetch_partition(0, 0), fetch_partition(1, 0)]))?;
        client.fetch(
            &format!("{round} session from before the restart"),
            11,
            &fetch("o", vec![]).with_session_id(1).with_session_epoch(1),
        )?;
        let init_producer_id =
            InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(1000);
        while client.call(4, &init_producer_id)?.error_code != 0 {
            crate::pause::short();
        }
        client.send(&format!("{round} producer id"), 4, &init_producer_id)?;
    }
    Ok(client.take_steps())
}
