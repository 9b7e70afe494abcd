//! Finds hanging transactions: those that are still open on a partition but that no coordinator will end (KIP-664).

use client::cluster::Cluster;
use model::{ErrorCode, TopicPartition};

use super::problem::{Problem, Severity, problem};
use crate::connect::command_line;
use crate::escapes::shell_word;
use crate::partition::state::PartitionState;
use crate::txn::hanging::{self, MIN_AGE_MS};

/// The errors that say nothing of the cluster's health: brokers before Kafka 3.0, and a user who may only describe.
const CANNOT_TELL: [ErrorCode; 3] =
    [ErrorCode::UnsupportedVersion, ErrorCode::TopicAuthorizationFailed, ErrorCode::TransactionalIdAuthorizationFailed];

/// Returns the hanging transactions. They block consumers with `isolation.level=read_committed`. `reachable` holds the
/// ids of the brokers that respond.
pub async fn hanging(cluster: &mut Cluster, partitions: &[PartitionState], reachable: &[i32]) -> Vec<Problem> {
    // Skip partitions without a reachable leader: the topic and broker checks already report them.
    let with_leader = partitions.iter().filter(|partition| partition.leader.is_some_and(|id| reachable.contains(&id)));
    let with_leader = with_leader.map(|it| TopicPartition::new(it.topic.as_str(), it.partition)).collect();
    let found = match hanging::find(cluster, with_leader, host::clock::now().0 - MIN_AGE_MS).await {
        Ok(found) => found,
        Err(error) if CANNOT_TELL.into_iter().any(|code| error.is(code)) => {
            cluster.missing().add_detail("the check for hanging transactions", &error);
            return Vec::new();
        }
        Err(error) => {
            let message = format!("cannot check for hanging transactions: {error}");
            return vec![problem(Severity::Risk, "transactions", message, "try again when all brokers respond")];
        }
    };
    let hanging = found.into_iter().map(|producer| {
        let message = format!(
            "the transaction of producer {} at offset {} is hanging and blocks read_committed consumers",
            producer.producer_id,
            producer.start_offset.unwrap_or_default()
        );
        let partition = format!("partition {}-{}", producer.topic, producer.partition);
        let (topic, offset) = (shell_word(&producer.topic), producer.start_offset.unwrap_or_default());
        let command =
            command_line(cluster, &format!("txn abort {topic} {} --start-offset {offset}", producer.partition));
        problem(Severity::Outage, partition, message, format!("abort it with `{command}`"))
    });
    hanging.collect()
}
