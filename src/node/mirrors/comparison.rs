//! Repairs a replica that may have missed tombstones or markers, so that it has the same values as a fresh copy would.
//!
//! The replica reads the source's whole log again, and removes each value that the source has compacted away. It goes
//! on copying and serving in the meantime, so nothing is lost if the source fails halfway. Each replica does this on
//! its own, because the removal does not change the leader epoch, and so followers would not learn of it. After a
//! restart, the comparison starts over.
//!
//! Two kinds of copies keep all their records. A copy that has diverged from its source is not compared until it fits
//! again. For a protected copy that is not compacted, the comparison ends at once, and the topic gets a warning.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use client::cluster::Cluster;
use client::{ClientError, Connection};
use host::clock::{monotonic, now};
use host::memory::Division;
use host::task::{sleep, sleep_until};
use host::troubles::Trouble;
use metadata::Image;
use mirroring::fetcher::{Fetched, Found};
use mirroring::{
    Change, Comparison, Contents, Fit, Mark, Misfit, Notice, State, Tag, protecting_rule, source_awaits_comparison,
};
use model::batch::BatchError;
use model::{ErrorCode, Offset, PartitionIndex};
use replicas::Partition;
use sorting::Collect as _;
use storage::log::{CleanError, CleanStep, Log, ReadError, RecordRemoval};

use crate::copier::{Led, route};
use crate::fetcher::Route;
use crate::fetcher::jobs::find_tail;
use crate::fetcher::pace::Pace;
use crate::fetcher::requests::Topics;
use crate::source::Obstacle;
use crate::source_configs::configs_at;
use crate::{Mirror, RETRY_PAUSE};

const READ_BYTES: usize = 4 << 20;
/// How long to wait for one replica to become ready for a removal, before moving on to the other replicas.
const PATIENCE: Duration = Duration::from_secs(30);
/// A comparison fails if the source's quota lets no response through for this long. A batch that is larger than the
/// quota allows is never sent, and the other replicas must get their turn.
const MAX_THROTTLED_MS: u64 = 30_000;
/// A comparison fails if the source's responses are empty for this long, although it has records at the offset.
const MAX_SILENCE_MS: u64 = 10_000;
const PAUSE: Duration = Duration::from_secs(1);

/// Why a comparison has ended early. It is tried again.
#[derive(Debug, thiserror::Error)]
enum ComparisonError {
    #[error("the source: {0}")]
    Source(#[from] ClientError),
    #[error("{}", .0.text())]
    Obstacle(Obstacle),
    #[error("a batch is damaged: {0}")]
    Batch(#[from] BatchError),
    #[error("its log cannot be read: {0}")]
    Read(#[from] ReadError),
    #[error("its log cannot be read: {0}")]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Rewrite(#[from] CleanError),
    #[error("it lags, or is being repaired or moved")]
    Busy,
    #[error("its last records cannot be read from remote storage")]
    TierFailed,
    #[error("a rule has begun to protect it")]
    Protected,
    #[error("that is a copy too, and must be compared with its own source first")]
    SourceNotCompared,
    #[error(
        "the source no longer has offset {0}; if a rule protects the copy, it keeps that until its own retention ends"
    )]
    Deleted(Offset),
    #[error("the source's quota withholds the batch at offset {0}; raise the mirror's consumer_byte_rate there")]
    Withheld(Offset),
}

pub async fn run(mirror: Mirror) {
    let mut trouble = None;
    loop {
        let published = mirror.all.metadata.published();
        let (has_marks, replicas) = marked(&mirror, &published.image);
        let keys = replicas.iter().map(|(replica, below)| (replica.partition.key(), *below)).collect_map();
        mirror.notes.compared.lock().retain(|key, done| keys.get(key).is_some_and(|below| *done >= *below));
        let began = monotonic();
        let mut source = None;
        let mut problems = Vec::new();
        for (replica, below) in replicas {
            let partition = &replica.partition;
            let is_done = mirror.notes.compared.lock().contains_key(&partition.key());
            if is_done || partition.log().high_watermark() < below || mirror.has_diverged(partition) {
                continue;
            }
            match compare(&mirror, &mut source, &replica).await {
                Ok(upto) => drop(mirror.notes.compared.lock().insert(partition.key(), upto)),
                Err(error) => {
                    let which =
                        format!("partition {} on broker {}", partition.id.partition.0, mirror.all.metadata.id());
                    let text = format!("{which} cannot be compared with the source: {error}");
                    problems.push(Notice::topic(&partition.id.topic, text));
                }
            }
        }
        drop(source);
        match problems.first() {
            Some(cause) => Trouble::Mirror.keep(&mut trouble, &mirror.name, &cause.text),
            None => trouble = None,
        }
        // After a failure, pause for as long as the attempt took, so that failing work takes at most half of the time.
        let pause = if problems.is_empty() { PAUSE } else { PAUSE.max(monotonic().duration_since(began)) };
        *mirror.notes.comparison_problems.lock() = problems;
        if !has_marks {
            mirror.all.until_newer(&published).await;
            continue;
        }
        if mirror.all.is_steward() {
            report(&mirror).await;
        }
        sleep(pause).await;
    }
}

/// Finds the partitions that are being mirrored and may have missed deletes. Returns whether there are any, and this
/// broker's replicas of them, each with the offset in its mark.
fn marked<'a>(mirror: &Mirror, image: &'a Image) -> (bool, Vec<(Led<'a>, Offset)>) {
    let mut has_marks = false;
    let mut replicas = Vec::new();
    for (topic, tag) in Tag::all_of(image, &mirror.name) {
        if tag.state != State::Mirroring {
            continue;
        }
        for (index, below) in Mark::MayLackTombstones.all_of(image, &topic.name) {
            has_marks = true;
            if let Some(partition) = mirror.all.partitions.get(topic.id, PartitionIndex(index)) {
                replicas.push((Led { epoch: partition.leader_epoch(), partition, tag }, Offset(below)));
            }
        }
    }
    (has_marks, replicas)
}

/// Tells the controller which replicas have been compared. If that fails, the next round tries again.
async fn report(mirror: &Mirror) {
    let compared = mirror.status().await.compared;
    if !compared.is_empty()
        && let Err(error) = mirror.all.change(Change::Trust { mirror: mirror.name.clone(), compared }).await
    {
        tracing::debug!(mirror = mirror.name, %error, "the mirror's marks cannot be ended yet");
    }
}

/// Compares one replica with the source, and removes the records that the source has compacted away. Returns the offset
/// up to which the replica is done. If a rule makes the replica keep all its records, nothing is compared, and the
/// replica counts as done up to its high watermark.
async fn compare(mirror: &Mirror, source: &mut Option<Cluster>, replica: &Led<'_>) -> Result<Offset, ComparisonError> {
    let id = &replica.partition.id;
    let log = replica.partition.log();
    let upto = log.high_watermark();
    if must_keep_records(mirror, &replica.partition) {
        mirror.skip_deletes(&replica.partition, replica.epoch).await.map_err(ComparisonError::Obstacle)?;
        tracing::info!(partition = %id, "a protected copy keeps the records that its source may have compacted away");
        return Ok(upto);
    }
    let mut source_log = SourceLog::open(mirror, source, replica).await?;
    source_log.check_tail(mirror, upto).await?;
    let mut next = Offset(0);
    let mut comparison = Comparison::default();
    loop {
        next = next.max(log.start_offset()).max(log.first_segment_base());
        let own = if next < upto { read(&log, next..upto).await? } else { Contents::default() };
        for offset in own.values.into_iter().filter(|offset| (next..upto).contains(offset)) {
            if comparison.try_compare(offset) {
                continue;
            }
            source_log.read_from(offset, &mut comparison).await?;
            if !comparison.try_compare(offset) {
                return Err(unanswered_from(offset));
            }
        }
        if own.end.is_none() || comparison.is_full() {
            remove(mirror, &replica.partition, &log, &mut comparison).await?;
        }
        let Some(end) = own.end else { break };
        next = end;
    }
    // A move to another directory may have copied the log before the records were removed.
    if !Arc::ptr_eq(&log, &replica.partition.log()) {
        return Err(ComparisonError::Busy);
    }
    tracing::info!(partition = %id, removed = comparison.stale_count(), "compared a copy with its source");
    Ok(upto)
}

/// Returns true if a rule protects the copy, and the copy is not compacted. The rule refuses to turn compaction on, so
/// the source's compaction must not remove records here either.
fn must_keep_records(mirror: &Mirror, partition: &Partition) -> bool {
    let rule = mirror.all.metadata.with_image(|image| protecting_rule(image, &partition.id.topic));
    rule.is_some() && !partition.log().config().compact
}

async fn read(log: &Log, offsets: Range<Offset>) -> Result<Contents, ComparisonError> {
    let turn = log.disk().reads.take().await;
    let bytes = log.read_checked(offsets, READ_BYTES)?.read_all()?;
    drop(turn);
    Ok(host::task::may_block(|| Contents::of(&bytes))?)
}

/// Removes the stale records that were found so far.
async fn remove(
    mirror: &Mirror,
    partition: &Partition,
    log: &Arc<Log>,
    comparison: &mut Comparison,
) -> Result<(), ComparisonError> {
    let mut deadline = monotonic().plus(PATIENCE);
    let mut done = Offset(0);
    loop {
        done = done.max(log.start_offset());
        let may_remove = comparison.may_remove(log.high_watermark());
        let stale = comparison.stale_from(done);
        if stale.is_empty() {
            return Ok(());
        }
        // A comparison can take hours, so check again that the copy may lose records.
        if mirror.has_diverged(partition) {
            return Err(ComparisonError::Obstacle(Obstacle::Lasting(Misfit::Diverged)));
        }
        if must_keep_records(mirror, partition) {
            return Err(ComparisonError::Protected);
        }
        let removal = if may_remove { RecordRemoval::begin(log, stale, now())? } else { None };
        let Some(mut removal) = removal else {
            if monotonic() >= deadline {
                return Err(ComparisonError::Busy);
            }
            sleep(RETRY_PAUSE).await;
            continue;
        };
        done = loop {
            let stepped = host::task::blocking(move || (removal.step(), removal)).await;
            let (step, same) = stepped.map_err(|error| std::io::Error::other(error.to_string()))?;
            removal = same;
            if let CleanStep::Done(end) = step? {
                break end;
            }
        };
        deadline = monotonic().plus(PATIENCE);
    }
}

/// Reads the source's log in offset order.
struct SourceLog {
    connection: Connection,
    topics: Topics,
    route: Route,
    pace: Pace,
    memory: Division,
}

impl SourceLog {
    async fn open(mirror: &Mirror, source: &mut Option<Cluster>, replica: &Led<'_>) -> Result<Self, ComparisonError> {
        let source = mirror.source(source).await?;
        let listing = mirror.list(source, Some(vec![replica.partition.id.topic.clone()])).await?;
        let (leader, route) = route(&listing, replica).map_err(ComparisonError::Obstacle)?;
        let mut connection = source.connect_to(leader).await?;
        if replica.tag.is_second_hand {
            // The source is itself a copy, and must finish its own comparison first. Ask the partition's leader there
            // whether one is pending. The leader recorded that before it served the records after a gap, whereas
            // another broker may not know yet.
            let id = &replica.partition.id;
            let configs = configs_at(&mut connection, &id.topic).await?;
            if source_awaits_comparison(&configs, id.partition.0) {
                return Err(ComparisonError::SourceNotCompared);
            }
        }
        let mut topics = Topics::default();
        topics.add(&route);
        topics.choose_version(&mut connection);
        let pace = Pace::new(mirror.definition.settings.max_bytes_per_second);
        Ok(Self { connection, topics, route, pace, memory: mirror.all.memory.clone() })
    }

    async fn read_from(&mut self, offset: Offset, comparison: &mut Comparison) -> Result<(), ComparisonError> {
        let fetched = self.fetch(offset, READ_BYTES).await?;
        let contents = host::task::may_block(|| Contents::of(&fetched.records))?;
        comparison.on_source(contents, fetched.high_watermark);
        Ok(())
    }

    /// Fetches until the source sends records, or has none to send. A busy source must not make a comparison of hours
    /// start over.
    async fn fetch(&mut self, offset: Offset, bytes: usize) -> Result<Fetched, ComparisonError> {
        let asked_at = monotonic();
        loop {
            let fetched = self.fetch_once(offset, bytes).await?;
            let is_silent = fetched.records.is_empty() && fetched.high_watermark > offset;
            if !is_silent || asked_at.elapsed_ms() >= MAX_SILENCE_MS {
                return Ok(fetched);
            }
        }
    }

    async fn fetch_once(&mut self, offset: Offset, bytes: usize) -> Result<Fetched, ComparisonError> {
        let wanted = [(&self.route, offset, bytes)];
        let asked_at = monotonic();
        let mut answers = loop {
            let (cost, answers) = self.topics.read(&mut self.connection, &wanted, &self.pace, &self.memory).await?;
            sleep_until(self.pace.charge(cost, monotonic())).await;
            if let Some(answers) = answers {
                break answers;
            }
            if asked_at.elapsed_ms() >= MAX_THROTTLED_MS {
                return Err(ComparisonError::Withheld(offset));
            }
        };
        let fetched = answers.remove(&self.route.partition.key()).ok_or_else(crate::calls::unanswered)?;
        if fetched.error == ErrorCode::OffsetOutOfRange.code() {
            return Err(ComparisonError::Deleted(offset));
        }
        client::error::check(fetched.error, None)?;
        Ok(fetched)
    }

    /// Fails if the source has other records than the replica's last ones below `end`. The leader may not have found
    /// that out yet, and whatever such a source lacks would look as if it had been compacted away.
    async fn check_tail(&mut self, mirror: &Mirror, end: Offset) -> Result<(), ComparisonError> {
        let partition = &self.route.partition;
        let offsets = partition.log().start_offset()..end;
        let Found::Tail(mut tail) = find_tail(partition, offsets, Some(&mirror.all.remote)).await else {
            return Err(ComparisonError::TierFailed);
        };
        while let Some(offset) = tail.next_offset() {
            let fetched = match self.fetch(offset, tail.size_bytes()).await {
                Err(ComparisonError::Deleted(_)) => break,
                fetched => fetched?,
            };
            host::task::may_block(|| tail.compare(&fetched.records))?;
            if tail.next_offset() == Some(offset) {
                return Err(unanswered_from(offset));
            }
        }
        if tail.fit() == Fit::Different {
            return Err(ComparisonError::Obstacle(Obstacle::Lasting(Misfit::OtherRecords)));
        }
        Ok(())
    }
}

fn unanswered_from(offset: Offset) -> ComparisonError {
    ClientError::Connection(format!("it sends no record from offset {offset} on")).into()
}
