//! The lag of the groups that this broker coordinates, with the metric names of `kafka_exporter`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::{Address, Pool};
use coordinator_runtime::coordinator_result;
use groups::{ListGroups, ListedGroup, ReportGroups, ReportedGroup};
use host::task::{JoinSet, TimeSlice};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest};
use metadata::Image;
use model::{ErrorCode, NodeId, Offset, PartitionIndex, Timestamp, TopicName};
use replicas::{MetadataCache, ReplicaManager};
use requests::text::topic_name;
use sorting::{Collect as _, Order as _};
use telemetry::{Metric, Page, metrics};
use wire::own_fields::TopicTimeLag;

use crate::groups::GroupCoordinators;

/// Timeout for fetching end offsets from another broker. On timeout, no lag is reported for the partitions that it
/// leads.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);
/// The ListOffsets timestamp that requests the latest offset.
const LATEST: i64 = -1;
/// Maximum length of a metrics line in bytes, excluding the group and topic names.
const LINE_BYTES: usize = 110;
const HOUR_MS: i64 = 60 * 60 * 1_000;

/// A snapshot of the groups that this broker coordinates.
pub struct Groups {
    /// The groups included in the scrape, sorted by name.
    reported: Vec<Group>,
    /// The number of groups omitted to stay within the memory for metrics.
    omitted: usize,
    /// The number of groups that are not reported because they ran only once, long ago.
    leftovers: usize,
    end_offsets: BTreeMap<(TopicName, PartitionIndex), Offset>,
}

/// A group with its committed offsets.
pub(super) struct Group {
    pub name: String,
    members: usize,
    /// The whole hours since the last commit; 0 if the group has members.
    idle_hours: i64,
    pub topics: Vec<TopicOffsets>,
}

/// The committed offsets of a group in a topic.
pub(super) struct TopicOffsets {
    pub name: TopicName,
    /// The number of partitions of the topic.
    partitions: usize,
    pub committed: BTreeMap<PartitionIndex, Offset>,
}

impl Groups {
    /// Requests the committed offsets from the coordinators, and the end offsets from the leaders. If the metrics could
    /// exceed their memory pool, groups are omitted. Otherwise clients could make a scrape arbitrarily large: they can
    /// create many groups with long names, and one committed offset adds lines for every partition of its topic.
    pub async fn collect(replicas: &ReplicaManager, coordinators: &GroupCoordinators, pool: &Arc<Pool>) -> Self {
        let (mut reported, leftovers) = groups(&replicas.metadata, coordinators).await;
        let all = reported.len();
        keep_within(&mut reported, host::memory::Pool::Metrics.bytes());
        reported.order_by(|a, b| a.name.cmp(&b.name));
        let topics = reported.iter().flat_map(|group| &group.topics);
        let partitions = topics.flat_map(|topic| topic.committed.keys().map(|index| (topic.name.clone(), *index)));
        let end_offsets = end_offsets(replicas, pool, partitions.collect_set(), TIMEOUT).await;
        Self { omitted: all - reported.len(), leftovers, reported, end_offsets }
    }

    /// Writes the metrics. If a partition has no committed offset, its offset and lag are reported as -1.
    pub fn write(&self, page: &mut Page) {
        page.value(&metrics::GROUPS, (self.reported.len() + self.omitted + self.leftovers) as f64);
        page.value(&metrics::GROUPS_OMITTED, self.omitted as f64);
        let mut family = page.family(&metrics::GROUP_MEMBERS);
        self.reported.iter().for_each(|group| family.add(&[("consumergroup", &group.name)], group.members as f64));
        self.write_offsets(page, &metrics::GROUP_OFFSET, &metrics::GROUP_OFFSET_SUM, |_, _, offset| Some(offset.0));
        self.write_offsets(page, &metrics::GROUP_LAG, &metrics::GROUP_LAG_SUM, |topic, index, offset| match offset {
            Offset::NONE => Some(-1),
            _ => self.end_offsets.get(&(topic.clone(), index)).map(|end| end.0.saturating_sub(offset.0)),
        });
    }

    /// Writes the lag in time of each group and topic, which is that of the partition that is furthest behind.
    pub fn write_time_lags(&self, page: &mut Page, lags: &[TopicTimeLag]) {
        let is_reported = |name: &String| self.reported.binary_search_by(|group| group.name.cmp(name)).is_ok();
        let lags = Vec::from_iter(lags.iter().filter(|lag| is_reported(&lag.group)));
        let mut family = page.family(&metrics::GROUP_LAG_SECONDS);
        for lag in &lags {
            let ms = lag.partitions.iter().map(|partition| partition.lag_ms).max().unwrap_or_default();
            family.add(&[("consumergroup", &lag.group), ("topic", &lag.topic)], (ms / 1_000) as f64);
        }
        let mut family = page.family(&metrics::GROUP_LAG_IS_LOWER_BOUND);
        for lag in &lags {
            let value = if lag.is_lower_bound() { 1.0 } else { 0.0 };
            family.add(&[("consumergroup", &lag.group), ("topic", &lag.topic)], value);
        }
    }

    /// For each group, writes `metric` per partition and `sum_metric` per topic. The sums exclude negative values.
    fn write_offsets(
        &self,
        page: &mut Page,
        metric: &Metric,
        sum_metric: &Metric,
        value: impl Fn(&TopicName, PartitionIndex, Offset) -> Option<i64>,
    ) {
        let mut sums = Vec::new();
        let mut family = page.family(metric);
        for group in &self.reported {
            for topic in &group.topics {
                let labels = [("consumergroup", &*group.name), ("topic", &*topic.name)];
                let mut sum = 0_i64;
                for index in (0..).map(PartitionIndex).take(topic.partitions) {
                    let offset = topic.committed.get(&index).copied().unwrap_or(Offset::NONE);
                    let Some(value) = value(&topic.name, index, offset) else { continue };
                    sum = sum.saturating_add(value.max(0));
                    family.add(&[labels[0], labels[1], ("partition", &index.to_string())], value as f64);
                }
                sums.push((labels, sum));
            }
        }
        let mut family = page.family(sum_metric);
        sums.into_iter().for_each(|(labels, sum)| family.add(&labels, sum as f64));
    }
}

impl Group {
    fn new(group: &ReportedGroup, image: &Image, now: Timestamp) -> Self {
        let mut topics = Vec::new();
        let mut last_commit = Timestamp(0);
        for (name, offsets) in &group.offsets {
            let Some(topic) = image.topic(name) else { continue };
            for offset in offsets.values() {
                last_commit = last_commit.max(offset.committed_at);
            }
            let committed = offsets.iter().map(|(index, it)| (*index, it.offset)).collect_map();
            topics.push(TopicOffsets { name: name.clone(), partitions: topic.partitions.size(), committed });
        }
        let idle_hours = if group.members > 0 { 0 } else { now.ms_since(last_commit).max(0) / HOUR_MS };
        Self { name: group.id.to_string(), members: group.members, idle_hours, topics }
    }

    /// Returns the group's place in the line for limited room. Groups with members come first. The others follow by
    /// their last commit, because an application that assigns its own partitions, as Flink does, never has members.
    fn place(&self) -> (bool, i64, usize) {
        (self.members == 0, self.idle_hours, self.max_bytes())
    }

    /// Returns an upper bound for the size of the group's metrics: one line for the member count, two per partition,
    /// and four per topic.
    fn max_bytes(&self) -> usize {
        // Count the group name twice: escaping may double its length.
        let line = LINE_BYTES + 2 * self.name.len();
        line + self.topics.iter().map(|topic| (2 * topic.partitions + 4) * (line + topic.name.len())).sum::<usize>()
    }
}

/// Returns the groups with their committed offsets in existing topics, in the order of their [places](Group::place).
/// Also returns the number of leftovers, which are not among them.
pub(super) async fn groups(metadata: &MetadataCache, coordinators: &GroupCoordinators) -> (Vec<Group>, usize) {
    let now = host::clock::now();
    let mut groups = Vec::new();
    let mut leftovers = 0;
    let mut slice = TimeSlice::default();
    for pending in coordinators.send_to_all(&ReportGroups) {
        // Skip coordinators that are still loading or have moved to another broker.
        let Ok(report) = coordinator_result(pending).await else { continue };
        leftovers += report.leftovers;
        for group in &report.groups {
            slice.yield_if_over().await;
            groups.push(Group::new(group, &metadata.published().image, now));
        }
    }
    groups.order_by_cached_key(Group::place);
    (groups, leftovers)
}

/// Keeps each group whose metrics fit into what the earlier groups have left of `room` bytes.
fn keep_within(groups: &mut Vec<Group>, mut room: usize) {
    groups.retain(|group| {
        let Some(left) = room.checked_sub(group.max_bytes()) else { return false };
        room = left;
        true
    });
}

/// Writes the number of groups of type `kind` in each of `states`, without those whose coordinator is still loading.
pub(super) async fn write_states(
    page: &mut Page,
    metric: &Metric,
    coordinators: &GroupCoordinators,
    kind: &str,
    states: &[&str],
) {
    let listed = list(coordinators, kind).await;
    let mut family = page.family(metric);
    for state in states {
        family.add(&[("state", state)], listed.iter().filter(|group| group.state == *state).count() as f64);
    }
}

/// Writes how many groups of consumers are in each state. Kafka has one metric for each state of the classic protocol.
pub(super) async fn write_consumer_states(page: &mut Page, coordinators: &GroupCoordinators) {
    let classic = list(coordinators, "classic").await;
    for (metric, state) in [
        (&metrics::GROUPS_EMPTY, "Empty"),
        (&metrics::GROUPS_PREPARING_REBALANCE, "PreparingRebalance"),
        (&metrics::GROUPS_COMPLETING_REBALANCE, "CompletingRebalance"),
        (&metrics::GROUPS_STABLE, "Stable"),
    ] {
        page.value(metric, classic.iter().filter(|group| group.state == state).count() as f64);
    }
    let states = ["Empty", "Assigning", "Reconciling", "Stable"];
    write_states(page, &metrics::CONSUMER_GROUPS, coordinators, "consumer", &states).await;
}

async fn list(coordinators: &GroupCoordinators, kind: &str) -> Vec<ListedGroup> {
    let mut listed = Vec::new();
    for pending in coordinators.send_to_all(&ListGroups::new(&[], &[kind])) {
        listed.extend(coordinator_result(pending).await.unwrap_or_default());
    }
    listed
}

/// Returns the high watermarks of partitions, including those led by other brokers. Omits partitions whose leader does
/// not respond.
pub async fn end_offsets(
    replicas: &ReplicaManager,
    pool: &Arc<Pool>,
    partitions: BTreeSet<(TopicName, PartitionIndex)>,
    timeout: Duration,
) -> BTreeMap<(TopicName, PartitionIndex), Offset> {
    let (metadata, mut ends) = (&replicas.metadata, BTreeMap::new());
    let mut remote: BTreeMap<NodeId, BTreeMap<TopicName, Vec<ListOffsetsPartition>>> = BTreeMap::new();
    let published = metadata.published();
    for (topic, index) in partitions {
        let leader = published.image.topic(&topic).and_then(|topic| topic.partitions.get(&index)).map(|it| it.leader);
        match leader {
            Some(leader) if leader == metadata.id() => {
                if let Ok(partition) = replicas.partitions.led_by_name(&topic, index) {
                    ends.insert((topic, index), partition.log().high_watermark());
                }
            }
            None | Some(NodeId::NONE) => {}
            Some(leader) => {
                let partition = ListOffsetsPartition::default().with_partition_index(index.0).with_timestamp(LATEST);
                remote.entry(leader).or_default().entry(topic).or_default().push(partition);
            }
        }
    }
    // Query all leaders at once, so that their timeouts do not add up.
    let mut calls = JoinSet::new();
    for (leader, topics) in remote {
        let Some((host, port)) = metadata.address_of(leader, &metadata.config().listeners.inter_broker) else {
            continue;
        };
        let topics = topics.into_iter().map(|(name, partitions)| {
            ListOffsetsTopic::default().with_name(topic_name(&name)).with_partitions(partitions)
        });
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics.collect());
        let address = Address { node: leader, host, port };
        let pool = Arc::clone(pool);
        calls.spawn(async move { pool.call(&address, &request, timeout).await });
    }
    while let Some(result) = calls.join_next().await {
        let Ok(Ok(response)) = result else { continue };
        for topic in response.topics {
            let name = TopicName::from(topic.name.as_str());
            let known = topic.partitions.iter().filter(|partition| partition.error_code == ErrorCode::None.code());
            ends.extend(known.map(|it| ((name.clone(), PartitionIndex(it.partition_index)), Offset(it.offset))));
        }
    }
    ends
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_page_drops_the_groups_without_members_first_and_among_them_the_longest_idle() {
        let group = |name: &str, members, idle_hours, partitions| {
            let topic = TopicOffsets { name: "t".into(), partitions, committed: BTreeMap::new() };
            Group { name: name.to_owned(), members, idle_hours, topics: vec![topic] }
        };
        let reported = |room| {
            let mut groups = vec![
                group("old", 0, 900, 1),
                group("crashed", 0, 2, 100),
                group("flink", 0, 0, 200),
                group("billing", 3, 0, 300),
                group("huge", 1, 0, 100_000),
            ];
            groups.order_by_cached_key(Group::place);
            let room = groups.iter().filter(|it| it.name != "huge").take(room).map(Group::max_bytes).sum();
            keep_within(&mut groups, room);
            Vec::from_iter(groups.into_iter().map(|group| group.name))
        };
        assert_eq!(reported(1), ["billing"]);
        assert_eq!(reported(2), ["billing", "flink"]);
        assert_eq!(reported(3), ["billing", "flink", "crashed"]);
        assert_eq!(reported(4), ["billing", "flink", "crashed", "old"]);
    }
}
