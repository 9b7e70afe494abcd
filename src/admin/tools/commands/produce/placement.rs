//! Chooses the partitions of records by their keys, and keeps tombstones from missing their keys.
//!
//! A tombstone deletes its key only from the partition that it is written to. If the application hashes keys in another
//! way than we do, the tombstone is written, and the key stays for ever. So we read a sample of a compacted topic, and
//! check that its keys are where our partitioner would put them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::cluster::Cluster;
use client::consumer::{ConsumedRecord, Fetcher, Position, Progress};
use client::producer::NewRecord;
use host::task::compiled_once;
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::partitioner::Partitioner;
use crate::queries::configs::{self, Resource};
use crate::queries::inventory::{TopicOutline, topic_outline};

/// The sample comes from at most this many partitions.
const SAMPLED_PARTITIONS: usize = 16;

/// The sample has up to this many records from the start of each partition, and as many from its end.
const SAMPLED_RECORDS: i64 = 50;

/// The fetch size per partition.
const FETCH_BYTES: i32 = 64 << 10;

const SAMPLE_TIMEOUT: Duration = Duration::from_secs(10);

/// How records with a key get their partitions.
#[derive(Debug, Default)]
pub struct Placement {
    /// The partitioner that the user has named, if any.
    named: Option<Partitioner>,
    evidence: Evidence,
    /// Why no key can be given a partition, if that is so.
    refusal: Option<String>,
}

/// What a topic's keys say about a partitioner.
#[derive(Debug, Default)]
enum Evidence {
    /// The keys are where the partitioner puts them, or their place does not matter.
    #[default]
    NoObjection,
    /// Some keys are in other partitions. The text says how many, and what to do.
    Contradicts(String),
    /// The keys cannot be read. The text says why, and what to do.
    Unknown(String),
}

impl Placement {
    /// Compares the partitioner with a sample of the topic's keys. Without a name, the partitioner is the default one.
    #[compiled_once]
    pub async fn examine(cluster: &mut Cluster, topic: &str, named: Option<Partitioner>) -> Self {
        let partitioner = named.unwrap_or_default();
        let evidence = match sample(cluster, topic).await {
            Ok(sample) => sample.evidence(partitioner),
            Err(error) => Evidence::Unknown(format!(
                "the topic's keys cannot be compared with the partitioner {} ({error}): name the partitioner of the \
                 topic's producers with --partitioner, or a partition",
                partitioner.name()
            )),
        };
        Self { named, evidence, refusal: None }
    }

    /// Returns a placement that refuses each record that has a key and no partition.
    pub fn refusing(reason: String) -> Self {
        Self { refusal: Some(reason), ..Self::default() }
    }

    /// Sets the partition of a record that has a key and no partition. Returns a warning if the record may miss the
    /// earlier records with its key.
    ///
    /// # Errors
    /// The record is a tombstone that may miss its key, and the user has not named a partitioner. Or the placement is
    /// [`Placement::refusing`].
    pub fn place(&self, record: &mut NewRecord<'_>, partition_count: usize) -> Result<Option<&str>, String> {
        let (Some(key), None) = (record.key, record.partition) else { return Ok(None) };
        if let Some(reason) = &self.refusal {
            return Err(reason.clone());
        }
        record.partition = Some(self.named.unwrap_or_default().partition(key, partition_count));
        let is_guarded = record.value.is_none() && self.named.is_none();
        match &self.evidence {
            Evidence::Contradicts(reason) | Evidence::Unknown(reason) if is_guarded => {
                Err(format!("the tombstone may miss its key, because {reason}"))
            }
            Evidence::Contradicts(reason) => Ok(Some(reason)),
            Evidence::NoObjection | Evidence::Unknown(_) => Ok(None),
        }
    }
}

/// A single record that was written.
#[derive(Debug)]
pub struct WrittenRecord {
    /// Its partition.
    pub partition: i32,
    /// Its offset.
    pub offset: i64,
    /// Why it may have missed the earlier records with its key.
    pub warning: Option<String>,
}

/// Writes a single record to the partition that [`Placement::place`] chooses.
///
/// # Errors
/// The record is a tombstone that may miss its key, or cannot be written.
pub async fn produce(
    cluster: &mut Cluster,
    topic: &str,
    mut record: NewRecord<'_>,
    named: Option<Partitioner>,
) -> Result<WrittenRecord, ToolError> {
    let mut warning = None;
    if record.key.is_some() && record.partition.is_none() {
        let partition_count = topic_outline(cluster, topic).await?.topic.partitions.len();
        let placement = Placement::examine(cluster, topic, named).await;
        warning = placement.place(&mut record, partition_count).map_err(ToolError::Usage)?.map(str::to_owned);
    }
    let (partition, offset) = client::producer::produce(cluster, topic, &record).await?;
    Ok(WrittenRecord { partition, offset, warning })
}

/// Counts the keys of a sample, and how many of them each partitioner would put into another partition.
#[derive(Debug, Default)]
struct Sample {
    keys: usize,
    misplaced: [usize; Partitioner::ALL.len()],
}

impl Sample {
    fn add(&mut self, record: &ConsumedRecord<'_>, partition_count: usize) {
        // Ignore tombstones, which may themselves have missed their keys. librdkafka puts an empty key anywhere.
        let (Some(key @ [_, ..]), Some(_)) = (record.record.key, record.record.value) else { return };
        self.keys += 1;
        for partitioner in Partitioner::ALL {
            if partitioner.partition(key, partition_count) != record.partition {
                self.misplaced[partitioner as usize] += 1;
            }
        }
    }

    fn evidence(&self, chosen: Partitioner) -> Evidence {
        let misplaced = self.misplaced[chosen as usize];
        if misplaced == 0 {
            return Evidence::NoObjection;
        }
        let fitting = Vec::from_iter(Partitioner::ALL.into_iter().filter(|it| self.misplaced[*it as usize] == 0));
        let advice = match fitting.as_slice() {
            [] => "no --partitioner fits them all, as after partitions were added: look up the key's partition, and name it"
                .to_owned(),
            [only] => format!("they fit --partitioner {}", only.name()),
            _ => "name the partitioner of the topic's producers with --partitioner".to_owned(),
        };
        Evidence::Contradicts(format!(
            "{misplaced} of {} sampled keys are not in the partitions that {} chooses; {advice}",
            self.keys,
            chosen.name()
        ))
    }
}

/// Reads the oldest and the newest keys of a topic. The sample is empty if no tombstone can miss its key there.
async fn sample(cluster: &mut Cluster, topic: &str) -> Result<Sample, ToolError> {
    let outline = match topic_outline(cluster, topic).await {
        // The first write may create the topic.
        Err(error) if error.is(ErrorCode::UnknownTopicOrPartition) => return Ok(Sample::default()),
        outline => outline?,
    };
    if outline.topic.partitions.len() < 2 || !may_be_compacted(cluster, &outline).await? {
        return Ok(Sample::default());
    }
    // Look at the rights first, because brokers log each request that they deny.
    if !outline.rights.allow(AclOperation::Read) {
        return Err(ToolError::kafka(ErrorCode::TopicAuthorizationFailed, "you may not read the topic"));
    }
    let timed_out = |_| ToolError::Connection(format!("they were not read within {} s", SAMPLE_TIMEOUT.as_secs()));
    host::task::timeout(SAMPLE_TIMEOUT, read_keys(cluster, &outline)).await.map_err(timed_out)?
}

/// Returns true if the topic is compacted, or the user may not see whether it is.
async fn may_be_compacted(cluster: &mut Cluster, outline: &TopicOutline) -> Result<bool, ToolError> {
    const POLICY: &str = "cleanup.policy";
    if !outline.rights.allow(AclOperation::DescribeConfigs) {
        return Ok(true);
    }
    let described = configs::describe(cluster, &[Resource::topic(&outline.topic.name)], Some(&[POLICY])).await?;
    let policy = described.first().and_then(|configs| configs.get(POLICY));
    Ok(policy.is_none_or(|policy| policy.contains("compact")))
}

async fn read_keys(cluster: &mut Cluster, outline: &TopicOutline) -> Result<Sample, ToolError> {
    // Use a client of its own, which the fetcher takes over, and which a timeout may drop in the middle of a request.
    let mut reader = Cluster::start(cluster.addresses().to_vec(), cluster.dialer().clone(), SAMPLE_TIMEOUT).await?;
    let topic = &outline.topic;
    let all = topic.partitions.iter().map(|it| TopicPartition::new(topic.name.as_str(), it.partition)).collect_set();
    let starts = Position::Earliest.resolve(&mut reader, &all, false).await?;
    let ends = Position::Latest.resolve(&mut reader, &all, false).await?;

    let mut oldest = BTreeMap::new();
    let mut newest = BTreeMap::new();
    for (partition, start) in starts {
        let end = ends.get(&partition).copied().unwrap_or(start);
        if start < end && oldest.len() < SAMPLED_PARTITIONS {
            oldest.insert(partition.clone(), start);
            newest.insert(partition, (end - SAMPLED_RECORDS).max(start));
        }
    }
    let mut sample = Sample::default();
    // The two ranges overlap in a short partition.
    let mut seen = BTreeSet::new();
    for from in [oldest, newest] {
        let mut fetcher =
            Fetcher::new(reader, from, Some(ends.clone()), false).with_max_partition_bytes(FETCH_BYTES).hurried();
        // Count records instead of offsets, because compaction leaves gaps.
        let mut counts = BTreeMap::<i32, i64>::new();
        let mut progress = Progress::Continues;
        while progress == Progress::Continues {
            let visit = |record: ConsumedRecord<'_>| {
                let count = counts.entry(record.partition).or_default();
                *count += 1;
                if *count <= SAMPLED_RECORDS && seen.insert((record.partition, record.offset)) {
                    sample.add(&record, all.len());
                }
            };
            progress = fetcher.next(visit).await?;
            fetcher.retain(|it| counts.get(&it.partition.0).is_none_or(|count| *count < SAMPLED_RECORDS));
        }
        reader = fetcher.into_cluster();
    }
    Ok(sample)
}
