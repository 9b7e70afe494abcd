//! The total lag of groups, in records and in seconds.

use std::collections::BTreeMap;

use client::cluster::Cluster;
use host::task::compiled_once;
use model::ErrorCode;
use serde::Serialize;

use super::list::ListedGroup;
use super::members;
use super::offsets::{self, PartitionOffset};
use crate::frame::error::ToolError;
use crate::frame::report::first_few;

/// A number, or a lower bound for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Amount {
    /// The number.
    pub value: i64,
    /// True if the real number may be higher.
    pub is_lower_bound: bool,
}

impl Amount {
    /// Returns the number, unless it is only a lower bound.
    pub fn complete(self) -> Option<i64> {
        if self.is_lower_bound { None } else { Some(self.value) }
    }

    /// Formats the number with `format`. A lower bound starts with "at least".
    pub fn text(self, format: impl FnOnce(i64) -> String) -> String {
        let number = format(self.value);
        if self.is_lower_bound { format!("at least {number}") } else { number }
    }
}

impl std::fmt::Display for Amount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text(|value| value.to_string()))
    }
}

/// The lag of a group over several partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// The sum of the lags in records.
    pub records: Amount,
    /// The highest lag in seconds; `None` if nothing is known about it.
    pub seconds: Option<Amount>,
}

impl Lag {
    /// The lag of a group whose offsets are unknown.
    const UNKNOWN: Self = Self { records: Amount { value: 0, is_lower_bound: true }, seconds: None };

    /// Returns the total of these partitions; `None` if there are none. The total is a lower bound if a part of it is
    /// unknown. Otherwise a consumer that hangs before its first commit would seem to have caught up.
    pub fn of(offsets: &[PartitionOffset]) -> Option<Self> {
        if offsets.is_empty() {
            return None;
        }
        let mut records = Amount::default();
        let mut seconds = Amount::default();
        for offset in offsets {
            match offset.unread {
                Some(unread) => records.value = records.value.saturating_add(unread),
                None => records.is_lower_bound = true,
            }
            if let Some(known) = offset.lag_seconds {
                seconds.value = seconds.value.max(known.value);
                seconds.is_lower_bound |= known.is_lower_bound;
            }
        }
        if offsets.iter().any(|offset| offset.lag_seconds.is_none()) {
            if seconds.value == 0 {
                return Some(Self { records, seconds: None });
            }
            seconds.is_lower_bound = true;
        }
        Some(Self { records, seconds: Some(seconds) })
    }

    /// Returns this lag as a lower bound, for a group that may read further partitions.
    fn at_least(mut self) -> Self {
        self.records.is_lower_bound = true;
        if let Some(seconds) = &mut self.seconds {
            seconds.is_lower_bound = true;
        }
        self
    }
}

/// Returns the lag of each group, on `topic` or on all topics. A group is omitted if it has neither offsets nor
/// assigned partitions there, or if the client may not describe it.
///
/// # Errors
/// A broker cannot be reached.
#[compiled_once]
pub async fn lags(
    cluster: &mut Cluster,
    groups: &[ListedGroup],
    topic: Option<&str>,
) -> Result<BTreeMap<String, Lag>, ToolError> {
    let active = Vec::from_iter(groups.iter().filter(|group| !group.is_empty()));
    let memberships = members::of(cluster, &active, false).await?;
    let mut progress = offsets::progress(cluster, &Vec::from_iter(groups), &memberships, topic).await?;
    let mut lags = BTreeMap::new();
    let mut hidden = Vec::new();
    for group in groups {
        let (mut lag, error) = match (progress.remove(&group.name), memberships.get(&group.name)) {
            (Some(Ok(offsets)), Some(Err(error))) => (Lag::of(&offsets).map(Lag::at_least), Some(error.clone())),
            (Some(Ok(offsets)), _) => (Lag::of(&offsets), None),
            (Some(Err(error)), _) => (None, Some(error)),
            (None, _) => continue,
        };
        match error {
            Some(error) if error.is_transient() => {
                let what = format!("the lag of the groups of broker {}", group.coordinator);
                cluster.tolerate::<(), _>(what, Err(error))?;
                // With a `topic`, leave the group out, because it is not even known whether the group reads that topic.
                if topic.is_none() {
                    lag = lag.or(Some(Lag::UNKNOWN));
                }
            }
            Some(error) if lag.is_none() && !error.is(ErrorCode::GroupIdNotFound) => hidden.push(&group.name),
            _ => {}
        }
        if let Some(lag) = lag {
            lags.insert(group.name.clone(), lag);
        }
    }
    if topic.is_some() && !hidden.is_empty() {
        let what = format!("the topics of these groups: {}", first_few(hidden));
        cluster.missing().add_entries(what, &"this login cannot describe them");
    }
    Ok(lags)
}
