//! The context of a request (Kafka's `RequestContext`): the session of its client, and what the request's API version
//! supports. Handlers never see the version itself. In the method docs, "(v3)" means API version 3 and later, unless
//! stated otherwise.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use model::ErrorCode;

use crate::guard::Shape;
use crate::{ApiKey, Header, Session};

/// Nullable fields of a Metadata request. Each discriminant is the first version in which the field may be null.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataNull {
    /// The list of topics.
    Topics = 1,
    /// The name of a topic, if its id is set.
    Name = 10,
}

/// A request without its body.
#[derive(Clone, Debug)]
pub struct Context {
    header: Header,
    session: Arc<Session>,
}

impl Context {
    /// Creates the context of a request from its header and its client's session.
    pub fn new(header: Header, session: Arc<Session>) -> Self {
        Self { header, session }
    }

    /// Returns a copy that does not refer to the request's frame. An ordinary clone keeps the whole read buffer in
    /// memory, because the client id is a slice of it.
    #[must_use]
    pub fn without_frame(&self) -> Self {
        let client_id = self.header.client_id.as_deref().map(Bytes::copy_from_slice);
        Self { header: Header { client_id, ..self.header }, session: self.session.clone() }
    }

    /// Returns the context of a request that this node sends to itself. The request has version `api.max`.
    pub fn own(api: crate::Api, session: Arc<Session>) -> Self {
        let header =
            Header { api, version: api.max, correlation_id: 0, client_id: None, is_unknown_api_versions: false };
        Self { header, session }
    }

    /// Returns the context of another request that this node makes on behalf of the same client. The request has
    /// version `api.max`.
    pub fn with_api(&self, api: crate::Api) -> Self {
        Self::new(Header { api, version: api.max, ..self.header.clone() }, self.session.clone())
    }

    /// Returns a copy with [`Session::forwarding_error`] set. Other requests of the connection are not affected.
    pub fn with_forwarding_error(&self, error: ErrorCode) -> Self {
        let session = Session { forwarding_error: Some(error), ..Session::clone(&self.session) };
        Self::new(self.header.clone(), Arc::new(session))
    }

    /// Returns the API key, which selects the handler.
    pub fn key(&self) -> ApiKey {
        self.header.api.key
    }

    /// Returns the session of the client, as it was when the request arrived.
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// Returns a weak reference to the session. It can no longer be upgraded once the connection has closed, or once
    /// the client has authenticated again.
    pub fn connection(&self) -> Weak<Session> {
        Arc::downgrade(&self.session)
    }

    /// Returns the `client.id`; empty if there is none.
    pub fn client_id(&self) -> &str {
        let id: &Bytes = match &self.header.client_id {
            Some(id) => id,
            None => return "",
        };
        std::str::from_utf8(id).unwrap_or("")
    }

    /// Returns the size of the header in bytes, without tagged fields.
    pub fn header_size(&self) -> usize {
        let client_id = self.header.client_id.as_ref().map_or(0, Bytes::len);
        10 + client_id + usize::from(self.key().request_header_version(self.version()) > 1)
    }

    /// Returns the correlation id.
    pub fn correlation_id(&self) -> i32 {
        self.header.correlation_id
    }

    /// Returns whether this is an ApiVersions request in an unsupported version: it gets a v0 response with
    /// UNSUPPORTED_VERSION (KIP-511).
    pub fn is_unknown_api_versions(&self) -> bool {
        self.header.is_unknown_api_versions
    }

    /// SaslHandshake: returns whether SASL tokens are sent in SaslAuthenticate requests (v1, KIP-152) rather than as
    /// raw frames.
    pub fn authenticates_in_requests(&self) -> bool {
        self.version() >= 1
    }

    /// ApiVersions: returns whether the client sends the name and version of its software (v3, KIP-511).
    pub fn names_software(&self) -> bool {
        self.version() >= 3
    }

    /// ApiVersions: returns whether the response may list features with a minimum version of 0 (v4). Older Java clients
    /// fail on such features.
    pub fn knows_features_from_zero(&self) -> bool {
        self.version() >= 4
    }

    /// Metadata: returns whether an empty list requests all topics (v0 only); later versions use null.
    pub fn empty_list_is_all_topics(&self) -> bool {
        self.key() == ApiKey::Metadata && self.version() == 0
    }

    /// Metadata: returns whether the given field may be null. The topic list is nullable since v1, and a topic's name
    /// since v10.
    pub fn may_be_null(&self, what: MetadataNull) -> bool {
        self.version() >= what as i16
    }

    /// Metadata: returns whether the client knows LISTENER_NOT_FOUND (v6); older clients get LEADER_NOT_AVAILABLE
    /// (KAFKA-6911).
    pub fn knows_listener_not_found(&self) -> bool {
        self.version() >= 6
    }

    /// DescribeQuorum: returns whether the response has directory ids, the voters' endpoints and error messages (v2,
    /// KIP-853).
    pub fn has_quorum_nodes(&self) -> bool {
        self.key() == ApiKey::DescribeQuorum && self.version() >= 2
    }

    /// Returns true for a Fetch with the client id of a follower: `broker-<id>-fetcher-<n>`, as in Apache Kafka. Any
    /// client can send such an id, so this does not prove that the sender is a follower.
    pub fn claims_follower_fetch(&self) -> bool {
        self.key() == ApiKey::Fetch && self.client_id().starts_with("broker-") && self.client_id().contains("-fetcher-")
    }

    /// ElectLeaders: returns whether the response has a top-level error (v1, KIP-460).
    pub fn has_election_error(&self) -> bool {
        self.version() >= 1
    }

    /// UpdateFeatures: returns whether the response has a result per feature (v0 and v1 only).
    pub fn has_feature_results(&self) -> bool {
        self.key() == ApiKey::UpdateFeatures && self.version() <= 1
    }

    /// Returns whether topics are identified by id instead of name (Fetch and Produce since v13, KIP-516; OffsetCommit
    /// and OffsetFetch since v10, KIP-848; TxnOffsetCommit since v6, KIP-1319).
    pub fn topics_by_id(&self) -> bool {
        match self.key() {
            ApiKey::Fetch | ApiKey::Produce => self.version() >= 13,
            ApiKey::OffsetCommit | ApiKey::OffsetFetch => self.version() >= 10,
            ApiKey::TxnOffsetCommit => self.version() >= 6,
            _ => false,
        }
    }

    /// Returns whether the client supports fetching from followers (Fetch v11, KIP-392).
    pub fn reads_from_followers(&self) -> bool {
        self.key() == ApiKey::Fetch && self.version() >= 11
    }

    /// ListOffsets: returns whether the client knows OFFSET_NOT_AVAILABLE (v5, KIP-207); older clients get
    /// LEADER_NOT_AVAILABLE.
    pub fn knows_offset_not_available(&self) -> bool {
        self.version() >= 5
    }

    /// Returns whether the response names the current leader when it reports a leadership error (Fetch v16, Produce
    /// v10, KIP-951).
    pub fn has_current_leader(&self) -> bool {
        match self.key() {
            ApiKey::Fetch => self.version() >= 16,
            ApiKey::Produce => self.version() >= 10,
            _ => false,
        }
    }

    /// Returns whether the client supports zstd (KIP-110).
    pub fn knows_zstd(&self) -> bool {
        match self.key() {
            ApiKey::Fetch => self.version() >= 10,
            ApiKey::Produce => self.version() >= 7,
            _ => true,
        }
    }

    /// Returns whether the client knows KAFKA_STORAGE_ERROR; older clients get NOT_LEADER_OR_FOLLOWER, so that they
    /// refresh their metadata.
    pub fn knows_storage_error(&self) -> bool {
        match self.key() {
            ApiKey::Fetch => self.version() >= 6,
            ApiKey::Produce => self.version() >= 4,
            _ => true,
        }
    }

    /// Produce: returns whether the response has errors per record (v8, KIP-467); older clients get only the
    /// partition's error code.
    pub fn knows_record_errors(&self) -> bool {
        self.version() >= 8
    }

    /// Returns whether partition leaders add their partitions to the client's transaction (Produce v12, TxnOffsetCommit
    /// v5; transaction version 2 of KIP-890). Older clients add the partitions themselves.
    pub fn lets_leaders_add_partitions(&self) -> bool {
        match self.key() {
            ApiKey::Produce => self.version() >= 12,
            ApiKey::TxnOffsetCommit => self.version() >= 5,
            _ => false,
        }
    }

    /// Returns whether the client knows TRANSACTION_ABORTABLE (Produce v11, TxnOffsetCommit v4); older clients get
    /// INVALID_TXN_STATE.
    pub fn knows_transaction_abortable(&self) -> bool {
        match self.key() {
            ApiKey::Produce => self.version() >= 11,
            ApiKey::TxnOffsetCommit => self.version() >= 4,
            _ => false,
        }
    }

    /// TxnOffsetCommit: returns whether the client knows GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (v6, KIP-1319);
    /// older clients get ILLEGAL_GENERATION.
    pub fn knows_epochs_in_transactions(&self) -> bool {
        self.version() >= 6
    }

    /// TxnOffsetCommit: returns whether the client handles COORDINATOR_LOAD_IN_PROGRESS (v2, KAFKA-7296); older clients
    /// get COORDINATOR_NOT_AVAILABLE.
    pub fn handles_loading_coordinator(&self) -> bool {
        self.version() >= 2
    }

    /// CreateDelegationToken, DescribeDelegationToken: returns whether the response includes the principal that
    /// requested the token (v3, KIP-373).
    pub fn names_token_requester(&self) -> bool {
        self.version() >= 3
    }

    /// ListConfigResources: returns whether the response is limited to client metrics resources (v0 only). Before
    /// KIP-1142, this API was called ListClientMetricsResources.
    pub fn lists_client_metrics_only(&self) -> bool {
        self.key() == ApiKey::ListConfigResources && self.version() == 0
    }

    /// Returns whether the client knows THROTTLING_QUOTA_EXCEEDED (CreateTopics v6, DeleteTopics v5, CreatePartitions
    /// v3, KIP-599). Older clients are throttled instead of rejected.
    pub fn knows_throttling_quota_exceeded(&self) -> bool {
        match self.key() {
            ApiKey::CreateTopics => self.version() >= 6,
            ApiKey::DeleteTopics => self.version() >= 5,
            _ => self.version() >= 3,
        }
    }

    /// DeleteTopics: returns whether each topic may be identified by name or by id (v6).
    pub fn topics_by_name_or_id(&self) -> bool {
        self.version() >= 6
    }

    /// DeleteTopics: returns whether the client knows TOPIC_DELETION_DISABLED (v3); older clients get INVALID_REQUEST.
    pub fn knows_deletion_disabled(&self) -> bool {
        self.version() >= 3
    }

    /// ListOffsets: returns whether the request's version supports this timestamp. Only the special (negative)
    /// timestamps depend on the version.
    pub fn knows_special_time(&self, timestamp: i64) -> bool {
        let since = match timestamp {
            0.. | -2..=-1 => 0,
            -3 => 7,  // MAX_TIMESTAMP
            -4 => 8,  // EARLIEST_LOCAL
            -5 => 9,  // LATEST_TIERED
            -6 => 11, // EARLIEST_PENDING_UPLOAD
            _ => return false,
        };
        self.version() >= since
    }

    /// ListOffsets: returns whether the response includes the leader epoch of each offset (v4, KIP-320).
    pub fn knows_leader_epoch_of_offsets(&self) -> bool {
        self.version() >= 4
    }

    /// Metadata: returns whether the authorized operations on the cluster can be requested (v8 to v10, KIP-430).
    pub fn may_request_cluster_operations(&self) -> bool {
        (8..=10).contains(&self.version())
    }

    /// Metadata: returns whether topics can be requested by id (v12, KIP-516); earlier versions require their names.
    pub fn may_request_topics_by_id(&self) -> bool {
        self.version() >= 12
    }

    /// FindCoordinator: returns whether several coordinators can be requested at once (v4, KIP-699).
    pub fn finds_many_coordinators(&self) -> bool {
        self.version() >= 4
    }

    /// FindCoordinator: returns whether the client knows share coordinators (v6, KIP-932).
    pub fn knows_share_coordinators(&self) -> bool {
        self.version() >= 6
    }

    /// Returns whether the client knows PRODUCER_FENCED (InitProducerId v4, v2 of the other transactional APIs); older
    /// clients get INVALID_PRODUCER_EPOCH.
    pub fn knows_producer_fenced(&self) -> bool {
        match self.key() {
            ApiKey::InitProducerId => self.version() >= 4,
            _ => self.version() >= 2,
        }
    }

    /// AddPartitionsToTxn: returns whether the request comes from a broker and may batch several transactions (v4,
    /// KIP-890).
    pub fn has_many_transactions(&self) -> bool {
        self.version() >= 4
    }

    /// EndTxn: returns whether the client supports transaction version 2, which increments the producer epoch with
    /// every transaction (v5, KIP-890).
    pub fn knows_transaction_version_2(&self) -> bool {
        self.version() >= 5
    }

    /// JoinGroup: returns whether the request has a rebalance timeout separate from the session timeout (v1, KIP-62).
    pub fn has_rebalance_timeout(&self) -> bool {
        self.version() >= 1
    }

    /// JoinGroup: returns whether a new member must join again with the member id that it was assigned (v4, KIP-394).
    pub fn requires_known_member_id(&self) -> bool {
        self.version() >= 4
    }

    /// JoinGroup: returns whether the chosen protocol may be null (v7, KIP-559).
    pub fn knows_null_protocol(&self) -> bool {
        self.version() >= 7
    }

    /// JoinGroup: returns whether the response can tell the group's leader to skip the assignment (v9, KIP-814).
    pub fn can_skip_assignment(&self) -> bool {
        self.version() >= 9
    }

    /// SyncGroup: returns whether the protocol type and name are required (v5, KIP-559).
    pub fn must_name_protocol(&self) -> bool {
        self.version() >= 5
    }

    /// LeaveGroup: returns whether several members may leave at once (v3, KIP-345).
    pub fn leaves_in_batch(&self) -> bool {
        self.version() >= 3
    }

    /// OffsetCommit: returns whether the client supports member epochs, STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND (v9,
    /// KIP-848).
    pub fn knows_member_epochs(&self) -> bool {
        self.version() >= 9
    }

    /// OffsetFetch: returns whether the response has an error for the whole group (v2, KIP-88).
    pub fn knows_error_of_group(&self) -> bool {
        self.version() >= 2
    }

    /// OffsetFetch: returns whether several groups can be requested at once (v8, KIP-709).
    pub fn fetches_many_groups(&self) -> bool {
        self.version() >= 8
    }

    /// DescribeGroups: returns whether a missing group is an error (v6, KIP-1043).
    pub fn knows_missing_groups(&self) -> bool {
        self.version() >= 6
    }

    /// DescribeGroups: returns whether authorized operations can be requested (v3, KIP-430).
    pub fn knows_group_operations(&self) -> bool {
        self.version() >= 3
    }

    /// StreamsGroupHeartbeat: returns whether the client understands the status MISSING_CLIENT_TAGS (v1).
    pub fn knows_missing_client_tags(&self) -> bool {
        self.version() >= 1
    }

    /// ConsumerGroupHeartbeat: returns whether the client generates its member id (v1, KIP-1082).
    pub fn client_generates_member_id(&self) -> bool {
        self.version() >= 1
    }

    pub(crate) fn version(&self) -> i16 {
        if self.header.is_unknown_api_versions { 0 } else { self.header.version }
    }

    pub(crate) fn shape(&self) -> &'static Shape {
        self.header.api.shape
    }
}
