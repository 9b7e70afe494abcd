//! Brokers under test: one node, or a cluster of three.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{ElectLeadersRequest, MetadataRequest};
use uuid::Uuid;

use super::super::honest;
use super::fill::TOPIC;
use crate::bench::contender::Contender;
use crate::crash::node_failures::state;
use crate::kit::broker::Node;
use crate::kit::{Cluster, Layout, Stopwatch, topology};
use crate::pause;
use crate::raw::{Connection, admin};
use crate::wait;

const TIMEOUT: Duration = Duration::from_secs(60);
/// Number of partitions of the topic used by the expensive requests.
pub const WIDTH: i32 = 1000;

/// The nodes under test. Their processes are killed on drop.
pub struct Nodes {
    pub cluster: Cluster,
}

/// Leader, leader epoch, ISR size and preferred leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderState {
    pub leader: i32,
    pub epoch: i32,
    in_sync: usize,
    preferred: i32,
}

impl Nodes {
    /// Starts 1 or 3 new nodes, and creates one topic for the well-behaved clients and one for the expensive requests.
    ///
    /// # Errors
    /// A node does not start, or a topic does not become available.
    pub fn start(contender: Contender, dir: &Path, count: usize) -> Result<Self> {
        let settings = [
            ("group.consumer.max.session.timeout.ms", "1800000"),
            ("group.consumer.session.timeout.ms", "1800000"),
            ("auto.create.topics.enable", "true"),
        ];
        let layout = settings.iter().fold(Layout::default(), |layout, (key, value)| layout.with(key, value));
        let layout = contender.layout(layout)?;
        let nodes = if count == 1 { vec![Node::new(dir, layout)?] } else { topology::three(dir, &layout)? };
        let nodes = Self { cluster: Cluster::start_on(contender.kind(), nodes)? };
        for (topic, partitions) in [(honest::TOPIC, i32::try_from(count)?), (TOPIC, WIDTH)] {
            // Retry the topic creation, because a broker that has just started may not see the others yet.
            wait::retry(TIMEOUT, || {
                state::create(&mut nodes.cluster.any()?, topic, partitions).context("creating the topic")
            })?;
            nodes.wait_in_sync(topic)?;
        }
        Ok(nodes)
    }

    /// Returns the topic id and the state of each partition, as reported by one of the nodes.
    ///
    /// # Errors
    /// The topic is unknown.
    pub fn leaders(&self, topic: &str) -> Result<(Uuid, BTreeMap<i32, LeaderState>)> {
        let wanted = MetadataRequestTopic::default().with_name(Some(admin::name(topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![wanted])).with_allow_auto_topic_creation(false);
        let response = self.cluster.any()?.call(12, &request)?;
        let found = response.topics.first().filter(|it| it.error_code == 0).context("the topic is unknown")?;
        let partitions = found.partitions.iter().map(|it| {
            let preferred = it.replica_nodes.first().map_or(-1, |id| id.0);
            let state =
                LeaderState { leader: it.leader_id.0, epoch: it.leader_epoch, in_sync: it.isr_nodes.len(), preferred };
            (it.partition_index, state)
        });
        Ok((found.topic_id, partitions.collect()))
    }

    /// Waits until all replicas are in sync, and each partition is led by its preferred leader.
    ///
    /// # Errors
    /// Time limit exceeded.
    pub fn wait_in_sync(&self, topic: &str) -> Result<()> {
        let since = Stopwatch::start();
        let elect_preferred = ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(10_000);
        loop {
            let found = self.leaders(topic);
            if let Ok((_, partitions)) = &found {
                let are_in_sync = partitions.values().all(|it| it.in_sync == self.cluster.ids().len());
                if are_in_sync && partitions.values().all(|it| it.leader == it.preferred) && self.serve(topic)? {
                    return Ok(());
                }
                if are_in_sync && since.elapsed() > Duration::from_secs(1) {
                    self.cluster.any()?.call(2, &elect_preferred)?;
                }
            }
            if since.left_of(TIMEOUT).is_none() {
                let (_, partitions) =
                    found.with_context(|| format!("timed out waiting for the metadata of {topic}"))?;
                let not_ready = partitions
                    .iter()
                    .find(|(_, it)| it.leader != it.preferred || it.in_sync != self.cluster.ids().len());
                bail!("timed out waiting for {topic} to be in sync and served by its preferred leaders: {not_ready:?}");
            }
            pause::short();
        }
    }

    /// Returns true if every running node reports an end offset for each partition of `topic` that it leads.
    fn serve(&self, topic: &str) -> Result<bool> {
        let (_, states) = self.leaders(topic)?;
        for it in self.cluster.running() {
            let id = it.id();
            let ends = admin::end_offsets(&mut Connection::open(&it.address())?, topic, i32::try_from(states.len())?)?;
            let serves = |partition: i32| ends.get(partition as usize).is_some_and(Option::is_some);
            if !states.iter().all(|(partition, state)| state.leader != id || serves(*partition)) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
