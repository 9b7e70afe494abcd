//! A consumer of one partition. It handles leader changes, and verifies that the records are consecutive.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use kafka_protocol::messages::{FetchResponse, ResponseHeader};
use kafka_protocol::protocol::Decodable;

use super::TOPIC;
use super::metadata_client::MetadataClient;
use super::test_run::TestRun;
use super::timeline::Timeline;
use crate::pause;
use crate::raw::{Connection, frames, records};

const TIMEOUT: Duration = Duration::from_secs(3);
const WAIT_MS: i32 = 300;
/// The consumer looks up the leader again after this long without a record, much as clients refresh their metadata
/// after `metadata.max.age.ms`.
const LEADER_CHECK: Duration = Duration::from_secs(2);
/// The error codes that a leader change can cause. The consumer retries after these.
const RETRIABLE: [i16; 8] = [3, 5, 6, 9, 56, 74, 75, 78];

/// Consumes until the test is over and all records are read. Returns the checksum of the record at each offset.
pub fn run(run: &TestRun, partition: i32, timeline: &Timeline) -> Vec<u32> {
    let mut metadata_client = MetadataClient::new(run, usize::try_from(partition).unwrap_or_default() + 1);
    let mut consumed = Vec::new();
    let attempt = || match with_leader(run, partition, timeline, &mut metadata_client, &mut consumed) {
        Ok(()) => Ok(true),
        Err(Failure::LeaderChanged) => Ok(false),
        Err(Failure::Fault(why)) => Err(why),
    };
    if let Err(why) = run.retry_until_consumed(attempt) {
        run.fault(format!("a consumer of {TOPIC}-{partition}: {why:#}"));
    }
    consumed
}

enum Failure {
    /// The connection broke, or the partition has another leader.
    LeaderChanged,
    Fault(anyhow::Error),
}

/// Looks up the leader and consumes from it, until the test is over and all records are read.
fn with_leader(
    run: &TestRun,
    partition: i32,
    timeline: &Timeline,
    metadata_client: &mut MetadataClient<'_>,
    consumed: &mut Vec<u32>,
) -> Result<(), Failure> {
    // Look up the leader epoch too and send it with each fetch, so that a restarted replica with an older log is not
    // mistaken for the leader.
    let (leader, epoch) = metadata_client.leader_and_epoch(TOPIC, partition).map_err(|_| Failure::LeaderChanged)?;
    let mut connection = Connection::open_with_timeout(&leader, TIMEOUT).map_err(|_| Failure::LeaderChanged)?;
    let mut last_progress = run.now();
    loop {
        let next = i64::try_from(consumed.len()).map_err(|error| Failure::Fault(error.into()))?;
        let frame =
            frames::fetch_in_epoch(TOPIC, &[(partition, next)], epoch, 1 << 20, WAIT_MS).map_err(Failure::Fault)?;
        let sent = run.now();
        let response = connection.exchange(frame).map_err(|_| Failure::LeaderChanged)?;
        let response = fetched(response).with_context(|| format!("{leader} in epoch {epoch} at offset {next}"));
        let (high_watermark, bytes) = response.map_err(Failure::Fault)?.ok_or(Failure::LeaderChanged)?;
        let before = consumed.len();
        add_records(partition, consumed, &bytes).map_err(Failure::Fault)?;
        if consumed.len() > before {
            last_progress = run.now();
            timeline.record(sent, last_progress);
        } else if run.is_over() && next >= high_watermark {
            return Ok(());
        } else if run.now().saturating_sub(last_progress) > LEADER_CHECK {
            metadata_client.skip_node();
            return Err(Failure::LeaderChanged);
        }
        pause::short();
    }
}

/// Returns the high watermark and the records, or `None` if the response has a retriable error.
fn fetched(mut response: Bytes) -> Result<Option<(i64, Bytes)>> {
    ResponseHeader::decode(&mut response, 1)?;
    let body = FetchResponse::decode(&mut response, frames::FETCH).context("cannot decode the Fetch response")?;
    let part = body.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let code = part.as_ref().map_or(body.error_code, |part| part.error_code);
    match (code, part) {
        (0, Some(part)) => Ok(Some((part.high_watermark, part.records.unwrap_or_default()))),
        (code, _) if RETRIABLE.contains(&code) => Ok(None),
        (code, _) => bail!("Fetch returned error {code}"),
    }
}

/// Verifies the fetched records and appends their checksums to `consumed`. Each partition has a single producer, which
/// numbers its records, so each record's number must equal its offset.
fn add_records(partition: i32, consumed: &mut Vec<u32>, bytes: &[u8]) -> Result<()> {
    for (offset, value) in records(bytes)? {
        let next = i64::try_from(consumed.len())?;
        if offset < next {
            // Skip records that were already consumed: a batch may start below the fetch offset.
            continue;
        }
        if offset > next {
            bail!("expected offset {next}, but received {offset}");
        }
        let text = String::from_utf8_lossy(value.get(..40).unwrap_or(&value)).into_owned();
        if !text.starts_with(&format!("{partition}:{next}:")) {
            bail!("unexpected value {text:?} at offset {next}: a record was lost, duplicated or moved");
        }
        consumed.push(crc32c::crc32c(&value));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raw::batch;

    #[test]
    fn lost_and_duplicated_records_are_detected_and_overlapping_fetches_are_accepted() {
        let bytes = |values: &[&str]| batch(values.iter().map(|it| it.as_bytes()), None, 1).unwrap();
        let mut consumed = Vec::new();
        add_records(3, &mut consumed, &bytes(&["3:0:a", "3:1:b"])).unwrap();
        add_records(3, &mut consumed, &bytes(&["3:0:a", "3:1:b", "3:2:c"])).unwrap();
        assert_eq!(consumed.len(), 3);
        assert!(
            add_records(3, &mut consumed, &bytes(&["3:0:a", "3:1:b", "3:2:c", "3:2:c"])).is_err(),
            "a duplicate should be detected"
        );
        assert!(
            add_records(3, &mut consumed, &bytes(&["3:0:a", "3:1:b", "3:2:c", "3:4:e"])).is_err(),
            "a gap should be detected"
        );
    }
}
