//! Three brokers with two disks each and their controllers, on simulated machines, and raw requests to them.

use std::sync::Arc;
use std::time::Duration;

use broker::Running;
use bytes::Bytes;
use client::ChannelBuilder;
use client::protocol::{joined, string, topic_name};
use config::NodeConfig;
use host::net::Stream;
use host::simulation::{DiskFaults, Machine, World};
use host::system::PerProcess;
use host::troubles::Trouble;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, FetchRequest, MetadataRequest, OffsetCommitRequest, ProduceRequest, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, HeaderVersion, Request};
use model::batch::{BatchBuilder, BatchSettings};
use parking_lot::Mutex;
use tokio::sync::Notify;

pub const SECOND: Duration = Duration::from_secs(1);
/// The first one also has the metadata log.
pub const DIRS: [&str; 2] = ["/a", "/b"];

pub const CLUSTER_ID: &str = "b3R0bGEtdGVzdC1vZi0zIA";

static STOP: PerProcess<Notify> = PerProcess::new(Notify::new);

pub struct Lab {
    pub world: World,
    nodes: Vec<(Machine, NodeConfig)>,
    client: Machine,
}

/// The response to a request that is under way, once it has arrived.
pub type Pending<T> = Arc<Mutex<Option<T>>>;

impl Lab {
    pub fn start() -> Self {
        Self::with_controllers(&[4])
    }

    /// The controllers' ids follow those of the brokers.
    pub fn with_controllers(controllers: &[i32]) -> Self {
        Self::with(controllers, "")
    }

    /// Adds `settings` to those of each node. All nodes share the folder `/store`.
    pub fn with(controllers: &[i32], settings: &str) -> Self {
        Self::with_features(controllers, settings, &[])
    }

    /// As [`Lab::with`], with feature levels that differ from the defaults.
    pub fn with_features(controllers: &[i32], settings: &str, features: &[(String, i16)]) -> Self {
        let world = World::new(seed::get());
        let nodes = Vec::from_iter(
            [1, 2, 3].iter().chain(controllers).map(|id| start_node(&world, *id, controllers, settings, features)),
        );
        let client = world.add_machine("client");
        client.inspect(|| host::fs::create_dir_all("/store")).unwrap();
        nodes.iter().for_each(|(node, _)| node.mount("/store", &client));
        client.start(std::future::pending());
        world.run_for(10 * SECOND);
        Self { world, nodes, client }
    }

    /// Returns a lab with only a client, for tests that add their own nodes to its world.
    pub fn without_nodes() -> Self {
        let world = World::new(seed::get());
        let client = world.add_machine("client");
        client.start(std::future::pending());
        Self { world, nodes: Vec::new(), client }
    }

    /// Adds a formatted node with the next id. [`Lab::restart`] starts it.
    pub fn add_stopped(&mut self, config: NodeConfig) {
        let node = self.world.add_machine(&format!("node{}", config.node_id));
        node.inspect(|| broker::format(&config, CLUSTER_ID, Default::default())).unwrap();
        self.nodes.push((node, config));
    }

    pub fn node(&self, id: i32) -> &Machine {
        &self.nodes[id as usize - 1].0
    }

    /// Returns the machine whose disk has `/store`.
    pub fn store(&self) -> &Machine {
        &self.client
    }

    /// Drops all packets between each of some nodes and each of some others.
    pub fn cut(&self, some: &[i32], others: &[i32]) {
        for one in some {
            for other in others {
                self.node(*one).cut_to(self.node(*other));
                self.node(*other).cut_to(self.node(*one));
            }
        }
    }

    /// Returns the leader and the sorted ISR of partition 0, according to a broker.
    pub fn leader_and_isr(&self, id: i32, topic: &str) -> (i32, Vec<i32>) {
        let partition = self.topic(id, topic).partitions.remove(0);
        (partition.leader_id.0, (1..=3).filter(|id| partition.isr_nodes.contains(&BrokerId(*id))).collect())
    }

    /// Returns the subjects of a kind of trouble on a node.
    pub fn troubles(&self, id: i32, kind: Trouble) -> Vec<String> {
        let all = self.world.run(self.node(id), SECOND, async { host::troubles::lasting() }).unwrap();
        all.into_iter().filter(|it| it.kind == kind).map(|it| it.subject).collect()
    }

    /// Tells a node to shut down, as SIGTERM does.
    pub fn begin_stop(&self, id: i32) {
        self.node(id).spawn(async { STOP.get().notify_one() });
    }

    /// Shuts a node down cleanly.
    pub fn stop(&self, id: i32) {
        self.begin_stop(id);
        self.within(30 * SECOND, "the node stops", || !self.node(id).is_running());
    }

    /// Starts a node that was killed.
    pub fn restart(&self, id: i32) {
        run(self.node(id), self.nodes[id as usize - 1].1.clone());
    }

    /// Shuts a node down, and starts it with some other settings. Later restarts keep them.
    pub fn restart_with(&mut self, id: i32, changes: &[(&str, &str)]) {
        self.stop(id);
        let config = &mut self.nodes[id as usize - 1].1;
        let mut settings = config::Settings::clone(&config.layers().file);
        settings.extend(changes.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())));
        *config = NodeConfig::from_settings(settings).unwrap();
        self.restart(id);
    }

    /// Starts a new machine with the settings and the `node.id` of a node. Returns the number under which the other
    /// methods know that machine.
    pub fn start_successor(&mut self, id: i32) -> i32 {
        let number = self.nodes.len() as i32 + 1;
        let machine = self.world.add_machine(&format!("node{number}"));
        machine.add_disk(DIRS[1]);
        self.nodes.push((machine, self.nodes[id as usize - 1].1.clone()));
        self.wipe(number);
        self.restart(number);
        number
    }

    /// Starts a node that was stopped, with other `settings` for this one start.
    pub fn start_once_with(&self, id: i32, controllers: &[i32], settings: &str) {
        run(self.node(id), config_of(id, controllers, settings));
    }

    /// Kills a node, and gives it new disks.
    pub fn wipe(&self, id: i32) {
        self.node(id).wipe_disk();
        self.node(id)
            .inspect(|| broker::format(&self.nodes[id as usize - 1].1, CLUSTER_ID, Default::default()))
            .unwrap();
    }

    /// Sends a request over a new connection.
    pub fn send<R: Request<Response: Send + 'static>>(
        &self,
        id: i32,
        version: i16,
        request: &R,
    ) -> Pending<R::Response> {
        let (frame, pending) = (wire::client::encode_request(request, version, 1, "test").unwrap(), Pending::default());
        let slot = pending.clone();
        self.client.spawn(async move {
            let (host, deadline) = (format!("node{id}"), host::clock::monotonic().plus(SECOND));
            let connected = client::connect(&host, 9092, &ChannelBuilder::default(), -1, deadline).await;
            let (requests, mut responses) = connected.unwrap();
            requests.send(&frame).await.unwrap();
            if let Ok(mut frame) = responses.next().await {
                ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
                *slot.lock() = Some(R::Response::decode(&mut frame, version).unwrap());
            }
        });
        pending
    }

    /// Sends encoded requests over one connection, each after the last response. Returns how many were answered.
    pub fn answers_until_closed(&self, id: i32, frames: Vec<Bytes>) -> usize {
        let talk = async move {
            let (host, deadline) = (format!("node{id}"), host::clock::monotonic().plus(SECOND));
            let connected = client::connect(&host, 9092, &ChannelBuilder::default(), -1, deadline).await;
            let (requests, mut responses) = connected.unwrap();
            for (answered, frame) in frames.iter().enumerate() {
                if requests.send(frame).await.is_err() || responses.next().await.is_err() {
                    return answered;
                }
            }
            frames.len()
        };
        self.world.run(&self.client, 30 * SECOND, talk).unwrap()
    }

    /// Returns the response to a request, which must come within three seconds.
    #[track_caller]
    pub fn call<R: Request<Response: Send + 'static>>(&self, id: i32, version: i16, request: &R) -> R::Response {
        let pending = self.send(id, version, request);
        self.world.run_until(3 * SECOND, || pending.lock().is_some());
        assert_eq!(self.world.panics(), [""; 0]);
        pending.lock().take().unwrap_or_else(|| panic!("node {id} does not respond to API {}", R::KEY))
    }

    /// Returns the response of a node's HTTP server, which must listen on port 9404.
    pub fn http(&self, id: i32, request: &'static [u8]) -> String {
        let asking = async move {
            let stream = Stream::connect(([127, 0, 0, 1], 9404).into(), Default::default()).await.unwrap();
            let (mut read, write) = stream.split();
            let requests = client::RequestSender::new(write);
            requests.send(request).await.unwrap();
            let mut response = Vec::new();
            while read.read(&mut response).await.unwrap() > 0 {}
            String::from_utf8(response).unwrap()
        };
        self.world.run(self.node(id), 5 * SECOND, asking).unwrap()
    }

    /// Lets time pass until `holds` returns true.
    #[track_caller]
    pub fn within(&self, limit: Duration, what: &str, holds: impl Fn() -> bool) {
        let deadline = self.world.elapsed() + limit;
        while !holds() {
            assert!(self.world.elapsed() < deadline, "expected within {limit:?}: {what}");
            self.world.run_for(SECOND / 20);
        }
    }

    /// Creates a topic whose partitions all have the same replicas, through broker 3.
    pub fn create(&self, topic: &str, partitions: i32, replicas: &[i32], configs: &[(&str, &str)]) {
        let brokers = Vec::from_iter(replicas.iter().copied().map(BrokerId));
        let assignment = CreatableReplicaAssignment::default().with_broker_ids(brokers);
        let config = |(name, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(string(name)).with_value(Some(string(value)))
        };
        let topic = CreatableTopic::default()
            .with_name(topic_name(topic))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments((0..partitions).map(|index| assignment.clone().with_partition_index(index)).collect())
            .with_configs(configs.iter().map(config).collect());
        let response = self.call(3, 7, &CreateTopicsRequest::default().with_topics(vec![topic]));
        assert_eq!(response.topics[0].error_code, 0);
        self.world.run_for(SECOND);
    }

    /// Returns the leader of partition 0 according to a broker; `None` if it does not know the topic.
    pub fn leader(&self, id: i32, topic: &str) -> Option<i32> {
        self.topic(id, topic).partitions.first().map(|partition| partition.leader_id.0)
    }

    pub fn topic(&self, id: i32, topic: &str) -> MetadataResponseTopic {
        let topic = MetadataRequestTopic::default().with_name(Some(topic_name(topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
        self.call(id, 12, &request).topics.remove(0)
    }

    /// Writes a record, and returns the error code and the offset.
    #[track_caller]
    pub fn write(&self, id: i32, topic: &str, partition: i32, acks: i16) -> (i16, i64) {
        let response = self.call(id, 9, &produce(topic, [partition], acks, &batch(BatchSettings::default())));
        let written = &response.responses[0].partition_responses[0];
        (written.error_code, written.base_offset)
    }

    /// Fetches from partition 0 as a consumer without a leader epoch. Returns the error code and the high watermark.
    #[track_caller]
    pub fn fetch(&self, id: i32, topic: &str) -> (i16, i64) {
        let fetched = self.first_batch(id, topic);
        (fetched.error_code, fetched.high_watermark)
    }

    /// As [`Lab::fetch`], with the whole response for the partition.
    #[track_caller]
    pub fn first_batch(&self, id: i32, topic: &str) -> PartitionData {
        self.batch_at(id, topic, 0)
    }

    #[track_caller]
    pub fn batch_at(&self, id: i32, topic: &str, offset: i64) -> PartitionData {
        let partition = FetchPartition::default().with_fetch_offset(offset).with_partition_max_bytes(1);
        let topic = FetchTopic::default().with_topic(topic_name(topic)).with_partitions(vec![partition]);
        let response = self.call(id, 12, &FetchRequest::default().with_topics(vec![topic]));
        response.responses[0].partitions[0].clone()
    }

    /// Returns the log directory of a partition on broker 1.
    pub fn dir_of(&self, topic: &str, partition: i32) -> &'static str {
        let has_it = |dir: &&str| self.node(1).inspect(|| host::fs::exists(format!("{dir}/{topic}-{partition}")));
        DIRS.into_iter().find(has_it).expect("the log exists")
    }

    /// Makes the changes that broker 1 begins below a path last for `time` from now. Ends no earlier freeze.
    pub fn freeze(&self, under: &str, time: Duration) {
        let (under, frozen_until) = (Some(under.into()), self.world.elapsed() + time);
        self.node(1).set_disk_faults(DiskFaults { under, frozen_until, ..DiskFaults::default() });
    }

    /// Leaves a write to partition 0 stuck on broker 1 for `time`, while the rest of its disk works.
    pub fn stall_write(&self, topic: &str, time: Duration) {
        self.freeze(&format!("{}/{topic}-0", self.dir_of(topic, 0)), time);
        self.send(1, 9, &produce(topic, [0], 1, &batch(BatchSettings::default())));
        self.world.run_for(SECOND / 10);
    }
}

pub fn config_of(id: i32, controllers: &[i32], settings: &str) -> NodeConfig {
    let (role, listener) =
        if controllers.contains(&id) { ("controller", "CONTROLLER://:9093") } else { ("broker", "PLAINTEXT://:9092") };
    let text = format!(
        "process.roles={role}\nnode.id={id}\nlisteners={listener}\ncontroller.listener.names=CONTROLLER\n\
         controller.quorum.voters={}\nlog.dirs={}\nmin.insync.replicas=2\n\
         ottla.disk.reserve.bytes=262144\n{settings}",
        joined(controllers.iter().map(|id| format!("{id}@node{id}:9093"))),
        joined(DIRS),
    );
    NodeConfig::from_text(&text, &[]).unwrap()
}

fn start_node(
    world: &World,
    id: i32,
    controllers: &[i32],
    settings: &str,
    features: &[(String, i16)],
) -> (Machine, NodeConfig) {
    let (node, config) = (world.add_machine(&format!("node{id}")), config_of(id, controllers, settings));
    node.add_disk(DIRS[1]);
    let options = broker::FormatOptions { features: features.to_vec(), ..Default::default() };
    node.inspect(|| broker::format(&config, CLUSTER_ID, options)).unwrap();
    run(&node, config.clone());
    (node, config)
}

fn run(node: &Machine, config: NodeConfig) {
    node.start(async move {
        let running = Running::start(config).await.unwrap();
        let stop = STOP.get();
        tokio::select! {
            biased;
            reason = running.failed() => panic!("the node has failed: {reason}"),
            () = stop.notified() => {}
        }
        running.stop().await.unwrap();
    });
}

pub fn batch(settings: BatchSettings) -> Bytes {
    let mut batch = BatchBuilder::new(settings);
    batch.append(Some(b"key"), Some(b"value"), &[], model::Timestamp(1_800_000_000_000));
    batch.build().unwrap()
}

pub fn produce(topic: &str, partitions: impl IntoIterator<Item = i32>, acks: i16, batch: &Bytes) -> ProduceRequest {
    let data = |index| PartitionProduceData::default().with_index(index).with_records(Some(batch.clone()));
    let partitions = partitions.into_iter().map(data).collect();
    let topic = TopicProduceData::default().with_name(topic_name(topic)).with_partition_data(partitions);
    ProduceRequest::default().with_acks(acks).with_timeout_ms(30_000).with_topic_data(vec![topic])
}

/// Returns a commit of the group `g` for `t-0`.
pub fn offset_commit() -> OffsetCommitRequest {
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name("t")).with_partitions(partitions);
    OffsetCommitRequest::default().with_group_id(string("g").into()).with_topics(vec![topic])
}
