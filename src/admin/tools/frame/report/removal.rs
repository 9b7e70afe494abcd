//! What a change removes from a topic, as JSON and in words.

use serde::Serialize;

use super::{counted, first_few};
use crate::frame::units::format_size;

/// The records that a change removes from a topic.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Removal {
    pub topic: String,
    pub cause: Cause,
    /// The number of removed offsets; null if unknown. It may exceed the number of records, because it includes
    /// transaction markers and offsets that compaction has emptied.
    pub records: Option<i64>,
    /// The size of the removed records, on the leaders and in remote storage; null if unknown.
    pub bytes: Option<i64>,
    /// True if `bytes` is an estimate. If only part of a partition is removed, its size is estimated from the average
    /// record size.
    pub is_estimate: bool,
    /// How many of `records` a new retention may leave readable for now, because brokers delete only whole segments.
    pub deferred_records: i64,
    /// The groups that have not read all of these records; null if that is unknown.
    pub unread: Option<Vec<UnreadRecords>>,
}

/// Why records are removed. For `compaction`, the numbers are upper limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[cfg_attr(test, schemars(rename = "RemovalCause"))]
pub enum Cause {
    Deletion,
    Trim,
    Retention,
    Compaction,
}

/// The removed records that a group has not read.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UnreadRecords {
    pub group: String,
    pub records: i64,
}

impl Removal {
    /// Returns true unless it is known that no record is removed.
    fn may_lose_records(&self) -> bool {
        self.records != Some(0)
    }

    /// Says what is removed; `None` if nothing is.
    pub fn warning(&self, is_dry_run: bool) -> Option<String> {
        if !self.may_lose_records() {
            return None;
        }
        let subject = match self.cause {
            Cause::Deletion => "the deletion",
            Cause::Trim => "the trim",
            Cause::Retention => "the new retention",
            Cause::Compaction => "compaction keeps only the latest record of each key, and",
        };
        let verb = match (is_dry_run, self.deferred_records) {
            (true, 0) => "would remove",
            (false, 0) => "removes",
            (true, _) => "would expire",
            (false, _) => "expires",
        };
        let start = format!("topic {}: {subject} {verb}", self.topic);
        let Some(records) = self.records else {
            return Some(format!("{start} an unknown number of records: the brokers do not tell enough"));
        };
        let bound = if self.cause == Cause::Compaction { "up to " } else { "" };
        let size = match self.bytes {
            Some(bytes) if self.is_estimate => format!("about {}", format_size(bytes)),
            Some(bytes) => format_size(bytes),
            None => "size unknown".to_owned(),
        };
        let groups = match self.unread.as_deref() {
            Some([]) => String::new(),
            Some(unread) => {
                let groups = unread.iter().map(|it| format!("group {} ({})", it.group, counted(it.records, "record")));
                format!("; not yet read by {}", first_few(groups))
            }
            None => "; it is not known which groups have read them".to_owned(),
        };
        Some(format!("{start} {bound}{} ({size}){groups}{}", counted(records, "record"), self.timing(records)))
    }

    /// Says which of the records that a new retention expires go now, and which later.
    fn timing(&self, records: i64) -> String {
        let until = "until their segment has rolled and all of it has expired";
        match (records - self.deferred_records, self.deferred_records) {
            (_, 0) => String::new(),
            (0, _) => format!("; brokers delete only whole segments, so they may all stay readable {until}"),
            (now, later) => {
                format!("; about {now} go at the next retention check, and {later} may stay readable {until}")
            }
        }
    }
}
