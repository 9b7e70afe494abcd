//! Chooses the remote segment after which a follower starts its log, and downloads the leader epochs and the producer
//! snapshot for that point (`TierStateMachine.buildRemoteLogAuxState`).

use remote_storage::IndexKind;
use replication::epochs::EpochCache;
use storage::log::Beginning;
use tiering::SegmentState;

use super::search::{current_segments, store_of};
use super::segment::SegmentReader;
use super::{LeaderTiers, RemoteReadError};
use crate::partition::Partition;
use crate::remote::RemoteLogManager;

pub async fn download(
    remote: &RemoteLogManager,
    partition: &Partition,
    LeaderTiers { start, local_start, last_tiered: (last_epoch, last_offset) }: LeaderTiers,
    from_last_tiered: bool,
) -> Result<Beginning, RemoteReadError> {
    let (store, segments) = (store_of(remote)?, current_segments(remote, partition).await?);
    // Any segment that contains the leader's last tiered record also has the leader's epochs up to that record.
    let last = segments.holding(last_epoch, last_offset).min_by_key(|it| segments.absent_at(it));
    let last = last.ok_or(RemoteReadError::NoSegment(last_offset))?;
    let reader = SegmentReader::new(&store, last);
    let checkpoint = reader.index(IndexKind::LeaderEpoch).await?;
    let epochs = EpochCache::from_checkpoint(&String::from_utf8_lossy(&checkpoint));
    let epochs = epochs.map_err(|error| reader.damaged(error))?;
    // A producer snapshot describes the state at the end of its segment, and the follower will fetch from there. So a
    // segment is usable only if its last record is part of the leader's log, and the leader's disk has the records
    // after it. The first condition can fail because, after an unclean election, remote storage may also have segments
    // of a log that has diverged.
    let usable = segments.all().filter(|it| {
        it.state == SegmentState::CopyFinished
            && (local_start.plus(-1)..=last_offset).contains(&it.end_offset)
            && it.epoch_at(it.end_offset).is_some_and(|epoch| epochs.epoch_for_offset(it.end_offset) == Some(epoch))
    });
    let chosen = match from_last_tiered {
        true => usable.rev().min_by_key(|it| segments.absent_at(it)),
        false => usable.min_by_key(|it| segments.absent_at(it)),
    };
    let chosen = chosen.ok_or(RemoteReadError::NoSegmentEnd(local_start, last_offset))?;
    let chosen_reader = SegmentReader::new(&store, chosen);
    let snapshot = chosen_reader.index(IndexKind::ProducerSnapshot).await?;
    Beginning::behind_tier(start..chosen.end_offset.plus(1), &checkpoint, &snapshot)
        .map_err(|error| chosen_reader.damaged(error))
}
