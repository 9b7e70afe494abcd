//! A consumer of one partition with either isolation level. With `read_committed` it skips aborted records as real
//! clients do, using the abort markers and the list of aborted transactions in the Fetch response.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use history::{View, Written};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;

use super::TOPIC;
use crate::crash::node_failures::metadata_client::MetadataClient;
use crate::crash::node_failures::test_run::TestRun;
use crate::raw::record::{self, StoredBatch};
use crate::raw::{Connection, admin, frames, split_batches};

const TIMEOUT: Duration = Duration::from_secs(3);
const WAIT_MS: i32 = 300;
/// Time without a record after which the consumer looks up the leader again.
const LEADER_CHECK: Duration = Duration::from_secs(2);
/// The error codes that a leader change can cause. The consumer retries after them.
const RETRIABLE: [i16; 8] = [3, 5, 6, 9, 56, 74, 75, 78];
const CONTROL: i16 = 0x20;
const TRANSACTIONAL: i16 = 0x10;

/// Reads records into `view` until the test is over and all records have been read. If an error occurs, reports it to
/// `run` as a fault and stops.
pub fn run(run: &TestRun, mut view: View) -> View {
    let mut metadata_client = MetadataClient::new(run, usize::try_from(view.partition).unwrap_or_default());
    let mut position = 0;
    let result = run.retry_until_consumed(|| with_leader(run, &mut view, &mut position, &mut metadata_client));
    if let Err(why) = result {
        run.fault(format!("{} of partition {}: {why:#}", view.consumer, view.partition));
    }
    view
}

/// Consumes from the current leader. Returns true when done, false if the leader must be looked up again.
fn with_leader(
    run: &TestRun,
    view: &mut View,
    position: &mut i64,
    metadata_client: &mut MetadataClient<'_>,
) -> Result<bool> {
    let Ok((leader, epoch)) = metadata_client.leader_and_epoch(TOPIC, view.partition) else { return Ok(false) };
    let Ok(mut connection) = Connection::open_with_timeout(&leader, TIMEOUT) else { return Ok(false) };
    let mut last_progress = run.now();
    loop {
        let partition = FetchPartition::default()
            .with_partition(view.partition)
            .with_fetch_offset(*position)
            .with_current_leader_epoch(epoch)
            .with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default().with_topic(admin::name(TOPIC)).with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_max_wait_ms(WAIT_MS)
            .with_min_bytes(1)
            .with_isolation_level(i8::from(view.is_committed))
            .with_topics(vec![topic]);
        let is_over = run.is_over();
        let Ok(response) = connection.call(frames::FETCH, &request) else { return Ok(false) };
        let part = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
        let part = part.with_context(|| format!("Fetch returned error {}", response.error_code))?;
        match part.error_code {
            0 => {}
            code if RETRIABLE.contains(&code) => {
                metadata_client.skip_node();
                return Ok(false);
            }
            code => bail!("{leader} in epoch {epoch} returned error {code} for a fetch at offset {position}"),
        }
        if read(view, position, &part).with_context(|| format!("{leader} in epoch {epoch} at offset {position}"))? {
            last_progress = run.now();
        } else if is_over {
            return Ok(true);
        } else if run.now().saturating_sub(last_progress) > LEADER_CHECK {
            metadata_client.skip_node();
            return Ok(false);
        }
    }
}

/// Adds the records of a response to the view. Returns false if there are no batches.
fn read(view: &mut View, position: &mut i64, part: &PartitionData) -> Result<bool> {
    let bytes = part.records.as_deref().unwrap_or_default();
    let complete_len = split_batches(bytes).map(|batch| batch.bytes.len()).sum();
    let batches = record::read(bytes.get(..complete_len).unwrap_or_default())?;
    let mut aborted: Vec<(i64, i64)> =
        part.aborted_transactions.iter().flatten().map(|it| (it.first_offset, it.producer_id.0)).collect();
    aborted.sort_unstable();
    let mut aborted = aborted.into_iter().peekable();
    let mut aborted_producers = BTreeSet::new();
    for batch in &batches {
        let end = batch.base + i64::from(batch.last_delta) + 1;
        while let Some((_, producer)) = aborted.next_if(|(first, _)| *first < end) {
            aborted_producers.insert(producer);
        }
        if end <= *position {
            continue;
        }
        if batch.attributes & CONTROL != 0 {
            if !is_commit(batch)? {
                aborted_producers.remove(&batch.producer.id);
            }
        } else if !view.is_committed
            || batch.attributes & TRANSACTIONAL == 0
            || !aborted_producers.contains(&batch.producer.id)
        {
            for record in batch.records.iter().filter(|record| record.offset >= *position) {
                view.records.push((record.offset, Written::read(record.value.as_deref().unwrap_or_default())?));
            }
        }
        *position = end;
    }
    Ok(!batches.is_empty())
}

/// Returns true for a commit marker, and false for an abort marker.
fn is_commit(batch: &StoredBatch) -> Result<bool> {
    let key = batch.records.first().and_then(|record| record.key.as_deref()).context("the marker has no key")?;
    ensure!(matches!(key, [_, _, 0, 0 | 1]), "the control record has an unknown key: {key:?}");
    Ok(key.ends_with(&[1]))
}
