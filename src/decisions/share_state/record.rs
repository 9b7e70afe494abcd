//! Records of `__share_group_state` and their encoding (`ShareCoordinatorRecordSerde`).

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::Offset;
use wire::schema::{DecodeError, EncodeError, Layout, Message};

use crate::SharePartitionKey;
use crate::records::{ShareSnapshotKey, ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue};

const SNAPSHOT: i16 = <ShareSnapshotKey as Message>::LAYOUT.key;
const UPDATE: i16 = <ShareUpdateKey as Message>::LAYOUT.key;

/// A record that cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a record of __share_group_state cannot be read: {0}")]
pub struct RecordError(#[from] DecodeError);

/// One record.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The share partition.
    pub key: SharePartitionKey,
    /// What happens to its state.
    pub change: Change,
    /// The record's offset in the log, which is not encoded. Pruning needs the offsets of snapshots.
    pub offset: Offset,
}

/// The value of a record.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// The whole state.
    Snapshot(ShareSnapshotValue),
    /// A change since the last record.
    Update(ShareUpdateValue),
    /// The tombstone of a snapshot.
    Delete,
}

impl Record {
    /// The schemas of all keys and values.
    pub const LAYOUTS: &[Layout] = &[
        <ShareSnapshotKey as Message>::LAYOUT,
        <ShareSnapshotValue as Message>::LAYOUT,
        <ShareUpdateKey as Message>::LAYOUT,
        <ShareUpdateValue as Message>::LAYOUT,
    ];

    /// Encodes the record into `out`, which is cleared first, and returns the key and the value.
    ///
    /// # Errors
    /// Fails if the group id is longer than 32,767 bytes.
    pub fn encode<'a>(&self, out: &'a mut BytesMut) -> Result<(&'a [u8], Option<&'a [u8]>), EncodeError> {
        let SharePartitionKey { group, topic_id, partition } = self.key.clone();
        out.clear();
        out.put_i16(if matches!(self.change, Change::Update(_)) { UPDATE } else { SNAPSHOT });
        // Both types of key have the same fields.
        ShareSnapshotKey { group_id: group.to_string(), topic_id, partition, ..Default::default() }
            .encode_body(out, 0)?;
        let key_len = out.len();
        out.put_i16(0); // The version of the value.
        match &self.change {
            Change::Snapshot(value) => value.encode_body(out, 0)?,
            Change::Update(value) => value.encode_body(out, 0)?,
            Change::Delete => {}
        }
        let (key, value) = out.split_at(key_len);
        Ok((key, (!matches!(self.change, Change::Delete)).then_some(value)))
    }

    /// Decodes the record at `offset`. Returns `None` for unknown types, which Kafka skips too.
    ///
    /// # Errors
    /// The key or the value is malformed, or of an unsupported version.
    pub fn decode(key: &[u8], value: Option<&[u8]>, offset: Offset) -> Result<Option<Self>, RecordError> {
        let mut key = Bytes::copy_from_slice(key);
        let change = match (key.try_get_i16().map_err(|_| DecodeError::TooShort)?, value) {
            (SNAPSHOT, Some(value)) => Change::Snapshot(read_value(value)?),
            (SNAPSHOT, None) => Change::Delete,
            (UPDATE, value) => Change::Update(read_value(value.unwrap_or_default())?),
            _ => return Ok(None),
        };
        let ShareSnapshotKey { group_id, topic_id, partition, .. } = ShareSnapshotKey::decode_body(&mut key, 0)?;
        Ok(Some(Self { key: SharePartitionKey { group: group_id.into(), topic_id, partition }, change, offset }))
    }
}

fn read_value<T: Message>(value: &[u8]) -> Result<T, DecodeError> {
    let mut value = Bytes::copy_from_slice(value);
    let version = value.try_get_i16().map_err(|_| DecodeError::TooShort)?;
    T::decode_body(&mut value, version)
}
