//! One or three combined nodes with two disks each, whose configurations and files a test may change between starts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use broker::{FormatOptions, Running};
use client::protocol::{joined, topic_name};
use config::NodeConfig;
use host::fs;
use host::simulation::Machine;
use host::troubles::Trouble;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{CreateTopicsRequest, FetchRequest};
use model::batch::{BatchBuilder, BatchSettings};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::lab::{CLUSTER_ID, Lab, SECOND, produce};

/// The first log directory, which also has the metadata log.
pub const A: &str = "/srv/a";
/// The second log directory, on a disk of its own.
pub const B: &str = "/srv/b";
pub const PARTITIONS: i32 = 4;

#[derive(Clone, Debug, PartialEq)]
pub enum State {
    Down,
    Starting,
    Serving,
    Exited(String),
}

/// The content of each file in a node's directories.
pub type Files = BTreeMap<PathBuf, Vec<u8>>;

pub struct Node {
    pub machine: Machine,
    /// Lines that override the usual settings.
    pub settings: String,
    usual: String,
    state: Arc<Mutex<State>>,
    stop: Arc<Notify>,
}

impl Node {
    pub fn config(&self) -> NodeConfig {
        NodeConfig::from_text(&format!("{}\n{}", self.usual, self.settings), &[]).unwrap()
    }

    /// Does what `ottla format --ignore-formatted` does.
    pub fn format(&self, cluster_id: &str, features: &[(String, i16)]) {
        let options = FormatOptions { ignore_formatted: true, features: features.to_vec(), ..Default::default() };
        self.machine.inspect(|| broker::format(&self.config(), cluster_id, options)).unwrap();
    }

    pub fn state(&self) -> State {
        self.state.lock().clone()
    }

    pub fn start(&mut self) {
        self.stop = Arc::default();
        *self.state.lock() = State::Starting;
        let (config, state, stop) = (self.config(), self.state.clone(), self.stop.clone());
        self.machine.start(async move {
            let running = match Running::start(config).await {
                Ok(running) => running,
                Err(error) => return *state.lock() = State::Exited(format!("{error:#}")),
            };
            *state.lock() = State::Serving;
            tokio::select! {
                biased;
                reason = running.failed() => return *state.lock() = State::Exited(reason),
                () = stop.notified() => {}
            }
            running.stop().await.unwrap();
        });
    }

    pub fn exists(&self, path: &str) -> bool {
        self.machine.inspect(|| fs::exists(path))
    }

    /// Returns the names in a directory.
    pub fn list(&self, dir: &str) -> Vec<String> {
        self.machine.inspect(|| fs::list_dir(dir)).unwrap_or_default().into_iter().map(|entry| entry.name).collect()
    }

    pub fn rename(&self, from: &str, to: &str) {
        self.machine.inspect(|| fs::rename(from, to)).unwrap();
    }

    pub fn files(&self) -> Files {
        let (mut files, mut dirs) = (Files::new(), vec![PathBuf::from(A), PathBuf::from(B)]);
        while let Some(dir) = dirs.pop() {
            for entry in self.machine.inspect(|| fs::list_dir(&dir)).unwrap() {
                if entry.is_dir {
                    dirs.push(entry.path);
                } else if entry.name != "ottla-reserve" {
                    files.insert(entry.path.clone(), self.machine.inspect(|| fs::read(&entry.path)).unwrap());
                }
            }
        }
        files
    }

    /// Replaces both disks by ones with these files.
    pub fn restore(&self, files: &Files) {
        self.machine.wipe_disk();
        self.add(files);
    }

    pub fn add(&self, files: &Files) {
        self.machine.inspect(|| {
            for (path, bytes) in files {
                fs::create_dir_all_durably(path.parent().unwrap_or(Path::new("/"))).unwrap();
                fs::write_atomically(path, bytes).unwrap();
            }
        });
    }
}

pub struct Site {
    pub lab: Lab,
    /// By id, from 1.
    pub nodes: Vec<Node>,
    /// Nodes that do not belong here. They start after the others.
    pub strangers: Vec<Node>,
    /// The partition, offset and value of each acknowledged record.
    pub acknowledged: Vec<(i32, i64, String)>,
    /// The files of node 1 when each partition had one record.
    pub snapshot: Files,
}

impl Site {
    /// Starts a cluster with the topic `t`, which has a replica on each node and two records in each partition.
    pub fn start(count: i32, settings: &str, features: &[(String, i16)]) -> Self {
        let (nodes, strangers, acknowledged, snapshot) = Default::default();
        let mut site = Self { lab: Lab::without_nodes(), nodes, strangers, acknowledged, snapshot };
        let voters = joined((1..=count).map(|id| format!("{id}@node{id}:9093")));
        for id in 1..=count {
            let usual = format!(
                "node.id={id}\ncontroller.quorum.voters={voters}\nmin.insync.replicas={}\n{settings}",
                count.min(2)
            );
            let node = site.new_node(&format!("node{id}"), &usual);
            node.format(CLUSTER_ID, features);
            site.nodes.push(node);
        }
        site.start_all();
        let topic = CreatableTopic::default().with_name(topic_name("t")).with_num_partitions(PARTITIONS);
        let topics = vec![topic.with_replication_factor(count as i16)];
        assert_eq!(site.lab.call(1, 7, &CreateTopicsRequest::default().with_topics(topics)).topics[0].error_code, 0);
        site.lab.world.run_for(2 * SECOND);
        assert_eq!(site.write(), PARTITIONS);
        site.snapshot = site.nodes[0].files();
        assert_eq!(site.write(), PARTITIONS);
        site.lab.world.run_for(2 * SECOND);
        assert!(site.nodes.iter().all(|node| node.list(B).iter().any(|name| name.starts_with("t-"))));
        site
    }

    pub fn new_node(&self, name: &str, settings: &str) -> Node {
        let machine = self.lab.world.add_machine(name);
        machine.add_disk(B);
        let usual = format!(
            "process.roles=broker,controller\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
             controller.listener.names=CONTROLLER\nlog.dirs={A},{B}\nottla.disk.reserve.bytes=0\n\
             log.flush.interval.messages=1\nlog.initial.task.delay.ms=0\n\
             replica.high.watermark.checkpoint.interval.ms=1000\nlog.cleaner.dedupe.buffer.size=2097152\n{settings}"
        );
        Node { machine, settings: String::new(), usual, state: Arc::new(Mutex::new(State::Down)), stop: Arc::default() }
    }

    /// Returns a node with the usual settings of node 1.
    pub fn twin_of_first(&self) -> Node {
        self.new_node("twin", &self.nodes[0].usual)
    }

    pub fn configure_all(&mut self, settings: &str) {
        self.nodes.iter_mut().for_each(|node| node.settings = settings.to_owned());
    }

    /// Starts the nodes that are down, and waits until each serves or has exited, or for 20 seconds.
    pub fn start_all(&mut self) {
        for group in [&mut self.nodes, &mut self.strangers] {
            group.iter_mut().filter(|node| !node.machine.is_running()).for_each(Node::start);
            self.lab.world.run_until(40 * SECOND, || group.iter().all(|node| node.state() != State::Starting));
        }
        self.lab.world.run_for(2 * SECOND);
        assert_eq!(self.lab.world.panics(), [""; 0]);
    }

    /// Shuts some nodes down at once, and kills those that are still starting.
    pub fn stop(&self, nodes: &[Node]) {
        for node in nodes {
            match node.state() {
                State::Serving => node.stop.notify_one(),
                _ => node.machine.kill(),
            }
            *node.state.lock() = State::Down;
        }
        self.lab.within(90 * SECOND, "the nodes stop", || nodes.iter().all(|node| !node.machine.is_running()));
    }

    pub fn stop_all(&self) {
        self.strangers.iter().for_each(|node| node.machine.kill());
        self.stop(&self.nodes);
    }

    /// Returns the node that leads a partition, if it serves.
    fn leader(&self, partition: i32) -> Option<i32> {
        let serves = |id: &i32| self.nodes.get(*id as usize - 1).is_some_and(|node| node.state() == State::Serving);
        let topic = self.lab.topic((1..=3).find(serves)?, "t");
        let leader = topic.partitions.iter().find(|it| it.partition_index == partition)?.leader_id.0;
        Some(leader).filter(|id| *id > 0 && serves(id))
    }

    /// Tries to write a record to each partition. Returns how many were acknowledged.
    pub fn write(&mut self) -> i32 {
        let mut count = 0;
        for partition in 0..PARTITIONS {
            let Some(leader) = self.leader(partition) else { continue };
            let value = format!("record {partition} at {:?}.", self.lab.world.elapsed());
            let mut batch = BatchBuilder::new(BatchSettings::default());
            batch.append(None, Some(value.as_bytes()), &[], model::Timestamp(1_800_000_000_000));
            let request = produce("t", [partition], -1, &batch.build().unwrap()).with_timeout_ms(2_000);
            let response = self.lab.call(leader, 9, &request);
            let written = &response.responses[0].partition_responses[0];
            if written.error_code == 0 {
                self.acknowledged.push((partition, written.base_offset, value));
                count += 1;
            }
        }
        count
    }

    /// Returns the acknowledged records that a consumer does not find at their offsets.
    pub fn lost(&self) -> Vec<&(i32, i64, String)> {
        let is_found = |(partition, offset, value): &(i32, i64, String)| {
            let Some(leader) = self.leader(*partition) else { return false };
            let wanted = FetchPartition::default().with_partition(*partition).with_fetch_offset(*offset);
            let topic = FetchTopic::default().with_topic(topic_name("t"));
            let topic = topic.with_partitions(vec![wanted.with_partition_max_bytes(1)]);
            let response = self.lab.call(leader, 12, &FetchRequest::default().with_topics(vec![topic]));
            let records = response.responses[0].partitions[0].records.clone().unwrap_or_default();
            String::from_utf8_lossy(&records).contains(value)
        };
        self.acknowledged.iter().filter(|record| !is_found(record)).collect()
    }

    /// Waits until all nodes serve, and all replicas are in sync.
    #[track_caller]
    pub fn await_whole(&self, what: &str) {
        let states = Vec::from_iter(self.nodes.iter().map(Node::state));
        assert!(states.iter().all(|state| *state == State::Serving), "{what}: {states:?}");
        self.lab.within(40 * SECOND, what, || {
            let partitions = self.lab.topic(1, "t").partitions;
            partitions.iter().all(|it| it.leader_id.0 > 0 && it.isr_nodes.len() == self.nodes.len())
        });
    }

    /// Returns the subject and the cause of each trouble of a kind on node 1.
    pub fn troubles(&self, kind: Trouble) -> Vec<(String, String)> {
        let all = self.lab.world.run(&self.nodes[0].machine, SECOND, async { host::troubles::lasting() }).unwrap();
        all.into_iter().filter(|it| it.kind == kind).map(|it| (it.subject, it.cause)).collect()
    }
}
