//! Transaction markers whose leader does not respond.

use std::pin::pin;

use metadata::Record;
use metadata::records::RegisterBrokerRecord;
use model::{LeaderEpoch, ProducerEpoch, ProducerId, ProducerIdAndEpoch, TopicPartition};
use transactions::{MarkerRequest, TransactionVersion};

use super::*;
use crate::transactions::markers::MarkerSender;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_of_version_1_does_not_complete_while_its_marker_may_still_arrive() {
    let patient: &[_] = &[
        ("replica.lag.time.max.ms", "60000"),
        ("broker.session.timeout.ms", "60000"),
        ("request.timeout.ms", "200000"),
    ];
    let pair = Pair::with(&[], [patient, patient]).await;
    let coordinator = node(&pair.leader).clone();
    // Show the coordinator a copy of the metadata in which broker 2 leads the partition, behind a port that is silent.
    let silent = host::net::Listener::bind(([127, 0, 0, 1], 0).into(), Default::default()).unwrap();
    let published = coordinator.published();
    let mut image = published.image.clone();
    let mut registration = RegisterBrokerRecord::clone(&image.brokers[&NodeId(2)]);
    registration.end_points.iter_mut().for_each(|end_point| end_point.port = silent.local_addr().unwrap().port());
    image.replay(&Record::from(registration));
    let change = metadata::records::PartitionChangeRecord {
        topic_id: pair.topic,
        partition_id: PartitionIndex(0),
        leader: NodeId(2),
        ..Default::default()
    };
    image.replay(&Record::from(change));
    coordinator.metadata.publish(replicas::Published { image, offset: published.offset });

    let partition = TopicPartition::new(TOPIC, 0);
    let request = MarkerRequest {
        id: "orders".into(),
        producer: ProducerIdAndEpoch { id: ProducerId(7), epoch: ProducerEpoch(0) },
        commit: true,
        partitions: [partition.clone()].into(),
        version: TransactionVersion::V1,
    };
    let peers =
        crate::peers::Peers::new(&broker(&pair.leader).connector, "markers", Arc::<Node>::downgrade(&coordinator));
    let sender = MarkerSender::new(coordinator.metadata.clone(), peers);
    let writing = host::task::spawn(async move { sender.write(request, LeaderEpoch(0)).await });
    let connection = host::task::timeout(Duration::from_secs(20), silent.accept()).await.unwrap().unwrap();
    decide(&pair.leader, Event::FenceBroker(NodeId(2))).await;
    let log = pair.replica(&pair.leader).log();
    let mut writing = pin!(writing);
    tokio::select! {
        biased;
        _ = &mut writing => panic!("the request to broker 2 is still unanswered"),
        () = until("the new leader has the marker", || log.high_watermark() == Offset(1)) => {}
    }
    assert!(!writing.is_finished(), "the request to broker 2 is still unanswered");
    drop((connection, silent));
    assert_eq!(writing.await.unwrap().results[&partition], ErrorCode::None);
    pair.stop().await;
}
