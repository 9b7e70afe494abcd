//! A broker that does not lead a partition names the leader only if there is one (KIP-951).

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use model::ErrorCode;

use crate::lab::{Lab, SECOND, batch, produce};
use crate::offline_dirs::share_fetch;

/// Returns the leader and the epoch that broker 1 hints at, in a Produce, a Fetch and a ShareFetch response.
fn hints(lab: &Lab) -> [(i32, i32); 3] {
    let mut produced = lab.call(1, 10, &produce("t", [0], 1, &batch(Default::default())));
    let produced = produced.responses[0].partition_responses.remove(0);
    let topic = FetchTopic::default().with_topic_id(lab.topic(1, "t").topic_id);
    let fetch = FetchRequest::default().with_topics(vec![topic.with_partitions(vec![FetchPartition::default()])]);
    let fetched = lab.call(1, 16, &fetch).responses[0].partitions.remove(0);
    let shared = lab.call(1, 1, &share_fetch(lab, "t")).responses[0].partitions.remove(0);
    assert_eq!(
        [produced.error_code, fetched.error_code, shared.error_code],
        [ErrorCode::NotLeaderOrFollower.code(); 3]
    );
    [
        (produced.current_leader.leader_id.0, produced.current_leader.leader_epoch),
        (fetched.current_leader.leader_id.0, fetched.current_leader.leader_epoch),
        (shared.current_leader.leader_id.0, shared.current_leader.leader_epoch.0),
    ]
}

#[test]
fn a_partition_without_a_leader_gets_no_hint() {
    let lab = Lab::start();
    lab.create("t", 1, &[2], &[]);
    assert_eq!(hints(&lab), [(2, 0); 3]);
    lab.stop(2);
    lab.within(10 * SECOND, "the partition has no leader", || lab.leader(1, "t") == Some(-1));
    // A response without a hint decodes to -1 for both fields.
    assert_eq!(hints(&lab), [(-1, -1); 3]);
}
