//! The remote segments of all partitions, kept in `__remote_log_metadata` (`TopicBasedRemoteLogMetadataManager`).
//!
//! A broker applies a change only when it reads the change back from the topic, even if the change is its own. So all
//! brokers see the same changes in the same order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::ChannelBuilder;
use client::producer::partition_for_key;
use host::sync::Mutex;
use host::task::BoxFuture;
use host::troubles::Trouble;
use model::batch::{BatchBuilder, BatchSettings};
use model::{NodeId, PartitionIndex, TopicId};
use tiering::counter::{Counter, CounterRecord};
use tiering::{
    METADATA_TOPIC, Record, RemoteSegments, SegmentId, SegmentState, Sighting, StoreClaim, partitioning_key,
};
use wire::schema::EncodeError;

use super::error::{LinkError, MetadataError, PartitionError};
use super::link::ClusterLink;
use super::metadata_partition::{MetadataPartition, Position};
use super::metadata_reader::{Bound, MetadataReader, Read, Source};
use crate::metadata_cache::MetadataCache;
use crate::partitions::Partitions;

/// A poll that has failed is repeated within about this time.
const POLL_RETRY: Duration = Duration::from_secs(5);

pub(super) struct MetadataTopic {
    metadata: Arc<MetadataCache>,
    link: Arc<dyn ClusterLink>,
    reader: MetadataReader,
    /// What has been read of each partition. The key includes the id of the metadata topic, which changes if the topic
    /// is deleted and created again.
    read: Mutex<BTreeMap<(TopicId, PartitionIndex), MetadataPartition>>,
    creation_failure: Mutex<Option<LinkError>>,
}

impl MetadataTopic {
    pub fn new(
        metadata: Arc<MetadataCache>,
        partitions: Arc<Partitions>,
        link: Arc<dyn ClusterLink>,
        channel: ChannelBuilder,
    ) -> Self {
        let reader =
            MetadataReader::new(model::InternalTopic::RemoteLogMetadata, metadata.clone(), partitions, channel);
        Self { metadata, link, reader, read: Mutex::default(), creation_failure: Mutex::default() }
    }

    /// Creates the topic if it is missing.
    pub async fn ensure_exists(&self) {
        let id = self.metadata.topic_id(METADATA_TOPIC);
        self.read.lock().retain(|(topic, _), _| Some(*topic) == id);
        let failure = if id.is_none() { self.link.create_topic().await.err() } else { None };
        *self.creation_failure.lock() = failure;
        if let Err(error @ MetadataError::PartitionCount(..)) = self.source(PartitionIndex(0)) {
            Trouble::TierMetadata.recurs(METADATA_TOPIC, error, POLL_RETRY);
        }
    }

    pub fn segments(&self, topic: TopicId, index: PartitionIndex) -> Result<Arc<RemoteSegments>, MetadataError> {
        let source = self.source_of(topic, index)?;
        let read = self.read.lock();
        let partition = read.get(&(source.topic_id, source.index)).filter(|it| it.is_ready);
        Ok(partition.ok_or(MetadataError::NotReady)?.segments.get(&(topic, index)).cloned().unwrap_or_default())
    }

    pub fn current_segments(
        &self,
        topic: TopicId,
        index: PartitionIndex,
    ) -> BoxFuture<'_, Result<Arc<RemoteSegments>, MetadataError>> {
        Box::pin(async move {
            let source = self.source_of(topic, index)?;
            self.read_to_end(source).await.map_err(|error| MetadataError::Partition(source.index, error))?;
            self.segments(topic, index)
        })
    }

    /// Returns all partitions that have segments, with the leader of their metadata.
    pub fn all(&self) -> Vec<(TopicId, PartitionIndex, NodeId)> {
        let read = self.read.lock();
        let partitions = read.values().flat_map(|it| &it.segments);
        let keys: Vec<_> = partitions.filter(|(_, segments)| !segments.is_empty()).map(|(key, _)| *key).collect();
        drop(read);
        let with_leader = |(topic, index)| Some((topic, index, self.source_of(topic, index).ok()?.leader));
        keys.into_iter().filter_map(with_leader).collect()
    }

    /// Returns the topics that have a partition whose remote segments have all been deleted.
    pub fn emptied_topics(&self) -> BTreeSet<TopicId> {
        let mut topics = BTreeSet::new();
        for ((topic, _), segments) in self.read.lock().values().flat_map(|it| &it.segments) {
            if segments.is_empty() {
                topics.insert(*topic);
            }
        }
        topics
    }

    /// Forgets those partitions of deleted topics that have no remote segment left.
    pub fn forget_emptied(&self, deleted: &BTreeSet<TopicId>) {
        for partition in self.read.lock().values_mut() {
            partition.segments.retain(|(topic, _), segments| !segments.is_empty() || !deleted.contains(topic));
        }
    }

    /// Returns the remote segments of each partition that has at least one finished copy.
    pub fn histories(&self) -> Vec<Arc<RemoteSegments>> {
        let read = self.read.lock();
        let all = read.values().flat_map(|partition| partition.segments.values());
        all.filter(|segments| segments.all().any(|it| it.state == SegmentState::CopyFinished)).cloned().collect()
    }

    /// Reads the partitions that have never been read to their ends.
    pub async fn read_all(&self) -> Result<(), MetadataError> {
        for index in (0..self.metadata.config().remote_metadata.num_partitions).map(PartitionIndex) {
            self.make_ready(self.source(index)?).await.map_err(|error| MetadataError::Partition(index, error))?;
        }
        Ok(())
    }

    /// Notes whether this broker's store has a segment.
    pub fn set_sighting(&self, id: &SegmentId, sighting: Sighting) {
        self.change(id.topic_id, id.partition.partition, |segments| segments.set_sighting(id.id, sighting));
    }

    /// Forgets which of a partition's segments were found in the store, so that they are looked for again.
    pub fn forget_found(&self, topic: TopicId, index: PartitionIndex) {
        self.change(topic, index, RemoteSegments::forget_found);
    }

    /// Changes what this broker knows about a partition's segments.
    fn change(&self, topic: TopicId, index: PartitionIndex, change: impl FnOnce(&mut RemoteSegments)) {
        if let Ok(source) = self.source_of(topic, index)
            && let Some(partition) = self.read.lock().get_mut(&(source.topic_id, source.index))
            && let Some(segments) = partition.segments.get_mut(&(topic, index))
        {
            change(Arc::make_mut(segments));
        }
    }

    /// Forgets what was found in the store, for all partitions.
    pub fn forget_sightings(&self) {
        for segments in self.read.lock().values_mut().flat_map(|partition| partition.segments.values_mut()) {
            Arc::make_mut(segments).forget_sightings();
        }
    }

    /// Returns the first claim of a store, if this broker has read it.
    pub fn claim(&self) -> Option<StoreClaim> {
        let source = self.source(StoreClaim::PARTITION).ok()?;
        self.read.lock().get(&(source.topic_id, source.index))?.claim
    }

    /// Returns the first claim of a store, if any claim was recorded before this call.
    pub async fn current_claim(&self) -> Result<Option<StoreClaim>, MetadataError> {
        if self.claim().is_none() {
            let source = self.source(StoreClaim::PARTITION)?;
            self.read_to_end(source).await.map_err(|error| MetadataError::Partition(source.index, error))?;
        }
        Ok(self.claim())
    }

    /// Records a claim. After an error, it may still be recorded later.
    pub async fn write_claim(&self, claim: StoreClaim) -> Result<(), MetadataError> {
        let value = claim.encode(self.metadata.id(), host::clock::now());
        self.append(self.source(StoreClaim::PARTITION)?, vec![value]).await
    }

    /// Returns the counter of a claim, as far as this broker has read it.
    pub fn counter(&self, claim: StoreClaim) -> Counter {
        let Ok(source) = self.source(StoreClaim::PARTITION) else { return Counter::default() };
        let read = self.read.lock();
        let partition = read.get(&(source.topic_id, source.index));
        partition.and_then(|it| it.counters.get(&claim.0)).copied().unwrap_or_default()
    }

    /// Returns the counter of a claim, with every change that was recorded before this call.
    pub async fn current_counter(&self, claim: StoreClaim) -> Result<Counter, MetadataError> {
        let source = self.source(StoreClaim::PARTITION)?;
        self.read_to_end(source).await.map_err(|error| MetadataError::Partition(source.index, error))?;
        // The replay may have been restarted meanwhile, because the topic has lost records or was created again.
        let read = self.read.lock();
        let partition = read.get(&(source.topic_id, source.index)).filter(|it| it.is_ready);
        Ok(partition.ok_or(MetadataError::NotReady)?.counters.get(&claim.0).copied().unwrap_or_default())
    }

    /// Records a change of a claim's counter. After an error, it may still be recorded later.
    pub async fn write_counter(&self, claim: StoreClaim, record: CounterRecord) -> Result<(), MetadataError> {
        let value = record.encode(claim, self.metadata.id(), host::clock::now());
        self.append(self.source(StoreClaim::PARTITION)?, vec![value]).await
    }

    /// Writes records about one partition's remote segments to the metadata topic, and returns the partition's updated
    /// segments. After an error, the records may still be committed later.
    pub async fn write(&self, records: &[Record]) -> Result<Arc<RemoteSegments>, MetadataError> {
        let Some(id) = records.first().map(Record::segment_id) else { return Err(MetadataError::NotReady) };
        let source = self.source_of(id.topic_id, id.partition.partition)?;
        self.append(source, records.iter().map(Record::encode).collect()).await?;
        self.current_segments(id.topic_id, id.partition.partition).await
    }

    async fn append(&self, source: Source, values: Vec<Result<Bytes, EncodeError>>) -> Result<(), MetadataError> {
        let failed = |error: PartitionError| MetadataError::Partition(source.index, error);
        let mut batch = BatchBuilder::new(BatchSettings::default());
        for value in values {
            let value = value.map_err(|error| failed(error.into()))?;
            batch.append(None, Some(&value), &[], host::clock::now());
        }
        let batch = batch.build().map_err(|error| failed(error.into()))?;
        self.link.produce(source.leader, source.index, batch).await.map_err(|error| failed(error.into()))
    }

    /// Returns the topic's partitions by their leaders.
    pub fn sources(&self) -> BTreeMap<NodeId, Vec<Source>> {
        let mut sources = BTreeMap::<NodeId, Vec<Source>>::new();
        for index in 0..self.metadata.config().remote_metadata.num_partitions {
            if let Ok(source) = self.source(PartitionIndex(index)) {
                sources.entry(source.leader).or_default().push(source);
            }
        }
        sources
    }

    /// Reads what is new in partitions with the same leader.
    pub async fn poll(&self, sources: &[Source]) {
        let wanted: Vec<_> = sources.iter().map(|source| (*source, self.position(*source))).collect();
        let reads = self.reader.read(&wanted).await;
        for ((source, from), read) in wanted.into_iter().zip(reads) {
            let polled = match self.replay(source, from, read).await {
                Ok(()) => self.make_ready(source).await,
                failed => failed,
            };
            let partition = format!("{METADATA_TOPIC}-{}", source.index);
            match polled {
                Ok(()) => Trouble::TierMetadata.end(partition),
                Err(error) => {
                    tracing::debug!(partition, %error, "the metadata of remote segments cannot be read");
                    Trouble::TierMetadata.recurs(partition, error, POLL_RETRY);
                }
            }
        }
    }

    async fn make_ready(&self, source: Source) -> Result<(), PartitionError> {
        let is_ready = self.read.lock().get(&(source.topic_id, source.index)).is_some_and(|it| it.is_ready);
        if is_ready { Ok(()) } else { self.read_to_end(source).await }
    }

    async fn read_to_end(&self, source: Source) -> Result<(), PartitionError> {
        let end = self.reader.offset(source, Bound::End).await?;
        loop {
            let from = self.position(source);
            let read = self.reader.read(&[(source, from)]).await.pop().ok_or(PartitionError::EmptyResponse)?;
            self.replay(source, from, read).await?;
            let mut all = self.read.lock();
            let partition = all.entry((source.topic_id, source.index)).or_default();
            if partition.position.offset >= end {
                partition.is_ready = true;
                return Ok(());
            }
            if partition.position == from {
                return Err(PartitionError::NoProgress(from.offset, end));
            }
        }
    }

    async fn replay(&self, source: Source, from: Position, read: Read) -> Result<(), PartitionError> {
        let key = (source.topic_id, source.index);
        match read {
            Read::Failed(error) => Err(error),
            Read::Batches(bytes) => {
                let mut all = self.read.lock();
                let partition = all.entry(key).or_default();
                // The batches were read at `from`. If the position is now lower, another task has restarted the replay
                // meanwhile. Discard the batches then, because applying them would skip the records in between.
                if partition.position.offset >= from.offset { partition.replay(&bytes) } else { Ok(()) }
            }
            Read::Diverged => {
                let start = self.reader.offset(source, Bound::Start).await?;
                // Do not trust a divergence that a former leader reports. We may already have read newer records from
                // its successor, and the former leader merely lacks those.
                if !self.source(source.index).is_ok_and(|current| current.leader_epoch == source.leader_epoch) {
                    return Err(PartitionError::NewLeader);
                }
                let mut all = self.read.lock();
                let partition = all.entry(key).or_default();
                if partition.position == from {
                    if from != Position::default() {
                        let partition = source.index;
                        tracing::warn!(%partition, "{METADATA_TOPIC} has lost records; reading it again from its start");
                    }
                    let position = Position { offset: start, last_epoch: None };
                    *partition = MetadataPartition { position, ..MetadataPartition::default() };
                }
                Ok(())
            }
        }
    }

    fn position(&self, source: Source) -> Position {
        self.read.lock().get(&(source.topic_id, source.index)).map(|it| it.position).unwrap_or_default()
    }

    fn source_of(&self, topic: TopicId, index: PartitionIndex) -> Result<Source, MetadataError> {
        let count = self.metadata.config().remote_metadata.num_partitions.max(1) as usize;
        self.source(PartitionIndex(partition_for_key(&partitioning_key(topic, index), count) as i32))
    }

    fn source(&self, index: PartitionIndex) -> Result<Source, MetadataError> {
        let (published, expected) = (self.metadata.published(), self.metadata.config().remote_metadata.num_partitions);
        let Some(topic) = published.image.topic(METADATA_TOPIC) else {
            return Err(self.creation_failure.lock().clone().map_or(MetadataError::NotReady, MetadataError::Uncreated));
        };
        // Records are assigned to the metadata topic's partitions by a hash modulo the configured partition count. If
        // the topic has a different count, we would look for records in the wrong partition, so refuse to use it.
        let count = topic.partitions.size();
        let partition = topic
            .partitions
            .get(&index)
            .filter(|_| count == expected as usize)
            .ok_or(MetadataError::PartitionCount(count, expected))?;
        Ok(Source { topic_id: topic.id, index, leader: partition.leader, leader_epoch: partition.leader_epoch })
    }
}
