//! `ottla mirror`: copies topics from another cluster, with their offsets (after KIP-1279).

pub mod create;
pub mod describe;
mod orders;
mod remainders;
pub mod status;
pub mod stop;
#[cfg(test)]
mod tests;
mod wait;

use client::cluster::Cluster;
use mirroring::Order;

use crate::changes::Changes;
use crate::connect::connect;
use crate::error::ToolError;
use crate::options::{Options, Run};
use crate::report::{Report, note};

/// The commands of `ottla mirror`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Starts to copy the topics and committed offsets of another cluster into this one. The copies refuse producers.
    Create(Box<create::CreateArgs>),
    /// Lists the mirrors, with their lag.
    List,
    /// Shows the state, lag and problems of a mirror's topics.
    Describe(describe::DescribeArgs),
    /// Suspends the copying. The topics still refuse producers.
    Pause(Target),
    /// Continues the copying after a pause.
    Resume(Target),
    /// Empties copies that no longer fit the source, and copies them anew. Records that only they have are lost.
    Refill(RefillArgs),
    /// Waits until the source's clients have stopped and all is copied, then opens the topics to producers. The mirror
    /// goes on while the command waits. It cannot be undone.
    Promote(stop::PromoteArgs),
    /// Opens the topics to producers without asking the source, and prints what may be missing. It cannot be undone.
    Failover(stop::FailoverArgs),
    /// Forgets a mirror whose topics have stopped, and names the records that are only at the source. The topics stay.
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
    /// This topic, or those that match a pattern such as 'orders-*'; may be repeated.
    #[arg(long = "topic", value_name = "TOPIC", required = true)]
    topics: Vec<String>,
    /// Only checks that the source can give the topics.
    #[arg(long)]
    dry_run: bool,
}

impl Run for Command {
    async fn run(self, options: &Options) -> Result<Report, ToolError> {
        let cluster = async {
            let mut cluster = connect(options).await?;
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
    let Target { name, topics } = orders::expand(cluster, Target { name, topics }).await?;
    for topic in &topics {
        crate::rule::check_deletion(cluster, topic).await?;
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
    let last = orders::matching(cluster, &target, true).await;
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
    let Target { name, topics } = orders::expand(cluster, target).await?;
    orders::send(cluster, &order(name.clone(), topics.clone())).await?;
    let mut changes = Changes::new(false);
    for name in if topics.is_empty() { vec![name] } else { topics } {
        changes.add(name, Ok(()));
    }
    Ok(changes.report(done))
}
