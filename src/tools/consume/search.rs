//! Searches a topic for records, starting with the newest records.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use host::clock::monotonic;
use memchr::memmem::Finder;
use model::TopicPartition;

use super::fetcher::{Fetcher, Progress};
use super::format::ConsumedRecord;
use super::position::Position;
use crate::cluster::Cluster;
use crate::error::ToolError;
use crate::leaders::{self, TopicPartitions};

/// A search reads backwards, one window of offsets at a time. This is the size of the first window in each partition
/// when searching by key or text.
const FIRST_WINDOW: i64 = 10_000;

/// The conditions and limits of a search.
#[derive(Clone, Debug)]
pub struct Search {
    /// The topic, or some of its partitions.
    pub partitions: TopicPartitions,
    /// The search covers only the records before this position in each partition.
    pub before: Position,
    /// Only records with exactly this key.
    pub key: Option<Vec<u8>>,
    /// Only records whose key or value contains these bytes.
    pub text: Option<Vec<u8>>,
    /// The largest number of records to return.
    pub limit: usize,
    /// Each returned key, value and header is truncated to this many bytes.
    pub max_field_bytes: usize,
    /// The maximum number of headers returned per record.
    pub max_headers: usize,
    /// The search ends after this time, even if it has found fewer than `limit` records.
    pub timeout: Duration,
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct SearchResult {
    /// The newest matching records, the newest first.
    pub records: Vec<FoundRecord>,
    /// The number of records that were read.
    pub searched: u64,
    /// True if there are no older records that could match.
    pub is_complete: bool,
    /// The offset to pass as [`Search::before`] to get the next page of results. Only meaningful for a single
    /// partition.
    pub continues_before: Option<i64>,
}

/// A record that matches a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundRecord {
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: i64,
    /// The key, truncated to `Search::max_field_bytes`.
    pub key: Option<Bytes>,
    /// The value, truncated to `Search::max_field_bytes`; `None` for a tombstone.
    pub value: Option<Bytes>,
    /// The length of the whole value, in bytes.
    pub value_bytes: usize,
    /// The headers, at most `Search::max_headers` of them.
    pub headers: Vec<FoundHeader>,
}

/// A header of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundHeader {
    /// Its name.
    pub name: String,
    /// Its value, truncated to `Search::max_field_bytes`.
    pub value: Option<Bytes>,
}

/// Searches a topic backwards, in offset windows that double in size, until enough records match.
///
/// # Errors
/// The topic does not exist, a partition has no leader, or the client is not authorized to read the topic.
pub async fn search(mut cluster: Cluster, search: &Search) -> Result<SearchResult, ToolError> {
    let selected = leaders::select(&mut cluster, std::slice::from_ref(&search.partitions)).await?;
    let starts = Position::Earliest.resolve(&mut cluster, &selected, false).await?;
    let mut ends = search.before.resolve(&mut cluster, &selected, false).await?;
    let finder = search.text.as_deref().map(Finder::new);
    let has_condition = search.key.is_some() || finder.is_some();
    let mut window = if has_condition { FIRST_WINDOW } else { search.limit as i64 };
    let deadline = monotonic().plus(search.timeout);
    // Keyed by (timestamp, offset, partition), so that the oldest matches can be dropped.
    let mut newest = BTreeMap::<(i64, i64, i32), FoundRecord>::new();
    let mut found = SearchResult::default();
    while newest.len() < search.limit && monotonic() < deadline {
        ends.retain(|partition, end| starts.get(partition).is_some_and(|start| start < end));
        if ends.is_empty() {
            found.is_complete = true;
            break;
        }
        let start = |(partition, end): (&TopicPartition, &i64)| {
            let first = starts.get(partition).copied().unwrap_or_default();
            (partition.clone(), end.saturating_sub(window).max(first))
        };
        let from: BTreeMap<TopicPartition, i64> = ends.iter().map(start).collect();
        let mut fetcher = Fetcher::new(cluster, from.clone(), Some(ends.clone()), false);
        // A window is read oldest first, so a partly read window may lack the newest matches. Collect its matches
        // separately, and add them to `newest` only once the whole window has been read.
        let mut in_window = BTreeMap::new();
        let mut visit = |record: ConsumedRecord<'_>| {
            found.searched += 1;
            if search.matches(&record, finder.as_ref()) {
                in_window.insert((record.timestamp, record.offset, record.partition), search.copy(&record));
                if in_window.len() > search.limit {
                    in_window.pop_first();
                }
            }
        };
        let mut has_ended = false;
        while !has_ended && monotonic() < deadline {
            has_ended = fetcher.next(&mut visit).await? == Progress::Ended;
        }
        if !has_ended {
            break;
        }
        cluster = fetcher.into_cluster();
        newest.append(&mut in_window);
        while newest.len() > search.limit {
            newest.pop_first();
        }
        ends = from;
        window = window.saturating_mul(2);
    }
    let oldest = newest.values().map(|record| record.offset).min().filter(|_| newest.len() >= search.limit);
    let unread_end = ends.values().next().copied().filter(|_| ends.len() == 1);
    found.continues_before = oldest.or(unread_end);
    found.records = newest.into_values().rev().collect();
    Ok(found)
}

impl Search {
    fn matches(&self, record: &ConsumedRecord<'_>, text: Option<&Finder<'_>>) -> bool {
        let (key, value) = (record.record.key, record.record.value);
        let has_text = |finder: &Finder<'_>| [key, value].into_iter().flatten().any(|it| finder.find(it).is_some());
        self.key.as_deref().is_none_or(|wanted| key == Some(wanted)) && text.is_none_or(has_text)
    }

    fn copy(&self, record: &ConsumedRecord<'_>) -> FoundRecord {
        let truncate = |bytes: &[u8]| Bytes::copy_from_slice(&bytes[..bytes.len().min(self.max_field_bytes)]);
        let headers = record.record.headers.iter().take(self.max_headers).map(|header| FoundHeader {
            name: String::from_utf8_lossy(&header.key[..header.key.len().min(self.max_field_bytes)]).into_owned(),
            value: header.value.map(truncate),
        });
        FoundRecord {
            partition: record.partition,
            offset: record.offset,
            timestamp_ms: record.timestamp,
            key: record.record.key.map(truncate),
            value: record.record.value.map(truncate),
            value_bytes: record.record.value.map_or(0, <[u8]>::len),
            headers: headers.collect(),
        }
    }
}
