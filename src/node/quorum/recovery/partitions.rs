//! Decides from the salvaged logs which brokers hold a partition, and which of them may lead it.
//!
//! The ISR in a copy of the metadata may be out of date. A replica in that ISR may have fallen behind since, and as the
//! leader it would make the other replicas truncate their logs.

use std::cmp::Reverse;

use metadata::Partition;
use metadata::records::PartitionRecord;
use model::{LogSummary, NodeId};
use sorting::Order as _;

use super::archive::{SalvagedLog, SalvagedNode};

/// A broker, and its log.
pub(super) type Replica<'a> = (NodeId, &'a SalvagedLog);

/// Why a partition may lack committed records.
#[derive(Debug, thiserror::Error)]
pub(super) enum Risk {
    #[error("no log is left, so it starts empty")]
    Empty,
    #[error("only lost brokers are known to have all records, so it has no leader; see `ottla cluster health`")]
    Leaderless,
    #[error("no replica that was in sync is left; broker {0} has the most records")]
    Behind(NodeId),
    #[error("its logs have different records; those of broker {0} are kept")]
    Diverged(NodeId),
    #[error("no log reaches the high watermark that one has stored; broker {0} has the most records")]
    Short(NodeId),
}

/// Builds a partition that has logs on some brokers, but is missing from the copy of the metadata. Those brokers become
/// its replicas. `usual` is a typical replica list of the topic. If the partition would have fewer replicas than
/// `usual`, brokers from that list are added.
pub(super) fn unknown(usual: &[NodeId], logs: &[Replica<'_>]) -> Partition {
    let mut replicas = Vec::from_iter(logs.iter().map(|(broker, _)| *broker));
    replicas.dedup();
    for broker in usual {
        if replicas.len() < usual.len() && !replicas.contains(broker) {
            replicas.push(*broker);
        }
    }
    Partition::new(&PartitionRecord { isr: replicas.clone(), replicas, ..PartitionRecord::default() })
}

/// Sets a partition's state as if all its replicas had stopped. Normally only the replica with the most complete log
/// remains eligible to lead. Returns the reason why the partition may lack committed records, if there is one.
pub(super) fn reset(
    partition: &mut Partition,
    mut logs: Vec<Replica<'_>>,
    nodes: &[SalvagedNode],
    has_elr: bool,
) -> Option<Risk> {
    let mut in_sync = [&partition.isr[..], &partition.elr].concat();
    if in_sync.is_empty() {
        in_sync.clone_from(&partition.last_known_elr);
    }
    in_sync.retain(|broker| partition.replicas.contains(broker));
    let lost = Vec::from_iter(in_sync.iter().copied().filter(|id| nodes.iter().all(|node| node.id != *id)));
    // If a broker has several logs, keep the longest. Sort the brokers in the order of the replicas, so that the
    // preferred replica wins among equally complete logs.
    let place = |broker: &NodeId| partition.replicas.iter().position(|id| id == broker).unwrap_or(usize::MAX);
    logs.order_by_key(|(broker, log)| (place(broker), *broker, Reverse(log.end)));
    logs.dedup_by_key(|(broker, _)| *broker);
    let has_witness =
        logs.iter().any(|(broker, log)| in_sync.contains(broker) || log.leader_epoch > partition.leader_epoch);
    let summaries = Vec::from_iter(logs.iter().map(|(_, log)| log.summary()));
    let summaries = Vec::from_iter(logs.iter().map(|(broker, _)| *broker).zip(&summaries));
    let longest = logs.iter().map(|(_, log)| log.end).max();
    let committed = logs.iter().map(|(_, log)| log.high_watermark).max();
    let (eligible, risk) = match LogSummary::most_complete(&summaries, None) {
        _ if !has_witness && !lost.is_empty() => (lost, Some(Risk::Leaderless)),
        None => (in_sync, Some(Risk::Empty)),
        Some((best, _)) if !has_witness => (vec![best], Some(Risk::Behind(best))),
        Some((best, _)) if longest < committed => (vec![best], Some(Risk::Short(best))),
        Some((best, has_all)) => (vec![best], (!has_all).then_some(Risk::Diverged(best))),
    };
    assign(partition, &logs, &eligible);
    (partition.leader, partition.recovering) = (NodeId::NONE, false);
    if has_elr {
        partition.last_known_elr = Vec::from_iter(eligible.first().copied());
        (partition.isr, partition.elr) = (Vec::new(), eligible);
    } else {
        partition.isr = eligible;
    }
    risk
}

/// Applies the reassignments that the copy of the metadata has missed. Each broker that has a log becomes a replica. If
/// possible, it replaces a replica that has no log and is not `eligible` to lead.
fn assign(partition: &mut Partition, logs: &[Replica<'_>], eligible: &[NodeId]) {
    let is_vacant = |id: &NodeId| !eligible.contains(id) && logs.iter().all(|(broker, _)| broker != id);
    for (broker, log) in logs {
        let own = partition.replicas.iter().position(|id| id == broker);
        if let Some(at) = own.or_else(|| partition.replicas.iter().position(is_vacant)) {
            (partition.replicas[at], partition.directories[at]) = (*broker, log.directory);
        } else {
            partition.replicas.push(*broker);
            partition.directories.push(log.directory);
        }
    }
    partition.adding_replicas.retain(|id| partition.replicas.contains(id));
    partition.removing_replicas.retain(|id| partition.replicas.contains(id));
}
