//! Translates requests for peers that support only older versions, and their responses back. A field that changes the
//! meaning of a request is never dropped: such a request fails to encode.

use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestTopic, OffsetFetchRequestTopics};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{
    CreateDelegationTokenRequest, DeleteTopicsRequest, DescribeClusterRequest, FindCoordinatorRequest,
    FindCoordinatorResponse, OffsetFetchRequest, OffsetFetchResponse,
};

/// Before v2, a response lists no fenced brokers (KIP-1073).
pub fn describe_cluster(request: &DescribeClusterRequest, version: i16) -> Option<DescribeClusterRequest> {
    (version < 2).then(|| request.clone().with_include_fenced_brokers(false))
}

/// Before v6, topics have only names (KIP-516).
pub fn delete_topics(request: &DeleteTopicsRequest, version: i16) -> Option<DeleteTopicsRequest> {
    if version >= 6 || request.topics.is_empty() {
        return None;
    }
    let names = request.topics.iter().map(|topic| topic.name.clone()).collect::<Option<_>>()?;
    Some(request.clone().with_topics(Vec::new()).with_topic_names(names))
}

/// Before v3, the requester is always the owner (KIP-373).
pub fn create_delegation_token(
    request: &CreateDelegationTokenRequest,
    version: i16,
) -> Option<CreateDelegationTokenRequest> {
    (version < 3 && request.owner_principal_name.is_none()).then(|| {
        CreateDelegationTokenRequest::default()
            .with_renewers(request.renewers.clone())
            .with_max_lifetime_ms(request.max_lifetime_ms)
    })
}

/// Before v4, a request has one key (KIP-699).
pub fn find_coordinator(request: &FindCoordinatorRequest, version: i16) -> Option<FindCoordinatorRequest> {
    let [key] = request.coordinator_keys.as_slice() else { return None };
    (version < 4).then(|| request.clone().with_coordinator_keys(Vec::new()).with_key(key.clone()))
}

/// The counterpart of [`find_coordinator`].
pub fn found_coordinator(
    request: &FindCoordinatorRequest,
    response: FindCoordinatorResponse,
    version: i16,
) -> FindCoordinatorResponse {
    let ([key], ..4) = (request.coordinator_keys.as_slice(), version) else { return response };
    let coordinator = Coordinator::default()
        .with_key(key.clone())
        .with_node_id(response.node_id)
        .with_host(response.host)
        .with_port(response.port)
        .with_error_code(response.error_code)
        .with_error_message(response.error_message);
    FindCoordinatorResponse::default().with_coordinators(vec![coordinator])
}

/// Before v8, a request has one group (KIP-709).
pub fn offset_fetch(request: &OffsetFetchRequest, version: i16) -> Option<OffsetFetchRequest> {
    let ([group], ..8) = (request.groups.as_slice(), version) else { return None };
    let topic = |topic: &OffsetFetchRequestTopics| {
        OffsetFetchRequestTopic::default()
            .with_name(topic.name.clone())
            .with_partition_indexes(topic.partition_indexes.clone())
    };
    let topics = group.topics.as_ref().map(|topics| topics.iter().map(topic).collect());
    Some(request.clone().with_groups(Vec::new()).with_group_id(group.group_id.clone()).with_topics(topics))
}

/// The counterpart of [`offset_fetch`].
pub fn fetched_offsets(
    request: &OffsetFetchRequest,
    response: OffsetFetchResponse,
    version: i16,
) -> OffsetFetchResponse {
    let ([group], ..8) = (request.groups.as_slice(), version) else { return response };
    let partition = |partition: OffsetFetchResponsePartition| {
        OffsetFetchResponsePartitions::default()
            .with_partition_index(partition.partition_index)
            .with_committed_offset(partition.committed_offset)
            .with_committed_leader_epoch(partition.committed_leader_epoch)
            .with_metadata(partition.metadata)
            .with_error_code(partition.error_code)
    };
    let topic = |topic: OffsetFetchResponseTopic| {
        let partitions = topic.partitions.into_iter().map(partition).collect();
        OffsetFetchResponseTopics::default().with_name(topic.name).with_partitions(partitions)
    };
    let group = OffsetFetchResponseGroup::default()
        .with_group_id(group.group_id.clone())
        .with_error_code(response.error_code)
        .with_topics(response.topics.into_iter().map(topic).collect());
    OffsetFetchResponse::default().with_groups(vec![group])
}
