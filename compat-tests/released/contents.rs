//! What the directories of a release hold: a little of everything that it can store, and nothing that expires.

use std::fmt::Debug;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Request, StrBytes};

use super::Release;
use super::queues_and_tiers::QueuesAndTiers;
use super::schemas_and_mirrors::{PROMOTED, RUNNING};
use crate::crash::node_failures::state;
use crate::differential::{group_requests, requests};
use crate::flat::flat;
use crate::kit::Cluster;
use crate::raw::record::{self, BatchOptions, Codec, NewRecord, encode_batch};
use crate::raw::transaction::TransactionalProducer;
use crate::raw::{Connection, Producer, admin, quotas};
use crate::wait;

/// The topic whose first records are deleted.
pub const TRIMMED: &str = "trimmed";
/// The topics, each with one partition.
const TOPICS: [&str; 3] = [group_requests::TOPIC, "compacted", TRIMMED];
const GROUP: &str = "readers";
const TRANSACTIONAL_ID: &str = "payments";
/// The timestamp of the first record, in the year 2096, so that neither records nor producers expire.
pub const FUTURE: i64 = 4_000_000_000_000;
pub const PLAIN: BatchOptions = BatchOptions { codec: Codec::None, producer: None, is_transactional: false };

/// Stores topics, records, configurations and a group. If the release has them, adds transactions, an ACL, a user, a
/// quota, a rule for topics, and [`QueuesAndTiers`].
pub fn fill(cluster: &Cluster, release: &Release) -> Result<()> {
    // All partitions get the same leader, so that one connection serves all requests.
    let ids: Vec<i32> = cluster.nodes().into_iter().map(|node| node.layout().node_id).collect();
    let connection = &mut Connection::open(&cluster.nodes().first().context("no nodes")?.address())?;
    let any_time = i64::MAX.to_string();
    let topic = |name: &str, policy: &str| {
        let configs =
            [("cleanup.policy", policy), ("segment.ms", "2500"), ("message.timestamp.after.max.ms", &any_time)];
        let configs = configs.map(|(key, value)| requests::config(key, Some(value)));
        let configs = if name.starts_with("__") { &configs[..1] } else { &configs };
        requests::assigned(name, &[(0, &ids)]).with_configs(configs.to_vec())
    };
    let mut topics = vec![(TOPICS[0], "delete"), (TOPICS[1], "compact"), (TOPICS[2], "delete"), ("gone", "delete")];
    topics.push(("__consumer_offsets", "compact"));
    topics.extend(release.has_transactions_and_security().then_some(("__transaction_state", "compact")));
    for (name, policy) in topics {
        succeed(connection, 7, &requests::create(&[topic(name, policy)]))?;
        admin::wait_served(connection, name, 1)?;
    }
    admin::delete(connection, "gone")?;
    succeed(connection, 1, &requests::set(4, "", &[("log.retention.ms", 0, Some("-1"))]))?;

    let (id, epoch) = admin::producer_id(connection)?;
    for topic in TOPICS {
        for (n, codec) in (0..).zip(Codec::ALL) {
            let options = BatchOptions { codec, producer: Some(Producer { id, epoch, sequence: 2 * n }), ..PLAIN };
            succeed(connection, 9, &requests::produce(topic, 0, encode_batch(&records(n), options)?))?;
        }
    }
    admin::delete_records(connection, TRIMMED, 0, 4)?;

    admin::wait_for_coordinator(connection, GROUP)?;
    let member = succeed(connection, 3, &group_requests::join(GROUP, "", &["range"]))?.member_id.to_string();
    succeed(connection, 3, &group_requests::sync(GROUP, &member, 1, &[&member]))?;
    succeed(connection, 8, &group_requests::commit(GROUP, &member, 1, &[(0, 7, "so far")]))?;
    if release.has_transactions_and_security() {
        fill_transactions_and_security(connection)?;
    }
    if release.has_queues_and_tiers() {
        queues_and_tiers(cluster).fill(&ids)?;
    }
    if release.has_topic_rules() {
        let rule = "topics=compacted,pay-*;protected=true;max-partitions=96";
        succeed(connection, 1, &requests::set(4, "", &[("ottla.rule.kept", 0, Some(rule))]))?;
    }
    Ok(())
}

fn queues_and_tiers(cluster: &Cluster) -> QueuesAndTiers {
    QueuesAndTiers { topic: "tiered".to_owned(), addresses: cluster.address_list() }
}

fn fill_transactions_and_security(connection: &mut Connection) -> Result<()> {
    let mut producer = TransactionalProducer::new(connection, TRANSACTIONAL_ID)?;
    for (n, commit) in [(5, false), (6, true)] {
        producer.write(connection, TOPICS[0], &records(n), PLAIN)?;
        producer.commit_offset(connection, "transactional", TOPICS[0], n.into())?;
        producer.end(connection, commit)?;
    }
    let acl = create_acls_request::AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(requests::s(TOPICS[0]))
        .with_resource_pattern_type(3)
        .with_principal(requests::s("User:alice"))
        .with_host(requests::s("*"))
        .with_operation(3)
        .with_permission_type(3);
    succeed(connection, 3, &CreateAclsRequest::default().with_creations(vec![acl]))?;
    let user = alter_user_scram_credentials_request::ScramCredentialUpsertion::default()
        .with_name(requests::s("alice"))
        .with_mechanism(1)
        .with_iterations(4096)
        .with_salt(vec![1; 16].into())
        .with_salted_password(vec![2; 32].into());
    succeed(connection, 0, &AlterUserScramCredentialsRequest::default().with_upsertions(vec![user]))?;
    quotas::set_quotas(connection, "small")
}

/// Produces one more record, and creates one more topic.
pub fn add_more(cluster: &Cluster) -> Result<()> {
    let produce = requests::produce(TOPICS[0], 0, encode_batch(&records(9), PLAIN)?);
    // Retry, because the followers may not be in sync yet.
    wait::retry(Duration::from_secs(60), || succeed(&mut leader(cluster, TOPICS[0])?, 9, &produce))?;
    admin::request_topic(&mut leader(cluster, TOPICS[0])?, "later", 1, &[])
}

/// Returns all that [`fill`] has stored, as the nodes serve it.
pub fn describe(cluster: &Cluster, release: &Release) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    let mut add = |what: &str, value: &dyn Debug| {
        lines.extend(flat(&format!("{value:#?}")).iter().map(|line| format!("{what} {line}")));
    };
    let any = &mut leader(cluster, TOPICS[0])?;
    let mut topics = succeed(any, 12, &MetadataRequest::default().with_topics(None))?.topics;
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    for topic in &topics {
        let name = topic.name.as_ref().context("a topic has no name")?.as_str();
        let replicas: Vec<_> = topic.partitions.iter().map(|it| &it.replica_nodes).collect();
        add(name, &(topic.topic_id, replicas, overrides(any, 2, name)?));
    }
    add("brokers", &broker_defaults(any)?);
    for topic in TOPICS {
        let leader = &mut leader(cluster, topic)?;
        let times = [-2, -1, FUTURE + 3_001].map(|time| admin::offsets_at(leader, topic, 1, time));
        let times = times.into_iter().collect::<Result<Vec<_>>>()?.concat();
        add(&format!("{topic} offsets"), &times);
        let (mut next, end) = times[0].zip(times[1]).context("the partition is not served")?;
        while next < end {
            let part = requests::fetch_partition(0, next).with_partition_max_bytes(1);
            let fetch = requests::fetch(topic, vec![part]).with_isolation_level(1);
            let partition = succeed(leader, 12, &fetch)?.responses.remove(0).partitions.remove(0);
            let batches = record::read(&partition.records.unwrap_or_default())?;
            let batch = batches.first().context("the fetch returned no records")?;
            next = batch.base + i64::from(batch.last_delta) + 1;
            let mut aborted = partition.aborted_transactions.iter().flatten();
            let is_aborted = aborted.any(|it| it.producer_id.0 == batch.producer.id && it.first_offset <= batch.base);
            add(&format!("{topic} aborted={is_aborted}"), &format_args!("{batch:?}"));
        }
        let of_topic = describe_producers_request::TopicRequest::default().with_name(admin::name(topic));
        let request = DescribeProducersRequest::default().with_topics(vec![of_topic.with_partition_indexes(vec![0])]);
        let mut producers = succeed(leader, 0, &request)?.topics.remove(0).partitions.remove(0).active_producers;
        // Leave out the transactional producer: its markers have the broker's time, so its state expires.
        producers.retain(|it| it.coordinator_epoch < 0);
        add(&format!("{topic} producers"), &producers);
    }
    let coordinator = &mut leader(cluster, "__consumer_offsets")?;
    add("group", &succeed(coordinator, 5, &DescribeGroupsRequest::default().with_groups(vec![admin::group(GROUP)]))?);
    for group in [GROUP, "transactional"] {
        add("committed", &succeed(coordinator, 8, &group_requests::fetch(group, None))?);
    }
    if release.has_transactions_and_security() {
        let id = TransactionalId(StrBytes::from_static_str(TRANSACTIONAL_ID));
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id]);
        add("transaction", &succeed(&mut leader(cluster, "__transaction_state")?, 0, &request)?);
        let acls = DescribeAclsRequest::default().with_resource_type_filter(1).with_pattern_type_filter(1);
        let acls = acls.with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None);
        add("acls", &succeed(any, 3, &acls.with_operation(1).with_permission_type(1))?.resources);
        add("users", &succeed(any, 0, &DescribeUserScramCredentialsRequest::default().with_users(None))?.results);
        add("quotas", &succeed(any, 1, &DescribeClientQuotasRequest::default())?.entries);
    }
    if release.has_dynamic_quorum() {
        add("voters", &state::voters(any)?);
    }
    if release.has_queues_and_tiers() {
        lines.extend(queues_and_tiers(cluster).describe()?);
    }
    Ok(lines)
}

/// Returns the dynamic configurations of a topic (type 2), of all brokers (type 4) or of a group (type 32).
pub fn overrides(connection: &mut Connection, resource_type: i8, name: &str) -> Result<Vec<String>> {
    described(connection, resource_type, name, None)
}

/// Returns the dynamic configurations of all brokers, with the definitions of the mirrors. Ottla 0.7.0 lists those
/// among the others, and later releases describe them only by name.
fn broker_defaults(connection: &mut Connection) -> Result<Vec<String>> {
    let definitions = [RUNNING, PROMOTED].map(|mirror| requests::s(&format!("ottla.mirrors.{mirror}")));
    let mut lines = overrides(connection, 4, "")?;
    lines.extend(described(connection, 4, "", Some(definitions.into()))?);
    lines.sort();
    lines.dedup();
    Ok(lines)
}

fn described(
    connection: &mut Connection,
    resource_type: i8,
    name: &str,
    keys: Option<Vec<StrBytes>>,
) -> Result<Vec<String>> {
    let resource = describe_configs_request::DescribeConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(requests::s(name))
        .with_configuration_keys(keys);
    let mut response = succeed(connection, 4, &DescribeConfigsRequest::default().with_resources(vec![resource]))?;
    let dynamic = response.results.remove(0).configs.into_iter().filter(|it| matches!(it.config_source, 1..=3 | 8));
    let mut lines: Vec<String> = dynamic.map(|it| format!("{}={}", it.name, it.value.unwrap_or_default())).collect();
    lines.sort();
    Ok(lines)
}

/// Returns the two records of the batch with this number. The keys are unique, so compaction changes nothing.
pub fn records(batch: i32) -> [NewRecord; 2] {
    [0, 1].map(|n| NewRecord {
        timestamp: FUTURE + i64::from(1_000 * batch + n),
        key: format!("{batch}{n}").into_bytes(),
        value: Some(b"v".to_vec()),
    })
}

/// Connects to the leader of a topic's first partition.
pub fn leader(cluster: &Cluster, topic: &str) -> Result<Connection> {
    let partitions =
        state::partitions(&mut Connection::open(&cluster.nodes().first().context("no nodes")?.address())?)?;
    let partition = partitions.get(&(topic.to_owned(), 0)).with_context(|| format!("there is no topic {topic}"))?;
    Connection::open(&cluster.broker(partition.leader)?.address())
}

/// Sends a request whose response must have no error code at any depth.
pub fn succeed<R: Request<Response: Debug>>(
    connection: &mut Connection,
    version: i16,
    request: &R,
) -> Result<R::Response> {
    let response = connection.call(version, request)?;
    let text = format!("{response:?}");
    ensure!(text.split("error_code: ").skip(1).all(|rest| rest.starts_with('0')), "{text}");
    Ok(response)
}
