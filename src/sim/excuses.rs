//! The faults that Ottla shares with Apache Kafka and has yet to mend. No other place excuses one.
//!
//! Each has a row in "Not promised" of `docs/reliability.md`, and is recognized by its cause, not by its effects. No
//! checker is more lenient afterwards: if the effects cannot be judged, the run ends there, and counts as passed.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    /// The first batch that a partition has committed for a producer id has a sequence number above 0, and the leader
    /// refuses an earlier one (KAFKA-15591). Not for transactions of version 2.
    FirstBatchLost,
    /// A batch is refused, or stored out of sequence, and the batch that would place it has been deleted or compacted
    /// away. A replica that has copied the log since cannot know that one.
    ProducerForgotten,
    /// A leader's log starts below an offset that DeleteRecords has confirmed, and its broker has restarted or been
    /// fenced.
    TrimmedRecordsReturn,
    /// A replica has copied the log after compaction had removed a tombstone, and still has an older record of its key.
    TombstoneMissed,
    /// A replica has copied the log after compaction had removed a marker, and still has a batch of its transaction.
    MarkerMissed,
}

impl Excuse {
    pub const ALL: &[Self] = &[
        Self::FirstBatchLost,
        Self::ProducerForgotten,
        Self::TrimmedRecordsReturn,
        Self::TombstoneMissed,
        Self::MarkerMissed,
    ];

    pub fn text(self) -> &'static str {
        match self {
            Self::FirstBatchLost => "a new producer can never write its first batch",
            Self::ProducerForgotten => "a leader has forgotten a producer's batch with its records",
            Self::TrimmedRecordsReturn => "records return after DeleteRecords",
            Self::TombstoneMissed => "a replica misses a tombstone",
            Self::MarkerMissed => "a replica misses a marker",
        }
    }

    pub fn ends_the_run(self) -> bool {
        self != Self::TrimmedRecordsReturn
    }
}
