//! `ottla group` (`ConsumerGroupCommand`, `ShareGroupCommand`, `StreamsGroupCommand`, `GroupsCommand`).

mod delete;
pub mod describe;
pub mod events;
pub mod in_flight;
pub mod list;
pub mod seek;

use client::cluster::Cluster;

use crate::commands::running::ClusterCommand;
use crate::frame::error::ToolError;
use crate::frame::report::Report;
use crate::queries::patterns::TopicArguments;

/// The commands of `ottla group`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Lists groups of all types with their states.
    List(list::ListArgs),
    /// Shows the members of groups, their offsets and their lag, and the tasks of streams groups.
    Describe(describe::DescribeArgs),
    /// Resets the committed offsets of a group, or the start offsets of a share group, while it has no members.
    #[command(alias = "reset")]
    Seek(seek::SeekArgs),
    /// Deletes groups that have no members.
    Delete(delete::DeleteArgs),
    /// Deletes a group's offsets for topics that no member subscribes to. A share group must have no members.
    DeleteOffsets(delete::DeleteOffsetsArgs),
}

impl ClusterCommand for Command {
    fn topics(&mut self) -> Option<TopicArguments<'_>> {
        match self {
            Self::Seek(args) => Some(TopicArguments::Partitions(&mut args.partitions)),
            Self::DeleteOffsets(args) => Some(TopicArguments::Partitions(&mut args.partitions)),
            _ => None,
        }
    }

    fn groups(&mut self) -> Option<&mut Vec<String>> {
        match self {
            Self::Delete(args) => Some(&mut args.groups),
            _ => None,
        }
    }

    fn deletes(&self) -> bool {
        matches!(self, Self::Delete(_) | Self::DeleteOffsets(_))
    }

    async fn run_on(self, cluster: &mut Cluster) -> Result<Report, ToolError> {
        match self {
            Self::List(args) => list::list(cluster, &args).await,
            Self::Describe(args) => describe::describe(cluster, &args).await,
            Self::Seek(args) => seek::seek(cluster, &args).await,
            Self::Delete(args) => delete::delete(cluster, &args).await,
            Self::DeleteOffsets(args) => delete::delete_offsets(cluster, &args).await,
        }
    }
}
