//! `ottla mirror`: copies topics from another cluster, with their offsets (after KIP-1279).

pub mod create;
pub mod describe;
mod selection;
pub mod stop;
#[cfg(test)]
mod tests;
mod wait;

use client::cluster::Cluster;
use mirroring::Order;

use crate::commands::running::Run;
use crate::frame::connect::connect;
use crate::frame::error::ToolError;
use crate::frame::options::Options;
use crate::frame::report::changes::Changes;
use crate::frame::report::{Report, note};
use crate::queries::mirror::{orders, remainders};

/// The commands of `ottla mirror`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Starts copying topics and committed offsets from another cluster, the source, into this cluster.
    ///
    /// The copied topics are read-only until `promote` or `failover`.
    Create(Box<create::CreateArgs>),
    /// Lists the mirrors, with their lag.
    List,
    /// Shows the state, lag and problems of a mirror's topics.
    Describe(describe::DescribeArgs),
    /// Pauses the copying. The topics stay read-only.
    Pause(Target),
    /// Continues the copying after a pause.
    Resume(Target),
    /// Empties topics that have diverged from the source, and copies them again.
    ///
    /// Records that exist only in this cluster are lost.
    Refill(RefillArgs),
    /// Ends the mirroring once everything is copied, and opens the topics to producers. Cannot be undone.
    ///
    /// First waits until the source's clients have stopped. The copying continues during that wait.
    Promote(stop::PromoteArgs),
    /// Ends the mirroring at once, even if the source is down, and opens the topics to producers. Cannot be undone.
    ///
    /// Prints which records may be missing.
    Failover(stop::FailoverArgs),
    /// Deletes a mirror after `promote` or `failover`. Its topics stay.
    ///
    /// Prints which records exist only at the source.
    Delete {
        /// The name of the mirror.
        name: String,
    },
}

/// A mirror, or some of its topics.
#[derive(Debug, clap::Args)]
pub struct Target {
    /// The name of the mirror.
    name: String,
    /// Only this topic, or those that match a pattern such as 'orders-*'; may be repeated.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
}

/// The options of `ottla mirror refill`.
#[derive(Debug, clap::Args)]
pub struct RefillArgs {
    /// The name of the mirror.
    name: String,
    /// The topic to refill, or a pattern such as 'orders-*'; may be repeated.
    #[arg(long = "topic", value_name = "TOPIC", required = true)]
    topics: Vec<String>,
    /// Only checks that the topics can be copied from the source again.
    #[arg(long)]
    dry_run: bool,
}

impl Run for Command {
    async fn run(self, options: &Options) -> Result<Report, ToolError> {
        let deletes = matches!(self, Self::Delete { .. } | Self::Refill(_));
        let cluster = async {
            let mut cluster = connect(options).await?;
            if deletes {
                crate::commands::running::name_cluster(&mut cluster, options).await?;
            }
            // Learn the other brokers, in case this one dies.
            cluster.broker_ids().await?;
            Ok::<_, ToolError>(cluster)
        };
        match self {
            Self::Create(args) => create::create(options, &args).await,
            Self::List => describe::list(&mut cluster.await?).await,
            Self::Describe(args) => describe::describe(&mut cluster.await?, &args).await,
            Self::Pause(target) => {
                change(&mut cluster.await?, target, |mirror, topics| Order::Pause { mirror, topics }, "paused").await
            }
            Self::Resume(target) => {
                change(&mut cluster.await?, target, |mirror, topics| Order::Resume { mirror, topics }, "resumed").await
            }
            Self::Promote(args) => stop::promote(&mut cluster.await?, args).await,
            Self::Failover(args) => stop::failover(&mut cluster.await?, args).await,
            Self::Refill(args) => refill(&mut cluster.await?, args).await,
            Self::Delete { name } => delete(&mut cluster.await?, name).await,
        }
    }
}

async fn refill(cluster: &mut Cluster, RefillArgs { name, topics, dry_run }: RefillArgs) -> Result<Report, ToolError> {
    let Target { name, topics } = selection::expand(cluster, Target { name, topics }).await?;
    let protection = crate::queries::rule::Protection::read(cluster).await;
    for topic in &topics {
        protection.check_deletion(topic)?;
    }
    orders::send(cluster, &Order::Refill { mirror: name, topics: topics.clone(), is_dry_run: dry_run }).await?;
    let mut changes = Changes::new(dry_run);
    for topic in topics {
        changes.add(topic, Ok(()));
    }
    Ok(changes.report("emptied, to be copied anew"))
}

async fn delete(cluster: &mut Cluster, name: String) -> Result<Report, ToolError> {
    let target = Target { name, topics: Vec::new() };
    // Read the mirror's status first, because the offsets at which the copying ended are deleted with the mirror.
    // Ignore a failure, because it must also be possible to delete a mirror that cannot be read.
    let last = selection::matching(cluster, &target, true).await;
    let report = change(cluster, target, |mirror, _| Order::Delete { mirror }, "deleted").await?;
    if let Ok((mirror, _)) = last {
        remainders::warnings(&mirror).into_iter().for_each(|warning| note(format!("warning: {warning}")));
    }
    Ok(report)
}

async fn change(
    cluster: &mut Cluster,
    target: Target,
    order: fn(String, Vec<String>) -> Order,
    done: &str,
) -> Result<Report, ToolError> {
    let Target { name, topics } = selection::expand(cluster, target).await?;
    orders::send(cluster, &order(name.clone(), topics.clone())).await?;
    let mut changes = Changes::new(false);
    for name in if topics.is_empty() { vec![name] } else { topics } {
        changes.add(name, Ok(()));
    }
    Ok(changes.report(done))
}
