//! `ottla partition elect` (`LeaderElectionCommand`).

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::protocol::topic_name;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse};
use model::ErrorCode;
use serde::Serialize;

use super::Selection;
use super::candidates::{self, Candidate};
use crate::frame::error::{self, ToolError};
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::queries::partition::replicas::Reports;
use crate::queries::partition::state::PartitionState;
use crate::queries::rights;

/// The options of `ottla partition elect`.
#[derive(Debug, clap::Args)]
pub struct ElectArgs {
    #[command(flatten)]
    pub(super) selection: Selection,
    /// For partitions without a leader, elects the most complete replica on a running broker. This may lose records.
    #[arg(long, requires = "topic")]
    unclean: bool,
    /// Only shows which partitions would get another leader; with --unclean, also what each replica would lose.
    #[arg(long)]
    dry_run: bool,
}

/// The output of `ottla partition elect`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Elections {
    #[serde(flatten)]
    changes: Changes,
    /// With `--unclean --dry-run`: the replicas of the partitions without a leader.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    candidates: Vec<Candidate>,
}

pub async fn elect(cluster: &mut Cluster, args: &ElectArgs) -> Result<Report, ToolError> {
    let partitions = args.selection.read(cluster).await?;
    if args.dry_run {
        return preview(cluster, &partitions, args.unclean).await;
    }
    let mut topics: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        topics.entry(partition.topic).or_default().push(partition.partition);
    }
    let topic = |(name, partitions): (String, Vec<i32>)| {
        TopicPartitions::default().with_topic(topic_name(&name)).with_partitions(partitions)
    };
    let request = ElectLeadersRequest::default()
        .with_election_type(i8::from(args.unclean))
        .with_topic_partitions(Some(topics.into_iter().map(topic).collect()))
        .with_timeout_ms(cluster.timeout_ms());
    let response = cluster.call_controller(&request, needs_controller).await?;
    error::check(response.error_code, None)?;
    let mut changes = Changes::new(false);
    for topic in response.replica_election_results {
        for partition in topic.partition_result {
            if is_reported(partition.error_code, &args.selection) {
                let name = format!("{}-{}", topic.topic.as_str(), partition.partition_id);
                changes.add(name, error::check(partition.error_code, partition.error_message.as_deref()));
            }
        }
    }
    Ok(changes.report("leader elected"))
}

/// Returns true if a partition's result belongs in the output. Two results are left out: that no election was needed,
/// and that the topic has just been deleted, if the user did not name any topics.
fn is_reported(code: i16, selection: &Selection) -> bool {
    let is_gone = selection.topic.is_empty() && code == ErrorCode::UnknownTopicOrPartition.code();
    !is_gone && code != ErrorCode::ElectionNotNeeded.code()
}

/// Returns true if a broker has refused an election because it is not the controller. With ZooKeeper, that error comes
/// for each partition.
pub fn needs_controller(response: &ElectLeadersResponse) -> bool {
    let partitions = response.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
    let mut codes = partitions.map(|partition| partition.error_code).chain([response.error_code]);
    codes.any(|code| code == ErrorCode::NotController.code())
}

async fn preview(cluster: &mut Cluster, partitions: &[PartitionState], is_unclean: bool) -> Result<Report, ToolError> {
    rights::alter_cluster(cluster).await?;
    let running = cluster.broker_ids().await?;
    let mut changes = Changes::new(true);
    for partition in partitions {
        if let Some(result) = outcome(partition, &running, is_unclean) {
            changes.add(partition.name(), result);
        }
    }
    let report =
        changes.report(if is_unclean { "given a leader that may lack records" } else { "given its preferred leader" });
    let leaderless = Vec::from_iter(partitions.iter().filter(|partition| is_unclean && partition.leader.is_none()));
    if leaderless.is_empty() {
        return Ok(report);
    }
    let reports = Reports::read(cluster, &leaderless).await?;
    let candidates = Vec::from_iter(leaderless.iter().flat_map(|partition| candidates::of(partition, &reports)));
    let text = format!("{}\n{}", report.text(), candidates::table(&candidates));
    Ok(Report::new(text, &Elections { changes, candidates }).failed_if(report.has_failures()))
}

/// Returns the result that an election would have; `None` if none is needed.
fn outcome(partition: &PartitionState, running: &[i32], is_unclean: bool) -> Option<Result<(), ToolError>> {
    let preferred = *partition.replicas.first()?;
    let code = match (is_unclean, partition.leader) {
        (true, Some(_)) => return None,
        (true, None) if partition.replicas.iter().any(|id| running.contains(id)) => ErrorCode::None,
        (true, None) => ErrorCode::EligibleLeadersNotAvailable,
        (false, Some(leader)) if leader == preferred => return None,
        (false, _) if partition.isr.contains(&preferred) && running.contains(&preferred) => ErrorCode::None,
        (false, _) => ErrorCode::PreferredLeaderNotAvailable,
    };
    Some(error::check(code.code(), None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_topic_fails_an_election_only_if_it_was_named() {
        let all = Selection { topic: Vec::new(), partition: Vec::new() };
        let named = Selection { topic: vec!["orders".to_owned()], partition: Vec::new() };
        assert!(!is_reported(ErrorCode::UnknownTopicOrPartition.code(), &all));
        assert!(is_reported(ErrorCode::UnknownTopicOrPartition.code(), &named));
        assert!(is_reported(ErrorCode::PreferredLeaderNotAvailable.code(), &all));
    }

    #[test]
    fn a_preview_fails_where_the_election_would() {
        let is_ok = |leader, isr: &[i32], running: &[i32], is_unclean| {
            let partition = PartitionState { leader, replicas: vec![1, 2], isr: isr.to_vec(), ..Default::default() };
            outcome(&partition, running, is_unclean).map(|result| result.is_ok())
        };
        assert_eq!(is_ok(Some(1), &[1, 2], &[1, 2], false), None);
        assert_eq!(is_ok(Some(2), &[1, 2], &[1, 2], false), Some(true));
        assert_eq!(is_ok(Some(2), &[2], &[1, 2], false), Some(false));
        assert_eq!(is_ok(Some(2), &[2], &[2], true), None);
        assert_eq!(is_ok(None, &[1], &[2], true), Some(true));
        assert_eq!(is_ok(None, &[1], &[3], true), Some(false));
    }
}
