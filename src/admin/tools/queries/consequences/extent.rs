//! Turns a change into the offsets and bytes that it removes from each partition.

use std::collections::BTreeMap;
use std::ops::Range;

use client::cluster::Cluster;
use client::leaders::{self, Results};
use model::TopicPartition;

use crate::frame::report::removal::Cause;
use crate::queries::inventory::{Extent, extents};

/// What a change does to a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    Deletion,
    /// Removes the records before an offset, or all if it is negative.
    Trim(i64),
    Retention(Limits),
    /// Turns compaction on, which may remove any record.
    Compaction,
    /// Changes the retention, but the old or the new limits cannot be read.
    Unknown,
}

/// The limits of retention that a change makes stricter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    pub ms: Option<i64>,
    pub bytes: Option<i64>,
    /// True if the segments in remote storage are deleted.
    pub drops_remote: bool,
}

impl Cut {
    pub fn cause(self) -> Cause {
        match self {
            Self::Deletion => Cause::Deletion,
            Self::Trim(_) => Cause::Trim,
            Self::Retention(_) | Self::Unknown => Cause::Retention,
            Self::Compaction => Cause::Compaction,
        }
    }

    /// Returns a change of configs that removes at least as much as each of the two.
    pub fn or(self, other: Self) -> Self {
        let lower = |a: Option<i64>, b: Option<i64>| a.into_iter().chain(b).min();
        match (self, other) {
            (Self::Retention(a), Self::Retention(b)) => Self::Retention(Limits {
                ms: lower(a.ms, b.ms),
                bytes: lower(a.bytes, b.bytes),
                drops_remote: a.drops_remote || b.drops_remote,
            }),
            (Self::Retention(_), _) => other,
            _ => self,
        }
    }
}

/// What is removed from a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removed {
    pub offsets: Range<i64>,
    pub bytes: Option<i64>,
    /// True if the result is an estimate that assumes records of equal size.
    pub is_estimate: bool,
    /// How many of the records may stay for now, because their segment also has records that are kept.
    pub deferred: i64,
}

impl Removed {
    pub fn records(&self) -> i64 {
        self.offsets.end - self.offsets.start
    }
}

/// Returns what is removed from each partition whose leader gives enough information.
pub async fn measure(cluster: &mut Cluster, cuts: &BTreeMap<TopicPartition, Cut>) -> BTreeMap<TopicPartition, Removed> {
    let partitions = Vec::from_iter(cuts.keys().cloned());
    let extents = extents(cluster, &partitions, true).await.unwrap_or_default();
    let now = host::clock::now().0;
    let mut oldest_kept = BTreeMap::new();
    for (partition, cut) in cuts {
        if let Cut::Retention(Limits { ms: Some(ms), .. }) = cut {
            // Negative timestamps have special meanings in ListOffsets.
            oldest_kept.insert(partition.clone(), now.saturating_sub(*ms).max(0));
        }
    }
    let first_kept = leaders::list_offsets(cluster, &oldest_kept, false).await.unwrap_or_default();
    let first_records =
        leaders::list_offsets(cluster, &leaders::at(oldest_kept.keys(), 0), false).await.unwrap_or_default();
    let mut all = BTreeMap::new();
    for ((partition, cut), extent) in cuts.iter().zip(extents) {
        let offset_in = |offsets: &Results<i64>| offsets.get(partition)?.as_ref().ok().copied();
        let mut first_kept = offset_in(&first_kept);
        // Compaction may have emptied the offsets at the start of the log. If the first record stays, nothing is lost.
        if first_kept >= Some(0) && first_kept == offset_in(&first_records) {
            first_kept = extent.start;
        }
        if let Some(removed) = removed(*cut, &extent, first_kept) {
            all.insert(partition.clone(), removed);
        }
    }
    all
}

/// Returns what the change `cut` removes from a partition, or `None` if too little is known. `first_kept` is the offset
/// of the first record that the new `retention.ms` keeps, or -1 if it keeps none.
fn removed(cut: Cut, extent: &Extent, first_kept: Option<i64>) -> Option<Removed> {
    let start = extent.start?;
    let end = extent.end?.max(start);
    let size = extent.bytes.map(|local| local + extent.remote_bytes().unwrap_or(0));
    let new_start = match cut {
        Cut::Deletion | Cut::Compaction | Cut::Trim(..0) => end,
        Cut::Trim(offset) => offset,
        Cut::Retention(_) | Cut::Unknown if start == end => end,
        Cut::Unknown => return None,
        Cut::Retention(limits) => {
            let mut new_start = start;
            if limits.ms.is_some() {
                new_start = if first_kept? < 0 { end } else { first_kept? };
            }
            if let Some(limit) = limits.bytes {
                let surplus = (size? - limit).max(0);
                new_start = new_start.max(start + share(end - start, surplus, size?));
            }
            if limits.drops_remote {
                new_start = new_start.max(extent.remote?.local_start_offset);
            }
            new_start
        }
    };
    let offsets = start..new_start.clamp(start, end);
    if offsets.is_empty() {
        return Some(Removed { offsets, bytes: Some(0), is_estimate: false, deferred: 0 });
    }
    let bytes = size.map(|size| share(size, offsets.end - start, end - start));
    Some(Removed { is_estimate: offsets.end < end, offsets, bytes, deferred: 0 })
}

/// Returns `amount * part / whole`.
pub fn share(amount: i64, part: i64, whole: i64) -> i64 {
    i64::try_from(i128::from(amount) * i128::from(part) / i128::from(whole.max(1))).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queries::topic::sizes::RemotePart;

    #[test]
    fn the_strictest_limit_decides_and_a_missing_fact_leaves_it_unknown() {
        let remote = RemotePart { size_bytes: Some(600), local_start_offset: 170, copy_lag_bytes: 0 };
        let extent = Extent { start: Some(100), end: Some(200), bytes: Some(400), remote: Some(remote) };
        let limits = |ms, bytes, drops_remote| Cut::Retention(Limits { ms, bytes, drops_remote });
        for (cut, first_kept, expected) in [
            (Cut::Deletion, None, Some((100, 1_000))),
            (Cut::Trim(-1), None, Some((100, 1_000))),
            (Cut::Trim(50), None, Some((0, 0))),
            (Cut::Trim(110), None, Some((10, 100))),
            (limits(Some(1), None, false), Some(-1), Some((100, 1_000))),
            (limits(Some(1), Some(750), false), Some(110), Some((25, 250))),
            (limits(Some(1), Some(5_000), false), Some(140), Some((40, 400))),
            (limits(None, None, true), None, Some((70, 700))),
            (limits(Some(1), None, false), None, None),
            (Cut::Unknown, None, None),
        ] {
            let found = removed(cut, &extent, first_kept).map(|it| (it.records(), it.bytes.unwrap()));
            assert_eq!(found, expected, "{cut:?}");
        }
        assert_eq!(removed(limits(None, Some(1), false), &Extent { bytes: None, ..extent }, None), None);
    }
}
