//! Replication throttles slow down only replicas that are both listed as throttled and out of sync (KIP-73).

use controller::{ConfigChange, IncrementalAlterConfigs};
use metadata::{ConfigResource, ResourceType};

use super::*;

const BATCH: usize = 20_000;
const BATCHES: i64 = 15;
const RATE: &str = "100000";

impl Pair {
    /// Sets the cluster-wide default of a dynamic broker config.
    pub(super) async fn set(&self, key: &str, value: &str) {
        let change = ConfigChange { name: key.into(), operation: 0, value: Some(value.into()) };
        let resource = ConfigResource::new(ResourceType::BROKER, "");
        let event = IncrementalAlterConfigs {
            resources: vec![(resource, vec![change])],
            may_alter_logins: true,
            validate_only: false,
        };
        match decide(&self.leader, Event::IncrementalAlterConfigs(event)).await {
            Reply::AlterConfigs(results) => assert!(results.into_iter().all(|(_, result)| result.is_ok())),
            other => panic!("{other:?}"),
        }
    }

    fn end(&self, index: i32) -> i64 {
        node(&self.follower)
            .replicas
            .partitions
            .get(self.topic, PartitionIndex(index))
            .map_or(0, |it| it.log().end_offset().0)
    }
}

/// Throttles partition 0 on the leader or the follower, and replicates both partitions from the beginning.
/// `replicas` is the topic config that lists the throttled replicas; `rate_key` names the broker config for the rate.
async fn assert_partition_0_is_copied_slowly(replicas: (&str, &str), rate_key: &str) {
    let extra = [("replica.fetch.max.bytes", "20000")];
    let pair = Pair::with(&[replicas], [&[], &extra]).await;
    until("the follower leaves the ISR", || pair.isr() == [1]).await;
    for index in [0, 1] {
        for offset in 0..BATCHES {
            let written = pair.produce_to(index, &[0; BATCH], 1, 10_000).await;
            assert_eq!(written, (ErrorCode::None, offset));
        }
    }
    // At one byte per second, the first batch uses up the quota for the rest of the test.
    pair.set(rate_key, "1").await;
    pair.send_heartbeat().await;
    let begun = host::clock::monotonic();
    pair.publish_to_follower().await;
    until("partition 1 is copied", || pair.end(1) == BATCHES).await;
    assert!(pair.end(0) <= 2, "partition 0 should be throttled, but has {} batches", pair.end(0));
    pair.set(rate_key, RATE).await;
    pair.publish_to_follower().await;
    until("partition 0 is copied", || pair.end(0) == BATCHES).await;
    // 300,000 bytes at 100,000 per second would take 3 s. Require only 1.6 s, because the first second's quota and one
    // more batch are sent without delay.
    assert!(begun.elapsed_ms() >= 1_600, "the throttled copy should be slow, but took {} ms", begun.elapsed_ms());
    until("the follower is in the ISR again", || pair.isr() == [1, 2]).await;

    // In-sync replicas are never throttled, so acks=all succeeds at any rate.
    pair.set(rate_key, "1").await;
    pair.publish_to_follower().await;
    for offset in 0..BATCHES {
        assert_eq!(pair.produce_to(0, &[0; BATCH], -1, 10_000).await, (ErrorCode::None, BATCHES + offset));
    }
    assert_eq!(pair.end(0), 2 * BATCHES, "the follower should have stayed in sync");
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_throttled_by_the_leader_are_copied_slowly() {
    let replicas = ("leader.replication.throttled.replicas", "0:1,1:2");
    assert_partition_0_is_copied_slowly(replicas, "leader.replication.throttled.rate").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_throttled_by_the_follower_are_copied_slowly() {
    let replicas = ("follower.replication.throttled.replicas", "0:2,1:1");
    assert_partition_0_is_copied_slowly(replicas, "follower.replication.throttled.rate").await;
}
