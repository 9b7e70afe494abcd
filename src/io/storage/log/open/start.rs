//! Finds where a log starts when it is opened.
//!
//! Normally the log start offset is in the log's head file. A directory written by Apache Kafka or an earlier release
//! of Ottla has no such file. In that case this module, and no other, infers the start from the checkpoint, the leader
//! epochs and the first segment.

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
    /// The segments with these offsets are gone, but another replica may have the records. The records must not count
    /// as deleted: if this replica became the leader, it would make the other replicas delete them too.
    Lost(Range<Offset>),
    /// The segments with these offsets are gone, and there is no other replica. The log starts after these offsets.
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
            // The checkpoint has no checksum, so damage may have raised its start offset. If this replica then became
            // the leader, all replicas would delete records. So let the log start no later than its first leader epoch.
            (None, Some(from)) if config.is_replicated => options.log_start.min(from),
            (None, _) => options.log_start,
        };
        // Find the offset from which the log should have records. For a tiered log, that is no earlier than its first
        // leader epoch, because remote records are useless without their epochs. The first epoch may lie above the
        // stored start offset if a crash came after old epochs were removed, but before the new start was stored.
        let expected_from = match stored {
            Some(_) if config.tier.is_none() => Some(deleted_below),
            _ => first_epoch.map(|from| from.max(deleted_below)),
        };
        let before_segments = match (expected_from, first_base) {
            (Some(from), Some(base)) if from < base && config.tier.is_some() => BeforeSegments::Tiered(base),
            (Some(from), Some(base)) if from < base && config.is_replicated => BeforeSegments::Lost(from..base),
            // The first segment begins later than expected. That is a loss if the expected start is reliable: it comes
            // from the head file, or the shutdown was clean. Otherwise it comes from the epoch file, which after a
            // crash may not reflect the last deletion of segments.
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

/// Fails for a tiered log that has lost the leader epochs of the offsets below its first segment. Remote segments are
/// matched to a log by their epochs. So as a leader, such a log would conclude that its remote segments are not its
/// own, and delete them.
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
