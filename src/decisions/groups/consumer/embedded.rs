//! Encoding of subscriptions and assignments for members that use the classic protocol (`ConsumerProtocol`).

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::TopicName;
use wire::schema::Message;

use super::partitions::Partitions;
use crate::ClusterView;
use crate::protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartition};

/// The newest known version of subscriptions and assignments. Higher versions are decoded with this version's layout.
const NEWEST: i16 = 3;

/// The subscription of a classic member.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Subscription {
    pub(crate) topics: Vec<TopicName>,
    pub(crate) rack: Option<String>,
    /// The partitions that the member owns, except those of unknown topics.
    pub(crate) owned: Partitions,
}

/// The reason why a classic member's assignment cannot be converted for a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnreadableAssignment {
    /// The bytes are not a valid assignment.
    Malformed,
    /// A custom assignor has added user data, which would be lost.
    HasUserData,
}

/// Decodes a subscription; `None` if it is malformed.
pub(crate) fn subscription(bytes: &Bytes, cluster: &ClusterView) -> Option<Subscription> {
    let mut bytes = bytes.clone();
    let version = version(&mut bytes)?;
    let decoded = ConsumerProtocolSubscription::decode_body(&mut bytes, version).ok()?;
    let rack = decoded.rack_id.filter(|rack| !rack.is_empty());
    Some(Subscription { topics: decoded.topics, rack, owned: ids(decoded.owned_partitions, cluster) })
}

/// Decodes an assignment. Empty bytes are an empty assignment.
pub(crate) fn assignment(bytes: &Bytes, cluster: &ClusterView) -> Result<Partitions, UnreadableAssignment> {
    if bytes.is_empty() {
        return Ok(Partitions::new());
    }
    let mut bytes = bytes.clone();
    let version = version(&mut bytes).ok_or(UnreadableAssignment::Malformed)?;
    let decoded =
        ConsumerProtocolAssignment::decode_body(&mut bytes, version).map_err(|_| UnreadableAssignment::Malformed)?;
    if decoded.user_data.is_some_and(|data| !data.is_empty()) {
        return Err(UnreadableAssignment::HasUserData);
    }
    Ok(ids(decoded.assigned_partitions, cluster))
}

/// Encodes an assignment in the same version as the member's subscription (`metadata`). Returns `None` if that version
/// is invalid or encoding fails.
pub(crate) fn write_assignment(partitions: &Partitions, metadata: &Bytes, cluster: &ClusterView) -> Option<Bytes> {
    let version = version(&mut metadata.clone())?;
    let topic = |(id, partitions): (&_, &std::collections::BTreeSet<_>)| {
        let topic = cluster.name(*id)?.clone();
        Some(TopicPartition { topic, partitions: partitions.iter().copied().collect(), ..Default::default() })
    };
    let assigned_partitions = partitions.iter().filter_map(topic).collect();
    let assignment = ConsumerProtocolAssignment { assigned_partitions, user_data: None, ..Default::default() };
    let mut bytes = BytesMut::new();
    bytes.put_i16(version);
    assignment.encode_body(&mut bytes, version).ok()?;
    Some(bytes.freeze())
}

fn version(bytes: &mut Bytes) -> Option<i16> {
    let version = bytes.try_get_i16().ok()?;
    (version >= 0).then_some(version.min(NEWEST))
}

fn ids(topics: Vec<TopicPartition>, cluster: &ClusterView) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in topics {
        if let Some(known) = cluster.topic(&topic.topic) {
            partitions.entry(known.id).or_default().extend(topic.partitions);
        }
    }
    partitions
}
