//! What a replica reports of its log, for a comparison with others.

use model::Offset;
use wire::own_fields::{EpochStart, LogExtent, PartitionId};

use super::Partition;

/// The most leader epochs in a report. The latest ones are kept.
const MAX_EPOCHS: usize = 16;
/// The prefix of the file names of a segment at offset 0.
const FIRST_SEGMENT: &str = "00000000000000000000.";

impl Partition {
    pub(crate) fn extent(&self) -> LogExtent {
        let log = self.log();
        let leader_epoch = self.leader_epoch();
        let end = log.end_offset();
        let head = log.head();
        let mut epochs = Vec::new();
        for (epoch, start) in log.leader_epochs().entries() {
            // An epoch above the current leader epoch can only come from damage, so leave it out.
            if start < end && epoch <= leader_epoch {
                epochs.push(EpochStart { epoch, start, ..Default::default() });
            }
        }
        let lost_end = head.lost_end(end);
        LogExtent {
            id: PartitionId::new(self.topic_id, self.id.partition),
            leader_epoch,
            start: head.start,
            high_watermark: log.high_watermark(),
            end,
            epochs: epochs.split_off(epochs.len().saturating_sub(MAX_EPOCHS)),
            was_cut: lost_end.is_some(),
            was_emptied: end == Offset(0)
                && log.repair().files_set_aside().iter().any(|it| it.name.starts_with(FIRST_SEGMENT)),
            origin: LogExtent::origin_code(head.origin),
            lost_end: lost_end.map_or(0, |offset| offset.0),
            ..Default::default()
        }
    }
}
