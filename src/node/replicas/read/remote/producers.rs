//! Rebuilds the producer state at a given offset from the segments in remote storage, for a replica that has lost its
//! own producer snapshot.

use model::Offset;
use model::batch::Batches;
use remote_storage::IndexKind;
use replication::producers::Producers;
use replication::validate::BatchInfo;
use tiering::Lineage;

use super::RemoteReadError;
use super::search::{current_segments, store_of};
use super::segment::SegmentReader;
use crate::partition::Partition;
use crate::remote::RemoteLogManager;

const READ_BYTES: usize = 4 << 20;

/// Returns the producer state at `end`, by replaying the batches in remote storage below that offset. The replay starts
/// from the last undamaged producer snapshot in remote storage. If there is none, it starts from `at_start`, the state
/// at the log start offset. Offsets that remote storage lacks are skipped.
pub async fn producers_in_tier(
    remote: &RemoteLogManager,
    partition: &Partition,
    at_start: &Producers,
    end: Offset,
) -> Result<Producers, RemoteReadError> {
    let (store, segments, log) = (store_of(remote)?, current_segments(remote, partition).await?, partition.log());
    let (start, lineage) = (log.start_offset(), Lineage::new(&log.leader_epochs(), log.end_offset()));
    let below = Vec::from_iter(segments.live_from(&lineage, start).take_while(|it| it.first_offset < end));
    let mut producers = at_start.below(start.min(end));
    // A producer snapshot describes the state at the end of its segment. Use it only if the segment's last record is
    // part of this log. The segment may come from a replica whose log has diverged before that record.
    for live in below.iter().rev().filter(|it| it.last_offset == it.metadata.end_offset && it.last_offset < end) {
        let snapshot = SegmentReader::new(&store, &live.metadata).index(IndexKind::ProducerSnapshot).await?;
        if let Ok(stored) = Producers::from_snapshot(&snapshot, live.last_offset.plus(1), host::clock::now(), i64::MAX)
        {
            producers = stored;
            break;
        }
    }
    for live in &below {
        let (reader, upto) = (SegmentReader::new(&store, &live.metadata), end.min(live.last_offset.plus(1)));
        while let from = producers.end_offset().max(live.first_offset)
            && from < upto
            && let Some((bytes, next_offset, _)) = reader.batches(from, upto, READ_BYTES).await?
        {
            for batch in Batches::new(&bytes) {
                let batch = batch.and_then(|it| it.check_crc().map(|()| it)).map_err(|error| reader.damaged(error))?;
                producers
                    .append(&BatchInfo::of(&batch, 0).map_err(|error| reader.damaged(error))?, batch.base_offset());
            }
            producers.set_end_offset(next_offset);
        }
    }
    producers.set_end_offset(end);
    Ok(producers)
}
