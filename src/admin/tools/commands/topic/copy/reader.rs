//! Reads the batches of one topic from a cluster or a backup, at a limited rate, and shows the progress.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{IsTerminal as _, stderr};
use std::path::Path;

use client::cluster::Cluster;
use client::consumer::{Fetched, Fetcher};
use client::leaders::EARLIEST;
use host::clock::{Instant, monotonic};
use model::batch::Batches;
use model::{ErrorCode, TopicPartition};

use super::folder::Cursors;
use super::manifest::StoredTopic;
use super::range::{Selection, Times};
use super::source::{self, Snapshot};
use crate::frame::error::ToolError;
use crate::frame::report::{first_few, progress};
use crate::frame::units::format_size;

/// The most bytes that are read from a partition at a time, unless its next batch is larger.
const MAX_CHUNK_BYTES: u64 = 4 << 20;

const PROGRESS_INTERVAL_MS: u64 = 200;

/// Yields the batches of each partition in order. Call [`Reader::next`] until it returns `None`.
pub struct Reader {
    origin: Origin,
    /// The offsets that have not been yielded yet.
    left: Selection,
    /// The partitions from which a batch has been yielded.
    started: BTreeSet<i32>,
    queue: VecDeque<Fetched>,
    meter: Meter,
    /// The partitions whose first records were deleted before their turn came.
    expired: BTreeSet<TopicPartition>,
    /// Whether the topic has got more records during the read. Known only for a cluster, and only at the end.
    pub has_grown: Option<bool>,
}

enum Origin {
    Cluster(Box<Fetcher>, Snapshot),
    Backup(Cursors),
}

impl Reader {
    pub async fn of_cluster(cluster: &Cluster, snapshot: &Snapshot, rate: Option<u64>) -> Result<Self, ToolError> {
        let mut starts = BTreeMap::new();
        let mut ends = BTreeMap::new();
        for (index, range) in &snapshot.selection.offsets {
            let partition = TopicPartition::new(snapshot.topic.as_str(), *index);
            starts.insert(partition.clone(), range.start);
            ends.insert(partition, range.end);
        }
        let fetcher = Fetcher::new(super::connect_again(cluster).await?, starts, Some(ends), true);
        // A nightly backup must not make a topic look as if an application still read it.
        let fetcher = fetcher.scanning().with_max_partition_bytes(chunk_bytes(rate) as i32);
        let origin = Origin::Cluster(Box::new(fetcher), snapshot.clone());
        Ok(Self::new(origin, &snapshot.topic, snapshot.selection.clone(), rate))
    }

    pub fn of_backup(dir: &Path, topic: &StoredTopic, selection: Selection, rate: Option<u64>) -> Self {
        let cursors = Cursors::new(dir, topic, &selection, chunk_bytes(rate));
        Self::new(Origin::Backup(cursors), &topic.outline.name, selection, rate)
    }

    fn new(origin: Origin, topic: &str, left: Selection, rate: Option<u64>) -> Self {
        let meter = Meter {
            topic: topic.to_owned(),
            rate,
            offsets: left.offset_count(),
            bytes: 0,
            started_at: None,
            shown_at: None,
            is_terminal: stderr().is_terminal(),
        };
        let queue = VecDeque::new();
        Self { origin, left, started: BTreeSet::new(), queue, meter, expired: BTreeSet::new(), has_grown: None }
    }

    pub fn times(&self) -> Times {
        self.left.times
    }

    /// Returns the number of offsets in the whole range.
    pub fn offset_count(&self) -> i64 {
        self.meter.offsets
    }

    pub fn is_backup(&self) -> bool {
        matches!(self.origin, Origin::Backup(_))
    }

    /// Returns what the user should know about a read that has ended.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.expired.is_empty() {
            let partitions = first_few(&self.expired);
            warnings.push(format!("the source deleted the oldest records of {partitions} before they were read"));
        }
        if let Origin::Cluster(fetcher, _) = &self.origin {
            warnings.extend(fetcher.note_of_gaps());
        }
        warnings
    }

    /// Returns the next batches of some partition, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Fetched>, ToolError> {
        let started_at = *self.meter.started_at.get_or_insert_with(monotonic);
        let Some(fetched) = self.read().await? else {
            self.finish().await?;
            return Ok(None);
        };
        if !self.is_backup() {
            self.continue_at(&fetched.partition, fetched.range.start)?;
        }
        let index = fetched.partition.partition.0;
        if let Some(left) = self.left.offsets.get_mut(&index) {
            for batch in Batches::new(&fetched.records).map_while(Result::ok) {
                if batch.next_offset().0 > left.start && left.start < left.end {
                    left.start = batch.next_offset().0.min(left.end);
                    self.meter.bytes += batch.len() as u64;
                    self.started.insert(index);
                }
            }
        }
        if let Some(rate) = self.meter.rate {
            host::task::sleep_until(started_at.plus_ms(self.meter.bytes.saturating_mul(1_000) / rate)).await;
        }
        self.meter.show(&self.left);
        Ok(Some(fetched))
    }

    async fn read(&mut self) -> Result<Option<Fetched>, ToolError> {
        let fetcher = match &mut self.origin {
            Origin::Backup(cursors) => return cursors.next(),
            Origin::Cluster(fetcher, _) => fetcher,
        };
        while self.queue.is_empty() {
            let Some(response) = fetcher.next_response().await? else { break };
            self.queue.extend(response.into_iter().filter(|fetched| !fetched.records.is_empty()));
        }
        Ok(self.queue.pop_front())
    }

    /// Checks that a partition goes on where it stopped. The fetcher jumps ahead if retention has deleted its next
    /// records. That is harmless only before the first batch: the copy then equals one that was started later.
    fn continue_at(&mut self, partition: &TopicPartition, offset: i64) -> Result<(), ToolError> {
        let index = partition.partition.0;
        let Some(left) = self.left.offsets.get_mut(&index) else { return Ok(()) };
        if offset == left.start {
            return Ok(());
        }
        if offset < left.start || self.started.contains(&index) {
            let message = format!("the source has deleted offset {} of {partition} before it was read", left.start);
            return Err(ToolError::kafka(ErrorCode::OffsetOutOfRange, message));
        }
        left.start = offset.min(left.end);
        self.expired.insert(partition.clone());
        Ok(())
    }

    async fn finish(&mut self) -> Result<(), ToolError> {
        let Origin::Cluster(fetcher, snapshot) = &mut self.origin else { return Ok(()) };
        self.has_grown = Some(snapshot.has_grown(fetcher.cluster()).await?);
        // A partition also ends early if compaction has removed its last records. Its start offset tells the two apart.
        let mut unfinished = snapshot.partitions.clone();
        unfinished.retain(|partition| !self.left.offsets[&partition.partition.0].is_empty());
        let starts = source::offsets(fetcher.cluster(), &unfinished, EARLIEST, false).await?;
        for partition in &unfinished {
            let index = partition.partition.0;
            self.continue_at(partition, starts[&index].max(self.left.offsets[&index].start))?;
        }
        Ok(())
    }
}

/// Returns how many bytes to read from a partition at a time. Small steps keep a limited rate even.
fn chunk_bytes(rate: Option<u64>) -> u64 {
    rate.map_or(MAX_CHUNK_BYTES, |rate| (rate / 4).clamp(1 << 10, MAX_CHUNK_BYTES))
}

/// How much has been read.
struct Meter {
    topic: String,
    /// The limit, in bytes per second.
    rate: Option<u64>,
    /// The number of offsets in the whole range.
    offsets: i64,
    bytes: u64,
    started_at: Option<Instant>,
    shown_at: Option<Instant>,
    is_terminal: bool,
}

impl Meter {
    fn show(&mut self, left: &Selection) {
        if !self.is_terminal || self.shown_at.is_some_and(|at| at.elapsed_ms() < PROGRESS_INTERVAL_MS) {
            return;
        }
        self.shown_at = Some(monotonic());
        let percent = 100.0 * (1.0 - left.offset_count() as f64 / self.offsets.max(1) as f64);
        progress(&format!("{}: {percent:.0}%, {} read", self.topic, format_size(self.bytes as i64)));
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        if self.shown_at.is_some() {
            progress("");
        }
    }
}
