//! `kafka-consumer-groups` (`ConsumerGroupCommand`).

use anyhow::Result;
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
    reset: Reset,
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
            return Ok(groups.iter().map(describe).collect());
        }
        let mut groups = queries::groups(&mut cluster).await?;
        groups.retain(|group| ["", "consumer"].contains(&group.protocol.as_str()));
        Ok(groups.iter().map(|group| tools::printable(&group.name) + "\n").collect())
    }
}

/// Returns the columns of Kafka's tool, from which scripts cut the lag.
fn describe(group: &DescribedGroup) -> String {
    let mut out = "\n".to_owned();
    let mut row = |cells: [&str; 9]| {
        let cells = cells.map(|cell| format!("{:<15}", tools::printable(cell)));
        line(&mut out, format_args!("{}", cells.join(" ").trim_end()));
    };
    row(["GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"]);
    for offset in &group.offsets {
        let numbers = [Some(offset.partition.into()), offset.committed_offset, offset.end_offset, offset.lag];
        let [partition, current, end, lag] = numbers.map(|number| number.map_or("-".to_owned(), |n| n.to_string()));
        let [id, host, client] = match group.members.iter().find(|member| Some(&member.id) == offset.member.as_ref()) {
            Some(member) => [&*member.id, &*member.host, &*member.client_id],
            None => ["-"; 3],
        };
        row([&group.group.name, &offset.topic, &partition, &current, &end, &lag, id, host, client]);
    }
    out
}
