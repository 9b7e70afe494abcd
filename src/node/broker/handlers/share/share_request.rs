//! What ShareFetch and ShareAcknowledge have in common: the member, its rights, and its acknowledgements.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::acl::AclOperation;
use model::{ApiError, ErrorCode, LeaderEpoch, NodeId, TopicId};
use replicas::{BrokerAddress, Published};
use requests::Authorization;
use share::{AcknowledgeType, Acknowledgement, SessionKey, SessionPartition};
use wire::Context;

use crate::node::Node;
use crate::share::delivery::{Delivery, GroupSettings, PendingWrite};

/// The length of a UUID as text.
const MAX_MEMBER_ID: usize = 36;

/// A request of an authorized member.
pub struct ShareRequest {
    pub key: SessionKey,
    pub settings: GroupSettings,
    delivery: Arc<Delivery>,
    published: Arc<Published>,
    rights: Authorization,
    /// The last topic that was authorized, and whether it may be read.
    last_topic: Option<(TopicId, bool)>,
}

/// Acknowledgements that have been applied, and may wait for the share coordinator.
pub struct Acknowledging {
    delivery: Arc<Delivery>,
    partitions: Vec<(SessionPartition, Result<Applied, ApiError>)>,
}

#[derive(Default)]
struct Applied {
    write: Option<PendingWrite>,
    /// The number of offsets of each type.
    counts: [u64; AcknowledgeType::ALL.len()],
}

/// The acknowledgements of a request, by partition. If a partition is listed twice, its last entry wins.
pub type Parsed = BTreeMap<SessionPartition, Result<Vec<Acknowledgement>, ErrorCode>>;

impl ShareRequest {
    /// # Errors
    /// The error of the whole response.
    pub fn new(node: &Node, context: &Context, group: Option<&str>, member: Option<&str>) -> Result<Self, ErrorCode> {
        if !crate::share::is_enabled(&node.metadata) {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let group = group.ok_or(ErrorCode::InvalidRequest)?;
        // Read the topics before the rights, so that the ACLs are at least as recent as the topics.
        let (published, rights) = (node.published(), node.authorization(context));
        if !rights.group(AclOperation::Read, group) {
            return Err(ErrorCode::GroupAuthorizationFailed);
        }
        let member = member.filter(|member| (1..=MAX_MEMBER_ID).contains(&member.encode_utf16().count()));
        let key = SessionKey { group: group.into(), member: member.ok_or(ErrorCode::InvalidRequest)?.into() };
        let delivery = node.share.delivery.clone();
        Ok(Self { key, settings: delivery.settings(group), delivery, published, rights, last_topic: None })
    }

    /// Returns the error for a partition that does not exist, or that the member may not read.
    pub fn refusal(&mut self, (topic_id, index): SessionPartition) -> Option<ErrorCode> {
        let Some(topic) = self.published.image.topic_by_id(topic_id) else { return Some(ErrorCode::UnknownTopicId) };
        let known = self.last_topic.filter(|(last, _)| *last == topic_id).map(|(_, may_read)| may_read);
        let may_read = known.unwrap_or_else(|| self.rights.topic(AclOperation::Read, &topic.name));
        self.last_topic = Some((topic_id, may_read));
        match may_read {
            false => Some(ErrorCode::TopicAuthorizationFailed),
            true => (!topic.partitions.contains_key(&index)).then_some(ErrorCode::UnknownTopicOrPartition),
        }
    }

    /// Applies the acknowledgements (`KafkaApis.handleAcknowledgements`).
    pub fn acknowledge(&mut self, parsed: Parsed) -> Acknowledging {
        let (mut partitions, mut empty, mut has_applied) = (Vec::new(), Vec::new(), false);
        for (partition, acknowledgements) in parsed {
            let result = match (self.refusal(partition), acknowledgements) {
                (Some(error @ ErrorCode::UnknownTopicId), _) | (_, Err(error)) | (Some(error), _) => {
                    Err(ApiError::code(error))
                }
                (None, Ok(acknowledgements)) if acknowledgements.is_empty() => {
                    empty.push((partition, Ok(Applied::default())));
                    continue;
                }
                (None, Ok(acknowledgements)) => {
                    has_applied = true;
                    let write =
                        self.delivery.acknowledge(&self.key, partition, &acknowledgements, &self.settings.rules);
                    write.map(|write| Applied { write, counts: count(&acknowledgements) })
                }
            };
            partitions.push((partition, result));
        }
        // As in Kafka, the response lists partitions without acknowledgements only if another partition has some.
        if has_applied {
            partitions.append(&mut empty);
            self.delivery.counters.acknowledgements.increment();
        }
        Acknowledging { delivery: self.delivery.clone(), partitions }
    }
}

impl Acknowledging {
    /// Waits until the acknowledgements are stored, and returns the result of each partition.
    pub async fn stored(self) -> BTreeMap<SessionPartition, Result<(), ApiError>> {
        let (counters, mut results) = (&self.delivery.counters, BTreeMap::new());
        for (partition, applied) in self.partitions {
            let counts = match applied {
                Ok(Applied { write: Some(write), counts }) => write.stored().await.map(|()| counts),
                applied => applied.map(|applied| applied.counts),
            };
            counters.acknowledged.iter().zip(counts.iter().flatten()).for_each(|(counter, count)| counter.add(*count));
            results.insert(partition, counts.map(drop));
        }
        counters.failed_acknowledgements.add(results.values().any(Result::is_err).into());
        results
    }
}

fn count(acknowledgements: &[Acknowledgement]) -> [u64; AcknowledgeType::ALL.len()] {
    let mut counts = [0u64; AcknowledgeType::ALL.len()];
    for Acknowledgement { offsets, kind } in acknowledgements {
        let count = &mut counts[*kind as usize];
        *count = count.saturating_add(offsets.end.0.abs_diff(offsets.start.0));
    }
    counts
}

/// Collects the current leaders of partitions whose errors concern leadership (KIP-951).
#[derive(Default)]
pub struct LeaderHints(BTreeSet<NodeId>);

impl LeaderHints {
    /// Returns the leader and epoch to send with `error`. If the error needs no such hint, both are 0, as in Kafka.
    pub fn hint(&mut self, node: &Node, (topic, index): SessionPartition, error: ErrorCode) -> (NodeId, LeaderEpoch) {
        if !matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch) {
            return Default::default();
        }
        let (leader, epoch) = node.metadata.leader_hint(topic, index).unwrap_or((NodeId::NONE, LeaderEpoch::NONE));
        self.0.insert(leader);
        (leader, epoch)
    }

    pub fn endpoints(&self, node: &Node, context: &Context) -> impl Iterator<Item = BrokerAddress> + use<> {
        node.metadata.brokers_among(&self.0, &context.session().listener).into_iter()
    }
}

/// Groups partitions by their topics. The partitions of one topic must be adjacent.
pub fn by_topic<T>(partitions: impl Iterator<Item = (TopicId, T)>) -> impl Iterator<Item = (TopicId, Vec<T>)> {
    let mut topics: Vec<(TopicId, Vec<T>)> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut() {
            Some((last, partitions)) if *last == topic => partitions.push(partition),
            _ => topics.push((topic, vec![partition])),
        }
    }
    topics.into_iter()
}
