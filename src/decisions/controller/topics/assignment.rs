//! Builds the records of new partitions, and validates their replica assignments.

use metadata::Image;
use metadata::records::PartitionRecord;
use model::{ErrorCode, LeaderEpoch, NodeId, PartitionEpoch, PartitionIndex, TopicId};

use crate::ApiError;
use crate::placement::{default_directory, has_uncordoned_dir};

/// Returns the initial ISR: the replicas on active brokers, that is, neither fenced nor in controlled shutdown.
pub(super) fn active_replicas(image: &Image, replicas: &[NodeId]) -> Vec<NodeId> {
    replicas.iter().copied().filter(|id| image.is_active(*id)).collect()
}

/// Returns the record of a new partition. `isr` must not be empty; its first replica becomes the leader.
pub(super) fn partition(
    image: &Image,
    topic_id: TopicId,
    index: usize,
    replicas: Vec<NodeId>,
    isr: Vec<NodeId>,
) -> PartitionRecord {
    debug_assert!(
        !isr.is_empty() && isr.iter().all(|id| replicas.contains(id)),
        "a new partition's ISR should hold its leader, and be a subset of its replicas"
    );
    let with_directories = image.metadata_version().is_some_and(metadata::MetadataVersion::has_directories);
    let directories = replicas.iter().map(|id| default_directory(image, *id));
    PartitionRecord {
        partition_id: PartitionIndex(index as i32),
        topic_id,
        directories: if with_directories { directories.collect() } else { vec![] },
        leader: isr.first().copied().unwrap_or(NodeId::NONE),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
        replicas,
        isr,
        ..Default::default()
    }
}

/// Validates the manual assignment of one partition. `replication_factor`, if given, is the replica count of the
/// topic's other partitions. This partition must have the same count.
///
/// A broker whose log directories are all cordoned is rejected, unless it is already one of the partition's `current`
/// replicas.
pub(crate) fn check_manual(
    image: &Image,
    replicas: &[NodeId],
    current: &[NodeId],
    replication_factor: Option<usize>,
) -> Result<(), ApiError> {
    let reject = |message: String| Err(invalid(message));
    if replicas.is_empty() {
        return reject("The manual partition assignment includes an empty replica list.".to_owned());
    }
    let mut sorted = replicas.to_vec();
    sorted.sort();
    let mut previous = None;
    for id in sorted {
        let Some(broker) = image.brokers.get(&id) else {
            return reject(format!(
                "The manual partition assignment includes broker {id}, but no such broker is registered."
            ));
        };
        if !has_uncordoned_dir(broker) && !current.contains(&id) {
            return reject(format!(
                "The manual partition assignment includes broker {id}, but all its log directories are cordoned."
            ));
        }
        if previous == Some(id) {
            return reject(format!("The manual partition assignment includes the broker {id} more than once."));
        }
        previous = Some(id);
    }
    match replication_factor {
        Some(factor) if factor != replicas.len() => reject(format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is not consistent with previous partitions, which have {factor} replica(s).",
            replicas.len()
        )),
        _ => Ok(()),
    }
}

/// The error for a manual assignment without an active broker.
pub(super) fn all_fenced(partition: impl std::fmt::Display) -> ApiError {
    invalid(format!(
        "All brokers specified in the manual partition assignment for partition {partition} are fenced or in controlled shutdown."
    ))
}

/// The error for an automatic assignment without an active broker.
pub(super) fn none_active(replication_factor: i16) -> ApiError {
    ApiError::new(
        ErrorCode::InvalidReplicationFactor,
        format!(
            "Unable to replicate the partition {replication_factor} time(s): All brokers are currently fenced or in controlled shutdown."
        ),
    )
}

pub(crate) fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::InvalidReplicaAssignment, message)
}
