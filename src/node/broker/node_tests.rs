//! Tests that start nodes in this process and look inside them.
//!
//! In a [`Pair`], one broker is both the partition leader and the controller. The other is the follower, and gets that
//! controller's metadata only when a test passes it on.

mod admission;
mod alter_log_dirs;
mod controller_configs;
mod damage;
mod delete_records;
mod describe;
#[cfg(target_os = "linux")]
mod fetch_costs;
mod fetchers;
mod follower_fetching;
mod following;
mod from_controller;
mod housekeeping;
mod isr;
mod list_offsets;
mod markers;
mod new_partitions;
mod pipelining;
mod producer_ids;
mod reassignments;
mod remote_copies;
mod remote_reads;
mod replacement;
pub(crate) mod share_fetches;
mod startup;
mod throttles;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use config::{NodeConfig, preset};
use controller::{CreateTopics, Event, NewTopic, Reply};
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::protocol::{Request, StrBytes};
use metadata::records::BrokerEndpoint;
use model::batch::{BatchBuilder, BatchSettings};
use model::{BrokerEpoch, ErrorCode, NodeId, Offset, PartitionIndex, Timestamp, TopicId};
use quorum::Quorum;
use replicas::Partition;

use crate::Running;
use crate::lifecycle::BrokerRegistration;
use crate::node::Node;
use crate::server::Metadata;
use crate::server::broker::RunningBroker;
use crate::test_client::TestClient;

const TOPIC: &str = "copied";
const PRODUCE: i16 = 12;

pub(crate) async fn start(id: i32, dir: &tempfile::TempDir, extra: &[(&str, &str)]) -> Running {
    Running::start(node_config(id, dir, extra)).await.unwrap()
}

fn node_config(id: i32, dir: &tempfile::TempDir, extra: &[(&str, &str)]) -> NodeConfig {
    let mut settings = preset::single_node();
    for (key, value) in [
        ("node.id", id.to_string()),
        ("controller.quorum.bootstrap.servers", "127.0.0.1:9093".to_owned()),
        ("listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0".to_owned()),
        ("log.dirs", dir.path().display().to_string()),
        ("replica.lag.time.max.ms", "1000".to_owned()),
        ("replica.fetch.backoff.ms", "20".to_owned()),
        (preset::WITHOUT_SYNCS.0, preset::WITHOUT_SYNCS.1.to_owned()),
    ] {
        settings.insert(key.into(), value);
    }
    settings.extend(extra.iter().map(|(key, value)| ((*key).into(), (*value).into())));
    NodeConfig::from_settings(settings).unwrap()
}

pub(crate) fn node(running: &Running) -> &Arc<Node> {
    &broker(running).node
}

pub(crate) fn broker(running: &Running) -> &RunningBroker {
    running.broker.as_ref().unwrap()
}

pub(crate) fn quorum(running: &Running) -> &Quorum {
    match &running.metadata {
        Metadata::Voter(quorum) => quorum,
        Metadata::Observer(_) => panic!("this node is not a controller"),
    }
}

/// Submits an event to a node's controller, and waits until that node's broker has applied the resulting records.
async fn decide(running: &Running, event: Event) -> Reply {
    let reply = quorum(running).submit(event).await.unwrap();
    until_metadata_applied(running).await;
    reply
}

/// Waits until a node's broker has caught up with the metadata of that node's controller.
async fn until_metadata_applied(running: &Running) {
    let decided = quorum(running).watch().borrow().end;
    node(running).controllers.until_published(|end| end >= decided).await;
}

/// A leader and a follower, with one topic on both.
struct Pair {
    leader: Running,
    follower: Running,
    topic: TopicId,
    _dirs: [tempfile::TempDir; 2],
}

impl Pair {
    async fn start(min_insync: &str) -> Self {
        Self::with(&[("min.insync.replicas", min_insync)], [&[], &[]]).await
    }

    /// Starts both brokers and creates a topic with `topic_configs`. `extra` holds additional broker settings: first
    /// the leader's, then the follower's.
    async fn with(topic_configs: &[(&str, &str)], extra: [&[(&str, &str)]; 2]) -> Self {
        let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let leader = start(1, &dirs[0], extra[0]).await;
        // No controller accepts the follower's own heartbeats, so its controlled shutdown would wait in vain.
        let config = node_config(2, &dirs[1], &[&[("controlled.shutdown.enable", "false")], extra[1]].concat());
        // A follower fetches only from a broker with its own cluster id.
        let options = crate::FormatOptions { standalone: true, ..Default::default() };
        crate::format(&config, leader.cluster_id(), options).unwrap();
        let follower = Running::start(config).await.unwrap();
        let endpoint = BrokerEndpoint {
            name: "PLAINTEXT".into(),
            host: "127.0.0.1".into(),
            port: follower.addresses()[0].port(),
            ..BrokerEndpoint::default()
        };
        let registration = BrokerRegistration {
            endpoints: vec![endpoint],
            log_dirs: node(&follower).replicas.logs.online_ids(),
            previous_epoch: BrokerEpoch(-1),
        };
        // The follower runs a controller of its own. Wait until that controller has registered itself, so that from
        // here on only the test changes the follower's metadata.
        node(&follower).controllers.until_applied(|image| !image.controllers.is_empty()).await;
        let request = crate::lifecycle::registration::registration_request(
            &node(&follower).metadata,
            leader.cluster_id(),
            registration,
        );
        let registered = node(&leader).controllers.call(request).await.unwrap();
        assert_eq!(registered.error_code, 0);
        until_metadata_applied(&leader).await;
        node(&follower).metadata.set_epoch(BrokerEpoch(registered.broker_epoch));
        let pair = Self { leader, follower, topic: host::random::uuid(), _dirs: dirs };
        pair.send_heartbeat().await;
        let new = NewTopic {
            name: TOPIC.into(),
            id: pair.topic,
            partitions: -1,
            replication_factor: -1,
            assignments: [0, 1].map(|index| (index, vec![NodeId(1), NodeId(2)])).into(),
            configs: topic_configs.iter().map(|(key, value)| ((*key).into(), Some((*value).into()))).collect(),
            describable: false,
        };
        let event = Event::CreateTopics(CreateTopics { topics: vec![new], validate_only: false, seed: 1 });
        match decide(&pair.leader, event).await {
            Reply::CreateTopics(Ok(results)) => results.into_iter().for_each(|it| drop(it.result.unwrap())),
            other => panic!("unexpected reply from the controller: {other:?}"),
        }
        assert_eq!(pair.isr(), [1, 2]);
        pair
    }

    /// Sends a heartbeat to the controller on behalf of the follower.
    async fn send_heartbeat(&self) {
        let event = Event::BrokerHeartbeat(controller::BrokerHeartbeat {
            unreached: None,
            lacks_oauth_keys: false,
            broker: NodeId(2),
            epoch: node(&self.follower).metadata.epoch(),
            metadata_offset: Offset(node(&self.leader).published().offset),
            want_fence: false,
            want_shut_down: false,
            offline_log_dirs: vec![],
            cordoned_log_dirs: None,
        });
        match decide(&self.leader, event).await {
            Reply::BrokerHeartbeat(status) => assert!(!status.unwrap().fenced),
            other => panic!("unexpected reply from the controller: {other:?}"),
        }
    }

    /// Publishes the controller's current metadata to the follower.
    async fn publish_to_follower(&self) {
        let (publisher, published) = (broker(&self.follower).publisher.clone(), node(&self.leader).published());
        let apply = move || publisher.apply_metadata(Arc::new(published.image.clone()), published.offset);
        host::task::blocking(apply).await.unwrap();
    }

    fn isr(&self) -> Vec<i32> {
        let published = node(&self.leader).published();
        published.image.partition(TOPIC, PartitionIndex(0)).unwrap().isr.iter().map(|id| id.0).collect()
    }

    fn replica(&self, running: &Running) -> Arc<Partition> {
        node(running).replicas.partitions.get(self.topic, PartitionIndex(0)).unwrap()
    }

    /// Produces one record to the leader. Returns the error and the base offset.
    async fn produce(&self, acks: i16, timeout_ms: i32) -> (ErrorCode, i64) {
        self.produce_to(0, b"value", acks, timeout_ms).await
    }

    async fn produce_to(&self, index: i32, value: &[u8], acks: i16, timeout_ms: i32) -> (ErrorCode, i64) {
        let address = self.leader.addresses()[0];
        let mut batch = BatchBuilder::new(BatchSettings::default());
        batch.append(None, Some(value), &[], Timestamp(1));
        let data = PartitionProduceData::default().with_index(index).with_records(Some(batch.build().unwrap()));
        let topic = TopicProduceData::default()
            .with_name(StrBytes::from_static_str(TOPIC).into())
            .with_partition_data(vec![data]);
        let request =
            ProduceRequest::default().with_acks(acks).with_timeout_ms(timeout_ms).with_topic_data(vec![topic]);
        let response = send(address, PRODUCE, request).await;
        let partition = &response.responses[0].partition_responses[0];
        (ErrorCode::from_code(partition.error_code).unwrap(), partition.base_offset)
    }

    async fn stop(self) {
        self.follower.stop().await.unwrap();
        self.leader.stop().await.unwrap();
    }
}

/// Sends a request over its own connection.
pub(crate) async fn send<R: Request>(address: SocketAddr, version: i16, request: R) -> R::Response {
    TestClient::connect(address).await.send(version, &request).await
}

/// Waits until `condition` returns true, at most 20 seconds.
pub(crate) async fn until(what: &str, condition: impl Fn() -> bool) {
    let begun = host::clock::monotonic();
    while !condition() {
        assert!(begun.elapsed_ms() < 20_000, "timed out after 20 s waiting until {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}
