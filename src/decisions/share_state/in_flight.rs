//! Reports the records that a share group has in flight on a leader, in an Ottla-specific tagged field of
//! DescribeCluster. Kafka's protocol has no way to report them, because only the partition leaders know the locks.

use model::own_tags;
use sorting::Order as _;
use wire::own_fields::OwnField;

/// The maximum number of ranges in a report.
pub const MAX_RANGES: usize = 100;

wire::schema! {
    /// Asks a broker for an [`InFlightReport`].
    message InFlightQuery versions 0-0, flexible 0+ {
        /// The share group.
        group: String, 0+;
    }

    /// The delivered but unfinished records of the topics that the client may describe.
    message InFlightReport versions 0-0, flexible 0+ {
        /// Their number.
        records: i64, 0+;
        /// How many of them are being delivered again, or wait for that.
        redeliveries: i64, 0+;
        /// Those with the most deliveries.
        ranges: Vec<InFlightRange>, 0+;
        /// The partitions that the report covers, as `TOPIC-PARTITION`: those that the group's members fetch from this
        /// leader.
        partitions: Vec<String>, 0+;
    }

    /// Consecutive records in the same state.
    struct InFlightRange {
        /// The topic.
        topic: String, 0+;
        /// The partition number.
        partition: i32, 0+;
        /// The first offset.
        first_offset: i64, 0+;
        /// The last offset.
        last_offset: i64, 0+;
        /// The delivery count.
        deliveries: i16, 0+;
        /// The member that holds the lock, if one does.
        member: Option<String>, 0+;
        /// True if the records wait for their dead letters to be written.
        is_archiving: bool, 0+;
    }
}

impl OwnField for InFlightQuery {
    const TAG: i32 = own_tags::IN_FLIGHT;
}

impl OwnField for InFlightReport {
    const TAG: i32 = InFlightQuery::TAG;
}

impl InFlightReport {
    /// Adds the report of other partitions.
    pub fn merge(&mut self, other: Self) {
        self.records = self.records.saturating_add(other.records);
        self.redeliveries = self.redeliveries.saturating_add(other.redeliveries);
        self.partitions.extend(other.partitions);
        self.ranges.extend(other.ranges);
        self.ranges.order_by_key(|range| std::cmp::Reverse(range.deliveries));
        self.ranges.truncate(MAX_RANGES);
    }
}
