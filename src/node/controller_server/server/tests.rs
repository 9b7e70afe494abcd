//! Tests of the handlers against a real quorum. Some tests replace the quorum status or the metadata image that the
//! handlers see, to freeze states that normally last only a moment.

use std::time::Duration;

use host::task::timeout;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    CreateAclsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeClusterRequest, ElectLeadersRequest,
    FetchRequest, TopicName,
};
use kafka_protocol::protocol::{Encodable, Request, StrBytes};
use model::batch::Batches;
use model::{ErrorCode, Offset, SecurityProtocol, Uuid};
use wire::{Api, HandlerResponse};

use super::*;
use crate::channel::{Controllers, envelope};
use crate::liveness::tests::kit::{BROKER, CLUSTER, LONG_SESSION_MS, TEST_TIMEOUT, TestController, end_point};

/// Starts an active controller with one broker, which is never fenced.
async fn start() -> TestController {
    let mut voter = TestController::start(LONG_SESSION_MS).await;
    voter.monitor.take().unwrap().stop().await;
    voter.join(BROKER, vec![end_point("127.0.0.1", 29092)]).await;
    voter
}

fn node_with(
    quorum: Option<Arc<Quorum>>,
    images: watch::Receiver<AppliedImage>,
    status: watch::Receiver<Status>,
) -> Arc<ControllerNode> {
    let text = "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:29093\n\
                listeners=PLAINTEXT://127.0.0.1:29092,CONTROLLER://127.0.0.1:29093\n\
                controller.listener.names=CONTROLLER\nlog.dirs=/x\nsuper.users=User:admin\n\
                authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";
    let config = Arc::new(NodeConfig::from_text(text, &[]).unwrap());
    let shared: tls::SharedConfig = Arc::new(config.clone().into());
    let addresses = Arc::new(Addresses::new(&shared).unwrap());
    ControllerNode::new(quorum, (images, status), config, addresses, ClusterId(CLUSTER.into()))
}

fn node_of(voter: &TestController) -> Arc<ControllerNode> {
    node_with(Some(voter.quorum.clone()), voter.quorum.watch(), voter.quorum.watch_status())
}

fn context<R: Request>(user: &str, version: i16) -> Context {
    let api = apis::APIS.iter().find(|api| api.key as i16 == R::KEY).unwrap();
    let session = Session::new([10, 0, 0, 7].into(), "CONTROLLER".into(), SecurityProtocol::Ssl);
    let session = Session { principal: model::KafkaPrincipal::user(user), ..session };
    Context::own(Api { max: version, ..*api }, Arc::new(session))
}

async fn call<R: Request>(node: &ControllerNode, user: &str, version: i16, request: R) -> R::Response
where
    ControllerNode: HandleLocally<R>,
{
    match node.handle_locally(&context::<R>(user, version), request).await {
        HandlerResponse::Now(response) => response,
        _ => panic!("the handler did not respond immediately"),
    }
}

/// Returns a request like those of Apache Kafka's brokers, which leave `partition_max_bytes` at 0.
fn fetch(from: Offset, last_epoch: i32) -> FetchRequest {
    let partition = FetchPartition::default().with_fetch_offset(from.0).with_last_fetched_epoch(last_epoch);
    let topic = FetchTopic::default().with_topic_id(Uuid::METADATA_TOPIC.0).with_partitions(vec![partition]);
    FetchRequest::default().with_max_bytes(1 << 20).with_topics(vec![topic])
}

/// Returns a request to create ACLs that allow alice to describe these topics.
fn allow_describe(topics: impl IntoIterator<Item = String>) -> CreateAclsRequest {
    let creations = topics.into_iter().map(|topic| {
        AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(StrBytes::from_string(topic))
            .with_resource_pattern_type(3)
            .with_principal("User:alice".into())
            .with_host("*".into())
            .with_operation(8)
            .with_permission_type(3)
    });
    CreateAclsRequest::default().with_creations(creations.collect())
}

fn create_topic() -> CreateTopicsRequest {
    let topic = CreatableTopic::default().with_name(TopicName("t".into()));
    CreateTopicsRequest::default().with_topics(vec![topic.with_num_partitions(1).with_replication_factor(1)])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_serves_fetches_only_once_it_is_active() {
    let voter = start().await;
    let Status { end, epoch, .. } = voter.quorum.status();
    let (status, watched) = watch::channel(Status { active: false, ..voter.quorum.status() });
    let node = node_with(Some(voter.quorum.clone()), voter.quorum.watch(), watched);

    let response = node.handle_own(fetch(end.plus(1), epoch.0)).await.unwrap();
    let partition = &response.responses[0].partitions[0];
    assert_eq!((partition.error_code, partition.diverging_epoch.epoch, partition.high_watermark), (0, -1, -1));

    let parked = timeout(TEST_TIMEOUT, node.handle_own(fetch(Offset(0), 0).with_max_wait_ms(60_000)));
    let (response, ()) = tokio::join!(parked, async { status.send_modify(|status| status.active = true) });
    assert!(response.unwrap().unwrap().responses[0].partitions[0].high_watermark >= end.0);
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn describe_cluster_reports_authorized_operations_on_request() {
    let voter = start().await;
    let node = node_of(&voter);
    let request = DescribeClusterRequest::default().with_endpoint_type(requests::CONTROLLERS);
    assert_eq!(call(&node, "admin", 1, request.clone()).await.cluster_authorized_operations, i32::MIN);
    let request = request.with_include_cluster_authorized_operations(true);
    assert!(call(&node, "admin", 1, request).await.cluster_authorized_operations > 0);
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn describe_cluster_waits_for_an_election() {
    let voter = start().await;
    let leader = voter.quorum.status().leader;
    let (status, watched) = watch::channel(Status { leader: None, ..voter.quorum.status() });
    let node = node_with(Some(voter.quorum.clone()), voter.quorum.watch(), watched);
    let request = DescribeClusterRequest::default().with_endpoint_type(requests::CONTROLLERS);
    let elect = async { status.send_modify(|status| status.leader = leader) };
    let (response, ()) = tokio::join!(biased; call(&node, "admin", 1, request), elect);
    assert_eq!(response.controller_id.0, leader.unwrap().0);
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_ignores_partition_max_bytes() {
    let voter = start().await;
    let response = node_of(&voter).handle_own(fetch(Offset(0), 0)).await.unwrap();
    let records = response.responses[0].partitions[0].records.clone().unwrap();
    assert!(Batches::new(&records).count() > 1);
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_that_does_not_fit_into_a_batch_is_rejected() {
    let voter = start().await;
    let node = node_of(&voter);
    let name = |n: i32| format!("{n}{}", "x".repeat(32_000));
    let response = call(&node, "admin", 3, allow_describe((0..270).map(name))).await;
    assert_eq!(response.results[0].error_code, ErrorCode::PolicyViolation.code());

    let end = voter.quorum.status().end;
    assert_eq!(call(&node, "admin", 3, allow_describe([name(0)])).await.results[0].error_code, 0);
    assert!(voter.quorum.status().end > end, "the ACL should be new: the rejected request should have created none");
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_that_is_being_created_is_not_deleted_without_permission() {
    let voter = start().await;
    let node = node_of(&voter);
    assert_eq!(call(&node, "admin", 3, allow_describe(["t".to_owned()])).await.results[0].error_code, 0);
    let (_images, without_topic) = watch::channel(voter.quorum.watch().borrow().clone());
    assert_eq!(call(&node, "admin", 7, create_topic()).await.topics[0].error_code, 0);
    let id = node.image().topic("t").unwrap().id;

    let lagging = node_with(Some(voter.quorum.clone()), without_topic, voter.quorum.watch_status());
    for (topic, error) in [
        (DeleteTopicState::default().with_name(Some(TopicName("t".into()))), ErrorCode::UnknownTopicOrPartition),
        (DeleteTopicState::default().with_name(None).with_topic_id(id.0), ErrorCode::UnknownTopicId),
    ] {
        let response = call(&lagging, "alice", 6, DeleteTopicsRequest::default().with_topics(vec![topic])).await;
        assert_eq!(response.responses[0].error_code, error.code());
    }
    assert!(node.image().topic("t").is_some());
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn elect_leaders_v0_reports_errors_per_partition() {
    let voter = start().await;
    let node = node_with(None, voter.quorum.watch(), voter.quorum.watch_status());
    for (user, error) in [("alice", ErrorCode::ClusterAuthorizationFailed), ("admin", ErrorCode::NotController)] {
        let topic = TopicPartitions::default().with_topic(TopicName("t".into())).with_partitions(vec![0]);
        let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic]));
        let response = call(&node, user, 0, request).await;
        response.encode(&mut bytes::BytesMut::new(), 0).unwrap();
        assert_eq!(response.replica_election_results[0].partition_result[0].error_code, error.code());
    }
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_envelope_fails_if_the_controller_resigns_while_handling_it() {
    let voter = start().await;
    // Simulate the resignation with a node that has no quorum: it appears active, but every event that it submits fails
    // with NOT_CONTROLLER.
    let node = node_with(None, voter.quorum.watch(), voter.quorum.watch_status());
    let request = envelope(&context::<CreateTopicsRequest>("admin", 7), &create_topic()).unwrap();
    assert_eq!(call(&node, "admin", 0, request.clone()).await.error_code, ErrorCode::NotController.code());
    assert_eq!(call(&node_of(&voter), "admin", 0, request).await.error_code, 0);
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarding_is_not_retried_after_a_permanent_error() {
    let voter = start().await;
    let (_status, watched) = watch::channel(Status { active: false, ..voter.quorum.status() });
    let node = node_with(None, voter.quorum.watch(), watched.clone());
    let channel = Controllers::new(BROKER, node, (voter.quorum.watch(), watched), TEST_TIMEOUT);
    channel.set_published(Offset(i64::MAX));
    // Cause a permanent error: ElectLeaders v0 has no election type, so this request cannot be encoded for an Envelope.
    let topic = TopicPartitions::default().with_topic(TopicName("t".into())).with_partitions(vec![0]);
    let request = ElectLeadersRequest::default().with_election_type(1).with_topic_partitions(Some(vec![topic]));
    let client = context::<ElectLeadersRequest>("admin", 0);
    let response = timeout(TEST_TIMEOUT / 3, channel.forward(&client, request)).await.unwrap();
    voter.stop().await;
    let HandlerResponse::Now(response) = response else { panic!("the broker should have built the response itself") };
    let error_code = response.replica_election_results[0].partition_result[0].error_code;
    assert_eq!(error_code, ErrorCode::UnknownServerError.code(), "the client should get a non-retriable error");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarding_times_out_without_an_active_controller() {
    let voter = start().await;
    let (_status, watched) = watch::channel(Status { active: false, leader: None, ..voter.quorum.status() });
    let node = node_with(None, voter.quorum.watch(), watched.clone());
    let channel = Controllers::new(BROKER, node, (voter.quorum.watch(), watched), Duration::ZERO);
    channel.set_published(Offset(i64::MAX));
    let response = channel.forward_typed(&context::<CreateTopicsRequest>("admin", 7), create_topic()).await;
    voter.stop().await;
    assert_eq!(response.unwrap().topics[0].error_code, ErrorCode::RequestTimedOut.code());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_registers_even_if_its_metadata_image_is_empty() {
    let voter = start().await;
    let (mut images, status) = (voter.quorum.watch(), voter.quorum.watch_status());
    let (_images, empty) = watch::channel(AppliedImage { image: Arc::default(), ..images.borrow().clone() });
    let id = voter.quorum.node();
    let channel = Controllers::new(id, node_of(&voter), (empty, status), TEST_TIMEOUT);
    let registration = crate::ControllerRegistration::start(channel, id, Vec::new(), "");
    let registered = images.wait_for(|applied| applied.image.controllers.contains_key(&id));
    assert!(timeout(TEST_TIMEOUT, registered).await.is_ok());
    registration.stop().await;
    voter.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_of_the_voters_are_authorized_and_checked() {
    use ErrorCode::*;
    use wire::messages::add_raft_voter::AddRaftVoterRequest as Add;
    use wire::messages::remove_raft_voter::RemoveRaftVoterRequest as Remove;
    use wire::messages::update_raft_voter::UpdateRaftVoterRequest as Update;

    let voter = start().await;
    let node = node_of(&voter);
    let (voter_id, epoch) = (NodeId(4), voter.quorum.status().epoch);
    let codes = async |user: &str, cluster: &str, voter_directory_id| {
        let cluster_id = || Some(cluster.to_owned());
        let add = Add { cluster_id: cluster_id(), voter_id, voter_directory_id, ..Default::default() };
        let remove = Remove { cluster_id: cluster_id(), voter_id, voter_directory_id, ..Default::default() };
        let mut update = Update { cluster_id: cluster_id(), voter_id, voter_directory_id, ..Default::default() };
        (update.current_leader_epoch, update.k_raft_version_feature.max_supported_version) = (epoch, 1);
        let codes = [
            call(&node, user, 1, add).await.error_code,
            call(&node, user, 0, remove).await.error_code,
            call(&node, user, 0, update).await.error_code,
        ];
        codes.map(|code| ErrorCode::from_code(code).unwrap())
    };
    let directory = Uuid::from_bytes([4; 16]);
    assert_eq!(codes("alice", CLUSTER, directory).await, [ClusterAuthorizationFailed; 3]);
    assert_eq!(codes("admin", "other", directory).await, [InconsistentClusterId; 3]);
    assert_eq!(codes("admin", CLUSTER, Uuid::ZERO).await, [InvalidRequest; 3]);
    assert_eq!(codes("admin", CLUSTER, directory).await, [UnsupportedVersion, UnsupportedVersion, VoterNotFound]);

    voter.quorum.reconfiguration().upgrade(false).await.unwrap();
    assert_eq!(codes("admin", CLUSTER, directory).await, [InvalidRequest, VoterNotFound, VoterNotFound]);
    let stale = call(&node, "admin", 0, Update { cluster_id: Option::None, ..Default::default() }).await;
    assert_eq!(stale.error_code, FencedLeaderEpoch.code());
    assert_eq!((stale.current_leader.leader_epoch, stale.current_leader.port), (epoch, 29093));
    voter.stop().await;
}
