//! Chooses the minimum ISR of a cluster in which nobody has set one.
//!
//! ```text
//!                 the third broker registers, and no file has a value
//!   Unsettled ---------------------------------------------------------> Automatic
//!       |                                                                    |
//!       | a command; or the third broker registers,                          | a command
//!       v and a file has a value                                             |
//!     Fixed <----------------------------------------------------------------+
//! ```
//!
//! A cluster is unsettled only if its first records say so. A cluster that Apache Kafka or an earlier release has
//! founded is therefore fixed, and keeps its minimum: a higher one could stop its producers.
//!
//! The automatic minimum is 2. That would stop the writes to a topic with two replicas whenever one of its brokers is
//! down. So such a topic gets its own minimum of 1, for as long as it needs that and the cluster's minimum is
//! automatic. A value that a client has set on the topic is never touched.
//!
//! A topic with one replica gets that minimum too. It makes no difference to brokers, which cap the minimum at the
//! number of replicas. But `kafka-topics --under-min-isr-partitions` does not, and would list the topic.

use std::collections::BTreeSet;

use config::Settings;
use config::automatic::{MIN_ISR, MIN_ISR_MARK, REPLICAS, TOPIC_MIN_ISR};
use metadata::records::ConfigRecord;
use metadata::{ConfigResource, Image, Partition, Record, ResourceType, Topic};
use model::TopicId;

use crate::Controller;
use crate::configs::{cluster_default, cluster_default_record, config_record};
use crate::reassignment::replication_factor;
use crate::rules::{Size, knows_all_broker_files};

const UNSETTLED: &str = "1";
const AUTOMATIC: &str = "2";

/// Where the cluster's minimum ISR comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClusterMinimum {
    Unsettled,
    Automatic,
    Fixed,
}

impl ClusterMinimum {
    fn of(image: &Image) -> Self {
        // A cluster without eligible leader replicas starts without a stored minimum.
        let stored = cluster_default(image, MIN_ISR).unwrap_or(UNSETTLED);
        match (cluster_default(image, MIN_ISR_MARK), stored) {
            (Some(UNSETTLED), UNSETTLED) => Self::Unsettled,
            (Some(AUTOMATIC), AUTOMATIC) => Self::Automatic,
            _ => Self::Fixed,
        }
    }
}

/// Returns the records about the minimum ISR with which a cluster begins. `in_file` is the value in the file of the
/// first active controller.
pub fn first_min_isr_records(has_elr: bool, in_file: Option<i32>) -> Vec<Record> {
    let mut records = Vec::new();
    // Eligible leader replicas (KIP-966) require the same value on all brokers.
    if has_elr {
        records.push(cluster_default_record(MIN_ISR, Some(&in_file.unwrap_or(1).to_string())).into());
    }
    let is_settled = has_elr && in_file.is_some();
    if !is_settled {
        records.push(cluster_default_record(MIN_ISR_MARK, Some(UNSETTLED)).into());
    }
    records
}

/// Returns true if the controller, and not a client, has set this config of a topic.
pub(crate) fn is_automatic_topic_config(key: &str, value: &str) -> bool {
    key == MIN_ISR && value == TOPIC_MIN_ISR
}

impl Controller {
    /// Adds the changes of minimums that the `records` of a decision call for. A second call adds nothing.
    pub(crate) fn adjust_min_isrs(&mut self, before: &Image, records: &mut Vec<Record>) {
        if !records.iter().any(may_change_a_minimum) {
            return;
        }
        let old = ClusterMinimum::of(before);
        if old == ClusterMinimum::Fixed {
            return;
        }
        let mut after = before.clone();
        records.iter().for_each(|record| after.replay(record));

        let mut changes = Vec::new();
        if ClusterMinimum::of(&after) == ClusterMinimum::Unsettled && after.brokers.size() >= REPLICAS {
            changes = self.settle(before, &after);
        }
        let mut settled = after.clone();
        changes.iter().for_each(|change| settled.replay(&change.clone().into()));

        let new = ClusterMinimum::of(&settled);
        let topics = if new == old { touched_topics(&settled, records) } else { Vec::from_iter(settled.topics()) };
        // The topics come first, so that no broker applies the cluster's new minimum to them for a moment.
        let mut all = Vec::new();
        for topic in topics {
            all.extend(self.adjust_topic(&settled, topic, new));
        }
        all.extend(changes);
        records.extend(self.with_cleared_elr(&after, all));
    }

    /// Returns up to `limit` records for topics that lack their automatic minimum, or need it no more. Another
    /// controller may have created or reassigned them, such as Apache Kafka's.
    pub(crate) fn overdue_min_isrs(&mut self, image: &Image, limit: usize) -> Vec<Record> {
        let cluster = ClusterMinimum::of(image);
        if cluster != ClusterMinimum::Automatic {
            return Vec::new();
        }
        let changes = image.topics().filter_map(|topic| self.adjust_topic(image, topic, cluster)).take(limit).collect();
        self.with_cleared_elr(image, changes)
    }

    /// Returns the records that settle the minimum of a cluster that has three brokers in `after`.
    fn settle(&self, before: &Image, after: &Image) -> Vec<ConfigRecord> {
        let end_of_mark = cluster_default_record(MIN_ISR_MARK, None);
        // The cluster has grown under Apache Kafka or an earlier release, and may have run like this for long.
        let has_grown_unnoticed = before.brokers.size() >= REPLICAS;
        // Without a stored minimum, each broker applies that of its file, which a stored one would override.
        let may_override_a_file = cluster_default(after, MIN_ISR).is_none() && !knows_all_broker_files(after);
        if has_grown_unnoticed || may_override_a_file {
            return vec![end_of_mark];
        }
        match self.number_in_files(after, MIN_ISR) {
            Some(value) => vec![cluster_default_record(MIN_ISR, Some(&value.to_string())), end_of_mark],
            None => vec![
                cluster_default_record(MIN_ISR, Some(AUTOMATIC)),
                cluster_default_record(MIN_ISR_MARK, Some(AUTOMATIC)),
            ],
        }
    }

    /// Returns the record that gives a topic its automatic minimum, or takes that away.
    fn adjust_topic(&mut self, image: &Image, topic: &Topic, cluster: ClusterMinimum) -> Option<ConfigRecord> {
        let resource = ConfigResource::topic(&topic.name);
        let own = image.config(&resource).and_then(|configs| configs.get(MIN_ISR));
        let needs_own = cluster == ClusterMinimum::Automatic && has_few_replicas(topic);
        match own {
            None if needs_own => {
                let record = config_record(&resource, MIN_ISR, Some(TOPIC_MIN_ISR.to_owned()));
                // An operator's rule may demand the higher minimum.
                self.check_configs(image, &resource, std::slice::from_ref(&record)).ok()?;
                Some(record)
            }
            Some(value) if value == TOPIC_MIN_ISR && !needs_own => Some(config_record(&resource, MIN_ISR, None)),
            _ => None,
        }
    }

    /// Adds the automatic minimum to the `configs` of a topic that is being created, if the topic needs it. Returns its
    /// record.
    pub(crate) fn add_min_isr_of_new_topic(
        &mut self,
        image: &Image,
        topic: &str,
        configs: &mut Settings,
        size: Size,
    ) -> Option<Record> {
        let needs_own = size.replicas <= 2 && ClusterMinimum::of(image) == ClusterMinimum::Automatic;
        if !needs_own || configs.contains_key(MIN_ISR) {
            return None;
        }
        let mut lowered = configs.clone();
        lowered.insert(MIN_ISR.to_owned(), TOPIC_MIN_ISR.to_owned());
        // An operator's rule may demand the higher minimum.
        self.check_size(image, topic, &lowered, None, size).ok()?;
        *configs = lowered;
        Some(config_record(&ConfigResource::topic(topic), MIN_ISR, Some(TOPIC_MIN_ISR.to_owned())).into())
    }
}

/// Returns true if the topic has too few replicas for a minimum of 2.
fn has_few_replicas(topic: &Topic) -> bool {
    // A partition with one replica loses nothing by a minimum of 2. So it must not lower the minimum of other partitions
    // that already have three.
    let has_one_replica = topic.partitions.values().all(|partition| partition.replicas.len() == 1);
    has_one_replica || topic.partitions.values().any(has_two_replicas)
}

/// Returns true if a partition has two replicas, or is being reassigned from or to two replicas.
fn has_two_replicas(partition: &Partition) -> bool {
    let original = partition.replicas.iter().filter(|id| !partition.adding_replicas.contains(id)).count();
    original == 2 || replication_factor(partition) == 2
}

fn may_change_a_minimum(record: &Record) -> bool {
    match record {
        Record::RegisterBroker(_) => true,
        Record::Config(config) => config.name == MIN_ISR || config.name == MIN_ISR_MARK,
        _ => reassigned_topic(record).is_some(),
    }
}

/// Returns the topic of a record that starts, completes or cancels a reassignment.
fn reassigned_topic(record: &Record) -> Option<TopicId> {
    let Record::PartitionChange(change) = record else { return None };
    let lists = [&change.replicas, &change.adding_replicas, &change.removing_replicas];
    lists.iter().any(|list| list.is_some()).then_some(change.topic_id)
}

/// Returns the topics whose replicas or own minimum the records change.
fn touched_topics<'a>(image: &'a Image, records: &[Record]) -> Vec<&'a Topic> {
    let mut ids = BTreeSet::new();
    for record in records {
        ids.extend(reassigned_topic(record));
        if let Record::Config(config) = record
            && config.resource_type == ResourceType::TOPIC.0
            && config.name == MIN_ISR
        {
            ids.extend(image.topic(&config.resource_name).map(|topic| topic.id));
        }
    }
    let mut topics = Vec::new();
    for id in ids {
        if let Some(topic) = image.topic_by_id(id) {
            topics.push(topic);
        }
    }
    topics
}
