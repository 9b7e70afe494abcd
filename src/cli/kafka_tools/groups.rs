//! `kafka-consumer-groups` (`ConsumerGroupCommand`).

use anyhow::{Result, ensure};
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use tools::queries::{self, DescribedGroup};

use super::command::Command;
use super::{line, wait_for};
use crate::args::Bootstrap;

/// Lists, describes and deletes consumer groups, and resets their offsets.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("action").required(true).args(["list", "describe", "delete", "reset_offsets"]))]
#[command(group = clap::ArgGroup::new("topics").args(["topic", "all_topics"]))]
pub struct Groups {
    #[command(flatten)]
    bootstrap: Bootstrap,
    #[arg(long)]
    list: bool,
    #[arg(long)]
    describe: bool,
    #[arg(long)]
    delete: bool,
    #[arg(long, requires = "topics")]
    reset_offsets: bool,
    #[arg(long, required_unless_present_any = ["list", "all_groups"])]
    group: Option<String>,
    #[arg(long, conflicts_with_all = ["group", "delete", "reset_offsets"])]
    all_groups: bool,
    #[command(flatten)]
    view: View,
    #[command(flatten)]
    reset: Reset,
}

/// What `--describe` prints.
#[derive(Debug, clap::Args)]
#[group(multiple = false, conflicts_with_all = ["list", "delete", "reset_offsets"])]
struct View {
    /// Describes the offsets and the lag of each partition. This is the default.
    #[arg(long)]
    offsets: bool,
    /// Describes the members.
    #[arg(long)]
    members: bool,
    /// Describes the state and the coordinator.
    #[arg(long)]
    state: bool,
}

#[derive(Debug, clap::Args)]
#[group(conflicts_with_all = ["list", "describe", "delete"])]
struct Reset {
    #[arg(long)]
    topic: Vec<String>,
    #[arg(long)]
    all_topics: bool,
    #[arg(long)]
    to_earliest: bool,
    #[arg(long)]
    to_latest: bool,
    #[arg(long)]
    to_offset: Option<i64>,
    #[arg(long)]
    to_datetime: Option<String>,
    #[arg(long)]
    by_duration: Option<String>,
    #[arg(long, allow_negative_numbers = true)]
    shift_by: Option<i64>,
    /// Changes the offsets. The default is a dry run.
    #[arg(long, conflicts_with = "dry_run")]
    execute: bool,
    #[arg(long)]
    dry_run: bool,
}

impl Groups {
    pub async fn run(self) -> Result<String> {
        if self.delete {
            // Kafka's tool takes no patterns, but `group delete` does unless a group has exactly that name.
            if let Some(name) = self.group.as_ref().filter(|name| name.contains(['*', '?'])) {
                let mut cluster = wait_for(&self.bootstrap.options()).await?;
                let exists = queries::find_group(&mut cluster, name).await?.is_some();
                ensure!(exists, "group {name} does not exist; for patterns, see `ottla group delete --help`");
            }
            return Command::new("group delete").operands(self.group).run(&self.bootstrap).await;
        }
        if self.reset_offsets {
            let reset = self.reset;
            let command = Command::new("group seek")
                .flag("to-earliest", reset.to_earliest)
                .flag("to-latest", reset.to_latest)
                .option("to-offset", reset.to_offset)
                .option("to-datetime", reset.to_datetime)
                .option("by-duration", reset.by_duration)
                .option("shift-by", reset.shift_by)
                .flag("dry-run", !reset.execute);
            return command.operands(self.group.into_iter().chain(reset.topic)).run(&self.bootstrap).await;
        }
        let mut cluster = wait_for(&self.bootstrap.options()).await?;
        if self.describe {
            let groups = queries::described_groups(&mut cluster, self.group.as_slice()).await?;
            if self.view.state {
                let brokers = cluster.metadata(&MetadataRequest::default().with_topics(Some(Vec::new()))).await?;
                return Ok(groups.iter().map(|group| describe_state(group, &brokers)).collect());
            }
            let describe = if self.view.members { describe_members } else { describe_offsets };
            for group in &groups {
                if let Some(gap) = &group.gap {
                    tracing::warn!("group {} may read further partitions: {gap}", group.group.name);
                }
            }
            return Ok(groups.iter().map(describe).collect());
        }
        let mut groups = queries::groups(&mut cluster).await?;
        groups.retain(|group| ["", "consumer"].contains(&group.protocol.as_str()));
        Ok(groups.iter().map(|group| tools::printable(&group.name) + "\n").collect())
    }
}

/// Returns the columns of Kafka's tool, from which scripts cut the lag.
fn describe_offsets(group: &DescribedGroup) -> String {
    let titles =
        ["GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"];
    let mut rows = vec![row(&titles)];
    for offset in &group.offsets {
        // Kafka's tool has no row for a partition that is only subscribed to.
        if offset.committed_offset.is_none() && group.readers(offset) == 0 {
            continue;
        }
        let numbers = [Some(offset.partition.into()), offset.committed_offset, offset.end_offset, offset.lag];
        let [partition, current, end, lag] = numbers.map(|number| number.map_or("-".to_owned(), |n| n.to_string()));
        let [id, host, client] = match group.members.iter().find(|member| Some(&member.id) == offset.member.as_ref()) {
            Some(member) => [&*member.id, &*member.host, &*member.client_id],
            None => ["-"; 3],
        };
        rows.push(row(&[&group.group.name, &offset.topic, &partition, &current, &end, &lag, id, host, client]));
    }
    table(&rows)
}

/// Returns a row for each member. As in Kafka's tool, GROUP-INSTANCE-ID appears only if some member is static.
fn describe_members(group: &DescribedGroup) -> String {
    const INSTANCE_ID_COLUMN: usize = 2;
    let mut rows = vec![row(&["GROUP", "CONSUMER-ID", "GROUP-INSTANCE-ID", "HOST", "CLIENT-ID", "#PARTITIONS"])];
    for member in &group.members {
        let instance_id = member.instance_id.as_deref().unwrap_or("-");
        let partitions = member.partitions.len().to_string();
        rows.push(row(&[&group.group.name, &member.id, instance_id, &member.host, &member.client_id, &partitions]));
    }
    if group.members.iter().all(|member| member.instance_id.is_none()) {
        for cells in &mut rows {
            cells.remove(INSTANCE_ID_COLUMN);
        }
    }
    table(&rows)
}

/// Returns the row in which scripts look for `Stable`. The coordinator takes two words, as in Kafka's tool.
fn describe_state(group: &DescribedGroup, metadata: &MetadataResponse) -> String {
    let id = group.coordinator;
    let coordinator = match metadata.brokers.iter().find(|broker| broker.node_id.0 == id) {
        Some(broker) => format!("{}:{}  ({id})", broker.host, broker.port),
        None => format!("-  ({id})"),
    };
    let assignor = if group.assignor.is_empty() { "-" } else { &group.assignor };
    let members = group.members.len().to_string();
    table(&[
        row(&["GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS"]),
        row(&[&group.group.name, &coordinator, assignor, &group.group.state, &members]),
    ])
}

fn row(cells: &[&str]) -> Vec<String> {
    cells.iter().map(|cell| tools::printable(cell)).collect()
}

/// Aligns the rows in columns, below an empty line.
fn table(rows: &[Vec<String>]) -> String {
    const MIN_WIDTH: usize = 15;
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|cells| cells.get(column));
        cells.map(|cell| cell.chars().count()).fold(MIN_WIDTH, usize::max)
    };
    let columns = rows.first().map_or(0, Vec::len);
    let widths = Vec::from_iter((0..columns).map(width));
    let mut out = "\n".to_owned();
    for cells in rows {
        let padded = Vec::from_iter(cells.iter().zip(&widths).map(|(cell, &width)| format!("{cell:<width$}")));
        line(&mut out, format_args!("{}", padded.join(" ").trim_end()));
    }
    out
}
