//! `ottla cluster health`.

mod brokers;
mod clients;
pub mod controllers;
mod damage;
mod dropped;
mod probes;
mod redundancy;
mod remote_storage;
mod share_groups;
mod throttles;
mod topics;
mod transactions;
mod troubles;

use client::cluster::Cluster;
use host::task::compiled_once;
use model::{ErrorCode, TopicPartition};
use serde::Serialize;
use sorting::Order as _;
use wire::own_fields;

use crate::frame::connect::command_line;
use crate::frame::error::ToolError;
use crate::frame::report::{Report, counted, lines};
use crate::frame::time::parse_duration;
use crate::queries::broker::{ListedBroker, log_dirs, registered};
use crate::queries::configs::{self, Resource};
use crate::queries::hidden::HiddenTopics;
use crate::queries::notices::{GroupWarning, group_warnings};
use crate::queries::partition::low_throttle::low_throttle;
use crate::queries::partition::state::{self, PartitionState};
use crate::queries::partition::throttle;
use crate::queries::problem::{Kind, Problem, Severity, problem};
use crate::queries::quorum;
use crate::queries::txn::hanging::MIN_AGE_MS;
use controllers::START_VOTERS;

/// The options of `ottla cluster health`.
#[derive(Debug, clap::Args)]
pub struct HealthArgs {
    /// Reports disks whose usage exceeds this percentage.
    #[arg(long, value_name = "PERCENT", default_value_t = 90, value_parser = clap::value_parser!(u8).range(1..=100))]
    max_disk_usage: u8,
    /// Reports transactions that have been open for longer than this. They block `read_committed` consumers.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, default_value = "15m")]
    max_transaction_age: i64,
    /// Exits with code 1 for warnings too, such as a stuck consumer.
    #[arg(long)]
    fail_on_warnings: bool,
}

/// The output of `ottla cluster health`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Health {
    /// True if there are no problems, and no topic is hidden from the login.
    pub is_healthy: bool,
    /// The number of registered brokers.
    pub brokers: usize,
    /// The number of partitions that the client may see.
    pub partitions: usize,
    /// The problems, the worst first. Among equally bad ones, causes come before their effects.
    pub problems: Vec<Problem>,
    /// Findings that do not make the cluster unhealthy: what will become a problem unless someone acts, committed
    /// records that were lost, and groups that need attention.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Problem>,
    /// The groups that need attention. They also appear in `warnings`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupWarning>,
    /// The committed records that partitions have lost in the last 24 hours. They also appear in `warnings`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<dropped::DroppedRecords>,
    /// The brokers that have repaired damaged replicas since they started.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub repairs: Vec<damage::Repairs>,
    /// The registered brokers, sorted by their ids.
    #[serde(skip)]
    pub listed_brokers: Vec<ListedBroker>,
    /// The names of the topics that the client may see.
    #[serde(skip)]
    pub topics: Vec<String>,
    /// The number of partitions that are being reassigned.
    #[serde(skip)]
    pub reassigning: usize,
}

pub async fn health(cluster: &mut Cluster, args: &HealthArgs) -> Result<Report, ToolError> {
    cluster.accept_partial_results();
    let mut health = examine(cluster, args).await?;
    let text: String = match health.problems.as_slice() {
        [] if !health.is_healthy => "not known to be healthy: some topics could not be checked\n".to_owned(),
        [] => format!("healthy: {}, {}\n", counted(health.brokers, "broker"), counted(health.partitions, "partition")),
        problems => lines(problems.iter().filter(|problem| !problem.is_summed_up())),
    };
    let warnings = lines(health.warnings.iter().map(|warning| format!("warning: {warning}")));
    clients::spell_out(&mut health.warnings, &health.groups);
    let has_failed = !health.is_healthy || (args.fail_on_warnings && !health.warnings.is_empty());
    Ok(Report::new(text + &warnings + &lines(&health.repairs), &health).failed_if(has_failed))
}

/// Finds the problems of a cluster, including disks that are more than `max_disk_usage` percent full.
///
/// # Errors
/// The broker does not respond, or the client may not describe the cluster.
#[compiled_once]
pub async fn check(cluster: &mut Cluster, max_disk_usage: u8) -> Result<Health, ToolError> {
    examine(cluster, &HealthArgs { max_disk_usage, max_transaction_age: MIN_AGE_MS, fail_on_warnings: false }).await
}

async fn examine(cluster: &mut Cluster, args: &HealthArgs) -> Result<Health, ToolError> {
    let mut quorum = quorum::read(cluster).await;
    let active = quorum.as_mut().ok().map(|quorum| (quorum.leader, quorum.troubles.take()));
    let is_quorum_down = quorum.as_ref().is_err_and(|error| error.is_transient());
    let (mut problems, quorum) = match quorum {
        Ok(quorum) => (controllers::problems(&quorum), Some(quorum)),
        // A cluster with ZooKeeper has no quorum to describe.
        Err(error) if error.is(ErrorCode::UnsupportedVersion) => (Vec::new(), None),
        Err(error) if is_quorum_down => {
            let message = format!("no active controller responds: {error}");
            (vec![problem(Severity::Outage, "quorum", message, START_VOTERS)], None)
        }
        Err(error) => return Err(error),
    };
    // Ask the brokers before reading the partitions. A frozen broker may get fenced while the tool waits for it.
    let before = registered(cluster, &[]).await?;
    let dirs = log_dirs(cluster, &before).await;
    let mut partitions = match is_quorum_down {
        // DescribeQuorum has just failed, so skip the reassignments: listing them also needs the controller.
        true => state::read_metadata(cluster, None).await?,
        false => state::read_for_display(cluster, None).await?,
    };
    state::add_eligible_replicas(cluster, &mut partitions).await?;
    let registered = registered(cluster, &partitions).await?;
    let hidden = HiddenTopics::in_log_dirs(cluster, &Vec::from_iter(dirs.values().flatten()), &partitions).await?;
    // Only the log directories reveal hidden topics.
    let is_denied = dirs.values().any(|it| it.as_ref().is_err_and(|it| it.is(ErrorCode::ClusterAuthorizationFailed)));
    if !hidden.is_empty() {
        cluster.missing().add_entries("the health of some topics", &format!("the brokers have {hidden}"));
    } else if is_denied {
        let what = "the health of any topics that this login may not describe";
        cluster.missing().add_entries(what, &"finding them needs Describe on the cluster");
    }
    let down: Vec<i32> = registered.iter().filter(|it| it.is_fenced).map(|it| it.broker_id.0).collect();
    let running: Vec<i32> = registered.iter().filter(|it| !it.is_fenced).map(|it| it.broker_id.0).collect();
    let (topic_problems, mut warnings) = examine_topics(cluster, &partitions, &running, &down, is_quorum_down).await?;

    let (mut listed_brokers, mut reachable, mut repairs) = (Vec::new(), Vec::new(), Vec::new());
    let mut dropped = Vec::new();
    for broker in &registered {
        let id = broker.broker_id.0;
        let dirs = dirs.get(&id).filter(|_| !broker.is_fenced);
        match dirs {
            None if broker.is_fenced => {
                let command = |arguments: &str| command_line(cluster, arguments);
                problems.push(brokers::down(id, &running, &partitions, &topic_problems, &command));
            }
            None => {}
            Some(Ok(dirs)) => {
                let dirs = &dirs.response;
                problems.extend(brokers::log_dirs(id, dirs, args.max_disk_usage));
                let reported = own_fields::get(&dirs.unknown_tagged_fields);
                troubles::add(&format!("broker {id}"), reported, &mut problems, &mut warnings);
                problems.extend(remote_storage::failing(id, dirs));
                let (damaged, repaired) = damage::of(id, dirs, &|arguments| command_line(cluster, arguments));
                problems.extend(damaged);
                repairs.extend(repaired);
                dropped.extend(dropped::of(dirs));
                reachable.push(id);
            }
            Some(Err(error)) => {
                cluster.missing().add_detail(format!("the disks and transactions of broker {id}"), error);
                problems.extend(error.is_transient().then(|| brokers::silent(id, error, &partitions)));
            }
        }
        listed_brokers.push(ListedBroker::new(broker, &partitions, dirs, &hidden));
    }
    if let Some((id, reported)) = active.filter(|(id, _)| !reachable.contains(id)) {
        troubles::add(&format!("controller {id}"), reported, &mut problems, &mut warnings);
    }
    if let Some(quorum) = &quorum {
        let command = |arguments: &str| command_line(cluster, arguments);
        warnings.extend(controllers::too_few_voters(quorum, registered.len(), &command));
    }
    if let Some(low) = low_throttle(cluster, &partitions).await {
        warnings.push(problem(Severity::Risk, "reassignments", low.message, low.advice));
    }
    dropped::merge(&mut dropped);
    warnings.extend(dropped.iter().map(dropped::DroppedRecords::warning));
    let groups = group_warnings(cluster, &reachable).await;
    warnings.extend(clients::group_problems(&groups));
    problems.extend(topic_problems);
    problems.extend(probes::offsets_topic(cluster, &reachable, running.len()).await?);
    // Probe only the partitions with a reachable leader. The others have been reported above.
    let led = partitions.iter().filter(|partition| partition.leader.is_some_and(|id| reachable.contains(&id)));
    let led = Vec::from_iter(led.map(|it| TopicPartition::new(it.topic.as_str(), it.partition)));
    let (served, unserved) = probes::leaders(cluster, &led).await?;
    problems.extend(unserved);
    problems.extend(share_groups::beyond_the_end(cluster, &reachable, &partitions, &served).await?);
    problems.extend(transactions::hanging(cluster, served).await);
    problems.extend(transactions::long_open(cluster, &reachable, args.max_transaction_age).await);
    // The sort is stable, so within a severity the quorum and the brokers stay ahead of the topics. Among the topics,
    // those with offline partitions come first.
    problems.order_by_key(|it| (it.severity, it.topic.is_some() && it.kind != Kind::NoLeader));

    Ok(Health {
        is_healthy: problems.is_empty() && hidden.is_empty() && !is_denied,
        brokers: registered.len(),
        partitions: partitions.len(),
        problems,
        warnings,
        groups,
        dropped,
        repairs,
        listed_brokers,
        topics: partitions.chunk_by(|a, b| a.topic == b.topic).map(|it| it[0].topic.clone()).collect(),
        reassigning: partitions.iter().filter(|partition| partition.is_reassigning()).count(),
    })
}

/// Returns the problems of the topics, and their warnings.
async fn examine_topics(
    cluster: &mut Cluster,
    partitions: &[PartitionState],
    running: &[i32],
    down: &[i32],
    is_quorum_down: bool,
) -> Result<(Vec<Problem>, Vec<Problem>), ToolError> {
    let topics: Vec<&[PartitionState]> = partitions.chunk_by(|a, b| a.topic == b.topic).collect();
    let resources: Vec<Resource> =
        topics.iter().flat_map(|it| it.first()).map(|it| Resource::topic(&it.topic)).collect();
    let keys = [topics::CONFIGS, throttle::REPLICAS].concat();
    let described =
        configs::of_topics(cluster, "the minimum ISR and the other settings", &resources, Some(&keys)).await?;
    // A topic with unknown settings still gets the checks that need none.
    let described = described.into_iter().map(|entries| configs::values(entries.unwrap_or_default()));
    let topics = Vec::from_iter(topics.into_iter().zip(described));
    let redundancy = redundancy::check(cluster, &topics, running.len() + down.len()).await;
    let mut warnings = redundancy.warnings;
    // Only the active controller can tell that no partition is being moved.
    if !is_quorum_down {
        warnings.extend(throttles::unused(cluster, &topics).await);
    }
    let context = topics::Context { running, down, command: &|arguments| command_line(cluster, arguments) };
    let mut problems = Vec::new();
    for (partitions, configs) in &topics {
        problems.extend(topics::problems(partitions, configs, &context));
    }
    problems.extend(redundancy.problems);
    Ok((problems, warnings))
}
