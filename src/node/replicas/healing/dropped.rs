//! Reports the committed records that replicas have lost for good, for `ottla cluster health` and for the metrics. Each
//! log stores these offsets on disk (in its `Head`), so they are still known after a restart.

use host::clock::now;
use model::Offset;
use replication::head::Dropped;
use wire::own_fields::{DroppedOffsets, DroppedRecords};

use super::Healing;

impl Healing {
    /// Returns what the replicas here have dropped [lately](Dropped::is_recent), without waiting for a disk.
    pub fn dropped_records(&self) -> DroppedRecords {
        let now = now();
        let mut records = DroppedRecords::default();
        for partition in self.partitions.all() {
            for dropped in partition.log().head().dropped {
                if !dropped.is_recent(now) {
                    continue;
                }
                let end = dropped.offsets.end;
                records.stretches.push(DroppedOffsets {
                    topic: partition.id.topic.to_string(),
                    partition: partition.id.partition,
                    first: dropped.offsets.start,
                    last: if end == Dropped::UNKNOWN_END { Offset::NONE } else { end.plus(-1) },
                    timestamp: dropped.at,
                    ..Default::default()
                });
            }
        }
        records
    }
}
