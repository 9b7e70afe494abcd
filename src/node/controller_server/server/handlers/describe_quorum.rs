//! DescribeQuorum v0 to v2: the leader, voters and observers of the metadata quorum, and their progress (KIP-595,
//! KIP-836, KIP-853).

use std::collections::BTreeSet;

use kafka_protocol::messages::describe_quorum_request::TopicData as RequestedTopic;
use kafka_protocol::messages::describe_quorum_response::{Listener, Node, PartitionData, ReplicaState, TopicData};
use kafka_protocol::messages::{BrokerId, DescribeQuorumRequest, DescribeQuorumResponse};
use model::acl::AclOperation;
use model::{DirectoryId, ErrorCode, LeaderEpoch, NodeId, Offset, Timestamp};
use quorum::{Description, Endpoint, VoterState};
use requests::FileSlice;
use requests::text::text;
use sorting::Collect as _;
use wire::own_fields::{self, ConfirmedQuorum, NodeTroubles, TaggedFields};
use wire::{Context, Handle, HandlerResponse};

use crate::server::ControllerNode;

/// The topic name of the metadata log. No other topic has a Raft quorum.
pub const METADATA_TOPIC: &str = "__cluster_metadata";
const DENIED: &str = "Cluster authorization failed.";
const NO_TOPIC: &str = "This server does not host this topic-partition.";
const NO_LEADER: &str = "For requests intended only for the leader, this error indicates that the broker is not the current leader. For requests intended for any replica, this error indicates that the broker is not a replica of the topic partition.";

impl Handle<DescribeQuorumRequest> for ControllerNode {
    async fn handle(
        &self,
        context: &Context,
        request: DescribeQuorumRequest,
    ) -> HandlerResponse<DescribeQuorumResponse, FileSlice> {
        let has_v2_fields = context.has_quorum_nodes();
        let response = DescribeQuorumResponse::default();
        if own_fields::is_requested::<own_fields::RecentAudit>(&request.unknown_tagged_fields)
            && self.authorization(context).cluster(AclOperation::ClusterAction)
        {
            let lines = own_fields::with(&requests::audit::recent(self.config.node_id));
            return response.with_unknown_tagged_fields(lines).into();
        }
        if !self.authorization(context).cluster(AclOperation::Describe) {
            let response = response.with_error_code(ErrorCode::ClusterAuthorizationFailed.code());
            return if has_v2_fields { response.with_error_message(Some(text(DENIED))) } else { response }.into();
        }
        if !is_the_quorum(&request.topics) {
            let unknown_topic = |topic: RequestedTopic| {
                let partitions = topic.partitions.into_iter().map(|partition| {
                    let response = PartitionData::default()
                        .with_partition_index(partition.partition_index)
                        .with_error_code(ErrorCode::UnknownTopicOrPartition.code());
                    if has_v2_fields { response.with_error_message(Some(text(NO_TOPIC))) } else { response }
                });
                TopicData::default().with_topic_name(topic.topic_name).with_partitions(partitions.collect())
            };
            return response.with_topics(request.topics.into_iter().map(unknown_topic).collect()).into();
        }
        let described = match &self.quorum {
            Some(quorum) if own_fields::is_requested::<ConfirmedQuorum>(&request.unknown_tagged_fields) => {
                Box::pin(quorum.describe_confirmed()).await
            }
            quorum => quorum.as_ref().and_then(|quorum| quorum.describe()),
        };
        let Some(quorum) = described else {
            let error = ErrorCode::NotLeaderOrFollower;
            let response = response.with_error_code(error.code());
            return if has_v2_fields { response.with_error_message(Some(text(NO_LEADER))) } else { response }.into();
        };
        let mut partition = self.describe(&quorum, has_v2_fields);
        requests::troubles::answer(&request.unknown_tagged_fields, &mut partition.unknown_tagged_fields);
        self.add_unelectable_voters(&mut partition.unknown_tagged_fields);
        let topic = TopicData::default().with_topic_name(text(METADATA_TOPIC).into()).with_partitions(vec![partition]);
        // Unlike Kafka, also list the endpoints of the controllers that are observers. A tool can then add such a
        // controller as a voter, given only its node id.
        let controllers: BTreeSet<NodeId> = quorum.voters.iter().chain(&quorum.observers).map(|it| it.id).collect_set();
        let nodes = match has_v2_fields {
            true => controllers.into_iter().map(|id| self.quorum_node(id)).collect(),
            false => Vec::new(),
        };
        response.with_topics(vec![topic]).with_nodes(nodes).into()
    }
}

fn is_the_quorum(topics: &[RequestedTopic]) -> bool {
    matches!(topics, [topic] if topic.topic_name.as_str() == METADATA_TOPIC
        && matches!(topic.partitions.as_slice(), [partition] if partition.partition_index == 0))
}

impl ControllerNode {
    /// If a response reports this node's troubles, adds the voters that can never be elected. `can-stop` uses that
    /// list.
    fn add_unelectable_voters(&self, fields: &mut TaggedFields) {
        let (Some(quorum), Some(mut troubles)) = (&self.quorum, own_fields::get::<NodeTroubles>(fields)) else {
            return;
        };
        troubles.unelectable_voters = quorum.unelectable_voters().iter().map(|voter| voter.0).collect();
        own_fields::insert(fields, &troubles);
    }

    fn describe(&self, quorum: &Description, with_directories: bool) -> PartitionData {
        let state = |(id, directory): (NodeId, DirectoryId), end: Offset, fetched: Timestamp, caught_up: Timestamp| {
            let response = ReplicaState::default()
                .with_replica_id(BrokerId(id.0))
                .with_log_end_offset(end.0)
                .with_last_fetch_timestamp(fetched.0)
                .with_last_caught_up_timestamp(caught_up.0);
            if with_directories { response.with_replica_directory_id(directory.0) } else { response }
        };
        let controller =
            |it: &VoterState| state((it.id, it.directory_id), it.log_end, it.last_fetch, it.last_caught_up);
        let observers = self.observers.lock();
        let observers = observers
            .list(quorum.epoch, host::clock::now())
            .map(|(key, observer)| state(*key, observer.end, observer.fetched, observer.caught_up));
        PartitionData::default()
            .with_partition_index(0)
            .with_leader_id(BrokerId(quorum.leader.0))
            .with_leader_epoch(LeaderEpoch(quorum.epoch.0).0)
            .with_high_watermark(quorum.high_watermark.0)
            .with_current_voters(quorum.voters.iter().map(controller).collect())
            .with_observers(quorum.observers.iter().map(controller).chain(observers).collect())
    }

    fn quorum_node(&self, id: NodeId) -> Node {
        let recorded = self.quorum.iter().flat_map(|quorum| quorum.dynamic_voters()).find(|voter| voter.id == id);
        let endpoints = recorded.map(|voter| voter.endpoints).unwrap_or_else(|| {
            let listener = self.own_session.listener.to_string();
            Vec::from_iter(self.address_of(id).map(|(host, port)| Endpoint { listener, host, port }))
        });
        let listener =
            |it: Endpoint| Listener::default().with_name(text(it.listener)).with_host(text(it.host)).with_port(it.port);
        Node::default().with_node_id(BrokerId(id.0)).with_listeners(endpoints.into_iter().map(listener).collect())
    }
}
