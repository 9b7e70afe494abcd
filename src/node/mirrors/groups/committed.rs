//! Reads and commits the offsets of many groups at once.

use std::collections::BTreeMap;

use client::cluster::{Cluster, CoordinatorType};
use client::error;
use client::protocol::{string, topic_name};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use kafka_protocol::messages::{
    GroupId, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
};
use kafka_protocol::protocol::Request;
use model::{TopicName, TopicPartition};

use super::{ByGroup, Ends, Offsets, Position};
use crate::Result;
use crate::calls::{call_all, coordinators, unanswered};

/// From this version on, OffsetFetch can refuse offsets that a transaction is about to change (KIP-447).
const WITH_STABLE: i16 = 7;
/// From this version on, OffsetFetch takes many groups (KIP-709).
const WITH_MANY_GROUPS: i16 = 8;
const GROUPS_PER_REQUEST: usize = 500;

/// What a request asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Wish {
    /// The offsets as they are.
    Latest,
    /// Only offsets that no open transaction is about to change.
    Stable,
    /// The offsets, each with a flag that says whether a mirror has committed it. Only Ottla reports that flag.
    WithOwners,
}

/// Returns the offsets of groups, each given with its coordinator, in the partitions of `ends`.
pub async fn fetch(cluster: &mut Cluster, groups: &[(i32, &str)], ends: &Ends, wish: Wish) -> Result<ByGroup> {
    let per_request = if cluster.supports(OffsetFetchRequest::KEY, WITH_MANY_GROUPS) { GROUPS_PER_REQUEST } else { 1 };
    let is_stable = wish == Wish::Stable && cluster.supports(OffsetFetchRequest::KEY, WITH_STABLE);
    let mut by_broker = BTreeMap::<i32, Vec<&str>>::new();
    for (broker, group) in groups {
        by_broker.entry(*broker).or_default().push(group);
    }
    let mut requests = Vec::new();
    for (broker, ids) in by_broker {
        requests.extend(
            ids.chunks(per_request).map(|ids| (broker, fetch_request(ids, wish).with_require_stable(is_stable))),
        );
    }
    let responses = call_all(cluster, &requests).await?;
    let mut found = ByGroup::new();
    for ((_, request), response) in requests.iter().zip(responses) {
        let error = response.as_ref().err().cloned().unwrap_or_else(unanswered);
        found.extend(request.groups.iter().map(|asked| (asked.group_id.to_string(), Err(error.clone()))));
        for group in response.into_iter().flat_map(|response| response.groups) {
            found.insert(group.group_id.to_string(), offsets_in(group, ends));
        }
    }
    Ok(found)
}

/// Returns the offsets of groups in this cluster, as [`fetch`] does. It waits for coordinators that are still loading,
/// for example because the offsets topic was just created.
pub async fn fetch_here(here: &mut Cluster, groups: &[&str], ends: &Ends) -> Result<ByGroup> {
    let mut placed = Vec::new();
    let mut found = ByGroup::new();
    for (group, coordinator) in groups.iter().zip(coordinators(here, groups).await?) {
        match coordinator {
            Ok(broker) => placed.push((broker, *group)),
            Err(error) => drop(found.insert((*group).to_owned(), Err(error))),
        }
    }
    found.extend(fetch(here, &placed, ends, Wish::WithOwners).await?);
    for (group, result) in &mut found {
        if !may_pass(result) {
            continue;
        }
        let code = |response: &OffsetFetchResponse| response.groups.first().map_or(0, |it| it.error_code);
        let request = fetch_request(&[group], Wish::WithOwners);
        let response = here.call_coordinator(CoordinatorType::Group, group, &request, code).await;
        *result = response.and_then(|mut it| offsets_in(it.groups.pop().ok_or_else(unanswered)?, ends));
        // Stop here, because each further group might take as long to fail.
        if may_pass(result) {
            break;
        }
    }
    Ok(found)
}

fn may_pass<T>(result: &Result<T>) -> bool {
    result.as_ref().is_err_and(|error| error.is_transient())
}

fn fetch_request(groups: &[&str], wish: Wish) -> OffsetFetchRequest {
    let mut all_topics = OffsetFetchRequestGroup::default().with_topics(None);
    if wish == Wish::WithOwners {
        all_topics.unknown_tagged_fields.insert(mirroring::TAG, Default::default());
    }
    let asked = |id: &&str| all_topics.clone().with_group_id(GroupId(string(id)));
    OffsetFetchRequest::default().with_groups(groups.iter().map(asked).collect())
}

fn offsets_in(group: OffsetFetchResponseGroup, ends: &Ends) -> Result<Offsets> {
    error::check(group.error_code, None)?;
    let mut offsets = Offsets::new();
    for topic in group.topics {
        let name = TopicName::from(topic.name.as_str());
        for it in topic.partitions {
            let partition = TopicPartition::new(name.clone(), it.partition_index);
            if !ends.contains_key(&partition) {
                continue;
            }
            error::check(it.error_code, None)?;
            if it.committed_offset >= 0 {
                let position = Position {
                    offset: it.committed_offset,
                    metadata: it.metadata.unwrap_or_default().to_string(),
                    is_copy: it.unknown_tagged_fields.contains_key(&mirroring::TAG),
                    backlog: None,
                };
                offsets.insert(partition, position);
            }
        }
    }
    Ok(offsets)
}

/// Commits the offsets of groups here, and returns the results in the same order.
pub async fn commit(here: &mut Cluster, commits: &[(&str, Offsets)]) -> Result<Vec<Result<()>>> {
    let groups = Vec::from_iter(commits.iter().map(|(group, _)| *group));
    let mut results = Vec::new();
    let mut requests = Vec::new();
    for ((group, offsets), coordinator) in commits.iter().zip(coordinators(here, &groups).await?) {
        results.push(coordinator.map(|broker| requests.push((broker, commit_request(group, offsets)))));
    }
    let responses = call_all(here, &requests).await?;
    for (result, response) in results.iter_mut().filter(|result| result.is_ok()).zip(responses) {
        *result = response.and_then(|response| error::check(first_error(&response), None));
    }
    Ok(results)
}

fn first_error(response: &OffsetCommitResponse) -> i16 {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|it| it.error_code).find(|code| *code != 0).unwrap_or(0)
}

/// Builds a commit without leader epochs. Java's consumer would wait forever for an epoch that the partition has not
/// reached.
fn commit_request(group: &str, offsets: &Offsets) -> OffsetCommitRequest {
    let mut topics = BTreeMap::<&TopicName, Vec<_>>::new();
    for (partition, Position { offset, metadata, .. }) in offsets {
        let entry = OffsetCommitRequestPartition::default()
            .with_partition_index(partition.partition.0)
            .with_committed_offset(*offset)
            .with_committed_metadata(Some(string(metadata)));
        topics.entry(&partition.topic).or_default().push(entry);
    }
    let topics = topics
        .into_iter()
        .map(|(name, all)| OffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(all))
        .collect();
    OffsetCommitRequest::default()
        .with_group_id(GroupId(string(group)))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(topics)
        .with_unknown_tagged_field(mirroring::TAG, Default::default())
}
