//! The total lag of groups, in records and in seconds.

use std::collections::BTreeMap;

use client::admin::Answer;
use client::admin::coordinators::take;
use client::admin::groups::{self, ListedGroup};
use client::cluster::Cluster;
use host::task::compiled_once;
use serde::Serialize;

use super::offsets::{self, Progress};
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
    /// A number about which nothing is known.
    pub const UNKNOWN: Self = Self { value: 0, is_lower_bound: true };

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
    const UNKNOWN: Self = Self { records: Amount::UNKNOWN, seconds: None };

    /// Returns the total of a group; `None` if the group is known to read nothing. The total is a lower bound if a part
    /// of it is unknown. Otherwise a consumer that hangs before its first commit would seem to have caught up.
    pub fn of(progress: &Progress) -> Option<Self> {
        let has_gap = progress.gap.is_some();
        if progress.rows.is_empty() {
            return if has_gap { Some(Self::UNKNOWN) } else { None };
        }
        let mut records = Amount { value: 0, is_lower_bound: has_gap };
        let mut seconds = records;
        for row in progress.rows.values() {
            records.value = records.value.saturating_add(row.unread.value);
            records.is_lower_bound |= row.unread.is_lower_bound;
            let known = row.lag_seconds.unwrap_or(Amount::UNKNOWN);
            seconds.value = seconds.value.max(known.value);
            seconds.is_lower_bound |= known.is_lower_bound;
        }
        if seconds.value == 0 && progress.rows.values().any(|row| row.lag_seconds.is_none()) {
            return Some(Self { records, seconds: None });
        }
        Some(Self { records, seconds: Some(seconds) })
    }
}

/// Returns the lag of each group, on `topic` or on all topics. A group is omitted if it reads nothing there. With a
/// `topic`, it is also omitted if that is unknown, which [`Cluster::missing`] then says.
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
    let descriptions = groups::describe(cluster, &active, false).await?;
    let mut progress = offsets::progress(cluster, &Vec::from_iter(groups), &descriptions, topic).await?;
    let mut lags = BTreeMap::new();
    let mut refused = BTreeMap::<String, Vec<&str>>::new();
    for group in groups {
        match take(&mut progress, &group.name) {
            Answer::Known(progress) if topic.is_some() && progress.rows.is_empty() => continue,
            Answer::Known(progress) => {
                lags.extend(Lag::of(&progress).map(|lag| (group.name.clone(), lag)));
                continue;
            }
            Answer::Absent => continue,
            Answer::Unreachable(error) if error.is_transient() => {
                let what = format!("the lag of the groups of broker {}", group.coordinator);
                cluster.tolerate::<(), _>(what, Err(error))?;
            }
            Answer::Unreachable(error) => refused.entry(error.to_string()).or_default().push(&group.name),
            Answer::Hidden(_) => {
                refused.entry("this login cannot describe them".to_owned()).or_default().push(&group.name);
            }
        }
        if topic.is_none() {
            lags.insert(group.name.clone(), Lag::UNKNOWN);
        }
    }
    for (reason, names) in refused {
        match topic {
            Some(_) => {
                cluster.missing().add_entries(format!("the topics of these groups: {}", first_few(names)), &reason)
            }
            None => cluster.missing().add_detail(format!("the lag of these groups: {}", first_few(names)), &reason),
        }
    }
    Ok(lags)
}
