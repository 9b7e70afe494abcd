//! Stops repairing a part of a log that is damaged again after every repair. Such repairs are costly: each one copies
//! up to a segment, and keeps the damaged file on the disk.
//!
//! Repairs are counted separately for each *place*: a segment, or a range of missing offsets. So a replica that is
//! damaged often, but in different places, keeps being repaired.

use std::collections::BTreeMap;
use std::fmt;

use host::clock::Instant;
use model::Offset;
use replication::follower::TopicIdPartition;

/// The number of repairs that one place gets.
const MAX_REPAIRS: u32 = 10;
/// The count of a place is forgotten this long after its last repair.
const MEMORY_MS: u64 = 3_600_000;

/// What was repaired in a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// The segment with this base offset.
    Segment(Offset),
    /// The hole that begins at this offset.
    Hole(Offset),
}

/// A place that is damaged again, although it has been repaired the maximum number of times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Recurring(pub(super) Place);

/// The recent repairs on this broker.
#[derive(Default)]
pub(super) struct Recurrences(BTreeMap<(TopicIdPartition, Place), Repaired>);

struct Repaired {
    times: u32,
    last: Instant,
}

impl Recurrences {
    pub(super) fn count(&mut self, replica: TopicIdPartition, place: Place, now: Instant) {
        let repaired = self.0.entry((replica, place)).or_insert(Repaired { times: 0, last: now });
        repaired.times += 1;
        repaired.last = now;
    }

    /// Checks that the place may be repaired once more.
    pub(super) fn check(&self, replica: TopicIdPartition, place: Place) -> Result<(), Recurring> {
        match self.0.get(&(replica, place)) {
            Some(repaired) if repaired.times >= MAX_REPAIRS => Err(Recurring(place)),
            _ => Ok(()),
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.0.retain(|_, repaired| now < repaired.last.plus_ms(MEMORY_MS));
    }

    pub(super) fn forget(&mut self, replica: TopicIdPartition) {
        self.0.retain(|(key, _), _| *key != replica);
    }
}

impl fmt::Display for Recurring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, offset) = match self.0 {
            Place::Segment(base) => ("segment", base),
            Place::Hole(first) => ("batch", first),
        };
        write!(f, "the {what} at offset {offset} is damaged again after {MAX_REPAIRS} repairs")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_place_that_recurs_is_given_up_and_only_for_a_time() {
        let replica = (model::TopicId::default(), 0.into());
        let place = Place::Segment(Offset(5));
        let mut now = host::clock::monotonic();
        let mut recurrences = Recurrences::default();
        for _ in 0..MAX_REPAIRS {
            assert_eq!(recurrences.check(replica, place), Ok(()));
            recurrences.count(replica, place, now);
            now = now.plus_ms(MEMORY_MS - 1);
            recurrences.expire(now);
        }
        assert_eq!(recurrences.check(replica, place), Err(Recurring(place)));
        assert_eq!(recurrences.check(replica, Place::Segment(Offset(6))), Ok(()));
        assert_eq!(recurrences.check((replica.0, 1.into()), place), Ok(()));
        recurrences.expire(now.plus_ms(1));
        assert_eq!(recurrences.check(replica, place), Ok(()));
    }
}
