//! Consumers are redirected to the follower in their rack, and fetch from it (KIP-392).

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest};

use super::*;

const SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
const BY_ID: i16 = 17;

async fn pair() -> Pair {
    let leader = [("replica.selector.class", SELECTOR), ("broker.rack", "a")];
    let pair = Pair::with(&[], [&leader, &[("broker.rack", "b")]]).await;
    pair.publish_to_follower().await;
    pair
}

/// The parameters of a consumer's fetch.
#[derive(Clone, Copy)]
struct Fetch {
    rack: &'static str,
    from: i64,
    leader_epoch: i32,
    wait_ms: i32,
    version: i16,
}

const FETCH: Fetch = Fetch { rack: "b", from: 0, leader_epoch: -1, wait_ms: 0, version: BY_ID };

impl Pair {
    async fn fetch(&self, broker: &Running, fetch: Fetch) -> PartitionData {
        let partition = FetchPartition::default()
            .with_fetch_offset(fetch.from)
            .with_current_leader_epoch(fetch.leader_epoch)
            .with_partition_max_bytes(1 << 20);
        let topic = FetchTopic::default().with_partitions(vec![partition]);
        let topic = match fetch.version {
            BY_ID => topic.with_topic_id(self.topic.0),
            _ => topic.with_topic(StrBytes::from_static_str(TOPIC).into()),
        };
        let rack = if fetch.version < 11 { "" } else { fetch.rack };
        let request = FetchRequest::default()
            .with_session_epoch(-1)
            .with_max_wait_ms(fetch.wait_ms)
            .with_min_bytes(1)
            .with_rack_id(StrBytes::from_static_str(rack))
            .with_topics(vec![topic]);
        let mut response = send(broker.addresses()[0], fetch.version, request).await;
        assert_eq!(response.error_code, 0);
        response.responses.remove(0).partitions.remove(0)
    }

    fn epoch(&self) -> i32 {
        self.replica(&self.leader).leader_epoch().0
    }
}

fn error(data: &PartitionData) -> ErrorCode {
    ErrorCode::from_code(data.error_code).unwrap()
}

fn has_records(data: &PartitionData) -> bool {
    data.records.as_ref().is_some_and(|records| !records.is_empty())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_is_redirected_to_the_follower_in_its_rack() {
    let pair = pair().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let redirected = pair.fetch(&pair.leader, Fetch { wait_ms: 20_000, from: 0, ..FETCH }).await;
    assert_eq!((error(&redirected), redirected.preferred_read_replica.0), (ErrorCode::None, 2));
    assert!(!has_records(&redirected), "a redirected consumer should get no records");
    assert_eq!((redirected.high_watermark, redirected.log_start_offset), (1, 0));
    for rack in ["a", "nowhere", ""] {
        let data = pair.fetch(&pair.leader, Fetch { rack, ..FETCH }).await;
        assert_eq!(data.preferred_read_replica.0, -1, "{rack:?}");
        assert!(has_records(&data), "{rack:?}");
    }
    assert_eq!(
        pair.fetch(&pair.leader, Fetch { from: 2, ..FETCH }).await.preferred_read_replica.0,
        -1,
        "a consumer should not be redirected to a follower that lacks the offset"
    );
    for (delta, wanted) in [(-1, ErrorCode::FencedLeaderEpoch), (1, ErrorCode::UnknownLeaderEpoch)] {
        let leader_epoch = pair.epoch() + delta;
        if leader_epoch >= 0 {
            let data = pair.fetch(&pair.leader, Fetch { leader_epoch, ..FETCH }).await;
            assert_eq!((error(&data), data.preferred_read_replica.0), (wanted, -1));
        }
    }
    // Fence the follower, which also removes it from the ISR. Consumers are then no longer redirected to it.
    decide(&pair.leader, Event::FenceBroker(NodeId(2))).await;
    assert_eq!(pair.fetch(&pair.leader, FETCH).await.preferred_read_replica.0, -1);
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_is_not_redirected_to_an_idle_follower_that_has_deleted_its_offset() {
    let pair = pair().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let (leader, log) = (pair.replica(&pair.leader), pair.replica(&pair.follower).log());
    until("the follower's high watermark is 1", || log.high_watermark() == Offset(1)).await;
    assert_eq!(pair.fetch(&pair.leader, FETCH).await.preferred_read_replica.0, 2);
    log.increment_log_start_offset(Offset(1)).unwrap();
    until("the leader knows the follower's start", || leader.candidates(Offset(0)).unwrap().is_empty()).await;
    assert!(has_records(&pair.fetch(&pair.leader, FETCH).await));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_replica_selector_consumers_fetch_from_the_leader() {
    let pair = Pair::with(&[], [&[("broker.rack", "a")], &[("broker.rack", "b")]]).await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let data = pair.fetch(&pair.leader, FETCH).await;
    assert_eq!(data.preferred_read_replica.0, -1);
    assert!(has_records(&data));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_serves_records_up_to_its_high_watermark() {
    let pair = pair().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let follower = pair.replica(&pair.follower);
    until("the follower's high watermark is 1", || follower.log().high_watermark() == Offset(1)).await;
    let data = pair.fetch(&pair.follower, FETCH).await;
    assert_eq!((error(&data), data.high_watermark, has_records(&data)), (ErrorCode::None, 1, true));
    assert_eq!(data.preferred_read_replica.0, -1, "a follower should not name a preferred read replica");
    let epoch = pair.epoch();
    let fetch = |from, leader_epoch| pair.fetch(&pair.follower, Fetch { from, leader_epoch, ..FETCH });
    assert_eq!(error(&fetch(0, epoch).await), ErrorCode::None);
    assert_eq!(error(&fetch(0, epoch + 1).await), ErrorCode::UnknownLeaderEpoch);
    assert_eq!(error(&fetch(2, epoch).await), ErrorCode::OffsetOutOfRange);
    // Fetch v10 predates preferred read replicas, so the follower rejects it.
    let old = Fetch { version: 10, ..FETCH };
    assert_eq!(error(&pair.fetch(&pair.follower, old).await), ErrorCode::NotLeaderOrFollower);

    // Append a record above the follower's high watermark. Fetches up to the log end offset must succeed, but must not
    // return that record.
    node(&pair.follower).replicas.fetchers.stop().await;
    let mut batch = BatchBuilder::new(BatchSettings::default());
    batch.append(None, Some(b"uncommitted"), &[], Timestamp(1));
    let mut bytes = batch.build().unwrap().to_vec();
    model::batch::patch_base_offset_and_epoch(&mut bytes, Offset(1), follower.leader_epoch());
    follower.log().append_as_follower(&bytes, follower.leader_epoch(), Timestamp(1)).unwrap();
    for from in [1, 2] {
        let data = fetch(from, epoch).await;
        assert_eq!((error(&data), has_records(&data), data.high_watermark), (ErrorCode::None, false, 1));
    }
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_that_is_parked_on_a_follower_wakes_when_the_high_watermark_advances() {
    let pair = pair().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let follower = pair.replica(&pair.follower);
    until("the follower's high watermark is 1", || follower.log().high_watermark() == Offset(1)).await;
    let waiting = pair.fetch(&pair.follower, Fetch { from: 1, wait_ms: 60_000, ..FETCH });
    let meanwhile = async {
        until("the fetch is parked", || !node(&pair.follower).fetches.delayed_limit.is_empty()).await;
        assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 1));
    };
    let begun = host::clock::monotonic();
    let (data, ()) = tokio::join!(waiting, meanwhile);
    assert!(begun.elapsed_ms() < 20_000, "the fetch should be woken before its timeout");
    assert_eq!((has_records(&data), data.high_watermark), (true, 2));
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_rejects_offset_queries_except_from_debugging_consumers() {
    let pair = pair().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    let epoch = pair.epoch();
    let name = || StrBytes::from_static_str(TOPIC).into();
    let follower = pair.follower.addresses()[0];
    let cases = [
        (-1, ErrorCode::NotLeaderOrFollower),
        (epoch, ErrorCode::NotLeaderOrFollower),
        (epoch + 1, ErrorCode::UnknownLeaderEpoch),
    ];
    for (claimed, wanted) in cases {
        let partition = ListOffsetsPartition::default().with_timestamp(-1).with_current_leader_epoch(claimed);
        let topic = ListOffsetsTopic::default().with_name(name()).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic.clone()]);
        let response = send(follower, 7, request).await;
        assert_eq!(response.topics[0].partitions[0].error_code, wanted.code());
        // Repeat the request as a debugging consumer (replica id -2), which may query any replica.
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-2)).with_topics(vec![topic]);
        let response = send(follower, 7, request).await;
        let data = &response.topics[0].partitions[0];
        match wanted {
            ErrorCode::NotLeaderOrFollower => assert_eq!((data.error_code, data.offset), (0, 1)),
            _ => assert_eq!(data.error_code, wanted.code()),
        }
        let partition = OffsetForLeaderPartition::default().with_current_leader_epoch(claimed).with_leader_epoch(epoch);
        let topic = OffsetForLeaderTopic::default().with_topic(name()).with_partitions(vec![partition]);
        let request = OffsetForLeaderEpochRequest::default().with_topics(vec![topic]);
        let response = send(follower, 4, request).await;
        assert_eq!(response.topics[0].partitions[0].error_code, wanted.code());
    }
    pair.stop().await;
}

#[test]
fn unknown_replica_selectors_are_rejected() {
    let check = |class: &str| {
        let mut settings = preset::single_node();
        settings.insert("replica.selector.class".into(), class.into());
        replicas::replica_selector::check(&NodeConfig::from_settings(settings).unwrap())
    };
    for known in [SELECTOR, "org.apache.kafka.common.replica.LeaderSelector", ""] {
        check(known).unwrap();
    }
    let refusal = check("com.example.Mine").unwrap_err().to_string();
    assert!(refusal.contains("com.example.Mine") && refusal.contains(SELECTOR), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_withholds_the_latest_offset_while_its_high_watermark_lags() {
    let pair = Pair::start("2").await;
    pair.publish_to_follower().await;
    assert_eq!(pair.produce(-1, 10_000).await, (ErrorCode::None, 0));
    node(&pair.follower).replicas.fetchers.stop().await;
    assert_eq!(pair.produce(1, 1_000).await, (ErrorCode::None, 1));
    let epoch = pair.epoch();
    for broker in [2, 1] {
        decide(&pair.leader, Event::FenceBroker(NodeId(broker))).await;
    }
    until("the leader is elected again", || {
        broker(&pair.leader).lifecycle.wake();
        pair.epoch() > epoch && pair.replica(&pair.leader).is_leader()
    })
    .await;
    assert_eq!(pair.replica(&pair.leader).log().high_watermark(), Offset(1));
    let leader = pair.leader.addresses()[0];
    let offset = async |version, replica, time| {
        let partition = ListOffsetsPartition::default().with_timestamp(time);
        let topic = ListOffsetsTopic::default()
            .with_name(StrBytes::from_static_str(TOPIC).into())
            .with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(replica)).with_topics(vec![topic]);
        let response = send(leader, version, request).await;
        let data = &response.topics[0].partitions[0];
        (ErrorCode::from_code(data.error_code).unwrap(), data.offset)
    };
    assert_eq!(offset(5, -1, -1).await, (ErrorCode::OffsetNotAvailable, -1), "the latest offset should be withheld");
    assert_eq!(offset(4, -1, -1).await, (ErrorCode::LeaderNotAvailable, -1), "v4 predates OFFSET_NOT_AVAILABLE");
    assert_eq!(offset(5, -1, 2).await, (ErrorCode::OffsetNotAvailable, -1), "an unmatched timestamp should fail");
    assert_eq!(offset(5, -1, -2).await, (ErrorCode::None, 0), "the earliest offset should be available");
    assert_eq!(offset(5, -1, 1).await, (ErrorCode::None, 0), "a committed record should be found by timestamp");
    assert_eq!(offset(5, 2, -1).await, (ErrorCode::None, 2), "a replica should get the log end offset");
    pair.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn traffic_counts_where_clients_are_served_and_ends_with_the_role() {
    let pair = pair().await;
    assert_eq!(pair.produce_to(0, &[0; 10_000], -1, 10_000).await, (ErrorCode::None, 0));
    let follower = pair.replica(&pair.follower);
    until("the follower's high watermark is 1", || follower.log().high_watermark() == Offset(1)).await;
    assert!(has_records(&pair.fetch(&pair.follower, FETCH).await));
    let has_in_and_out = |replica: &Partition| {
        let rates = replica.traffic.rates(host::clock::uptime());
        (rates.bytes_in > 0, rates.bytes_out > 0)
    };
    let leader = pair.replica(&pair.leader);
    assert_eq!(has_in_and_out(&leader), (true, false));
    assert_eq!(has_in_and_out(&follower), (false, true));
    leader.become_follower(model::LeaderEpoch(pair.epoch() + 1));
    assert_eq!(has_in_and_out(&leader), (false, false));
    pair.stop().await;
}
