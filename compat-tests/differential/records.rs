//! Compares the records that groups write to `__consumer_offsets`, as `DumpLogSegments --offsets-decoder` prints them.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use super::client::Client;
use super::compare::difference;
use super::normalizer::Normalizer;
use super::{consumer_groups, groups, streams_groups};
use crate::kit::{Broker, Tools, dump_log};

/// Fields whose values depend on the time or on random ids.
const VOLATILE_FIELDS: &[&str] = &[
    "assignmentTimestamp",
    "commitTimestamp",
    "expireTimestamp",
    "currentStateTimestamp",
    "timestamp",
    "metadataHash",
];

/// A record: its type, and its key and value as text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OffsetsRecord {
    kind: String,
    line: String,
}

/// The records of each partition, in order.
pub type Partitions = BTreeMap<String, Vec<OffsetsRecord>>;

/// Runs the scenarios of consumer and streams groups, stops the broker, and decodes the records that it has written.
///
/// # Errors
/// `DumpLogSegments` cannot decode the records.
pub fn run(broker: Broker, tools: &Tools) -> Result<Partitions> {
    let mut client = Client::new(broker)?;
    client.start_part("groups");
    // Wait until all four partitions of `__consumer_offsets` are loaded. Each of these group ids maps to a different
    // partition.
    groups::wait_for_coordinators(&mut client, &["", "a", "b", "c"])?;
    consumer_groups::run_reproducible(&mut client)?;
    streams_groups::run_reproducible(&mut client)?;
    let (node, mut normalizer) = client.stop()?;
    let mut partitions = Partitions::new();
    for dir in node.log_dirs() {
        for folder in std::fs::read_dir(&dir)? {
            let folder = folder?.path();
            let name = folder.file_name().context("the path has no file name")?.to_string_lossy().into_owned();
            if name.starts_with("__consumer_offsets-") {
                partitions.insert(name, Vec::new());
            }
        }
        for (name, records) in &mut partitions {
            let file = dir.join(name).join("00000000000000000000.log").display().to_string();
            let args = ["--files", &file, "--offsets-decoder", "--print-data-log"];
            let output = tools.run(dump_log::MAIN, &args)?.ok()?;
            for line in output.lines().filter_map(|line| line.split_once(" key: ")) {
                records.push(parse_record(line.1, &mut normalizer).with_context(|| format!("in {name}: {}", line.1))?);
            }
        }
    }
    Ok(partitions)
}

fn parse_record(line: &str, normalizer: &mut Normalizer) -> Result<OffsetsRecord> {
    let (key, payload) = line.split_once(" payload: ").context("the line has no payload")?;
    let key: Value = serde_json::from_str(key)?;
    let kind = format!("type {}", key["type"].as_str().context("the key has no type")?);
    let payload = match payload.trim() {
        "<DELETE>" | "null" => Value::Null,
        payload => serde_json::from_str(payload)?,
    };
    let mut parts = Vec::new();
    for (name, mut value) in [("key", key), ("value", payload)] {
        strip_volatile(&mut value);
        parts.push(format!("{name} {}", normalizer.normalize(&value.to_string().replace("\\\"", "'"))));
    }
    // `DumpLogSegments` prints ids in base64, which the normalizer leaves unchanged, so mask them separately.
    Ok(OffsetsRecord { kind, line: ids(&parts.join(", ")) })
}

/// Replaces values that vary between runs, and sorts lists of structures.
fn strip_volatile(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            // If a downgraded group has to rebalance, Ottla stores it without a leader. Both brokers then load the
            // group with its first member as the leader, which is the one that Apache Kafka stores.
            if fields.get("leader") == Some(&Value::Null)
                && let Some(first) = fields.get("members").and_then(|members| members.pointer("/0/memberId")).cloned()
            {
                fields.insert("leader".to_owned(), first);
            }
            for (name, value) in fields.iter_mut() {
                // Keep 0 and -1, which mean that the field is unset.
                if VOLATILE_FIELDS.contains(&name.as_str()) && value.as_i64().is_some_and(|it| it != 0 && it != -1) {
                    *value = Value::from("SOME");
                } else {
                    strip_volatile(value);
                }
            }
            // Only ConsumerGroupRegularExpression values have both fields. Their `version` is the version of the
            // metadata image, which varies between runs, so mask it.
            if fields.contains_key("topics") && fields.contains_key("version") {
                fields.insert("version".to_owned(), Value::from("SOME"));
            }
        }
        Value::Array(values) => {
            values.iter_mut().for_each(strip_volatile);
            if values.iter().all(Value::is_object) {
                values.sort_by_cached_key(Value::to_string);
            }
        }
        _ => {}
    }
}

/// Replaces base64 ids of topics and members with one placeholder. The ids themselves are verified when responses are
/// compared.
fn ids(line: &str) -> String {
    let is_base64 = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    let mut out = String::new();
    for word in line.split_inclusive(|c: char| !is_base64(c)) {
        let bare = word.trim_end_matches(|c: char| !is_base64(c));
        let is_mixed_case =
            bare.bytes().any(|byte| byte.is_ascii_uppercase()) && bare.bytes().any(|byte| byte.is_ascii_lowercase());
        if bare.len() == 22 && is_mixed_case {
            out.push_str("ID");
            out.push_str(&word[bare.len()..]);
        } else {
            out.push_str(word);
        }
    }
    out
}

/// Compares the records of all partitions.
///
/// # Errors
/// The brokers wrote different records to a partition, or wrote them in a different order. The order of adjacent
/// records of the same type is ignored: Apache Kafka writes the member records of one operation in hash map order.
pub fn compare(expected: &Partitions, actual: &Partitions) -> Result<String> {
    ensure!(expected.keys().eq(actual.keys()), "expected partitions {:?}, got {:?}", expected.keys(), actual.keys());
    let (mut mismatches, mut total) = (Vec::new(), 0);
    for ((name, expected), actual) in expected.iter().zip(actual.values()) {
        let (expected, actual) = (ordered(expected), ordered(actual));
        total += actual.len();
        let found = difference(&expected, &actual);
        if !found.is_empty() {
            let first =
                expected.iter().zip(&actual).position(|(expected, actual)| expected != actual).unwrap_or_default();
            let around =
                |lines: &[String]| lines.iter().skip(first.saturating_sub(2)).take(6).cloned().collect::<Vec<_>>();
            let (expected, actual) = (around(&expected).join("\n    "), around(&actual).join("\n    "));
            mismatches.push(format!(
                "{name}:\n  {}\n  Apache Kafka:\n    {expected}\n  broker under test:\n    {actual}",
                found.join("\n  ")
            ));
        }
    }
    if !mismatches.is_empty() {
        bail!("{}", mismatches.join("\n"));
    }
    Ok(format!("both brokers wrote the same {total} records in the same order"))
}

fn ordered(records: &[OffsetsRecord]) -> Vec<String> {
    let mut lines = Vec::new();
    // Treat all tombstones as one type, so that adjacent tombstones are sorted together. If several members leave at
    // once, their tombstones are written member by member, and the order of the members varies.
    let kind =
        |it: &OffsetsRecord| if it.line.ends_with("value null") { "deleted".to_owned() } else { it.kind.clone() };
    for run in records.chunk_by(|one, next| kind(one) == kind(next)) {
        let mut run: Vec<String> = run.iter().map(|it| format!("{} {}", it.kind, it.line)).collect();
        run.sort();
        lines.append(&mut run);
    }
    lines
}
