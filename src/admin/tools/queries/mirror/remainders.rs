//! The records that are only at the source after a stop, and the commands that save them.

use mirroring::{MirrorStatus, Remainder};
use model::InternalTopic;
use serde::Serialize;

use crate::frame::escapes::shell_word;

/// The registry's topic. It refuses producers, so its records must be imported as schemas.
const SCHEMAS: &str = InternalTopic::Schemas.name();

const EXPORT: &str = "schemas.json";

/// A range of offsets whose records exist only at the source, because the mirror stopped before it had copied them.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SourceRecords {
    topic: String,
    partition: i32,
    first_offset: i64,
    last_offset: i64,
    /// Set if the mirror's stop has aborted open transactions here, which the source may have committed later. Below
    /// this offset, only the records of those transactions are missing; the other records are here already. Null if the
    /// whole range is missing.
    repeats_below: Option<i64>,
    /// A command that saves these records from the source in a file for `ottla produce --from-json`. Add
    /// `--command-config` if the source needs TLS or a login.
    /// For `_schemas`, the command exports the source's schemas for `ottla schema import`.
    command: String,
}

/// Returns `None` if the source was not asked, or has not answered.
pub fn only_at_source(mirror: &MirrorStatus) -> Option<Vec<SourceRecords>> {
    let view = mirror.at_source.as_ref().filter(|view| view.problem.is_none())?;
    let source = shell_word(&mirror.settings.source);
    let mut all = Vec::new();
    for Remainder { topic, partition, from, end, repeats_below } in &view.remainders {
        let what = shell_word(&format!("{topic}:{partition}"));
        let file = shell_word(&format!("{topic}-{partition}.json"));
        let command = if topic == SCHEMAS {
            format!("ottla schema export -b {source} > {EXPORT}")
        } else {
            format!(
                "ottla consume {what} -b {source} --from {from} --until latest --isolation-level read_committed --json \
                 > {file}"
            )
        };
        let topic = topic.clone();
        all.push(SourceRecords {
            topic,
            partition: *partition,
            first_offset: *from,
            last_offset: end - 1,
            repeats_below: *repeats_below,
            command,
        });
    }
    Some(all)
}

/// Returns a line for each partition with such records, or one that says why they are not known.
pub fn warnings(mirror: &MirrorStatus) -> Vec<String> {
    let has_stopped_topics = mirror.topics.iter().any(|topic| topic.state.has_ended());
    if let Some(problem) = mirror.at_source.as_ref().and_then(|view| view.problem.as_ref())
        && has_stopped_topics
    {
        return vec![format!("the source may have records that are not here, and cannot be asked: {problem}")];
    }
    let line = |SourceRecords { topic, partition, first_offset, last_offset, repeats_below, command }| {
        let finding = match repeats_below {
            None => format!("the offsets {first_offset} to {last_offset} are only at the source"),
            Some(end) => format!(
                "the offsets {end} to {last_offset} are only at the source, and may commit transactions from offset \
                 {first_offset} on that the stop has aborted here; other records below {end} are here already"
            ),
        };
        if topic == SCHEMAS {
            return format!(
                "{topic}-{partition}: {finding}, and may hold new schemas (see docs/mirrors.md); import them with: \
                 {command} && ottla schema import {EXPORT}"
            );
        }
        format!("{topic}-{partition}: {finding}; save them with: {command}")
    };
    only_at_source(mirror).unwrap_or_default().into_iter().map(line).collect()
}
