//! The metrics of the quorum and of the cluster's metadata (`KafkaRaftMetrics`, `ControllerMetadataMetrics`).

use std::sync::Arc;

use host::task::Worker;
use metadata::{Delta, Image};
use model::{NodeId, Timestamp};
use quorum::{AppliedImage, Description, Quorum, Status};
use telemetry::{ChannelMetrics, Counter, Page, metrics};
use tokio::sync::watch;

use super::rates::Rates;
use crate::internal_topics::Replicas;

/// The time without a response after which a voter counts as missing.
const VOTER_SILENCE_MS: i64 = 30_000;

/// Counts the unclean elections while this node is the active controller. Stops counting when dropped.
pub struct UncleanElections {
    count: Arc<Counter>,
    _task: Worker,
}

impl UncleanElections {
    /// Starts a task that detects unclean elections by comparing consecutive metadata images.
    pub fn count(images: watch::Receiver<AppliedImage>, status: watch::Receiver<Status>) -> Self {
        let count = Arc::new(Counter::default());
        let counter = count.clone();
        let task = Worker::restarted("count of unclean elections", move |stop| {
            let (mut images, status, counter) = (images.clone(), status.clone(), counter.clone());
            async move {
                let mut before = images.borrow_and_update().image.clone();
                loop {
                    tokio::select! {
                        biased;
                        () = stop.wait() => return,
                        changed = images.changed() => if changed.is_err() { return },
                    }
                    let image = images.borrow_and_update().image.clone();
                    if status.borrow().active {
                        counter.add(unclean_elections(&before, &image));
                    }
                    before = image;
                }
            }
        });
        Self { count, _task: task }
    }
}

/// Returns the number of partitions that had an unclean election: their leader recovery state became RECOVERING.
fn unclean_elections(before: &Image, image: &Image) -> u64 {
    let is_recovering = |image: &Image, topic, index| {
        let topic = image.topic_by_id(topic);
        topic.and_then(|topic| topic.partitions.get(&index)).is_some_and(|partition| partition.recovering)
    };
    let changed = Delta::between(before, image).topics;
    let changed = changed.into_iter().flat_map(|(topic, partitions)| partitions.into_iter().map(move |it| (topic, it)));
    let elected =
        changed.filter(|(topic, index)| is_recovering(image, *topic, *index) && !is_recovering(before, *topic, *index));
    elected.count() as u64
}

/// Writes the metrics of the quorum, as a node sees it. `quorum` is `None` without the controller role.
pub fn write_quorum(
    page: &mut Page,
    (node, quorum): (NodeId, Option<&Quorum>),
    status: &Status,
    applied: &AppliedImage,
    rates: &Rates,
) {
    let leader = status.leader.unwrap_or(NodeId::NONE);
    let voter = quorum.filter(|quorum| quorum.is_voter());
    let state = match voter {
        None => "observer",
        Some(_) if leader == node => "leader",
        Some(_) => "follower",
    };
    page.family(&metrics::RAFT_CURRENT_STATE).add(&[("current_state", state)], 1.0);
    page.value(&metrics::RAFT_CURRENT_LEADER, f64::from(leader.0));
    let vote = voter.and_then(Quorum::vote).unwrap_or(NodeId::NONE);
    page.value(&metrics::RAFT_CURRENT_VOTE, f64::from(vote.0));
    page.value(&metrics::RAFT_CURRENT_EPOCH, f64::from(status.epoch.0));
    page.value(&metrics::RAFT_HIGH_WATERMARK, status.end.0 as f64);
    // Report the high watermark as the log end offset too. Unlike in Apache Kafka, a voter appends only committed
    // records to its metadata log. An observer's log may have uncommitted records, but they are not counted here.
    page.value(&metrics::RAFT_LOG_END_OFFSET, status.end.0 as f64);
    page.value(&metrics::METADATA_APPLIED_OFFSET, (applied.end.0 - 1) as f64);
    let record_rate = rates.metadata_records.update(status.end.0 as f64);
    let (appended, fetched) = if state == "leader" { (record_rate, 0.0) } else { (0.0, record_rate) };
    page.value(&metrics::RAFT_APPEND_RECORDS_RATE, appended);
    page.value(&metrics::RAFT_FETCH_RECORDS_RATE, fetched);
    if let Some(quorum) = quorum {
        let times = quorum.commit_times().lock().summary();
        let (commit_rate, commit_ms_rate) =
            (rates.commits.update(times.count as f64), rates.commit_ms.update(times.sum_ms));
        page.value(
            &metrics::RAFT_COMMIT_LATENCY_AVG,
            if commit_rate > 0.0 { commit_ms_rate / commit_rate } else { 0.0 },
        );
    }
}

/// Writes the request and byte counters for this node's Raft traffic with controllers.
pub fn write_raft_channel(page: &mut Page, channel: &ChannelMetrics) {
    page.value(&metrics::RAFT_REQUESTS, channel.requests.get() as f64);
    page.value(&metrics::RAFT_RESPONSES, channel.responses.get() as f64);
    page.value(&metrics::RAFT_OUTGOING_BYTES, channel.outgoing_bytes.get() as f64);
    page.value(&metrics::RAFT_INCOMING_BYTES, channel.incoming_bytes.get() as f64);
}

/// Writes what the active controller knows of the nodes: which are missing, and how many controllers have no vote.
pub fn write_nodes(page: &mut Page, quorum: &Description, image: &Image, now: Timestamp) {
    page.value(&metrics::NON_VOTING_CONTROLLERS, quorum.observers.len() as f64);
    let mut voters = page.family(&metrics::VOTER_MISSING);
    for voter in &quorum.voters {
        let is_missing = voter.last_fetch.plus_ms(VOTER_SILENCE_MS) < now;
        voters.add(&[("voter", &voter.id.to_string())], f64::from(is_missing));
    }
    let mut brokers = page.family(&metrics::BROKER_MISSING);
    for (id, broker) in &image.brokers {
        brokers.add(&[("broker", &id.to_string())], f64::from(broker.fenced));
    }
}

/// Writes how many replicas each internal topic lacks.
pub fn write_internal_topics(page: &mut Page, image: &Image) {
    let mut family = page.family(&metrics::INTERNAL_TOPIC_MISSING_REPLICAS);
    for replicas in Replicas::of_all(image) {
        family.add(&[("topic", replicas.topic)], replicas.missing() as f64);
    }
}

/// Writes the controller's cluster-wide metrics. Dashboards sum some of these gauges over all nodes, so standby
/// controllers report 0 for those gauges.
pub fn write_cluster(page: &mut Page, image: &Image, is_active: bool, unclean_elections: &UncleanElections) {
    let if_active = |count: usize| if is_active { count as f64 } else { 0.0 };
    let partitions = || image.topics().flat_map(|topic| topic.partitions.values());
    let offline = partitions().filter(|partition| partition.leader == NodeId::NONE).count();
    let not_preferred = partitions().filter(|it| it.replicas.first() != Some(&it.leader)).count();
    let fenced = image.brokers.values().filter(|broker| broker.fenced).count();
    page.value(&metrics::ACTIVE_CONTROLLER_COUNT, if_active(1));
    page.value(&metrics::OFFLINE_PARTITIONS_COUNT, if_active(offline));
    page.value(&metrics::PREFERRED_REPLICA_IMBALANCE_COUNT, if_active(not_preferred));
    page.value(&metrics::UNCLEAN_LEADER_ELECTIONS, unclean_elections.count.get() as f64);
    page.value(&metrics::GLOBAL_TOPIC_COUNT, image.topics().count() as f64);
    page.value(&metrics::GLOBAL_PARTITION_COUNT, partitions().count() as f64);
    page.value(&metrics::FENCED_BROKER_COUNT, fenced as f64);
    page.value(&metrics::ACTIVE_BROKER_COUNT, (image.brokers.size() - fenced) as f64);
}
