//! The positions at which `ottla consume` starts and stops reading each partition.

use std::collections::{BTreeMap, BTreeSet};

use host::clock::now;
use model::TopicPartition;

use crate::cluster::Cluster;
use crate::error::ToolError;
use crate::leaders::{self, EARLIEST, LATEST, Results};
use crate::time::{parse_datetime, parse_duration};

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

impl std::str::FromStr for Position {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "earliest" | "beginning" => return Ok(Self::Earliest),
            "latest" | "end" => return Ok(Self::Latest),
            _ => {}
        }
        if let Some(time) = text.strip_prefix('@') {
            return match time.parse() {
                Ok(ms) => Ok(Self::Time(ms)),
                Err(_) => parse_duration(time).map(Self::Ago).or_else(|_| parse_datetime(time).map(Self::Time)),
            };
        }
        match text.parse::<i64>() {
            Ok(offset) if offset >= 0 => Ok(Self::Offset(offset)),
            Ok(offset) => Ok(Self::BeforeEnd(offset.saturating_neg())),
            Err(_) => Err("it must be earliest, latest, an offset, or a time such as @2h".to_owned()),
        }
    }
}

impl Position {
    /// Resolves the position to an offset in each partition, clamped to the partition's start and end offsets.
    ///
    /// # Errors
    /// The client may not read a partition, or it has no leader. If the cluster accepts partial results, a partition
    /// without a leader is left out instead.
    pub async fn resolve(
        self,
        cluster: &mut Cluster,
        partitions: &BTreeSet<TopicPartition>,
        is_read_committed: bool,
    ) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_are_parsed_from_names_offsets_and_times() {
        assert_eq!("earliest".parse(), Ok(Position::Earliest));
        assert_eq!("end".parse(), Ok(Position::Latest));
        assert_eq!("17".parse(), Ok(Position::Offset(17)));
        assert_eq!("-10".parse(), Ok(Position::BeforeEnd(10)));
        assert_eq!("@1769860800000".parse(), Ok(Position::Time(1_769_860_800_000)));
        assert_eq!("@2026-01-31T12:00:00".parse(), Ok(Position::Time(1_769_860_800_000)));
        assert_eq!("@2h".parse(), Ok(Position::Ago(7_200_000)));
        assert!("soon".parse::<Position>().is_err());
        assert!("@soon".parse::<Position>().is_err());
    }
}
