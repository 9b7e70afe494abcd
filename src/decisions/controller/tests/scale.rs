//! Controller decisions that affect ten thousand partitions at once.

use model::{NodeId, TopicId, Uuid};

use super::kit::*;
use crate::*;

/// Returns a cluster of three brokers with 10,000 partitions in `topics` topics. The replication factor is 3.
fn big(topics: u32) -> Script {
    let mut script = cluster(3);
    for batch in 0..10 {
        let partitions_per_topic = 10_000 / topics as i32;
        let new_topic = |n: u32| NewTopic {
            id: TopicId::from(Uuid::from_bytes((u128::from(n) + 1000).to_be_bytes())),
            configs: vec![("min.insync.replicas".to_owned(), Some("2".to_owned()))],
            ..topic(&format!("t{n}"), 0, partitions_per_topic, 3)
        };
        let ids = batch * topics / 10..(batch + 1) * topics / 10;
        send(&mut script, "", create(ids.map(new_topic).collect()));
    }
    // Discard the transcript of the setup.
    script.text();
    script
}

/// Handles an event, commits the resulting metadata records, and returns their number.
fn records(script: &mut Script, event: Event) -> usize {
    let step = script.shard.on_event(script.now, Request { to: Token(7), event });
    script.shard.on_committed(script.shard.next_offset());
    step.append.map_or(0, |append| append.records.len())
}

#[test]
fn a_broker_with_ten_thousand_partitions_is_fenced_and_unfenced() {
    for topics in [10, 1_000] {
        let mut script = big(topics);
        assert_eq!(records(&mut script, Event::FenceBroker(NodeId(1))), 10_001);
        let topics: Vec<_> = script.shard.latest().topics().cloned().collect();
        let mut partitions = topics.iter().flat_map(|topic| topic.partitions.values());
        assert!(partitions.all(|it| it.leader.0 > 1 && !it.isr.contains(&NodeId(1))));
        let unfence = Event::BrokerHeartbeat(heartbeat(&script, 1));
        assert_eq!(records(&mut script, unfence), 1);
        assert_eq!(records(&mut script, Event::Tick), 0);
    }
}
