//! The enum of all metadata records, and their encoding in the log (`MetadataRecordSerde`).

use std::fmt;

use bytes::{Bytes, BytesMut};
use wire::schema::{DecodeError, EncodeError, Layout, Message, read_varint, write_varint};

use crate::MetadataVersion;
use crate::records::*;

/// The frame version. It is the first field of each record, before the record type and the record version.
const FRAME_VERSION: u32 = 1;

/// An unreadable metadata record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The frame version is not 1.
    #[error("unsupported metadata record frame version {0}; only version 1 is supported")]
    Frame(u32),
    /// The record type is not one that this release knows.
    #[error("unknown metadata record type {0}: the metadata log was written by a newer version")]
    Key(u32),
    /// The body is malformed, or of a newer version.
    #[error("a metadata record of type {name} version {version} cannot be read: {source}")]
    Body {
        /// Kafka's name for the record type.
        name: &'static str,
        /// The version of the record.
        version: u32,
        /// The cause.
        source: DecodeError,
    },
    /// The header (frame version, record type and record version) is malformed.
    #[error("malformed metadata record header: {0}")]
    Header(#[from] DecodeError),
}

macro_rules! records {
    ($( $name:ident($record:ident); )*) => {
        /// A metadata record, with one variant for each record type of Kafka 4.4.
        #[derive(Clone, PartialEq)]
        #[allow(missing_docs)] // The record types are documented in Kafka's JSON schemas.
        pub enum Record {
            $( $name($record), )*
        }

        impl Record {
            /// The schemas of all records.
            pub const LAYOUTS: &[Layout] = &[$( <$record as Message>::LAYOUT ),*];

            /// Returns the schema of the record.
            pub fn layout(&self) -> Layout {
                match self {
                    $( Self::$name(_) => <$record as Message>::LAYOUT, )*
                }
            }

            fn encode_body(&self, out: &mut BytesMut, version: i16) -> Result<(), EncodeError> {
                match self {
                    $( Self::$name(record) => record.encode_body(out, version), )*
                }
            }

            fn decode_body(input: &mut Bytes, key: u32, version: u32) -> Result<Self, RecordError> {
                let schema_version = i16::try_from(version).unwrap_or(i16::MAX);
                match key {
                    $( key if key == <$record as Message>::LAYOUT.key as u32 => {
                        let body_error = |source| RecordError::Body { name: stringify!($record), version, source };
                        let record = $record::decode_body(input, schema_version).map_err(body_error)?;
                        if input.is_empty() {
                            Ok(Self::$name(record))
                        } else {
                            Err(body_error(DecodeError::Trailing(input.len())))
                        }
                    } )*
                    key => Err(RecordError::Key(key)),
                }
            }
        }

        impl fmt::Debug for Record {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                match self {
                    $( Self::$name(record) => record.fmt(f), )*
                }
            }
        }

        $( impl From<$record> for Record {
            fn from(record: $record) -> Self {
                Self::$name(record)
            }
        } )*
    };
}

records! {
    RegisterBroker(RegisterBrokerRecord);
    UnregisterBroker(UnregisterBrokerRecord);
    Topic(TopicRecord);
    Partition(PartitionRecord);
    Config(ConfigRecord);
    PartitionChange(PartitionChangeRecord);
    FenceBroker(FenceBrokerRecord);
    UnfenceBroker(UnfenceBrokerRecord);
    RemoveTopic(RemoveTopicRecord);
    DelegationToken(DelegationTokenRecord);
    UserScramCredential(UserScramCredentialRecord);
    FeatureLevel(FeatureLevelRecord);
    ClientQuota(ClientQuotaRecord);
    ProducerIds(ProducerIdsRecord);
    BrokerRegistrationChange(BrokerRegistrationChangeRecord);
    AccessControlEntry(AccessControlEntryRecord);
    RemoveAccessControlEntry(RemoveAccessControlEntryRecord);
    NoOp(NoOpRecord);
    ZkMigrationState(ZkMigrationStateRecord);
    RemoveUserScramCredential(RemoveUserScramCredentialRecord);
    BeginTransaction(BeginTransactionRecord);
    EndTransaction(EndTransactionRecord);
    AbortTransaction(AbortTransactionRecord);
    RemoveDelegationToken(RemoveDelegationTokenRecord);
    RegisterController(RegisterControllerRecord);
    ClearElr(ClearElrRecord);
    UnregisterController(UnregisterControllerRecord);
}

impl Record {
    /// Encodes the record in the log format of the metadata version `at`.
    ///
    /// # Errors
    /// A field is set to a value that cannot be encoded at this metadata version.
    pub fn encode(&self, at: MetadataVersion) -> Result<Bytes, EncodeError> {
        let version = self.version(at);
        let mut out = BytesMut::new();
        write_varint(&mut out, FRAME_VERSION);
        write_varint(&mut out, self.layout().key as u32);
        write_varint(&mut out, version as u32);
        self.encode_body(&mut out, version)?;
        Ok(out.freeze())
    }

    /// Decodes a record.
    pub fn decode(value: &Bytes) -> Result<Self, RecordError> {
        let mut input = value.clone();
        let frame = read_varint(&mut input)?;
        if frame != FRAME_VERSION {
            return Err(RecordError::Frame(frame));
        }
        let key = read_varint(&mut input)?;
        let version = read_varint(&mut input)?;
        Self::decode_body(&mut input, key, version)
    }

    /// Returns the record version that Kafka writes at the metadata version `at`.
    pub fn version(&self, at: MetadataVersion) -> i16 {
        match self {
            Self::RegisterBroker(_) => at.register_broker_record(),
            Self::Partition(_) | Self::PartitionChange(_) => at.partition_record(),
            Self::BrokerRegistrationChange(change) => match change {
                change if change.cordoned_log_dirs.is_some() => 3,
                change if !change.log_dirs.is_empty() => 2,
                change if change.in_controlled_shutdown != 0 => 1,
                _ => 0,
            },
            _ => 0,
        }
    }
}
