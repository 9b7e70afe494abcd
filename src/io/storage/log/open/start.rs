//! Finds where a log starts when it is opened.
//!
//! Normally the stored head has the start. A directory written by Apache Kafka or an earlier release has no stored
//! head. In that case this module, and no other, infers the start from the checkpoint, the leader epochs and the first
//! segment.

use std::ops::Range;

use model::Offset;
use replication::epochs::EpochCache;
use replication::head::Head;

use crate::log::{OpenError, OpenOptions, files};

/// What the files say of a log's start, before its segments are recovered.
#[derive(Default)]
pub(super) struct FoundStart {
    /// The records below this offset are deleted for certain.
    pub(super) deleted_below: Offset,
    /// What has become of the records between `deleted_below` and the first segment.
    pub(super) before_segments: BeforeSegments,
}

#[derive(Default)]
pub(super) enum BeforeSegments {
    /// There are no such records, as far as the files tell.
    #[default]
    Nothing,
    /// The records are in remote storage, up to this offset.
    Tiered(Offset),
    /// Their segments are gone, but another replica may have them. They must not count as deleted: if this replica
    /// became the leader, it would make the other replicas delete them too.
    Lost(Range<Offset>),
    /// Their segments are gone, and there is no other replica. The log starts after these offsets.
    Dropped(Range<Offset>),
}

impl FoundStart {
    pub(super) fn new(
        options: &OpenOptions,
        stored: Option<&Head>,
        epochs: &EpochCache,
        first_base: Option<Offset>,
    ) -> Self {
        let config = &options.config;
        let first_epoch = epochs.earliest().map(|(_, from)| from);
        let deleted_below = match (stored, first_epoch) {
            (Some(head), _) => head.start,
            // Limit the checkpointed start to the first epoch, because no checksum covers the checkpoint. If damage had
            // raised it, all replicas would delete records.
            (None, Some(from)) if config.is_replicated => options.log_start.min(from),
            (None, _) => options.log_start,
        };
        // A tiered log expects records only from its first epoch on. Remote records are useless without their leader
        // epochs, and the epochs may have been trimmed before the head was stored.
        let expected_from = match stored {
            Some(_) if config.tier.is_none() => Some(deleted_below),
            _ => first_epoch.map(|from| from.max(deleted_below)),
        };
        let before_segments = match (expected_from, first_base) {
            (Some(from), Some(base)) if from < base && config.tier.is_some() => BeforeSegments::Tiered(base),
            (Some(from), Some(base)) if from < base && config.is_replicated => BeforeSegments::Lost(from..base),
            // Report a loss only with a stored head or after a clean shutdown. After a crash, the epoch file may simply
            // be older than the last deletion.
            (Some(from), Some(base)) if from < base && (stored.is_some() || options.clean) => {
                BeforeSegments::Dropped(from..base)
            }
            _ => BeforeSegments::Nothing,
        };
        Self { deleted_below, before_segments }
    }

    /// Returns the base offset of the first segment, if the tier has records below it.
    pub(super) fn tier_end(&self) -> Option<Offset> {
        if let BeforeSegments::Tiered(end) = self.before_segments { Some(end) } else { None }
    }

    /// Returns the log start offset, from the first segment and the leader epochs that recovery has left.
    pub(super) fn settle(&self, options: &OpenOptions, first_base: Offset, epochs: &EpochCache) -> Offset {
        let readable_from = match epochs.earliest() {
            Some((_, from)) if options.config.tier.is_some() => from.min(first_base),
            _ => first_base,
        };
        self.deleted_below.max(readable_from)
    }
}

/// Refuses a tiered log that has lost the leader epochs of the offsets below its first segment. As a leader, such a log
/// would conclude that the remote segments belong to another history, and delete them.
pub(super) fn check_needs_no_epochs(
    options: &OpenOptions,
    stored: Option<&Head>,
    first_base: Option<Offset>,
) -> Result<(), OpenError> {
    let start = match (stored, &options.checkpoints) {
        (Some(head), _) => head.start,
        (None, Some((checkpoints, partition))) if checkpoints.has_log_start(partition) => options.log_start,
        (None, _) => return Ok(()),
    };
    if options.config.tier.is_none() || first_base.is_none_or(|base| base <= start) {
        return Ok(());
    }
    Err(OpenError::Corrupt(format!(
        "{} is missing or damaged, and the records that it describes are in remote storage: copy that file from another \
         replica, or move the partition's directory away if another broker leads it",
        files::EPOCHS
    )))
}

/// Returns the head of a log with these offsets, and the head that would survive a crash now.
pub(super) fn heads(options: &OpenOptions, stored: Option<Head>, offsets: Range<Offset>) -> (Head, Head) {
    let durable = stored.unwrap_or_else(|| {
        let mut inferred = Head::default();
        inferred.advance(if options.clean { offsets.start } else { offsets.start.min(options.log_start) });
        inferred
    });
    let mut head = durable.clone();
    head.advance(offsets.start);
    // The checkpoints are lowered before each truncation, so a log that ends below them has lost records.
    let checkpointed = options.high_watermark.max(options.recovery_point);
    if options.checkpoints.is_some() && offsets.end < checkpointed {
        head.had = head.had.max(Some(checkpointed));
    }
    (head, durable)
}
