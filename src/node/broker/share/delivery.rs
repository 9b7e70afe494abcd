//! Delivers the records of the partitions that this broker leads to share groups (`SharePartitionManager`).
//!
//! The decisions are made in the crate `share`. Each share partition has a task, which stores its state, expires its
//! locks and writes its dead letters. The task sleeps while there is no such work.

mod dead_letter_queue;
mod driver;
mod fetch;
mod led_partition;
mod log;
mod metrics;
mod sessions;
mod settings;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use host::sync::RwLock;
use kafka_protocol::messages::ProduceRequest;
use metadata::Image;
use model::{ApiError, ErrorCode, PartitionIndex, TopicId};
use replicas::{Partition, ReplicaManager};
use share::{Acknowledgement, Rules, SessionKey, SessionPartition};
use share_state::SharePartitionKey;
use share_state::in_flight::InFlightReport;

use super::persister::Persister;
use crate::peers::{Connector, OwnHandler};
use dead_letter_queue::DeadLetterQueues;
pub use fetch::{Delivered, FetchLimits, ShareFetch};
use led_partition::LedPartition;
pub use led_partition::PendingWrite;
pub use metrics::DeliveryCounters;
pub use sessions::Member;
use sessions::Sessions;
pub use settings::GroupSettings;

/// The most share partitions on a broker. Each costs a few kilobytes.
const MAX_SHARE_PARTITIONS: usize = 200_000;
const WARNING_INTERVAL_MS: i64 = 10_000;

/// The share sessions and share partitions of this broker.
pub struct Delivery {
    replicas: Arc<ReplicaManager>,
    persister: Arc<Persister>,
    dead_letter_queues: DeadLetterQueues,
    sessions: Sessions,
    /// The loaded share partitions. A share partition stays here from its first fetch until the leader changes or its
    /// group's last session ends.
    partitions: RwLock<BTreeMap<SharePartitionKey, Arc<LedPartition>>>,
    pub counters: DeliveryCounters,
    /// The uptime from which the next warning may be logged.
    next_warning: AtomicI64,
}

impl Delivery {
    /// `producer` appends dead letters to the partitions that this broker leads.
    pub fn new(
        replicas: Arc<ReplicaManager>,
        persister: Arc<Persister>,
        connector: &Connector,
        producer: Weak<dyn OwnHandler<ProduceRequest>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            sessions: Sessions::new(replicas.metadata.config().share_delivery.max_share_sessions),
            dead_letter_queues: DeadLetterQueues::new(replicas.clone(), connector, producer),
            replicas,
            persister,
            partitions: RwLock::default(),
            counters: DeliveryCounters::default(),
            next_warning: AtomicI64::new(i64::MIN),
        })
    }

    /// Returns the current settings of a group.
    pub fn settings(&self, group: &str) -> GroupSettings {
        let metadata = &self.replicas.metadata;
        metadata.with_image(|image| GroupSettings::of(&metadata.config(), image, group))
    }

    /// Applies a member's acknowledgements for one partition. If they have to be stored by the share coordinator,
    /// returns the pending write.
    ///
    /// # Errors
    /// The error to report for this partition in the ShareAcknowledge response. After an error, none of the
    /// acknowledgements has been applied.
    pub fn acknowledge(
        &self,
        session: &SessionKey,
        (topic_id, partition): SessionPartition,
        acknowledgements: &[Acknowledgement],
        rules: &Rules,
    ) -> Result<Option<PendingWrite>, ApiError> {
        let key = SharePartitionKey { group: session.group.clone(), topic_id, partition };
        let led = self.partitions.read().get(&key).cloned();
        led.and_then(|led| led.acknowledge(&session.member, acknowledgements, rules)).unwrap_or_else(|| {
            let code = self.led_replica(topic_id, partition).err();
            Err(with_message(code.unwrap_or(ErrorCode::UnknownTopicOrPartition)))
        })
    }

    /// Drops the share partitions that this broker has stopped leading. The replicas must have applied `image`.
    pub fn on_metadata(&self, image: &Image) {
        if image.feature(settings::SHARE_VERSION) < 1 {
            return self.resign();
        }
        self.partitions.write().extract_if(.., |_, led| !led.is_still_led()).for_each(|(_, led)| led.end(None));
        self.dead_letter_queues.on_metadata(image);
    }

    /// Ends all sessions and share partitions. The next leaders continue from what the coordinators have stored.
    pub fn resign(&self) {
        self.sessions.clear();
        std::mem::take(&mut *self.partitions.write()).into_values().for_each(|led| led.end(None));
    }

    /// Returns a share partition, and starts to load it if it is new.
    fn get_or_load(self: &Arc<Self>, key: SharePartitionKey) -> Result<Arc<LedPartition>, ErrorCode> {
        let find =
            |partitions: &BTreeMap<_, Arc<LedPartition>>| partitions.get(&key).filter(|it| !it.has_ended()).cloned();
        if let Some(led) = find(&self.partitions.read()) {
            return Ok(led);
        }
        let mut partitions = self.partitions.write();
        if let Some(led) = find(&partitions) {
            return Ok(led);
        }
        // Check the leadership under the lock, so that `on_metadata` sees every partition that it must drop.
        let replica = self.led_replica(key.topic_id, key.partition)?;
        if partitions.len() >= MAX_SHARE_PARTITIONS {
            if self.may_warn() {
                tracing::warn!(limit = MAX_SHARE_PARTITIONS, "no more share partitions can be loaded");
            }
            // Kafka's consumer retries after this error. It would pass a more specific one on to the application.
            return Err(ErrorCode::UnknownServerError);
        }
        let led = Arc::new(LedPartition::new(key.clone(), replica));
        partitions.insert(key, led.clone());
        host::task::spawn(driver::run(self.clone(), led.clone()));
        Ok(led)
    }

    /// Returns a partition that this broker leads. If the leadership has moved, returns NOT_LEADER_OR_FOLLOWER even if
    /// the local replica is offline. KAFKA_STORAGE_ERROR would be wrong there, because after that error Java's share
    /// consumer keeps fetching from this broker, whatever the metadata says.
    fn led_replica(&self, topic: TopicId, index: PartitionIndex) -> Result<Arc<Partition>, ErrorCode> {
        let metadata = &self.replicas.metadata;
        let has_moved = || metadata.leader_of(topic, index).is_some_and(|(leader, _)| leader != metadata.id());
        match self.replicas.partitions.led(topic, index) {
            Err(ErrorCode::KafkaStorageError) if has_moved() => Err(ErrorCode::NotLeaderOrFollower),
            led => led,
        }
    }

    /// Returns true at most once per warning interval. It limits the warnings that clients could otherwise cause with
    /// every request.
    fn may_warn(&self) -> bool {
        let now = host::clock::uptime().0;
        let is_due = |next: i64| (now >= next).then_some(now + WARNING_INTERVAL_MS);
        self.next_warning.try_update(Relaxed, Relaxed, is_due).is_ok()
    }

    /// Unloads each of the given share partitions if it is idle, so that the next fetch loads its state again. The
    /// loaded state may be out of date, for this reason: a share partition stays loaded while any former member still
    /// has a session. If all members have left the group, an operator can meanwhile alter or delete its offsets, and an
    /// idle share partition does not notice that.
    fn refresh(&self, group: &Arc<str>, partitions: &[SessionPartition]) {
        for &(topic_id, partition) in partitions {
            let key = SharePartitionKey { group: group.clone(), topic_id, partition };
            let led = self.partitions.read().get(&key).cloned();
            led.iter().for_each(|led| led.end_if_settled());
        }
    }

    /// Removes a share partition whose task has ended, unless a newly loaded one has already replaced it.
    fn remove(&self, led: &Arc<LedPartition>) {
        let mut partitions = self.partitions.write();
        if partitions.get(&led.key).is_some_and(|current| Arc::ptr_eq(current, led)) {
            partitions.remove(&led.key);
        }
    }

    /// Describes what a group has in flight in the topics that are visible to a client.
    pub fn in_flight(&self, group: &str, is_visible: impl Fn(&str) -> bool) -> InFlightReport {
        let mut report = InFlightReport::default();
        for led in self.of_group(&group.into()) {
            if is_visible(&led.replica.id.topic) {
                report.merge(led.with_records(|records| records.report(&led.replica.id)).unwrap_or_default());
            }
        }
        report
    }

    fn of_group(&self, group: &Arc<str>) -> Vec<Arc<LedPartition>> {
        let first = SharePartitionKey { group: group.clone(), topic_id: TopicId::ZERO, partition: PartitionIndex(0) };
        let partitions = self.partitions.read();
        partitions.range(first..).take_while(|(key, _)| key.group == *group).map(|(_, led)| led.clone()).collect()
    }

    /// Takes back the records of a member whose session has ended.
    fn release(&self, session: &SessionKey) {
        let of_group = self.of_group(&session.group);
        let rules = self.settings(&session.group).rules;
        of_group
            .iter()
            .for_each(|led| led.release(&session.member, &rules, || self.sessions.cache.lock().has(session)));
    }
}

/// Returns an error with Kafka's default message for its code.
fn with_message(code: ErrorCode) -> ApiError {
    ApiError::new(code, code.message())
}
