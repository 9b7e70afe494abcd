//! Finds out which records a change removes, which groups have not read them, and which topics lose a spare replica.
//!
//! A [`Forecast`] is made before the change, both in a dry run and in a real run. A forecast never fails: what it
//! cannot find out within half of the timeout is reported as unknown. So it cannot prevent the deletion of a topic in
//! an unhealthy cluster. A change of configs is no deletion by its name, so it needs `--force` unless the forecast shows
//! that it removes nothing unread ([`Forecast::check`]).

mod extent;
pub mod key_order;
mod retention;
mod segments;
mod spare_replicas;
mod unread;

use std::collections::BTreeMap;

use client::cluster::Cluster;
use client::leaders;
use model::TopicPartition;
use sorting::Collect as _;

use crate::frame::error::ToolError;
use crate::frame::report::removal::{Cause, Removal, UnreadRecords};
use crate::frame::report::{counted, first_few};
use crate::queries::configs::{ConfigChanges, Resource, ResourceType};
use extent::{Cut, Removed};
use spare_replicas::SpareReplicas;

/// What a change removes from each partition.
#[derive(Debug, Default)]
pub struct Forecast {
    topics: BTreeMap<String, TopicForecast>,
    /// The position of each group in the partitions that lose records; `None` if the groups are unknown.
    groups: Option<unread::Positions>,
    /// Why `groups` may lack some groups.
    groups_gap: Option<String>,
    /// Why it is not known what some topics lose.
    gap: Option<String>,
    /// True if it is not even known which topics are affected.
    has_failed: bool,
    /// The topics and brokers whose changes decide which records are kept.
    resources: Vec<Resource>,
    spare_replicas: SpareReplicas,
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
        let mut forecast = Self { spare_replicas: SpareReplicas::after(cluster, changes).await, ..Self::default() };
        let changes = retention::relevant(changes);
        if changes.is_empty() {
            return forecast;
        }
        forecast.resources = changes.keys().map(|resource| (*resource).clone()).collect();
        let measured = async {
            let mut cluster = connect(cluster).await?;
            let cuts = retention::cuts(&mut cluster, &changes).await?;
            forecast.measure(Some(&mut cluster), cuts.partitions).await;
            for (name, cut) in cuts.hidden_topics {
                forecast.topics.insert(name, TopicForecast { cause: cut.cause(), partitions: BTreeMap::new() });
            }
            Ok::<_, ToolError>(cuts.gap)
        };
        match measured.await {
            Ok(gap) => Self { gap, ..forecast },
            Err(error) => Self { gap: Some(error.to_string()), has_failed: true, ..forecast },
        }
    }

    /// Checks that the change of this resource's configs may be made without `--force`.
    ///
    /// # Errors
    /// The change would remove records that are not known to have been read.
    pub fn check(&self, resource: &Resource) -> Result<(), ToolError> {
        if !self.resources.contains(resource) {
            return Ok(());
        }
        let mut reasons = Vec::new();
        if self.has_failed {
            reasons.extend(self.unknown_removals());
        }
        for (name, topic) in &self.topics {
            if resource.kind == ResourceType::Broker || resource.name == *name {
                reasons.extend(self.reason_to_refuse(name, topic));
            }
        }
        let Some(first) = reasons.first() else { return Ok(()) };
        let others = match reasons.len() {
            1 => String::new(),
            count => format!(" (one of {count} such topics)"),
        };
        Err(ToolError::NeedsForce(format!("{first}{others}; check the value and its unit, or use --force")))
    }

    /// Returns true if the output lists what a change with this result removes. A dry run also does so if the change
    /// needs `--force`, so that the user can decide.
    pub fn is_shown(result: &Result<(), ToolError>, is_dry_run: bool) -> bool {
        match result {
            Ok(()) => true,
            Err(error) => is_dry_run && error.needs_force(),
        }
    }

    /// Describes the unread records that a topic would lose. Returns `None` if it is known that there are none.
    fn reason_to_refuse(&self, name: &str, topic: &TopicForecast) -> Option<String> {
        let removal = self.removal(name, topic);
        let records = match removal.records {
            Some(0) => return None,
            Some(records) => counted(records, "record"),
            None => return Some(format!("it is not known how many records topic {name} would lose")),
        };
        let bound = if topic.cause == Cause::Compaction { "up to " } else { "" };
        let loss = format!("topic {name} would lose {bound}{records}");
        let has_groups = self.groups.as_ref().is_some_and(|groups| groups.contains_key(name));
        match removal.unread {
            Some(unread) if !unread.is_empty() => {
                let groups = first_few(unread.iter().map(|it| format!("group {}", it.group)));
                Some(format!("{loss}, not all read by {groups}"))
            }
            Some(_) if let Some(gap) = &self.groups_gap => Some(format!("{loss}, and {gap}")),
            Some(_) if has_groups => None,
            Some(_) => Some(format!("{loss}, which no group has read")),
            None => Some(format!("{loss}, and the groups cannot be listed")),
        }
    }

    async fn measure(&mut self, cluster: Option<&mut Cluster>, cuts: BTreeMap<TopicPartition, Cut>) {
        let mut removed = BTreeMap::new();
        if let Some(cluster) = cluster {
            removed = extent::measure(cluster, &cuts).await;
            segments::add_deferred(cluster, &cuts, &mut removed).await;
            if let Some(groups) = unread::groups(cluster, &removed).await {
                self.groups_gap = groups.gap;
                self.groups = Some(groups.positions);
            }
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
        self.spare_replicas.lost.retain(|name| name != topic);
    }

    /// Leaves out a partition whose change has failed.
    pub fn forget_partition(&mut self, partition: &TopicPartition) {
        let Some(topic) = self.topics.get_mut(partition.topic.as_str()) else { return };
        topic.partitions.remove(partition);
        if topic.partitions.is_empty() {
            self.forget_topic(&partition.topic);
        }
    }

    /// Returns the warnings besides those of [`Forecast::removals`].
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.spare_replicas.warnings();
        warnings.extend(self.unknown_removals());
        warnings
    }

    /// Returns a warning if the change may remove records from topics that [`Forecast::removals`] lacks.
    fn unknown_removals(&self) -> Option<String> {
        Some(format!("it is not known which records the new retention removes: {}", self.gap.as_ref()?))
    }

    /// Returns the sums for each topic.
    pub fn removals(&self) -> Vec<Removal> {
        let mut removals = Vec::from_iter(self.topics.iter().map(|(name, topic)| self.removal(name, topic)));
        if self.groups_gap.is_some() {
            // An empty list would say that all groups have read the records, although some groups are unknown.
            for removal in removals.iter_mut().filter(|removal| removal.records != Some(0)) {
                removal.unread.take_if(|unread| unread.is_empty());
            }
        }
        removals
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
            deferred_records: 0,
            unread: None,
        };
        if is_complete {
            removal.records = Some(known.iter().map(|removed| removed.records()).sum());
            removal.deferred_records = known.iter().map(|removed| removed.deferred).sum();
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
