//! Offsets, epochs, ids and timestamps: each has its own type, so that they cannot be mixed up.

use std::fmt;

macro_rules! numbers {
    ($( $(#[$doc:meta])* $name:ident($inner:ty); )*) => { $(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl From<$inner> for $name {
            fn from(value: $inner) -> Self {
                Self(value)
            }
        }
    )* };
}

numbers! {
    /// The position of a record in its partition, from 0.
    Offset(i64);
    /// The leader epoch of a partition; grows with each election (KIP-101). -1 is "none".
    LeaderEpoch(i32);
    /// The version of a partition's state in the metadata; grows with each change (KIP-497).
    PartitionEpoch(i32);
    /// The number of a partition in its topic, from 0.
    PartitionIndex(i32);
    /// The id of a broker or controller (`node.id`). -1 is "none".
    NodeId(i32);
    /// The epoch of a broker, assigned by the controller at each registration.
    BrokerEpoch(i64);
    /// The id of an idempotent or transactional producer (KIP-98). -1 is "none".
    ProducerId(i64);
    /// The epoch of a producer; a higher one fences the lower ones. -1 is "none".
    ProducerEpoch(i16);
    /// The sequence number of a producer's record on a partition; wraps from 2^31-1 to 0. -1 is "none".
    Sequence(i32);
    /// Milliseconds since the Unix epoch. -1 is "none".
    Timestamp(i64);
}

impl Offset {
    /// The sentinel for "no offset".
    pub const NONE: Self = Self(-1);

    /// Returns this offset plus `records`.
    pub const fn plus(self, records: i64) -> Self {
        Self(self.0 + records)
    }
}

impl LeaderEpoch {
    /// The sentinel for "no leader epoch".
    pub const NONE: Self = Self(-1);
}

impl NodeId {
    /// The sentinel for "no node", as in a partition without a leader.
    pub const NONE: Self = Self(-1);
}

impl ProducerId {
    /// The value in batches from a non-idempotent producer.
    pub const NONE: Self = Self(-1);

    /// Returns true for a real producer id, false for the "none" sentinel.
    pub const fn is_some(self) -> bool {
        self.0 >= 0
    }
}

impl ProducerEpoch {
    /// The value in batches from a non-idempotent producer.
    pub const NONE: Self = Self(-1);
}

/// The id and epoch of a transactional producer (Kafka's `ProducerIdAndEpoch`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProducerIdAndEpoch {
    /// The producer id.
    pub id: ProducerId,
    /// The producer epoch.
    pub epoch: ProducerEpoch,
}

impl ProducerIdAndEpoch {
    /// Returns whether the epoch can no longer be bumped. The largest epoch is reserved for fencing.
    pub const fn is_exhausted(self) -> bool {
        self.epoch.0 >= i16::MAX - 1
    }

    /// Returns the producer with the next epoch.
    pub const fn next_epoch(self) -> Self {
        Self { id: self.id, epoch: ProducerEpoch(self.epoch.0.saturating_add(1)) }
    }
}

impl Sequence {
    /// The value in batches from a non-idempotent producer.
    pub const NONE: Self = Self(-1);

    /// Returns this sequence number plus `records`, wrapping past 2^31-1 to 0 (`DefaultRecordBatch.incrementSequence`).
    pub const fn plus(self, records: i32) -> Self {
        Self((self.0 as u32).wrapping_add(records as u32) as i32 & i32::MAX)
    }
}

impl Timestamp {
    /// The sentinel for "no timestamp".
    pub const NONE: Self = Self(-1);

    /// Returns this timestamp plus `ms` milliseconds, saturating.
    pub const fn plus_ms(self, ms: i64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Returns the milliseconds from `earlier` to this timestamp; negative if `earlier` is the later one.
    pub const fn ms_since(self, earlier: Self) -> i64 {
        self.0.saturating_sub(earlier.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sequence_wraps_to_zero() {
        assert_eq!(Sequence(i32::MAX).plus(1), Sequence(0));
        assert_eq!(Sequence(i32::MAX - 1).plus(3), Sequence(1));
        assert_eq!(Sequence(5).plus(2), Sequence(7));
    }
}
