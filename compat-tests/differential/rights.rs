//! Authorization: creates, describes and deletes ACLs, and calls every API as a user who is restricted by ACLs.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_delegation_token_request::CreatableRenewers;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use kafka_protocol::messages::{
    CreateAclsRequest, CreateDelegationTokenRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeClusterRequest,
    DescribeDelegationTokenRequest, DescribeGroupsRequest, DescribeTransactionsRequest, ExpireDelegationTokenRequest,
    FindCoordinatorRequest, InitProducerIdRequest, ListGroupsRequest, MetadataRequest, RenewDelegationTokenRequest,
};

use super::client::{Client, Step};
use super::generated::{self, Names};
use super::requests::{s, topic};
use crate::kit::broker::Node;
use crate::kit::{Kind, Layout, port};
use crate::schema::Schemas;
use crate::wait::{self, ready_if};

/// The user whose permissions are tested. Unauthenticated clients and the node itself are super users.
const USER: &str = "alice";
const PRINCIPAL: &str = "User:alice";
const TOPIC: &str = "sh";
const GROUP: &str = "readers";
const TRANSACTIONAL_ID: &str = "copier";
const TIMEOUT: Duration = Duration::from_secs(30);

/// The API keys to test in addition to those in `generated::APIS`.
const MORE_APIS: &[i16] = &[24, 25, 26, 27, 28, 30, 31, 34, 38, 39, 40, 41, 48, 49, 50, 51, 65, 66];
/// ApiVersions and the two SASL APIs, which need no authorization.
const FREE_APIS: &[i16] = &[17, 18, 36];

/// Wire codes of resource types, pattern types, operations and permission types (`AclBinding`).
const TOPICS: i8 = 2;
const GROUPS: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_IDS: i8 = 5;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const DELETE: i8 = 6;
const ALTER: i8 = 7;
const DESCRIBE: i8 = 8;
const CLUSTER_ACTION: i8 = 9;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;
const IDEMPOTENT_WRITE: i8 = 12;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

/// An ACL: resource type, name, pattern type, principal, host, operation, permission type.
type Row = (i8, &'static str, i8, &'static str, &'static str, i8, i8);

const fn allow(resource: i8, name: &'static str, operation: i8) -> Row {
    (resource, name, LITERAL, PRINCIPAL, "*", operation, ALLOW)
}

/// Sets of ACLs. Each set is created, tested with requests from `USER`, and deleted again.
const SETS: &[(&str, &[Row])] = &[
    ("no rights", &[]),
    ("describe the topic", &[allow(TOPICS, TOPIC, DESCRIBE)]),
    ("read topics by prefix", &[(TOPICS, "s", PREFIXED, PRINCIPAL, "*", READ, ALLOW)]),
    ("write to all topics", &[allow(TOPICS, "*", WRITE)]),
    ("create the topic", &[allow(TOPICS, TOPIC, CREATE)]),
    ("delete the topic", &[allow(TOPICS, TOPIC, DELETE)]),
    ("alter the topic", &[allow(TOPICS, TOPIC, ALTER)]),
    ("describe configs of the topic", &[allow(TOPICS, TOPIC, DESCRIBE_CONFIGS)]),
    ("alter configs of the topic", &[allow(TOPICS, TOPIC, ALTER_CONFIGS)]),
    (
        "all but describe the topic",
        &[allow(TOPICS, TOPIC, ALL), (TOPICS, TOPIC, LITERAL, PRINCIPAL, "*", DESCRIBE, DENY)],
    ),
    (
        "all but read, for all users",
        &[(TOPICS, "*", LITERAL, "User:*", "*", ALL, ALLOW), (TOPICS, "sh", PREFIXED, "User:*", "*", READ, DENY)],
    ),
    ("allowed for another user", &[(TOPICS, TOPIC, LITERAL, "User:bob", "*", ALL, ALLOW)]),
    ("allowed from another host", &[(TOPICS, TOPIC, LITERAL, PRINCIPAL, "10.0.0.1", ALL, ALLOW)]),
    ("allowed from this host", &[(TOPICS, TOPIC, LITERAL, PRINCIPAL, "127.0.0.1", ALL, ALLOW)]),
    ("allowed from this subnet", &[(TOPICS, TOPIC, LITERAL, PRINCIPAL, "127.0.0.0/8", ALL, ALLOW)]),
    (
        "denied from this subnet",
        &[allow(TOPICS, TOPIC, ALL), (TOPICS, TOPIC, LITERAL, PRINCIPAL, "127.000.000.002/30", ALL, DENY)],
    ),
    ("describe the group", &[allow(GROUPS, GROUP, DESCRIBE)]),
    ("read the group", &[allow(GROUPS, GROUP, READ)]),
    ("read the group and the topic", &[allow(GROUPS, GROUP, READ), allow(TOPICS, TOPIC, READ)]),
    ("delete the group and read the topic", &[allow(GROUPS, GROUP, DELETE), allow(TOPICS, TOPIC, READ)]),
    ("configs of the group", &[allow(GROUPS, GROUP, DESCRIBE_CONFIGS), allow(GROUPS, GROUP, ALTER_CONFIGS)]),
    ("describe the transactional id", &[allow(TRANSACTIONAL_IDS, TRANSACTIONAL_ID, DESCRIBE)]),
    ("write with the transactional id", &[allow(TRANSACTIONAL_IDS, TRANSACTIONAL_ID, WRITE)]),
    (
        "write with the transactional id to the topic, read the group",
        &[allow(TRANSACTIONAL_IDS, TRANSACTIONAL_ID, WRITE), allow(TOPICS, TOPIC, ALL), allow(GROUPS, GROUP, READ)],
    ),
    ("describe the cluster", &[allow(CLUSTER, "kafka-cluster", DESCRIBE)]),
    ("alter the cluster", &[allow(CLUSTER, "kafka-cluster", ALTER)]),
    ("create in the cluster", &[allow(CLUSTER, "kafka-cluster", CREATE)]),
    ("delete in the cluster", &[allow(CLUSTER, "kafka-cluster", DELETE)]),
    ("cluster actions", &[allow(CLUSTER, "kafka-cluster", CLUSTER_ACTION)]),
    ("describe configs of the cluster", &[allow(CLUSTER, "kafka-cluster", DESCRIBE_CONFIGS)]),
    ("alter configs of the cluster", &[allow(CLUSTER, "kafka-cluster", ALTER_CONFIGS)]),
    ("idempotent writes", &[allow(CLUSTER, "kafka-cluster", IDEMPOTENT_WRITE)]),
    (
        "write allowed on a topic, but denied by prefix",
        &[allow(TOPICS, "shop", WRITE), (TOPICS, "sh", PREFIXED, PRINCIPAL, "*", WRITE, DENY)],
    ),
];

/// Starts a node with an additional SASL listener and sends it all requests of this module. Returns the responses, and
/// the keys of the APIs that the node serves but this module does not test.
///
/// # Errors
/// The node does not start.
pub fn run(kind: Kind, dir: &Path, layout: Layout) -> Result<(Vec<Step>, Vec<i16>)> {
    let (layout, sasl_port) = with_users(layout)?;
    let mut client = Client::new(Node::new(dir, layout)?.start(kind)?)?;
    let client = &mut client;
    client.name_port(sasl_port, "USERS_PORT")?;
    client.start_part("rights");
    acls(client)?;
    tokens(client, sasl_port)?;
    create_coordinators(client)?;
    client.create(&[topic(TOPIC, 1), topic("shop", 1), topic("other", 1)])?;
    for (label, rows) in SETS {
        client.start_part(&format!("rights, {label}"));
        client.call(3, &CreateAclsRequest::default().with_creations(rows.iter().map(creation).collect()))?;
        let id = generated::ensure_topic(client)?;
        client.log_in(sasl_port, USER);
        attempts(client, Names { topic: (TOPIC, id), group: GROUP, transactional_id: TRANSACTIONAL_ID })?;
        client.log_out();
        client.call(3, &DeleteAclsRequest::default().with_filters(vec![any()]))?;
    }
    let served = client.advertised()?.into_iter().map(|(key, _, _)| key);
    let is_tried = |key: &i16| [generated::APIS, MORE_APIS, FREE_APIS].concat().contains(key);
    Ok((client.take_steps(), served.filter(|key| !is_tried(key)).collect()))
}

/// Adds an authorizer, and a listener on which [`USER`] logs in. Returns the port of that listener too.
pub fn with_users(layout: Layout) -> Result<(Layout, u16)> {
    let sasl_port = port::free()?;
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let layout = layout
        .with_listener("USERS", "SASL_PLAINTEXT", sasl_port)
        .with("listener.name.users.sasl.enabled.mechanisms", "PLAIN")
        .with("listener.name.users.plain.sasl.jaas.config", &format!("{module} required user_{USER}=\"secret\";"))
        .with("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("delegation.token.secret.key", "secret")
        .with("super.users", "User:ANONYMOUS");
    Ok((layout, sasl_port))
}

/// Creates, renews, describes and expires delegation tokens.
fn tokens(client: &mut Client, sasl_port: u16) -> Result<()> {
    client.start_part("rights, tokens");
    client.send("not logged in", 3, &CreateDelegationTokenRequest::default())?;
    client.send("not logged in", 3, &DescribeDelegationTokenRequest::default())?;
    client.log_in(sasl_port, USER);
    let renewer = |kind, name| CreatableRenewers::default().with_principal_type(s(kind)).with_principal_name(s(name));
    let for_bob = |it: CreateDelegationTokenRequest| {
        it.with_owner_principal_type(Some(s("User"))).with_owner_principal_name(Some(s("bob")))
    };
    let base = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
    let mut hmac = Bytes::new();
    for v in 1..=3 {
        let requests = [
            ("own", base.clone()),
            ("with a short lifetime", base.clone().with_max_lifetime_ms(60_000)),
            ("with renewers", base.clone().with_renewers(vec![renewer("User", "bob")])),
            ("with a group as renewer", base.clone().with_renewers(vec![renewer("Group", "bob")])),
            ("of another user", if v == 3 { for_bob(base.clone()) } else { base.clone() }),
        ];
        for (label, request) in requests {
            client.send_sorted(label, v, &request, |it| {
                hmac = if it.hmac.is_empty() { hmac.clone() } else { it.hmac.clone() };
                it.hmac.truncate(usize::from(!it.hmac.is_empty()));
                it.hmac = Bytes::from(vec![0; it.hmac.len()]);
                it.token_id = s(if it.token_id.is_empty() { "" } else { "TOKEN" });
            })?;
        }
        client.log_out();
        client.settle()?;
        client.log_in(sasl_port, USER);
        let owner =
            |name| DescribeDelegationTokenOwner::default().with_principal_type(s("User")).with_principal_name(s(name));
        for (label, owners) in [
            ("all", None),
            ("no owner", Some(vec![])),
            ("bob's tokens", Some(vec![owner("bob")])),
            ("own", Some(vec![owner(USER)])),
        ] {
            let request = DescribeDelegationTokenRequest::default().with_owners(owners);
            client.send_sorted(label, v, &request, |it| {
                it.tokens.iter_mut().for_each(|it| (it.hmac, it.token_id) = (Bytes::new(), s("")));
                it.tokens.sort_by_key(|it| (it.renewers.len(), it.max_timestamp - it.issue_timestamp));
            })?;
        }
        for (label, hmac) in [("the last token", hmac.clone()), ("an unknown token", Bytes::from_static(b"unknown"))] {
            let v = v.min(2);
            for period in [1_000, -1, i64::MAX] {
                let renew = RenewDelegationTokenRequest::default().with_hmac(hmac.clone()).with_renew_period_ms(period);
                client.send(&format!("{label}, {period} ms"), v, &renew)?;
            }
            for period in [100_000, -1] {
                let expire =
                    ExpireDelegationTokenRequest::default().with_hmac(hmac.clone()).with_expiry_time_period_ms(period);
                client.send(&format!("{label}, {period} ms"), v, &expire)?;
            }
        }
    }
    client.log_out();
    Ok(())
}

/// Returns the InitProducerId request of a non-transactional producer. The transactional id is explicitly set to null,
/// because its default in `kafka-protocol` is an empty string.
fn idempotent_producer() -> InitProducerIdRequest {
    InitProducerIdRequest::default().with_transactional_id(None)
}

/// Triggers the creation of the internal topics. Then waits until the coordinators of the group and of the
/// transactional id have loaded, and the broker has its first block of producer ids.
fn create_coordinators(client: &mut Client) -> Result<()> {
    let group = DescribeGroupsRequest::default().with_groups(vec![s(GROUP).into()]);
    let transaction = DescribeTransactionsRequest::default().with_transactional_ids(vec![s(TRANSACTIONAL_ID).into()]);
    wait::until(TIMEOUT, || {
        for (kind, key) in [(0, GROUP), (1, TRANSACTIONAL_ID)] {
            let find = FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![s(key)]);
            client.call(6, &find)?;
        }
        let group = client.call(5, &group)?.groups.first().map(|it| it.error_code);
        let transaction = client.call(0, &transaction)?.transaction_states.first().map(|it| it.error_code);
        let producer = client.call(5, &idempotent_producer())?.error_code;
        // Stop once the coordinators have loaded: DescribeGroups v5 then returns no error for an unknown group, and
        // DescribeTransactions returns TRANSACTIONAL_ID_NOT_FOUND (105).
        let is_ready = (group, transaction, producer) == (Some(0), Some(105), 0);
        ready_if!(is_ready, "still not ready: errors {group:?}, {transaction:?}, {producer}")
    })
}

/// Sends one request of each API, plus requests whose responses are filtered by the user's permissions.
fn attempts(client: &mut Client, names: Names<'_>) -> Result<()> {
    for operations in [false, true] {
        for topics in [None, Some(vec![TOPIC, "other", "missing"])] {
            let topics = topics.map(|names| {
                let topic = |name: &&str| {
                    let mut topic = kafka_protocol::messages::metadata_request::MetadataRequestTopic::default();
                    topic.name = Some(super::requests::name(name));
                    topic
                };
                names.iter().map(topic).collect()
            });
            let request = MetadataRequest::default()
                .with_topics(topics)
                .with_allow_auto_topic_creation(false)
                .with_include_cluster_authorized_operations(operations)
                .with_include_topic_authorized_operations(operations);
            client.send_sorted("topics", 10, &request, |it| it.topics.sort_by(|a, b| a.name.cmp(&b.name)))?;
        }
    }
    let cluster = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    client.send("authorized operations", 2, &cluster.with_endpoint_type(1))?;
    client.send("all", 5, &ListGroupsRequest::default())?;
    client.send_sorted("idempotent", 5, &idempotent_producer(), |it| it.producer_id = 0.into())?;
    super::share_fetches::try_rights(client, names)?;
    for key in generated::APIS.iter().chain(MORE_APIS).filter(|key| !FREE_APIS.contains(key)) {
        let schema = Schemas::kafka()?.of(*key, "request")?;
        let newest = if *key == 22 { 5 } else { schema.versions.max };
        let body = schema.write(&generated::one_of_each_named(schema, newest, names), newest)?;
        client.send_body("one of each", *key, newest, &body, |response| {
            let mut lines = generated::sorted(response).lines();
            lines.retain(|line| !line.contains("usablebytes: "));
            lines
        })?;
    }
    Ok(())
}

/// Creates, describes and deletes ACLs with valid and invalid fields.
fn acls(client: &mut Client) -> Result<()> {
    let valid: &[Row] = &[
        allow(TOPICS, "a", READ),
        (TOPICS, "a", PREFIXED, "User:*", "10.0.0.1", WRITE, DENY),
        (TOPICS, "*", LITERAL, "User:bob", "*", ALL, ALLOW),
        allow(GROUPS, "ab", DESCRIBE),
        allow(CLUSTER, "kafka-cluster", ALTER),
    ];
    let invalid: &[(&str, Row)] = &[
        ("an empty name", allow(TOPICS, "", READ)),
        ("another cluster", allow(CLUSTER, "cluster", READ)),
        ("a principal without a type", (TOPICS, "a", LITERAL, "alice", "*", READ, ALLOW)),
        ("resource type any", allow(1, "a", READ)),
        ("resource type 0", allow(0, "a", READ)),
        ("resource type 9", allow(9, "a", READ)),
        ("pattern type any", (TOPICS, "a", 1, PRINCIPAL, "*", READ, ALLOW)),
        ("pattern type match", (TOPICS, "a", 2, PRINCIPAL, "*", READ, ALLOW)),
        ("operation any", allow(TOPICS, "a", 1)),
        ("operation 99", allow(TOPICS, "a", 99)),
        ("permission any", (TOPICS, "a", LITERAL, PRINCIPAL, "*", READ, 1)),
        ("an empty host", (TOPICS, "a", LITERAL, PRINCIPAL, "", READ, ALLOW)),
        ("a subnet with too long a prefix", (TOPICS, "a", LITERAL, PRINCIPAL, "10.0.0.0/33", READ, ALLOW)),
        ("a subnet without an address", (TOPICS, "a", LITERAL, PRINCIPAL, "::g/8", READ, ALLOW)),
    ];
    for v in 1..=3 {
        client.send("no ACLs", v, &CreateAclsRequest::default())?;
        let all: Vec<AclCreation> = valid.iter().chain(valid.iter().take(1)).map(creation).collect();
        for label in ["new", "existing"] {
            client.send(label, v, &CreateAclsRequest::default().with_creations(all.clone()))?;
        }
        for (label, row) in invalid {
            let creations = vec![creation(row), creation(&allow(TOPICS, "valid", READ))];
            client.send(label, v, &CreateAclsRequest::default().with_creations(creations))?;
        }
        client.settle()?;
        for (label, filter) in filters() {
            let request = DescribeAclsRequest::default()
                .with_resource_type_filter(filter.resource_type_filter)
                .with_resource_name_filter(filter.resource_name_filter.clone())
                .with_pattern_type_filter(filter.pattern_type_filter)
                .with_principal_filter(filter.principal_filter.clone())
                .with_host_filter(filter.host_filter.clone())
                .with_operation(filter.operation)
                .with_permission_type(filter.permission_type);
            client.send_sorted(label, v, &request, |it| {
                it.resources.sort_by_key(|it| format!("{it:?}"));
                it.resources.iter_mut().for_each(|it| it.acls.sort_by_key(|it| format!("{it:?}")));
            })?;
        }
        for (label, filter) in filters().into_iter().skip(1).chain(filters().into_iter().take(1)) {
            let request = DeleteAclsRequest::default().with_filters(vec![filter.clone(), filter]);
            client.send_sorted(label, v, &request, |it| {
                it.filter_results.iter_mut().for_each(|it| it.matching_acls.sort_by_key(|it| format!("{it:?}")));
            })?;
        }
    }
    Ok(())
}

fn creation((resource, name, pattern, principal, host, operation, permission): &Row) -> AclCreation {
    AclCreation::default()
        .with_resource_type(*resource)
        .with_resource_name(s(name))
        .with_resource_pattern_type(*pattern)
        .with_principal(s(principal))
        .with_host(s(host))
        .with_operation(*operation)
        .with_permission_type(*permission)
}

/// The filter for all ACLs.
fn any() -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1)
}

fn filters() -> Vec<(&'static str, DeleteAclsFilter)> {
    let named = |name: &str, pattern| any().with_resource_name_filter(Some(s(name))).with_pattern_type_filter(pattern);
    vec![
        ("all", any()),
        ("an unknown type", any().with_resource_type_filter(0)),
        ("resource type 99", any().with_resource_type_filter(99)),
        ("an unknown pattern", any().with_pattern_type_filter(0)),
        ("literal", named("a", LITERAL)),
        ("prefixed", named("a", PREFIXED)),
        ("a name without ACLs", named("b", 1)),
        ("by pattern type match", named("ab", 2)),
        ("of a principal", any().with_principal_filter(Some(s("User:bob")))),
        ("of a host", any().with_host_filter(Some(s("10.0.0.1")))),
        ("of an operation", any().with_operation(READ)),
        ("permission type deny", any().with_permission_type(DENY)),
        ("of the cluster", any().with_resource_type_filter(CLUSTER)),
    ]
}
