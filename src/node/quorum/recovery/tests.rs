//! Rebuilds the metadata from a backup that is older than the logs.

use std::sync::Arc;

use metadata::records::{PartitionRecord, RegisterBrokerRecord, TopicRecord};
use metadata::{ConfigResource, Image, Partition};
use model::{ClusterId, LeaderEpoch, NodeId, Offset, PartitionIndex, ProducerId, Timestamp, Uuid};

use super::archive::{ControllerListener, EpochStart, SalvagedLog, SalvagedNode};
use super::copy::MetadataCopy;
use super::*;
use crate::files::features;

fn ids(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Has `orders-0` on the brokers 1 and 2, of which only the first is in sync.
fn old_backup() -> Archive {
    let (mut image, topic_id) = (Image::default(), Uuid::from_bytes([1; 16]));
    features::bootstrap(&[]).unwrap_or_default().iter().for_each(|record| image.replay(record));
    image.replay(&RegisterBrokerRecord { broker_id: NodeId(1), fenced: false, ..Default::default() }.into());
    image.replay(&TopicRecord { name: "orders".into(), topic_id, ..Default::default() }.into());
    let (partition_id, leader, leader_epoch) = (PartitionIndex(0), NodeId(1), LeaderEpoch(3));
    let (replicas, isr) = (ids(&[1, 2]), ids(&[1]));
    image.replay(
        &PartitionRecord { topic_id, partition_id, leader, leader_epoch, replicas, isr, ..Default::default() }.into(),
    );
    let mut copy = MetadataCopy::empty();
    (copy.applied.image, copy.applied.end) = (Arc::new(image), Offset(50));
    copy.to_archive(&ClusterId("a".into())).unwrap()
}

/// Returns a log of `orders-0` with these epochs and their first offsets.
fn log(epochs: &[(i32, i64)], end: i64) -> SalvagedLog {
    let start =
        |&(epoch, offset)| EpochStart { epoch: LeaderEpoch(epoch), offset: Offset(offset), ..Default::default() };
    SalvagedLog {
        topic: "orders".into(),
        topic_id: Uuid::from_bytes([1; 16]),
        end: Offset(end),
        epochs: epochs.iter().map(start).collect(),
        leader_epoch: LeaderEpoch(epochs.last().unwrap().0),
        ..SalvagedLog::default()
    }
}

fn rebuilt(nodes: Vec<(i32, Vec<SalvagedLog>)>, lost: &[i32]) -> anyhow::Result<(Arc<Image>, String)> {
    rebuilt_with(nodes, &Choices { lost: ids(lost), ..Choices::default() })
}

fn rebuilt_with(nodes: Vec<(i32, Vec<SalvagedLog>)>, choices: &Choices) -> anyhow::Result<(Arc<Image>, String)> {
    let mut files = vec![("backup".to_owned(), old_backup())];
    for (id, logs) in nodes {
        let node =
            SalvagedNode { id: NodeId(id), logs, listeners: vec![ControllerListener::default()], ..Default::default() };
        files.push((
            id.to_string(),
            Archive { nodes: vec![node], ..MetadataCopy::empty().to_archive(&ClusterId("a".into()))? },
        ));
    }
    let outcome = rebuild(&files, choices, Timestamp(1))?;
    Ok((MetadataCopy::of(&outcome.archive)?.applied.image, outcome.notes.join("\n")))
}

fn orders(image: &Image) -> &Partition {
    image.partition("orders", PartitionIndex(0)).unwrap()
}

#[test]
fn the_logs_decide_who_leads_and_which_ids_and_epochs_are_used_up() {
    let ahead = SalvagedLog { producer_id: ProducerId(1 << 40), ..log(&[(3, 0), (5_000, 10)], 20) };
    let (image, _) = rebuilt(vec![(1, vec![log(&[(3, 0)], 10)]), (2, vec![ahead])], &[]).unwrap();
    assert_eq!(
        (orders(&image).leader, &orders(&image).isr, &orders(&image).elr),
        (NodeId::NONE, &ids(&[]), &ids(&[2]))
    );
    assert!(orders(&image).leader_epoch > LeaderEpoch(5_000) && image.next_producer_id > Some(ProducerId(1 << 40)));
    assert_eq!(image.configs[&ConfigResource::topic("orders")]["retention.ms"], "-1", "it may have been raised since");
    assert!(!image.is_unfenced(NodeId(1)));
}

#[test]
fn a_partition_that_has_moved_since_stays_with_its_logs() {
    let moved = || vec![log(&[(3, 0), (4, 10)], 20)];
    let (image, _) = rebuilt(vec![(1, vec![]), (2, vec![]), (3, moved()), (4, moved()), (5, moved())], &[]).unwrap();
    assert_eq!((&orders(&image).replicas, &orders(&image).elr), (&ids(&[3, 4, 5]), &ids(&[3])));
}

#[test]
fn a_missing_broker_must_be_given_up_and_is_not_replaced_by_one_that_lags() {
    let lagging = || vec![(2, vec![log(&[(3, 0)], 5)])];
    assert!(rebuilt(lagging(), &[]).unwrap_err().to_string().contains("--lost 1"));
    let (image, notes) = rebuilt(lagging(), &[1]).unwrap();
    assert!(orders(&image).elr == ids(&[1]) && notes.contains("orders-0: only lost brokers"), "{notes}");
}

#[test]
fn newer_topics_are_added_with_unlimited_retention() {
    for name in ["newer", "orders"] {
        let topic_id = Uuid::from_bytes([2; 16]);
        let newer = SalvagedLog { topic: name.into(), topic_id, partition: PartitionIndex(1), ..log(&[(0, 0)], 5) };
        let (image, notes) = rebuilt(vec![(1, vec![newer])], &[]).unwrap();
        assert_eq!(image.topic(name).map(|topic| (topic.id, topic.partitions.size())), Some((topic_id, 2)));
        assert_eq!(image.configs[&ConfigResource::topic(name)]["retention.ms"], "-1");
        assert!(notes.contains(&format!("{name}-0: no log is left")), "{notes}");
    }
}

#[test]
fn a_topic_keeps_the_tier_that_it_has_got_since_and_is_not_compacted() {
    let topic_id = Uuid::from_bytes([2; 16]);
    let copies = SalvagedLog { topic: "__remote_log_metadata".into(), topic_id, ..log(&[(0, 0)], 5) };
    for (start, tiered) in [(0, None), (7, Some("true"))] {
        let logs = vec![copies.clone(), SalvagedLog { start: Offset(start), ..log(&[(3, 0)], 10) }];
        let (image, _) = rebuilt(vec![(1, logs)], &[]).unwrap();
        let configs = &image.configs[&ConfigResource::topic("orders")];
        assert_eq!(configs.get("remote.storage.enable").map(String::as_str), tiered);
        assert_eq!(configs["min.compaction.lag.ms"], i64::MAX.to_string());
    }
}

#[test]
fn the_operator_chooses_between_topics_of_one_name() {
    let [known, other] = [1, 2].map(|byte| Uuid::from_bytes([byte; 16]));
    let nodes = || vec![(1, vec![log(&[(3, 0)], 9)]), (2, vec![SalvagedLog { topic_id: other, ..log(&[(0, 0)], 5) }])];
    assert!(format!("{:#}", rebuilt(nodes(), &[]).unwrap_err()).contains("--topic-id"));
    for id in [known, other] {
        let (image, _) =
            rebuilt_with(nodes(), &Choices { topic_ids: vec![id.to_string()], ..Choices::default() }).unwrap();
        assert_eq!(image.topic("orders").unwrap().id, id);
    }
}

#[test]
fn a_damaged_or_incomplete_file_is_refused() {
    let mut bytes = old_backup().to_bytes().unwrap().to_vec();
    assert_eq!(Archive::parse(&bytes).unwrap(), old_backup());
    for at in 0..bytes.len() {
        bytes[at] ^= 1;
        assert!(Archive::parse(&bytes).is_err() && Archive::parse(&bytes[..at]).is_err(), "byte {at}");
        bytes[at] ^= 1;
    }
}
