//! The places that may have a good copy of missing records, and what their answers mean.

use std::{fmt, io};

use bytes::Bytes;
use model::{ErrorCode, LeaderEpoch, NodeId, Offset};
use replication::repair::Wanted;

use super::Healing;
use crate::fetchers::request;
use crate::other_replicas::READ_BYTES;
use crate::partition::Partition;
use crate::read::remote::{RemoteReadError, copy_of};
use crate::special_timestamps::EARLIEST;

/// The replica id with which ListOffsets is answered by followers too.
const ANY_REPLICA: NodeId = NodeId(-2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Broker(NodeId),
    Tier,
}

/// What a source has at the first wanted offset.
pub(super) enum Answer {
    /// Batches, which may be damaged or of another history, and the source's high watermark.
    Batches(Bytes, Offset),
    /// Nothing below this offset.
    MissingUpto(Offset),
    /// It has deleted the records below this offset on purpose.
    DeletedUpto(Offset),
    /// Its log starts at this offset. Apache Kafka's also does if it has lost its first segments.
    StartsAt(Offset),
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker(id) => write!(f, "broker {id}"),
            Self::Tier => f.write_str("remote storage"),
        }
    }
}

impl Healing {
    /// An error means that the source may have the records.
    pub(super) async fn ask(&self, source: Source, partition: &Partition, wanted: &Wanted) -> io::Result<Answer> {
        let (from, end) = (wanted.offsets.start, wanted.offsets.end);
        let Source::Broker(node) = source else {
            return match copy_of(&self.remote, partition, from..end, READ_BYTES).await {
                Err(RemoteReadError::Damaged(..)) => Ok(Answer::MissingUpto(end)),
                read => Ok(Answer::Batches(read.map_err(io::Error::other)?, end)),
            };
        };
        let fetched = self.others.fetch(node, partition.key(), from).await?;
        if let Some(bytes) = fetched.records.filter(|bytes| !bytes.is_empty()) {
            return Ok(Answer::Batches(bytes, Offset(fetched.high_watermark)));
        }
        let error = request::error(fetched.error_code);
        let unsure = || io::Error::other(if error == ErrorCode::None { "it is busy" } else { error.name() });
        match (self.others.report(node, partition.key()).await?, error) {
            (Some(report), _) if report.log.start > from => Ok(Answer::DeletedUpto(report.log.start)),
            (Some(report), _) if report.log.end <= from => Ok(Answer::MissingUpto(end)),
            (Some(report), _) => {
                let hole = report.holes.iter().find(|hole| (hole.from..hole.upto).contains(&from));
                // Compaction may have left nothing between the offset and the next hole.
                let next = || {
                    report.holes.iter().find(|hole| report.is_compacted && hole.upto > from && error != ErrorCode::None)
                };
                hole.or_else(next)
                    .filter(|_| !report.is_suspect)
                    .map(|it| Answer::MissingUpto(it.upto))
                    .ok_or_else(unsure)
            }
            (None, ErrorCode::OffsetOutOfRange) => {
                let start = self.start_of(node, partition).await?;
                Ok(if start > from { Answer::StartsAt(start) } else { Answer::MissingUpto(end) })
            }
            (None, ErrorCode::CorruptMessage) => Ok(Answer::MissingUpto(end)),
            (None, _) => Err(unsure()),
        }
    }

    async fn start_of(&self, node: NodeId, Partition { id, .. }: &Partition) -> io::Result<Offset> {
        let request = request::offsets(ANY_REPLICA, &id.topic, id.partition, LeaderEpoch::NONE, EARLIEST);
        Ok(request::only_offset(&self.others.call(node, &request).await?)?.1)
    }
}
