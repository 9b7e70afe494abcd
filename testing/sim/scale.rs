//! What a broker's death and return cost a large cluster: the controller's work, and the metadata that all nodes get.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use broker::{FormatOptions, Probe, Running};
use checks::Stopwatch;
use client::protocol::topic_name;
use client::{ChannelBuilder, Connection};
use config::NodeConfig;
use host::simulation::{Machine, World};
use kafka_protocol::messages::CreateTopicsRequest;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use model::NodeId;

use crate::node::{BROKER_PORT, CLUSTER_ID, CONTROLLER_PORT, host_of, metadata_dir};
use crate::plan::LOG_DIRS;

/// There is a topic with this many partitions for each broker.
const PARTITIONS: i32 = 1_000;
/// The controller takes 10,000 new partitions in one request.
const TOPICS_AT_ONCE: usize = 5;
const CONTROLLER: i32 = 0;
const VICTIM: NodeId = NodeId(2);
const TICK: Duration = Duration::from_millis(50);
const LIMIT: Duration = Duration::from_secs(120);

struct Node {
    id: i32,
    machine: Machine,
    probe: Arc<OnceLock<Probe>>,
}

impl Node {
    fn new(world: &World, id: i32) -> Self {
        let mut node = Self { id, machine: world.add_machine(&host_of(id)), probe: Arc::default() };
        node.machine.limit_open_files(100_000);
        let formatted = node.machine.inspect(|| broker::format(&node.config(), CLUSTER_ID, FormatOptions::default()));
        formatted.expect("an empty disk can be formatted");
        node.start();
        node
    }

    /// Returns the default settings, but without snapshots: the growth of the metadata's folder is that of its log.
    fn config(&self) -> NodeConfig {
        let (role, listener, port) = match self.id {
            CONTROLLER => ("controller", "CONTROLLER", CONTROLLER_PORT),
            _ => ("broker", "PLAINTEXT", BROKER_PORT),
        };
        let lines = [
            format!("node.id={}\nprocess.roles={role}\nlog.dirs={}", self.id, LOG_DIRS[0]),
            format!("listeners={listener}://{}:{port}\ncontroller.listener.names=CONTROLLER", host_of(self.id)),
            format!("controller.quorum.voters={CONTROLLER}@{}:{CONTROLLER_PORT}", host_of(CONTROLLER)),
            format!("metadata.log.max.record.bytes.between.snapshots={}", i32::MAX),
        ];
        NodeConfig::from_text(&lines.join("\n"), &[]).expect("the settings are valid")
    }

    fn start(&mut self) {
        self.probe = Arc::default();
        let (config, probe) = (self.config(), self.probe.clone());
        self.machine.start(async move {
            let running = Running::start(config).await.expect("a node with a sound disk starts");
            probe.get_or_init(|| running.probe());
            panic!("the node has failed: {}", running.failed().await);
        });
    }

    fn metadata_end(&self) -> i64 {
        self.probe.get().map_or(0, |probe| probe.images.borrow().end.0)
    }

    fn metadata_bytes(&self) -> u64 {
        let files = self.machine.inspect(|| host::fs::list_dir(metadata_dir())).unwrap_or_default();
        files.iter().filter(|file| file.name.ends_with(".log")).map(|file| file.len).sum()
    }

    /// Returns the number of partitions whose ISR passes `test`, in this node's metadata.
    fn count(&self, test: impl Fn(&[NodeId]) -> bool) -> usize {
        let Some(probe) = self.probe.get() else { return 0 };
        let image = probe.images.borrow().image.clone();
        image.topics().flat_map(|topic| topic.partitions.values()).filter(|partition| test(&partition.isr)).count()
    }
}

/// Prints a line for each phase.
pub fn measure(brokers: i32) -> Result<(), String> {
    let world = World::new(seed::get());
    let mut nodes: Vec<_> = (CONTROLLER..=brokers).map(|id| Node::new(&world, id)).collect();
    let partitions = (brokers * PARTITIONS) as usize;
    let is_whole = |controller: &Node| controller.count(|isr| isr.len() == 3) == partitions;
    println!("{brokers} brokers, {partitions} partitions with 3 replicas");
    println!("| | simulated ms | controller's CPU ms | brokers' CPU ms | records | bytes |");
    phase("start", &world, &nodes, |_| nodes.iter().all(|node| node.probe.get().is_some()))?;
    world.add_machine("client").start(create_topics(brokers));
    phase("creation", &world, &nodes, is_whole)?;
    for (name, time) in [("settling", Duration::from_secs(4)), ("idle", Duration::from_secs(1))] {
        let end = world.elapsed() + time;
        phase(name, &world, &nodes, |_| world.elapsed() >= end)?;
    }
    nodes[VICTIM.0 as usize].machine.kill();
    phase("death", &world, &nodes, |controller| controller.count(|isr| isr.contains(&VICTIM)) == 0)?;
    nodes[VICTIM.0 as usize].start();
    phase("return", &world, &nodes, is_whole)
}

async fn create_topics(count: i32) {
    let deadline = host::clock::monotonic().plus(LIMIT);
    let (host, channel) = (host_of(1), ChannelBuilder::default());
    let connecting = Connection::connect(&host, BROKER_PORT, &channel, -1, "scale".to_owned(), deadline);
    let mut connection = connecting.await.expect("the broker runs");
    let topic = |number| {
        let topic = CreatableTopic::default().with_name(topic_name(&format!("topic{number}")));
        topic.with_num_partitions(PARTITIONS).with_replication_factor(3)
    };
    for topics in Vec::from_iter((0..count).map(topic)).chunks(TOPICS_AT_ONCE) {
        let request = CreateTopicsRequest::default().with_topics(topics.to_vec()).with_timeout_ms(60_000);
        let response = connection.call::<CreateTopicsRequest>(&request, deadline).await.expect("the broker responds");
        assert!(response.topics.iter().all(|topic| topic.error_code == 0), "a topic was refused");
    }
}

/// Lets time pass until the controller passes `is_done`, and all running nodes have that metadata.
fn phase(name: &str, world: &World, nodes: &[Node], is_done: impl Fn(&Node) -> bool) -> Result<(), String> {
    let controller = &nodes[CONTROLLER as usize];
    let (began, records, bytes) = (world.elapsed(), controller.metadata_end(), controller.metadata_bytes());
    let (mut work, mut done_at) = (Work::default(), None);
    let is_known = |end| nodes.iter().all(|node| !node.machine.is_running() || node.metadata_end() >= end);
    while !done_at.is_some_and(is_known) {
        work.add_tick(world, &controller.machine);
        done_at = done_at.or_else(|| is_done(controller).then(|| controller.metadata_end()));
        if let Some(panic) = world.panics().pop() {
            return Err(panic);
        }
        if world.elapsed() > began + LIMIT {
            return Err(format!("the {name} has not ended after {LIMIT:?}"));
        }
    }
    let [took, own, others] = [world.elapsed() - began, work.controller, work.others].map(|time| time.as_millis());
    let (records, bytes) = (controller.metadata_end() - records, controller.metadata_bytes() - bytes);
    println!("| {name} | {took} | {own} | {others} | {records} | {bytes} |");
    Ok(())
}

/// The real time that steps have taken.
#[derive(Default)]
struct Work {
    controller: Duration,
    others: Duration,
}

impl Work {
    fn add_tick(&mut self, world: &World, controller: &Machine) {
        let (mut watch, mut steps) = (Stopwatch::start(), controller.steps());
        world.run_until(TICK, || {
            *(if controller.steps() > steps { &mut self.controller } else { &mut self.others }) += watch.elapsed();
            (watch, steps) = (Stopwatch::start(), controller.steps());
            false
        });
    }
}
