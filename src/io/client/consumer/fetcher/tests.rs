//! Tests of the fetcher against mock brokers that fail, stall, or have a compacted log.

use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use kafka_protocol::messages::describe_configs_response::{DescribeConfigsResourceResult, DescribeConfigsResult};
use kafka_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use kafka_protocol::messages::{DescribeConfigsResponse, ListOffsetsRequest, ListOffsetsResponse};
use model::batch::{BatchBuilder, BatchSettings};
use model::{Offset, Timestamp};
use wire::ApiKey;

use super::*;
use crate::mock::{Respond, encode, mock, request};
use crate::protocol::string;

/// The end offset of each read.
const END: i64 = 5;
/// The time without progress after which a read that should fail gives up.
const SHORT: Duration = Duration::from_millis(300);
const LONG: Duration = Duration::from_secs(120);

/// The leader of `orders-0`. Each of its batches has one record, and a response has at most one batch.
#[derive(Clone, Copy)]
struct Leader {
    /// The offsets of the batches.
    batches: &'static [i64],
    /// The fetches at these offsets get an empty response, as if the disk were busy.
    stalls_at: &'static [i64],
    /// `None` if the client may not read the topic's configs.
    policy: Option<&'static str>,
    /// The offset of the record with the highest timestamp. `None` if the broker is too old to look it up.
    newest: Option<i64>,
    local_start: i64,
    last_stable_offset: i64,
    high_watermark: i64,
}

/// Compaction has removed the last three batches.
const COMPACTED: Leader = Leader {
    batches: &[0, 1],
    stalls_at: &[],
    policy: Some("compact"),
    newest: Some(1),
    local_start: 0,
    last_stable_offset: END,
    high_watermark: END,
};

/// The last three batches exist, and are not sent. The first record has the highest timestamp.
const STALLED: Leader = Leader { batches: &[0, 1, 2, 3, 4], stalls_at: &[2], newest: Some(0), ..COMPACTED };

impl Leader {
    fn respond(self, key: ApiKey, version: i16) -> Vec<u8> {
        match key {
            ApiKey::Fetch => encode(&self.fetch(&request(version)), version),
            ApiKey::ListOffsets => encode(&self.list_offsets(&request(version)), version),
            _ => encode(&self.describe_configs(), version),
        }
    }

    fn fetch(self, request: &FetchRequest) -> FetchResponse {
        let from = request.topics[0].partitions[0].fetch_offset;
        let end = if request.isolation_level == 1 { self.last_stable_offset } else { self.high_watermark };
        let mut records = Bytes::new();
        if let Some(offset) = self.batches.iter().find(|offset| (from..end).contains(offset))
            && !self.stalls_at.contains(&from)
        {
            let mut batch = BatchBuilder::new(BatchSettings { base_offset: Offset(*offset), ..Default::default() });
            batch.append(None, Some(b"value"), &[], Timestamp(1));
            records = batch.build().unwrap();
        }
        let partition = PartitionData::default()
            .with_high_watermark(self.high_watermark)
            .with_last_stable_offset(self.last_stable_offset)
            .with_records(Some(records));
        FetchResponse::default()
            .with_responses(vec![FetchableTopicResponse::default().with_partitions(vec![partition])])
    }

    fn list_offsets(self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let offset = match request.topics[0].partitions[0].timestamp {
            -4 => Some(self.local_start),
            -3 => self.newest,
            _ => Some(self.batches.first().copied().unwrap_or(-1)),
        };
        let partition = match offset {
            Some(offset) => ListOffsetsPartitionResponse::default().with_offset(offset),
            None => ListOffsetsPartitionResponse::default().with_error_code(ErrorCode::UnsupportedVersion.code()),
        };
        let topic = ListOffsetsTopicResponse::default().with_name(topic_name("orders"));
        ListOffsetsResponse::default().with_topics(vec![topic.with_partitions(vec![partition])])
    }

    fn describe_configs(self) -> DescribeConfigsResponse {
        let result = DescribeConfigsResult::default().with_resource_type(2).with_resource_name(string("orders"));
        let config = DescribeConfigsResourceResult::default().with_name(string("cleanup.policy"));
        let result = match self.policy {
            Some(policy) => result.with_configs(vec![config.with_value(Some(string(policy)))]),
            None => result.with_error_code(ErrorCode::TopicAuthorizationFailed.code()),
        };
        DescribeConfigsResponse::default().with_results(vec![result])
    }
}

/// Returns a `read_committed` fetcher from `start` to [`END`]. It examines the log at its first empty response.
async fn fetcher(respond: Respond, start: i64, timeout: Duration) -> Fetcher {
    let first = mock(&[1], respond).await;
    let mut dialer = first.dialer().clone();
    dialer.outage_timeout = timeout;
    let cluster = Cluster::start(first.addresses().to_vec(), dialer, LONG).await.unwrap();
    let at = |offset| BTreeMap::from([(TopicPartition::new("orders", 0), offset)]);
    let mut fetcher = Fetcher::new(cluster, at(start), Some(at(END)), true).hurried();
    fetcher.waits.before_examining = Duration::ZERO;
    fetcher
}

/// Returns the offsets of all records, or the error.
async fn read(fetcher: &mut Fetcher) -> Result<Vec<i64>, String> {
    let mut offsets = Vec::new();
    loop {
        let progress = fetcher.next(|record| offsets.push(record.offset)).await.map_err(|error| error.to_string())?;
        if progress == Progress::Ended {
            return Ok(offsets);
        }
    }
}

#[tokio::test]
async fn a_read_outlasts_empty_responses_and_pauses_between_them() {
    const EMPTY_RESPONSES: u32 = 6;
    static FETCHES: AtomicUsize = AtomicUsize::new(0);
    let respond: Respond = |key, version| {
        let is_over = key == ApiKey::Fetch && FETCHES.fetch_add(1, Ordering::Relaxed) >= 2 + EMPTY_RESPONSES as usize;
        let stalls_at: &[i64] = if is_over { &[] } else { &[2] };
        Leader { policy: Some("delete"), stalls_at, ..STALLED }.respond(key, version)
    };
    let mut fetcher = fetcher(respond, 0, LONG).await;
    let started = monotonic();
    assert_eq!(read(&mut fetcher).await, Ok(vec![0, 1, 2, 3, 4]));
    assert!(monotonic() >= started.plus(RETRY_INTERVAL * EMPTY_RESPONSES));
    assert_eq!(fetcher.note_of_gaps(), None);
}

#[tokio::test]
async fn a_read_fails_and_names_its_unread_offsets_if_anything_speaks_against_a_gap() {
    let cases: [(&str, Respond); 6] = [
        ("not compacted", |key, version| Leader { policy: Some("delete"), ..STALLED }.respond(key, version)),
        ("in remote storage", |key, version| Leader { policy: None, local_start: 4, ..STALLED }.respond(key, version)),
        ("a newer record", |key, version| Leader { newest: Some(2), ..STALLED }.respond(key, version)),
        ("no batch is sent", |key, version| Leader { stalls_at: &[0, 1, 2], ..STALLED }.respond(key, version)),
        ("the first record comes later", |key, version| {
            Leader { batches: &[3, 4], newest: None, ..STALLED }.respond(key, version)
        }),
        ("the end is not readable", |key, version| Leader { last_stable_offset: 2, ..COMPACTED }.respond(key, version)),
    ];
    let check = async |(case, respond)| {
        let error =
            "cannot read offsets 2 to 4 of orders-0: broker 1 has sent no records for 300ms (REQUEST_TIMED_OUT)";
        assert_eq!(read(&mut fetcher(respond, 2, SHORT).await).await, Err(error.to_owned()), "{case}");
    };
    futures_util::future::join_all(cases.map(check)).await;
}

#[tokio::test]
async fn a_partial_read_lists_its_unread_offsets_as_missing() {
    let respond: Respond = |key, version| Leader { newest: Some(4), ..STALLED }.respond(key, version);
    let mut fetcher = fetcher(respond, 0, SHORT).await;
    fetcher.cluster().accept_partial_results();
    assert_eq!(read(&mut fetcher).await, Ok(vec![0, 1]));
    let missing = fetcher.cluster().missing().take();
    assert_eq!(missing[0].to_string(), "offsets 2 to 4 of orders-0: broker 1 has sent no records for 300ms");
    assert!(!missing[0].is_detail);
}

#[tokio::test]
async fn a_compacted_log_ends_although_its_last_batches_are_gone() {
    let cases: [(&str, i64, &[i64], Respond); 6] = [
        ("from the start", 0, &[0, 1], |key, version| COMPACTED.respond(key, version)),
        ("from within the gap", 2, &[], |key, version| COMPACTED.respond(key, version)),
        ("hidden configs", 0, &[0, 1], |key, version| Leader { policy: None, ..COMPACTED }.respond(key, version)),
        ("an old broker", 0, &[0, 1], |key, version| Leader { newest: None, ..COMPACTED }.respond(key, version)),
        ("no batch is left", 2, &[], |key, version| Leader { batches: &[], ..COMPACTED }.respond(key, version)),
        ("before an open transaction", 0, &[0, 1], |key, version| {
            Leader { batches: &[0, 1, END], newest: Some(END), high_watermark: 6, ..COMPACTED }.respond(key, version)
        }),
    ];
    for (case, start, offsets, respond) in cases {
        let mut fetcher = fetcher(respond, start, SHORT).await;
        assert_eq!(read(&mut fetcher).await, Ok(offsets.to_vec()), "{case}");
        let note = "found no records at offsets 2 to 4 of orders-0: compaction seems to have removed them";
        assert_eq!(fetcher.note_of_gaps().as_deref(), Some(note), "{case}");
    }
}

#[tokio::test]
async fn a_stall_that_looks_like_a_gap_is_still_waited_for() {
    static FETCHES: AtomicUsize = AtomicUsize::new(0);
    let respond: Respond = |key, version| {
        let is_over = key == ApiKey::Fetch && FETCHES.fetch_add(1, Ordering::Relaxed) >= 10;
        let stalls_at: &[i64] = if is_over { &[] } else { &[2] };
        Leader { stalls_at, ..STALLED }.respond(key, version)
    };
    let mut fetcher = fetcher(respond, 0, LONG).await;
    fetcher.waits.before_ending = LONG;
    assert_eq!(read(&mut fetcher).await, Ok(vec![0, 1, 2, 3, 4]));
}

#[tokio::test]
async fn neither_a_read_without_an_end_nor_a_throttled_one_gives_up() {
    let throttled: Respond = |_, version| encode(&FetchResponse::default().with_throttle_time_ms(10), version);
    let throttled = fetcher(throttled, 2, Duration::ZERO).await;
    let mut endless = fetcher(|key, version| COMPACTED.respond(key, version), 2, Duration::ZERO).await;
    endless.seek(&endless.positions());
    for mut fetcher in [throttled, endless] {
        for _ in 0..3 {
            assert_eq!(fetcher.next(|_| {}).await.unwrap(), Progress::Continues);
        }
    }
}

/// Returns a fetcher of two partitions. Partition 0 always fails with a retriable error.
async fn partly_failing() -> Fetcher {
    let respond: Respond = |_, version| {
        let failing = PartitionData::default().with_error_code(ErrorCode::KafkaStorageError.code());
        let healthy = PartitionData::default().with_partition_index(1);
        let topic = FetchableTopicResponse::default().with_partitions(vec![failing, healthy]);
        encode(&FetchResponse::default().with_responses(vec![topic]), version)
    };
    let starts = [0, 1].map(|index: i32| (TopicPartition::new("orders", index), 0));
    Fetcher::new(mock(&[1, 1], respond).await, BTreeMap::from(starts), None, false)
}

#[tokio::test]
async fn a_failing_partition_is_retried_after_a_backoff() {
    let mut fetcher = partly_failing().await;
    let started = monotonic();
    for _ in 0..6 {
        fetcher.next(|_| {}).await.unwrap();
    }
    assert!(monotonic() >= started.plus(RETRY_INTERVAL * 5));
}

#[tokio::test]
async fn a_healthy_partition_does_not_reset_the_retry_timeout_of_another() {
    let mut fetcher = partly_failing().await;
    fetcher.next(|_| {}).await.unwrap();
    let failing: Vec<bool> = fetcher.partitions.values().map(|it| it.failing_since.is_some()).collect();
    assert_eq!(failing, [true, false]);
}
