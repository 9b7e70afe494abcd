//! Copies the committed offsets of groups.

use std::collections::{BTreeMap, BTreeSet};

use client::cluster::{Cluster, CoordinatorType};
use client::protocol::{string, topic_name};
use client::{ClientError, error};
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    GroupId, ListGroupsRequest, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest,
};
use mirroring::offset_to_commit;
use model::{ErrorCode, TopicName, TopicPartition};

use crate::{Mirror, Result, refused};

/// The ends of the copies for which offsets are committed.
pub type Ends = BTreeMap<TopicPartition, i64>;
/// Offsets with their metadata.
type Offsets = BTreeMap<TopicPartition, (i64, String)>;

/// One pass over the source's groups.
pub struct Pass<'a> {
    pub source: &'a mut Cluster,
    pub here: &'a mut Cluster,
    pub ends: &'a Ends,
    /// What was committed before, by group.
    pub known: &'a mut BTreeMap<String, Offsets>,
    /// True if no pass follows. It then takes no offset that a transaction is about to change.
    pub is_last: bool,
}

#[derive(Default)]
pub struct Outcome {
    pub problems: Vec<String>,
    pub warnings: Vec<String>,
}

/// Returns all groups, each with its coordinator.
async fn listed(cluster: &mut Cluster) -> Result<Vec<(i32, ListedGroup)>> {
    let lists = cluster
        .call_coordinators(CoordinatorType::Group, "groups", &ListGroupsRequest::default(), |it| it.error_code)
        .await?;
    Ok(lists.into_iter().flat_map(|(broker, list)| list.groups.into_iter().map(move |group| (broker, group))).collect())
}

impl Mirror {
    pub(crate) async fn groups(&self, source: &mut Cluster) -> Result<Vec<(i32, ListedGroup)>> {
        let (filter, mut groups) = (self.definition.settings.groups.filter().map_err(refused)?, listed(source).await?);
        groups.retain(|(_, group)| filter.takes(&group.group_id));
        groups.sort_by(|a, b| a.1.group_id.cmp(&b.1.group_id));
        let mut distinct = Vec::new();
        for same in groups.chunk_by(|a, b| a.1.group_id == b.1.group_id) {
            // A coordinator that was replaced may still list the group, and has older offsets.
            let broker = match same {
                [(only, _)] => *only,
                _ => source.coordinator(CoordinatorType::Group, &same[0].1.group_id).await?,
            };
            distinct.push((broker, same.iter().find(|it| it.0 == broker).unwrap_or(&same[0]).1.clone()));
        }
        Ok(distinct)
    }

    /// Returns the groups here that the source has not listed: their coordinators may be offline, or have just moved.
    async fn unlisted(
        &self,
        source: &mut Cluster,
        there: &[(i32, ListedGroup)],
        here: &[(i32, ListedGroup)],
    ) -> Result<Vec<(i32, ListedGroup)>> {
        let (filter, mut found) = (self.definition.settings.groups.filter().map_err(refused)?, Vec::new());
        for (_, group) in here {
            // The others were not copied, and asking for one could make the source create its offsets topic.
            let is_copy = group.protocol_type.is_empty() && filter.takes(&group.group_id);
            if is_copy
                && there.binary_search_by(|it| it.1.group_id.cmp(&group.group_id)).is_err()
                && source.has_coordinators(CoordinatorType::Group).await?
            {
                match source.coordinator(CoordinatorType::Group, &group.group_id).await {
                    Err(error) if error.is(ErrorCode::GroupAuthorizationFailed) => {}
                    coordinator => found.push((coordinator?, group.clone())),
                }
            }
        }
        Ok(found)
    }

    pub(crate) async fn copy_offsets(&self, mut pass: Pass<'_>) -> Result<Outcome> {
        let (mut groups, mut outcome) = (self.groups(pass.source).await?, Outcome::default());
        let mut used_here = listed(pass.here).await?;
        if pass.is_last {
            groups.extend(self.unlisted(pass.source, &groups, &used_here).await?);
        }
        used_here.retain(|(_, group)| !group.protocol_type.is_empty());
        let used_here = BTreeSet::from_iter(used_here.into_iter().map(|(_, group)| group.group_id));
        for (coordinator, group) in groups {
            let id = group.group_id.as_str();
            if group.protocol_type.as_str() == "share" {
                outcome.warnings.push(format!("the state of the share group {id} is not copied"));
                continue;
            }
            match pass.copy(coordinator, &group, used_here.contains(&group.group_id)).await {
                Ok(warning) => outcome.warnings.extend(warning.map(|warning| format!("the group {id} {warning}"))),
                Err(error) if error.is(ErrorCode::UnknownMemberId) => {
                    outcome.problems.push(format!("group {id}: it has members here, so its offsets cannot be copied"));
                }
                // Each further group would wait as long.
                Err(error @ ClientError::Connection(_)) => return Err(error),
                Err(error) => outcome.problems.push(format!("group {id}: {error}")),
            }
        }
        Ok(outcome)
    }
}

impl Pass<'_> {
    /// Returns a warning if the group will not go on here where it stops at the source.
    async fn copy(
        &mut self,
        coordinator: i32,
        listed: &ListedGroup,
        is_used_here: bool,
    ) -> Result<Option<&'static str>> {
        let group = listed.group_id.as_str();
        let mut offsets = self.at_source(coordinator, group).await?;
        let is_behind = offsets.iter().any(|(partition, (offset, _))| Some(offset) < self.ends.get(partition));
        let own = match is_used_here && !offsets.is_empty() {
            true => client::consumer::offsets::committed(self.here, group).await?,
            false => BTreeMap::new(),
        };
        let warning = if offsets.iter().any(|(partition, (offset, _))| own.get(partition) > Some(offset)) {
            Some("has read further here than at the source, and goes on from there; `ottla group seek` sets it back")
        } else if is_behind && !["Empty", "Dead", ""].contains(&listed.group_state.as_str()) {
            Some("still has members at the source, and will read again here what they commit from now on")
        } else {
            None
        };
        let known = self.known.entry(group.to_owned()).or_default();
        offsets.retain(|partition, entry| {
            let offset =
                self.ends.get(partition).and_then(|end| offset_to_commit(entry.0, *end, own.get(partition).copied()));
            offset.inspect(|offset| entry.0 = *offset).is_some() && known.get(partition) != Some(entry)
        });
        if !offsets.is_empty() {
            commit(self.here, group, &offsets).await?;
            known.extend(offsets);
        }
        Ok(warning)
    }

    async fn at_source(&mut self, coordinator: i32, group: &str) -> Result<Offsets> {
        let asked = OffsetFetchRequestGroup::default().with_group_id(GroupId(string(group))).with_topics(None);
        let request = OffsetFetchRequest::default().with_groups(vec![asked]).with_require_stable(self.is_last);
        let mut offsets = Offsets::new();
        for found in self.source.call_broker(coordinator, &request).await?.groups {
            error::check(found.error_code, None)?;
            for topic in found.topics {
                for it in topic.partitions {
                    let partition = TopicPartition::new(topic.name.as_str(), it.partition_index);
                    if self.ends.contains_key(&partition) {
                        error::check(it.error_code, None)?;
                        offsets.insert(partition, (it.committed_offset, it.metadata.unwrap_or_default().to_string()));
                    }
                }
            }
        }
        Ok(offsets)
    }
}

fn first_error(response: &OffsetCommitResponse) -> i16 {
    response
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|it| it.error_code)
        .find(|code| *code != 0)
        .unwrap_or(0)
}

/// Commits without leader epochs: Java's consumer waits for ever on one that the partition has not reached.
async fn commit(here: &mut Cluster, group: &str, offsets: &Offsets) -> Result<()> {
    let mut topics = BTreeMap::<&TopicName, Vec<_>>::new();
    for (partition, (offset, metadata)) in offsets {
        let entry = OffsetCommitRequestPartition::default().with_partition_index(partition.partition.0);
        topics
            .entry(&partition.topic)
            .or_default()
            .push(entry.with_committed_offset(*offset).with_committed_metadata(Some(string(metadata))));
    }
    let topics = topics
        .into_iter()
        .map(|(name, all)| OffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(all))
        .collect();
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(string(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics)
        .with_unknown_tagged_field(mirroring::TAG, Default::default());
    error::check(first_error(&here.call_coordinator(CoordinatorType::Group, group, &request, first_error).await?), None)
}
