//! A consumer that follows a row's settings, and reads the topic from its start to its end.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};

use super::counts::{Count, Counts};
use super::stage::{LEADER, Stage, TOPIC};
use crate::kit::Stopwatch;
use crate::raw::leader::EARLIEST;
use crate::raw::{admin, frames, record, split_batches};
use crate::wait::TIMEOUT;

/// So long that no busy machine takes it for a fetch.
const WAIT_MS: i32 = 5_000;
/// After so many, the consumer stops waiting.
const MAX_EXPIRED_WAITS: u64 = 2;

/// Reads all partitions, and counts the records among `written` that are missing.
pub fn read(stage: &Stage<'_>, written: &[usize]) -> Result<Counts> {
    ensure!(!written.is_empty(), "nothing was written");
    let mut connection = stage.connect()?;
    let ends = admin::end_offsets(&mut connection, TOPIC, stage.row.partitions)?;
    let mut request = first_request(stage)?;
    let mut missing = BTreeSet::from_iter(written.iter().copied());
    let mut requests = 0;
    let mut expired_waits = 0;
    let mut bytes_left = stage.kib_kept(LEADER)? << 10;
    let since = Stopwatch::start();
    while request.topics[0].partitions.iter().any(|it| Some(it.fetch_offset) < ends[it.partition as usize]) {
        ensure!(since.left_of(TIMEOUT).is_some(), "the consumer does not reach {ends:?}");
        // At the end of the backlog, every broker waits.
        if bytes_left < 2 * u64::try_from(request.min_bytes)? || expired_waits == MAX_EXPIRED_WAITS {
            request.min_bytes = 1;
        }
        let sent = Stopwatch::start();
        let response = connection.call(frames::FETCH, &request)?;
        requests += 1;
        expired_waits += u64::from(sent.elapsed() >= Duration::from_millis(WAIT_MS as u64 * 9 / 10));
        let partitions = &mut request.topics[0].partitions;
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            ensure!(data.error_code == 0, "Fetch returned error {}", data.error_code);
            let wanted = partitions
                .iter_mut()
                .find(|it| it.partition == data.partition_index)
                .context("a partition too many")?;
            for batch in split_batches(data.records.as_deref().unwrap_or_default()) {
                wanted.fetch_offset = batch.base + batch.offsets;
                bytes_left = bytes_left.saturating_sub(batch.bytes.len() as u64);
                for number in numbers_in(batch.bytes)? {
                    missing.remove(&number);
                }
            }
        }
        // As real consumers do, so that each partition is the first at times.
        partitions.rotate_left(1);
    }
    Ok(Counts::default()
        .with(Count::Lost, missing.len() as u64)
        .with(Count::ExpiredWaits, expired_waits)
        .with(Count::Requests, requests))
}

fn first_request(stage: &Stage<'_>) -> Result<FetchRequest> {
    let settings = &stage.row.consumer;
    let mut topic = FetchTopic::default().with_topic(admin::name(TOPIC));
    for (index, start) in (0..).zip(admin::offsets_at(&mut stage.connect()?, TOPIC, stage.row.partitions, EARLIEST)?) {
        let partition =
            FetchPartition::default().with_partition(index).with_fetch_offset(start.context("no start offset")?);
        topic.partitions.push(partition.with_partition_max_bytes(settings.get("max.partition.fetch.bytes", 1 << 20)?));
    }
    Ok(FetchRequest::default()
        .with_min_bytes(settings.get("fetch.min.bytes", 1)?)
        .with_max_bytes(settings.get("fetch.max.bytes", 50 << 20)?)
        .with_max_wait_ms(settings.get("fetch.max.wait.ms", WAIT_MS)?)
        .with_isolation_level((settings.text("isolation.level") == Some("read_committed")).into())
        .with_topics(vec![topic]))
}

/// Returns the numbers of the records in a batch. A marker has none.
fn numbers_in(batch: &[u8]) -> Result<Vec<usize>> {
    let keys = record::read(batch)?.into_iter().flat_map(|batch| batch.records).filter_map(|record| record.key);
    Ok(keys.filter_map(|key| String::from_utf8_lossy(&key).parse().ok()).collect())
}
