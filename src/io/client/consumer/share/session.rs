//! A member's share session with one leader (`ShareSessionHandler`). The session ends with its connection, and the
//! leader then releases the records that the member still holds.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use model::{Offset, PartitionIndex, TopicId};
use wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use wire::messages::share_fetch::{FetchPartition, FetchTopic, ForgottenTopic, PartitionData, ShareFetchRequest};

use super::Key;
use super::member::Identity;
use crate::error::{self, ClientError};
use crate::{Connection, cluster};

/// Time that a leader waits for new records, in milliseconds.
const MAX_WAIT_MS: u16 = 500;
/// The maximum size of a response. The first batch may exceed it.
const MAX_BYTES: i32 = 16 << 20;
/// The session epoch of the request that ends a session.
const FINAL_EPOCH: i32 = -1;
/// The `AcknowledgeType` of a record that must not be delivered again.
const ACCEPT: i8 = 1;
/// The `ShareAcquireMode` in which a leader locks no more records than were asked for (KIP-1206).
const RECORD_LIMIT: i8 = 1;

/// A share session. Its first fetch opens it. Drop it after a failed fetch.
pub struct Session {
    connection: Connection,
    identity: Identity,
    timeout: Duration,
    /// The epoch of the next request.
    epoch: i32,
    /// The partitions that the leader has in the session.
    partitions: BTreeSet<Key>,
    /// The offsets whose acknowledgements have not been sent yet.
    accepted: BTreeMap<Key, Vec<Range<i64>>>,
}

impl Session {
    pub fn new(connection: Connection, identity: Identity, timeout: Duration) -> Self {
        Self { connection, identity, timeout, epoch: 0, partitions: BTreeSet::new(), accepted: BTreeMap::new() }
    }

    /// Notes offsets, in ascending order, for the next [`Session::acknowledge`].
    pub fn accept(&mut self, key: Key, offsets: Vec<Range<i64>>) {
        if !offsets.is_empty() {
            self.accepted.entry(key).or_default().extend(offsets);
        }
    }

    pub fn has_accepted(&self) -> bool {
        !self.accepted.is_empty()
    }

    /// Acquires up to `max_records` records of `partitions`. A broker before Kafka 4.2 rounds up to whole batches.
    pub async fn fetch(
        &mut self,
        partitions: &BTreeSet<Key>,
        max_records: i32,
    ) -> Result<Vec<(Key, PartitionData)>, ClientError> {
        let added = by_topic(partitions.difference(&self.partitions).map(|(topic, partition_index)| {
            (*topic, FetchPartition { partition_index: *partition_index, ..Default::default() })
        }));
        let forgotten = by_topic::<PartitionIndex>(self.partitions.difference(partitions).copied());
        let request = ShareFetchRequest {
            group_id: Some(self.identity.group.clone()),
            member_id: Some(self.identity.member.clone()),
            share_session_epoch: self.next_epoch(),
            max_wait_ms: MAX_WAIT_MS.into(),
            min_bytes: 1,
            max_bytes: MAX_BYTES,
            max_records,
            batch_size: max_records,
            share_acquire_mode: RECORD_LIMIT,
            topics: added
                .into_iter()
                .map(|(topic_id, partitions)| FetchTopic { topic_id, partitions, ..Default::default() })
                .collect(),
            forgotten_topics_data: forgotten
                .into_iter()
                .map(|(topic_id, partitions)| ForgottenTopic { topic_id, partitions, ..Default::default() })
                .collect(),
            ..Default::default()
        };
        self.partitions.clone_from(partitions);
        let timeout = self.timeout + Duration::from_millis(MAX_WAIT_MS.into());
        let response = cluster::call(&mut self.connection, &request, timeout).await?;
        error::check(response.error_code, response.error_message.as_deref())?;
        let fetched = response.responses.into_iter().flat_map(|topic| {
            let id = topic.topic_id;
            topic.partitions.into_iter().map(move |data| ((id, data.partition_index), data))
        });
        Ok(fetched.collect())
    }

    /// Sends the acknowledgements, if there are any. Failed acknowledgements cannot be retried, so their records will
    /// be delivered again.
    pub async fn acknowledge(&mut self) -> Result<(), ClientError> {
        if !self.has_accepted() {
            return Ok(());
        }
        let epoch = self.next_epoch();
        self.send_acknowledgements(epoch).await
    }

    /// Ends the session. Fails only if acknowledgements are lost.
    pub async fn close(mut self) -> Result<(), ClientError> {
        let has_accepted = self.has_accepted();
        let result = self.send_acknowledgements(FINAL_EPOCH).await;
        if has_accepted { result } else { Ok(()) }
    }

    async fn send_acknowledgements(&mut self, share_session_epoch: i32) -> Result<(), ClientError> {
        let batch = |offsets: Range<i64>| AcknowledgementBatch {
            first_offset: Offset(offsets.start),
            last_offset: Offset(offsets.end - 1),
            acknowledge_types: vec![ACCEPT],
            ..Default::default()
        };
        let accepted = std::mem::take(&mut self.accepted).into_iter().map(|((topic, partition_index), offsets)| {
            let acknowledgement_batches = offsets.into_iter().map(batch).collect();
            (topic, AcknowledgePartition { partition_index, acknowledgement_batches, ..Default::default() })
        });
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.identity.group.clone()),
            member_id: Some(self.identity.member.clone()),
            share_session_epoch,
            topics: by_topic(accepted)
                .into_iter()
                .map(|(topic_id, partitions)| AcknowledgeTopic { topic_id, partitions, ..Default::default() })
                .collect(),
            ..Default::default()
        };
        let response = cluster::call(&mut self.connection, &request, self.timeout).await?;
        error::check(response.error_code, response.error_message.as_deref())?;
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| error::check(partition.error_code, partition.error_message.as_deref()))
    }

    fn next_epoch(&mut self) -> i32 {
        let epoch = self.epoch;
        self.epoch = epoch.checked_add(1).unwrap_or(1);
        epoch
    }
}

fn by_topic<T>(partitions: impl Iterator<Item = (TopicId, T)>) -> BTreeMap<TopicId, Vec<T>> {
    let mut topics = BTreeMap::<TopicId, Vec<T>>::new();
    partitions.for_each(|(topic, partition)| topics.entry(topic).or_default().push(partition));
    topics
}
