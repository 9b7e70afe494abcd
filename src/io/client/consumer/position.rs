//! The positions at which a consumer starts and stops reading each partition.

use std::collections::{BTreeMap, BTreeSet};

use host::clock::now;
use host::task::compiled_once;
use model::TopicPartition;

use crate::cluster::Cluster;
use crate::error::ClientError;
use crate::leaders::{self, EARLIEST, LATEST, Results};

/// A position that resolves to an offset in each partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// The first record.
    Earliest,
    /// The high watermark, or the last stable offset with `read_committed`.
    Latest,
    /// This offset.
    Offset(i64),
    /// The end offset minus this number.
    BeforeEnd(i64),
    /// The first record at or after a time, in milliseconds since the Unix epoch.
    Time(i64),
    /// The first record that is at most this many milliseconds old.
    Ago(i64),
}

impl Position {
    /// Resolves the position to an offset in each partition, clamped to the partition's start and end offsets.
    ///
    /// # Errors
    /// The client may not read a partition, or it has no leader. If the cluster accepts partial results, a partition
    /// without a leader is left out instead.
    #[compiled_once]
    pub async fn resolve(
        self,
        cluster: &mut Cluster,
        partitions: &BTreeSet<TopicPartition>,
        is_read_committed: bool,
    ) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
        let mut list = async |timestamp| {
            let timestamps = leaders::at(partitions, timestamp);
            let offsets: Results<i64> = leaders::list_offsets(cluster, &timestamps, is_read_committed).await?;
            leaders::tolerate(cluster, "the records", offsets)
        };
        let starts: BTreeMap<TopicPartition, i64> = list(EARLIEST).await?;
        let mut offsets: BTreeMap<TopicPartition, i64> = list(LATEST).await?;
        let offsets_for_time: BTreeMap<TopicPartition, i64> = match self {
            Self::Time(time) => list(time).await?,
            Self::Ago(ms) => list((now().0 - ms).max(0)).await?,
            _ => BTreeMap::new(),
        };
        let is_time = matches!(self, Self::Time(_) | Self::Ago(_));
        offsets.retain(|it, _| starts.contains_key(it) && (!is_time || offsets_for_time.contains_key(it)));
        for (partition, offset) in &mut offsets {
            let (start, end) = (starts.get(partition).copied().unwrap_or_default(), *offset);
            *offset = match self {
                Self::Earliest => start,
                Self::Latest => end,
                Self::Offset(offset) => offset.clamp(start, end.max(start)),
                Self::BeforeEnd(number) => end.saturating_sub(number).max(start),
                Self::Time(_) | Self::Ago(_) => {
                    offsets_for_time.get(partition).copied().filter(|offset| (0..end).contains(offset)).unwrap_or(end)
                }
            };
        }
        Ok(offsets)
    }
}
