//! The subscriptions and assignments that consumers in a classic group embed as opaque bytes in JoinGroup and SyncGroup
//! (`ConsumerProtocol`).

mod messages;

use bytes::{Buf, Bytes};
use model::TopicName;
use wire::schema::Message;

pub use messages::*;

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
