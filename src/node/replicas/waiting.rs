//! Keeps a replica offline until another broker leads its partition, if the replica's log directory is missing or it
//! has two logs that differ. `storage::manager` decides which replicas must wait. This module asks their leaders, and
//! reports missing directories to `ottla cluster health`.
//!
//! The metadata alone does not prove that another broker leads. After a power cut, the metadata still names the leaders
//! and ISRs from before, and those brokers may have lost their disks too. So the supposed leader is sent a request that
//! succeeds only if it has an open log and leads in the current leader epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use host::sync::Mutex;
use host::task::{Worker, compiled_once};
use host::troubles::{Held, Trouble};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{BrokerId, OffsetForLeaderEpochRequest};
use metadata::Partition as PartitionRegistration;
use model::{DirectoryId, LeaderEpoch, NodeId, TopicPartition};
use replication::follower::TopicIdPartition;
use sorting::Collect as _;
use storage::manager::LogManager;
use tokio::sync::Notify;

use crate::metadata_cache::MetadataCache;
use crate::other_replicas::OtherReplicas;
use crate::partitions::Partitions;

/// How often the leaders are asked while a replica waits.
const INTERVAL: Duration = Duration::from_millis(500);

/// The replicas of this broker that wait for another broker to lead.
pub struct WaitingReplicas {
    metadata: Arc<MetadataCache>,
    logs: Arc<LogManager>,
    partitions: Arc<Partitions>,
    others: Arc<OtherReplicas>,
    /// The replicas that wait for another broker to lead. The value is the leader epoch in which that broker, when last
    /// asked, confirmed that it leads; `None` if no broker confirmed that.
    replicas: Mutex<BTreeMap<TopicIdPartition, Option<LeaderEpoch>>>,
    on_added: Notify,
}

/// The leader epochs that leaders have confirmed.
type Confirmed = BTreeMap<TopicPartition, LeaderEpoch>;

impl WaitingReplicas {
    pub(crate) fn new(
        metadata: Arc<MetadataCache>,
        logs: Arc<LogManager>,
        partitions: Arc<Partitions>,
        others: Arc<OtherReplicas>,
    ) -> Self {
        Self { metadata, logs, partitions, others, replicas: Mutex::default(), on_added: Notify::new() }
    }

    /// Compares the log directories with the metadata, and formats new ones if that is safe. Call it after the broker
    /// has registered, and before it loads its logs.
    ///
    /// # Errors
    /// The runtime is shutting down.
    #[compiled_once]
    pub async fn check_dirs(&self) -> Result<(), host::task::JoinError> {
        let (logs, assigned) = (self.logs.clone(), self.assigned_dirs());
        let survey = host::task::blocking(move || logs.survey_replicas(assigned)).await?;
        let confirmed = self.ask_leaders(&survey.in_doubt()).await;
        let (logs, plan) = (self.logs.clone(), survey.plan(confirmed.into_keys().collect_set()));
        host::task::blocking(move || logs.carry_out(plan, host::clock::now())).await
    }

    /// Starts the task that ends the waits.
    pub fn start(self: &Arc<Self>) -> Worker {
        let this = self.clone();
        Worker::restarted("waiting replicas", move |stop| {
            let this = this.clone();
            async move {
                tokio::select! {
                    biased;
                    () = stop.wait() => {}
                    () = this.watch() => {}
                }
            }
        })
    }

    pub(crate) fn add(&self, key: TopicIdPartition) {
        self.replicas.lock().entry(key).or_default();
        self.on_added.notify_one();
    }

    pub(crate) fn remove(&self, key: TopicIdPartition) {
        self.replicas.lock().remove(&key);
    }

    /// Returns true if the leader that `registered` names has just confirmed that it leads.
    pub(crate) fn is_led_elsewhere(&self, key: TopicIdPartition, registered: &PartitionRegistration) -> bool {
        self.replicas.lock().get(&key) == Some(&Some(registered.leader_epoch))
    }

    async fn watch(&self) {
        let mut troubles = BTreeMap::new();
        loop {
            let unconfirmed = self.retry_those_with_leaders().await;
            self.report_missing_dirs(&unconfirmed, &mut troubles);
            let has_files_to_review = self.logs.has_needed_strays() || self.logs.remembers_given_up();
            if has_files_to_review {
                self.review_files().await;
            } else if self.replicas.lock().is_empty() && troubles.is_empty() {
                self.on_added.notified().await;
                continue;
            }
            host::task::sleep(INTERVAL).await;
        }
    }

    /// Asks the leader of each waiting replica to confirm that it leads. If it does, the metadata publisher opens the
    /// replica. Returns the replicas that must keep waiting.
    async fn retry_those_with_leaders(&self) -> Vec<TopicPartition> {
        let published = self.metadata.published();
        let mut waiting = BTreeMap::new();
        for &(id, partition) in self.replicas.lock().keys() {
            if let Some(topic) = published.image.topic_by_id(id) {
                waiting.insert(TopicPartition { topic: topic.name.clone(), partition }, (id, partition));
            }
        }
        let confirmed = self.ask_leaders(&waiting.keys().cloned().collect_set()).await;
        let mut unconfirmed = Vec::new();
        for (at, key) in waiting {
            let mut replicas = self.replicas.lock();
            let Some(epoch) = replicas.get_mut(&key) else { continue };
            *epoch = confirmed.get(&at).copied();
            match epoch {
                Some(_) => self.partitions.postpone(key.0, key.1),
                None => unconfirmed.push(at),
            }
        }
        unconfirmed
    }

    #[compiled_once]
    async fn ask_leaders(&self, partitions: &BTreeSet<TopicPartition>) -> Confirmed {
        let (published, me) = (self.metadata.published(), self.metadata.id());
        let mut by_leader: BTreeMap<NodeId, Confirmed> = BTreeMap::new();
        for at in partitions {
            if let Some(registered) = published.image.partition(&at.topic, at.partition)
                && ![me, NodeId::NONE].contains(&registered.leader)
            {
                by_leader.entry(registered.leader).or_default().insert(at.clone(), registered.leader_epoch);
            }
        }
        let mut confirmed = Confirmed::new();
        for (leader, asked) in by_leader {
            let Ok(response) = self.others.call(leader, &request(me, &asked)).await else { continue };
            for topic in &response.topics {
                for answer in topic.partitions.iter().filter(|answer| answer.error_code == 0) {
                    let at = TopicPartition::new(topic.topic.as_str(), answer.partition);
                    if let Some(epoch) = asked.get(&at) {
                        confirmed.insert(at, *epoch);
                    }
                }
            }
        }
        confirmed
    }

    /// Reports to `ottla cluster health` each missing directory that `waiting` replicas are assigned to.
    fn report_missing_dirs(&self, waiting: &[TopicPartition], troubles: &mut BTreeMap<DirectoryId, Option<Held>>) {
        let published = self.metadata.published();
        let mut by_dir: BTreeMap<DirectoryId, Vec<&TopicPartition>> = BTreeMap::new();
        for at in waiting {
            let registered = published.image.partition(&at.topic, at.partition);
            if let Some(id) = registered.and_then(|it| it.directory(self.metadata.id()))
                && self.logs.is_missing(id)
            {
                by_dir.entry(id).or_default().push(at);
            }
        }
        troubles.retain(|id, _| by_dir.contains_key(id));
        for (id, replicas) in by_dir {
            let Some(example) = replicas.first() else { continue };
            let cause = format!(
                "no entry of log.dirs has this directory.id, so replicas that no other broker leads are offline: \
                 {example} ({} in all). Mount the disk or put it back into log.dirs, and restart the node. Only if it \
                 is gone for good, first set ottla.lost.log.dir.ids={id}, which gives up those records",
                replicas.len()
            );
            if !troubles.contains_key(&id) {
                tracing::warn!(%id, "a log directory is missing: {cause}");
            }
            Trouble::MissingDirectory.keep(troubles.entry(id).or_default(), id, cause);
        }
    }

    async fn review_files(&self) {
        let logs = self.logs.clone();
        let assigned = logs.remembers_given_up().then(|| self.assigned_dirs().into_values().collect_set());
        let review = move || {
            logs.review_strays();
            if let Some(assigned) = assigned {
                logs.forget_given_up(&assigned);
            }
        };
        // An error means that the runtime is shutting down.
        let _ = host::task::blocking(review).await;
    }

    /// Returns the directory that the metadata assigns to each replica of this broker.
    fn assigned_dirs(&self) -> BTreeMap<TopicPartition, DirectoryId> {
        let mut assigned = BTreeMap::new();
        for topic in self.metadata.published().image.topics() {
            for (index, registered) in topic.partitions.iter() {
                if let Some(id) = registered.directory(self.metadata.id()) {
                    assigned.insert(TopicPartition { topic: topic.name.clone(), partition: *index }, id);
                }
            }
        }
        assigned
    }
}

/// Asks for the end of each partition's current leader epoch. Apache Kafka answers this too.
fn request(me: NodeId, partitions: &Confirmed) -> OffsetForLeaderEpochRequest {
    let mut by_topic: BTreeMap<&str, Vec<OffsetForLeaderPartition>> = BTreeMap::new();
    for (at, epoch) in partitions {
        let partition = OffsetForLeaderPartition::default().with_partition(at.partition.0);
        let partition = partition.with_current_leader_epoch(epoch.0).with_leader_epoch(epoch.0);
        by_topic.entry(&at.topic).or_default().push(partition);
    }
    let topics = by_topic.into_iter().map(|(name, partitions)| {
        OffsetForLeaderTopic::default().with_topic(client::protocol::topic_name(name)).with_partitions(partitions)
    });
    OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(me.0)).with_topics(topics.collect())
}
