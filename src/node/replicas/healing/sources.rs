//! The places that may have a good copy of missing records, and what their answers mean.

use std::ops::Range;
use std::{fmt, io};

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::FetchPartition;
use model::{ErrorCode, LeaderEpoch, NodeId, Offset};
use replication::repair::Wanted;
use storage::log::Salvaged;
use wire::own_fields::ReplicaReport;

use super::Healing;
use crate::fetchers::request;
use crate::other_replicas::READ_BYTES;
use crate::partition::Partition;
use crate::read::remote::{RemoteReadError, copy_of};
use crate::special_timestamps::EARLIEST;

/// The replica id that makes a follower answer ListOffsets too, and not only the leader.
const ANY_REPLICA: NodeId = NodeId(-2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Broker(NodeId),
    Tier,
    /// This replica's own files that the disk has refused to read.
    SetAside,
}

/// What a source has at the first wanted offset.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// Batches, and the source's high watermark. The batches may be damaged, or belong to a log that has diverged.
    Batches(Bytes, Offset),
    /// Compaction had removed all wanted offsets from this replica before the damage.
    Compacted,
    /// The source has none of the wanted records below this offset.
    MissingUpto(Offset),
    /// The source is a replica that is repairing damage of its own. For now, it has none of the wanted records below
    /// this offset. After its repair it may have them, or may be able to show that compaction has removed them.
    RepairingUpto(Offset),
    /// The source has deleted the records below this offset on purpose.
    DeletedUpto(Offset),
    /// The source is a replica on Apache Kafka, and its log starts at this offset. Kafka does not say why: it may have
    /// deleted the earlier records on purpose, or may have lost its first segments.
    StartsAt(Offset),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker(id) => write!(f, "broker {id}"),
            Self::Tier => f.write_str("remote storage"),
            Self::SetAside => f.write_str("the file that was set aside"),
        }
    }
}

impl Healing {
    /// Asks another replica, remote storage or a local file for the wanted offsets. An error means that this source
    /// gave no usable answer, so it may still have the records.
    pub(super) async fn ask(&self, source: Source, partition: &Partition, wanted: &Wanted) -> io::Result<Answer> {
        let offsets = wanted.offsets.clone();
        match source {
            Source::Broker(node) => self.ask_broker(node, partition, offsets).await,
            Source::Tier => self.ask_tier(partition, offsets).await,
            Source::SetAside => ask_files_set_aside(partition, offsets).await,
        }
    }

    async fn ask_tier(&self, partition: &Partition, offsets: Range<Offset>) -> io::Result<Answer> {
        let end = offsets.end;
        match copy_of(&self.remote, partition, offsets, READ_BYTES).await {
            // The tier has only committed records.
            Ok(batches) => Ok(Answer::Batches(batches, end)),
            Err(RemoteReadError::Damaged(..)) => Ok(Answer::MissingUpto(end)),
            Err(error) => Err(io::Error::other(error)),
        }
    }

    /// Fetches from another replica. If that brings no batch, finds out why.
    async fn ask_broker(&self, node: NodeId, partition: &Partition, offsets: Range<Offset>) -> io::Result<Answer> {
        let Range { start: from, end } = offsets;
        let fetch = FetchPartition::default().with_fetch_offset(from.0);
        let fetched = self.others.fetch(node, partition.key(), fetch).await?;
        let batches = fetched.records.unwrap_or_default();
        if !batches.is_empty() {
            return Ok(Answer::Batches(batches, Offset(fetched.high_watermark)));
        }
        let error = request::error(fetched.error_code);
        let unsure = io::Error::other(if error == ErrorCode::None { "it is busy" } else { error.name() });
        match self.others.report(node, partition.key()).await? {
            Some(report) if report.log.start > from => Ok(Answer::DeletedUpto(report.log.start)),
            Some(report) if report.log.end <= from => Ok(Answer::MissingUpto(end)),
            Some(report) => answer_of_holes(&report, from, error).ok_or(unsure),
            // Apache Kafka sends no report, so its error code must tell.
            None if error == ErrorCode::OffsetOutOfRange => {
                let start = self.start_of(node, partition).await?;
                Ok(if start > from { Answer::StartsAt(start) } else { Answer::MissingUpto(end) })
            }
            None if error == ErrorCode::CorruptMessage => Ok(Answer::MissingUpto(end)),
            None => Err(unsure),
        }
    }

    async fn start_of(&self, node: NodeId, Partition { id, .. }: &Partition) -> io::Result<Offset> {
        let request = request::offsets(ANY_REPLICA, &id.topic, id.partition, LeaderEpoch::NONE, EARLIEST);
        Ok(request::only_offset(&self.others.call(node, &request).await?)?.1)
    }
}

async fn ask_files_set_aside(partition: &Partition, offsets: Range<Offset>) -> io::Result<Answer> {
    let log = partition.log();
    match host::task::blocking(move || log.repair().salvage(offsets)).await.map_err(io::Error::other)? {
        // Nothing in the file counts as committed, so only batches with the log's own epochs are taken.
        Salvaged::Batches(batches) => Ok(Answer::Batches(batches, Offset::NONE)),
        Salvaged::Compacted => Ok(Answer::Compacted),
        Salvaged::NotYet(error) => Err(io::Error::other(error)),
        Salvaged::MissingUpto(offset) => Ok(Answer::MissingUpto(offset)),
    }
}

/// Explains why a fetch at `from` from another replica returned no batch, using that replica's report of its own holes
/// (ranges of damaged offsets). Returns `None` if the holes do not explain it.
fn answer_of_holes(report: &ReplicaReport, from: Offset, error: ErrorCode) -> Option<Answer> {
    // A replica with a suspect segment does not know all of its holes yet.
    if report.is_suspect {
        return None;
    }
    let hole = report.holes.iter().find(|hole| hole.upto > from)?;
    if hole.from <= from {
        // The other replica lacks these records too. Wait for its repair only if it expects to recover them from its
        // own disk. That takes a limited time and depends on no other replica, so two replicas never wait for each
        // other.
        let answer = if hole.expects_salvage { Answer::RepairingUpto } else { Answer::MissingUpto };
        return Some(answer(hole.upto));
    }
    // The other replica's damage begins above `from`. The fetch may still have run into it, if compaction has left no
    // record between `from` and the damage.
    let has_run_into_hole = report.is_compacted && error != ErrorCode::None;
    if !has_run_into_hole {
        return None;
    }
    // Wait for the other replica's repair, unless its records are lost for good. The two replicas cannot end up waiting
    // for each other, because a replica waits here only for damage that begins at a higher offset than its own.
    Some(if hole.is_lost { Answer::MissingUpto(hole.upto) } else { Answer::RepairingUpto(hole.upto) })
}

#[cfg(test)]
mod tests {
    use wire::own_fields::MissingOffsets;

    use super::*;

    #[test]
    fn a_gap_before_another_replicas_hole_is_missing_only_when_that_hole_is_lost() {
        let answer = |from, is_lost, is_compacted| {
            let holes = vec![MissingOffsets { from: Offset(10), upto: Offset(20), is_lost, ..Default::default() }];
            let report = ReplicaReport { holes, is_compacted, ..Default::default() };
            answer_of_holes(&report, Offset(from), ErrorCode::KafkaStorageError)
        };
        assert_eq!(answer(9, false, true), Some(Answer::RepairingUpto(Offset(20))));
        assert_eq!(answer(9, true, true), Some(Answer::MissingUpto(Offset(20))));
        assert_eq!(answer(10, false, true), Some(Answer::MissingUpto(Offset(20))));
        assert_eq!((answer(9, true, false), answer(20, true, true)), (None, None));
    }

    #[test]
    fn offsets_are_not_missing_while_another_replica_expects_them_from_its_own_file() {
        let hole = MissingOffsets { from: Offset(10), upto: Offset(20), expects_salvage: true, ..Default::default() };
        let report = ReplicaReport { holes: vec![hole], ..Default::default() };
        let answer = answer_of_holes(&report, Offset(12), ErrorCode::KafkaStorageError);
        assert_eq!(answer, Some(Answer::RepairingUpto(Offset(20))));
    }
}
