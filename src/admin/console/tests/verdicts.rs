//! The explanation of an access decision agrees with what the broker does.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DeleteGroupsRequest, DeleteTopicsRequest, DescribeProducersRequest,
    LeaveGroupRequest,
};
use model::ErrorCode;
use model::acl::{AclOperation, AclPermissionType, CLUSTER, PatternType, ResourceType};
use tools::queries::{self, NewRecord};

use super::*;

/// The name of the topic, the group and the transactional id.
const NAME: &str = "orders";

/// Operations, each with the rights that may affect it.
const CASES: &[(&str, &[(AclOperation, ResourceType)])] = {
    use AclOperation::{All, Create, Delete, Describe, IdempotentWrite, Read, Write};
    use ResourceType::{Cluster, Group, Topic, TransactionalId};
    &[
        ("Create topic:orders", &[(Create, Topic), (Create, Cluster)]),
        ("Write topic:orders", &[(Write, Topic), (Describe, Topic)]),
        ("Read topic:orders", &[(Read, Topic), (Describe, Topic)]),
        ("Read group:orders", &[(Read, Group), (Describe, Group)]),
        ("Delete group:orders", &[(Delete, Group), (Describe, Group)]),
        ("Write transactional-id:orders", &[(Write, TransactionalId), (Describe, TransactionalId)]),
        ("IdempotentWrite cluster", &[(IdempotentWrite, Cluster), (Write, Topic)]),
        ("Delete topic:orders", &[(Delete, Topic), (Describe, Topic), (All, Cluster)]),
    ]
};

/// Returns each combination of the rights, in which each is allowed, denied, or has no ACL.
fn combinations(rights: &[(AclOperation, ResourceType)]) -> Vec<Vec<AclCreation>> {
    let mut all = vec![Vec::new()];
    for &(operation, resource_type) in rights {
        for others in all.clone() {
            for permission_type in [AclPermissionType::Allow, AclPermissionType::Deny] {
                let name = if resource_type == ResourceType::Cluster { CLUSTER } else { NAME };
                let acl = AclCreation::default()
                    .with_resource_type(resource_type.code())
                    .with_resource_name(name.into())
                    .with_resource_pattern_type(PatternType::Literal.code())
                    .with_principal("User:alice".into())
                    .with_host("*".into())
                    .with_operation(operation.code())
                    .with_permission_type(permission_type.code());
                all.push([others.clone(), vec![acl]].concat());
            }
        }
    }
    all
}

/// Replaces all ACLs, and waits until the broker has the new ones.
async fn set_acls(root: &mut Cluster, wanted: Vec<AclCreation>) {
    let any = DeleteAclsFilter::default()
        .with_resource_type_filter(ResourceType::Any.code())
        .with_resource_name_filter(None)
        .with_pattern_type_filter(PatternType::Any.code())
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(AclOperation::Any.code())
        .with_permission_type(AclPermissionType::Any.code());
    root.call(&DeleteAclsRequest::default().with_filters(vec![any])).await.unwrap();
    wait_for_acls(root, 0).await;
    let count = wanted.len();
    root.call(&CreateAclsRequest::default().with_creations(wanted)).await.unwrap();
    wait_for_acls(root, count).await;
}

async fn wait_for_acls(root: &mut Cluster, count: usize) {
    let started = host::clock::monotonic();
    while queries::acls(root).await.unwrap().len() != count {
        assert!(started.elapsed_ms() < 60_000);
        host::task::sleep(Duration::from_millis(1)).await;
    }
}

fn creation() -> CreateTopicsRequest {
    let topic = CreatableTopic::default().with_name(StrBytes::from_static_str(NAME).into()).with_num_partitions(1);
    CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(1)]).with_timeout_ms(60_000)
}

/// Sends the requests that a client sends for an operation, and returns the error code of the last one.
async fn attempt(cluster: &mut Cluster, question: &str) -> Result<i16, ToolError> {
    let name = StrBytes::from_static_str(NAME);
    Ok(match question {
        "Create topic:orders" => cluster.call(&creation().with_validate_only(true)).await?.topics[0].error_code,
        "Delete topic:orders" => {
            let topic = DeleteTopicState::default();
            let request = DeleteTopicsRequest::default().with_topics(vec![topic.with_name(Some(name.into()))]);
            cluster.call(&request.with_timeout_ms(60_000)).await?.responses[0].error_code
        }
        "Write topic:orders" => {
            let record = NewRecord { key: None, value: None, headers: Vec::new(), partition: None, timestamp: None };
            queries::produce(cluster, NAME, record, None).await.map(|_| 0)?
        }
        // DescribeProducers needs the same right as Fetch.
        "Read topic:orders" => {
            queries::topic_outline(cluster, NAME).await?;
            let topic = TopicRequest::default().with_name(name.into());
            let request = DescribeProducersRequest::default().with_topics(vec![topic.with_partition_indexes(vec![0])]);
            cluster.call(&request).await?.topics[0].partitions[0].error_code
        }
        "Read group:orders" => {
            let request = LeaveGroupRequest::default().with_group_id(name.into());
            cluster.call_coordinator(CoordinatorType::Group, NAME, &request, |it| it.error_code).await?.error_code
        }
        "Delete group:orders" => {
            let request = DeleteGroupsRequest::default().with_groups_names(vec![name.into()]);
            let response = cluster.call_coordinator(CoordinatorType::Group, NAME, &request, |_| 0).await?;
            response.results[0].error_code
        }
        "Write transactional-id:orders" => {
            let request = InitProducerIdRequest::default().with_transactional_id(Some(name.into()));
            let request = request.with_transaction_timeout_ms(60_000);
            cluster.call_coordinator(CoordinatorType::Transaction, NAME, &request, |it| it.error_code).await?.error_code
        }
        _ => cluster.call(&InitProducerIdRequest::default().with_transactional_id(None)).await?.error_code,
    })
}

async fn is_allowed(cluster: &mut Cluster, question: &str) -> bool {
    let denials = [
        ErrorCode::TopicAuthorizationFailed,
        ErrorCode::GroupAuthorizationFailed,
        ErrorCode::ClusterAuthorizationFailed,
        ErrorCode::TransactionalIdAuthorizationFailed,
    ];
    let code = match attempt(cluster, question).await {
        Ok(code) | Err(ToolError::Kafka { code, .. }) => code,
        Err(error) => panic!("{question}: {error}"),
    };
    denials.iter().all(|denial| denial.code() != code)
}

async fn compare_with_broker(allows_everyone: &str) {
    let settings = [
        (access::ALLOW_EVERYONE, allows_everyone),
        ("offsets.topic.num.partitions", "1"),
        ("transaction.state.log.num.partitions", "1"),
    ];
    let (_dir, running, console) = start(&[&SECURED[..], &settings].concat()).await;
    let mut root = connect_as(&console, "root").await;
    let mut alice = connect_as(&console, "alice").await;
    write(&mut root, NAME, &[("key", "value")]).await;
    let mut wrong = Vec::new();
    for (question, rights) in CASES {
        let (operation, resource) = question.split_once(' ').unwrap();
        let parameters = [("principal", "User:alice"), ("operation", operation), ("resource", resource)];
        let mut verdicts = Vec::new();
        for acls in combinations(rights) {
            // An earlier attempt may have deleted the topic.
            root.call(&creation()).await.unwrap();
            set_acls(&mut root, acls.clone()).await;
            let credentials = Some(Credentials { user: "root".to_owned(), password: "secret".to_owned() });
            let (_, page) = get(&console, Request { credentials, ..request("/access", &parameters, None) }).await;
            let verdict = is_allowed(&mut alice, question).await;
            if !page.contains(if verdict { "allowed: " } else { "denied: " }) {
                wrong.push(format!("{question} is {verdict} with {acls:?}"));
            }
            verdicts.push(verdict);
        }
        // If topics without ACLs are open, a client can always write to some topic, and so may be idempotent.
        let is_always_allowed = allows_everyone == "true" && operation == "IdempotentWrite";
        assert!(verdicts.contains(&true), "{question} is never allowed");
        assert_eq!(verdicts.contains(&false), !is_always_allowed, "{question}: {verdicts:?}");
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_explanation_has_the_brokers_verdict() {
    compare_with_broker("false").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_explanation_has_the_brokers_verdict_if_resources_without_acls_are_open() {
    compare_with_broker("true").await;
}
