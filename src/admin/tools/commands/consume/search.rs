//! Searches a topic for records, one page at a time, towards older or newer records.
//!
//! The boundaries between pages are offsets, because timestamps may be in any order. A page has all matches in one
//! range of offsets from each partition, and a [`Cursor`] says where each range ends. Timestamps decide how the
//! partitions are interleaved, and so how far each range reaches: a full page is not finished while another partition
//! may have a newer match.

mod cursor;
mod matches;
mod outcomes;
mod sieve;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use client::ClientError;
use client::cluster::Cluster;
use client::consumer::{ConsumedRecord, Fetcher, Position};
use client::leaders::{self, EARLIEST, LATEST};
use decoding::{Detail, SchemaRegistry, Stored};
use host::clock::{monotonic, now};
use model::TopicPartition;
use model::batch::Header;
use sorting::Collect as _;

use super::filter::Filter;
use super::format::JsonRecord;
use crate::frame::error::ToolError;
use crate::frame::selection::{self, TopicPartitions};
use crate::frame::sides::{Decoders, Side};
pub use cursor::{Cursor, Origin};
use matches::Matches;
pub use outcomes::{Outcome, mark as mark_outcomes};
use sieve::Sieve;
pub use sieve::Tally;

/// The time limit for finding out which of the records were aborted.
const OUTCOMES_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum length of a decoded key or value.
const MAX_DECODED_BYTES: usize = 4 << 20;

/// A search reads in rounds. Each round covers a range of offsets in each partition, called a *window*. The first
/// window has at most this many offsets.
const FIRST_WINDOW: usize = 50;

/// Brokers can look up the first record at or after a time, but not the last one before it. So only reading all later
/// offsets proves that none of them has an older timestamp. A search does that if there are at most this many.
const MAX_LATER_OFFSETS: i64 = 20_000;

/// Producers' clocks and batches disorder timestamps a little. Only more than this is worth a warning.
const DISORDER_MS: i64 = 60_000;

/// An offset for each partition.
type Offsets = BTreeMap<TopicPartition, i64>;

/// The conditions and limits of a search.
#[derive(Clone, Debug)]
pub struct Search {
    /// The topic, or some of its partitions.
    pub partitions: TopicPartitions,
    /// Where the search starts in each partition.
    pub origin: Origin,
    /// True to search the records from `origin` on, and false for those before it.
    pub is_forward: bool,
    /// Records before this cursor are left out.
    pub since: Cursor,
    /// Records before this offset, or older than this time, are left out.
    pub from: Position,
    /// Records from this offset or time on are left out.
    pub before: Position,
    /// The conditions.
    pub filter: Filter,
    /// How the conditions read keys and values.
    pub decoders: Decoders,
    /// Where the schemas for decoding come from.
    pub registry: SchemaRegistry,
    /// The largest number of records to return. Fewer are returned if they take more than 16 MiB.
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
    /// The matches nearest to the origin, the newest first.
    pub records: Vec<FoundRecord>,
    /// The number of records that were read.
    pub searched: Tally,
    /// The origin of the page before this one; `None` if there are no older records.
    pub older: Option<Cursor>,
    /// The origin of the page after this one.
    pub newer: Cursor,
    /// True if there are records after this page.
    pub has_newer: bool,
    /// True if the search ended because of its timeout.
    pub is_timed_out: bool,
    /// The partitions that could not be searched.
    pub unavailable: Vec<i32>,
    /// The partitions whose leaders were sending empty responses when the time was up.
    pub stalled: Vec<i32>,
    /// The number of offsets that were passed over because the search started at a time. Records among them are missed
    /// if they are older than that time. A search from [`Position::Latest`] reads them.
    pub passed_over: i64,
}

/// A record that matches a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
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
    /// The values of the record headers that identify the key's schema and the value's schema. They are kept here even
    /// if `headers` is cut short.
    pub schema_headers: [Option<Bytes>; 2],
    /// The number of all its headers.
    pub header_count: usize,
    /// True if the record was written in a transaction.
    pub is_transactional: bool,
    /// Whether `read_committed` consumers get the record.
    pub outcome: Outcome,
}

impl FoundRecord {
    /// Returns the key or the value, unless it is null.
    pub fn stored(&self, side: Side) -> Option<Stored<'_>> {
        let bytes = if side == Side::Key { &self.key } else { &self.value };
        Some(Stored { bytes: bytes.as_deref()?, header: self.schema_headers[side as usize].as_deref() })
    }
}

/// A header of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundHeader {
    /// Its name, truncated to `Search::max_field_bytes`.
    pub name: Bytes,
    /// Its value, truncated to `Search::max_field_bytes`.
    pub value: Option<Bytes>,
}

impl FoundHeader {
    /// Returns the header as a batch takes it.
    pub fn borrowed(&self) -> Header<'_> {
        Header { key: &self.name, value: self.value.as_deref() }
    }
}

/// The offsets of the partitions that can be searched.
struct Bounds {
    starts: Offsets,
    origins: Offsets,
    ends: Offsets,
    /// See [`SearchResult::passed_over`].
    passed_over: i64,
}

/// Searches a topic until enough records match. Each round reads a range of offsets that is twice as large as the one
/// before.
///
/// `turn` lets the caller limit the number of concurrent searches, and so their memory: pass a future that acquires a
/// semaphore's permit. It is awaited before any records are fetched, and its result is held until the search ends.
///
/// # Errors
/// The topic does not exist, or the client is not authorized to read it.
pub async fn search<T>(
    mut cluster: Cluster,
    search: &Search,
    turn: impl Future<Output = Result<T, ToolError>>,
) -> Result<SearchResult, ToolError> {
    let selected = selection::select(&mut cluster, std::slice::from_ref(&search.partitions)).await?;
    let times = search.times();
    let Bounds { starts, origins, ends, passed_over } = bounds(&mut cluster, search, &selected).await?;
    let _turn = turn.await?;
    // Do not let the fetcher give up on a partition that does not respond, because the search would then take that
    // partition for read. The search's deadline limits the wait.
    cluster.require_complete_results();
    // How far each partition may have to be read.
    let mut limits = if search.is_forward { ends.clone() } else { starts.clone() };
    let mut sieve = Sieve::new(search);
    // Start with a small range of offsets (the window), so that even a slow search completes at least one range before
    // it times out. Only complete ranges count as progress, so otherwise the next page would start at the same offsets
    // again.
    let mut window = search.limit.min(FIRST_WINDOW) as i64;
    let deadline = monotonic().plus(search.timeout);
    let mut matches = Matches::new(search.limit, search.is_forward);
    let mut found = SearchResult { passed_over, ..SearchResult::default() };
    // Each partition has been read completely from its origin to this offset.
    let mut reached = origins.clone();
    while !found.is_timed_out && reached != limits {
        let step = |((partition, at), limit): ((&TopicPartition, &i64), &i64)| {
            (partition.clone(), (*limit).clamp(at.saturating_sub(window), at.saturating_add(window)))
        };
        let mut next: Offsets = reached.iter().zip(limits.values()).map(step).collect_map();
        let (from, to) = if search.is_forward { (&reached, &next) } else { (&next, &reached) };
        let mut fetcher = Fetcher::new(cluster, from.clone(), Some(to.clone()), false).scanning().hurried();
        let (tally_before, mut cut_short) = (sieve.tally.clone(), BTreeSet::new());
        let mut visit = |record: ConsumedRecord<'_>| {
            // Check the deadline here too: decoding one response may take longer than the whole search is allowed.
            if sieve.tally.records.is_multiple_of(16) && monotonic() >= deadline {
                cut_short.insert(record.partition);
                return;
            }
            matches.note_read(record.partition, record.offset, record.timestamp);
            if !times.contains(&record.timestamp) {
                sieve.tally.records += 1;
            } else if sieve.passes(&record.record) && matches.may_take(record.partition, record.offset) {
                matches.add(search.copy(&record));
            }
        };
        let mut unread = fetcher.positions();
        while !unread.is_empty() && monotonic() < deadline {
            let Ok(progress) = host::task::timeout_at(deadline, fetcher.next(&mut visit)).await else { break };
            progress?;
            unread = fetcher.positions();
        }
        found.stalled = fetcher.stalled().map(|stalled| stalled.partition.0).collect();
        cluster = fetcher.into_cluster();
        // If the filter needed schemas that were not loaded yet, load them and read the same offsets again. If the time
        // is up, the next page reads them.
        if sieve.load_schemas(deadline).await {
            (sieve.tally, found.is_timed_out) = (tally_before, monotonic() >= deadline);
            continue;
        }
        // If a partition's range of offsets was read only in part, do not advance that partition's position. Otherwise
        // the next page would miss the unread records.
        cut_short.extend(unread.keys().map(|unread| unread.partition.0));
        found.is_timed_out = !cut_short.is_empty();
        next.extend(reached.into_iter().filter(|(read, _)| cut_short.contains(&read.partition.0)));
        (reached, window) = (next, window.saturating_mul(2));
        for (partition, offset) in &reached {
            if matches.is_done_with(partition.partition.0) {
                limits.insert(partition.clone(), *offset);
            }
        }
    }
    found.searched = sieve.tally;
    for (partition, offset) in &mut reached {
        *offset = matches.end_at(partition.partition.0, *offset);
    }
    found.records = matches.into_newest_first();
    if let Some(first) = selected.first() {
        cluster.accept_partial_results();
        let marked = outcomes::mark(&mut cluster, &first.topic, &mut found.records);
        // Ignore failures: the outcomes then stay unknown.
        let _ = host::task::timeout(OUTCOMES_TIMEOUT, marked).await;
    }

    let (lower, upper) = if search.is_forward { (&origins, &reached) } else { (&reached, &origins) };
    found.unavailable = selected.iter().filter(|it| !ends.contains_key(it)).map(|it| it.partition.0).collect();
    // For an unavailable partition, the cursors for the next pages keep the offset at which this search was to start.
    // So a later page shows the partition's records once the partition is back.
    let cursor = |offsets: &Offsets, if_unknown: i64| {
        let kept = found.unavailable.iter().map(|partition| (*partition, search.place_of(*partition, if_unknown)));
        offsets.iter().map(|(it, offset)| (it.partition.0, *offset)).chain(kept).collect()
    };
    // For an unavailable partition, we may not know at which offset this search was to start. Then let both the older
    // and the newer page cover the whole partition. A repeated record is better than a missed one.
    let (older, newer) = ((*lower != starts).then(|| cursor(lower, i64::MAX)), cursor(upper, 0));
    (found.older, found.newer) = (older, newer);
    found.has_newer = *upper != ends;
    Ok(found)
}

/// Looks up the offsets of the partitions, and leaves out those whose leader does not respond.
async fn bounds(
    cluster: &mut Cluster,
    search: &Search,
    selected: &BTreeSet<TopicPartition>,
) -> Result<Bounds, ToolError> {
    let mut starts = offsets(cluster, selected, EARLIEST).await?;
    let mut ends = offsets(cluster, &starts.keys().cloned().collect_set(), LATEST).await?;
    let available: BTreeSet<TopicPartition> = ends.keys().cloned().collect_set();
    if search.from != Position::Earliest {
        // A time is safe as a lower limit: all records before the offset that it resolves to are older.
        starts = search.from.resolve(cluster, &available, false).await?;
    }
    if search.before != Position::Latest && timestamp(search.before).is_none() {
        ends = search.before.resolve(cluster, &available, false).await?;
    }
    starts.retain(|partition, _| ends.contains_key(partition));
    ends.retain(|partition, _| starts.contains_key(partition));
    let mut origins = match &search.origin {
        Origin::Position(Position::Latest) => ends.clone(),
        Origin::Position(position) => position.resolve(cluster, &ends.keys().cloned().collect_set(), false).await?,
        Origin::Cursor(cursor) => ends.keys().map(|it| (it.clone(), cursor.offset(it.partition.0))).collect_map(),
    };
    let mut later = 0;
    for ((partition, start), end) in starts.iter_mut().zip(ends.values()) {
        *start = search.since.offset(partition.partition.0).max(*start).min(*end);
        let origin = origins.entry(partition.clone()).or_insert(*end);
        *origin = (*origin).clamp(*start, *end);
        later += end - *origin;
    }
    let starts_at_time = matches!(search.origin, Origin::Position(position) if timestamp(position).is_some());
    let mut passed_over = 0;
    if starts_at_time && !search.is_forward {
        if later <= MAX_LATER_OFFSETS {
            origins = ends.clone();
        } else {
            passed_over = later;
        }
    }
    Ok(Bounds { starts, origins, ends, passed_over })
}

/// Returns the time that a position names; `None` if it names an offset.
fn timestamp(position: Position) -> Option<i64> {
    match position {
        Position::Time(ms) => Some(ms),
        Position::Ago(ms) => Some(now().0.saturating_sub(ms)),
        _ => None,
    }
}

/// Returns the partitions that have a record before this page which is clearly newer than the page's oldest one. That
/// happens if old records were loaded after new ones. The record need not match the filter.
///
/// # Errors
/// The metadata cannot be read.
pub async fn disordered_partitions(
    cluster: &mut Cluster,
    search: &Search,
    found: &SearchResult,
) -> Result<Vec<i32>, ToolError> {
    let oldest = found.records.iter().map(|record| record.timestamp_ms).min();
    let (Some(older), Some(oldest)) = (&found.older, oldest) else { return Ok(Vec::new()) };
    let time = oldest.saturating_add(DISORDER_MS);
    if !search.times().contains(&time) {
        return Ok(Vec::new());
    }
    let mut selected = selection::select(cluster, std::slice::from_ref(&search.partitions)).await?;
    selected.retain(|it| !found.unavailable.contains(&it.partition.0));
    let mut firsts = offsets(cluster, &selected, time).await?;
    firsts.retain(|it, first| (0..older.offset(it.partition.0)).contains(first));
    Ok(firsts.keys().map(|it| it.partition.0).collect())
}

async fn offsets(
    cluster: &mut Cluster,
    partitions: &BTreeSet<TopicPartition>,
    time: i64,
) -> Result<Offsets, ToolError> {
    let results = leaders::list_offsets(cluster, &leaders::at(partitions, time), false).await?;
    let results = results.into_iter().filter(|(_, result)| !result.as_ref().is_err_and(ClientError::is_transient));
    results.map(|(partition, offset)| Ok((partition, offset?))).try_collect_map()
}

impl Search {
    /// Returns the timestamps that a match may have.
    fn times(&self) -> Range<i64> {
        timestamp(self.from).unwrap_or(i64::MIN)..timestamp(self.before).unwrap_or(i64::MAX)
    }

    /// Returns the origin of a partition whose offsets are unknown.
    fn place_of(&self, partition: i32, if_unknown: i64) -> i64 {
        match &self.origin {
            Origin::Cursor(cursor) => cursor.offset(partition),
            Origin::Position(Position::Earliest) => 0,
            Origin::Position(Position::Offset(offset)) => *offset,
            Origin::Position(_) if self.since != Cursor::default() => self.since.offset(partition),
            Origin::Position(Position::Latest) => i64::MAX,
            Origin::Position(_) => if_unknown,
        }
    }

    /// Returns a found record as a line of `ottla consume --json`. It is decoded if its schemas are in the cache.
    pub fn json_line(&self, topic: &str, record: &FoundRecord) -> Vec<u8> {
        let decoded = Side::BOTH.map(|side| {
            self.decoders
                .decode(side, record.stored(side)?, MAX_DECODED_BYTES, Detail::Branches, |id| self.registry.cached(id))
                .ok()?
        });
        let mut line = Vec::new();
        JsonRecord::found(topic, record).write(self.decoders, decoded, &mut line);
        line
    }

    fn copy(&self, record: &ConsumedRecord<'_>) -> FoundRecord {
        let truncate = |bytes: &[u8]| Bytes::copy_from_slice(&bytes[..bytes.len().min(self.max_field_bytes)]);
        let headers = record
            .record
            .headers
            .iter()
            .take(self.max_headers)
            .map(|header| FoundHeader { name: truncate(header.key), value: header.value.map(truncate) });
        FoundRecord {
            partition: record.partition,
            offset: record.offset,
            timestamp_ms: record.timestamp,
            key: record.record.key.map(truncate),
            value: record.record.value.map(truncate),
            value_bytes: record.record.value.map_or(0, <[u8]>::len),
            headers: headers.collect(),
            schema_headers: Side::BOTH.map(|side| side.stored(&record.record)?.header.map(truncate)),
            header_count: record.record.headers.len(),
            is_transactional: record.is_transactional,
            outcome: Outcome::Unknown,
        }
    }
}
