//! The *claim*: a record in `__remote_log_metadata` that says which remote store belongs to this cluster.
//!
//! A claim cannot have its own record type, because Apache Kafka stops reading the topic at an unknown type. But Kafka
//! ignores records about partitions that it does not host. So a claim is encoded as a
//! `RemotePartitionDeleteMetadataRecord` for a topic that does not exist.

use bytes::{Bytes, BytesMut};
use model::{NodeId, PartitionIndex, Timestamp, Uuid};
use wire::schema::{EncodeError, Message};

use crate::record::{FRAME_VERSION, PARTITION_DELETE};
use crate::records::{RemotePartitionDeleteMetadataRecord, TopicIdPartitionEntry};

const FRAME: [u8; 3] = [FRAME_VERSION as u8, PARTITION_DELETE as u8, 0];
const NAME: &str = "__ottla_store";

/// A metadata record that says which remote store is the cluster's: the store that has the object `ottla-store-ID` with
/// this id. If several brokers write such a record, the first one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreClaim(pub Uuid);

impl StoreClaim {
    /// The partition of `__remote_log_metadata` that has the claims.
    pub const PARTITION: PartitionIndex = PartitionIndex(0);

    /// Encodes the record's value.
    ///
    /// # Errors
    /// A field is too long.
    pub fn encode(self, broker: NodeId, now: Timestamp) -> Result<Bytes, EncodeError> {
        encode_note(NAME.to_owned(), self.0, broker, now)
    }

    /// Decodes a record's value; `None` if it is no claim.
    pub fn decode(value: &[u8]) -> Option<Self> {
        let (name, id) = decode_note(value)?;
        (name == NAME).then_some(Self(id))
    }
}

/// Encodes a record that Apache Kafka ignores: the deletion of a partition, for a topic with this name and id.
pub(crate) fn encode_note(name: String, id: Uuid, broker: NodeId, now: Timestamp) -> Result<Bytes, EncodeError> {
    let record = RemotePartitionDeleteMetadataRecord {
        topic_id_partition: TopicIdPartitionEntry { name, id, ..Default::default() },
        broker_id: broker.0,
        event_timestamp_ms: now,
        ..Default::default()
    };
    let mut out = BytesMut::from(&FRAME[..]);
    record.encode_body(&mut out, 0)?;
    Ok(out.freeze())
}

/// Returns the name and the id that [`encode_note`] was given; `None` for any other type of record.
pub(crate) fn decode_note(value: &[u8]) -> Option<(String, Uuid)> {
    let mut body = Bytes::copy_from_slice(value.strip_prefix(&FRAME)?);
    let named = RemotePartitionDeleteMetadataRecord::decode_body(&mut body, 0).ok()?.topic_id_partition;
    Some((named.name, named.id))
}
