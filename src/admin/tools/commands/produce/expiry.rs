//! Finds the partitions whose retention deletes what `ottla produce --from-json` has just written.
//!
//! Copied records keep their timestamps, and `retention.ms` counts from those. A broker deletes the segments at the start
//! of a log whose newest record has expired. So old records are safe for now if the partition also has a recent one.

use client::leaders;
use client::producer::Written;
use host::clock::now;
use model::{Timestamp, TopicPartition};

use crate::frame::connect::{command_line, connect};
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::report::first_few;
use crate::queries::configs::{self, Resource};

const POLICY: &str = "cleanup.policy";

const RETENTION_MS: &str = "retention.ms";

const TIMESTAMP_TYPE: &str = "message.timestamp.type";

/// The partitions that hold only expired records.
#[derive(Debug, Default)]
pub struct Expired {
    pub partitions: Vec<i32>,
    /// Says what becomes of the records, and how to keep them. It is empty if there are no such partitions.
    pub text: String,
}

/// Finds the written partitions that hold only expired records. `started` is when the command began to write.
///
/// # Errors
/// The topic's configs or offsets cannot be read.
pub async fn check(
    options: &Options,
    topic: &str,
    written: &[Written],
    started: Timestamp,
) -> Result<Expired, ToolError> {
    // Records without a timestamp have -1, and expire by the time of their segment's file.
    let is_before = |written: &Written, time: i64| (0..time).contains(&written.max_timestamp.0);
    if !written.iter().any(|written| is_before(written, started.0)) {
        return Ok(Expired::default());
    }
    let mut cluster = connect(options).await?;
    let keys = [POLICY, RETENTION_MS, TIMESTAMP_TYPE];
    let configs =
        configs::describe(&mut cluster, &[Resource::topic(topic)], Some(&keys)).await?.pop().unwrap_or_default();
    let value = |key: &str| configs.get(key).map_or("", String::as_str);
    let retention_ms: i64 = value(RETENTION_MS).parse().unwrap_or(-1);
    if retention_ms < 0 || !value(POLICY).contains("delete") || value(TIMESTAMP_TYPE) == "LogAppendTime" {
        return Ok(Expired::default());
    }
    let oldest_kept = now().0.saturating_sub(retention_ms);
    let old = written.iter().filter(|written| is_before(written, oldest_kept));
    let old = Vec::from_iter(old.map(|written| TopicPartition::new(topic, written.partition)));
    let mut expired = Vec::new();
    for (partition, first_kept) in leaders::list_offsets(&mut cluster, &leaders::at(&old, oldest_kept), false).await? {
        if first_kept? < 0 {
            expired.push(partition.partition.0);
        }
    }
    if expired.is_empty() {
        return Ok(Expired::default());
    }
    let names = first_few(expired.iter().map(|partition| format!("{topic}-{partition}")));
    let command = command_line(&cluster, &format!("config set --topic={topic} retention.ms=-1"));
    let text = format!(
        "expired: all records of {names} are older than retention.ms, so the broker deletes them at its next check\n\
         to keep them, run `{command}`, and write them again if they are gone\n"
    );
    Ok(Expired { partitions: expired, text })
}
