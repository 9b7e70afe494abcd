//! Moves replicas between log directories on the same broker (KIP-113).

use std::collections::BTreeMap;
use std::time::Duration;

use client::admin::log_dirs::{self, Query};
use client::cluster::Cluster;
use client::protocol::{string, topic_name};
use host::clock::monotonic;
use kafka_protocol::messages::AlterReplicaLogDirsRequest;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use model::{ErrorCode, TopicPartition};

use crate::frame::error::{self, ToolError};

/// The move of a replica to another log directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirMove {
    pub topic: String,
    pub partition: i32,
    pub broker: i32,
    /// The path of the new directory.
    pub log_dir: String,
}

/// How long to wait for a broker to create a new replica, or to start copying an existing one.
const START_TIMEOUT: Duration = Duration::from_secs(10);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Starts the moves, and returns an error for each move that failed to start. A replica that does not exist yet is
/// created directly in the target directory.
pub async fn start(cluster: &mut Cluster, moves: &[DirMove]) -> BTreeMap<DirMove, ToolError> {
    let mut errors = BTreeMap::new();
    let deadline = monotonic().plus(START_TIMEOUT);
    let mut pending = moves.to_vec();
    loop {
        let mut to_retry = Vec::new();
        for wanted in pending {
            match start_one(cluster, &wanted).await {
                Ok(()) => {}
                Err(ToolError::Kafka { code, .. })
                    if code == ErrorCode::ReplicaNotAvailable.code() && monotonic() < deadline =>
                {
                    to_retry.push(wanted);
                }
                Err(error) => {
                    errors.insert(wanted, error);
                }
            }
        }
        if to_retry.is_empty() {
            return errors;
        }
        pending = to_retry;
        host::task::sleep(POLL_INTERVAL).await;
    }
}

async fn start_one(cluster: &mut Cluster, wanted: &DirMove) -> Result<(), ToolError> {
    let topic =
        AlterReplicaLogDirTopic::default().with_name(topic_name(&wanted.topic)).with_partitions(vec![wanted.partition]);
    let dir = AlterReplicaLogDir::default().with_path(string(&wanted.log_dir)).with_topics(vec![topic]);
    let response =
        cluster.call_broker(wanted.broker, &AlterReplicaLogDirsRequest::default().with_dirs(vec![dir])).await?;
    let mut results = response.results.iter().flat_map(|topic| &topic.partitions);
    results.try_for_each(|partition| error::check(partition.error_code, None))
}

/// Waits for the moves to complete. Returns an error for each replica that does not end up in its target directory.
pub async fn wait(cluster: &mut Cluster, moves: &[DirMove]) -> Result<BTreeMap<DirMove, ToolError>, ToolError> {
    let mut errors = BTreeMap::new();
    for wanted in moves {
        let mut deadline = monotonic().plus(START_TIMEOUT);
        loop {
            match progress(cluster, wanted).await? {
                Progress::Moved => break,
                Progress::Copying => deadline = monotonic().plus(START_TIMEOUT),
                Progress::Elsewhere if monotonic() < deadline => {}
                Progress::Elsewhere => {
                    let message = Some("the replica did not move to the requested log directory".to_owned());
                    let code = ErrorCode::LogDirNotFound.code();
                    errors.insert(wanted.clone(), ToolError::Kafka { code, message });
                    break;
                }
            }
            host::task::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(errors)
}

/// The progress of a move.
enum Progress {
    /// The target directory has neither the replica nor a copy in progress.
    Elsewhere,
    Copying,
    Moved,
}

async fn progress(cluster: &mut Cluster, wanted: &DirMove) -> Result<Progress, ToolError> {
    let query = Query::of(&[TopicPartition::new(wanted.topic.as_str(), wanted.partition)]);
    let all =
        log_dirs::describe(cluster, &[wanted.broker], &query).await.into_values().collect::<Result<Vec<_>, _>>()?;
    let dir = all.iter().flat_map(|dirs| &dirs.response.results).filter(|dir| *dir.log_dir == *wanted.log_dir);
    let replica = dir.flat_map(|dir| &dir.topics).flat_map(|topic| &topic.partitions).next();
    Ok(match replica {
        None => Progress::Elsewhere,
        Some(replica) if replica.is_future_key => Progress::Copying,
        Some(_) => Progress::Moved,
    })
}
