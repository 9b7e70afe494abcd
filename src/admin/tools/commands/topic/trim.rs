//! `ottla topic trim` (`DeleteRecordsCommand`).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use client::ClientError;
use client::cluster::Cluster;
use client::leaders::{self, LATEST};
use client::protocol::topic_name;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use model::acl::AclOperation;
use model::{ErrorCode, TopicName, TopicPartition};
use serde::Deserialize;
use sorting::Collect as _;

use super::alter::Outcomes;
use crate::commands::completion;
use crate::frame::error::ToolError;
use crate::frame::previewed::Values;
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::frame::selection::{self, TopicPartitions};
use crate::queries::configs::{self, Configs, Resource};
use crate::queries::consequences::Forecast;
use crate::queries::{rights, rule};

/// In a DeleteRecords request, this offset stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

const POLICY: &str = "cleanup.policy";

/// The options of `ottla topic trim`.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("end").args(["to_offset", "all", "offset_json_file"]).required(true))]
pub struct TrimArgs {
    /// The topics, by name or by a pattern such as 'orders-*'. Write orders:0,2 to select partitions.
    #[arg(value_name = "TOPIC[:PARTITION,...]", add = completion::topics(), required_unless_present = "offset_json_file")]
    pub(super) partitions: Vec<TopicPartitions>,
    /// Deletes the records before this offset.
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// Deletes all records.
    #[arg(long)]
    all: bool,
    /// A file with partitions and offsets, in the format of `kafka-delete-records`.
    #[arg(long, value_name = "FILE", conflicts_with = "partitions")]
    offset_json_file: Option<PathBuf>,
    /// Only checks whether the records could be deleted.
    #[arg(long)]
    dry_run: bool,
    /// The offsets that a dry run has shown, which replace those of the options.
    #[arg(skip)]
    pub(crate) previewed: Option<BTreeMap<TopicPartition, i64>>,
}

/// The contents of the file given with `--offset-json-file`.
#[derive(Debug, Deserialize)]
struct OffsetFile {
    partitions: Vec<PartitionOffset>,
}

#[derive(Debug, Deserialize)]
struct PartitionOffset {
    topic: String,
    partition: i32,
    offset: i64,
}

pub async fn trim(cluster: &mut Cluster, args: &TrimArgs) -> Result<Report, ToolError> {
    let mut offsets = match (&args.previewed, &args.offset_json_file) {
        (Some(offsets), _) => offsets.clone(),
        (None, Some(file)) => read(file)?,
        (None, None) => {
            let selected = selection::select(cluster, &args.partitions).await?;
            leaders::at(&selected, args.to_offset.unwrap_or(HIGH_WATERMARK))
        }
    };
    let checked = if args.dry_run { Some(check(cluster, &mut offsets).await?) } else { None };
    let mut forecast = Forecast::of_trim(cluster, &offsets).await;
    let results = match checked {
        Some(results) => results,
        None => delete(cluster, &offsets).await?,
    };
    let mut changes = Changes::new(args.dry_run);
    for (partition, result) in results {
        if result.is_err() {
            forecast.forget_partition(&partition);
        }
        changes.add(partition.to_string(), result);
    }
    changes.add_forecast(forecast.removals(), forecast.warnings());
    Ok(changes.report("trimmed").previewing(Values::Trim(offsets)))
}

async fn delete(
    cluster: &mut Cluster,
    offsets: &BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, Result<(), ToolError>>, ToolError> {
    let timeout_ms = cluster.timeout_ms();
    let build_request = |topics: BTreeMap<TopicName, Vec<i32>>| {
        let topic = |(topic, partitions): (TopicName, Vec<i32>)| {
            let partition = |partition: i32| {
                let offset = offsets.get(&TopicPartition::new(topic.clone(), partition)).copied().unwrap_or_default();
                DeleteRecordsPartition::default().with_partition_index(partition).with_offset(offset)
            };
            let partitions = partitions.into_iter().map(partition).collect();
            DeleteRecordsTopic::default().with_name(topic_name(&topic)).with_partitions(partitions)
        };
        let topics = topics.into_iter().map(topic).collect();
        DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms)
    };
    let parse_response = |response: DeleteRecordsResponse| {
        let results = response.topics.into_iter().flat_map(|topic| {
            let name = TopicName::from(topic.name.as_str());
            let partitions = topic.partitions.into_iter();
            partitions.map(move |it| (TopicPartition::new(name.clone(), it.partition_index), it.error_code, ()))
        });
        results.collect()
    };
    let results = leaders::call_leaders(cluster, offsets.keys().cloned(), build_request, parse_response).await?;
    let mut results = results.into_iter().map(|(partition, it)| (partition, it.map_err(ToolError::from))).collect_map();
    // The response has no field for the name of a rule, so look the rule up.
    let is_forbidden =
        |result: &Result<(), ToolError>| result.as_ref().is_err_and(|it| it.is(ErrorCode::PolicyViolation));
    if results.values().any(is_forbidden) {
        let protection = rule::Protection::read(cluster).await;
        for (partition, result) in &mut results {
            if is_forbidden(result)
                && let Err(error) = protection.check_trim(&partition.topic)
            {
                *result = Err(error);
            }
        }
    }
    Ok(results)
}

/// Returns what DeleteRecords would answer for each partition. In `offsets`, replaces [`HIGH_WATERMARK`] with the offset
/// that it stands for now.
async fn check(
    cluster: &mut Cluster,
    offsets: &mut BTreeMap<TopicPartition, i64>,
) -> Result<BTreeMap<TopicPartition, Result<(), ToolError>>, ToolError> {
    let names = Vec::from_iter(leaders::by_topic(offsets.keys()).keys().map(ToString::to_string));
    let topics = check_topics(cluster, &names).await?;
    let ends = leaders::list_offsets(cluster, &leaders::at(offsets.keys(), LATEST), false).await?;
    for (partition, offset) in offsets.iter_mut() {
        if let (HIGH_WATERMARK, Some(Ok(end))) = (*offset, ends.get(partition)) {
            *offset = *end;
        }
    }
    let check = |partition: &TopicPartition, end: Result<i64, ClientError>| {
        topics.get(&*partition.topic).cloned().transpose()?;
        let (offset, end) = (offsets.get(partition).copied().unwrap_or_default(), end?);
        match (HIGH_WATERMARK..=end).contains(&offset) {
            true => Ok(()),
            false => Err(ToolError::kafka(ErrorCode::OffsetOutOfRange, format!("the partition ends at {end}"))),
        }
    };
    Ok(ends.into_iter().map(|(partition, end)| (partition.clone(), check(&partition, end))).collect_map())
}

async fn check_topics(cluster: &mut Cluster, topics: &[String]) -> Result<Outcomes, ToolError> {
    let mut outcomes = rights::on_topics(cluster, topics, AclOperation::Delete).await?;
    let protection = rule::Protection::read(cluster).await;
    let resources = Vec::from_iter(topics.iter().map(|topic| Resource::topic(topic)));
    let described = configs::of_topics(cluster, "the cleanup policy", &resources, Some(&[POLICY])).await?;
    for (topic, described) in topics.iter().zip(described) {
        let Some(outcome @ Ok(())) = outcomes.get_mut(topic) else { continue };
        *outcome = if crate::queries::topic::is_internal(topic) {
            Err(ToolError::kafka(ErrorCode::InvalidTopicException, "internal topics cannot be trimmed"))
        } else {
            protection.check_trim(topic).and(check_policy(described.map(configs::values)))
        };
    }
    Ok(outcomes)
}

/// Fails if a topic is known to be only compacted.
fn check_policy(described: Option<Configs>) -> Result<(), ToolError> {
    let Some(policy) = described.and_then(|mut configs| configs.remove(POLICY)) else { return Ok(()) };
    // An empty cleanup policy also allows trimming (KIP-1161).
    if policy.contains("compact") && !policy.contains("delete") {
        return Err(ToolError::kafka(ErrorCode::PolicyViolation, "cleanup.policy does not include delete"));
    }
    Ok(())
}

fn read(file: &Path) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
    parse(crate::frame::input::text(file)?.as_bytes()).map_err(|reason| ToolError::file(file, reason))
}

fn parse(bytes: &[u8]) -> Result<BTreeMap<TopicPartition, i64>, String> {
    let file: OffsetFile = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    let mut offsets = BTreeMap::new();
    for PartitionOffset { topic, partition, offset } in file.partitions {
        let partition = TopicPartition::new(topic, partition);
        if offsets.insert(partition.clone(), offset).is_some() {
            return Err(format!("{partition} is listed twice"));
        }
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_two_offsets_for_a_partition_is_rejected() {
        let entry = |offset| format!(r#"{{"topic": "orders", "partition": 0, "offset": {offset}}}"#);
        let file = |entries: &[String]| format!(r#"{{"version": 1, "partitions": [{}]}}"#, entries.join(","));
        let expected = BTreeMap::from([(TopicPartition::new("orders", 0), 10)]);
        assert_eq!(parse(file(&[entry(10)]).as_bytes()), Ok(expected));
        let error = parse(file(&[entry(10), entry(1_000_000)]).as_bytes()).unwrap_err();
        assert_eq!(error, "orders-0 is listed twice");
    }
}
