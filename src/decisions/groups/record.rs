//! Records of `__consumer_offsets` and their encoding (`GroupCoordinatorRecordSerde`).

use std::fmt;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use model::ProducerIdAndEpoch;
use model::batch::ControlRecordType;
use wire::schema::{DecodeError, EncodeError, Layout, Message};

use crate::records::share::*;
use crate::records::streams::*;
use crate::records::*;

/// A record that cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The key is missing, or too short to hold the record type.
    #[error("a key in __consumer_offsets is too short to hold the record type")]
    NoType,
    /// The key is malformed.
    #[error("cannot decode a record key of type {name}: {source}")]
    Key {
        /// The name of the key's schema in Kafka.
        name: &'static str,
        /// The decoding error.
        source: DecodeError,
    },
    /// The value is malformed, or of an unsupported version.
    #[error("cannot decode a record value of type {name}, version {version}: {source}")]
    Value {
        /// The name of the value's schema in Kafka.
        name: &'static str,
        /// The version of the value.
        version: i16,
        /// The decoding error.
        source: DecodeError,
    },
}

/// The kind of batch that a record must be written in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchKind {
    /// A non-transactional batch.
    Plain,
    /// A batch of a producer's transaction.
    Transactional(ProducerIdAndEpoch),
    /// A control batch that ends a producer's transaction; see [`model::batch::EndTransactionMarker`].
    Marker {
        /// The producer.
        producer: ProducerIdAndEpoch,
        /// True to commit, false to abort.
        commit: bool,
        /// The epoch of the transaction coordinator that wrote the marker.
        coordinator_epoch: i32,
    },
}

macro_rules! records {
    ($( $(#[$doc:meta])* $name:ident($key:ident, $value:ident); )*) => {
        /// One record: a key and its value. The value is `None` for a tombstone.
        #[derive(Clone, PartialEq)]
        pub enum Record {
            $( $(#[$doc])* $name($key, Option<$value>), )*
            /// A pending offset, which takes effect when its transaction commits.
            TxnOffsetCommit(ProducerIdAndEpoch, OffsetCommitKey, OffsetCommitValue),
            /// The end of a producer's transaction. The fields are the producer, the result (true to commit, false to
            /// abort) and the transaction coordinator's epoch.
            EndTransaction(ProducerIdAndEpoch, bool, i32),
        }

        impl Record {
            /// The schemas of all keys and values.
            pub const LAYOUTS: &[Layout] = &[
                <LegacyOffsetCommitKey as Message>::LAYOUT,
                <LegacyOffsetCommitValue as Message>::LAYOUT,
                $( <$key as Message>::LAYOUT, <$value as Message>::LAYOUT, )*
            ];

            /// Encodes the record into `out`, which is cleared first, and returns the key and the value.
            ///
            /// # Errors
            /// Fails if a string is longer than 32,767 bytes.
            pub fn encode<'a>(&self, out: &'a mut BytesMut) -> Result<(&'a [u8], Option<&'a [u8]>), EncodeError> {
                out.clear();
                let (key_len, has_value) = match self {
                    $( Self::$name(key, value) => {
                        let end = write_key(key, out)?;
                        value.as_ref().map(|it| write_value(it, self.version(), out)).transpose()?;
                        (end, value.is_some())
                    } )*
                    Self::TxnOffsetCommit(_, key, value) => {
                        let end = write_key(key, out)?;
                        write_value(value, self.version(), out)?;
                        (end, true)
                    }
                    Self::EndTransaction(_, commit, coordinator_epoch) => {
                        let kind = if *commit { ControlRecordType::Commit } else { ControlRecordType::Abort };
                        out.extend_from_slice(&kind.key());
                        let end = out.len();
                        out.put_i16(0);
                        out.put_i32(*coordinator_epoch);
                        (end, true)
                    }
                };
                let (key, value) = out.split_at(key_len);
                Ok((key, has_value.then_some(value)))
            }

            /// Returns the encoded length of key and value, in bytes.
            ///
            /// # Errors
            /// Fails as [`Record::encode`] does.
            pub fn encoded_len(&self) -> Result<usize, EncodeError> {
                let mut out = BytesMut::with_capacity(SMALL);
                self.encode(&mut out).map(|(key, value)| key.len() + value.map_or(0, <[u8]>::len))
            }

            /// Decodes a record of a non-control batch. Returns `None` for unknown types, which Kafka skips too. The
            /// result does not borrow from `key` or `value`.
            pub fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self>, RecordError> {
                let Some((kind, key)) = key.split_first_chunk::<2>() else { return Err(RecordError::NoType) };
                let kind = i16::from_be_bytes(*kind);
                let mut key = Bytes::copy_from_slice(key);
                let value = value.map(Bytes::copy_from_slice);
                match kind {
                    kind if kind == <LegacyOffsetCommitKey as Message>::LAYOUT.key => {
                        let key: LegacyOffsetCommitKey = read_key(&mut key)?;
                        let value = value.map(read_value::<LegacyOffsetCommitValue>).transpose()?;
                        Ok(Some(Self::OffsetCommit(key.into(), value.map(Into::into))))
                    }
                    $( kind if kind == <$key as Message>::LAYOUT.key => {
                        Ok(Some(Self::$name(read_key(&mut key)?, value.map(read_value).transpose()?)))
                    } )*
                    _ => Ok(None),
                }
            }
        }

        impl fmt::Debug for Record {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $( Self::$name(key, Some(value)) => write!(f, "{key:?} = {value:?}"), )*
                    $( Self::$name(key, None) => write!(f, "{key:?} = tombstone"), )*
                    Self::TxnOffsetCommit(producer, key, value) => write!(f, "{producer:?}: {key:?} = {value:?}"),
                    Self::EndTransaction(producer, true, _) => write!(f, "{producer:?}: commit"),
                    Self::EndTransaction(producer, false, _) => write!(f, "{producer:?}: abort"),
                }
            }
        }
    };
}

records! {
    /// A committed offset.
    OffsetCommit(OffsetCommitKey, OffsetCommitValue);
    /// A classic group.
    GroupMetadata(GroupMetadataKey, GroupMetadataValue);
    /// A share group.
    ShareGroupMetadata(ShareGroupMetadataKey, ShareGroupMetadataValue);
    /// A member of a share group.
    ShareGroupMemberMetadata(ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue);
    /// The epoch of a share group's target assignment.
    ShareGroupTargetAssignmentMetadata(ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue);
    /// A member's part of a share group's target assignment.
    ShareGroupTargetAssignmentMember(ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue);
    /// The current assignment of a member of a share group.
    ShareGroupCurrentMemberAssignment(ShareGroupCurrentMemberAssignmentKey, ShareGroupCurrentMemberAssignmentValue);
    /// The partitions for which a share group has state at the share coordinators.
    ShareGroupStatePartitionMetadata(ShareGroupStatePartitionMetadataKey, ShareGroupStatePartitionMetadataValue);
    /// A consumer group.
    ConsumerGroupMetadata(ConsumerGroupMetadataKey, ConsumerGroupMetadataValue);
    /// The metadata of a consumer group's subscribed topics. Obsolete since Kafka 4.1.
    ConsumerGroupPartitionMetadata(ConsumerGroupPartitionMetadataKey, ConsumerGroupPartitionMetadataValue);
    /// A member of a consumer group.
    ConsumerGroupMemberMetadata(ConsumerGroupMemberMetadataKey, ConsumerGroupMemberMetadataValue);
    /// The epoch of a consumer group's target assignment.
    ConsumerGroupTargetAssignmentMetadata(
        ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue);
    /// A member's part of the target assignment.
    ConsumerGroupTargetAssignmentMember(
        ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue);
    /// A member's current assignment.
    ConsumerGroupCurrentMemberAssignment(
        ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue);
    /// A regular expression and the topics that it matched.
    ConsumerGroupRegularExpression(ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue);
    /// A streams group.
    StreamsGroupMetadata(StreamsGroupMetadataKey, StreamsGroupMetadataValue);
    /// A member of a streams group.
    StreamsGroupMemberMetadata(StreamsGroupMemberMetadataKey, StreamsGroupMemberMetadataValue);
    /// The epoch of a streams group's target assignment.
    StreamsGroupTargetAssignmentMetadata(
        StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue);
    /// A member's tasks in the target assignment.
    StreamsGroupTargetAssignmentMember(StreamsGroupTargetAssignmentMemberKey, StreamsGroupTargetAssignmentMemberValue);
    /// A member's current tasks.
    StreamsGroupCurrentMemberAssignment(
        StreamsGroupCurrentMemberAssignmentKey, StreamsGroupCurrentMemberAssignmentValue);
    /// The topology of a streams group.
    StreamsGroupTopology(StreamsGroupTopologyKey, StreamsGroupTopologyValue);
}

impl Record {
    /// The kind of batch that the record must be written in.
    pub fn batch(&self) -> BatchKind {
        match *self {
            Self::TxnOffsetCommit(producer, ..) => BatchKind::Transactional(producer),
            Self::EndTransaction(producer, commit, coordinator_epoch) => {
                BatchKind::Marker { producer, commit, coordinator_epoch }
            }
            _ => BatchKind::Plain,
        }
    }

    /// Converts a record that was read from a transactional batch of `producer`. An offset commit becomes a
    /// `TxnOffsetCommit`. Other records are unchanged.
    pub fn in_transaction(self, producer: ProducerIdAndEpoch) -> Self {
        match self {
            Self::OffsetCommit(key, Some(value)) => Self::TxnOffsetCommit(producer, key, value),
            other => other,
        }
    }

    /// Returns the schema version in which to encode the value. Kafka 4.3 uses the same versions
    /// (`GroupCoordinatorRecordHelpers`).
    fn version(&self) -> i16 {
        match self {
            Self::OffsetCommit(_, Some(value)) | Self::TxnOffsetCommit(_, _, value) => {
                if value.expire_timestamp.0 == -1 { 4 } else { 1 } // Only version 1 has an expiry timestamp.
            }
            Self::GroupMetadata(..) => 3,
            _ => 0,
        }
    }
}

/// The initial buffer capacity, in bytes: enough for most encoded records.
const SMALL: usize = 256;

fn write_key(key: &impl Message, out: &mut BytesMut) -> Result<usize, EncodeError> {
    out.put_i16(layout(key).key);
    key.encode_body(out, 0)?;
    Ok(out.len())
}

fn write_value(value: &impl Message, version: i16, out: &mut BytesMut) -> Result<(), EncodeError> {
    out.put_i16(version);
    value.encode_body(out, version)
}

fn layout<T: Message>(_: &T) -> Layout {
    T::LAYOUT
}

fn read_key<T: Message>(key: &mut Bytes) -> Result<T, RecordError> {
    T::decode_body(key, 0).map_err(|source| RecordError::Key { name: T::LAYOUT.name, source })
}

fn read_value<T: Message>(mut value: Bytes) -> Result<T, RecordError> {
    let name = T::LAYOUT.name;
    let version =
        value.try_get_i16().map_err(|_| RecordError::Value { name, version: -1, source: DecodeError::TooShort })?;
    T::decode_body(&mut value, version).map_err(|source| RecordError::Value { name, version, source })
}

impl From<LegacyOffsetCommitKey> for OffsetCommitKey {
    fn from(key: LegacyOffsetCommitKey) -> Self {
        Self { group: key.group, topic: key.topic, partition: key.partition, ..Default::default() }
    }
}

impl From<LegacyOffsetCommitValue> for OffsetCommitValue {
    fn from(value: LegacyOffsetCommitValue) -> Self {
        let LegacyOffsetCommitValue { offset, metadata, commit_timestamp, .. } = value;
        Self { offset, metadata, commit_timestamp, ..Default::default() }
    }
}
