//! `ottla group delete` and `ottla group delete-offsets`.

use std::collections::BTreeMap;

use client::admin::coordinators::{Coordinators, take};
use client::admin::groups::{self, ListedGroup, ids};
use client::cluster::{Cluster, CoordinatorType};
use client::error::check;
use client::leaders::by_topic;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId, OffsetDeleteRequest};
use model::acl::AclOperation;
use model::{ErrorCode, TopicPartition};
use sorting::Collect as _;

use crate::commands::completion;
use crate::frame::error::{self, ToolError};
use crate::frame::report::Report;
use crate::frame::report::changes::Changes;
use crate::frame::selection::{self, TopicPartitions};
use crate::queries::group::{self, share};
use crate::queries::rights;

/// The options of `ottla group delete`.
#[derive(Debug, clap::Args)]
pub struct DeleteArgs {
    /// Groups, or patterns such as 'test-*'. If a group has exactly that name, only that group is meant.
    #[arg(required = true, value_name = "GROUP", add = completion::groups())]
    pub(super) groups: Vec<String>,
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
    let mut results = BTreeMap::new();
    if args.dry_run {
        for (name, found) in groups::find(cluster, &args.groups).await? {
            results.insert(name, found.proven().map_err(ToolError::from).and_then(check_delete));
        }
    } else {
        let request = |names: &[String]| DeleteGroupsRequest::default().with_groups_names(ids(names));
        let entries = |response: DeleteGroupsResponse| {
            response.results.iter().map(|it| (it.group_id.to_string(), check(it.error_code, None))).collect_map()
        };
        let mut coordinators = Coordinators::find(cluster, CoordinatorType::Group, &args.groups).await?;
        for (name, result) in coordinators.call(cluster, request, entries).await {
            results.insert(name, result.map_err(ToolError::from));
        }
    }
    for name in &args.groups {
        if let Some(result) = results.remove(name) {
            changes.add(name, result);
        }
    }
    Ok(changes.report("deleted"))
}

fn check_delete(found: Option<ListedGroup>) -> Result<(), ToolError> {
    let Some(group) = found else { return error::check(ErrorCode::GroupIdNotFound.code(), None) };
    rights::on_group(&group, AclOperation::Delete)?;
    if group.is_empty() { Ok(()) } else { error::check(ErrorCode::NonEmptyGroup.code(), None) }
}

pub async fn delete_offsets(cluster: &mut Cluster, args: &DeleteOffsetsArgs) -> Result<Report, ToolError> {
    let selected = selection::select(cluster, &args.partitions).await?;
    let found = group::find(cluster, &args.group).await?;
    if let Some(group) = &found
        && group.is_share()
    {
        return delete_share_offsets(cluster, group, args).await;
    }
    let mut changes = Changes::new(args.dry_run);
    if args.dry_run {
        let absent = || ToolError::kafka(ErrorCode::GroupIdNotFound, format!("group {} does not exist", args.group));
        let group = found.ok_or_else(absent)?;
        rights::on_group(&group, AclOperation::Delete)?;
        let description = take(&mut groups::describe(cluster, &[&group], false).await?, &group.name).proven()?;
        let Some(subscribed) = description.ok_or_else(absent)?.topics else {
            let message = format!("group {} does not report its topics while it rebalances: try again", group.name);
            return Err(ToolError::kafka(ErrorCode::RebalanceInProgress, message));
        };
        let topics = Vec::from_iter(by_topic(&selected).keys().map(ToString::to_string));
        let mut rights = rights::on_topics(cluster, &topics, AclOperation::Read).await?;
        for (topic, partitions) in by_topic(&selected) {
            let result = match subscribed.contains(&topic) {
                true => error::check(ErrorCode::GroupSubscribedToTopic.code(), None),
                false => rights.remove(&*topic).unwrap_or(Ok(())),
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
        for (topic, result) in rights::on_topics(cluster, &topics, AclOperation::Read).await? {
            changes.add(topic, result);
        }
    } else {
        for (topic, result) in share::delete_offsets(cluster, &group.name, &topics).await? {
            changes.add(topic, result);
        }
    }
    Ok(changes.report("deleted"))
}
