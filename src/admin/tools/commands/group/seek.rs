//! `ottla group seek` (`kafka-consumer-groups --reset-offsets`).

mod target;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use client::ClientError;
use client::admin;
use client::admin::coordinators::take;
use client::admin::groups::{self, ListedGroup};
use client::cluster::{Cluster, CoordinatorType};
use client::consumer::offsets;
use client::leaders::{self, Results};
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};
use serde::Serialize;
use sorting::Collect as _;

use crate::commands::completion;
use crate::frame::error::{ErrorReport, ToolError};
use crate::frame::report::{DRY_RUN, Report, Table, note};
use crate::frame::selection::{self, TopicPartitions};
use crate::queries::group::offsets::MAY_BE_HIDDEN;
use crate::queries::group::{self, share};
use crate::queries::rights;
use target::Target;

/// How often `--wait` looks at the group. An application may be down for less than a second.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The size of the records of one commit. It is just below the default `max.message.bytes` of `__consumer_offsets`.
const MAX_COMMIT_BYTES: usize = 1_000_000;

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
    /// Waits until the group has no members, and then computes and commits the offsets.
    ///
    /// Start this command, and then restart the application. All its instances must be down at the same moment.
    /// Consumers that use assign() are not members, so this cannot wait for them: stop them first.
    #[arg(long, conflicts_with = "export")]
    wait: bool,
    /// Shows the new offsets and changes nothing. The group may have members.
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
    /// True if the group has members, which only `--dry-run` and `--export` allow.
    has_members: bool,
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

/// The offsets of a group before and after a reset.
struct Plan {
    /// The group, if it exists.
    group: Option<ListedGroup>,
    old: Offsets,
    new: Offsets,
}

type Offsets = BTreeMap<TopicPartition, i64>;

pub async fn seek(cluster: &mut Cluster, args: &SeekArgs) -> Result<Report, ToolError> {
    // Read the file only once, because it may be a pipe.
    let listed = args.target.listed_offsets(&args.group)?;
    let mut plan = Plan::make(cluster, args, listed.as_ref()).await?;
    if args.dry_run || (args.wait && plan.running_group().is_some()) {
        // With `--wait`, a missing right should show before the application is stopped.
        plan.check_rights(cluster).await?;
    }
    if args.wait && plan.running_group().is_none() && !plan.is_share(args) {
        note(format!(
            "group {} has no members to wait for; --wait cannot wait for consumers that use assign(), and if one is \
             running, its next commit undoes the reset",
            args.group
        ));
    }
    if args.dry_run || args.export {
        return Ok(plan.report(args, Results::new()));
    }
    loop {
        if let Some(group) = plan.running_group() {
            if !args.wait {
                let message = format!("group {} is {}: stop its members first, or add --wait", group.name, group.state);
                return Err(ToolError::kafka(ErrorCode::NonEmptyGroup, message));
            }
            note(format!("waiting until group {} has no members: stop or restart the application", group.name));
            wait_until_empty(cluster, group).await?;
        } else {
            let results = plan.commit(cluster, args).await?;
            // A member may have joined first. Try again only if no offset has moved, or a shift would be made twice.
            let is_too_late = results.values().all(|result| result.as_ref().is_err_and(is_refused_for_members));
            if !(args.wait && is_too_late) {
                return Ok(plan.report(args, results));
            }
            host::task::sleep(POLL_INTERVAL).await;
        }
        plan = Plan::make(cluster, args, listed.as_ref()).await?;
    }
}

fn is_refused_for_members(error: &ClientError) -> bool {
    [ErrorCode::UnknownMemberId, ErrorCode::RebalanceInProgress, ErrorCode::NonEmptyGroup]
        .iter()
        .any(|it| error.is(*it))
}

/// Returns once the group has no members, is deleted, or has changed its type.
async fn wait_until_empty(cluster: &mut Cluster, group: &ListedGroup) -> Result<(), ToolError> {
    let mut group = group.clone();
    loop {
        host::task::sleep(POLL_INTERVAL).await;
        group.coordinator = cluster.coordinator(CoordinatorType::Group, &group.name).await?;
        let description = take(&mut groups::describe(cluster, &[&group], false).await?, &group.name).proven()?;
        if description.is_none_or(|description| description.members.is_empty()) {
            return Ok(());
        }
    }
}

impl Plan {
    async fn make(cluster: &mut Cluster, args: &SeekArgs, listed: Option<&Offsets>) -> Result<Self, ToolError> {
        let group = group::find(cluster, &args.group).await?;
        if let Some(group) = &group
            && args.share
            && !group.is_share()
        {
            return Err(ToolError::Usage(format!("--share: group {} is a {} group", group.name, group.r#type)));
        }
        let selected = match args.partitions.as_slice() {
            [] => None,
            arguments => Some(selection::select(cluster, arguments).await?),
        };
        let needs_all = selected.is_none() && !args.target.has_own_partitions();
        let old = current_offsets(cluster, group.as_ref(), needs_all).await?;
        let new = args.target.offsets(cluster, listed, selected, &old).await?;
        if new.is_empty() {
            return Err(ToolError::Usage("the group has no committed offsets: specify the topics".into()));
        }
        Ok(Self { group, old, new })
    }

    /// Returns the group if it has members.
    fn running_group(&self) -> Option<&ListedGroup> {
        self.group.as_ref().filter(|group| !group.is_empty())
    }

    fn is_share(&self, args: &SeekArgs) -> bool {
        args.share || self.group.as_ref().is_some_and(ListedGroup::is_share)
    }

    async fn check_rights(&self, cluster: &mut Cluster) -> Result<(), ToolError> {
        if let Some(group) = &self.group {
            rights::on_group(group, AclOperation::Read)?;
        }
        let topics = Vec::from_iter(leaders::by_topic(self.new.keys()).keys().map(ToString::to_string));
        rights::on_topics(cluster, &topics, AclOperation::Read).await?.into_values().collect()
    }

    async fn commit(&self, cluster: &mut Cluster, args: &SeekArgs) -> Result<Results<()>, ToolError> {
        let all_fail = |offsets: &Offsets, error: ClientError| {
            offsets.keys().map(|partition| (partition.clone(), Err(error.clone()))).collect_map()
        };
        if self.is_share(args) {
            return match share::seek(cluster, &args.group, &self.new).await {
                Err(error) if is_refused_for_members(&error) => Ok(all_fail(&self.new, error)),
                results => Ok(results?),
            };
        }
        let mut results = Results::new();
        let mut failure = None;
        for piece in pieces(&args.group, &self.new) {
            if failure.is_none() {
                match offsets::commit(cluster, &args.group, None, &piece).await {
                    Ok(committed) => results.extend(committed),
                    Err(error) if results.is_empty() => return Err(error.into()),
                    // Go on to the report, which must say which offsets have moved.
                    Err(error) => failure = Some(error),
                }
            }
            if let Some(error) = &failure {
                results.extend(all_fail(&piece, error.clone()));
            }
        }
        Ok(results)
    }

    fn report(&self, args: &SeekArgs, mut results: Results<()>) -> Report {
        let offset = |(partition, offset): (&TopicPartition, &i64)| NewOffset {
            topic: partition.topic.to_string(),
            partition: partition.partition.0,
            old_offset: self.old.get(partition).copied(),
            new_offset: *offset,
            error: results.remove(partition).and_then(Result::err).as_ref().map(ErrorReport::from),
        };
        let offsets: Vec<NewOffset> = self.new.iter().map(offset).collect();
        let has_failures = offsets.iter().any(|offset| offset.error.is_some());
        let text = match (args.export, args.dry_run) {
            (true, _) => csv(&offsets),
            (false, true) => table(&offsets) + DRY_RUN,
            (false, false) => table(&offsets),
        };
        let has_members = self.running_group().is_some();
        let mut warnings = Vec::new();
        if has_members && !args.export && !args.wait {
            warnings.push(format!("group {} has members: its offsets can be reset only while it has none", args.group));
        }
        let is_dry_run = args.dry_run || args.export;
        let output = NewOffsets { group: args.group.clone(), is_dry_run, has_members, offsets };
        Report::new(text, &output).with_warnings(warnings).failed_if(has_failures)
    }
}

/// Splits offsets into commits that are small enough. A coordinator writes each commit as one batch.
fn pieces(group: &str, offsets: &Offsets) -> Vec<Offsets> {
    /// An upper bound on the size of an offset's record, without the names of the group and the topic.
    const RECORD_BYTES: usize = 64;
    let mut pieces = Vec::new();
    let mut piece = Offsets::new();
    let mut bytes = 0;
    for (partition, offset) in offsets {
        let record_bytes = group.len() + partition.topic.len() + RECORD_BYTES;
        if bytes + record_bytes > MAX_COMMIT_BYTES {
            pieces.push(std::mem::take(&mut piece));
            bytes = 0;
        }
        piece.insert(partition.clone(), *offset);
        bytes += record_bytes;
    }
    pieces.push(piece);
    pieces
}

/// Returns the committed offsets of a group, or the start offsets of a share group. A group that does not exist has
/// none. If `needs_all` is true, fails if the group also has offsets in topics that the login may not describe.
async fn current_offsets(
    cluster: &mut Cluster,
    group: Option<&ListedGroup>,
    needs_all: bool,
) -> Result<Offsets, ToolError> {
    let Some(group) = group else { return Ok(Offsets::new()) };
    let name = &group.name;
    let Some(found) = take(&mut admin::offsets::of(cluster, &[group]).await, name).proven()? else {
        return Ok(Offsets::new());
    };
    if needs_all && found.has_hidden_topics == Some(true) {
        let message = format!("group {name} has offsets in topics that this login may not describe");
        let advice = "name the topics, as in `ottla group seek GROUP TOPIC`, or use a login with rights on them all";
        return Err(ToolError::kafka(ErrorCode::TopicAuthorizationFailed, format!("{message}; {advice}")));
    }
    if needs_all && found.has_hidden_topics.is_none() && !admin::offsets::may_describe_any_topic(cluster).await? {
        cluster.missing().add_detail(format!("any offsets of group {name} that ACLs hide"), &MAY_BE_HIDDEN);
    }
    Ok(found.select(|_| true)?)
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
    let text = crate::frame::input::text(file)?;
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
