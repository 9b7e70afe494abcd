//! Finds leaders and coordinators through any node that responds, as clients do after a broken connection.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};

use super::test_run::TestRun;
use crate::kit::Stopwatch;
use crate::pause;
use crate::raw::{Connection, admin};

/// Request timeout, after which the next node is tried. A paused node accepts connections but never responds.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Time limit for the leaders of a new topic to respond. It is generous, because the machine may be busy.
const SERVED: Duration = Duration::from_secs(60);

/// A connection to one node, kept while that node responds.
pub struct MetadataClient<'a> {
    run: &'a TestRun,
    /// The index of the current node, modulo the number of nodes.
    at: usize,
    connection: Option<Connection>,
    /// The highest leader epoch seen so far, by topic and partition.
    leader_epochs: BTreeMap<(String, i32), i32>,
}

impl<'a> MetadataClient<'a> {
    /// Creates a client. `node_index` selects the node that it contacts first.
    pub fn new(run: &'a TestRun, node_index: usize) -> Self {
        Self { run, at: node_index, connection: None, leader_epochs: BTreeMap::new() }
    }

    /// Sends a request to the current node.
    ///
    /// # Errors
    /// The node does not respond; the next call uses another one.
    pub fn send<T>(&mut self, send: impl FnOnce(&mut Connection) -> Result<T>) -> Result<T> {
        let response = self.connected().and_then(send);
        if response.is_err() {
            self.skip_node();
        }
        response
    }

    /// Switches to the next node. Call this when the current one does not respond or has stale metadata.
    pub fn skip_node(&mut self) {
        self.connection = None;
        self.at += 1;
    }

    fn connected(&mut self) -> Result<&mut Connection> {
        if self.connection.is_none() {
            let address = self.run.addresses.get(self.at % self.run.addresses.len().max(1)).context("no address")?;
            self.connection = Some(Connection::open_with_timeout(address, TIMEOUT)?);
        }
        self.connection.as_mut().context("no connection")
    }

    /// Returns the address of the partition's leader, according to the current node.
    ///
    /// # Errors
    /// The node's metadata names no leader for the partition or has an outdated leader epoch, or the node does not
    /// respond.
    pub fn leader(&mut self, topic: &str, partition: i32) -> Result<String> {
        Ok(self.leader_and_epoch(topic, partition)?.0)
    }

    /// Does the same as [`MetadataClient::leader`], and returns the leader epoch too.
    ///
    /// # Errors
    /// The same as for [`MetadataClient::leader`].
    pub fn leader_and_epoch(&mut self, topic: &str, partition: i32) -> Result<(String, i32)> {
        let wanted = MetadataRequestTopic::default().with_name(Some(admin::name(topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![wanted]));
        let response = self.send(|connection| connection.call(9, &request.with_allow_auto_topic_creation(false)))?;
        self.accept_leader(&response, topic, partition)
    }

    /// Returns the partition's leader and leader epoch from a response for `topic`, and remembers the epoch.
    fn accept_leader(&mut self, response: &MetadataResponse, topic: &str, partition: i32) -> Result<(String, i32)> {
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let found = partitions.find(|it| it.partition_index == partition).context("no such partition")?;
        let leader = response.brokers.iter().find(|broker| broker.node_id == found.leader_id);
        let Some(leader) = leader else {
            // Ask another node next time: it may know the leader already.
            self.skip_node();
            anyhow::bail!("{topic}-{partition} has no leader");
        };
        // Reject older metadata, as Kafka's clients do (KIP-320). A node that was isolated or paused still names itself
        // as the leader, and returns OFFSET_OUT_OF_RANGE to a consumer that has read further on the new leader.
        let highest_epoch = self.leader_epochs.entry((topic.to_owned(), partition)).or_insert(found.leader_epoch);
        if found.leader_epoch < *highest_epoch {
            self.skip_node();
            anyhow::bail!("leader epoch {} of {topic}-{partition} is outdated", found.leader_epoch);
        }
        *highest_epoch = found.leader_epoch;
        Ok((format!("{}:{}", leader.host.as_str(), leader.port), found.leader_epoch))
    }

    /// Waits until the leader of each partition responds. Without this wait, an Apache Kafka broker that is still
    /// becoming leader may reject a producer's first batch but accept the second.
    ///
    /// # Errors
    /// A leader does not respond within the time limit.
    pub fn wait_served(&mut self, topic: &str, partitions: i32) -> Result<()> {
        let since = Stopwatch::start();
        for partition in 0..partitions {
            while !self.is_served(topic, partition).unwrap_or(false) {
                ensure!(since.left_of(SERVED).is_some(), "the leader of {topic}-{partition} was not ready in time");
                pause::short();
            }
        }
        Ok(())
    }

    fn is_served(&mut self, topic: &str, partition: i32) -> Result<bool> {
        let mut leader = Connection::open_with_timeout(&self.leader(topic, partition)?, TIMEOUT)?;
        Ok(admin::end_offsets(&mut leader, topic, partition + 1)?.last().is_some_and(Option::is_some))
    }

    /// Returns the address of a group's coordinator.
    ///
    /// # Errors
    /// The same as for [`MetadataClient::leader`].
    pub fn coordinator(&mut self, group: &str) -> Result<String> {
        self.find_coordinator(group, 0)
    }

    /// Returns the address of a transactional id's coordinator.
    ///
    /// # Errors
    /// The same as for [`MetadataClient::leader`].
    pub fn transaction_coordinator(&mut self, transactional_id: &str) -> Result<String> {
        self.find_coordinator(transactional_id, 1)
    }

    fn find_coordinator(&mut self, key: &str, key_type: i8) -> Result<String> {
        let find = FindCoordinatorRequest::default().with_key(admin::group(key).0).with_key_type(key_type);
        let response = self.send(|connection| {
            let response = connection.call(3, &find)?;
            ensure!(response.error_code == 0, "FindCoordinator returned error {}", response.error_code);
            Ok(response)
        })?;
        Ok(format!("{}:{}", response.host.as_str(), response.port))
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    };

    use super::*;

    /// Returns a response with one partition. The leader's port equals its node id.
    fn response(partition: i32, leader: i32, epoch: i32) -> MetadataResponse {
        let broker = MetadataResponseBroker::default().with_node_id(leader.into()).with_host("host".into());
        let partition = MetadataResponsePartition::default()
            .with_partition_index(partition)
            .with_leader_id(leader.into())
            .with_leader_epoch(epoch);
        MetadataResponse::default()
            .with_brokers(vec![broker.with_port(leader)])
            .with_topics(vec![MetadataResponseTopic::default().with_partitions(vec![partition])])
    }

    #[test]
    fn the_client_does_not_return_to_a_deposed_leader() {
        let run = TestRun::new(Vec::new());
        let mut client = MetadataClient::new(&run, 0);
        let mut accept = |topic, partition, leader, epoch| {
            client.accept_leader(&response(partition, leader, epoch), topic, partition).ok().map(|(address, _)| address)
        };
        assert_eq!(accept("t", 0, 2, 0).as_deref(), Some("host:2"));
        assert_eq!(accept("t", 0, 3, 1).as_deref(), Some("host:3"));
        assert_eq!(accept("t", 0, 2, 0), None);
        assert_eq!(accept("t", 0, 3, 1).as_deref(), Some("host:3"));
        // Each partition has its own leader epoch.
        assert_eq!(accept("t", 1, 2, 0).as_deref(), Some("host:2"));
        assert_eq!(accept("u", 0, 2, 0).as_deref(), Some("host:2"));
        assert_eq!(client.at, 1, "the client should leave the node with the outdated metadata");
    }
}
