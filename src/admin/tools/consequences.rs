//! Finds out which records a change removes, and which groups have not read them.
//!
//! A [`Forecast`] is made before the change, both in a dry run and in a real run. A forecast never fails: what it
//! cannot find out within half of the timeout is reported as unknown. So it cannot prevent the deletion of a topic in
//! an unhealthy cluster.

mod extent;
mod removal;
mod retention;
mod unread;

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::leaders;
use model::TopicPartition;
use sorting::Collect as _;

use crate::configs::Resource;
use crate::error::ToolError;
use extent::{Cut, Removed};
use removal::UnreadRecords;
pub use removal::{Cause, Removal};

/// The new values of a resource; `None` removes a key.
pub type ConfigChanges = Vec<(Resource, Vec<(String, Option<String>)>)>;

/// What a change removes from each partition.
#[derive(Debug, Default)]
pub struct Forecast {
    topics: BTreeMap<String, TopicForecast>,
    /// The position of each group in the partitions that lose records; `None` if the groups are unknown.
    groups: Option<unread::Positions>,
    /// Why some affected topics may be missing from `topics`.
    gap: Option<String>,
}

#[derive(Debug)]
struct TopicForecast {
    cause: Cause,
    /// What is removed from each partition; `None` if the partition's leader has not reported enough. The map is empty
    /// if the topic's partitions could not be listed.
    partitions: BTreeMap<TopicPartition, Option<Removed>>,
}

impl Forecast {
    /// Returns what the deletion of topics removes.
    pub async fn of_deletion(cluster: &Cluster, topics: &[String]) -> Self {
        let unknown = || TopicForecast { cause: Cause::Deletion, partitions: BTreeMap::new() };
        let mut forecast = Self::default();
        forecast.topics.extend(topics.iter().map(|topic| (topic.clone(), unknown())));
        if topics.is_empty() {
            return forecast;
        }
        let Ok(mut cluster) = connect(cluster).await else { return forecast };
        // List all topics. A request by name would fail as a whole if one of the topics did not exist.
        let mut found = leaders::topics(&mut cluster, &[]).await.unwrap_or_default();
        found.retain(|topic| forecast.topics.contains_key(leaders::name(topic).as_str()));
        let cuts = found.iter().flat_map(leaders::partitions_of).map(|partition| (partition, Cut::Deletion));
        forecast.measure(Some(&mut cluster), cuts.collect_map()).await;
        forecast
    }

    /// Returns what a trim up to these offsets removes. -1 stands for the high watermark.
    pub async fn of_trim(cluster: &Cluster, offsets: &BTreeMap<TopicPartition, i64>) -> Self {
        let cuts = offsets.iter().map(|(partition, offset)| (partition.clone(), Cut::Trim(*offset)));
        let mut forecast = Self::default();
        forecast.measure(connect(cluster).await.ok().as_mut(), cuts.collect_map()).await;
        forecast
    }

    /// Returns the records that these config changes of topics and brokers would remove, if all the changes are made.
    /// Lists each topic whose retention becomes stricter, even if none of its records would be removed yet.
    pub async fn of_configs(cluster: &Cluster, changes: &ConfigChanges) -> Self {
        let mut forecast = Self::default();
        let changes = retention::relevant(changes);
        if changes.is_empty() {
            return forecast;
        }
        let measured = async {
            let mut cluster = connect(cluster).await?;
            let (cuts, gap) = retention::cuts(&mut cluster, &changes).await?;
            forecast.measure(Some(&mut cluster), cuts).await;
            Ok::<_, ToolError>(gap)
        };
        let gap = measured.await.unwrap_or_else(|error| Some(error.to_string()));
        Self { gap, ..forecast }
    }

    async fn measure(&mut self, cluster: Option<&mut Cluster>, cuts: BTreeMap<TopicPartition, Cut>) {
        let mut removed = BTreeMap::new();
        if let Some(cluster) = cluster {
            removed = extent::measure(cluster, &cuts).await;
            self.groups = unread::positions(cluster, &removed).await;
        }
        for (partition, cut) in cuts {
            let topic = self.topics.entry(partition.topic.to_string());
            let topic = topic.or_insert_with(|| TopicForecast { cause: cut.cause(), partitions: BTreeMap::new() });
            let found = removed.remove(&partition);
            topic.partitions.insert(partition, found);
        }
    }

    /// Leaves out a topic whose change has failed.
    pub fn forget_topic(&mut self, topic: &str) {
        self.topics.remove(topic);
    }

    /// Leaves out a partition whose change has failed.
    pub fn forget_partition(&mut self, partition: &TopicPartition) {
        let Some(topic) = self.topics.get_mut(partition.topic.as_str()) else { return };
        topic.partitions.remove(partition);
        if topic.partitions.is_empty() {
            self.forget_topic(&partition.topic);
        }
    }

    /// Returns a warning if the change may remove records from topics that [`Forecast::removals`] lacks.
    pub fn warning(&self) -> Option<String> {
        Some(format!("it is not known which records the new retention removes: {}", self.gap.as_ref()?))
    }

    /// Returns the sums for each topic.
    pub fn removals(&self) -> Vec<Removal> {
        self.topics.iter().map(|(name, topic)| self.removal(name, topic)).collect()
    }

    fn removal(&self, name: &str, topic: &TopicForecast) -> Removal {
        let known = Vec::from_iter(topic.partitions.values().flatten());
        // Give a sum only if all partitions are known. A partial sum would make the change look harmless.
        let is_complete = !known.is_empty() && known.len() == topic.partitions.len();
        let mut removal = Removal {
            topic: name.to_owned(),
            cause: topic.cause,
            records: None,
            bytes: None,
            is_estimate: known.iter().any(|removed| removed.is_estimate),
            unread: None,
        };
        if is_complete {
            removal.records = Some(known.iter().map(|removed| removed.records()).sum());
            removal.bytes = known.iter().map(|removed| removed.bytes).sum();
            removal.unread = self.groups.as_ref().map(|groups| unread_records(groups, topic));
        }
        removal
    }
}

/// Returns the groups that read a topic and have not yet read all the records that are removed from it.
fn unread_records(groups: &unread::Positions, topic: &TopicForecast) -> Vec<UnreadRecords> {
    let mut unread = Vec::new();
    let Some(first) = topic.partitions.keys().next() else { return unread };
    for (group, positions) in groups.get(&first.topic).into_iter().flatten() {
        let mut records = 0;
        for (partition, removed) in &topic.partitions {
            let Some(Removed { offsets, .. }) = removed else { continue };
            // If a group reads the topic but has no committed offset in this partition, count all removed records as
            // unread.
            let position = positions.get(&partition.partition.0).copied().unwrap_or(offsets.start);
            records += offsets.end - position.clamp(offsets.start, offsets.end);
        }
        if records > 0 {
            unread.push(UnreadRecords { group: group.clone(), records });
        }
    }
    unread
}

/// Opens a second connection, for forecasting which records a change removes. A connection keeps a list of the results
/// that it could not get, and that list can make the command fail. An incomplete forecast must not do that.
async fn connect(cluster: &Cluster) -> Result<Cluster, ToolError> {
    let timeout = cluster.patience.timeout() / 2;
    let mut second = Cluster::start(cluster.addresses().to_vec(), cluster.dialer().clone(), timeout).await?;
    second.accept_partial_results();
    Ok(second)
}
