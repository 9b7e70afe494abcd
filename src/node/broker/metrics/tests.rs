//! The metrics of a node after some traffic.

use host::clock::monotonic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{CreateTopicsRequest, FindCoordinatorRequest, OffsetCommitRequest, ProduceRequest};
use kafka_protocol::protocol::StrBytes;
use model::Timestamp;
use model::batch::{BatchBuilder, BatchSettings};
use telemetry::{Kind, Naming, metrics};

use super::NodePages;
use crate::node_tests::{share_fetches, start};
use crate::test_client::TestClient;

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

impl NodePages {
    async fn collect(&self) -> String {
        self.write_page().await.into_text()
    }
}

/// Returns the value of a series.
fn value(page: &str, series: &str) -> f64 {
    let line = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("{series} is missing in\n{page}")).parse().unwrap()
}

async fn create_orders(client: &mut TestClient, partitions: i32) {
    let topic = CreatableTopic::default().with_name(text("orders").into()).with_num_partitions(partitions);
    let request = CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(1)]);
    assert_eq!(client.send(7, &request.with_timeout_ms(10_000)).await.topics[0].error_code, 0);
}

/// Commits an offset of the topic `orders`.
async fn commit(client: &mut TestClient, group: &str, index: i32, offset: i64) {
    let group = StrBytes::from_string(group.to_owned());
    // Send FindCoordinator first, which creates the offsets topic, and retry until there is a coordinator.
    let find = FindCoordinatorRequest::default().with_coordinator_keys(vec![group.clone()]);
    while client.send(4, &find).await.coordinators[0].error_code != 0 {}
    let partition = OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(offset);
    let topic = OffsetCommitRequestTopic::default().with_name(text("orders").into()).with_partitions(vec![partition]);
    let commit = OffsetCommitRequest::default().with_group_id(group.into()).with_topics(vec![topic]);
    let commit = commit.with_generation_id_or_member_epoch(-1);
    while client.send(8, &commit).await.topics[0].partitions[0].error_code != 0 {}
}

/// Causes the series that exist only for some clients. Stores no record.
async fn meet_quotas_and_an_error(client: &mut TestClient, pages: &NodePages, produce: &ProduceRequest) {
    use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
    use kafka_protocol::messages::{AlterClientQuotasRequest, ApiVersionsRequest, FetchRequest};
    let software = ApiVersionsRequest::default().with_client_software_name(text("test"));
    client.send(3, &software.with_client_software_version(text("1"))).await;
    let keys = ["producer_byte_rate", "consumer_byte_rate", "request_percentage"];
    let quotas = keys.map(|key| OpData::default().with_key(text(key)).with_value(1e9));
    let all_users = EntityData::default().with_entity_type(text("user")).with_entity_name(None);
    let entry = EntryData::default().with_entity(vec![all_users]).with_ops(quotas.into());
    client.send(1, &AlterClientQuotasRequest::default().with_entries(vec![entry])).await;
    let mut to_nowhere = produce.clone();
    to_nowhere.topic_data[0].name = text("absent").into();
    for sent in 1..1_000 {
        client.send(12, &to_nowhere).await;
        client.send(12, &FetchRequest::default()).await;
        let page = pages.collect().await;
        let errors =
            r#"kafka_network_requestmetrics_errors_total{request="Produce",error="UNKNOWN_TOPIC_OR_PARTITION"}"#;
        assert_eq!(value(&page, errors), f64::from(sent));
        if page.contains(&metrics::PRODUCE_BYTE_RATE.name(Naming::Strimzi)) {
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fenced_broker_and_a_silent_voter_are_missing() {
    let missing = |page: &str| {
        [r#"ottla_broker_missing{broker="1"}"#, r#"ottla_voter_missing{voter="1"}"#].map(|series| value(page, series))
    };
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[("ottla.metrics.listener", "127.0.0.1:0")]).await;
    let pages = NodePages::new(running.metrics_sources().unwrap(), None);
    assert_eq!(missing(&pages.collect().await), [0.0, 0.0]);

    let quorum = pages.sources.quorum.as_ref().unwrap().describe().unwrap();
    running.stop().await.unwrap();
    let image = pages.sources.images.borrow().image.clone();
    for (silence_ms, expected) in [(30_000, [1.0, 0.0]), (30_001, [1.0, 1.0])] {
        let mut page = telemetry::Page::new(Naming::Strimzi);
        super::metadata::write_nodes(&mut page, &quorum, &image, quorum.voters[0].last_fetch.plus_ms(silence_ms));
        assert_eq!(missing(&page.into_text()), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn share_groups_are_counted_by_state() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[("ottla.metrics.listener", "127.0.0.1:0")]).await;
    let mut client = TestClient::connect(running.addresses()[0]).await;
    client.send(0, &FindCoordinatorRequest::default().with_key(text("workers"))).await;
    let join = wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest {
        group_id: "workers".into(),
        member_id: "m".into(),
        subscribed_topic_names: Some(vec!["absent".into()]),
        ..Default::default()
    };
    while client.send(1, &join).await.error_code != 0 {}

    let page = NodePages::new(running.metrics_sources().unwrap(), None).collect().await;
    let share = |rest: &str| value(&page, &format!("kafka_server_group_coordinator_metrics_share_group_{rest}"));
    assert_eq!((share("count{state=\"Stable\"}"), share("count{state=\"Empty\"}")), (1.0, 0.0));
    assert_eq!(share("rebalance_count"), 1.0);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn every_metric_is_reported_and_the_traffic_counted() {
    let dir = tempfile::tempdir().unwrap();
    let listeners = [config::METRICS_LISTENER, config::REGISTRY_LISTENER].map(|key| (key, "127.0.0.1:0"));
    let running =
        start(1, &dir, &[share_fetches::SETTINGS, &listeners, &[("ottla.group.stall.ms", "2000")]].concat()).await;
    let mut client = TestClient::connect(running.addresses()[0]).await;
    create_orders(&mut client, 2).await;
    let mut batch = BatchBuilder::new(BatchSettings::default());
    (0..5).for_each(|_| batch.append(None, Some(b"order"), &[], Timestamp(1)));
    let data = PartitionProduceData::default().with_records(Some(batch.build().unwrap()));
    let topic = TopicProduceData::default().with_name(text("orders").into()).with_partition_data(vec![data]);
    let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]);
    assert_eq!(client.send(12, &request).await.responses[0].partition_responses[0].error_code, 0);
    commit(&mut client, "billing", 0, 2).await;

    let pages = NodePages::new(running.metrics_sources().unwrap(), None);
    let log = pages.sources.logs.get(&model::TopicPartition::new("orders", 1)).unwrap();
    log.note_dropped(model::Offset(0)..model::Offset(7), host::clock::now());
    let page = pages.collect().await;
    assert!(
        value(&page, r#"ottla_records_dropped_timestamp_seconds{topic="orders",partition="1",offsets="0-6"}"#) > 0.0
    );
    // The sizes of the logs are surveyed only now and then.
    while !pages.collect().await.contains(metrics::DIRECTORY_GROWTH.source) {
        host::task::sleep(std::time::Duration::from_millis(200)).await;
    }
    commit(&mut client, "late", 0, 0).await;
    let trimmed = pages.sources.logs.get(&model::TopicPartition::new("orders", 0)).unwrap();
    trimmed.increment_log_start_offset(model::Offset(2)).unwrap();
    let loss =
        r#"ottla_consumergroup_warning{consumergroup="late",kind="lost",topic="orders",partition="0",offset="0""#;
    let deadline = monotonic().plus_ms(60_000);
    while !pages.collect().await.contains(loss) {
        assert!(monotonic() < deadline, "the loss should be reported");
        host::task::sleep(std::time::Duration::from_millis(200)).await;
    }
    let time_lag = r#"ottla_consumergroup_lag_seconds{consumergroup="billing",topic="orders"}"#;
    while value(&pages.collect().await, time_lag) < 1.0 {
        assert!(monotonic() < deadline, "the lag in time should grow");
        host::task::sleep(std::time::Duration::from_millis(200)).await;
    }
    let is_lower_bound = r#"ottla_consumergroup_lag_seconds_is_lower_bound{consumergroup="billing",topic="orders"}"#;
    assert_eq!(value(&pages.collect().await, is_lower_bound), 1.0, "the records are older than the history");
    let _worker = share_fetches::reject_a_record(&running).await;
    meet_quotas_and_an_error(&mut client, &pages, &request).await;
    let with_queue = pages.collect().await;
    assert_eq!(value(&with_queue, "kafka_server_sharesessioncache_sharesessionscount"), 1.0);
    assert_eq!(
        value(&with_queue, "kafka_server_sharegroupmetrics_recordacknowledgements_total{ackType=\"Reject\"}"),
        1.0
    );
    // Those of mirrors and followers need more nodes, that of certificates needs TLS, and those of memory a limit.
    let needs_more = |name: &str| {
        name.starts_with("ottla_mirror_")
            || name.starts_with("ottla_memory_")
            || [metrics::CERTIFICATE_EXPIRY.source, metrics::FOLLOWER_LAG.source].contains(&name)
    };
    for metric in metrics::ALL.iter().filter(|metric| !needs_more(metric.source)) {
        assert!(
            with_queue.contains(&format!("\n# TYPE {} ", metric.name(Naming::Strimzi))),
            "{} is not reported",
            metric.name(Naming::Strimzi)
        );
        let suffix = if metric.kind == Kind::Summary { "_count" } else { "" };
        assert!(
            with_queue.contains(&format!("\n{}{suffix}", metric.name(Naming::Strimzi))),
            "{} has no value",
            metric.name(Naming::Strimzi)
        );
    }
    assert_eq!(value(&page, "kafka_server_brokertopicmetrics_messagesin_total{topic=\"orders\"}"), 5.0);
    assert_eq!(value(&page, "kafka_server_brokertopicmetrics_messagesin_total"), 5.0);
    assert_eq!(value(&page, "kafka_network_requestmetrics_requests_total{request=\"Produce\"}"), 1.0);
    assert_eq!(value(&page, "kafka_server_raftmetrics_current_vote"), 1.0);
    assert_eq!(value(&page, "kafka_log_log_logendoffset{topic=\"orders\",partition=\"0\"}"), 5.0);
    let billing = |partition| format!("{{consumergroup=\"billing\",topic=\"orders\",partition=\"{partition}\"}}");
    assert_eq!(value(&page, &format!("kafka_consumergroup_lag{}", billing(0))), 3.0);
    // Partition 1 has no committed offset.
    assert_eq!(value(&page, &format!("kafka_consumergroup_lag{}", billing(1))), -1.0, "lag should be unknown");
    assert_eq!(pages.sources.missing(), None);
    running.stop().await.unwrap();
    assert_eq!(pages.sources.missing(), Some("the broker is fenced"));
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_groups_are_counted_by_state() {
    use wire::messages::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Subtopology, Topology};
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[("ottla.metrics.listener", "127.0.0.1:0")]).await;
    let mut client = TestClient::connect(running.addresses()[0]).await;
    create_orders(&mut client, 1).await;
    commit(&mut client, "counting", 0, 0).await;
    let subtopology = Subtopology { source_topics: vec!["absent".into()], ..Default::default() };
    let join = StreamsGroupHeartbeatRequest {
        group_id: "counting".into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 1,
        topology: Some(Topology { subtopologies: vec![subtopology], ..Default::default() }),
        active_tasks: Some(vec![]),
        standby_tasks: Some(vec![]),
        warmup_tasks: Some(vec![]),
        ..Default::default()
    };
    assert_eq!(client.send(1, &join).await.error_code, 0);

    let page = NodePages::new(running.metrics_sources().unwrap(), None).collect().await;
    let streams = |rest: &str| value(&page, &format!("kafka_server_group_coordinator_metrics_streams_group_{rest}"));
    assert_eq!((streams("count{state=\"NotReady\"}"), streams("count{state=\"Stable\"}")), (1.0, 0.0));
    assert_eq!(streams("rebalance_count"), 1.0);
    assert_eq!(value(&page, "kafka_consumergroup_members{consumergroup=\"counting\"}"), 1.0);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_traffic_for_the_metadata_log_is_counted() {
    let port = crate::test_port::free_port();
    let node = async |id: i32, role: &str, listener: &str| {
        let dir = tempfile::tempdir().unwrap();
        let text = format!(
            "process.roles={role}\nnode.id={id}\nlisteners={listener}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.voters=1@127.0.0.1:{port}\nlog.dirs={}\n",
            dir.path().display()
        );
        let config = config::NodeConfig::from_text(&text, &[]).unwrap();
        crate::format(&config, "b3R0bGEtdGVzdC1vZi0zIA", Default::default()).unwrap();
        (crate::Running::start(config).await.unwrap(), dir)
    };
    let (controller, _dir) = node(1, "controller", &format!("CONTROLLER://127.0.0.1:{port}")).await;
    let (broker, _dir) = node(2, "broker", "PLAINTEXT://127.0.0.1:0").await;
    let page = NodePages::new(broker.metrics_sources().unwrap(), None).collect().await;
    let [requests, responses, sent, received] = ["request", "response", "outgoing_byte", "incoming_byte"]
        .map(|name| value(&page, &format!("kafka_server_raftchannelmetrics_{name}_total")));
    assert!(responses > 0.0 && (requests - responses).abs() <= 1.0, "{requests} requests, {responses} responses");
    assert!(sent > 50.0 * requests && received > 50.0 * responses, "sent {sent} bytes, received {received}");
    assert_eq!(value(&page, "kafka_server_raftmetrics_current_vote"), -1.0);
    broker.stop().await.unwrap();
    controller.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_with_long_names_are_omitted_to_limit_the_scrape_size() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let mut client = TestClient::connect(running.addresses()[0]).await;
    create_orders(&mut client, 100).await;
    // Commit for 15 groups whose names are 30,000 characters long.
    for number in 0..15 {
        commit(&mut client, &format!("{number:030000}"), 0, 0).await;
    }
    commit(&mut client, "billing", 0, 0).await;
    let page = NodePages::new(running.metrics_sources().unwrap(), None).collect().await;
    assert!(page.len() < 64 << 20, "the page should be under 64 MiB, but has {} bytes", page.len());
    assert_eq!(value(&page, "ottla_consumergroups_omitted"), 10.0);
    assert_eq!(value(&page, "kafka_consumergroup_lag_sum{consumergroup=\"billing\",topic=\"orders\"}"), 0.0);
    running.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn extreme_offsets_do_not_overflow() {
    let dir = tempfile::tempdir().unwrap();
    let running = start(1, &dir, &[]).await;
    let mut client = TestClient::connect(running.addresses()[0]).await;
    create_orders(&mut client, 3).await;
    for (index, offset) in (0..).zip([i64::MAX, i64::MAX, i64::MIN]) {
        commit(&mut client, "billing", index, offset).await;
    }
    let page = NodePages::new(running.metrics_sources().unwrap(), None).collect().await;
    let sum = value(&page, "kafka_consumergroup_current_offset_sum{consumergroup=\"billing\",topic=\"orders\"}");
    assert_eq!(sum, i64::MAX as f64);
    running.stop().await.unwrap();
}
