//! Reports to `ottla cluster health` if something holds back the compaction of a log for a long time. The cause may be
//! another replica, an uncommitted record, an open transaction, or a cleaner that is too busy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::clock::{Instant, monotonic};
use host::sync::Mutex;
use host::task::StopSignal;
use host::troubles::Trouble;
use model::{Offset, TopicPartition};
use storage::manager::CompactionDelay;

use crate::manager::ReplicaManager;
use crate::other_replicas::CompactedReplica;

const CHECK: Duration = Duration::from_secs(60);
/// A delayed compaction is reported once the delay has lasted this long. Shorter delays are normal during a restart,
/// during a transaction, or with a busy cleaner.
const LONG_MS: u64 = 3_600_000;

/// The logs whose last compaction had to keep tombstones or markers, because another replica may still need them.
#[derive(Default)]
pub(super) struct Holds(Mutex<BTreeMap<TopicPartition, Hold>>);

#[derive(Clone, Copy)]
struct Hold {
    replica: CompactedReplica,
    since: Instant,
    /// True if more than one compaction of this log had to keep tombstones or markers because `replica` may still need
    /// them. Once means little, because that replica's own compaction may simply not have been due yet.
    has_recurred: bool,
}

impl Holds {
    /// Records the end of a compaction. `replica` is the other replica that has held it back, if any.
    pub(super) fn note(&self, partition: TopicPartition, replica: Option<CompactedReplica>) {
        let mut holds = self.0.lock();
        let earlier = holds.remove(&partition);
        let Some(replica) = replica else { return };
        let hold = match earlier {
            Some(earlier) if earlier.replica == replica => Hold { has_recurred: true, ..earlier },
            _ => Hold { replica, since: monotonic(), has_recurred: false },
        };
        holds.insert(partition, hold);
    }

    /// Reports the delays that have lasted long. Runs until the cleaner stops.
    pub(super) async fn watch(self: Arc<Self>, replicas: Arc<ReplicaManager>, stop: StopSignal) {
        let mut delays = Delays::default();
        while stop.sleep(CHECK).await {
            let logs = replicas.logs.clone();
            if let Ok(delayed) = host::task::blocking(move || logs.delayed_compactions(host::clock::now())).await {
                delays.update(delayed);
            }
            self.report_replicas(&replicas, &stop).await;
        }
    }

    async fn report_replicas(&self, replicas: &ReplicaManager, stop: &StopSignal) {
        self.0.lock().retain(|partition, _| replicas.logs.get(partition).is_some_and(|log| log.config().compact));
        let holds = self.0.lock().clone();
        for (partition, Hold { replica, since, has_recurred }) in holds {
            let is_stuck = has_recurred || replica.upto == Offset::NONE;
            if !is_stuck || since.elapsed_ms() < LONG_MS || stop.is_set() {
                continue;
            }
            // `replica` was behind, or its progress was unknown, when this log was last compacted. This log's next
            // compaction may be weeks away, so ask the other replicas now whether that is still so.
            let (least_compacted, without_report) = replicas.others.least_compacted(&partition).await;
            if replica.upto != Offset::NONE && without_report.contains(&replica.broker) {
                if since.elapsed_ms() < usual_delay_of_kafka_ms(replicas, &partition) {
                    continue;
                }
            } else if least_compacted != replica {
                self.0.lock().remove(&partition);
                continue;
            }
            let cause = format!(
                "tombstones and markers stay while the replica on broker {} is down, behind, damaged or not compacted",
                replica.broker
            );
            Trouble::CompactionHeld.recurs(partition, cause, CHECK);
        }
    }
}

/// Returns how long a replica on Apache Kafka may normally keep a tombstone. Kafka removes a tombstone only in its
/// second compaction, after `delete.retention.ms`, and each of the two compactions may have to wait for a new segment.
fn usual_delay_of_kafka_ms(replicas: &ReplicaManager, partition: &TopicPartition) -> u64 {
    let Some(log) = replicas.logs.get(partition) else { return u64::MAX };
    let config = log.config();
    config.segment_ms.saturating_mul(2).saturating_add(config.delete_retention_ms).unsigned_abs()
}

/// The logs whose compaction is delayed. Each entry has the cause of the delay, including the offset at which the
/// compaction waits, and the time when that cause was first seen.
#[derive(Default)]
struct Delays(BTreeMap<TopicPartition, (CompactionDelay, Instant)>);

impl Delays {
    fn update(&mut self, delayed: Vec<(TopicPartition, CompactionDelay)>) {
        let earlier = std::mem::take(&mut self.0);
        for (partition, delay) in delayed {
            let since = match earlier.get(&partition) {
                Some((before, since)) if *before == delay => *since,
                _ => monotonic(),
            };
            if since.elapsed_ms() >= LONG_MS {
                Trouble::CompactionHeld.recurs(&partition, cause_of(delay), CHECK);
            }
            self.0.insert(partition, (delay, since));
        }
    }
}

fn cause_of(delay: CompactionDelay) -> String {
    match delay {
        CompactionDelay::Unstable(offset) => {
            format!("the record at offset {offset} has been uncommitted, or in an open transaction, for over an hour")
        }
        CompactionDelay::Due(_) => "it has waited for a cleaner for over an hour; check log.cleaner.enable, \
                                    log.cleaner.threads and log.cleaner.io.max.bytes.per.second"
            .to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use host::task::{Worker, sleep};
    use metadata::records::{ConfigRecord, PartitionChangeRecord};
    use model::{NodeId, PartitionIndex};

    use super::*;
    use crate::tests::TestBroker;

    fn warning(partition: &TopicPartition) -> Option<String> {
        host::troubles::lasting().into_iter().find(|it| it.subject == partition.to_string()).map(|it| it.cause)
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_log_that_waits_at_one_offset_for_an_hour_is_reported() {
        let stuck = TopicPartition::new("stuck", 0);
        let moving = TopicPartition::new("moving", 0);
        let mut delays = Delays::default();
        for minute in 0..=60 {
            assert_eq!(warning(&stuck), None);
            let due = CompactionDelay::Due(Offset(minute / 30));
            delays.update(vec![(stuck.clone(), CompactionDelay::Unstable(Offset(7))), (moving.clone(), due)]);
            sleep(CHECK).await;
        }
        assert!(warning(&stuck).unwrap().contains("offset 7"));
        assert_eq!(warning(&moving), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_is_down_for_an_hour_is_reported_until_it_is_removed() {
        let broker = TestBroker::new();
        let partition = broker.create("held", &[1, 2], &[1]);
        let config = ConfigRecord {
            resource_type: metadata::ResourceType::TOPIC.0,
            resource_name: "held".into(),
            name: "cleanup.policy".into(),
            value: Some("compact".into()),
            ..Default::default()
        };
        broker.apply([config.into()]);
        let holds = Arc::new(Holds::default());
        let replicas = broker.replicas.clone();
        holds.note(partition.id.clone(), Some(replicas.others.least_compacted(&partition.id).await.0));
        let _watch = Worker::restarted("holds", move |stop| holds.clone().watch(replicas.clone(), stop));
        sleep(CHECK * 58).await;
        assert_eq!(warning(&partition.id), None);
        sleep(CHECK * 4).await;
        assert!(warning(&partition.id).unwrap().contains("broker 2"));

        let topic_id = partition.topic_id;
        let replicas = Some(vec![NodeId(1)]);
        broker.apply([PartitionChangeRecord {
            topic_id,
            partition_id: PartitionIndex(0),
            replicas,
            ..Default::default()
        }
        .into()]);
        sleep(CHECK * 4).await;
        assert_eq!(warning(&partition.id), None);
    }
}
