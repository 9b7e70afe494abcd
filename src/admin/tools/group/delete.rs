//! `ottla group delete` and `ottla group delete-offsets`.

use client::cluster::{Cluster, CoordinatorType};
use client::leaders::by_topic;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::{DeleteGroupsRequest, GroupId, OffsetDeleteRequest};
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};

use super::list::ListedGroup;
use super::{describe, list, share};
use crate::changes::Changes;
use crate::completion;
use crate::error::{self, ToolError};
use crate::report::Report;
use crate::rights;
use crate::selection::{self, TopicPartitions};

/// The options of `ottla group delete`.
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// The names of the groups.
    #[arg(required = true, value_name = "GROUP", add = completion::groups())]
    groups: Vec<String>,
    /// Only checks whether the groups exist and have no members.
    #[arg(long)]
    dry_run: bool,
}

/// The options of `ottla group delete-offsets`.
#[derive(Debug, clap::Args)]
pub struct DeleteOffsetsArgs {
    /// The name of the group.
    #[arg(add = completion::groups())]
    group: String,
    /// The topics, by name or by a pattern such as 'orders-*'. Write orders:0,2 to select partitions.
    ///
    /// For a share group, only whole topics can be given.
    #[arg(required = true, value_name = "TOPIC[:PARTITION,...]", add = completion::topics())]
    pub(super) partitions: Vec<TopicPartitions>,
    /// Only checks whether the offsets could be deleted.
    #[arg(long)]
    dry_run: bool,
}

pub async fn delete(cluster: &mut Cluster, args: &DeleteArgs) -> Result<Report, ToolError> {
    let mut changes = Changes::new(args.dry_run);
    for group in &args.groups {
        if args.dry_run {
            changes.add(group, check_delete(cluster, group).await);
            continue;
        }
        let request = DeleteGroupsRequest::default().with_groups_names(vec![GroupId(string(group))]);
        let code = |response: &kafka_protocol::messages::DeleteGroupsResponse| {
            response.results.first().map_or(0, |result| result.error_code)
        };
        let response = cluster.call_coordinator(CoordinatorType::Group, group, &request, code).await;
        changes.add(group, response.map_err(ToolError::from).and_then(|response| error::check(code(&response), None)));
    }
    Ok(changes.report("deleted"))
}

async fn check_delete(cluster: &mut Cluster, group: &str) -> Result<(), ToolError> {
    let code = match list::find(cluster, group).await? {
        None => ErrorCode::GroupIdNotFound,
        Some(group) if group.is_empty() => ErrorCode::None,
        Some(_) => ErrorCode::NonEmptyGroup,
    };
    rights::on_group(cluster, group, AclOperation::Delete).await?;
    error::check(code.code(), None)
}

pub async fn delete_offsets(cluster: &mut Cluster, args: &DeleteOffsetsArgs) -> Result<Report, ToolError> {
    let selected = selection::select(cluster, &args.partitions).await?;
    if let Some(group) = list::find(cluster, &args.group).await?.filter(ListedGroup::is_share) {
        return delete_share_offsets(cluster, &group, args).await;
    }
    let mut changes = Changes::new(args.dry_run);
    if args.dry_run {
        let groups = describe::groups(cluster, std::slice::from_ref(&args.group)).await?;
        rights::on_group(cluster, &args.group, AclOperation::Delete).await?;
        for (topic, partitions) in by_topic(&selected) {
            let mut offsets = groups.iter().flat_map(|group| &group.offsets);
            let result = match offsets.any(|offset| *offset.topic == *topic && offset.member.is_some()) {
                true => error::check(ErrorCode::GroupSubscribedToTopic.code(), None),
                false => rights::on_topic(cluster, &topic, AclOperation::Read).await,
            };
            for partition in partitions {
                changes.add(TopicPartition::new(topic.clone(), partition).to_string(), result.clone());
            }
        }
        return Ok(changes.report("deleted"));
    }
    let topic = |(topic, partitions): (model::TopicName, Vec<i32>)| {
        let partition = |partition| OffsetDeleteRequestPartition::default().with_partition_index(partition);
        let partitions = partitions.into_iter().map(partition).collect();
        OffsetDeleteRequestTopic::default().with_name(topic_name(&topic)).with_partitions(partitions)
    };
    let request = OffsetDeleteRequest::default()
        .with_group_id(GroupId(string(&args.group)))
        .with_topics(by_topic(&selected).into_iter().map(topic).collect());
    let coordinator = CoordinatorType::Group;
    let response = cluster.call_coordinator(coordinator, &args.group, &request, |response| response.error_code).await?;
    error::check(response.error_code, None)?;
    for topic in response.topics {
        for partition in topic.partitions {
            let name = TopicPartition::new(topic.name.as_str(), partition.partition_index).to_string();
            changes.add(name, error::check(partition.error_code, None));
        }
    }
    Ok(changes.report("deleted"))
}

async fn delete_share_offsets(
    cluster: &mut Cluster,
    group: &ListedGroup,
    args: &DeleteOffsetsArgs,
) -> Result<Report, ToolError> {
    let topics = selection::whole_topics(&args.partitions).ok_or_else(|| {
        ToolError::Usage("partitions cannot be specified for a share group: give only topic names".to_owned())
    })?;
    group.require_empty()?;
    let mut changes = Changes::new(args.dry_run);
    if args.dry_run {
        for topic in topics {
            let result = rights::on_topic(cluster, &topic, AclOperation::Read).await;
            changes.add(topic, result);
        }
    } else {
        for (topic, result) in share::delete_offsets(cluster, &group.name, &topics).await? {
            changes.add(topic, result);
        }
    }
    Ok(changes.report("deleted"))
}
