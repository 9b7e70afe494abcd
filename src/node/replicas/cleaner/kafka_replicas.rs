//! Finds out whether a partition has a replica on Apache Kafka. The cleaner then keeps only the empty batches that
//! Kafka keeps, so that an operator who tries Ottla on one broker can switch that broker back.
//!
//! A broker's registration can show that it runs Ottla, even while it is down. But only Ottla's controllers record
//! that, and a migration switches the controllers last. So a registration never shows that a broker runs Kafka, and a
//! broker whose registration shows nothing is asked.
//!
//! A broker that cannot be asked may run either program, and the other brokers then decide. In a trial on one broker,
//! all of them run Kafka. After a migration, none does.

use metadata::features::REPORTS_FEATURE;
use model::NodeId;
use replication::follower::TopicIdPartition;

use crate::manager::ReplicaManager;

/// What a broker runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Program {
    Ottla,
    Kafka,
    /// The broker does not answer, and its registration shows nothing.
    Unknown,
}

/// Returns true if another replica of the partition runs Kafka, or must be assumed to.
pub(super) async fn has_replica_on_kafka(replicas: &ReplicaManager, key: TopicIdPartition) -> bool {
    let others = replicas.others.of(key).unwrap_or_default();
    let mut unknown = 0;
    for broker in &others {
        match program_of(replicas, *broker, key).await {
            Program::Kafka => return true,
            Program::Ottla => {}
            Program::Unknown => unknown += 1,
        }
    }
    if unknown == 0 || unknown < others.len() {
        return false;
    }

    // Nothing is known about any other replica, so go by the first of the remaining brokers whose program is known.
    let own_id = replicas.metadata.id();
    let brokers = replicas.metadata.with_image(|image| Vec::from_iter(image.brokers.keys().copied()));
    for broker in brokers.into_iter().filter(|id| *id != own_id && !others.contains(id)) {
        let program = program_of(replicas, broker, key).await;
        if program != Program::Unknown {
            return program == Program::Kafka;
        }
    }
    // In a trial the controllers run Kafka, so this broker's own registration shows nothing either.
    !is_registered_as_ottla(replicas, own_id)
}

async fn program_of(replicas: &ReplicaManager, broker: NodeId, key: TopicIdPartition) -> Program {
    if is_registered_as_ottla(replicas, broker) {
        return Program::Ottla;
    }
    match replicas.others.makes_reports(broker, key).await {
        Ok(true) => Program::Ottla,
        Ok(false) => Program::Kafka,
        Err(_) => Program::Unknown,
    }
}

fn is_registered_as_ottla(replicas: &ReplicaManager, broker: NodeId) -> bool {
    replicas.metadata.with_image(|image| {
        let Some(registration) = image.brokers.get(&broker) else { return false };
        registration.features.iter().any(|feature| feature.name == REPORTS_FEATURE)
    })
}

#[cfg(test)]
mod tests {
    use metadata::records::{BrokerFeature, RegisterBrokerRecord};
    use model::{BrokerEpoch, PartitionIndex};

    use super::*;
    use crate::tests::TestBroker;

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_is_down_counts_as_kafka_unless_another_broker_shows_otherwise() {
        // Each case has the replicas, the brokers that are registered as Ottla, and the result. This is broker 1, and
        // no other broker answers. Broker 4 is not registered.
        let cases: [(&[i32], &[i32], bool); 8] = [
            (&[1], &[], false),
            (&[1, 2], &[], true),
            (&[1, 4], &[], true),
            (&[1, 2], &[2], false),
            (&[1, 2, 3], &[3], false),
            (&[1, 2], &[3], false),
            (&[1, 4], &[3], false),
            (&[1, 2], &[1], false),
        ];
        for (replicas, on_ottla, expected) in cases {
            let broker = TestBroker::new();
            let key = (broker.create("t", replicas, &[1]).topic_id, PartitionIndex(0));
            for id in on_ottla {
                let registration = RegisterBrokerRecord {
                    broker_id: NodeId(*id),
                    broker_epoch: BrokerEpoch(10 + i64::from(*id)),
                    features: vec![BrokerFeature { name: REPORTS_FEATURE.into(), ..Default::default() }],
                    ..Default::default()
                };
                broker.apply([registration.into()]);
            }
            assert_eq!(has_replica_on_kafka(&broker.replicas, key).await, expected, "{replicas:?}, {on_ottla:?}");
        }
    }
}
