//! `ottla group seek` (`kafka-consumer-groups --reset-offsets`).

mod target;

use std::collections::BTreeMap;
use std::path::Path;

use client::cluster::Cluster;
use client::consumer::offsets;
use client::leaders;
use model::TopicPartition;
use model::acl::AclOperation;
use serde::Serialize;

use super::list::{self, ListedGroup};
use super::share;
use crate::completion;
use crate::error::{ErrorReport, ToolError};
use crate::report::{DRY_RUN, Report, Table};
use crate::rights;
use crate::selection::{self, TopicPartitions};
use target::Target;

/// The options of `ottla group seek`.
#[derive(Debug, clap::Args)]
pub struct SeekArgs {
    /// The name of the group. The group does not have to exist yet.
    #[arg(add = completion::groups())]
    group: String,
    /// The topics; by default, all partitions that have a committed offset.
    ///
    /// Give names, or patterns such as 'orders-*'. Write orders:0,2 to select partitions.
    #[arg(value_name = "TOPIC[:PARTITION,...]", add = completion::topics())]
    pub(super) partitions: Vec<TopicPartitions>,
    #[command(flatten)]
    target: Target,
    /// Creates the group as a share group if it does not exist.
    #[arg(long)]
    share: bool,
    /// Shows the new offsets and changes nothing.
    #[arg(long)]
    dry_run: bool,
    /// Prints the new offsets in the CSV format that `--from-file` reads, and changes nothing.
    #[arg(long)]
    export: bool,
}

/// The output of `ottla group seek`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NewOffsets {
    group: String,
    /// True if nothing was changed, because of `--dry-run` or `--export`.
    is_dry_run: bool,
    offsets: Vec<NewOffset>,
}

/// The new committed offset of a partition.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct NewOffset {
    topic: String,
    partition: i32,
    /// The previously committed offset; null if there was none.
    old_offset: Option<i64>,
    new_offset: i64,
    /// The error, if the commit failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorReport>,
}

pub async fn seek(cluster: &mut Cluster, args: &SeekArgs) -> Result<Report, ToolError> {
    let is_dry_run = args.dry_run || args.export;
    let found = list::find(cluster, &args.group).await?;
    if let Some(group) = &found {
        if args.share && !group.is_share() {
            return Err(ToolError::Usage(format!("--share: group {} is a {} group", group.name, group.r#type)));
        }
        group.require_empty()?;
    }
    let is_share = args.share || found.as_ref().is_some_and(ListedGroup::is_share);
    let committed = current_offsets(cluster, &args.group, found.as_ref()).await?;
    let selected = match args.partitions.as_slice() {
        [] => None,
        arguments => Some(selection::select(cluster, arguments).await?),
    };
    let new = args.target.offsets(cluster, &args.group, selected, &committed).await?;
    if new.is_empty() {
        return Err(ToolError::Usage("the group has no committed offsets: specify the topics".into()));
    }
    if args.dry_run {
        rights::on_group(cluster, &args.group, AclOperation::Read).await?;
        for topic in leaders::by_topic(new.keys()).keys() {
            rights::on_topic(cluster, topic, AclOperation::Read).await?;
        }
    }
    let mut results = match (is_dry_run, is_share) {
        (true, _) => BTreeMap::new(),
        (false, true) => share::seek(cluster, &args.group, &new).await?,
        (false, false) => offsets::commit(cluster, &args.group, None, &new).await?,
    };
    let offset = |(partition, offset): (TopicPartition, i64)| NewOffset {
        topic: partition.topic.to_string(),
        partition: partition.partition.0,
        old_offset: committed.get(&partition).copied(),
        new_offset: offset,
        error: results.remove(&partition).and_then(Result::err).as_ref().map(ErrorReport::from),
    };
    let offsets: Vec<NewOffset> = new.into_iter().map(offset).collect();
    let has_failures = offsets.iter().any(|offset| offset.error.is_some());
    let text = match (args.export, args.dry_run) {
        (true, _) => csv(&offsets),
        (false, true) => table(&offsets) + DRY_RUN,
        (false, false) => table(&offsets),
    };
    Ok(Report::new(text, &NewOffsets { group: args.group.clone(), is_dry_run, offsets }).failed_if(has_failures))
}

/// Returns the committed offsets of a group, or the start offsets of a share group. `found` is the group's entry in the
/// list of groups, if the group exists.
async fn current_offsets(
    cluster: &mut Cluster,
    name: &str,
    found: Option<&ListedGroup>,
) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
    match found.is_some_and(ListedGroup::is_share) {
        true => share::start_offsets(cluster, name).await,
        false => Ok(offsets::committed(cluster, name).await?),
    }
}

fn csv(offsets: &[NewOffset]) -> String {
    let line = |offset: &NewOffset| format!("{},{},{}\n", offset.topic, offset.partition, offset.new_offset);
    offsets.iter().map(line).collect()
}

fn table(offsets: &[NewOffset]) -> String {
    let mut table = Table::new(["TOPIC", "PARTITION", "OLD OFFSET", "NEW OFFSET", "ERROR"]);
    for offset in offsets {
        table.row([
            offset.topic.clone(),
            offset.partition.to_string(),
            offset.old_offset.map(|offset| offset.to_string()).unwrap_or_default(),
            offset.new_offset.to_string(),
            offset.error.as_ref().map(|error| error.message.clone()).unwrap_or_default(),
        ]);
    }
    table.to_string()
}

/// Reads a file of `TOPIC,PARTITION,OFFSET` or `GROUP,TOPIC,PARTITION,OFFSET` lines. Lines for other groups are
/// skipped. `kafka-consumer-groups` exports both formats, with or without quotes.
fn read_file(file: &Path, group: &str) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
    let context = |reason: String| ToolError::Usage(format!("{}: {reason}", file.display()));
    let text = crate::input::text(file)?;
    let offsets = parse_lines(&text, group).map_err(context)?;
    if offsets.is_empty() {
        return Err(context(format!("it has no offsets for group {group}")));
    }
    Ok(offsets)
}

/// Parses the value of `--to-offsets`.
fn parse_list(list: &str, group: &str) -> Result<BTreeMap<TopicPartition, i64>, ToolError> {
    let lines = Vec::from_iter(list.split_whitespace()).join("\n");
    match parse_lines(&lines, group) {
        Ok(offsets) if !offsets.is_empty() => Ok(offsets),
        _ => Err(ToolError::Usage(format!("--to-offsets: {list:?} is not a list of TOPIC,PARTITION,OFFSET"))),
    }
}

fn parse_lines(text: &str, group: &str) -> Result<BTreeMap<TopicPartition, i64>, String> {
    let (mut offsets, mut width) = (BTreeMap::new(), None);
    for (line, number) in text.lines().zip(1..) {
        let invalid = || format!("line {number}: {line:?} is not TOPIC,PARTITION,OFFSET");
        // Spreadsheets may use `;` or a tab as the separator, and add empty rows and columns.
        let separators: &[char] = if line.contains(',') { &[','] } else { &[';', '\t'] };
        let mut fields: Vec<&str> = line.split(separators).map(|field| field.trim().trim_matches('"')).collect();
        while fields.pop_if(|field| field.is_empty()).is_some() {}
        if fields.is_empty() {
            continue;
        }
        // All lines must have the same number of fields. Otherwise `orders,0,1,500`, whose offset has a thousands
        // separator, would be read as GROUP,TOPIC,PARTITION,OFFSET, and skipped as belonging to another group.
        if *width.get_or_insert(fields.len()) != fields.len() {
            return Err(format!("line {number}: {line:?} has another number of fields than the lines before"));
        }
        let (topic, partition, offset) = match fields.as_slice() {
            [topic, partition, offset] => (topic, partition, offset),
            [line_group, topic, partition, offset] if *line_group == group => (topic, partition, offset),
            [_, _, _, _] => continue,
            _ => return Err(invalid()),
        };
        let partition: i32 = partition.parse().map_err(|_| invalid())?;
        let (partition, offset) = (TopicPartition::new(*topic, partition), offset.parse().map_err(|_| invalid())?);
        if offsets.insert(partition.clone(), offset).is_some_and(|other| other != offset) {
            return Err(format!("{partition} has two different offsets"));
        }
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exported_offsets_are_parsed_with_or_without_a_group_column() {
        let expected = BTreeMap::from([(TopicPartition::new("orders", 1), 7)]);
        assert_eq!(parse_lines("orders,1,7\n", "billing"), Ok(expected.clone()));
        let lines = "\"billing\",\"orders\",1,7\n\"other\",\"orders\",1,9\n";
        assert_eq!(parse_lines(lines, "billing"), Ok(expected));
        assert!(parse_lines("no plan at all", "billing").is_err());
    }

    #[test]
    fn no_line_of_a_spreadsheet_is_taken_for_that_of_another_group() {
        for text in ["t,0,5\nt,1,7,\n,,\n", "t;0;5\nt;1;7", "t\t0\t5\nt\t1\t7"] {
            assert_eq!(Vec::from_iter(parse_lines(text, "g").unwrap().into_values()), [5, 7]);
        }
        assert!(parse_lines("t,0,5\nt,1,\"1,500\"", "g").unwrap_err().starts_with("line 2"));
    }
}
