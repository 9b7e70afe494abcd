//! `ottla txn` (`TransactionsCommand`).

mod abort;
pub mod blocking;
mod hanging;
pub mod list;
pub mod producers;

use client::cluster::Cluster;

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::queries::patterns::TopicArguments;

/// The commands of `ottla txn`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists transactional ids with the state of their last transaction.
    List(list::ListArgs),
    /// Shows the latest transaction of each given transactional id, including its partitions.
    Describe(list::DescribeArgs),
    /// Lists the active producers of partitions, and the start offset of each open transaction.
    Producers(producers::ProducersArgs),
    /// Lists the open transactions that block `read_committed` consumers.
    Blocking(blocking::BlockingArgs),
    /// Finds transactions that no coordinator will end. Consumers with `read_committed` wait for them forever.
    Hanging(hanging::HangingArgs),
    /// Aborts a hanging transaction on one partition.
    Abort(abort::AbortArgs),
    /// Aborts the open transaction of a transactional id, and fences its producer.
    Terminate(abort::TerminateArgs),
}

impl ClusterCommand for Command {
    fn topics(&mut self) -> Option<TopicArguments<'_>> {
        match self {
            Self::Producers(args) => Some(TopicArguments::Partitions(&mut args.partitions)),
            Self::Blocking(args) => Some(TopicArguments::Partitions(&mut args.partitions)),
            Self::Hanging(args) => Some(TopicArguments::Partitions(&mut args.partitions)),
            _ => None,
        }
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List(args) => list::list(cluster, &args).await,
            Self::Describe(args) => list::describe(cluster, &args).await,
            Self::Producers(args) => producers::list(cluster, &args).await,
            Self::Blocking(args) => blocking::list(cluster, &args).await,
            Self::Hanging(args) => hanging::list(cluster, &args).await,
            Self::Abort(args) => abort::abort(cluster, &args).await,
            Self::Terminate(args) => abort::terminate(cluster, &args).await,
        }
    }
}
