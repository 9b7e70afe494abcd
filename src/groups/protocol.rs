//! The subscriptions and assignments that consumers in a classic group embed as opaque bytes in JoinGroup and SyncGroup
//! (`ConsumerProtocol`).

use bytes::{Buf, Bytes};
use model::{PartitionIndex, TopicName};
use wire::schema;
use wire::schema::Message;

schema! {
    /// A member's subscription.
    message ConsumerProtocolSubscription versions 0-3 {
        topics: Vec<TopicName>, 0+;
        user_data: Option<Bytes>, 0+;
        owned_partitions: Vec<TopicPartition>, 1+, ignorable true;
        generation_id: i32, 2+, default -1, ignorable true;
        rack_id: Option<String>, 3+, ignorable true;
    }

    /// A member's assignment.
    message ConsumerProtocolAssignment versions 0-3 {
        assigned_partitions: Vec<TopicPartition>, 0+;
        user_data: Option<Bytes>, 0+;
    }

    /// Partitions of one topic.
    struct TopicPartition {
        topic: TopicName, 0+, default "".into();
        partitions: Vec<PartitionIndex>, 0+;
    }
}

impl ConsumerProtocolSubscription {
    /// Returns the topics of a subscription, or `None` if it is malformed. Any version can be decoded as version 0,
    /// because later versions only append fields.
    pub(crate) fn topics_of(bytes: &Bytes) -> Option<Vec<TopicName>> {
        let mut bytes = bytes.clone();
        bytes.try_get_i16().ok()?; // Skip the version.
        Some(Self::decode_body(&mut bytes, 0).ok()?.topics)
    }
}

impl ConsumerProtocolAssignment {
    /// Returns the partitions of an assignment, or `None` if the bytes are malformed or empty (as for a member without
    /// an assignment). Any version can be decoded as version 0, because all versions start with the same fields.
    pub fn partitions_of(bytes: &Bytes) -> Option<Vec<TopicPartition>> {
        let mut bytes = bytes.clone();
        bytes.try_get_i16().ok()?; // Skip the version.
        Some(Self::decode_body(&mut bytes, 0).ok()?.assigned_partitions)
    }
}
