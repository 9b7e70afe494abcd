//! Encodes the requests that this node sends as a client, and decodes their responses.
//!
//! [`encode_request`] returns a frame to send, and [`decode_response`] decodes the response. The caller passes the API
//! version that [`PeerVersions::choose`] returns. Requests that are forwarded to the active controller (KIP-590) keep
//! the client's version: see [`encode_forwarded_request`] and [`decode_forwarded_response`].

mod any_request;
mod generated;
mod identity;
mod older_peers;
mod peer_versions;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::{ListConfigResourcesRequest, RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};

use crate::Context;
use crate::broker_heartbeat::BrokerHeartbeatRequest;
use crate::guard::{self, Malformed, Shape};
use crate::txn_markers::WriteTxnMarkersRequest;
use crate::{response_shapes, tool_response_shapes};
pub use any_request::{AnyRequest, AnyResponse};
pub use identity::Identity;
pub use peer_versions::{NoCommonVersion, PeerVersions};

/// A request that this node can send. Its default version is the newest that all Apache Kafka 4.x releases support.
pub trait ClientRequest: Request<Response: Send + 'static> + Send + Sync {
    /// The default version.
    const VERSION: i16;
    /// The layout of the response, which is checked before the response is decoded.
    const RESPONSE_SHAPE: &'static Shape;

    /// Returns the version to send: [`ClientRequest::VERSION`], or a newer version if the request sets a field that
    /// requires it.
    fn version(&self) -> i16 {
        Self::VERSION
    }

    /// Returns the request without the optional fields that `version` lacks; `None` if it can be sent as it is.
    fn downgraded(&self, _version: i16) -> Option<Self> {
        None
    }

    /// Returns a response of `version` with its values in the fields of the newest version.
    fn upgraded(&self, response: Self::Response, _version: i16) -> Self::Response {
        response
    }

    /// Returns true if the peer refused the whole request with NOT_CONTROLLER, so the request must be sent to the
    /// controller. That happens in clusters with ZooKeeper, whose brokers do not forward requests.
    fn needs_controller(_response: &Self::Response) -> bool {
        false
    }
}

impl ClientRequest for BrokerHeartbeatRequest {
    const VERSION: i16 = 1;
    const RESPONSE_SHAPE: &'static Shape = &response_shapes::BrokerHeartbeat;

    fn version(&self) -> i16 {
        if self.cordoned_log_dirs.is_some() { 2 } else { Self::VERSION }
    }

    /// Leaves out the cordoned log directories for a controller that lacks BrokerHeartbeat v2, and so cannot cordon
    /// them. Once that controller is upgraded, it learns of the directories from the next heartbeat.
    fn downgraded(&self, version: i16) -> Option<Self> {
        (version < self.version()).then(|| Self { cordoned_log_dirs: None, ..self.clone() })
    }
}

impl ClientRequest for WriteTxnMarkersRequest {
    const VERSION: i16 = 1;
    const RESPONSE_SHAPE: &'static Shape = &response_shapes::WriteTxnMarkers;

    fn version(&self) -> i16 {
        if self.markers.iter().any(|marker| marker.transaction_version != 0) { 2 } else { Self::VERSION }
    }
}

impl ClientRequest for ListConfigResourcesRequest {
    const VERSION: i16 = 0;
    const RESPONSE_SHAPE: &'static Shape = &tool_response_shapes::ListConfigResources;

    /// Prefers v1, because v0 lists only client metrics resources. Version negotiation falls back to v0 for Apache
    /// Kafka 4.0, which lacks v1.
    fn version(&self) -> i16 {
        1
    }
}

macro_rules! client_requests {
    ($shapes:ident: $(
        $api:ident($request:ident) $version:literal
        $(, downgraded: $downgraded:ident)? $(, upgraded: $upgraded:ident)?
        $(, controller_errors: $($entries:ident)? ($field:ident))?;
    )*) => {
        $( impl ClientRequest for kafka_protocol::messages::$request {
            const VERSION: i16 = $version;
            const RESPONSE_SHAPE: &'static Shape = &$shapes::$api;

            $( fn downgraded(&self, version: i16) -> Option<Self> {
                older_peers::$downgraded(self, version)
            } )?

            $( fn upgraded(&self, response: Self::Response, version: i16) -> Self::Response {
                older_peers::$upgraded(self, response, version)
            } )?

            $( fn needs_controller(response: &Self::Response) -> bool {
                let entries = std::slice::from_ref(response);
                $( let entries = &entries[0].$entries; )?
                !entries.is_empty() && entries.iter().all(|it| it.$field == model::ErrorCode::NotController.code())
            } )?
        } )*
    };
}

client_requests! {
    response_shapes:
    Fetch(FetchRequest) 17;
    ListOffsets(ListOffsetsRequest) 10;
    Metadata(MetadataRequest) 12;
    OffsetForLeaderEpoch(OffsetForLeaderEpochRequest) 4;
    ApiVersions(ApiVersionsRequest) 4;
    CreateTopics(CreateTopicsRequest) 7, controller_errors: topics(error_code);
    DeleteTopics(DeleteTopicsRequest) 6, downgraded: delete_topics, controller_errors: responses(error_code);
    DeleteGroups(DeleteGroupsRequest) 2;
    AlterConfigs(AlterConfigsRequest) 2;
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest) 1;
    AlterPartition(AlterPartitionRequest) 3;
    Envelope(EnvelopeRequest) 0;
    BrokerRegistration(BrokerRegistrationRequest) 4;
    AllocateProducerIds(AllocateProducerIdsRequest) 0;
    ControllerRegistration(ControllerRegistrationRequest) 0;
    AssignReplicasToDirs(AssignReplicasToDirsRequest) 0;
    FetchSnapshot(FetchSnapshotRequest) 1;
    DescribeQuorum(DescribeQuorumRequest) 2;
    AddPartitionsToTxn(AddPartitionsToTxnRequest) 5;
    SaslHandshake(SaslHandshakeRequest) 1;
    SaslAuthenticate(SaslAuthenticateRequest) 2;
}

client_requests! {
    tool_response_shapes:
    Produce(ProduceRequest) 12;
    OffsetCommit(OffsetCommitRequest) 9;
    OffsetFetch(OffsetFetchRequest) 9, downgraded: offset_fetch, upgraded: fetched_offsets;
    FindCoordinator(FindCoordinatorRequest) 6, downgraded: find_coordinator, upgraded: found_coordinator;
    LeaveGroup(LeaveGroupRequest) 5;
    DescribeGroups(DescribeGroupsRequest) 6;
    ListGroups(ListGroupsRequest) 5;
    DeleteRecords(DeleteRecordsRequest) 2;
    InitProducerId(InitProducerIdRequest) 5;
    DescribeAcls(DescribeAclsRequest) 3;
    CreateAcls(CreateAclsRequest) 3;
    DeleteAcls(DeleteAclsRequest) 3;
    DescribeConfigs(DescribeConfigsRequest) 4;
    AlterReplicaLogDirs(AlterReplicaLogDirsRequest) 2;
    DescribeLogDirs(DescribeLogDirsRequest) 4;
    CreatePartitions(CreatePartitionsRequest) 3, controller_errors: results(error_code);
    CreateDelegationToken(CreateDelegationTokenRequest) 3, downgraded: create_delegation_token;
    RenewDelegationToken(RenewDelegationTokenRequest) 2;
    ExpireDelegationToken(ExpireDelegationTokenRequest) 2;
    DescribeDelegationToken(DescribeDelegationTokenRequest) 3;
    ElectLeaders(ElectLeadersRequest) 2, controller_errors: (error_code);
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest) 0, controller_errors: (error_code);
    ListPartitionReassignments(ListPartitionReassignmentsRequest) 0, controller_errors: (error_code);
    OffsetDelete(OffsetDeleteRequest) 0;
    DescribeClientQuotas(DescribeClientQuotasRequest) 1;
    AlterClientQuotas(AlterClientQuotasRequest) 1;
    DescribeUserScramCredentials(DescribeUserScramCredentialsRequest) 0;
    AlterUserScramCredentials(AlterUserScramCredentialsRequest) 0, controller_errors: results(error_code);
    UpdateFeatures(UpdateFeaturesRequest) 2, controller_errors: (error_code);
    DescribeCluster(DescribeClusterRequest) 2, downgraded: describe_cluster;
    DescribeProducers(DescribeProducersRequest) 0;
    UnregisterBroker(UnregisterBrokerRequest) 0;
    DescribeTransactions(DescribeTransactionsRequest) 0;
    ListTransactions(ListTransactionsRequest) 1;
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest) 1;
    ConsumerGroupDescribe(ConsumerGroupDescribeRequest) 1;
    DescribeTopicPartitions(DescribeTopicPartitionsRequest) 0;
}

/// The reason why a response is invalid. The caller must close the connection.
#[derive(Debug, thiserror::Error)]
pub enum InvalidResponse {
    /// The correlation id does not match the request.
    #[error("the response has correlation id {found}, expected {expected}")]
    Correlation {
        /// The id in the request.
        expected: i32,
        /// The id in the response.
        found: i32,
    },
    /// A length field is inconsistent with the size of the frame.
    #[error("the response is malformed: {0}")]
    Malformed(#[from] Malformed),
    /// The content does not match the schema.
    #[error("the response cannot be decoded: {0}")]
    Content(String),
}

/// Encodes a request as a complete frame, length prefix included.
///
/// # Errors
/// The request sets a field that does not exist in this API version.
pub fn encode_request<R: Request>(
    message: &R,
    version: i16,
    correlation_id: i32,
    client_id: &str,
) -> Result<Bytes, String> {
    frame(message, version, correlation_id, client_id).map_err(|error| error.to_string())
}

fn frame(message: &dyn RequestBody, version: i16, correlation_id: i32, client_id: &str) -> anyhow::Result<Bytes> {
    let header = RequestHeader::default()
        .with_request_api_key(message.key())
        .with_request_api_version(version)
        .with_correlation_id(correlation_id)
        .with_client_id(Some(StrBytes::from_string(client_id.to_owned())));
    let mut frame = BytesMut::with_capacity(message.size(version)? + 64);
    frame.put_i32(0);
    header.encode(&mut frame, message.request_header_version(version))?;
    message.write(&mut frame, version)?;
    let length = i32::try_from(frame.len() - 4)?;
    frame[..4].copy_from_slice(&length.to_be_bytes());
    Ok(frame.freeze())
}

/// A request of any API, so that [`frame`] is compiled once.
trait RequestBody {
    fn key(&self) -> i16;
    fn request_header_version(&self, version: i16) -> i16;
    fn size(&self, version: i16) -> anyhow::Result<usize>;
    fn write(&self, out: &mut BytesMut, version: i16) -> anyhow::Result<()>;
}

impl<R: Request> RequestBody for R {
    fn key(&self) -> i16 {
        R::KEY
    }

    fn request_header_version(&self, version: i16) -> i16 {
        R::header_version(version)
    }

    fn size(&self, version: i16) -> anyhow::Result<usize> {
        self.compute_size(version)
    }

    fn write(&self, out: &mut BytesMut, version: i16) -> anyhow::Result<()> {
        self.encode(out, version)
    }
}

/// Re-encodes a request as the client sent it, without a length prefix, for forwarding (KIP-590).
///
/// # Errors
/// The request sets a field that does not exist in this API version.
pub fn encode_forwarded_request<R: Request>(context: &Context, message: &R) -> Result<Bytes, String> {
    let frame = encode_request(message, context.version(), context.correlation_id(), context.client_id())?;
    Ok(frame.slice(4..))
}

/// Decodes the response to a forwarded request.
///
/// # Errors
/// As [`decode_response`].
pub fn decode_forwarded_response<R: ClientRequest>(
    context: &Context,
    frame: Bytes,
) -> Result<R::Response, InvalidResponse> {
    decode_response::<R>(frame, context.version(), context.correlation_id())
}

/// Decodes the response to a request that was sent in `version`. `frame` excludes the length prefix. Records in the
/// response are slices of `frame`, not copies.
///
/// # Errors
/// The response is malformed, or its correlation id does not match the request.
pub fn decode_response<R: ClientRequest>(
    mut frame: Bytes,
    version: i16,
    correlation_id: i32,
) -> Result<R::Response, InvalidResponse> {
    skip_header(&mut frame, R::Response::header_version(version), correlation_id)?;
    guard::check_response(R::RESPONSE_SHAPE, version, &frame)?;
    R::Response::decode(&mut frame, version).map_err(content_error)
}

fn skip_header(frame: &mut Bytes, header_version: i16, correlation_id: i32) -> Result<(), InvalidResponse> {
    if frame.remaining() < 4 {
        return Err(Malformed::Truncated.into());
    }
    let header = ResponseHeader::decode(frame, header_version).map_err(content_error)?;
    if header.correlation_id != correlation_id {
        return Err(InvalidResponse::Correlation { expected: correlation_id, found: header.correlation_id });
    }
    Ok(())
}

fn content_error(error: anyhow::Error) -> InvalidResponse {
    InvalidResponse::Content(error.to_string())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::messages::{FetchRequest, FetchResponse};

    use super::*;

    fn encoded(correlation_id: i32, response: &FetchResponse) -> Bytes {
        let mut frame = BytesMut::new();
        ResponseHeader::default().with_correlation_id(correlation_id).encode(&mut frame, 1).unwrap();
        response.encode(&mut frame, FetchRequest::VERSION).unwrap();
        frame.freeze()
    }

    #[test]
    fn records_of_a_decoded_response_are_slices_of_its_frame() {
        let records = Bytes::from_static(b"records");
        let partition = PartitionData::default().with_records(Some(records.clone()));
        let topic = FetchableTopicResponse::default().with_partitions(vec![partition]);
        let frame = encoded(7, &FetchResponse::default().with_session_id(3).with_responses(vec![topic]));
        let read = decode_response::<FetchRequest>(frame.clone(), FetchRequest::VERSION, 7).unwrap();
        assert_eq!(read.session_id, 3);
        let found = read.responses[0].partitions[0].records.clone().unwrap();
        assert_eq!(found, records);
        assert!(frame.as_ptr_range().contains(&found.as_ptr()));
    }

    #[test]
    fn a_fetch_snapshot_response_is_decoded_unless_truncated() {
        use kafka_protocol::messages::fetch_snapshot_response::{LeaderIdAndEpoch, NodeEndpoint, PartitionSnapshot};
        use kafka_protocol::messages::fetch_snapshot_response::{SnapshotId, TopicSnapshot};
        use kafka_protocol::messages::{BrokerId, FetchSnapshotRequest, FetchSnapshotResponse};
        let partition = PartitionSnapshot::default()
            .with_snapshot_id(SnapshotId::default().with_epoch(3).with_end_offset(77))
            .with_current_leader(LeaderIdAndEpoch::default().with_leader_id(BrokerId(2)).with_leader_epoch(5))
            .with_size(9_000)
            .with_position(40)
            .with_unaligned_records(Bytes::from_static(b"not aligned"));
        let endpoint = NodeEndpoint::default().with_node_id(BrokerId(2)).with_port(60_000);
        let expected = FetchSnapshotResponse::default()
            .with_topics(vec![TopicSnapshot::default().with_partitions(vec![partition])])
            .with_node_endpoints(vec![endpoint]);
        let mut frame = BytesMut::new();
        ResponseHeader::default().with_correlation_id(7).encode(&mut frame, 1).unwrap();
        expected.encode(&mut frame, FetchSnapshotRequest::VERSION).unwrap();
        let frame = frame.freeze();
        assert_eq!(
            decode_response::<FetchSnapshotRequest>(frame.clone(), FetchSnapshotRequest::VERSION, 7).unwrap(),
            expected
        );
        for cut in 0..frame.len() {
            assert!(
                decode_response::<FetchSnapshotRequest>(frame.slice(..cut), FetchSnapshotRequest::VERSION, 7).is_err(),
                "a response truncated to {cut} bytes should be rejected"
            );
        }
    }

    #[test]
    fn malformed_responses_and_wrong_correlation_ids_are_rejected() {
        let frame = encoded(7, &FetchResponse::default());
        assert!(matches!(
            decode_response::<FetchRequest>(frame.clone(), FetchRequest::VERSION, 8),
            Err(InvalidResponse::Correlation { .. })
        ));
        for cut in 0..frame.len() {
            assert!(
                decode_response::<FetchRequest>(frame.slice(..cut), FetchRequest::VERSION, 7).is_err(),
                "a response truncated to {cut} bytes should be rejected"
            );
        }
        // A frame of a few bytes that claims to hold about 2^31 topics.
        let mut huge = BytesMut::from(&encoded(7, &FetchResponse::default())[..5 + 4 + 2 + 4]);
        huge.extend_from_slice(&[0xff, 0xff, 0xff, 0xff, 0x07]);
        assert!(matches!(
            decode_response::<FetchRequest>(huge.freeze(), FetchRequest::VERSION, 7),
            Err(InvalidResponse::Malformed(_))
        ));
    }

    #[test]
    fn an_encoded_request_starts_with_its_length() {
        let frame = encode_request(&FetchRequest::default(), FetchRequest::VERSION, 5, "broker-1-fetcher-0").unwrap();
        let (length, rest) = frame.split_at(4);
        assert_eq!(i32::from_be_bytes(length.try_into().unwrap()) as usize, rest.len());
        assert_eq!(rest[..8], [0, 1, 0, FetchRequest::VERSION as u8, 0, 0, 0, 5]);
    }

    #[test]
    fn the_entry_limit_for_requests_does_not_apply_to_responses() {
        use kafka_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
        use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
        let replicas = vec![BrokerId(1), BrokerId(2), BrokerId(3)];
        let partition =
            MetadataResponsePartition::default().with_replica_nodes(replicas.clone()).with_isr_nodes(replicas);
        let topic = MetadataResponseTopic::default().with_partitions(vec![partition; 40_000]);
        let mut frame = BytesMut::new();
        ResponseHeader::default().with_correlation_id(7).encode(&mut frame, 1).unwrap();
        MetadataResponse::default().with_topics(vec![topic]).encode(&mut frame, MetadataRequest::VERSION).unwrap();
        let read = decode_response::<MetadataRequest>(frame.freeze(), MetadataRequest::VERSION, 7).unwrap();
        assert_eq!(read.topics[0].partitions.len(), 40_000);
    }
}
