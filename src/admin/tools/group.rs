//! `ottla group` (`ConsumerGroupCommand`, `ShareGroupCommand`, `StreamsGroupCommand`, `GroupsCommand`).

pub mod coordinators;
mod delete;
pub mod describe;
pub mod events;
pub mod in_flight;
pub mod lag;
pub mod list;
pub mod members;
pub mod offsets;
pub mod seek;
pub mod share;
pub mod streams;
mod time_lag;

use client::cluster::Cluster;

use crate::error::ToolError;
use crate::options::ClusterCommand;
use crate::patterns::TopicArguments;
use crate::report::Report;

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

/// Returns the names of all groups.
///
/// # Errors
/// A broker cannot be reached.
pub async fn names(cluster: &mut Cluster) -> Result<Vec<String>, ToolError> {
    Ok(list::groups(cluster).await?.into_iter().map(|group| group.name).collect())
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
