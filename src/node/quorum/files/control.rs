//! Control records of the metadata log and of snapshots (`ControlRecordType`, KIP-595, KIP-630, KIP-853).

use bytes::Bytes;
use kafka_protocol::messages::{
    KRaftVersionRecord, LeaderChangeMessage, SnapshotFooterRecord, SnapshotHeaderRecord, VotersRecord,
    leader_change_message, voters_record,
};
use kafka_protocol::protocol::{Decodable, Encodable, Message};
use model::batch::{BatchError, ControlRecord, ControlRecordType};
use model::{DirectoryId, NodeId, Timestamp, Uuid};
use wire::control_shapes as shapes;
use wire::guard::{self, Shape};

use super::codec::Malformed;

/// A voter, as in the VotersRecord.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    /// Its `node.id`.
    pub id: NodeId,
    /// The directory id of its metadata log.
    pub directory_id: DirectoryId,
    /// The endpoints of its controller listeners.
    pub endpoints: Vec<Endpoint>,
    /// The lowest and the highest kraft.version that it supports.
    pub kraft_versions: (i16, i16),
}

/// A voter's endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Listener name, in upper case.
    pub listener: String,
    /// Host name or address.
    pub host: String,
    /// Port.
    pub port: u16,
}

/// A control record that the quorum reads and writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    /// The first record of each epoch.
    LeaderChange { leader: NodeId, voters: Vec<NodeId>, granting: Vec<NodeId> },
    /// The first record of a snapshot.
    SnapshotHeader { last_contained: Timestamp },
    /// The last record of a snapshot; a snapshot without it is incomplete.
    SnapshotFooter,
    /// kraft.version: 0 for static voters, 1 for dynamic ones.
    KraftVersion(i16),
    /// The voter set, which takes effect at this record.
    Voters(Vec<Voter>),
}

impl Control {
    /// Returns the record's key and value.
    pub(crate) fn encode(&self) -> Result<([u8; 4], Vec<u8>), BatchError> {
        match self {
            Self::LeaderChange { leader, voters, granting } => {
                let voter = |node: &NodeId| leader_change_message::Voter::default().with_voter_id(node.0);
                let message = LeaderChangeMessage::default()
                    .with_leader_id(leader.0.into())
                    .with_voters(voters.iter().map(voter).collect())
                    .with_granting_voters(granting.iter().map(voter).collect());
                encode(ControlRecordType::LeaderChange, &message)
            }
            Self::SnapshotHeader { last_contained } => {
                let header = SnapshotHeaderRecord::default().with_last_contained_log_timestamp(last_contained.0);
                encode(ControlRecordType::SnapshotHeader, &header)
            }
            Self::SnapshotFooter => encode(ControlRecordType::SnapshotFooter, &SnapshotFooterRecord::default()),
            Self::KraftVersion(version) => {
                encode(ControlRecordType::KRaftVersion, &KRaftVersionRecord::default().with_k_raft_version(*version))
            }
            Self::Voters(voters) => {
                let record = VotersRecord::default().with_voters(voters.iter().map(Voter::to_record).collect());
                encode(ControlRecordType::KRaftVoters, &record)
            }
        }
    }

    /// Decodes a control record; `None` for types that the metadata log does not use.
    pub(crate) fn decode(record: ControlRecord<'_>) -> Result<Option<Self>, Malformed> {
        Ok(Some(match record.kind {
            ControlRecordType::LeaderChange => {
                let message: LeaderChangeMessage = decode(&shapes::LeaderChangeMessage, record.value)?;
                let [voters, granting] = [message.voters, message.granting_voters]
                    .map(|voters| voters.iter().map(|voter| NodeId(voter.voter_id)).collect());
                Self::LeaderChange { leader: NodeId(message.leader_id.0), voters, granting }
            }
            ControlRecordType::SnapshotHeader => {
                let header: SnapshotHeaderRecord = decode(&shapes::SnapshotHeaderRecord, record.value)?;
                Self::SnapshotHeader { last_contained: Timestamp(header.last_contained_log_timestamp) }
            }
            ControlRecordType::SnapshotFooter => {
                decode::<SnapshotFooterRecord>(&shapes::SnapshotFooterRecord, record.value)?;
                Self::SnapshotFooter
            }
            ControlRecordType::KRaftVersion => {
                let record: KRaftVersionRecord = decode(&shapes::KRaftVersionRecord, record.value)?;
                Self::KraftVersion(record.k_raft_version)
            }
            ControlRecordType::KRaftVoters => {
                let record: VotersRecord = decode(&shapes::VotersRecord, record.value)?;
                Self::Voters(record.voters.iter().map(Voter::from_record).collect())
            }
            ControlRecordType::Abort | ControlRecordType::Commit | ControlRecordType::Unknown(_) => return Ok(None),
        }))
    }
}

fn encode(kind: ControlRecordType, record: &impl Encodable) -> Result<([u8; 4], Vec<u8>), BatchError> {
    let mut value = Vec::new();
    record.encode(&mut value, 0).map_err(|_| BatchError::Records("a control record cannot be encoded"))?;
    Ok((kind.key(), value))
}

/// Decodes a record whose first field is its version. A version that is not known is read as the nearest known one.
fn decode<T: Decodable + Message>(shape: &Shape, value: &[u8]) -> Result<T, Malformed> {
    let version = i16::from_be_bytes(*value.first_chunk().ok_or(Malformed)?).clamp(T::VERSIONS.min, T::VERSIONS.max);
    guard::check(shape, version, value).map_err(|_| Malformed)?;
    T::decode(&mut Bytes::copy_from_slice(value), version).map_err(|_| Malformed)
}

impl Voter {
    fn to_record(&self) -> voters_record::Voter {
        let endpoint = |it: &Endpoint| {
            let endpoint = voters_record::Endpoint::default().with_name(it.listener.clone().into());
            endpoint.with_host(it.host.clone().into()).with_port(it.port)
        };
        let versions = voters_record::KRaftVersionFeature::default()
            .with_min_supported_version(self.kraft_versions.0)
            .with_max_supported_version(self.kraft_versions.1);
        voters_record::Voter::default()
            .with_voter_id(self.id.0.into())
            .with_voter_directory_id(self.directory_id.0)
            .with_endpoints(self.endpoints.iter().map(endpoint).collect())
            .with_k_raft_version_feature(versions)
    }

    fn from_record(voter: &voters_record::Voter) -> Self {
        let endpoint = |it: &voters_record::Endpoint| Endpoint {
            listener: it.name.to_string(),
            host: it.host.to_string(),
            port: it.port,
        };
        let versions = &voter.k_raft_version_feature;
        Self {
            id: NodeId(voter.voter_id.0),
            directory_id: Uuid(voter.voter_directory_id),
            endpoints: voter.endpoints.iter().map(endpoint).collect(),
            kraft_versions: (versions.min_supported_version, versions.max_supported_version),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        let digits: Vec<u8> = text.bytes().filter(u8::is_ascii_hexdigit).collect();
        digits.chunks(2).map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
    }

    fn decode(kind: u8, value: &[u8]) -> Result<Option<Control>, Malformed> {
        Control::decode(ControlRecord { kind: ControlRecordType::from_id(kind.into()), value })
    }

    #[test]
    fn control_records_are_encoded_as_in_kafka() {
        let me = NodeId(7);
        let voter = Voter {
            id: me,
            directory_id: "Ou_g5_SlSPWt8nAMT5WQMQ".parse().unwrap(),
            endpoints: vec![Endpoint { listener: "CONTROLLER".into(), host: "127.0.0.1".into(), port: 29093 }],
            kraft_versions: (0, 1),
        };
        for (record, key, value) in [
            (
                Control::LeaderChange { leader: me, voters: vec![me], granting: vec![me] },
                "0000 0002",
                "0000 00000007 02 00000007 00 02 00000007 00 00",
            ),
            (
                Control::SnapshotHeader { last_contained: Timestamp(0x1a2_0b9c_90fd) },
                "0000 0003",
                "0000 000001a20b9c90fd 00",
            ),
            (Control::SnapshotFooter, "0000 0004", "0000 00"),
            (Control::KraftVersion(1), "0000 0005", "0000 0001 00"),
            (
                Control::Voters(vec![voter]),
                "0000 0006",
                "0000 02 00000007 3aefe0e7f4a548f5adf2700c4f959031 02 0b434f4e54524f4c4c4552 \
                 0a3132372e302e302e31 71a5 00 0000 0001 00 00 00",
            ),
        ] {
            let (found_key, found_value) = record.encode().unwrap();
            assert_eq!((found_key.to_vec(), &found_value), (hex(key), &hex(value)), "{record:?}");
            assert_eq!(decode(hex(key)[3], &found_value).unwrap(), Some(record));
        }
    }

    #[test]
    fn leader_change_v1_is_decoded_and_transaction_markers_are_skipped() {
        let v1 = "0001 00000007 02 00000007 3aefe0e7f4a548f5adf2700c4f959031 00 01 00";
        let change = decode(2, &hex(v1)).unwrap();
        assert_eq!(
            change,
            Some(Control::LeaderChange { leader: NodeId(7), voters: vec![NodeId(7)], granting: vec![] })
        );
        assert_eq!(decode(1, &hex("0000")).unwrap(), None);
        assert!(decode(6, &hex("0000 ff ff ff ff 0f")).is_err());
    }

    #[test]
    fn unknown_tagged_fields_are_skipped_and_truncated_records_are_rejected() {
        let value = hex("0000 00000007 02 00000007 01 05 02 abcd 01 01 09 00");
        let change = Control::LeaderChange { leader: NodeId(7), voters: vec![NodeId(7)], granting: vec![] };
        assert_eq!(decode(2, &value), Ok(Some(change)));
        for length in 0..value.len() {
            assert_eq!(decode(2, &value[..length]), Err(Malformed), "{length} bytes");
        }
    }
}
