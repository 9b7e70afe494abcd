//! The committed offsets of groups, and the start offsets of share groups.
//!
//! Asked for all offsets of a group, a coordinator silently leaves out the topics that the login may not describe.
//! Ottla's coordinators say in a tagged field whether they have done so.

use std::collections::{BTreeMap, BTreeSet};

use host::task::compiled_once;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use kafka_protocol::messages::{MetadataRequest, OffsetFetchRequest, OffsetFetchResponse};
use kafka_protocol::protocol::Request as _;
use model::{ErrorCode, LeaderEpoch, TopicId, TopicName, TopicPartition, own_tags};
use sorting::Collect as _;
use wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsResponse,
};
use wire::own_fields::{self, OmittedTopics};

use super::coordinators::{Answers, ByKey, Coordinators, answers};
use super::groups::{ListedGroup, coordinators_of, ids};
use crate::ClientError;
use crate::cluster::Cluster;
use crate::error::check;
use crate::leaders::{Results, by_topic};
use crate::protocol::topic_name;

/// From this version on, OffsetFetch can refuse offsets that a transaction is about to change (KIP-447).
const WITH_STABLE: i16 = 7;
/// From this version on, OffsetFetch takes many groups (KIP-709).
const WITH_MANY_GROUPS: i16 = 8;

/// Where a group is in a partition.
#[derive(Clone, Debug, Default)]
pub struct Position {
    /// The committed offset, or the first offset that a share group has not finished.
    pub offset: i64,
    /// The text that the consumer has committed with the offset.
    pub metadata: String,
    /// True if a mirror has committed the offset. Set only if [`Wish::WithOwners`] was asked for.
    pub is_copy: bool,
    /// The state of a share group's partition.
    pub share: Option<ShareState>,
}

/// The state of a share partition.
#[derive(Clone, Copy, Debug)]
pub struct ShareState {
    /// The number of unfinished offsets; `None` if the broker does not know it, as before Kafka 4.2.
    pub lag: Option<i64>,
    /// The id of the topic.
    pub topic_id: TopicId,
    /// The leader epoch that is stored in the state. A read with a higher epoch would store that epoch, and could fence
    /// the partition's leader.
    pub leader_epoch: LeaderEpoch,
}

/// The offsets of a group.
#[derive(Debug, Default)]
pub struct GroupOffsets {
    /// The position in each partition that has one, or why it is unknown.
    pub partitions: Results<Position>,
    /// Whether the group also has offsets in topics that the login may not describe. `None` if the coordinator does not
    /// say; see [`may_describe_any_topic`].
    pub has_hidden_topics: Option<bool>,
}

impl GroupOffsets {
    /// Returns the offsets in the partitions that `is_wanted` accepts.
    ///
    /// # Errors
    /// One of those offsets is unknown.
    pub fn select(
        self,
        is_wanted: impl Fn(&TopicPartition) -> bool,
    ) -> Result<BTreeMap<TopicPartition, i64>, ClientError> {
        let mut offsets = BTreeMap::new();
        for (partition, position) in self.partitions {
            if is_wanted(&partition) {
                offsets.insert(partition, position?.offset);
            }
        }
        Ok(offsets)
    }
}

/// Which committed offsets a request asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wish<'a> {
    /// All offsets, as they are.
    Latest,
    /// All offsets. One that an open transaction is about to change is reported as an error.
    Stable,
    /// The offsets of these partitions. The request is retried while an open transaction is about to change one.
    StableOf(&'a BTreeSet<TopicPartition>),
    /// All offsets, each with a flag that says whether a mirror has committed it. Only Ottla reports that flag.
    WithOwners,
}

/// Returns the offsets of groups of any type.
#[compiled_once]
pub async fn of(cluster: &mut Cluster, groups: &[&ListedGroup]) -> Answers<GroupOffsets> {
    let committing = coordinators_of(groups.iter().copied(), |group| !group.is_share());
    let sharing = coordinators_of(groups.iter().copied(), ListedGroup::is_share);
    let mut all = committed(cluster, committing, &Wish::Latest).await;
    all.extend(of_share_groups(cluster, sharing).await);
    all
}

/// Returns the committed offsets of groups. A group that does not exist may be reported as one without offsets.
#[compiled_once]
pub async fn committed(cluster: &mut Cluster, mut groups: Coordinators, wish: &Wish<'_>) -> Answers<GroupOffsets> {
    let mut asked = OffsetFetchRequestGroup::default().with_topics(None);
    match *wish {
        Wish::Latest => asked.unknown_tagged_fields = own_fields::request::<OmittedTopics>(),
        Wish::Stable => {}
        Wish::StableOf(partitions) => {
            let topic = |(name, indexes): (TopicName, Vec<i32>)| {
                OffsetFetchRequestTopics::default().with_name(topic_name(&name)).with_partition_indexes(indexes)
            };
            asked.topics = Some(by_topic(partitions).into_iter().map(topic).collect());
        }
        Wish::WithOwners => drop(asked.unknown_tagged_fields.insert(own_tags::MIRROR, Default::default())),
    }
    if !cluster.supports(OffsetFetchRequest::KEY, WITH_MANY_GROUPS) {
        groups.keys_per_request = 1;
    }
    let wants_stable = matches!(wish, Wish::Stable | Wish::StableOf(_));
    let requires_stable = wants_stable && cluster.supports(OffsetFetchRequest::KEY, WITH_STABLE);
    let request = |names: &[String]| {
        let groups = ids(names).into_iter().map(|id| asked.clone().with_group_id(id));
        OffsetFetchRequest::default().with_groups(groups.collect()).with_require_stable(requires_stable)
    };
    let needs_all = asked.topics.is_some();
    let entries = |response: OffsetFetchResponse| {
        let groups = response.groups.into_iter();
        groups.map(|group| (group.group_id.to_string(), committed_in(group, needs_all))).collect_map()
    };
    answers(groups.call(cluster, request, entries).await)
}

/// Reads a group's entry in a response. If `needs_all` is true, the error of a partition fails the whole group.
fn committed_in(group: OffsetFetchResponseGroup, needs_all: bool) -> Result<GroupOffsets, ClientError> {
    check(group.error_code, None)?;
    let mut partitions = Results::new();
    for topic in group.topics {
        let name = TopicName::from(topic.name.as_str());
        for found in topic.partitions.into_iter().filter(|it| it.error_code != 0 || it.committed_offset >= 0) {
            let result = check(found.error_code, None);
            if needs_all {
                result.clone()?;
            }
            let position = Position {
                offset: found.committed_offset,
                metadata: found.metadata.unwrap_or_default().to_string(),
                is_copy: found.unknown_tagged_fields.contains_key(&own_tags::MIRROR),
                share: None,
            };
            partitions.insert(TopicPartition::new(name.clone(), found.partition_index), result.map(|()| position));
        }
    }
    let omitted = own_fields::get::<OmittedTopics>(&group.unknown_tagged_fields);
    Ok(GroupOffsets { partitions, has_hidden_topics: omitted.map(|it| it.has_any) })
}

/// Returns the start offsets of share groups, in the partitions in which they have started.
#[compiled_once]
pub async fn of_share_groups(cluster: &mut Cluster, mut groups: Coordinators) -> Answers<GroupOffsets> {
    let group = |name: &String| DescribeShareGroupOffsetsRequestGroup {
        group_id: name.clone(),
        topics: None,
        unknown_tags: [(own_tags::OMITTED_TOPICS.cast_unsigned(), Default::default())].collect_map(),
    };
    let request = |names: &[String]| DescribeShareGroupOffsetsRequest {
        groups: names.iter().map(group).collect(),
        ..Default::default()
    };
    answers(groups.call(cluster, request, start_offsets_in).await)
}

fn start_offsets_in(response: DescribeShareGroupOffsetsResponse) -> ByKey<GroupOffsets> {
    let mut all = ByKey::new();
    for group in response.groups {
        let mut partitions = Results::new();
        for topic in &group.topics {
            for found in topic.partitions.iter().filter(|it| it.error_code != 0 || it.start_offset.0 >= 0) {
                let lag = (found.lag >= 0).then_some(found.lag);
                let share = ShareState { lag, topic_id: topic.topic_id, leader_epoch: found.leader_epoch };
                let position = Position { offset: found.start_offset.0, share: Some(share), ..Position::default() };
                let result = check(found.error_code, found.error_message.as_deref()).map(|()| position);
                partitions.insert(TopicPartition::new(topic.topic_name.clone(), found.partition_index), result);
            }
        }
        let omitted = own_fields::get_tag::<OmittedTopics>(&group.unknown_tags);
        let offsets = GroupOffsets { partitions, has_hidden_topics: omitted.map(|it| it.has_any) };
        all.insert(group.group_id, check(group.error_code, group.error_message.as_deref()).map(|()| offsets));
    }
    all
}

/// Returns true if the login may describe a topic that no ACL names. It then has Describe on all topics, unless an ACL
/// makes an exception for some. This is the best evidence that a coordinator of Apache Kafka has left out no offsets.
///
/// # Errors
/// No broker responds.
#[compiled_once]
pub async fn may_describe_any_topic(cluster: &mut Cluster) -> Result<bool, ClientError> {
    let topic = MetadataRequestTopic::default().with_name(Some(topic_name("...any-topic")));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
    let topics = cluster.call(&request).await?.topics;
    Ok(!topics.iter().any(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code()))
}
