//! Cluster state as a client sees it. Requests go to any node that responds.

use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponse;
use kafka_protocol::messages::{CreateTopicsRequest, DescribeQuorumRequest, MetadataRequest};

use super::TIMEOUT;
use crate::raw::{Connection, admin};
use crate::wait::{self, not_yet, ready_if};

const TOPIC_ALREADY_EXISTS: i16 = 36;

/// A client of the whole cluster.
pub struct View {
    addresses: Vec<String>,
    /// Index of the node that responded last; the next request tries it first.
    first: AtomicUsize,
}

/// State of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// -1 if the partition has no leader.
    pub leader: i32,
    /// In-sync replicas in ascending order.
    pub isr: Vec<i32>,
}

impl View {
    pub fn new(addresses: Vec<String>) -> Self {
        Self { addresses, first: AtomicUsize::new(0) }
    }

    /// Connects to a node.
    ///
    /// # Errors
    /// No node has this id, or the node is not listening.
    pub fn connect(&self, id: i32) -> Result<Connection> {
        let index = usize::try_from(id - 1).ok();
        let address = index.and_then(|index| self.addresses.get(index)).with_context(|| format!("no node {id}"))?;
        Connection::open(address)
    }

    /// Sends a request to one node after the other, until one responds.
    fn request<T>(&self, mut send: impl FnMut(&mut Connection) -> Result<T>) -> Result<T> {
        let first = self.first.load(Ordering::Relaxed);
        let mut last_error = anyhow::anyhow!("there are no nodes");
        for n in 0..self.addresses.len() {
            let index = (first + n) % self.addresses.len();
            let Some(address) = self.addresses.get(index) else { continue };
            match Connection::open(address).and_then(|mut connection| send(&mut connection)) {
                Ok(response) => {
                    self.first.store(index, Ordering::Relaxed);
                    return Ok(response);
                }
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    fn metadata(&self, topic: Option<&str>) -> Result<MetadataResponse> {
        let topics = topic.map(|topic| MetadataRequestTopic::default().with_name(Some(admin::name(topic))));
        let topics: Vec<_> = topics.into_iter().collect();
        let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
        self.request(|connection| connection.call(9, &request))
    }

    /// Waits until at least this many brokers are unfenced.
    ///
    /// # Errors
    /// Time limit exceeded, or `check_running` reports a node that has exited.
    pub fn wait_alive(&self, brokers: usize, check_running: impl Fn() -> Result<()>) -> Result<()> {
        wait::until(TIMEOUT, || {
            check_running()?;
            let alive = self.metadata(None).map(|found| found.brokers.len());
            let are_enough = alive.as_ref().is_ok_and(|alive| *alive >= brokers);
            ready_if!(are_enough, "expected {brokers} unfenced brokers, found {alive:?}; see ottla.log of each node")
        })
    }

    /// Returns the id of the active controller.
    ///
    /// # Errors
    /// No node responds, or the response has an error.
    pub fn controller(&self) -> Result<i32> {
        let topic = TopicData::default()
            .with_topic_name(admin::name("__cluster_metadata"))
            .with_partitions(vec![PartitionData::default()]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
        let response = self.request(|connection| connection.call(0, &request))?;
        let partition = response.topics.first().and_then(|topic| topic.partitions.first());
        let partition = partition.with_context(|| format!("DescribeQuorum returned error {}", response.error_code))?;
        ensure!(partition.error_code == 0, "DescribeQuorum returned error {}", partition.error_code);
        Ok(partition.leader_id.0)
    }

    /// Creates a topic with one partition. Also succeeds if the topic already exists.
    ///
    /// # Errors
    /// The request is rejected.
    pub fn create(&self, topic: &str, replicas: usize) -> Result<()> {
        let wanted = CreatableTopic::default()
            .with_name(admin::name(topic))
            .with_num_partitions(1)
            .with_replication_factor(i16::try_from(replicas)?);
        let request = CreateTopicsRequest::default().with_topics(vec![wanted]).with_timeout_ms(30_000);
        let response = self.request(|connection| connection.call(5, &request))?;
        let code = response.topics.first().context("no topic in the response")?.error_code;
        ensure!([0, TOPIC_ALREADY_EXISTS].contains(&code), "CreateTopics returned error {code}");
        Ok(())
    }

    /// Returns the current state of the topic's partition.
    ///
    /// # Errors
    /// No node responds, or the topic is unknown.
    pub fn state(&self, topic: &str) -> Result<State> {
        let found = self.metadata(Some(topic))?;
        let topic = found.topics.first().context("no topic in the response")?;
        let partition = topic.partitions.first().with_context(|| format!("Metadata error {}", topic.error_code))?;
        let mut isr: Vec<i32> = partition.isr_nodes.iter().map(|id| id.0).collect();
        isr.sort_unstable();
        Ok(State { leader: partition.leader_id.0, isr })
    }

    /// Waits until the partition's state satisfies `wanted`.
    ///
    /// # Errors
    /// Time limit exceeded; the error includes the last state seen.
    pub fn wait(&self, topic: &str, wanted: impl Fn(&State) -> bool) -> Result<State> {
        wait::until(TIMEOUT, || match self.state(topic) {
            Ok(state) if wanted(&state) => Ok(state),
            state => Err(not_yet(format!("waiting for {topic}: {state:?}"))),
        })
    }
}
