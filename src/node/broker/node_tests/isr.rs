//! A follower that stops fetching leaves the ISR, even while the leader keeps proposing other ISR changes.

use model::PartitionEpoch;
use replication::leader::IsrChange;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_follower_leaves_the_isr_while_other_changes_are_proposed() {
    let pair = Pair::start("1").await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    node(&pair.follower).replicas.fetchers.stop().await;
    let leader = node(&pair.leader);
    let other = leader.replicas.partitions.get(pair.topic, PartitionIndex(1)).unwrap();
    // Keep proposing ISR changes for another partition; each is rejected for its stale partition epoch. Also send
    // heartbeats to keep the follower unfenced, so that only its lag can remove it from the ISR.
    let changes = async {
        loop {
            let (leader_epoch, partition_epoch) = (other.leader_epoch(), PartitionEpoch(-1));
            leader
                .replicas
                .isr
                .add(&other, IsrChange { leader_epoch, partition_epoch, isr: vec![(NodeId(1), BrokerEpoch(-1))] });
            pair.send_heartbeat().await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        () = changes => {}
        produced = pair.produce(-1, 20_000) => assert_eq!(produced, (ErrorCode::None, 1)),
    }
    pair.stop().await;
}
