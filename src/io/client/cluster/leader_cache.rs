//! Caches partition leaders, so that consecutive requests to leaders can share one Metadata request.

use std::collections::BTreeMap;

use host::clock::Instant;
use kafka_protocol::messages::MetadataResponse;
use model::{ErrorCode, TopicName, TopicPartition};
use sorting::Collect as _;

use crate::ClientError;

/// The time to live of a cached leader, in milliseconds.
const MAX_AGE_MS: u64 = 1_000;

/// The leader of each partition, by topic.
#[derive(Debug, Default)]
pub struct LeaderCache(BTreeMap<TopicName, TopicLeaders>);

#[derive(Debug)]
struct TopicLeaders {
    expires: Instant,
    /// The topic's error code in the response.
    error_code: i16,
    /// Node ids by partition number.
    leaders: BTreeMap<i32, i32>,
}

impl LeaderCache {
    /// Replaces the cached leaders of the topics in a response.
    pub fn update(&mut self, response: &MetadataResponse, now: Instant) {
        for topic in &response.topics {
            let Some(name) = &topic.name else { continue };
            let leaders = topic.partitions.iter().map(|it| (it.partition_index, it.leader_id.0)).collect_map();
            let cached = TopicLeaders { expires: now.plus_ms(MAX_AGE_MS), error_code: topic.error_code, leaders };
            self.0.insert(name.as_str().into(), cached);
        }
    }

    /// Returns the last known leader of a partition, or -1 if it had none. Returns `None` on a cache miss.
    pub fn leader(&self, partition: &TopicPartition) -> Option<i32> {
        self.0.get(&partition.topic)?.leaders.get(&partition.partition.0).copied()
    }

    /// Returns the reason why a partition of this topic is not in the cache. The partition may exist nevertheless, for
    /// example if the login may not describe the topic.
    pub fn reason_for_miss(&self, topic: &TopicName) -> ClientError {
        let code = self.0.get(topic).map_or(0, |topic| topic.error_code);
        match ErrorCode::from_code(code) {
            Some(ErrorCode::None | ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException) => {
                ClientError::kafka(ErrorCode::UnknownTopicOrPartition, "no such partition")
            }
            _ => ClientError::Kafka { code, message: None },
        }
    }

    /// Returns the number of partitions that the last response had for a topic.
    pub fn partition_count(&self, topic: &TopicName) -> usize {
        self.0.get(topic).map_or(0, |topic| topic.leaders.len())
    }

    /// Returns true if each of the partitions had a leader in a recent response.
    pub fn are_fresh(&self, partitions: &[TopicPartition], now: Instant) -> bool {
        partitions.chunk_by(|a, b| a.topic == b.topic).all(|partitions| {
            let Some(topic) = self.0.get(&partitions[0].topic) else { return false };
            let has_leader =
                |it: &TopicPartition| topic.leaders.get(&it.partition.0).is_some_and(|leader| *leader >= 0);
            now < topic.expires && partitions.iter().all(has_leader)
        })
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};

    use super::*;
    use crate::protocol::topic_name;

    #[test]
    fn an_entry_is_fresh_if_it_has_a_leader_and_has_not_expired() {
        let partitions = [(0, 7), (1, -1)].map(|(index, leader): (i32, i32)| {
            MetadataResponsePartition::default().with_partition_index(index).with_leader_id(leader.into())
        });
        let topic = MetadataResponseTopic::default().with_name(Some(topic_name("orders")));
        let (mut cache, now) = (LeaderCache::default(), host::clock::monotonic());
        cache.update(&MetadataResponse::default().with_topics(vec![topic.with_partitions(partitions.into())]), now);
        let fresh = |now| [0, 1, 2].map(|index| cache.are_fresh(&[TopicPartition::new("orders", index)], now));
        assert_eq!(fresh(now), [true, false, false]);
        assert_eq!(fresh(now.plus_ms(MAX_AGE_MS)), [false; 3]);
    }

    #[test]
    fn a_hidden_or_leaderless_topic_is_not_taken_for_an_absent_one() {
        use ErrorCode::{LeaderNotAvailable, TopicAuthorizationFailed, UnknownTopicOrPartition};
        for (reported, expected) in [
            (TopicAuthorizationFailed, TopicAuthorizationFailed),
            (LeaderNotAvailable, LeaderNotAvailable),
            (UnknownTopicOrPartition, UnknownTopicOrPartition),
            (ErrorCode::None, UnknownTopicOrPartition),
        ] {
            let topic = MetadataResponseTopic::default().with_name(Some(topic_name("orders")));
            let response = MetadataResponse::default().with_topics(vec![topic.with_error_code(reported.code())]);
            let mut cache = LeaderCache::default();
            cache.update(&response, host::clock::monotonic());
            assert!(cache.reason_for_miss(&"orders".into()).is(expected), "{reported:?}");
        }
    }
}
