//! The topic configuration that applies to a log (`LogConfig`).

/// The topic configuration of a log. `Default` returns Kafka's defaults.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`: roll before a segment exceeds this size.
    pub segment_bytes: u64,
    /// `segment.ms`: roll when the segment's first batch is this much older than the batch being appended.
    pub segment_ms: i64,
    /// `segment.jitter.ms`: roll up to this much earlier, so that not all partitions roll at once.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: roll when an index reaches this size.
    pub segment_index_bytes: u64,
    /// `index.interval.bytes`: bytes of log between two index entries.
    pub index_interval_bytes: u64,
    /// `flush.messages`: sync after this many records.
    pub flush_messages: i64,
    /// True if a leader that is alone in its ISR syncs acks=all records before it commits them. Kafka never does.
    pub syncs_alone: bool,
    /// `flush.ms`: sync unsynced records at this interval.
    pub flush_ms: i64,
    /// `retention.bytes`: delete the oldest segments, but keep at least this many bytes; no limit if negative.
    pub retention_bytes: i64,
    /// `retention.ms`: delete segments whose newest record is older than this; no limit if negative.
    pub retention_ms: i64,
    /// `file.delete.delay.ms`: wait this long before removing a file that was renamed to `.deleted`.
    pub file_delete_delay_ms: i64,
    /// `cleanup.policy` contains `delete`.
    pub delete: bool,
    /// `cleanup.policy` contains `compact`.
    pub compact: bool,
    /// `min.cleanable.dirty.ratio`: compact when more than this share of the log is dirty.
    pub min_cleanable_ratio: f64,
    /// `min.compaction.lag.ms`: do not compact records younger than this.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: compact once a dirty record is older than this. In a compacted log, this also caps
    /// `segment.ms`, because a segment cannot be compacted until it has rolled.
    pub max_compaction_lag_ms: i64,
    /// `delete.retention.ms`: keep a tombstone for this long after it is first compacted. A transaction marker is kept
    /// equally long, starting when a compaction finds that all batches of its transaction are gone.
    pub delete_retention_ms: i64,
    /// `preallocate`: create each segment as a sparse file of `segment.bytes`.
    pub preallocate: bool,
    /// `producer.id.expiration.ms`, a broker configuration: expire producers that have been idle for this long.
    pub producer_expiration_ms: i64,
    /// True if the partition has other replicas, from which this one can be repaired.
    pub is_replicated: bool,
    /// True if a mirror copies this partition from another cluster. Retention then deletes nothing that the source
    /// still has.
    pub is_mirrored: bool,
    /// Set if the log is tiered (`UnifiedLog.remoteLogEnabled`).
    pub tier: Option<TierConfig>,
}

/// The configuration of a tiered log (KIP-405). `retention.bytes` and `retention.ms` then apply to both tiers together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TierConfig {
    /// `local.retention.bytes`, with -2 replaced by `retention.bytes`; no limit if negative.
    pub local_retention_bytes: i64,
    /// `local.retention.ms`, with -2 replaced by `retention.ms`; no limit if negative.
    pub local_retention_ms: i64,
    /// `remote.log.copy.disable`: the tier is read and expired, but gets no new segments (KIP-950).
    pub is_copy_disabled: bool,
    /// `remote.copy.lag.ms`, with -1 replaced by the local retention.
    pub copy_lag_ms: i64,
    /// `remote.copy.lag.bytes`, with -1 replaced by the local retention.
    pub copy_lag_bytes: i64,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            flush_messages: i64::MAX,
            syncs_alone: false,
            flush_ms: i64::MAX,
            retention_bytes: -1,
            retention_ms: 7 * 24 * 3_600_000,
            file_delete_delay_ms: 60_000,
            delete: true,
            compact: false,
            min_cleanable_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            delete_retention_ms: 86_400_000,
            preallocate: false,
            producer_expiration_ms: 86_400_000,
            is_replicated: false,
            is_mirrored: false,
            tier: None,
        }
    }
}

impl LogConfig {
    /// The maximum age of the active segment, without jitter (`LogConfig.maxSegmentMs`).
    pub(super) fn max_segment_ms(&self) -> i64 {
        if self.compact && self.max_compaction_lag_ms > 0 {
            self.max_compaction_lag_ms.min(self.segment_ms)
        } else {
            self.segment_ms
        }
    }

    /// A random jitter for the next roll, up to `segment.jitter.ms`.
    pub(super) fn random_jitter_ms(&self) -> i64 {
        match self.segment_jitter_ms.min(self.segment_ms) {
            max_jitter @ 1.. => host::random::below(max_jitter as u64) as i64,
            _ => 0,
        }
    }
}
